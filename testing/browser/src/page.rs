//! The cases that only a web page has.

use std::{net::SocketAddr, time::Duration};

use bytes::Bytes;
use futures::{TryStreamExt, stream::BoxStream};
use rpcnet::{Client, ErrorKind, Executed, RpcError};

use crate::{
    Outcome,
    case::{Case, cases, ensure, equal},
    cases::{client_config, connect},
    service::Failure,
};

pub(crate) const CASES: &[Case<SocketAddr>] =
    cases![other_carriers, path_of_page, longest_timeout, large_upload, existing_trait];

/// A service with a blocking client must compile, although a page gets only the other one.
#[rpcnet::service(blocking)]
pub trait Both {
    async fn echo(&self, text: String) -> String;
}

impl From<RpcError> for Failure {
    fn from(error: RpcError) -> Self {
        Self::unexpected(error)
    }
}

/// Has a part of the methods of `Conformance`.
#[rpcnet::service(name = "Conformance")]
#[cfg_attr(not(target_family = "wasm"), async_trait::async_trait)]
#[cfg_attr(target_family = "wasm", async_trait::async_trait(?Send))]
trait Existing {
    async fn upload(&self, data: &[u8]) -> Result<u64, Failure>;
    async fn count(&self, to: &u32) -> BoxStream<'static, Result<u32, Failure>>;
}

async fn existing_trait(server: SocketAddr) -> Outcome {
    let client = ExistingClient::connect(crate::carrier::target(server)?, client_config().build()?).await?;
    let (sender, outcome) = tokio::sync::oneshot::channel();
    let call = async |remote: &dyn Existing| {
        equal(remote.upload(&[0, 1, 2]).await, Ok(3))?;
        equal(remote.count(&2).await.try_collect::<Vec<_>>().await, Ok(vec![1, 2]))
    };
    // The future of a case is `Send`, but the trait's futures are not.
    wasm_bindgen_futures::spawn_local(async move { drop(sender.send(call(&client).await)) });
    outcome.await?
}

async fn refusal(target: &str) -> Outcome<RpcError> {
    Ok(Client::connect(target, client_config().build()?).await.err().ok_or("connected")?)
}

async fn other_carriers(server: SocketAddr) -> Outcome {
    for target in [server.to_string(), format!("tcp://{server}"), "unix:/run/shop.sock".to_owned(), "rpc".to_owned()] {
        let error = refusal(&target).await?;
        equal(error.kind(), ErrorKind::Configuration)?;
        ensure(error.to_string().contains("a browser has only WebSocket"), format!("{target}: {error}"))?;
    }
    Ok(())
}

/// The server of the page has no WebSocket.
async fn path_of_page(_: SocketAddr) -> Outcome {
    let error = refusal("/rpc?token=secret").await?;
    equal((error.kind(), error.executed()), (ErrorKind::Connection, Executed::No))?;
    let text = error.to_string();
    ensure(text.starts_with("ws://127.0.0.1:") && text.contains("/rpc") && !text.contains("secret"), text)
}

/// `setTimeout` cannot wait for 30 days.
async fn longest_timeout(server: SocketAddr) -> Outcome {
    let client = connect(server).await?.with_timeout(Duration::MAX);
    let gate = client.new_gate().await?;
    let open = async {
        client.arrived(gate, 1).await?;
        client.open(gate).await
    };
    let (data, ()) = tokio::try_join!(client.pass(gate, Bytes::from("late")), open)?;
    equal(data, "late")
}

/// Sends more than the browser may hold at once.
async fn large_upload(server: SocketAddr) -> Outcome {
    const BYTES: u32 = 3 << 20;
    let client = connect(server).await?;
    let uploads = (0..4).map(|_| client.upload(crate::samples::pattern(BYTES)));
    equal(futures::future::try_join_all(uploads).await?, [u64::from(BYTES); 4])
}
