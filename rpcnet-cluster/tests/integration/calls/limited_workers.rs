//! Workers with concurrency limits, and clients that try them in the order of their names. The tag `role` of each
//! worker is its name.

use std::net::SocketAddr;

use rpcnet::{ClientConfig, Server, ServerConfigBuilder};
use rpcnet_cluster::{
    Balancer, ClusterClient, ClusterClientBuilder, StaticWorkers, Tags, WorkerInfo,
    balance::{Candidates, PickRequest, Worker as Candidate},
};
use tokio::task::JoinHandle;

use super::workers::{EventCounter, WorkClient, WorkServer, Worker, client_config};
use crate::common::{network, until, within};

/// Picks the eligible worker whose name comes first.
#[derive(Debug)]
pub(crate) struct ByName;

impl Balancer for ByName {
    fn pick<'a>(&self, candidates: &'a Candidates, request: &PickRequest<'_>) -> Option<&'a Candidate> {
        candidates.eligible(request).min_by_key(|worker| worker.id())
    }
}

/// The concurrency limit of a worker.
#[derive(Clone, Copy)]
pub(crate) enum Limit {
    /// The default limits.
    Default,
    /// One unary and one streaming call per connection. Clients know these limits and wait.
    OnePerConnection,
    /// One call in total. The worker refuses further calls.
    One,
}

impl Limit {
    fn apply(self, config: ServerConfigBuilder) -> ServerConfigBuilder {
        match self {
            Self::Default => config,
            Self::OnePerConnection => {
                config.with_max_unary_calls_per_connection(1).with_max_streaming_calls_per_connection(1)
            }
            Self::One => config.with_max_concurrent_calls(1),
        }
    }
}

/// Starts a worker with a limit.
pub(crate) async fn serve_limited(worker: &Worker, limit: Limit) -> Server {
    let config = limit.apply(network::server()).build().expect("a valid configuration");
    Server::builder(config).service(WorkServer::new(worker.clone())).start().await.expect("a free port")
}

/// Starts workers with these names and limits.
pub(crate) async fn workers(limits: &[(&str, Limit)]) -> Vec<(Worker, Server)> {
    let mut workers = Vec::new();
    for (name, limit) in limits {
        let worker = Worker::new(name);
        let server = serve_limited(&worker, *limit).await;
        workers.push((worker, server));
    }
    workers
}

/// Returns the description with which a worker source reports this worker.
pub(crate) fn describe(worker: &Worker, addr: SocketAddr) -> WorkerInfo {
    let mut info = WorkerInfo::new(worker.id(), addr);
    info.tags = Tags::default().with("role", worker.id().as_str()).expect("a valid tag");
    info
}

/// Returns a client builder for these workers, and the events that the client emits.
pub(crate) fn client_of(workers: &[(Worker, Server)]) -> (ClusterClientBuilder<StaticWorkers>, EventCounter) {
    let infos = workers.iter().map(|(worker, server)| describe(worker, server.local_addr()));
    client_of_infos(infos.collect(), client_config())
}

/// Returns a client builder for workers with these descriptions.
pub(crate) fn client_of_infos(
    infos: Vec<WorkerInfo>,
    config: ClientConfig,
) -> (ClusterClientBuilder<StaticWorkers>, EventCounter) {
    let seen = EventCounter::new();
    let builder = ClusterClient::builder(StaticWorkers::new(infos), config);
    (builder.with_strategy(ByName).with_observer(seen.clone()), seen)
}

/// Occupies a worker with a call from another client, until the test releases the call.
pub(crate) async fn occupy((worker, server): &(Worker, Server)) -> JoinHandle<()> {
    let client = rpcnet::Client::connect(server.local_addr(), client_config());
    let client = WorkClient::new(within("a connection", client).await.expect("the server runs"));
    let before = worker.begun();
    let call = tokio::spawn(async move {
        // The result is ignored, because the call may still be waiting when the test ends.
        let _ = client.wait().await;
    });
    // The server may count a call only after the first poll of its handler.
    until("the call to arrive", || worker.begun() > before && server.calls_in_flight() > 0).await;
    call
}

/// Occupies a worker with a call from this client, until the test releases the call.
pub(crate) async fn occupy_by(cluster: &ClusterClient, worker: &Worker) -> JoinHandle<()> {
    let client = WorkClient::new(cluster.channel(&*format!("role={}", worker.id())));
    let before = worker.begun();
    let call = tokio::spawn(async move {
        // The result is ignored, because the call may still be waiting when the test ends.
        let _ = client.wait().await;
    });
    until("the call to arrive", || worker.begun() > before).await;
    call
}
