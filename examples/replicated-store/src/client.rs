//! A client that finds the leader.

use std::time::Duration;

use bytes::Bytes;
use rpcnet::{ClientConfigBuilder, ConfigError, prelude::*};
use rpcnet_cluster::{ClusterChannel, ClusterClient, StaticWorkers};
use tokio::time::{Instant, sleep};

use crate::{
    NODES,
    api::{Status, StoreClient, StoreError, Version},
    settings,
};

/// The time for one node's answer, a little more than an election takes. A node without power gives none.
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(750);
/// How long a call looks for the leader.
const SEARCH_TIME: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(10);

type Outcome<T> = Result<T, CallError<StoreError>>;

#[derive(Clone)]
pub struct Session {
    cluster: ClusterClient,
    /// The index in [`NODES`] of the node to ask first.
    leader: usize,
}

impl Session {
    pub fn new(nodes: StaticWorkers, config: ClientConfigBuilder) -> Result<Self, ConfigError> {
        let config = settings::client(config).with_timeout(ATTEMPT_TIMEOUT).build()?;
        Ok(Self { cluster: ClusterClient::new(nodes, config), leader: 0 })
    }

    /// Sets a value. After an error, [`had_no_effect`] tells whether the write may still appear.
    pub async fn put(&mut self, key: &str, value: Bytes) -> Outcome<u64> {
        self.call_leader(|node| node.put(key.into(), value.clone()), had_no_effect).await
    }

    pub async fn get(&mut self, key: &str) -> Outcome<Option<Version>> {
        self.call_leader(|node| node.get(key.into()), |_| true).await
    }

    /// Watches a key at any node, and moves to another one if that is lost.
    pub async fn watch(&self, key: &str) -> Outcome<ResponseStream<Version, StoreError>> {
        StoreClient::new(self.cluster.channel("")).watch(key.into(), 0).await
    }

    pub fn node(&self, name: &str) -> StoreClient<ClusterChannel> {
        StoreClient::new(self.cluster.channel_to(name))
    }

    /// Waits until a node answers with a status that `is_expected`.
    pub async fn wait_for(&self, name: &str, is_expected: impl Fn(&Status) -> bool) -> Status {
        loop {
            match self.node(name).status().await {
                Ok(status) if is_expected(&status) => return status,
                Ok(_) | Err(_) => sleep(PAUSE).await,
            }
        }
    }

    /// Returns the leader and the followers, after the leader has confirmed its role.
    pub async fn roles(&mut self) -> Outcome<(&'static str, [&'static str; 2])> {
        self.get("").await?;
        let node = |offset| NODES[(self.leader + offset) % NODES.len()];
        Ok((node(0), [node(1), node(2)]))
    }

    async fn call_leader<T, F: Future<Output = Outcome<T>>>(
        &mut self,
        call: impl Fn(StoreClient<ClusterChannel>) -> F,
        may_repeat: impl Fn(&CallError<StoreError>) -> bool,
    ) -> Outcome<T> {
        let deadline = Instant::now() + SEARCH_TIME;
        loop {
            let error = match call(self.node(NODES[self.leader])).await {
                Err(error) if !matches!(error, CallError::Application(StoreError::TooLarge)) => error,
                result => return result,
            };
            self.leader = redirection(&error).unwrap_or((self.leader + 1) % NODES.len());
            if !may_repeat(&error) || Instant::now() >= deadline {
                return Err(error);
            }
            sleep(PAUSE).await;
        }
    }
}

/// Returns whether a failed write has certainly not reached the log.
pub fn had_no_effect(error: &CallError<StoreError>) -> bool {
    match error {
        CallError::Application(error) => !matches!(error, StoreError::Unavailable(_)),
        CallError::Rpc(error) => error.executed() == Executed::No,
    }
}

/// Returns the index of the leader that an error names.
fn redirection(error: &CallError<StoreError>) -> Option<usize> {
    let CallError::Application(StoreError::NotLeader { leader: Some(leader) }) = error else { return None };
    NODES.iter().position(|node| node == leader)
}
