//! Simulates paused processes.
//!
//! turmoil cannot pause a host, so a pause has two parts. While it lasts, the network holds all packets between the
//! process and its peer. Then the clock of the process advances by the duration of the pause, so that all its timers
//! are late, and the packets arrive.

use std::time::Duration;

use tokio::{sync::watch, time::advance};

/// How long each process has been paused in total.
#[derive(Debug, Default)]
pub(crate) struct Pauses {
    pub(crate) server: watch::Sender<Duration>,
    pub(crate) client: watch::Sender<Duration>,
}

impl Pauses {
    /// Ends a pause: advances the clock of a process.
    pub(crate) fn advance(&self, of_server: bool, by: Duration) {
        let paused = if of_server { &self.server } else { &self.client };
        paused.send_modify(|total| *total += by);
    }
}

/// Advances the clock of the current simulated host after each pause, by the duration of the pause.
pub(crate) async fn follow(mut paused: watch::Receiver<Duration>) {
    let mut followed = *paused.borrow_and_update();
    while paused.changed().await.is_ok() {
        let total = *paused.borrow_and_update();
        advance(total - followed).await;
        followed = total;
    }
}
