//! Workers that return their names, and clients for them.
#![allow(unreachable_pub, reason = "as in the other tests")]

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use rpcnet::{ClientConfig, ErrorKind, RpcError, Server, prelude::*};
use rpcnet_cluster::{
    AttemptEvent, ClientObserver, ClusterClient, ClusterMembership, ClusterServer, ServerBuilderExt, StaticWorkers,
    WorkerEvent, WorkerInfo,
};
use tokio::sync::{Semaphore, watch};

use crate::common::{self, network};

#[rpcnet::service]
pub trait Work {
    /// Returns the worker's name.
    #[rpc(idempotent)]
    async fn name(&self) -> Result<String, String>;
    /// Like `name`, but not idempotent.
    async fn name_once(&self) -> Result<String, String>;
    /// Returns the worker's name once the test releases the call.
    #[rpc(idempotent)]
    async fn wait(&self) -> Result<String, String>;
    /// Like `wait`, with arguments of any size.
    #[rpc(idempotent)]
    async fn wait_with(&self, data: Vec<u8>) -> Result<String, String>;
    /// Like `wait`, but not idempotent.
    async fn wait_once(&self) -> Result<String, String>;
    /// Returns all numbers from `from` on, each with the worker's name.
    async fn count(&self, from: u64) -> Result<impl Stream<Item = Result<(String, u64), String>>, String>;
    /// Returns the sum of the numbers.
    async fn sum(&self, numbers: Streaming<u64>) -> Result<u64, String>;
    /// Returns each number doubled.
    async fn double(&self, numbers: Streaming<u64>) -> Result<impl Stream<Item = Result<u64, String>>, String>;
}

const ITEMS_PER_BURST: u64 = 256;

/// The handler of one worker.
#[derive(Clone)]
pub struct Worker {
    name: Arc<str>,
    pub begun: Arc<AtomicUsize>,
    release: Arc<Semaphore>,
}

impl Worker {
    pub fn new(name: &str) -> Self {
        Self { name: name.into(), begun: Arc::default(), release: Arc::new(Semaphore::new(0)) }
    }

    /// Lets the given number of waiting calls return.
    pub fn release(&self, calls: usize) {
        self.release.add_permits(calls);
    }

    /// Returns how many calls have arrived.
    pub fn begun(&self) -> usize {
        self.begun.load(Ordering::SeqCst)
    }

    pub fn id(&self) -> rpcnet_cluster::NodeId {
        common::id(&self.name)
    }

    async fn wait_here(&self) -> Result<String, String> {
        self.begun.fetch_add(1, Ordering::SeqCst);
        self.release.acquire().await.map_err(|_| "closed")?.forget();
        Ok(self.name.to_string())
    }
}

impl Work for Worker {
    async fn name(&self) -> Result<String, String> {
        self.begun.fetch_add(1, Ordering::SeqCst);
        Ok(self.name.to_string())
    }

    async fn name_once(&self) -> Result<String, String> {
        self.name().await
    }

    async fn wait(&self) -> Result<String, String> {
        self.wait_here().await
    }

    async fn wait_with(&self, _data: Vec<u8>) -> Result<String, String> {
        self.wait_here().await
    }

    async fn wait_once(&self) -> Result<String, String> {
        self.wait_here().await
    }

    async fn count(&self, from: u64) -> Result<impl Stream<Item = Result<(String, u64), String>>, String> {
        self.begun.fetch_add(1, Ordering::SeqCst);
        let name = self.name.to_string();
        // Without pauses, each call would fill megabytes of buffers with items that no test reads.
        let numbers = rpcnet::stream::iter(from..).then(async |number| {
            if (number + 1) % ITEMS_PER_BURST == 0 {
                tokio::time::sleep(common::POLL_INTERVAL).await;
            }
            number
        });
        Ok(numbers.map(move |number| Ok((name.clone(), number))))
    }

    async fn sum(&self, mut numbers: Streaming<u64>) -> Result<u64, String> {
        let mut sum = 0;
        while let Some(number) = numbers.next().await {
            sum += number.map_err(|error| error.to_string())?;
        }
        Ok(sum)
    }

    async fn double(&self, numbers: Streaming<u64>) -> Result<impl Stream<Item = Result<u64, String>>, String> {
        Ok(numbers.map(|number| number.map(|number| 2 * number).map_err(|error| error.to_string())))
    }
}

/// Starts a worker at an address, without a cluster.
pub async fn serve_at(worker: &Worker, addr: std::net::SocketAddr) -> Server {
    let config = network::server().with_bind_addr(addr).build().expect("a valid configuration");
    Server::builder(config).service(WorkServer::new(worker.clone())).start().await.expect("a free port")
}

/// Starts a worker without a cluster, at an address that it can bind again.
pub async fn serve_plain(worker: &Worker) -> Server {
    serve_at(worker, common::reserved_addr()).await
}

/// Starts a worker that joins the director's cluster with the tag `role=worker` and these tags.
pub async fn join(worker: &Worker, director: &ClusterMembership, tags: &[(&str, &str)]) -> ClusterServer {
    let mut config = common::config(&worker.name).with_tag("role", "worker").with_gossip_port(0);
    for (name, value) in tags {
        config = config.with_tag(*name, *value);
    }
    let config = config.build().expect("a valid configuration");
    let server = Server::builder(network::server().build().expect("valid"));
    let server =
        server.service(WorkServer::new(worker.clone())).enable_cluster(config).start().await.expect("free ports");
    common::within("the node to join", server.cluster().join([director.to_seed()])).await.expect("the director runs");
    server
}

pub fn client_config() -> ClientConfig {
    network::client().build().expect("a valid configuration")
}

/// Returns a worker source that lists these servers, each with the name of its worker.
pub fn listed<'a>(servers: impl IntoIterator<Item = (&'a Worker, &'a Server)>) -> StaticWorkers {
    StaticWorkers::new(
        servers.into_iter().map(|(worker, server)| WorkerInfo::new(common::id(&worker.name), server.local_addr())),
    )
}

/// Waits until this many workers are connected, and returns a client.
pub async fn connected(
    cluster: &ClusterClient,
    filter: &str,
    workers: usize,
) -> WorkClient<rpcnet_cluster::ClusterChannel> {
    let channel = cluster.channel(filter);
    common::within("connections", channel.wait_for_workers(workers)).await.expect("a valid filter");
    WorkClient::new(channel)
}

/// Counts the events of a client.
#[derive(Clone)]
pub struct EventCounter(Arc<watch::Sender<EventCounts>>);

#[derive(Clone, Debug, Default)]
pub struct EventCounts {
    pub attempts: u32,
    pub retries: u32,
    pub hedges: u32,
    pub disconnected: HashMap<String, u32>,
    pub connected: HashMap<String, u32>,
    pub removed: Vec<String>,
    pub ejected: Vec<String>,
    pub unreachable: u32,
    pub answered: HashMap<String, u32>,
    pub failed: Vec<ErrorKind>,
}

impl EventCounter {
    pub fn new() -> Self {
        Self(Arc::new(watch::Sender::new(EventCounts::default())))
    }

    pub fn now(&self) -> EventCounts {
        self.0.borrow().clone()
    }

    pub async fn until(&self, what: &str, condition: impl FnMut(&EventCounts) -> bool) {
        common::within(what, self.0.subscribe().wait_for(condition)).await.expect("the client runs");
    }
}

impl ClientObserver for EventCounter {
    fn on_attempt(&self, attempt: &AttemptEvent<'_>) {
        self.0.send_modify(|counts| {
            counts.attempts += 1;
            counts.retries += u32::from(attempt.number > 1 && !attempt.hedge);
            counts.hedges += u32::from(attempt.hedge);
            if matches!(attempt.result, rpcnet_cluster::AttemptResult::Responded) {
                *counts.answered.entry(attempt.worker.to_string()).or_default() += 1;
            }
            if let rpcnet_cluster::AttemptResult::Failed(error) = attempt.result {
                counts.failed.push(error.kind());
            }
        });
    }

    fn on_worker(&self, event: &WorkerEvent<'_>) {
        self.0.send_modify(|counts| match event {
            WorkerEvent::Connected { worker, .. } => *counts.connected.entry(worker.to_string()).or_default() += 1,
            WorkerEvent::Disconnected { worker, .. } => {
                *counts.disconnected.entry(worker.to_string()).or_default() += 1
            }
            WorkerEvent::Removed { worker, .. } => counts.removed.push(worker.to_string()),
            WorkerEvent::Ejected { worker, .. } => counts.ejected.push(worker.to_string()),
            WorkerEvent::Unreachable { .. } => counts.unreachable += 1,
            _ => {}
        });
    }
}

/// Returns the RPC error of a failed call.
pub fn rpc<T, E: std::fmt::Debug>(result: Result<T, rpcnet::CallError<E>>) -> RpcError {
    result.err().expect("an error").rpc_error().expect("no application error").clone()
}
