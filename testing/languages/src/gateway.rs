//! The gateway that stock OpenAPI clients are tested with.

use std::net::SocketAddr;

use rpcnet::{Client, ClientConfig};
use rpcnet_http::Gateway;

use crate::Outcome;

pub(crate) async fn start(server: SocketAddr) -> Outcome<Gateway> {
    let client = Client::connect(server, ClientConfig::development().build()?).await?;
    Ok(Gateway::builder(client).with_bind_addr(([127, 0, 0, 1], 0)).start().await?)
}
