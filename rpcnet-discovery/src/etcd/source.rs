//! Finds the workers that have registered themselves in etcd.

use std::{collections::BTreeMap, time::Duration};

use rpcnet_cluster::{WorkerInfo, WorkerSink, WorkerSource};
use tokio::time::{Instant, sleep, timeout_at};

use super::{
    Etcd,
    client::EtcdClient,
    messages::{self, Bytes, EventKind, Header, KeyValue, RangeResponse, WatchResponse},
    record,
};
use crate::{
    outage::REQUEST_PAUSE,
    reporter::{Reporter, WORKERS_MAX},
};

/// Finds the workers that are [registered](super::EtcdRegistration) in etcd, and follows all changes.
///
/// Workers are called at the address that they have registered. Their certificates must contain this address, unless
/// the client has a [server name](rpcnet::ClientConfigBuilder::with_server_name).
///
/// While etcd is unreachable, the known workers are kept. The source reads all workers again after a reconnect and once
/// a minute, because a watch can miss changes. If etcd was replaced or has lost its data, the known workers are kept
/// for another 10 s, so that they can register again.
///
/// ```
/// use rpcnet::ClientConfig;
/// use rpcnet_cluster::ClusterClient;
/// use rpcnet_discovery::{Etcd, EtcdWorkers};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let etcd = Etcd::builder(["http://10.0.0.1:2379", "http://10.0.0.2:2379"]).build()?;
/// let workers = EtcdWorkers::new(&etcd, "/greeting/workers/");
/// let cluster = ClusterClient::new(workers, ClientConfig::development().build()?);
/// # let _ = cluster; Ok(()) }
/// ```
#[derive(Clone, Debug)]
pub struct EtcdWorkers {
    etcd: Etcd,
    prefix: String,
}

impl EtcdWorkers {
    /// Creates a source for the workers whose keys start with `prefix`.
    pub fn new(etcd: &Etcd, prefix: impl Into<String>) -> Self {
        Self { etcd: etcd.clone(), prefix: prefix.into() }
    }
}

impl WorkerSource for EtcdWorkers {
    async fn run(self, workers: WorkerSink) {
        let reporter = Reporter::new(format!("workers in etcd at {}", self.prefix), workers);
        let client = self.etcd.client;
        Watch { client, prefix: self.prefix, workers: BTreeMap::new(), latest: None, reporter }.run().await;
    }
}

/// Watches the entries in etcd, and maintains the list of workers.
struct Watch {
    client: EtcdClient,
    prefix: String,
    workers: BTreeMap<Bytes, WorkerInfo>,
    /// The header of etcd's last response.
    latest: Option<Header>,
    reporter: Reporter,
}

impl Watch {
    /// Reports the workers whenever they change. Never returns.
    async fn run(mut self) {
        loop {
            sleep(match self.list_and_watch().await {
                Ok(()) => REQUEST_PAUSE,
                Err(error) => self.reporter.on_failure(&error),
            })
            .await;
        }
    }

    /// Reads all workers, replaces the known ones with them, and applies changes until the watch ends.
    async fn list_and_watch(&mut self) -> Result<(), String> {
        let response: RangeResponse = self.client.request("kv/range", &messages::range(&self.prefix)).await?;
        if self.latest.replace(response.header).is_some_and(|earlier| response.header.is_reset_since(earlier)) {
            tracing::warn!(
                prefix = self.prefix,
                "etcd was replaced or has lost its data: waiting for the workers to register again"
            );
            sleep(REGISTRATION_TIME).await;
            return Ok(());
        }
        self.workers.clear();
        response.kvs.into_iter().for_each(|entry| self.insert(entry));
        self.report();
        self.watch(response.header).await
    }

    /// Applies the changes after the list with this header, until etcd or this source ends the watch.
    async fn watch(&mut self, listed: Header) -> Result<(), String> {
        let mut changes = self.client.open("watch", &messages::watch(&self.prefix, listed.revision + 1)).await?;
        let end = Instant::now() + WATCH_TIME.mul_f64(rand::random_range(0.8..1.0));
        while let Ok(response) = timeout_at(end, changes.next::<WatchResponse>()).await {
            let response = response?.ok_or("etcd has ended the watch")?;
            if response.compact_revision > 0 {
                return Ok(());
            }
            if response.canceled {
                return Err(format!("the watch was cancelled: {}", response.cancel_reason));
            }
            if response.header.is_reset_since(listed) {
                return Ok(());
            }
            self.latest = Some(response.header);
            self.reporter.on_success();
            if response.events.is_empty() {
                continue;
            }
            for event in response.events {
                match event.kind {
                    EventKind::Put => self.insert(event.kv),
                    EventKind::Delete => drop(self.workers.remove(&event.kv.key)),
                }
            }
            self.report();
        }
        Ok(())
    }

    fn report(&mut self) {
        self.reporter.set(self.workers.values().cloned(), "no worker is registered: check the prefix");
    }

    fn insert(&mut self, entry: KeyValue) {
        match record::worker(&self.prefix, &entry) {
            // Ignore workers beyond the limit. One more is stored, so that the reporter logs that there are too many.
            Ok(_) if self.workers.len() > WORKERS_MAX && !self.workers.contains_key(&entry.key) => {}
            Ok(worker) => drop(self.workers.insert(entry.key, worker)),
            Err(error) => {
                let key = String::from_utf8_lossy(&entry.key.0).into_owned();
                tracing::debug!(key, error, "ignoring an entry in etcd that describes no worker");
                self.workers.remove(&entry.key);
            }
        }
    }
}

/// The maximum duration of a watch. The workers are then read again, because etcd 3.4 can lose a deletion at the
/// revision of a compaction (etcd-io/etcd#18089).
///
/// Regular new watches detect a suspended etcd member: its connections stay open, but it does not respond to a new
/// watch. The source then uses the next member.
const WATCH_TIME: Duration = Duration::from_secs(60);

/// How long the known workers are kept after etcd has lost its data, so that the running workers can register again.
const REGISTRATION_TIME: Duration = Duration::from_secs(10);
