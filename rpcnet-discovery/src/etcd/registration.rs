//! Registers a worker in etcd for as long as its server runs.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use rpcnet::Server;
use rpcnet_cluster::WorkerInfo;
use serde_json::{Value, json};
use tokio::{sync::oneshot, time::sleep};

use super::{
    Etcd,
    client::EtcdClient,
    messages::{self, Bytes, LeaseResponse, RangeResponse, StreamMessage, TxnResponse},
    record::{self, Record},
};
use crate::outage::OutageLog;

/// Registers a worker in etcd, where [`EtcdWorkers`](super::EtcdWorkers) finds it.
///
/// The entry belongs to a lease that this process renews. If the process is killed or loses its connection to etcd, the
/// entry disappears when the lease expires. A server that [shuts down](Server::shutdown) removes its entry before it
/// informs its clients. A running worker registers again if its entry is gone.
///
/// The entry is a JSON value. If several processes register the same name, clients see the process that started last.
///
/// ```no_run
/// use rpcnet::{Server, ServerConfig};
/// use rpcnet_cluster::{NodeId, WorkerInfo};
/// use rpcnet_discovery::{Etcd, EtcdRegistration};
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let server = Server::builder(ServerConfig::development().build()?).start().await?;
/// let etcd = Etcd::builder(["https://10.0.0.1:2379", "https://10.0.0.2:2379"]).with_ca_cert("etcd-ca.pem").build()?;
/// let mut worker = WorkerInfo::new(NodeId::new("worker-7")?, "10.0.0.7:7443".parse()?);
/// worker.tags = worker.tags.with("zone", "eu")?;
/// EtcdRegistration::new(&etcd, "/greeting/workers/", worker).start(&server);
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
pub struct EtcdRegistration {
    client: EtcdClient,
    key: String,
    worker: WorkerInfo,
    ttl: Duration,
}

impl EtcdRegistration {
    /// Creates a registration at the key that consists of `prefix` and the worker's name. Clients see the worker's
    /// name, target and tags.
    ///
    /// To register a host name, or a target with `tcp://` or `wss://`, use [`WorkerInfo::from_target`]. The query of a
    /// URL is not stored, because it may contain a secret. Clients ignore targets without TLS, which are `ws://` and
    /// `unix:`.
    pub fn new(etcd: &Etcd, prefix: &str, worker: WorkerInfo) -> Self {
        let key = format!("{prefix}{}", worker.id);
        Self { client: etcd.client.clone(), key, worker, ttl: TTL }
    }

    /// Sets how long the entry remains after the worker was killed or has lost its connection to etcd (default: 10 s).
    /// Rounded up to seconds. etcd raises values below about 2 s.
    #[must_use]
    pub fn with_ttl(mut self, ttl: Duration) -> Self {
        self.ttl = ttl.max(Duration::from_secs(1));
        self
    }

    /// Starts a task that registers the worker, and removes it when `server` starts to drain or stops. While etcd is
    /// unreachable, the task keeps trying. The server is not [ready](Server::readiness) until the worker has been
    /// registered.
    ///
    /// # Panics
    ///
    /// Panics if called outside of a tokio runtime.
    pub fn start(self, server: &Server) {
        let (stop, stopped) = oneshot::channel::<oneshot::Sender<()>>();
        let was_registered = Arc::new(AtomicBool::new(false));
        tokio::spawn(self.run(stopped, Arc::clone(&was_registered)));
        server.add_readiness_check("etcd", move || {
            if was_registered.load(Ordering::Relaxed) {
                Ok(())
            } else {
                Err("the worker is not registered yet".to_owned())
            }
        });
        // Both hooks below share this sender. The first hook that runs removes the entry, and waits until it is
        // removed.
        let stop = Arc::new(Mutex::new(Some(stop)));
        let hook = move || {
            let stop = stop.lock().take();
            async move {
                let (done, removed) = oneshot::channel();
                if stop.is_some_and(|stop| stop.send(done).is_ok()) {
                    // Fails only if the runtime stops.
                    let _ = removed.await;
                }
            }
        };
        let monitor = server.monitor();
        let remove = hook.clone();
        server.on_drain(async move || {
            // After a hand-over, another process serves the same address, so the entry is still valid.
            if !monitor.is_port_handed_over() {
                remove().await;
            }
        });
        server.on_stopped(hook);
    }

    async fn run(self, stopped: oneshot::Receiver<oneshot::Sender<()>>, was_registered: Arc<AtomicBool>) {
        let mut lease = None;
        let done = tokio::select! {
            done = stopped => done,
            () = self.keep_registered(&mut lease, &was_registered) => return,
        };
        if let Some(lease) = lease
            && let Err(error) = self.revoke(lease).await
        {
            tracing::warn!(key = self.key, error, "cannot remove the worker from etcd: its lease will expire");
        }
        if let Ok(done) = done {
            // Fails only if the server no longer waits.
            let _ = done.send(());
        }
    }

    /// Registers the worker, and keeps its entry alive. Never returns.
    async fn keep_registered(&self, lease: &mut Option<LeaseId>, was_registered: &AtomicBool) {
        let mut outage = OutageLog::new(format!("registration in etcd at {}", self.key));
        let mut generation = None;
        loop {
            let pause = match self.register(lease, &mut generation).await {
                Ok(()) => {
                    outage.on_success();
                    was_registered.store(true, Ordering::Relaxed);
                    self.ttl / 3
                }
                Err(error) => outage.on_failure(&error).min(self.ttl / 6),
            };
            sleep(pause).await;
        }
    }

    /// Renews or creates the lease, and ensures that the entry exists and belongs to it.
    ///
    /// Entries of a later process with the same name are not replaced.
    async fn register(&self, lease: &mut Option<LeaseId>, chosen: &mut Option<u64>) -> Result<(), String> {
        if let Some(id) = *lease
            && !self.renew(id).await?
        {
            *lease = None;
        }
        let id = match *lease {
            Some(id) => id,
            // Store the lease before the entry is created, so that `run` revokes it if the server stops in the
            // meantime.
            None => *lease.insert(self.create_lease().await?),
        };
        let key = Bytes(self.key.clone().into());
        let found: RangeResponse = self.client.request("kv/range", &json!({ "key": key })).await?;
        let entry = found.kvs.first();
        if entry.is_some_and(|entry| entry.lease == id) {
            return Ok(());
        }
        let current = entry.map_or(0, record::generation);
        // The generation is at least etcd's current revision, which every registration increases. So it grows with each
        // start of the worker. It stays the same if this process has to register again, so that clients keep their
        // connections.
        let is_first = chosen.is_none();
        let generation = *chosen.get_or_insert(found.header.revision.max(current.saturating_add(1)));
        if current > generation {
            tracing::debug!(key = self.key, "a later process has registered the same worker in etcd");
            return Ok(());
        }
        let value = json!(Record::new(&self.worker, generation)).to_string();
        let put = messages::put_if_unchanged(&key, entry.map_or(0, |entry| entry.mod_revision), &value, id);
        let response: TxnResponse = self.client.request("kv/txn", &put).await?;
        if response.succeeded {
            return Ok(());
        }
        if is_first {
            // Another process may have chosen the same number at the same time. The next attempt chooses a later one.
            *chosen = None;
        }
        Err("another client changed the entry during the registration".to_owned())
    }

    async fn create_lease(&self) -> Result<LeaseId, String> {
        let ttl = self.ttl.as_secs_f64().ceil().to_string();
        let granted: LeaseResponse = self.client.request("lease/grant", &json!({ "TTL": ttl })).await?;
        Ok(granted.id)
    }

    /// Renews a lease. Returns `false` if it has already expired.
    async fn renew(&self, lease: LeaseId) -> Result<bool, String> {
        let request = json!({"ID": lease.to_string()});
        match self.client.request("lease/keepalive", &request).await? {
            StreamMessage::Result(LeaseResponse { ttl, .. }) => Ok(ttl > 0),
            StreamMessage::Error(failure) => Err(failure.message),
        }
    }

    /// Removes a lease and its entry, unless a newer process has replaced the entry.
    async fn revoke(&self, lease: LeaseId) -> Result<(), String> {
        self.client.request("lease/revoke", &json!({"ID": lease.to_string()})).await.map(|_: Value| ())
    }
}

type LeaseId = u64;

const TTL: Duration = Duration::from_secs(10);
