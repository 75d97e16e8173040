//! The echo server for the examples that measure the cost of calls.

use std::error::Error;

use bytes::Bytes;
use rpcnet::{Server, ServerConfig};

/// A service that returns its argument.
#[rpcnet::service]
pub(crate) trait Echo {
    /// Returns `bytes`.
    #[rpc(idempotent)]
    async fn echo(&self, bytes: Bytes) -> Bytes;
}

struct MyEcho;

impl Echo for MyEcho {
    async fn echo(&self, bytes: Bytes) -> Bytes {
        bytes
    }
}

/// Starts the server on this machine.
pub(crate) async fn serve() -> Result<Server, Box<dyn Error>> {
    let server = Server::builder(ServerConfig::development().build()?).service(EchoServer::new(MyEcho));
    Ok(server.start().await?)
}
