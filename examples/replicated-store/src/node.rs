//! Starts a node, and serves the clients of the store.

use std::{collections::BTreeSet, fmt::Display, sync::Arc};

use bytes::Bytes;
use openraft::{
    LogIdOptionExt, ReadPolicy,
    async_runtime::WatchReceiver,
    errors::{ForwardToLeader, InitializeError, RaftError},
    type_config::alias::LogIdOf,
};
use rpcnet::{ClientConfigBuilder, ServerConfigBuilder, prelude::*, stream};
use rpcnet_cluster::{ClusterClient, StaticWorkers};
use tokio::sync::watch;

use crate::{
    NODES, Put, Raft, Types,
    api::{ENTRY_BYTES_MAX, Status, Store, StoreError, StoreServer, Version},
    disk::Disks,
    log::Log,
    network::{Network, PeerServer},
    settings,
    state::{State, StateMachine},
};

/// The identity of a node, and its place in the network.
pub struct Setup {
    pub name: String,
    pub nodes: StaticWorkers,
    pub disks: Disks,
    pub server: ServerConfigBuilder,
    pub client: ClientConfigBuilder,
}

pub async fn start(setup: Setup) -> anyhow::Result<Server> {
    let client = settings::client(setup.client).build()?;
    let control = ClusterClient::new(setup.nodes.clone(), client.clone());
    let bulk = ClusterClient::new(setup.nodes, client);
    let machine = StateMachine::open(setup.disks.snapshots).await?;
    let state = machine.state.subscribe();
    let config = Arc::new(settings::raft().validate()?);
    let raft = Raft::build(setup.name, config, Network { control, bulk }, Log(setup.disks.log), machine).await?;
    let server = Server::builder(settings::server(setup.server).build()?)
        .service(PeerServer::new(raft.clone()))
        .service(StoreServer::new(Node { raft: raft.clone(), state }))
        .start()
        .await?;
    // The election timer starts when the leader can reach this node.
    raft.run();
    match raft.initialize(BTreeSet::from(NODES.map(String::from))).await {
        // The node has run before, or has already heard from another one.
        Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(server),
        Err(error) => Err(error.into()),
    }
}

struct Node {
    raft: Raft,
    state: watch::Receiver<State>,
}

impl Store for Node {
    async fn put(&self, key: String, value: Bytes) -> Result<u64, StoreError> {
        if key.len() + value.len() > ENTRY_BYTES_MAX {
            return Err(StoreError::TooLarge);
        }
        let error = match self.raft.client_write(Put { key, value }).await {
            Ok(response) => return Ok(response.data),
            Err(error) => error,
        };
        // Unlike `forward_to_leader`, this excludes a write that has reached the log and may still commit.
        let failure = unavailable(&error);
        Err(error.into_forward_to_leader().as_ref().map_or(failure, redirect))
    }

    async fn get(&self, key: String) -> Result<Option<Version>, StoreError> {
        if let Err(error) = self.raft.ensure_linearizable(ReadPolicy::ReadIndex).await {
            return Err(error.forward_to_leader().map_or_else(|| unavailable(&error), redirect));
        }
        Ok(self.state.borrow().values.get(&key).cloned())
    }

    async fn watch(
        &self,
        key: String,
        after: u64,
    ) -> Result<impl Stream<Item = Result<Version, StoreError>>, StoreError> {
        Ok(stream::unfold((self.state.clone(), key, after), |(mut states, key, after)| async move {
            let has_newer = |state: &State| state.values.get(&key).is_some_and(|version| version.index > after);
            let version = states.wait_for(has_newer).await.ok()?.values.get(&key)?.clone();
            let index = version.index;
            Some((Ok(version), (states, key, index)))
        }))
    }

    async fn status(&self) -> Status {
        let metrics = self.raft.metrics().borrow_watched().clone();
        Status {
            term: metrics.current_term,
            leader: metrics.current_leader,
            applied: index(&metrics.last_applied),
            snapshot: index(&metrics.snapshot),
        }
    }

    async fn compact(&self) -> Result<(), StoreError> {
        let applied = self.status().await.applied;
        let wait = self.raft.wait(None);
        self.raft.trigger().snapshot().await.map_err(unavailable)?;
        wait.metrics(|now| index(&now.snapshot) >= applied, "snapshot").await.map_err(unavailable)?;
        self.raft.trigger().purge_log(applied).await.map_err(unavailable)?;
        wait.metrics(|now| index(&now.purged) >= applied, "purge").await.map_err(unavailable)?;
        Ok(())
    }
}

fn index(entry: &Option<LogIdOf<Types>>) -> u64 {
    entry.index().unwrap_or(0)
}

fn redirect(hint: &ForwardToLeader<Types>) -> StoreError {
    StoreError::NotLeader { leader: hint.leader_id.clone() }
}

fn unavailable(error: impl Display) -> StoreError {
    StoreError::Unavailable(error.to_string())
}
