//! Calls to all workers of a channel.

use std::sync::Arc;

use futures::future::join_all;
use rpcnet::{__internal::timing::timeout_at, RpcError};
use tokio::time::Instant;

use super::{channel::ClusterChannel, verdicts::matching};
use crate::{Filter, NodeId};

impl ClusterChannel {
    /// Runs `call` for all matching workers at once, and returns each worker's result, sorted by name.
    ///
    /// `call` gets a channel to one worker. Its calls wait for that worker's slots, and never move to another worker.
    /// A worker that is unreachable has an error as its result.
    ///
    /// ```
    /// # mod model {
    /// # #[rpcnet::service]
    /// # pub trait Model {
    /// #     async fn reload(&self) -> Result<(), String>;
    /// # }
    /// # }
    /// # use model::*;
    /// # async fn example(workers: rpcnet_cluster::ClusterChannel) -> Result<(), rpcnet::RpcError> {
    /// for (worker, result) in workers.broadcast(|worker| ModelClient::new(worker).reload()).await? {
    ///     println!("{worker}: {result:?}");
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    ///
    /// Returns an error if no worker matches, the filter is invalid, or the client was closed.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future cancels the calls that have not ended.
    pub async fn broadcast<F: Future>(
        &self,
        mut call: impl FnMut(Self) -> F,
    ) -> Result<Vec<(NodeId, F::Output)>, RpcError> {
        let workers = self.matching_workers().await?;
        let mut calls = Vec::with_capacity(workers.len());
        for worker in &workers {
            calls.push(call(Self::new(Arc::clone(self.handle()), Ok(Filter::of_worker(worker.as_str())))));
        }
        let results = join_all(calls).await;
        Ok(workers.into_iter().zip(results).collect())
    }

    /// Waits for the source's list, and returns the matching workers, whether they are connected or not.
    async fn matching_workers(&self) -> Result<Vec<NodeId>, RpcError> {
        let group = self.group()?;
        let shared = self.shared();
        let mut changes = group.changes();
        let view_version = shared.source.view_version();
        let is_known = |_: &u64| {
            let unconnected = &group.snapshot().unconnected;
            let is_current = unconnected.known && unconnected.view_version >= view_version;
            unconnected.is_closed || is_current && (unconnected.matching > 0 || !self.wait_for_ready())
        };
        // After the timeout, the error below names the reason.
        drop(timeout_at(Instant::now() + shared.config.timeout(), changes.wait_for(is_known)).await);
        let unconnected = &group.snapshot().unconnected;
        if unconnected.is_closed {
            return Err(super::closed());
        }
        let matching = matching(&shared.workers.load(), &group.filter);
        let workers: Vec<_> = matching.iter().map(|worker| worker.id().clone()).collect();
        if workers.is_empty() {
            return Err(super::no_worker(unconnected.reason(&group.filter, shared.source.problem())));
        }
        Ok(workers)
    }
}
