//! Decides when a slow call is also sent to a second worker ("hedged requests").

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use super::{histogram::LatencyHistogram, retry_budget::RetryBudget};
use crate::membership::Time;

/// Decides when to send a slow call to a second worker as well and take the first response ("hedged requests", Dean and
/// Barroso 2013). Use this for idempotent calls only, because both workers may run the handler.
///
/// A call may be hedged once it has taken longer than 95% of the calls of the last minute. At most 2% of the calls of
/// the last 10 s are hedged, but one per 10 s is always allowed, so that the first calls can be hedged too. Four more
/// per 10 s are reserved for calls that have used half of the time until their deadline, because those are about to
/// fail.
///
/// Use one instance for calls of the same kind, such as one per method.
#[derive(Debug)]
pub struct Hedging {
    latencies: LatencyHistogram,
    budget: RetryBudget,
    /// The additional budget that is reserved for calls that are about to time out.
    reserve: RetryBudget,
    /// The 95th percentile of the latency in microseconds; 0 while there are too few samples.
    delay_us: AtomicU64,
    /// The 98.5th percentile of the latency in microseconds. Only slower calls may use the second half of the `budget`.
    last_delay_us: AtomicU64,
}

impl Hedging {
    /// Creates a policy that hedges at most the fraction `max_ratio` of the calls, plus the minimum and the reserve
    /// that are described at [`Hedging`].
    pub fn new(max_ratio: f64) -> Self {
        let latencies = LatencyHistogram::new();
        let zero = || AtomicU64::new(0);
        let budget = RetryBudget::new(max_ratio * (1.0 - FLOOR_SHARE), FLOOR);
        let reserve = RetryBudget::new(0.0, RESERVE);
        Self { latencies, budget, reserve, delay_us: zero(), last_delay_us: zero() }
    }

    /// Counts a call towards the total that determines how many calls may be hedged.
    pub fn on_call(&self, now: Time) {
        self.budget.on_call(now);
    }

    /// Records the time from the first attempt of a call to its response, which may be an error.
    pub fn on_response(&self, now: Time, latency: Duration) {
        let count = self.latencies.add(now, latency);
        // Computing the quantiles costs as much as several calls. With many samples, they change slowly, so they are
        // computed less often.
        let every = if count < SAMPLES_MANY { SAMPLES_MIN } else { SAMPLES_MANY };
        if count >= SAMPLES_MIN && count.is_multiple_of(every) {
            let quantile = |share| self.latencies.quantile(share).map_or(0, |delay| delay.as_micros() as u64);
            self.delay_us.store(quantile(QUANTILE), Ordering::Relaxed);
            self.last_delay_us.store(quantile(LAST_QUANTILE), Ordering::Relaxed);
        }
    }

    /// Returns the age at which [`Self::try_spend_budget`] should be called next for an attempt. `age` is the attempt's
    /// current age, and `time_limit` the time that the call had left when the attempt was sent.
    ///
    /// The first check is at the 95th percentile of the latency. If this is 80 ms, further checks follow at 160 ms, 240
    /// ms, and so on. There is always a check at half of `time_limit`, which is the only one while there are too few
    /// samples.
    pub fn next_check_age(&self, age: Duration, time_limit: Duration) -> Duration {
        let half = time_limit / 2;
        let delay = self.latency_p95().unwrap_or(half);
        let next = if age < delay { delay } else { age.saturating_add(delay.max(AGAIN_MIN)) };
        if age < half { next.min(half) } else { next }
    }

    /// Returns the 95th percentile of the latency, after which calls may be hedged. `None` while there are too few
    /// samples.
    pub fn latency_p95(&self) -> Option<Duration> {
        Some(self.delay_us.load(Ordering::Relaxed)).filter(|&delay| delay > 0).map(Duration::from_micros)
    }

    /// Takes a permit to hedge a slow attempt of this age, and returns `false` if the budget is exhausted. `time_limit`
    /// is the time that the call had left when the attempt was sent.
    ///
    /// Only call this at the ages that [`Self::next_check_age`] returns, because it does not test whether the attempt
    /// is slow.
    ///
    /// About 5% of the calls are slow enough to ask for a hedge, but only 2% may be hedged. Half of the budget is
    /// therefore kept for the slowest 1.5%, which include calls to workers that hang. Once an attempt has used half of
    /// `time_limit`, it may also use the reserve.
    pub fn try_spend_budget(&self, now: Time, age: Duration, time_limit: Duration) -> bool {
        self.permit(now, age, time_limit).is_some()
    }

    /// Like [`Self::try_spend_budget`], but the permit can be [refunded](Self::refund) if the second attempt was not
    /// sent.
    pub(crate) fn permit(&self, now: Time, age: Duration, time_limit: Duration) -> Option<HedgePermit> {
        let long = age.as_micros() as u64 >= self.last_delay_us.load(Ordering::Relaxed);
        let is_endangered = age >= time_limit / 2;
        let from_reserve = match () {
            () if self.budget.try_withdraw(now, if long { 1.0 } else { 0.5 }) => false,
            () if is_endangered && self.reserve.try_retry(now) => true,
            () => return None,
        };
        Some(HedgePermit { at: now, from_reserve })
    }

    /// Gives an unused permit back to the budget.
    pub(crate) fn refund(&self, permit: HedgePermit) {
        let budget = if permit.from_reserve { &self.reserve } else { &self.budget };
        budget.refund(permit.at);
    }
}

/// The permission to send a second attempt, and the budget that it was taken from.
#[derive(Debug)]
#[must_use = "an unused permit should be refunded"]
pub(crate) struct HedgePermit {
    at: Time,
    from_reserve: bool,
}

impl Default for Hedging {
    fn default() -> Self {
        Self::new(0.02)
    }
}

const QUANTILE: f64 = 0.95;
/// The quantile of the latency above which a call may use the whole budget. Only 1.5% of the calls are slower, which is
/// less than the budget allows.
const LAST_QUANTILE: f64 = 0.985;
const SAMPLES_MIN: u32 = 20;
const SAMPLES_MANY: u32 = 500;
/// The shortest interval at which a call asks again for a permit to hedge. Without it, fast calls would query an
/// exhausted budget all the time.
const AGAIN_MIN: Duration = Duration::from_millis(5);
/// The number of hedged attempts per second that are always allowed: one per 10 s.
const FLOOR: f64 = 0.1;
/// The fraction by which `max_ratio` is reduced, to compensate for the hedges that [`FLOOR`] always allows.
const FLOOR_SHARE: f64 = 0.1;
/// The number of hedged attempts per second in the reserve. A new client needs them, because it may call a hanging
/// worker a few times before it knows that the worker is slow.
const RESERVE: f64 = 0.4;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hedges_at_most_two_percent_of_calls_after_the_95th_percentile() {
        let hedging = Hedging::default();
        let mut hedged = 0;
        for call in 0..10_000u64 {
            let now = Time::from_micros(call * 1_000);
            assert_eq!(hedging.latency_p95().is_some(), call >= 20, "{call}");
            hedging.on_call(now);
            hedged += u64::from(hedging.try_spend_budget(now, Duration::from_secs(1), Duration::from_secs(30)));
            hedging.on_response(now, Duration::from_millis(call % 100));
        }
        assert!((175..=200).contains(&hedged), "{hedged}");
        let delay = hedging.latency_p95().expect("enough samples").as_millis();
        assert!((93..110).contains(&delay), "{delay} ms");
    }

    #[test]
    fn calls_that_used_half_of_their_time_may_use_the_reserve() {
        let hedging = Hedging::default();
        let now = Time::ZERO;
        let within = Duration::from_secs(1);
        let try_after = |millis| hedging.try_spend_budget(now, Duration::from_millis(millis), within);
        assert_eq!([499, 499].map(try_after), [true, false]);
        assert_eq!([500; 5].map(try_after), [true, true, true, true, false]);
    }

    #[test]
    fn refunded_permits_can_be_used_again() {
        let hedging = Hedging::default();
        let within = Duration::from_secs(1);
        let grant_after = |millis| hedging.permit(Time::ZERO, Duration::from_millis(millis), within);
        for _ in 0..10 {
            hedging.refund(grant_after(500).expect("one hedge is always allowed"));
        }
        let _share = grant_after(500).expect("one hedge is always allowed");
        for _ in 0..10 {
            hedging.refund(grant_after(500).expect("the reserve is not used up"));
        }
        let reserve = [500; 5].map(|millis| grant_after(millis).is_some());
        assert_eq!(reserve, [true, true, true, true, false]);
    }

    /// Creates an instance with the given 95th percentile of the latency.
    fn with_delay(millis: u64) -> Hedging {
        let hedging = Hedging::default();
        hedging.delay_us.store(millis * 1_000, Ordering::Relaxed);
        hedging
    }

    fn checks(hedging: &Hedging, within_ms: u64, count: usize) -> Vec<u64> {
        let within = Duration::from_millis(within_ms);
        let next = |waited: &Duration| Some(hedging.next_check_age(*waited, within));
        let checks = std::iter::successors(next(&Duration::ZERO), next).take(count);
        checks.map(|check| check.as_millis() as u64).collect()
    }

    #[test]
    fn checks_slow_attempts_periodically_and_at_half_of_the_time_limit() {
        assert_eq!(checks(&with_delay(80), 1_000, 9), [80, 160, 240, 320, 400, 480, 500, 580, 660]);
        assert_eq!(checks(&with_delay(125), 1_000, 5), [125, 250, 375, 500, 625]);
        // The 95th percentile has risen in the meantime.
        assert_eq!(with_delay(300).next_check_age(Duration::from_millis(80), Duration::from_secs(1)).as_millis(), 300);
        // Fast calls are checked at most every 5 ms.
        assert_eq!(checks(&with_delay(1), 1_000, 3), [1, 6, 11]);
    }

    #[test]
    fn first_check_is_at_half_of_the_time_limit_if_latency_is_high_or_unknown() {
        assert_eq!(checks(&with_delay(800), 1_000, 3), [500, 800, 1_600]);
        assert_eq!(checks(&Hedging::default(), 1_000, 3), [500, 1_000, 1_500]);
    }

    #[test]
    fn second_attempts_are_checked_at_half_of_their_own_time_limit() {
        let hedging = with_delay(150);
        // The first attempt of a call with a timeout of 1 s failed after 600 ms. The second has 400 ms left, and half
        // of that is 200 ms.
        let within = Duration::from_secs(1) - Duration::from_millis(600);
        let mut waited = Duration::ZERO;
        let mut next = || {
            waited = hedging.next_check_age(waited, within);
            waited
        };
        assert_eq!([next(), next()].map(|check| check.as_millis()), [150, 200]);
        (0..200).for_each(|_| hedging.on_call(Time::ZERO));
        let try_after = |millis| hedging.try_spend_budget(Time::ZERO, Duration::from_millis(millis), within);
        while try_after(199) {}
        assert!(try_after(200), "it may use the reserve");
    }
}
