//! Calls to all workers of a channel.

use std::sync::Arc;

use futures::{Stream, StreamExt, stream::FuturesUnordered};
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
        call: impl FnMut(Self) -> F,
    ) -> Result<Vec<(NodeId, F::Output)>, RpcError> {
        let calls = self.broadcast_stream(call).await?;
        let mut results: Vec<_> = calls.collect().await;
        results.sort_by(|(first, _), (second, _)| first.as_str().cmp(second.as_str()));
        Ok(results)
    }

    /// Runs `call` for all matching workers like [`broadcast`](Self::broadcast), and yields each worker's result as it
    /// arrives.
    ///
    /// The calls make progress while the stream is polled. Dropping it cancels the calls that have not ended. The
    /// stream does not borrow the channel, so a handler can return it if `call` is a `move` closure.
    ///
    /// ```
    /// # mod model {
    /// # #[rpcnet::service]
    /// # pub trait Model {
    /// #     async fn reload(&self) -> Result<(), String>;
    /// # }
    /// # }
    /// # use model::*;
    /// use rpcnet::prelude::*;
    ///
    /// # async fn example(workers: rpcnet_cluster::ClusterChannel) -> Result<(), RpcError> {
    /// let mut results = workers.broadcast_stream(|worker| ModelClient::new(worker).reload()).await?;
    /// while let Some((worker, result)) = results.next().await {
    ///     println!("{worker}: {result:?}");
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    ///
    /// Fails like [`broadcast`](Self::broadcast).
    ///
    /// # Cancel safety
    ///
    /// Cancel safe: `call` runs only when the future completes.
    pub async fn broadcast_stream<F: Future, C: FnMut(Self) -> F>(
        &self,
        mut call: C,
    ) -> Result<impl Stream<Item = (NodeId, F::Output)> + Unpin + use<F, C>, RpcError> {
        let workers = self.matching_workers().await?;
        let calls = FuturesUnordered::new();
        for worker in workers {
            let result = call(Self::new(Arc::clone(self.handle()), Ok(Filter::of_worker(worker.as_str()))));
            calls.push(async move { (worker, result.await) });
        }
        Ok(calls)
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
