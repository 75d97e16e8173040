//! The gateways that stock OpenAPI and gRPC clients are tested with.

use std::{env, fs, net::SocketAddr};

use rpcnet::{Client, ClientConfig};
use rpcnet_grpc::{GrpcGateway, Proto};
use rpcnet_http::Gateway;

use crate::Outcome;

pub(crate) async fn start(server: SocketAddr) -> Outcome<Gateway> {
    let client = Client::connect(server, ClientConfig::development().build()?).await?;
    Ok(Gateway::builder(client).with_bind_addr(([127, 0, 0, 1], 0)).start().await?)
}

/// Serves the file in the variable `PROTO`, if that is set.
pub(crate) async fn start_grpc(server: SocketAddr) -> Outcome<Option<GrpcGateway>> {
    let Some(path) = env::var_os("PROTO") else { return Ok(None) };
    let proto = Proto::parse(&fs::read_to_string(path)?)?;
    let proto = env::var("EXCLUDED").unwrap_or_default().split_whitespace().fold(proto, Proto::exclude);
    let client = Client::connect(server, ClientConfig::development().build()?).await?;
    Ok(Some(GrpcGateway::builder(client, proto).start("127.0.0.1:0").await?))
}
