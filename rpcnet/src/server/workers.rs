//! Lets a director follow the workers of its forwarding services.

use std::sync::Arc;

use super::Server;
use crate::{dispatch::Host, wire::Outlook};

impl Server {
    /// Adds the [readiness check](Server::add_readiness_check) `workers`, which succeeds while at least one method of
    /// the server's `forward` services has a worker that is connected and answers.
    ///
    /// A server that is not ready still accepts calls, and workers that dial in.
    /// But a load balancer sends it neither. So workers that dial in need an address that ignores readiness. If the
    /// workers scale from zero, callers need that address too.
    pub fn add_worker_readiness_check(&self) {
        let host = Arc::clone(&self.shared.host);
        self.add_readiness_check("workers", move || match host.router.best_outlook() {
            Some(Outlook::Served) => Ok(()),
            Some(Outlook::Interrupted | Outlook::Stalled) => Err("not connected to any worker".to_owned()),
            None => Err("the server forwards no calls: add a `forward` service, or remove this check".to_owned()),
        });
    }
}

/// Keeps the outlooks of a director current until it stops.
pub(super) async fn follow(host: Arc<Host>) {
    tokio::select! {
        () = host.router.follow_workers() => {}
        () = host.accounts.life.stopped() => {}
    }
}
