//! Manages the lanes of a connection and chooses their number. A lane is a stream that many unary calls share.
//!
//! QUIC delivers the data of a lane in order, so a lost packet delays all its calls until it is retransmitted, which
//! takes at least one round trip. A single lane allows the largest batches. If the round trip is long, several lanes
//! limit the number of calls that a loss delays.

use std::{
    iter,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
};

use tokio::sync::Notify;

use super::Lane;
use crate::{
    RpcError,
    carrier::{LOCAL_RTT_MAX, Path},
};

/// The lanes of a connection. It has one lane at first, and opens the others when calls overlap for the first time,
/// because this reduces the memory of an idle connection to a quarter.
pub(crate) struct LanePool {
    first: PooledLane,
    others: OnceLock<Box<[PooledLane]>>,
    next: AtomicUsize,
    overlapped: AtomicBool,
    overlap: Notify,
}

/// A lane and its stream id.
pub(crate) type PooledLane = (u64, Arc<Lane>);

impl LanePool {
    pub(crate) fn new(first: PooledLane) -> Self {
        Self {
            first,
            others: OnceLock::new(),
            next: AtomicUsize::new(0),
            overlapped: AtomicBool::new(false),
            overlap: Notify::new(),
        }
    }

    /// Returns the lane for the next call. Lanes are picked in round-robin order.
    #[inline]
    pub(crate) fn pick(&self) -> &Lane {
        let others = self.others();
        if others.is_empty() {
            return &self.first.1;
        }
        let turn = self.next.fetch_add(1, Ordering::Relaxed) % (1 + others.len());
        turn.checked_sub(1).map_or(&self.first.1, |turn| &others[turn].1)
    }

    pub(crate) fn by_id(&self, id: u64) -> Option<&Lane> {
        self.all().find(|(own, _)| *own == id).map(|(_, lane)| &**lane)
    }

    /// Returns the reason why the lanes were closed, or `None` while they are open.
    pub(crate) fn close_reason(&self) -> Option<RpcError> {
        self.first.1.close_reason()
    }

    /// Records that several calls are in flight.
    #[inline]
    pub(crate) fn record_overlap(&self) {
        if !self.overlapped.load(Ordering::Relaxed) && !self.overlapped.swap(true, Ordering::Relaxed) {
            self.overlap.notify_one();
        }
    }

    /// Waits until several calls are in flight for the first time. Only one task may wait.
    pub(crate) async fn wait_overlap(&self) {
        self.overlap.notified().await;
    }

    /// Adds the remaining lanes. Must be called only once.
    pub(crate) fn add(&self, others: Vec<PooledLane>) {
        let added = self.others.set(others.into());
        debug_assert!(added.is_ok(), "the other lanes are added only once");
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Lane> {
        self.all().map(|(_, lane)| &**lane)
    }

    fn all(&self) -> impl Iterator<Item = &PooledLane> {
        iter::once(&self.first).chain(self.others())
    }

    fn others(&self) -> &[PooledLane] {
        self.others.get().map_or(&[], |others| others)
    }
}

/// Returns how many lanes a connection with this path uses. On a local path, the delay after a loss
/// consists mostly of QUIC's timers, which do not depend on the number of lanes. On a byte stream, a loss delays all
/// lanes alike.
pub(crate) fn lane_count(path: &Path) -> usize {
    if path.min_rtt() < LOCAL_RTT_MAX || path.is_byte_stream { 1 } else { LANES_FOR_LONG_RTT }
}

/// The number of lanes of a connection with a long round-trip time. With 1% loss and a round trip of 4 ms, four lanes
/// had a lower 99th-percentile latency than one lane (`examples/lossy_path`). In the simulator, the latency with 1, 4,
/// 8 and 16 lanes is about the same as with a separate stream for each call
/// (`testing/simulation-tests/examples/lossy_path_simulated`).
const LANES_FOR_LONG_RTT: usize = 4;

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::session::calling::permits::CallPermits;

    fn lanes(count: u64) -> LanePool {
        let permits = Arc::new(CallPermits::new(1));
        let mut opened = (0..count).map(|lane| (lane * 4, Lane::new(Arc::clone(&permits), Arc::default())));
        let lanes = LanePool::new(opened.next().expect("one at least"));
        lanes.add(opened.collect());
        lanes
    }

    #[test]
    fn only_connections_with_a_long_round_trip_time_get_several_lanes() {
        for (rtt_us, expected) in [(0, 1), (300, 1), (1_999, 1), (2_000, 4), (200_000, 4)] {
            let path = Path::default();
            let rtt = Duration::from_micros(rtt_us);
            path.record(0, rtt, rtt);
            assert_eq!(lane_count(&path), expected, "{rtt_us} us");
        }
    }

    #[test]
    fn calls_rotate_among_the_lanes() {
        let lanes = lanes(3);
        let turn = || -> Vec<_> { (0..3).map(|_| std::ptr::from_ref(lanes.pick())).collect() };
        let first = turn();
        assert_eq!(first, turn());
        assert_eq!(std::ptr::from_ref(lanes.by_id(8).expect("the third")), first[2]);
        assert!(lanes.by_id(12).is_none());
    }
}
