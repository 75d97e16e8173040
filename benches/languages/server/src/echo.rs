//! The service and its only handler, which knows nothing of gRPC.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

#[derive(Debug, Serialize, Deserialize, thiserror::Error)]
pub(crate) enum EchoError {
    #[error("the message is empty")]
    Empty,
}

#[rpcnet::service]
pub(crate) trait Echo {
    /// Returns `data`, which must not be empty.
    async fn echo(&self, data: Bytes) -> Result<Bytes, EchoError>;
}

#[derive(Clone)]
pub(crate) struct Handler;

impl Echo for Handler {
    async fn echo(&self, data: Bytes) -> Result<Bytes, EchoError> {
        if data.is_empty() { Err(EchoError::Empty) } else { Ok(data) }
    }
}
