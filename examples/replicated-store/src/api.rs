//! The service for the clients of the store.

use bytes::Bytes;
use rpcnet::{ClassifiedError, ErrorClass, prelude::*};
use serde::{Deserialize, Serialize};

/// The maximum size of a key and its value together.
pub const ENTRY_BYTES_MAX: usize = 100_000;

/// A value, and the place in the log of its write.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Version {
    pub index: u64,
    pub value: Bytes,
}

/// The state of the cluster, as one node sees it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Status {
    /// Each election increases this number.
    pub term: u64,
    pub leader: Option<String>,
    /// The index of the last entry that the node has applied.
    pub applied: u64,
    /// The index of the last entry in its snapshot.
    pub snapshot: u64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum StoreError {
    /// The call had no effect. Send it to the leader, if the node knows one.
    NotLeader { leader: Option<String> },
    /// The key and its value exceed [`ENTRY_BYTES_MAX`].
    TooLarge,
    /// The node has failed for this reason. A write may still take effect.
    Unavailable(String),
}

impl ClassifiedError for StoreError {
    fn class(&self) -> ErrorClass {
        match self {
            // A follower that redirects a call is healthy.
            Self::NotLeader { .. } => ErrorClass::Conflict,
            Self::TooLarge => ErrorClass::Invalid,
            Self::Unavailable(_) => ErrorClass::Unavailable,
        }
    }
}

#[rpcnet::service]
pub trait Store {
    /// Sets a value, and returns the index of the write. Only the leader accepts it.
    async fn put(&self, key: String, value: Bytes) -> Result<u64, StoreError>;

    /// Returns the latest value. Only the leader accepts it.
    #[rpc(idempotent)]
    async fn get(&self, key: String) -> Result<Option<Version>, StoreError>;

    /// Streams the newest version of a key that this node has, whenever its index is above that of the last one.
    #[rpc(resume = after, cursor = index)]
    async fn watch(
        &self,
        key: String,
        after: u64,
    ) -> Result<impl Stream<Item = Result<Version, StoreError>>, StoreError>;

    #[rpc(idempotent)]
    async fn status(&self) -> Status;

    /// Replaces this node's log by a snapshot.
    #[rpc(idempotent, timeout = "60s")]
    async fn compact(&self) -> Result<(), StoreError>;
}
