//! Decides whether a [lane](super::lane) sends its responses at the end of a turn, or first serves more requests.
//!
//! A turn has room for only five calls with ten structs each, and sending a batch costs both sides as much as one or
//! two of them. But the client must get responses early enough to work while the server does. So a batch takes at
//! most half of the client's calls. The part `records` of `benches/peers` measures the effect.

/// The calls that a lane has served since it last sent responses.
#[derive(Debug, Default)]
pub(super) struct BatchSize {
    calls: u32,
    /// An estimate of the client's calls in flight, because clients reuse ids.
    highest_call_id: u32,
}

impl BatchSize {
    #[inline]
    pub(super) fn add(&mut self, call_id: u32) {
        self.calls = self.calls.saturating_add(1);
        self.highest_call_id = self.highest_call_id.max(call_id);
    }

    /// Returns whether the responses should be sent although more requests may be waiting.
    pub(super) fn is_sufficient(&self) -> bool {
        self.calls >= (self.highest_call_id / 2).min(SUFFICIENT_CALLS)
    }
}

/// The number of calls that is always sufficient. It bounds the delay of a response. 24 calls were no faster.
const SUFFICIENT_CALLS: u32 = 16;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batch_takes_half_of_the_calls_in_flight_but_at_most_sixteen() {
        let calls_of_batch = |in_flight: u32| {
            let mut size = BatchSize::default();
            let ends_batch = |id| {
                size.add(id);
                size.is_sufficient()
            };
            (0..in_flight).rev().position(ends_batch).map(|position| position + 1)
        };
        assert_eq!([1, 4, 9, 33, 4096].map(calls_of_batch), [1, 1, 4, 16, 16].map(Some));
    }
}
