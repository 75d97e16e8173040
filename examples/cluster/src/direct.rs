//! Direct streaming: the director assigns a worker, and the client connects to it.

use std::{error::Error, time::Duration};

use rpcnet_cluster::{NodeId, WorkerInfo, WorkerSink, WorkerSource};
use tokio::time::sleep;
use tracing::info;

use crate::service::DirectorClient;

/// A source with one worker, which the director assigns. When the client loses it, the director assigns another one.
pub(crate) struct Assigned(pub(crate) DirectorClient);

impl Assigned {
    async fn next(&self, failed: Option<String>) -> Result<WorkerInfo, Box<dyn Error + Send + Sync>> {
        let assignment = self.0.get_worker(failed).await?;
        info!("🔀 director assigned {} - establishing direct connection", assignment.label);
        Ok(WorkerInfo::new(NodeId::new(&assignment.label)?, assignment.addr.parse()?))
    }
}

impl WorkerSource for Assigned {
    async fn run(self, workers: WorkerSink) {
        let mut failed = None;
        loop {
            match self.next(failed.take()).await {
                Ok(worker) => {
                    failed = Some(worker.id.to_string());
                    workers.set([worker]);
                    workers.wait_for_refresh(Duration::MAX).await;
                }
                Err(error) => {
                    workers.set_error(error);
                    sleep(Duration::from_millis(100)).await;
                }
            }
        }
    }
}
