//! Grants credit for one stream as it is read.

use std::{sync::Arc, time::Duration};

use super::Credits;
use crate::{
    call::WindowMemory,
    carrier::Windows,
    proto::{FIRST_CREDIT_BYTES, Grant},
    sys::runtime::Instant,
};

/// The window of a stream that this end receives. Its first [`FIRST_CREDIT_BYTES`] need no memory.
#[derive(Debug)]
pub(crate) struct Receiver {
    credits: Arc<Credits>,
    stream: u64,
    memory: Box<dyn WindowMemory>,
    /// The offset up to which the stream was read.
    read: u64,
    /// The end of a message whose memory is reserved elsewhere. The window starts there.
    covered: u64,
    /// The offset up to which the peer may send.
    limit: u64,
    window: usize,
    /// The largest window of a stream whose reader has not shown that it keeps up, and that of one whose reader has.
    first_window: usize,
    window_max: usize,
    /// The read offset from which on the carrier has certainly moved its first window.
    moved_at: u64,
    granted_at: Instant,
}

impl Receiver {
    /// Creates the smallest window, for a stream that was read up to `read`.
    pub(crate) fn new(
        credits: &Arc<Credits>,
        (stream, read): (u64, u64),
        memory: Box<dyn WindowMemory>,
        windows: Windows,
        round_trip: Duration,
    ) -> Self {
        Self {
            credits: Arc::clone(credits),
            stream,
            memory,
            read,
            covered: 0,
            limit: FIRST_CREDIT_BYTES as u64,
            window: FIRST_CREDIT_BYTES,
            first_window: windows.stream as usize,
            window_max: windows.of_fast_stream(round_trip),
            moved_at: windows.stream_max / CARRIER_STEPS,
            granted_at: Instant::now(),
        }
    }

    /// Widens the window before the peer knows it.
    pub(crate) fn open(&mut self) {
        self.resize(self.first_window);
    }

    /// Returns the number of unread bytes that the peer has sent, or may send.
    pub(crate) fn outstanding(&self) -> usize {
        self.limit.saturating_sub(self.read) as usize
    }

    pub(crate) fn window(&self) -> usize {
        self.window
    }

    /// Records that `bytes` were read, and moves the window if that is due.
    #[inline]
    pub(crate) fn on_read(&mut self, bytes: usize) {
        self.read += bytes as u64;
        let step = (self.window / STEPS).clamp(FIRST_CREDIT_BYTES / 2, STEP_BYTES_MAX);
        if self.start() + (self.window - step) as u64 >= self.limit {
            // The window of a slow stream would only take memory from the fast ones.
            let is_slow = self.granted_at.elapsed() > SLOW_STEP;
            self.grant(if is_slow { self.window / 2 } else { self.window_max });
        }
    }

    /// Widens the window, because the peer has used it up. A caller may write for a while before its handler reads.
    pub(crate) fn widen(&mut self) {
        self.grant(self.first_window);
    }

    /// Grants the next `bytes` in addition to the window. The caller has reserved their memory.
    pub(crate) fn cover(&mut self, bytes: usize) {
        self.covered = self.read + bytes as u64;
        self.on_read(0);
    }

    /// Repeats the limit, which tells the peer that the stream's reader makes progress, or `is_awaited` its next item.
    pub(crate) fn report(&self, is_awaited: bool) {
        self.credits.send(Grant { stream: self.stream, limit: self.limit, is_awaited });
    }

    /// Lifts the limit of a stream that is no longer read. Its sender then learns from the carrier that it was stopped.
    pub(crate) fn lift(self) {
        self.credits.send(Grant { stream: self.stream, limit: u64::MAX, is_awaited: false });
    }

    fn start(&self) -> u64 {
        self.read.max(self.covered)
    }

    fn grant(&mut self, wanted: usize) {
        let before = self.limit;
        self.resize(wanted);
        self.granted_at = Instant::now();
        if self.limit > before {
            self.report(false);
        }
    }

    fn resize(&mut self, wanted: usize) {
        // Data beyond the carrier's window would stay with its sender. Also, the first bytes may only have filled the
        // queue of a handler that does not read.
        let in_first_window = self.first_window.saturating_sub(self.read as usize);
        let wanted = if self.read < self.moved_at { wanted.min(in_first_window) } else { wanted };
        let promised = self.limit.saturating_sub(self.start()) as usize;
        let beyond_first = |bytes: usize| bytes.saturating_sub(FIRST_CREDIT_BYTES);
        self.window = FIRST_CREDIT_BYTES + self.memory.resize(beyond_first(promised), beyond_first(wanted));
        self.limit = self.limit.max(self.start() + self.window as u64);
    }
}

/// The number of steps in which a window moves by its size. Up to one of them is not announced, and each
/// costs the receiver a write.
const STEPS: usize = 4;
const STEP_BYTES_MAX: usize = 256 * 1024;

/// A carrier moves a window at least this often while its largest size is read.
const CARRIER_STEPS: u64 = 8;

/// A stream that takes longer than this for a step is slow.
const SLOW_STEP: Duration = Duration::from_secs(1);
