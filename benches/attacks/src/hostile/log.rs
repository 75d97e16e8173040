//! Records the server's reactions to an attack.

use std::{
    sync::{Mutex, MutexGuard},
    time::{Duration, Instant},
};

use serde::{Deserialize, Serialize};

use super::link::End;

/// The log of an attack, shared by all of its tasks.
pub(crate) struct Log {
    start: Instant,
    observations: Mutex<Observations>,
}

/// The attacker's observations. Times are in seconds since the start of the attack.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Observations {
    /// The number of operations that succeeded in each second.
    pub(crate) rates: Vec<u64>,
    /// The number of calls and connections that the server refused.
    pub(crate) refused: u64,
    pub(crate) first_refused: Option<f64>,
    /// The number of connections that the server closed.
    pub(crate) closed: u64,
    pub(crate) first_closed: Option<f64>,
    /// The close reason of the first connection that the server closed.
    pub(crate) reason: Option<String>,
    /// The number of legitimate calls that got no response.
    pub(crate) broken: u64,
    /// The number of calls that the server did not understand, and of connections closed for a protocol violation.
    pub(crate) invalid: u64,
}

impl Log {
    pub(crate) fn new() -> Self {
        Self { start: Instant::now(), observations: Mutex::default() }
    }

    /// Records operations that succeeded.
    pub(crate) fn done(&self, operations: u64) {
        let second = self.start.elapsed().as_secs() as usize;
        let rates = &mut self.lock().rates;
        if rates.len() <= second {
            rates.resize(second + 1, 0);
        }
        rates[second] += operations;
    }

    /// Records the response to a call. The status "overloaded" counts as a refusal.
    pub(crate) fn answered(&self, status: u8) {
        match status {
            0x11 => self.refused(),
            // The method is unknown, or the request is malformed or unsupported.
            0x10 | 0x14 | 0x16 => self.lock().invalid += 1,
            _ => self.done(1),
        }
    }

    pub(crate) fn refused(&self) {
        let after = self.seconds();
        let mut observations = self.lock();
        observations.refused += 1;
        observations.first_refused.get_or_insert(after);
    }

    /// Records that the server has closed a connection.
    pub(crate) fn ended(&self, end: End) {
        let after = self.seconds();
        let mut observations = self.lock();
        observations.closed += 1;
        observations.first_closed.get_or_insert(after);
        observations.invalid += u64::from(end.is_violation);
        observations.reason.get_or_insert(end.reason);
    }

    /// Records a legitimate call that got no response.
    pub(crate) fn broken(&self) {
        self.lock().broken += 1;
    }

    pub(crate) fn take(&self) -> Observations {
        std::mem::take(&mut *self.lock())
    }

    fn seconds(&self) -> f64 {
        self.start.elapsed().as_secs_f64()
    }

    fn lock(&self) -> MutexGuard<'_, Observations> {
        self.observations.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
    }
}

impl Observations {
    /// Returns the time and kind of the server's first reaction.
    pub(crate) fn first_push_back(&self, attack: Duration) -> Option<(f64, &'static str)> {
        let refused = self.first_refused.map(|after| (after, "refused"));
        let closed = self.first_closed.map(|after| (after, "disconnected"));
        let slowed = self.first_slowed(attack).map(|after| (after, "slowed"));
        [closed, refused, slowed].into_iter().flatten().min_by(|a, b| a.0.total_cmp(&b.0))
    }

    /// Returns the average rate after the initial burst, if it is at most 5% above `limit` operations per second. The
    /// burst must be more than twice as fast, which shows that the attacker is not slow by itself.
    pub(crate) fn throttled_rate(&self, limit: u64, attack: Duration) -> Option<u64> {
        const BURST_SECONDS: usize = 2;
        // The last second is incomplete.
        let seconds = (attack.as_secs() as usize).saturating_sub(BURST_SECONDS + 1);
        let burst = *self.rates.iter().take(BURST_SECONDS).max()?;
        let rate = self.rates.iter().skip(BURST_SECONDS).take(seconds).sum::<u64>().checked_div(seconds as u64)?;
        (burst > 2 * limit && rate <= limit + limit / 20).then_some(rate)
    }

    /// Returns the first second in which the rate was less than a tenth of the highest rate so far. Ignores the
    /// incomplete last second.
    fn first_slowed(&self, attack: Duration) -> Option<f64> {
        let mut best = 0;
        for second in 0..(attack.as_secs() as usize).saturating_sub(1) {
            let rate = self.rates.get(second).copied().unwrap_or(0);
            if rate < best / 10 {
                return Some(second as f64);
            }
            best = best.max(rate);
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ATTACK: Duration = Duration::from_secs(5);

    #[test]
    fn reports_the_second_in_which_the_rate_collapsed() {
        let observations = Observations { rates: vec![10, 100, 90, 5, 100], ..Observations::default() };
        assert_eq!(observations.first_push_back(ATTACK), Some((3.0, "slowed")));
    }

    #[test]
    fn reports_throttling_only_if_a_fast_attacker_stays_within_the_limit() {
        let throttled = |rates| Observations { rates, ..Observations::default() }.throttled_rate(100, ATTACK);
        assert_eq!(throttled(vec![300, 100, 50, 150, 900]), Some(100));
        assert_eq!(throttled(vec![300, 100, 0, 300, 0]), None, "a pause is not sufficient");
        assert_eq!(throttled(vec![100; 5]), None, "the attacker was never faster");
    }

    #[test]
    fn reports_the_first_of_several_reactions() {
        let (first_refused, first_closed) = (Some(2.5), Some(1.5));
        let observations = Observations { first_refused, first_closed, ..Observations::default() };
        assert_eq!(observations.first_push_back(ATTACK), Some((1.5, "disconnected")));
        assert_eq!(Observations::default().first_push_back(ATTACK), None);
    }
}
