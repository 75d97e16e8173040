//! Watches a server's pools for stuck slots.

use std::{sync::Arc, time::Duration};

use tokio::time::{Instant, sleep};

use super::{Server, ServerShared};
use crate::sys::{self, spawn_on};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

impl Server {
    /// Waits until all [slots](crate::ServerBuilder::slots) of a pool have been
    /// [stuck](crate::monitoring::ServerLoad::stuck_slots) for `duration`.
    ///
    /// Only a restart stops a thread. Shut down, and then call [`std::process::exit`]: returning from `#[tokio::main]`
    /// would wait for the thread.
    ///
    /// # Cancel safety
    ///
    /// Cancel safe, but each call measures `duration` anew.
    pub async fn stuck_for(&self, duration: Duration) {
        let mut since = None;
        loop {
            since = self.shared.has_stuck_pool().then(|| since.unwrap_or_else(Instant::now));
            if since.is_some_and(|since| since.elapsed() >= duration) {
                return;
            }
            sys::sleep(CHECK_INTERVAL).await;
        }
    }
}

impl ServerShared {
    pub(super) fn has_stuck_pool(&self) -> bool {
        self.host.router.pools().iter().any(|pool| pool.stuck() == pool.size())
    }

    /// Checks each pool for as long as it exists.
    pub(super) fn watch_pools(&self) {
        let is_simulated = self.config.settings().connection.is_simulated();
        for pool in self.host.router.pools().iter().map(Arc::downgrade) {
            // Stuck handlers can block all threads of the application's runtime.
            let runtime = if is_simulated { None } else { sys::fallback_runtime() };
            spawn_on(runtime.unwrap_or(&self.host.application), async move {
                loop {
                    sleep(CHECK_INTERVAL).await;
                    let Some(pool) = pool.upgrade() else { return };
                    pool.find_stuck_work();
                }
            });
        }
    }
}
