//! The directors and the Rust caller of `tests/test_poison.py`.

use std::io::{self, Write};

use futures::TryStreamExt;
use rpcnet::{interceptors::TraceCalls, prelude::*};
use rpcnet_cluster::{ClusterClient, DialInWorkers, StaticWorkers};
use rpcnet_grpc::{GrpcGateway, Proto};
use rpcnet_http::Gateway;

use crate::{
    FREE_PORT, Outcome,
    model::{ModelClient, ModelServer},
};

/// Runs a director with a WebSocket listener and both gateways, until the input ends.
pub(crate) async fn direct(proto: Proto) -> Outcome {
    tracing_subscriber::fmt().with_writer(io::stderr).init();
    let workers = DialInWorkers::new(|worker| Ok(worker.tags.clone()));
    let config = ServerConfig::development().with_tcp_fallback(true).with_calls_to_clients(true);
    let server = Server::builder(config.with_plaintext_websocket(FREE_PORT).build()?);
    let server = server.interceptor(TraceCalls::default()).service(workers.service()).reflection();
    let cluster = ClusterClient::new(workers, ClientConfig::development().with_wait_for_ready(true).build()?);
    let server = server.service(ModelServer::forward(cluster.channel(""))).start().await?;
    let grpc = GrpcGateway::builder(server.channel(), proto).start(FREE_PORT).await?;
    let http =
        Gateway::builder(server.channel()).with_bind_addr(FREE_PORT.parse::<std::net::SocketAddr>()?).start().await?;
    let addresses = serde_json::json!({
        "rpcnet": server.local_addr(),
        "websocket": server.plaintext_websocket_addr(),
        "grpc": grpc.local_addr(),
        "http": http.local_addr(),
    });
    writeln!(io::stdout(), "{addresses}")?;
    tokio::task::spawn_blocking(|| io::copy(&mut io::stdin(), &mut io::sink())).await??;
    Ok(())
}

/// Calls `method` through any of the directors.
pub(crate) async fn call(method: &str, number: u64, directors: &[String]) -> Outcome {
    let client = ClusterClient::new(
        StaticWorkers::from_targets(directors.iter().cloned()),
        ClientConfig::development().build()?,
    );
    let channel = client.channel("");
    channel.wait_for_workers(directors.len()).await?;
    let model = ModelClient::new(channel);
    match method {
        "square" => model.square(number).await.map(drop)?,
        "square_once" => model.square_once(number).await.map(drop)?,
        "count" => model.count(0, number).await?.try_collect::<Vec<_>>().await.map(drop)?,
        _ => return Err(format!("unknown method {method}").into()),
    }
    Ok(())
}
