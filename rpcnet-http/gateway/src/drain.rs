//! The phases of a shutdown, and the work that it waits for.

use std::time::Duration;

use tokio::{
    sync::watch,
    task::JoinSet,
    time::{sleep, timeout},
};

use crate::LocalServer;

/// The progress of a shutdown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum DrainPhase {
    /// No shutdown has begun.
    #[default]
    Serving,
    /// The gateway reports that it is not ready, but serves all requests.
    NotReady,
    /// New calls are refused.
    Closing,
    /// Calls in flight are cancelled.
    Cancelling,
}

/// Controls the shutdown of a gateway.
#[derive(Clone, Debug, Default)]
pub struct Drain(watch::Sender<DrainPhase>);

/// A connection or a call. A shutdown waits until all of them are dropped.
#[derive(Clone, Debug)]
pub struct InFlight(watch::Receiver<DrainPhase>);

impl Drain {
    /// Returns the current phase.
    pub fn phase(&self) -> DrainPhase {
        *self.0.borrow()
    }

    /// Counts a connection or a call.
    pub fn begin(&self) -> InFlight {
        InFlight(self.0.subscribe())
    }

    /// Makes the gateway report that it is not ready.
    pub fn start(&self) {
        self.advance(DrainPhase::NotReady);
    }

    /// Returns whether all work has ended within `limit`.
    pub async fn shutdown(&self, limit: Duration) -> bool {
        self.shutdown_until(sleep(limit)).await
    }

    /// Returns whether all work has ended before `cut_off` has completed.
    async fn shutdown_until(&self, cut_off: impl Future<Output = ()>) -> bool {
        self.advance(DrainPhase::Closing);
        tokio::select! {
            biased;
            () = self.0.closed() => return true,
            () = cut_off => {}
        }
        self.advance(DrainPhase::Cancelling);
        let _ = timeout(LAST_WRITES, self.0.closed()).await;
        false
    }

    /// Makes the gateway shut down with a server, which waits for it. Dropping the returned task undoes this.
    pub fn follow(&self, server: LocalServer) -> JoinSet<()> {
        let drain = self.clone();
        let server = server.attach();
        let mut task = JoinSet::new();
        task.spawn(async move {
            server.draining().await;
            drain.start();
            server.shutting_down().await;
            drain.shutdown_until(server.stopped()).await;
        });
        task
    }

    /// Enters a phase, unless a later one has begun.
    pub fn advance(&self, next: DrainPhase) {
        self.0.send_modify(|phase| *phase = next.max(*phase));
    }
}

impl InFlight {
    /// Waits until the shutdown has reached `phase`, or the gateway is gone.
    pub async fn reached(&mut self, phase: DrainPhase) {
        let _ = self.0.wait_for(|current| *current >= phase).await;
    }
}

/// How long clients have to read the errors of their cancelled calls.
pub const LAST_WRITES: Duration = Duration::from_secs(1);
