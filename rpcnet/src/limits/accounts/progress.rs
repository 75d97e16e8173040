//! Decides whether a client has stalled.

use std::time::Duration;

/// The progress that a client owes.
///
/// The rule by which a client counts as stalled. It applies to each holding while memory is short.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StallRule {
    /// The number of checks in which a client must transfer `bytes`, or the rest of its data.
    pub(crate) checks: u32,
    pub(crate) bytes: usize,
}

/// The checks since a client last made enough progress.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Stall {
    checks: u32,
    /// The bytes that it has transferred meanwhile.
    progress: usize,
}

impl Stall {
    pub(super) fn record(&mut self, bytes: usize) {
        self.progress = self.progress.saturating_add(bytes);
    }

    /// Counts a check at which the client has `owed` bytes to transfer. Returns whether it has stalled.
    pub(super) fn check(&mut self, rule: StallRule, owed: usize) -> bool {
        if self.progress >= rule.bytes.min(owed) {
            *self = Self::default();
        }
        self.checks = self.checks.saturating_add(1);
        self.checks > rule.checks
    }
}

/// The time for which a client may make no progress.
pub(crate) const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// The bytes that a client must transfer within [`STALL_TIMEOUT`]. This is 1 KiB per second.
pub(crate) const PROGRESS_BYTES_MIN: usize = 1024 * STALL_TIMEOUT.as_secs() as usize;

#[cfg(test)]
mod tests {
    use super::*;

    const RULE: StallRule = StallRule { checks: 4, bytes: 50 };

    /// Returns the first check at which a client has stalled that owes `owed`, and transfers `step` before each check.
    fn stalls_at(step: usize, owed: usize) -> Option<u32> {
        let mut stall = Stall::default();
        (1..=10 * RULE.checks).find(|_| {
            stall.record(step);
            stall.check(RULE, owed)
        })
    }

    #[test]
    fn client_with_too_little_progress_is_stalled() {
        assert_eq!([stalls_at(0, 1000), stalls_at(9, 1000)], [Some(RULE.checks + 1); 2]);
    }

    #[test]
    fn client_with_slow_but_steady_progress_is_not_stalled() {
        assert_eq!(stalls_at(13, 1000), None);
    }

    #[test]
    fn client_that_transfers_all_that_it_owes_is_not_stalled() {
        assert_eq!(stalls_at(1, 1), None);
    }
}
