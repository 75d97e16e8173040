//! The phi accrual failure detector (Hayashibara et al. 2004).

use std::{collections::VecDeque, time::Duration};

use super::time::Time;

/// The heartbeats of a monitored node, which are its replies to scheduled probes.
///
/// Phi is minus the decimal logarithm of the probability that a live node with these heartbeats is silent for as long
/// as the monitored node has been. At phi 8, this probability is one in 10^8. Only replies that contain a nonce from
/// this node count, since a node that can send but not receive must not appear healthy. Intervals in which this node
/// was stalled are excluded.
#[derive(Clone, Debug)]
pub(crate) struct Heartbeats {
    /// Seconds between heartbeats, oldest first.
    intervals: VecDeque<f32>,
    window: usize,
    /// The time of the last heartbeat, at which the current interval started. `None` before the first heartbeat, and
    /// after the interval was [discarded](Self::restart).
    last_heartbeat: Option<Time>,
    /// The time of the last reply to any probe.
    last: Time,
    /// How much the next two scheduled probes are delayed by this node's local health. The delay is not part of the
    /// intervals.
    postponed: (Duration, Duration),
    deviation_min: f64,
    known: bool,
}

impl Heartbeats {
    /// Creates a detector with two assumed intervals: a quarter shorter and a quarter longer than `interval`.
    pub(crate) fn new(now: Time, interval: Duration, window: usize, deviation_min: Duration) -> Self {
        let guess = interval.as_secs_f32();
        let intervals = VecDeque::from([guess * 0.75, guess * 1.25]);
        let deviation_min = deviation_min.as_secs_f64();
        Self {
            intervals,
            window,
            last_heartbeat: None,
            last: now,
            postponed: Default::default(),
            deviation_min,
            known: false,
        }
    }

    /// Notes that a scheduled probe was sent, and that the next one will be later than usual by `postponed`.
    pub(crate) fn ask(&mut self, postponed: Duration) {
        self.postponed.1 = postponed;
    }

    /// Records a heartbeat, and the interval since the previous one, if there is one.
    pub(crate) fn record(&mut self, now: Time) {
        if let Some(before) = self.last_heartbeat.replace(now) {
            if self.intervals.len() >= self.window {
                self.intervals.pop_front();
            }
            self.intervals.push_back(now.since(before).saturating_sub(self.postponed.0).as_secs_f32());
        }
        self.postponed.0 = self.postponed.1;
        self.known = true;
        self.last = now;
    }

    /// Records the reply to an unscheduled probe. The reply ends the node's silence, but is not used to measure
    /// intervals.
    pub(crate) fn touch(&mut self, now: Time) {
        self.last = now;
    }

    /// Discards the current interval, because the node has returned or this node was stalled.
    pub(crate) fn restart(&mut self, now: Time) {
        self.last_heartbeat = None;
        self.postponed.0 = self.postponed.1;
        self.last = now;
    }

    /// Returns the time at which the last reply arrived.
    #[cfg(test)]
    pub(crate) fn last(&self) -> Time {
        self.last
    }

    /// Returns whether a heartbeat has been received. Until then, phi is based on an assumed interval.
    pub(crate) fn is_known(&self) -> bool {
        self.known
    }

    /// Returns the recorded intervals, oldest first.
    pub(crate) fn intervals(&self) -> impl Iterator<Item = Duration> {
        self.intervals.iter().map(|seconds| Duration::from_secs_f32(*seconds))
    }

    /// Returns the current suspicion level. It has no upper bound.
    pub(crate) fn phi(&self, now: Time) -> f64 {
        let (mean, deviation) = self.distribution();
        phi_of((now.since(self.last).as_secs_f64() - mean) / deviation)
    }

    /// Returns the time at which phi reaches `threshold` if no reply arrives.
    pub(crate) fn suspicious_at(&self, threshold: f64) -> Time {
        let (mean, deviation) = self.distribution();
        // Bisection. After 40 steps, the error is below a microsecond for any deviation.
        let mut low = -Z_MAX;
        let mut high = Z_MAX;
        for _ in 0..40 {
            let middle = (low + high) / 2.0;
            *(if phi_of(middle) < threshold { &mut low } else { &mut high }) = middle;
        }
        self.last + Duration::from_secs_f64((mean + high * deviation).max(0.0))
    }

    /// Returns the mean and standard deviation of the time until the next heartbeat, in seconds.
    fn distribution(&self) -> (f64, f64) {
        let count = self.intervals.len() as f64;
        let mean = self.intervals.iter().map(|interval| f64::from(*interval)).sum::<f64>() / count;
        let variance = self.intervals.iter().map(|interval| (f64::from(*interval) - mean).powi(2)).sum::<f64>() / count;
        (mean + self.postponed.0.as_secs_f64(), variance.sqrt().max(self.deviation_min))
    }
}

/// Returns minus the decimal logarithm of the probability that a standard normal variable exceeds `z`.
pub(crate) fn phi_of(z: f64) -> f64 {
    if z < 5.0 {
        return -normal_tail(z).log10();
    }
    // For large `z`, the probability underflows, but its logarithm does not. So use the asymptotic series of Mills'
    // ratio, in logarithms: P(Z > z) = exp(-z^2/2) / (z sqrt(2 pi)) * (1 - 1/z^2 + 3/z^4 - 15/z^6 + 105/z^8).
    let inverse = 1.0 / (z * z);
    let series = 1.0 - inverse * (1.0 - inverse * (3.0 - inverse * (15.0 - inverse * 105.0)));
    let natural = -z * z / 2.0 - z.ln() - (2.0 * std::f64::consts::PI).sqrt().ln() + series.ln();
    -natural / std::f64::consts::LN_10
}

/// Returns P(Z > z), integrated by Simpson's rule. Accurate to six digits where it is used.
fn normal_tail(z: f64) -> f64 {
    let density = |x: f64| (-x * x / 2.0).exp() / (2.0 * std::f64::consts::PI).sqrt();
    if z <= -8.0 {
        return 1.0;
    }
    // Integrate from |z| to where the density vanishes. Negative values follow by symmetry.
    let from = z.abs();
    let to = z.abs() + 10.0;
    const STEPS: usize = 200;
    let width = (to - from) / STEPS as f64;
    let inner: f64 =
        (1..STEPS).map(|step| density(from + step as f64 * width) * if step % 2 == 1 { 4.0 } else { 2.0 }).sum();
    let tail = (density(from) + inner + density(to)) * width / 3.0;
    if z < 0.0 { 1.0 - tail } else { tail }
}

/// The limit of the search for the time at which phi reaches a threshold, in standard deviations from the mean. At this
/// limit, phi exceeds 300, which is above the greatest valid threshold.
const Z_MAX: f64 = 40.0;

#[cfg(test)]
mod tests {
    use super::*;

    fn steady(deviation: f32) -> Heartbeats {
        let mut beats = Heartbeats::new(Time::ZERO, Duration::from_secs(1), 100, Duration::from_millis(50));
        let mut now = Time::ZERO;
        for beat in 0..200 {
            let offset = if beat % 2 == 0 { deviation } else { -deviation };
            now = now + Duration::from_secs_f32(1.0 + offset);
            beats.record(now);
        }
        beats
    }

    /// Expected values from tables of the normal distribution.
    #[test]
    fn phi_is_the_logarithm_of_the_normal_tail() {
        for (z, tail) in [(0.0, 0.5), (1.0, 0.158_655_253_931), (3.0, 1.349_898_031_6e-3), (-2.0, 0.977_249_868_052)] {
            assert!((phi_of(z) + f64::log10(tail)).abs() < 1e-6, "z = {z}: {}", phi_of(z));
        }
        assert!((phi_of(6.0) - 9.005_92).abs() < 1e-4, "{}", phi_of(6.0));
        assert!((phi_of(10.0) - 23.118_05).abs() < 1e-4, "{}", phi_of(10.0));
    }

    #[test]
    fn postponed_probes_do_not_change_the_intervals() {
        let mut beats = steady(0.0);
        let before = beats.distribution();
        let mut now = beats.last();
        for postponed in [0, 3000, 2000, 1000, 0].map(Duration::from_millis) {
            now = now + Duration::from_secs(1);
            beats.ask(postponed);
            beats.record(now);
            assert!(beats.phi(now + postponed + Duration::from_secs(1)) < 1.0, "the probe was postponed");
            now = now + postponed;
        }
        let after = beats.distribution();
        assert!((before.0 - after.0).abs() < 0.01 && (before.1 - after.1).abs() < 0.01, "{before:?} {after:?}");
    }

    #[test]
    fn phi_grows_continuously_and_without_a_limit() {
        let mut last = phi_of(-0.01);
        for step in 0..4000 {
            let phi = phi_of(f64::from(step) / 100.0);
            assert!(phi > last && phi - last < 0.2, "at {step}: {last} then {phi}");
            last = phi;
        }
        assert!(last > 300.0);
        assert!(phi_of(1e6).is_finite());
    }

    #[test]
    fn phi_depends_on_the_regularity_of_heartbeats() {
        let after = |beats: &Heartbeats, millis| beats.phi(beats.last() + Duration::from_millis(millis));
        let even = steady(0.0);
        let uneven = steady(0.2);
        assert!((after(&even, 1281) - 8.0).abs() < 0.2, "{}", after(&even, 1281));
        assert!(after(&uneven, 1300) < 2.0 && after(&uneven, 2200) > 8.0);
    }

    #[test]
    fn no_interval_is_recorded_for_the_first_heartbeat_or_after_a_restart() {
        let at = |millis| Time::ZERO + Duration::from_millis(millis);
        let mut beats = Heartbeats::new(at(0), Duration::from_secs(1), 100, Duration::from_millis(50));
        let guessed = beats.intervals().count();
        beats.record(at(10));
        assert!(beats.is_known() && beats.intervals().count() == guessed);
        beats.record(at(1010));
        assert_eq!(beats.intervals().last(), Some(Duration::from_secs(1)));
        beats.restart(at(5000));
        beats.record(at(5100));
        assert_eq!(beats.intervals().count(), guessed + 1);
    }

    #[test]
    fn suspicious_at_is_the_time_at_which_phi_reaches_the_threshold() {
        for (beats, threshold) in [(steady(0.0), 8.0), (steady(0.2), 8.0), (steady(0.1), 0.5), (steady(0.1), 299.0)] {
            let at = beats.suspicious_at(threshold);
            assert!(beats.phi(at + Duration::from_micros(20)) >= threshold, "{at:?}");
            assert!(at == beats.last() || beats.phi(Time::from_micros(at.as_micros() - 20)) < threshold, "{at:?}");
        }
    }

    #[test]
    fn old_intervals_are_removed() {
        let mut beats = steady(0.2);
        let mut now = beats.last();
        for _ in 0..100 {
            now = now + Duration::from_secs(1);
            beats.record(now);
        }
        assert!(beats.intervals().all(|interval| interval == Duration::from_secs(1)));
    }
}
