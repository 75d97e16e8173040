//! The local health multiplier of Lifeguard (Dadgar et al. 2018).

use std::time::Duration;

/// A node's score of its own health, from 0 (healthy) to a maximum. A node whose probes all fail, or that is suspected
/// wrongly, is probably slow itself. Its score rises, and it gives other nodes more time to reply.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LocalHealth {
    score: u32,
    max: u32,
}

impl LocalHealth {
    pub(crate) fn new(max: u32) -> Self {
        Self { score: 0, max }
    }

    /// Records a successful probe.
    pub(crate) fn on_success(&mut self) {
        self.score = self.score.saturating_sub(1);
    }

    /// Records a sign of local trouble: a failed probe without replies from helpers, a refuted suspicion, or a stall.
    pub(crate) fn on_trouble(&mut self) {
        self.score = (self.score + 1).min(self.max);
    }

    pub(crate) fn score(&self) -> u32 {
        self.score
    }

    /// Returns `timeout` multiplied by the score plus one.
    pub(crate) fn stretch(&self, timeout: Duration) -> Duration {
        timeout * (self.score + 1)
    }
}
