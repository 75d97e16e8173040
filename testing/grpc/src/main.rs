//! Serves a service for the tests in `tests/`, prints its addresses as JSON, and runs until its input ends.
//!
//! With a `.proto` file, it starts a gateway without TLS and one with TLS. The certificate is in the current directory,
//! and the variable `ORIGIN` allows a web page to call.

mod fleet;
mod model;
mod shop;
mod test_service;
mod versions;

use std::{
    collections::BTreeMap,
    env,
    error::Error,
    io::{self, Write},
    path::Path,
};

use rpcnet::{Channel, prelude::*};
use rpcnet_cluster::{ClusterClient, DialInWorkers};
use rpcnet_grpc::{GrpcGateway, GrpcGatewayBuilder, Proto};

use crate::{model::ModelServer, shop::ShopServer, test_service::TestServiceServer};

const USAGE: &str =
    "usage: grpc-interop test-service|shop|director|fleet|cluster|first|compatible|breaking [FOLDER PROTO]";
const FREE_PORT: &str = "127.0.0.1:0";

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

#[tokio::main]
async fn main() -> Outcome {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let (mode, proto) = match arguments.as_slice() {
        [mode, folder, file] if mode == "fleet" => return fleet::direct(Proto::open([file], [folder])?).await,
        [mode, method, number, directors @ ..] if mode == "call" => {
            return fleet::call(method, number.parse()?, directors).await;
        }
        [mode] => (mode.as_str(), None),
        [mode, folder, file] => (mode.as_str(), Some(Proto::open([file], [folder])?)),
        _ => return Err(USAGE.into()),
    };

    let workers = DialInWorkers::new(|worker| Ok(worker.tags.clone()));
    let config = ServerConfig::development().with_tcp_fallback(true).with_calls_to_clients(true);
    let server = Server::builder(config.build()?).service(workers.service()).reflection();
    let cluster = ClusterClient::new(workers, ClientConfig::development().with_wait_for_ready(true).build()?);
    let server = match mode {
        "test-service" => server.service(TestServiceServer::new(test_service::Handler)),
        "shop" => server.service(ShopServer::new(shop::Handler)),
        "director" => server.service(ModelServer::forward(cluster.channel(""))),
        "cluster" => server,
        "first" => server.service(versions::first::UsersServer::forward(cluster.channel(""))),
        "compatible" => server.service(versions::compatible::UsersServer::forward(cluster.channel(""))),
        "breaking" => server.service(versions::breaking::UsersServer::forward(cluster.channel(""))),
        _ => return Err(USAGE.into()),
    };
    let server = server.start().await?;

    let gateways = match (mode, proto) {
        (_, None) => Vec::new(),
        ("cluster", Some(proto)) => {
            let builder = || GrpcGateway::builder(cluster.channel(""), proto.clone());
            start_gateways(|| builder().with_service(ModelServer::forward)).await?
        }
        ("test-service", Some(proto)) => {
            let proto = test_service::exclude_unused_parts(proto);
            start_gateways(|| GrpcGateway::builder(server.channel(), proto.clone())).await?
        }
        (_, Some(proto)) => start_gateways(|| GrpcGateway::builder(server.channel(), proto.clone())).await?,
    };

    let mut addresses = BTreeMap::from([("rpcnet", server.local_addr())]);
    addresses.extend(gateways.iter().map(|(name, gateway)| (*name, gateway.local_addr())));
    writeln!(io::stdout(), "{}", serde_json::to_string(&addresses)?)?;
    tokio::task::spawn_blocking(|| io::copy(&mut io::stdin(), &mut io::sink())).await??;
    Ok(())
}

async fn start_gateways<C: Channel>(
    builder: impl Fn() -> GrpcGatewayBuilder<C>,
) -> Outcome<Vec<(&'static str, GrpcGateway)>> {
    let builder = || builder().with_reflection(true);
    let mut plaintext = builder();
    if let Ok(origin) = env::var("ORIGIN") {
        plaintext = plaintext.with_allowed_origin(origin);
    }
    let (certificate, key) = (Path::new("server.pem"), Path::new("server-key.pem"));
    let config = ServerConfig::builder().with_bind_addr(FREE_PORT).with_cert_and_key(certificate, key).build()?;
    let tls = builder().with_tls(config);
    Ok(vec![("plaintext", plaintext.start(FREE_PORT).await?), ("tls", tls.start(FREE_PORT).await?)])
}
