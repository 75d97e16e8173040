//! Simulates a worker that fails and recovers repeatedly.

use std::time::Duration;

use rpcnet::Server;
use tokio::time::sleep;
use tracing::{info, warn};

/// The durations of the three phases of a cycle: the worker works, warns that it will fail, and fails.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cycle {
    pub(crate) works: Duration,
    pub(crate) warns: Duration,
    pub(crate) fails: Duration,
}

impl Cycle {
    /// Runs one cycle, in which `server` stops without completing its calls.
    pub(crate) async fn run(self, server: &Server) {
        sleep(self.works).await;
        warn!("⚠️ Simulating worker failure in {:?}...", self.warns);
        sleep(self.warns).await;
        warn!("💥 Worker failed!");
        server.shutdown_now().await;
        sleep(self.fails).await;
        info!("🔄 Worker recovering...");
    }
}
