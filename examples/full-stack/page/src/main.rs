//! The browser client, which calls the server through the trait of `board-api`.

use std::error::Error;

use board_api::{BoardClient, Note, PostError};
use futures::channel::mpsc;
use leptos::{prelude::*, task::spawn_local};
use rpcnet::{prelude::*, stream};

fn main() -> Result<(), Box<dyn Error>> {
    let board = BoardClient::new(Client::connect_lazy("/rpc", ClientConfig::builder().build()?)?);
    mount_to_body(move || view! { <App board /> });
    Ok(())
}

#[component]
fn App(board: BoardClient) -> impl IntoView {
    let notes = RwSignal::new(Vec::new());
    let failure = RwSignal::new(None::<RpcError>);
    let followed = follow(board.clone(), notes);
    spawn_local(async move { failure.set(followed.await.err()) });

    move || match failure.get() {
        None => view! { <Notes notes /> <Editor board=board.clone() /> }.into_any(),
        Some(error) if error.kind() == ErrorKind::Unauthenticated => view! { <Login /> }.into_any(),
        Some(error) => view! { <p role="alert">{error.to_string()}</p> }.into_any(),
    }
}

/// Adds each note to `notes`. The stream continues after a restart of the server.
async fn follow(board: BoardClient, notes: RwSignal<Vec<Note>>) -> Result<(), RpcError> {
    let mut stream = board.follow(None).await?;
    while let Some(note) = stream.next().await.transpose()? {
        notes.write().push(note);
    }
    Ok(())
}

#[component]
fn Login() -> impl IntoView {
    view! {
        <form method="post" action="/login">
            <label>"Name " <input name="name" required /></label>
            <button>"Log in"</button>
        </form>
    }
}

#[component]
fn Notes(notes: RwSignal<Vec<Note>>) -> impl IntoView {
    view! {
        <ul>
            <For each=move || notes.get() key=|note| note.id let:note>
                <li>{format!("{}: {}", note.author, note.text)}</li>
            </For>
        </ul>
    }
}

#[component]
fn Editor(board: BoardClient) -> impl IntoView {
    let draft = RwSignal::new(String::new());
    let status = RwSignal::new(String::new());
    let matches = RwSignal::new(0);
    let (drafts, typed) = mpsc::unbounded();
    spawn_local(count_matches(board.clone(), typed, matches));
    Effect::new(move || drop(drafts.unbounded_send(draft.get())));

    let submit = move |_| {
        let posted = post(board.clone(), draft.get());
        spawn_local(async move {
            status.set(match posted.await {
                Ok(count) => format!("posted {count}"),
                Err(CallError::Application(PostError::Empty)) => "Write something first.".to_owned(),
                Err(error) => error.to_string(),
            });
        });
    };
    view! {
        <label>"One note per line " <textarea bind:value=draft /></label>
        <button on:click=submit>"Post"</button>
        <p>{matches} " notes contain this text."</p>
        <p role="status">{status}</p>
    }
}

/// Posts each line as a note, and returns their number.
async fn post(board: BoardClient, text: String) -> Result<u32, CallError<PostError>> {
    let lines: Vec<_> = text.lines().map(str::to_owned).collect();
    if lines.len() > 1 {
        return board.post_all(stream::iter(lines)).await;
    }
    board.post(text).await.map(|_| 1)
}

/// Sends each draft, and shows the answers. A stream of requests cannot resume, so this ends with its connection.
async fn count_matches(board: BoardClient, drafts: mpsc::UnboundedReceiver<String>, matches: RwSignal<u32>) {
    let Ok(mut counts) = board.count_matches(drafts).await else { return };
    while let Some(Ok(count)) = counts.next().await {
        matches.set(count);
    }
}
