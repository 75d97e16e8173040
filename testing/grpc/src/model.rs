//! The service that `tests/worker.py` implements.

use rpcnet::prelude::*;

#[rpcnet::service]
pub(crate) trait Model {
    /// Returns the name of the worker.
    #[rpc(idempotent)]
    async fn identify(&self) -> Result<String, String>;
    #[rpc(idempotent)]
    async fn square(&self, number: u64) -> Result<u64, String>;
    /// Works like `square`, but must not be retried.
    async fn square_once(&self, number: u64) -> Result<u64, String>;
    /// Returns the numbers from `start` to below `end`.
    #[rpc(resume = start)]
    async fn count(&self, start: u64, end: u64) -> Result<impl Stream<Item = Result<u64, String>>, String>;
    /// Works like `count`, but must not be resumed.
    async fn count_once(&self, start: u64, end: u64) -> Result<impl Stream<Item = Result<u64, String>>, String>;
}
