//! `interfaces CERTS` serves the services through every interface, prints the ports as JSON, and ends when its input is
//! closed. `interfaces CERTS ROUNDS FILE...` instead times the paths of a call within Rust, with an input per file.

mod paths;
mod with_axum;
mod with_tonic;

use std::{env, io, net::Ipv4Addr};

use anyhow::{Result, bail};
use interfaces::{Handler, echo::EchoServer, extra::ExtraServer};
use rpcnet::{ServerBuilder, ServerConfigBuilder, interceptors::Interceptor, prelude::*};
use rpcnet_cluster::{ClusterChannel, ClusterClient, DialInWorkers};
use rpcnet_grpc::{GrpcGateway, Proto};

const ANY_PORT: &str = "127.0.0.1:0";
const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));
/// The limit for HTTP requests, in bytes. The largest input is a megabyte as a JSON list of numbers.
const MAX_REQUEST_SIZE: usize = 4 << 20;

fn config(certs: &str) -> ServerConfigBuilder {
    let (cert, key) = (format!("{certs}/server.pem"), format!("{certs}/server-key.pem"));
    ServerConfig::builder().with_cert_and_key(cert, key).with_bind_addr(ANY_PORT).with_tcp_fallback(true)
}

fn with_services<I: Interceptor>(builder: ServerBuilder<I>) -> ServerBuilder<I> {
    builder.service(EchoServer::new(Handler)).service(ExtraServer::new(Handler))
}

/// Forwards both services to the workers that dial in.
struct Director {
    server: Server,
    workers: ClusterChannel,
}

impl Director {
    async fn start(certs: &str) -> Result<Self> {
        let dialed_in = DialInWorkers::new(|worker| Ok(worker.tags.clone()));
        let builder = Server::builder(config(certs).with_calls_to_clients(true).build()?).service(dialed_in.service());
        let client = ClientConfig::without_tls().with_wait_for_ready(true).build()?;
        let workers = ClusterClient::new(dialed_in, client).channel("role=echo");
        let builder =
            builder.service(EchoServer::forward(workers.clone())).service(ExtraServer::forward(workers.clone()));
        Ok(Self { server: builder.start().await?, workers })
    }
}

/// Starts the gateways and their peers, and serves until the standard input is closed.
async fn serve(certs: &str, server: &Server, director: &Director) -> Result<()> {
    let grpc = || anyhow::Ok(GrpcGateway::builder(server.channel(), Proto::from_descriptor_set(DESCRIPTORS)?));
    let plain = grpc()?.start(ANY_PORT).await?;
    let secure = grpc()?.with_tls(config(certs).build()?).start(ANY_PORT).await?;
    let http = rpcnet_http::Gateway::builder(server.channel()).with_bind_addr((Ipv4Addr::LOCALHOST, 0));
    let http = http.with_max_request_size(MAX_REQUEST_SIZE).start().await?;
    let ports = serde_json::json!({
        "rpcnet": server.local_addr().port(),
        "director": director.server.local_addr().port(),
        "grpc": plain.local_addr().port(),
        "grpc_tls": secure.local_addr().port(),
        "http": http.local_addr().port(),
        "tonic": with_tonic::start().await?,
        "axum": with_axum::start().await?,
    });
    println!("{ports}");
    tokio::task::spawn_blocking(|| io::copy(&mut io::stdin(), &mut io::sink())).await??;
    Ok(())
}

#[tokio::main]
async fn main() -> Result<()> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let Some((certs, rest)) = arguments.split_first() else { bail!("usage: interfaces CERTS [ROUNDS FILE...]") };
    let server = with_services(Server::builder(config(certs).build()?)).reflection().start().await?;
    let director = Director::start(certs).await?;
    match rest {
        [] => serve(certs, &server, &director).await,
        [rounds, files @ ..] => paths::compare(certs, &server, &director, rounds.parse()?, files).await,
    }
}
