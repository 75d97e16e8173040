//! Workers with slots, and the queue of their callers.

mod behaviour;
mod ideal_queue;
mod strategies;

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use rpcnet::{ClientConfigBuilder, Server, Slot, prelude::*, stream};
use rpcnet_cluster::{
    ClusterChannel, ClusterClient, TestCluster, TestClusterBuilder, WorkerInfo, WorkerSink, WorkerSource,
};
use tokio::time::sleep;

#[rpcnet::service]
trait Model {
    /// Returns the name of the worker.
    async fn work(&self, id: u32, ms: u64) -> Result<String, String>;
    #[rpc(idempotent)]
    async fn pure(&self, id: u32, ms: u64) -> Result<String, String>;
    #[rpc(no_cancel)]
    async fn stubborn(&self, id: u32, ms: u64) -> Result<String, String>;
    /// Works in a task that outlives a cancelled call.
    async fn detached(&self, id: u32, ms: u64) -> Result<String, String>;
    async fn tokens(&self, id: u32, ms: u64) -> Result<impl Stream<Item = Result<String, String>>, String>;
    async fn upload(&self, id: u32, parts: Streaming<u64>) -> Result<String, String>;
}

/// The calls that have started, in order, with their workers.
#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<(u32, String)>>>);

impl Log {
    fn ids(&self) -> Vec<u32> {
        self.0.lock().iter().map(|(id, _)| *id).collect()
    }
}

#[derive(Clone)]
struct Worker {
    name: String,
    log: Log,
    free: Arc<AtomicUsize>,
}

struct Running<'a>(&'a AtomicUsize);

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.0.fetch_add(1, Ordering::SeqCst);
    }
}

impl Model for Worker {
    async fn work(&self, id: u32, ms: u64) -> Result<String, String> {
        let taken = self.free.try_update(Ordering::SeqCst, Ordering::SeqCst, |free| free.checked_sub(1));
        taken.map_err(|_| "more calls than slots")?;
        let _running = Running(&self.free);
        self.log.0.lock().push((id, self.name.clone()));
        sleep(millis(ms)).await;
        Ok(self.name.clone())
    }

    async fn pure(&self, id: u32, ms: u64) -> Result<String, String> {
        self.work(id, ms).await
    }

    async fn stubborn(&self, id: u32, ms: u64) -> Result<String, String> {
        self.work(id, ms).await
    }

    async fn detached(&self, id: u32, ms: u64) -> Result<String, String> {
        let (worker, slot) = (self.clone(), Slot::current());
        let work = tokio::spawn(async move {
            let _slot = slot;
            worker.work(id, ms).await
        });
        work.await.expect("no panic")
    }

    async fn tokens(&self, id: u32, ms: u64) -> Result<impl Stream<Item = Result<String, String>>, String> {
        let worker = self.clone();
        Ok(stream::once(async move { worker.work(id, ms).await }))
    }

    async fn upload(&self, id: u32, mut parts: Streaming<u64>) -> Result<String, String> {
        let ms = parts.next().await.ok_or("no part")?.map_err(|error| error.to_string())?;
        self.work(id, ms).await
    }
}

fn millis(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

const STUCK_AFTER: Duration = Duration::from_secs(5);

/// Returns a cluster with the workers `w0`, `w1` and so on.
fn workers(count: usize, slots: usize) -> (TestClusterBuilder, Log) {
    let log = Log::default();
    let mut builder = TestCluster::builder().with_seed(1);
    for index in 0..count {
        let log = log.clone();
        builder = builder.with_node(format!("w{index}"), async move |node| {
            let worker = Worker { name: node.name().to_owned(), log: log.clone(), free: Arc::new(slots.into()) };
            let config = node.server_config().with_stuck_after(STUCK_AFTER).build()?;
            let server = Server::builder(config).service(ModelServer::new(worker));
            let server = server.register("ping", async |_| Ok("pong")).slots(slots, ["Model"]).start().await?;
            node.serve(&server).await
        });
    }
    (builder, log)
}

/// Reports the first workers of a list. The sender sets their number.
struct Growing(Vec<WorkerInfo>, tokio::sync::watch::Receiver<usize>);

impl WorkerSource for Growing {
    async fn run(mut self, sink: WorkerSink) {
        loop {
            let count = *self.1.borrow_and_update();
            sink.set(self.0[..count].to_vec());
            if self.1.changed().await.is_err() {
                return;
            }
        }
    }
}

fn source(cluster: &TestCluster, count: usize, known: &tokio::sync::watch::Sender<usize>) -> Growing {
    let info = |index| WorkerInfo::at(cluster.node().addr_of(&format!("w{index}")));
    Growing((0..count).map(info).collect(), known.subscribe())
}

/// Returns a new caller that is connected to the first `count` workers.
async fn caller(cluster: &TestCluster, count: usize, config: ClientConfigBuilder) -> ClusterChannel {
    let source = source(cluster, count, &tokio::sync::watch::Sender::new(count));
    let channel = ClusterClient::new(source, config.build().expect("valid")).channel("");
    channel.wait_for_workers(count).await.expect("an open client");
    channel
}
