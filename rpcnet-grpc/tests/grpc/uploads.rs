//! Uploads whose handlers wait before they read.

use std::time::Duration;

use bytes::Bytes;
use futures::{FutureExt, future::LocalBoxFuture, stream::FuturesUnordered};
use rpcnet::{AnyChannel, Client, ClientConfig, Context, Server, ServerConfig, Streaming, prelude::*, stream};
use rpcnet_grpc::{GrpcGateway, GrpcGatewayBuilder, Proto};
use tokio::{sync::watch, time::timeout};
use tonic::Code;

use crate::{
    LONG, TestResult,
    client::*,
    shop::{ANY_PORT, Note, note},
};

/// Each upload waits for the turn that its header `turn` names, and returns the number of its notes.
#[rpcnet::service]
trait Store {
    async fn put(&self, notes: Streaming<Note>) -> Note;
    async fn sync(&self, notes: Streaming<Note>) -> impl Stream<Item = Note>;
    async fn admit(&self, text: String) -> Note;
}

const PROTO: &str = r#"
syntax = "proto3";
service Store {
  rpc Put(stream Note) returns (Note);
  rpc Sync(stream Note) returns (stream Note);
  rpc Admit(Note) returns (Note);
}
message Note { string text = 1; }
"#;

#[derive(Default)]
struct Turns(watch::Sender<String>);

impl Turns {
    fn count(&self, notes: Streaming<Note>) -> impl Future<Output = Note> + use<> {
        let own = Context::current().expect("a call").metadata().text("turn").expect("a turn").to_owned();
        let mut turns = self.0.subscribe();
        async move {
            drop(turns.wait_for(|turn| *turn == own).await);
            note(notes.count().await)
        }
    }
}

impl Store for Turns {
    async fn put(&self, notes: Streaming<Note>) -> Note {
        self.count(notes).await
    }

    async fn sync(&self, notes: Streaming<Note>) -> impl Stream<Item = Note> {
        stream::once(self.count(notes))
    }

    async fn admit(&self, text: String) -> Note {
        self.0.send_replace(text.clone());
        Note { text }
    }
}

#[derive(Clone, Copy)]
enum Place {
    Local,
    Remote,
}

type Builder = GrpcGatewayBuilder<AnyChannel>;

async fn start(place: Place, configure: fn(Builder) -> Builder) -> TestResult<(Http2, (Server, GrpcGateway))> {
    let server = Server::builder(ServerConfig::development().build()?).service(StoreServer::new(Turns::default()));
    let server = server.reflection().start().await?;
    let channel = match place {
        Place::Local => AnyChannel::new(server.channel()),
        Place::Remote => {
            AnyChannel::new(Client::connect(server.local_addr(), ClientConfig::development().build()?).await?)
        }
    };
    let gateway = configure(GrpcGateway::builder(channel, Proto::parse(PROTO)?)).start(ANY_PORT).await?;
    Ok((Http2::connect(gateway.local_addr()).await?, (server, gateway)))
}

const METHODS: [&str; 2] = ["Store/Put", "Store/Sync"];

/// An upload has 4 MiB, which is more than its stream's window and the buffers behind the gateway.
const NOTES: usize = 128;
const NOTE_BYTES: usize = 32 * 1024;

/// Starts an upload. Returns its status and its trailers, after checking that a successful one was complete.
fn upload(client: &Http2, method: &str, turn: &str) -> LocalBoxFuture<'static, TestResult<(Code, Answer)>> {
    let (body, answer) = client.open(method, &[("turn", turn)]);
    std::iter::repeat_n(message(&"a".repeat(NOTE_BYTES)), NOTES).for_each(|data: Bytes| body.send(data));
    let outcome = async {
        let mut answer = answer.await?;
        let count = answer.text().await.ok();
        let code = answer.code().await?;
        assert_eq!(count, (code == Code::Ok).then(|| NOTES.to_string()));
        Ok((code, answer))
    };
    outcome.boxed_local()
}

async fn admit(client: &Http2, turn: &str) -> TestResult {
    assert_eq!(client.call("Store/Admit", turn).await?.text().await?, turn);
    Ok(())
}

/// Lets the newest upload read first. A small call on the same connection starts each turn.
async fn complete_in_reverse_order(client: &Http2, uploads: usize) -> TestResult {
    let methods = METHODS.iter().cycle().take(uploads).enumerate();
    let waiting: Vec<_> = methods.map(|(turn, method)| upload(client, method, &turn.to_string())).collect();
    for (turn, outcome) in waiting.into_iter().enumerate().rev() {
        admit(client, &turn.to_string()).await?;
        assert_eq!(outcome.await?.0, Code::Ok);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiting_uploads_block_neither_each_other_nor_small_calls() -> TestResult {
    for place in [Place::Local, Place::Remote] {
        let (client, _running) = start(place, |gateway| gateway).await?;
        complete_in_reverse_order(&client, 10).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn uploads_complete_although_their_full_windows_exceed_the_memory() -> TestResult {
    // An address gets 32 MiB of this for unread uploads.
    let (client, _running) = start(Place::Local, |gateway| gateway.with_max_memory_for_messages(128 << 20)).await?;
    complete_in_reverse_order(&client, 64).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiting_uploads_beyond_the_memory_are_refused_with_the_name_of_the_setting() -> TestResult {
    const UPLOADS: usize = 24;
    // The connection can hold 8 MiB, and a waiting upload fills at least half of its window of 1 MiB.
    const KEPT_MAX: usize = 16;
    let configure =
        |gateway: Builder| gateway.with_max_memory_for_messages(16 << 20).with_stall_timeout(Duration::from_secs(6));
    for method in METHODS {
        let (client, _running) = start(Place::Local, configure).await?;
        let mut waiting: FuturesUnordered<_> = (0..UPLOADS).map(|_| upload(&client, method, "last")).collect();
        let refusals = async {
            while waiting.len() > KEPT_MAX {
                admit(&client, "nobody").await?;
                let Some(Some(outcome)) = waiting.next().now_or_never() else { continue };
                let (code, answer) = outcome?;
                assert_eq!(code, Code::ResourceExhausted);
                assert!(answer.trailers["grpc-message"].to_str()?.contains("with_max_memory_for_messages"));
            }
            TestResult::Ok(())
        };
        timeout(LONG, refusals).await??;
        admit(&client, "last").await?;
        let codes: Vec<_> = waiting.map(|outcome| outcome.expect("a status").0).collect().await;
        assert!(codes.contains(&Code::Ok), "{codes:?}");
    }
    Ok(())
}
