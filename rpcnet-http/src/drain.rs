//! The phases of a shutdown, and the work that it waits for.

use std::time::Duration;

use tokio::{sync::watch, time::timeout};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Phase {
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
pub(crate) struct Drain(watch::Sender<Phase>);

/// A connection or a call. A shutdown waits until all of them are dropped.
#[derive(Clone, Debug)]
pub(crate) struct InFlight(watch::Receiver<Phase>);

impl Drain {
    pub(crate) fn phase(&self) -> Phase {
        *self.0.borrow()
    }

    pub(crate) fn begin(&self) -> InFlight {
        InFlight(self.0.subscribe())
    }

    pub(crate) fn start(&self) {
        self.advance(Phase::NotReady);
    }

    /// Returns whether all work has ended within `limit`.
    pub(crate) async fn shutdown(&self, limit: Duration) -> bool {
        self.advance(Phase::Closing);
        if timeout(limit, self.0.closed()).await.is_ok() {
            return true;
        }
        self.advance(Phase::Cancelling);
        let _ = timeout(LAST_WRITES, self.0.closed()).await;
        false
    }

    fn advance(&self, next: Phase) {
        self.0.send_modify(|phase| *phase = next.max(*phase));
    }
}

impl InFlight {
    /// Waits until the shutdown has reached `phase`, or the gateway is gone.
    pub(crate) async fn reached(&mut self, phase: Phase) {
        let _ = self.0.wait_for(|current| *current >= phase).await;
    }
}

/// How long clients have to read the errors of their cancelled calls.
const LAST_WRITES: Duration = Duration::from_secs(1);
