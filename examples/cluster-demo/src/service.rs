//! The service that the workers implement.

use rpcnet::{ClassifiedError, ErrorClass};
use serde::{Deserialize, Serialize};

/// The reason why a call failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum WorkError {
    /// The result does not fit in a `u64`.
    TooLarge,
}

impl ClassifiedError for WorkError {
    fn class(&self) -> ErrorClass {
        match self {
            Self::TooLarge => ErrorClass::Invalid,
        }
    }
}

/// Computes squares after a delay. Callers check the result to detect a response that belongs to a different call.
#[rpcnet::service]
pub(crate) trait Work {
    /// Returns the square of `number`. This method is idempotent, so a failed call can always be retried.
    #[rpc(idempotent)]
    async fn compute(&self, number: u64) -> Result<u64, WorkError>;

    /// Returns the square of `number`. This method is not idempotent, so a failed call is only retried if its handler
    /// never ran.
    async fn order(&self, number: u64) -> Result<u64, WorkError>;
}
