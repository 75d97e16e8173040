//! Keeps calls out of the buffers of an overloaded link or server. This module does no IO.
//!
//! A request cannot be reordered once it is in a transport, and the server does not know its age. So lanes send *marks*
//! between their requests, which the server echoes between its responses. The delay of an echo is the time that calls
//! spend in buffers, in both directions. It includes no wait of a handler.
//!
//! Nothing is limited until a call is lost in these buffers. The connection then keeps only enough calls in transit to
//! leave no capacity idle. The others wait for their [permits](super::permits), where they are ordered.

use std::time::Duration;

use crate::sys::runtime::Instant;

/// The calls of a connection that no echo has followed yet. Calls are counted from the start of the connection.
#[derive(Debug, Default)]
pub(super) struct Transit {
    /// The calls before the last mark, and before the last one that was echoed.
    marked: u64,
    confirmed: u64,
    /// The marks of all lanes that have no echo yet.
    unanswered: usize,
    /// The delay of an echo without a queue of this connection. `None` until the server has shown that it echoes marks.
    base: Option<Duration>,
    hold: Option<Hold>,
}

/// The limit of an overloaded connection.
#[derive(Debug)]
struct Hold {
    /// The calls that may be in transit. `None` while the buffers drain, so that the base delay can be measured.
    window: Option<u64>,
    /// The delay at which a call was lost.
    fatal_delay: Duration,
    /// When a call last had to wait.
    needed_at: Instant,
}

/// The state when a mark was sent.
#[derive(Clone, Copy, Debug)]
pub(super) struct Mark {
    calls: u64,
    in_transit: u64,
    /// Whether so few calls were ahead of the mark that they formed no queue.
    is_unloaded: bool,
    sent_at: Instant,
}

impl Transit {
    /// Returns the number of calls up to which further ones may be sent.
    pub(super) fn limit(&self) -> u64 {
        match self.window() {
            None => u64::MAX,
            // Lanes drain at different times, so one echo says nothing about the others.
            Some(_) if self.is_draining() && self.unanswered > 0 => 0,
            Some(window) => self.confirmed + window,
        }
    }

    /// Returns whether each lane should send a mark after its last request.
    pub(super) fn is_draining(&self) -> bool {
        self.hold.as_ref().is_some_and(|hold| hold.window.is_none())
    }

    fn window(&self) -> Option<u64> {
        self.hold.as_ref().map(|hold| hold.window.unwrap_or(WINDOW_MIN))
    }

    /// Returns whether the window needs a mark after so many `calls`, to move on.
    pub(super) fn needs_mark(&self, calls: u64) -> bool {
        let unmarked = calls.saturating_sub(self.marked);
        self.window().is_some_and(|window| unmarked > 0 && (unmarked >= window / STEPS || calls >= self.limit()))
    }

    /// Records a mark that follows so many `calls`.
    pub(super) fn mark(&mut self, calls: u64, now: Instant) -> Mark {
        let in_transit = calls.saturating_sub(self.confirmed);
        let is_unloaded = (1..=WINDOW_MIN).contains(&in_transit) && self.unanswered == 0;
        self.marked = calls;
        self.unanswered += 1;
        Mark { calls, in_transit, is_unloaded, sent_at: now }
    }

    /// Records that a call was given up, although `mark` was sent before it and has no echo yet.
    pub(super) fn on_loss_behind(&mut self, mark: &Mark, now: Instant) {
        let delay = now.saturating_duration_since(mark.sent_at);
        if self.hold.is_none() && self.base.is_some_and(|base| is_queue(delay, base)) {
            self.hold = Some(Hold { window: None, fatal_delay: delay, needed_at: now });
        }
    }

    /// Keeps the hold if calls wait for permits, and otherwise ends one that is no longer needed.
    pub(super) fn review_hold(&mut self, has_waiting_calls: bool) {
        let Some(hold) = &mut self.hold else { return };
        if has_waiting_calls {
            hold.needed_at = Instant::now();
        } else if hold.needed_at.elapsed() > UNNEEDED_TIME {
            self.hold = None;
        }
    }

    pub(super) fn on_echo(&mut self, mark: &Mark, now: Instant) {
        self.confirmed = self.confirmed.max(mark.calls);
        let delay = now.saturating_duration_since(mark.sent_at);
        self.unanswered -= 1;
        // Without a queue, a longer delay means that the path has changed.
        let is_unloaded = mark.is_unloaded;
        let base = self.base.filter(|_| !is_unloaded).map_or(delay, |base| base.min(delay));
        self.base = Some(base);
        // If the delay stays without these calls, holding them back does not help.
        self.hold.take_if(|hold| is_unloaded && !is_queue(hold.fatal_delay, base));
        let Some(hold) = self.hold.as_mut().filter(|hold| hold.window.is_some() || is_unloaded) else { return };
        let target = base + (hold.fatal_delay / QUEUE_PART).min(QUEUE_TIME_MAX);
        let fitting = (mark.in_transit as f64 * target.div_duration_f64(delay).min(GROWTH_MAX)).ceil() as u64;
        let window = hold.window.unwrap_or(WINDOW_MIN);
        hold.window = Some(if delay > target { window.min(fitting) } else { window.max(fitting) }.max(WINDOW_MIN));
    }
}

/// Returns whether a `delay` is too long for the noise of a path with this `base` delay.
fn is_queue(delay: Duration, base: Duration) -> bool {
    delay > 2 * base + NOISE_TIME
}

const NOISE_TIME: Duration = Duration::from_millis(100);

/// One call is transferred while the echo of the other one travels.
const WINDOW_MIN: u64 = 2;

/// The number of marks in a window.
const STEPS: u64 = 4;

/// The factor by which a window can grow in a round trip.
const GROWTH_MAX: f64 = 2.0;

/// Calls wait in buffers for the fatal delay divided by this number, up to [`QUEUE_TIME_MAX`].
const QUEUE_PART: u32 = 8;
const QUEUE_TIME_MAX: Duration = Duration::from_millis(500);

/// A hold ends when no call has waited for this long.
const UNNEEDED_TIME: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests {
    use super::*;

    const ROUND_TRIP: Duration = Duration::from_millis(20);
    const TIMEOUT: Duration = Duration::from_secs(2);

    /// A connection whose callers fill each window.
    struct Busy {
        transit: Transit,
        calls: u64,
        now: Instant,
    }

    impl Busy {
        /// Returns a connection that has had one echo, and has then lost a call behind a mark of age `delay`.
        fn after_loss(delay: Duration) -> Self {
            let mut busy = Self { transit: Transit::default(), calls: 0, now: Instant::now() };
            busy.round(3, ROUND_TRIP);
            busy.calls += 100;
            let mark = busy.transit.mark(busy.calls, busy.now);
            busy.now += delay;
            busy.transit.on_loss_behind(&mark, busy.now);
            busy.transit.on_echo(&mark, busy.now);
            busy
        }

        fn round(&mut self, calls: u64, delay: Duration) {
            self.calls += calls;
            let mark = self.transit.mark(self.calls, self.now);
            self.now += delay;
            self.transit.on_echo(&mark, self.now);
        }
    }

    #[test]
    fn window_settles_where_calls_wait_for_an_eighth_of_their_time() {
        let mut busy = Busy::after_loss(TIMEOUT);
        for _ in 0..20 {
            let window = busy.transit.window().expect("the hold lasts");
            busy.round(window, ROUND_TRIP.max(Duration::from_millis(window)));
        }
        assert!(busy.transit.window().is_some_and(|window| window.abs_diff(270) <= 1), "{:?}", busy.transit);
    }

    #[test]
    fn hold_ends_if_the_delay_has_another_cause() {
        let mut busy = Busy::after_loss(TIMEOUT);
        assert_eq!(busy.transit.window(), Some(WINDOW_MIN));
        busy.round(WINDOW_MIN, TIMEOUT);
        assert_eq!(busy.transit.limit(), u64::MAX);
    }

    #[tokio::test(start_paused = true)]
    async fn hold_ends_when_no_call_has_waited_for_a_while() {
        let mut busy = Busy::after_loss(TIMEOUT);
        for has_waiting_calls in [true, false] {
            tokio::time::advance(2 * UNNEEDED_TIME).await;
            busy.transit.review_hold(has_waiting_calls);
            assert_eq!(busy.transit.window().is_some(), has_waiting_calls);
        }
    }

    #[test]
    fn quick_cancellation_and_a_server_without_echoes_hold_nothing_back() {
        assert_eq!(Busy::after_loss(2 * ROUND_TRIP).transit.limit(), u64::MAX);
        let (mut transit, now) = (Transit::default(), Instant::now());
        let mark = transit.mark(100, now);
        transit.on_loss_behind(&mark, now + TIMEOUT);
        assert_eq!(transit.limit(), u64::MAX);
    }
}
