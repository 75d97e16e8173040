//! The services of the director and the workers.

use rpcnet::{ClassifiedError, ErrorClass, prelude::Stream};
use serde::{Deserialize, Serialize};

/// The worker that a client should connect to.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Assignment {
    /// The worker's name.
    pub(crate) label: String,
    /// The worker's address.
    pub(crate) addr: String,
}

/// The reason why no worker was assigned.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum DirectorError {
    /// No worker is available.
    NoWorker(String),
    /// The name of the failed worker is not a node id.
    InvalidName(String),
}

impl ClassifiedError for DirectorError {
    fn class(&self) -> ErrorClass {
        match self {
            Self::NoWorker(_) => ErrorClass::Unavailable,
            Self::InvalidName(_) => ErrorClass::Invalid,
        }
    }
}

/// Assigns workers to clients.
#[rpcnet::service]
pub(crate) trait Director {
    /// Returns a worker to connect to. `failed` is a worker that just failed, which is avoided for a while.
    #[rpc(idempotent, timeout = "2s")]
    async fn get_worker(&self, failed: Option<String>) -> Result<Assignment, DirectorError>;
}

/// A part of a generated text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Token {
    /// The position of the token, from 1.
    pub(crate) sequence: u64,
    /// The text of the token.
    pub(crate) text: String,
    /// The name of the worker that generated the token.
    pub(crate) worker: String,
}

/// Generates tokens. The workers implement it, and the director forwards it.
#[rpcnet::service]
pub(crate) trait Inference {
    /// Returns the tokens `from` to `last`. Every worker generates the same tokens, so an interrupted stream can be
    /// resumed at the next token.
    #[rpc(resume = from)]
    async fn generate(&self, from: u64, last: u64) -> impl Stream<Item = Token>;
}
