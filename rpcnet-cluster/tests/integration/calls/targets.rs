//! Sources that name workers and directors by targets with a scheme.

use std::error::Error;

use rpcnet::{Server, ServerConfig, ServerConfigBuilder};
use rpcnet_cluster::{ClusterClient, DialIn, DialInWorkers, DnsWorkers, StaticWorkers};

use super::workers::client_config;
use crate::common::until;

type TestResult<T = ()> = Result<T, Box<dyn Error>>;

async fn serve(config: ServerConfigBuilder) -> TestResult<Server> {
    Ok(Server::builder(config.build()?).register("ping", |_| async { Ok("pong") }).start().await?)
}

/// Returns the carriers of a server's connections, sorted by name.
fn carriers(server: &Server) -> Vec<&'static str> {
    let mut carriers: Vec<_> = server.monitor().connections().iter().map(|load| load.carrier.as_str()).collect();
    carriers.sort_unstable();
    carriers
}

fn with_tcp() -> ServerConfigBuilder {
    ServerConfig::development().with_tcp_fallback(true)
}

#[cfg(unix)]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn static_workers_are_called_on_the_carriers_of_their_targets() -> TestResult {
    use crate::common::within;
    use rpcnet_cluster::LoadBalancingStrategy;

    let directory = tempfile::tempdir()?;
    let socket = directory.path().join("worker");
    let server = serve(with_tcp().with_unix_socket(&socket)).await?;
    let addr = server.local_addr();
    let targets =
        [format!("tcp://localhost:{}", addr.port()), format!("wss://{addr}/rpc"), format!("unix:{}", socket.display())];
    let cluster = ClusterClient::builder(StaticWorkers::from_targets(&targets), client_config());
    let cluster = cluster.with_strategy(LoadBalancingStrategy::RoundRobin).start();
    let channel = cluster.channel("");
    within("connections", channel.wait_for_workers(targets.len())).await?;
    for _ in &targets {
        assert_eq!(channel.call("ping", "").await?, "pong");
    }
    assert_eq!(carriers(&server), ["tcp", "unix", "websocket"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workers_of_a_dns_name_are_called_on_the_carrier_of_its_scheme() -> TestResult {
    let server = serve(with_tcp()).await?;
    let workers = DnsWorkers::new(&format!("wss://localhost:{}/rpc", server.local_addr().port()))?;
    let cluster = ClusterClient::new(workers, client_config());
    assert_eq!(cluster.channel("").call("ping", "").await?, "pong");
    assert_eq!(carriers(&server), ["websocket"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_report_an_invalid_target() -> TestResult {
    let cluster = ClusterClient::new(StaticWorkers::from_targets(["tcp://localhost"]), client_config());
    let error = cluster.channel("").call("ping", "").await.expect_err("no worker is reachable");
    assert!(error.to_string().contains("has no port"), "{error}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn worker_dials_in_at_the_targets_of_a_source() -> TestResult {
    let workers = DialInWorkers::new(|worker| Ok(worker.tags.clone()));
    let director = Server::builder(with_tcp().with_calls_to_clients(true).build()?).service(workers.service());
    let director = director.start().await?;
    let cluster = ClusterClient::new(workers, client_config());
    let worker = serve(ServerConfig::without_port()).await?;
    let directors = StaticWorkers::from_targets([format!("wss://{}/rpc", director.local_addr())]);
    DialIn::new("one", client_config()).with_directors(directors).start(&worker)?;
    until("the worker to register", || cluster.all_workers().len() == 1).await;
    assert_eq!(cluster.channel("").call("ping", "").await?, "pong");
    assert_eq!(carriers(&director), ["websocket"]);
    Ok(())
}
