//! The keys of a store are distributed over nodes that all have the same role. Each key belongs to one node, and a
//! leaving node hands its keys over to the others.
//!
//! Calls go to the owner of their key. Adding or removing a node moves only that node's share of the keys. Nodes learn about changes at
//! different times. Until all nodes know about a change, some may look for a key on its former owner, and not find it.
//! That is acceptable for a cache. A database needs replicas and a consensus protocol: see `examples/replicated-store`.

use std::{
    collections::{BTreeMap, HashMap},
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
    time::UNIX_EPOCH,
};

use rpcnet::{ClientConfig, HandlerError};
use rpcnet_cluster::{
    ClusterChannel, ClusterClient, ClusterEvent, ClusterMembership, ClusterServer, NodeId, key_owner,
};

use crate::node::{Outcome, client, node, say};

/// Values by key, each with the time of its write in microseconds. The latest write wins.
type Entries = HashMap<String, (u64, String)>;

/// A store that is distributed over all nodes.
#[rpcnet::service]
trait Store {
    /// Returns the value of a key. Can be called on any node.
    #[rpc(idempotent)]
    async fn get(&self, key: String) -> Result<Option<String>, HandlerError>;
    /// Sets a value. Can be called on any node.
    #[rpc(idempotent)]
    async fn put(&self, key: String, value: String) -> Result<(), HandlerError>;
    /// Returns a value that this node stores.
    #[rpc(idempotent)]
    async fn get_here(&self, key: String) -> Option<String>;
    /// Stores entries on this node.
    #[rpc(idempotent)]
    async fn put_here(&self, entries: Entries) -> Result<(), HandlerError>;
}

#[derive(Clone, Default)]
struct Shard(Arc<State>);

#[derive(Default)]
struct State {
    entries: Mutex<Entries>,
    /// The node's cluster membership and client, which are set once the node has started.
    cluster: OnceLock<(ClusterMembership, ClusterClient)>,
}

impl Store for Shard {
    async fn get(&self, key: String) -> Result<Option<String>, HandlerError> {
        Ok(self.owner(&key)?.get_here(key).await?)
    }

    async fn put(&self, key: String, value: String) -> Result<(), HandlerError> {
        let time = UNIX_EPOCH.elapsed()?.as_micros() as u64;
        Ok(self.owner(&key)?.put_here(Entries::from([(key, (time, value))])).await?)
    }

    async fn get_here(&self, key: String) -> Option<String> {
        self.entries().get(&key).map(|(_, value)| value.clone())
    }

    async fn put_here(&self, entries: Entries) -> Result<(), HandlerError> {
        for (key, entry) in entries {
            self.entries().entry(key).and_modify(|old| *old = entry.clone().max(old.clone())).or_insert(entry);
        }
        // If this node is leaving, passes the new entries on, because other nodes may not know yet that it is leaving.
        if self.0.cluster.get().is_some_and(|(cluster, _)| cluster.view().local().draining) {
            self.hand_over().await?;
        }
        Ok(())
    }
}

impl Shard {
    /// Returns a client for the node that owns a key.
    fn owner(&self, key: &str) -> Result<StoreClient<ClusterChannel>, HandlerError> {
        let (_, client) = self.0.cluster.get().ok_or_else(|| HandlerError::unavailable("the node is starting"))?;
        Ok(StoreClient::new(client.channel("").to_owner_of(key)))
    }

    /// Sends all entries that belong to other nodes to their owners.
    async fn hand_over(&self) -> Outcome {
        let (cluster, client) = self.0.cluster.get().ok_or("the node is starting")?;
        let view = cluster.view();
        let staying = || view.members().filter(|node| !node.draining).map(|node| &node.id);
        let mut moved = BTreeMap::<&NodeId, Entries>::new();
        for (key, value) in self.entries().clone() {
            moved.entry(key_owner(&key, staying()).ok_or("no node is left")?).or_default().insert(key, value);
        }
        moved.remove(cluster.local_node_id());
        for (owner, entries) in moved {
            StoreClient::new(client.channel_to(owner)).put_here(entries.clone()).await?;
            // Entries that were written in the meantime stay until the next hand-over.
            self.entries().retain(|key, entry| entries.get(key) != Some(entry));
        }
        Ok(())
    }

    fn entries(&self) -> MutexGuard<'_, Entries> {
        self.0.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn start(name: &str, seed: Option<&ClusterMembership>) -> Outcome<(Shard, ClusterServer)> {
    let shard = Shard::default();
    let server = node(name, &[], seed)?.service(StoreServer::new(shard.clone())).start().await?;
    let _ = shard.0.cluster.set((server.cluster().clone(), client(server.cluster())?));
    let (new_owner, mut events) = (shard.clone(), server.cluster().subscribe());
    tokio::spawn(async move {
        while let Some(event) = events.recv().await {
            if let (ClusterEvent::NodeJoined(node), Err(error)) = (&event, new_owner.hand_over().await) {
                let _ = say(format!("handing keys over to {} failed: {error}", node.id));
            }
        }
    });
    Ok((shard, server))
}

pub(crate) async fn run() -> Outcome {
    say("\nFour equal nodes with 1,000 keys")?;
    let mut nodes = vec![start("node-a", None).await?];
    for name in ["node-b", "node-c", "node-d"] {
        let node = start(name, Some(nodes[0].1.cluster())).await?;
        nodes.push(node);
    }
    wait_for_members(&nodes).await?;
    let store = StoreClient::connect(nodes[0].1.local_addr(), ClientConfig::development().build()?).await?;
    for key in 0..1000 {
        store.put(format!("key-{key}"), key.to_string()).await?;
    }
    let sizes =
        |nodes: &[(Shard, ClusterServer)]| nodes.iter().map(|(shard, _)| shard.entries().len()).collect::<Vec<_>>();
    say(format!("keys of each node: {:?}", sizes(&nodes)))?;

    let (shard, server) = nodes.remove(1);
    server.cluster().set_draining(true);
    server.cluster().wait_until(|view| view.local().draining).await?;
    shard.hand_over().await?;
    server.shutdown(std::time::Duration::from_secs(5)).await;
    wait_for_members(&nodes).await?;
    let store = StoreClient::connect(nodes[2].1.local_addr(), ClientConfig::development().build()?).await?;
    for key in 0..1000 {
        if store.get(format!("key-{key}")).await?.as_deref() != Some(&*key.to_string()) {
            return Err(format!("key-{key} was lost").into());
        }
    }
    say(format!("after node-b has left: {:?}, and no key was lost", sizes(&nodes)))
}

/// Waits until all nodes know the same members.
async fn wait_for_members(nodes: &[(Shard, ClusterServer)]) -> Outcome {
    for (_, server) in nodes {
        server.cluster().wait_until(|view| view.member_count() == nodes.len()).await?;
    }
    Ok(())
}
