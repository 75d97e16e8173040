//! Finds workers through a node that starts after the client.

use tokio::sync::oneshot;

use super::{WorkerSink, WorkerSource};
use crate::ClusterMembership;

/// The source for a director that uses [`enable_cluster`](crate::ServerBuilderExt::enable_cluster), whose services need
/// their channel before its node exists. Send the node once the server has started.
impl WorkerSource for oneshot::Receiver<ClusterMembership> {
    async fn run(self, workers: WorkerSink) {
        match self.await {
            Ok(node) => node.run(workers).await,
            Err(_) => workers.set_empty("the client has no node: its sender was dropped"),
        }
    }
}
