//! Decides whether a [lane](super) sends its responses at the end of a turn, or first serves more requests.
//!
//! A turn has room for only five calls with ten structs each, and sending a batch costs both sides as much as one or
//! two of them. But the client must get responses early enough to work while the server does. So a batch ends once it
//! has about half of the client's calls. The part `records` of `benches/peers` measures the effect.

use std::time::Duration;

use tokio::time::Instant;

/// The calls that a lane has served since it last sent responses.
#[derive(Debug, Default)]
pub(super) struct BatchSize {
    calls: u32,
    /// An estimate of the client's calls in flight, because clients reuse ids. It can be too high after a burst.
    highest_call_id: u32,
    first_turn_end: Option<Instant>,
}

impl BatchSize {
    #[inline]
    pub(super) fn add(&mut self, call_id: u32) {
        self.calls = self.calls.saturating_add(1);
        self.highest_call_id = self.highest_call_id.max(call_id);
    }

    /// Records the end of a turn. Returns whether the next turn should add to the batch.
    pub(super) fn continues(&mut self, now: Instant) -> bool {
        self.calls < (self.highest_call_id / 2).min(SUFFICIENT_CALLS)
            && now - *self.first_turn_end.get_or_insert(now) < DELAY_MAX
    }
}

/// The number of calls that always ends a batch. 24 calls were no faster.
const SUFFICIENT_CALLS: u32 = 16;

/// The time after which a batch ends with the current turn. If many lanes take turns, this is its second turn.
const DELAY_MAX: Duration = Duration::from_micros(250);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batch_takes_half_of_the_calls_in_flight_but_at_most_sixteen() {
        let now = Instant::now();
        let calls_of_batch = |in_flight: u32| {
            let mut size = BatchSize::default();
            let ends_batch = |id| {
                size.add(id);
                !size.continues(now)
            };
            (0..in_flight).rev().position(ends_batch).map(|position| position + 1)
        };
        assert_eq!([1, 4, 9, 33, 4096].map(calls_of_batch), [1, 1, 4, 16, 16].map(Some));
    }

    #[test]
    fn batch_ends_in_time_without_further_requests() {
        let mut size = BatchSize::default();
        let start = Instant::now();
        size.add(63);
        let turn_ends = [start, start + DELAY_MAX / 2, start + DELAY_MAX];
        assert_eq!(turn_ends.map(|now| size.continues(now)), [true, true, false]);
    }
}
