//! A page that makes all four kinds of calls with the feature `calls`, and is otherwise the same without rpcnet.

use std::{error::Error, hint::black_box};

#[cfg(feature = "calls")]
async fn calls() -> Result<String, Box<dyn Error>> {
    use rpcnet::{prelude::*, stream};

    #[derive(Debug, serde::Serialize, serde::Deserialize)]
    struct Note {
        id: u64,
        text: String,
    }

    #[rpcnet::service]
    trait Notes {
        async fn add(&self, text: String) -> Result<Note, String>;
        #[rpc(resume = after, cursor = id)]
        async fn follow(&self, after: u64) -> impl Stream<Item = Note>;
        async fn add_all(&self, texts: Streaming<String>) -> u32;
        async fn echo(&self, texts: Streaming<String>) -> impl Stream<Item = String>;
    }

    let client = NotesClient::connect("/rpc", ClientConfig::builder().build()?).await?;
    let added = client.add("one".to_owned()).await?;
    let followed = client.follow(0).await?.next().await.transpose()?.map(|note| note.id);
    let count = client.add_all(stream::iter([added.text])).await?;
    let echoed = client.echo(stream::iter([String::new()])).await?.next().await.transpose()?;
    Ok(format!("{followed:?} {count} {echoed:?}"))
}

#[cfg(not(feature = "calls"))]
async fn calls() -> Result<String, Box<dyn Error>> {
    Ok(format!("{:?}", black_box("1").parse::<u32>()?))
}

fn main() {
    wasm_bindgen_futures::spawn_local(async { drop(black_box(calls().await.map_err(|error| error.to_string()))) });
}
