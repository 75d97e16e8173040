//! Grants credit for one stream as it is read.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;

use super::Credits;
use crate::{
    call::{Reader, WindowMemory},
    carrier::Windows,
    sys::Instant,
    wire::{FIRST_CREDIT_BYTES, Grant},
};

/// The handle with which a stream's reader moves its [`CreditWindow`].
#[derive(Debug)]
pub(crate) struct Receiver(Arc<Mutex<CreditWindow>>);

/// The window of a stream that this end receives. Its first [`FIRST_CREDIT_BYTES`] need no memory.
#[derive(Debug)]
pub(super) struct CreditWindow {
    credits: Arc<Credits>,
    stream: u64,
    memory: Box<dyn WindowMemory>,
    /// The offset up to which the stream was read.
    read: u64,
    /// The end of a message whose memory is reserved elsewhere. The window starts there.
    covered: u64,
    /// The offset up to which the peer may send.
    limit: u64,
    /// The sum of the credit that the peer has returned. The limits in grants include it.
    returned: u64,
    window: usize,
    /// The largest window of a stream whose reader has not shown that it keeps up, and that of one whose reader has.
    first_window: usize,
    window_max: usize,
    /// The read offset from which on the carrier has certainly moved its first window.
    moved_at: u64,
    granted_at: Instant,
    /// The read offset at the stream's last slow step.
    busy_from: u64,
}

/// Whether the credit of other streams keeps a stream from the window that it needs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Need {
    Met,
    Denied,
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
        let window = Arc::new(Mutex::new(CreditWindow {
            credits: Arc::clone(credits),
            stream,
            memory,
            read,
            covered: 0,
            limit: FIRST_CREDIT_BYTES as u64,
            returned: 0,
            window: FIRST_CREDIT_BYTES,
            first_window: windows.stream as usize,
            window_max: windows.of_fast_stream(round_trip),
            moved_at: windows.stream_max / CARRIER_STEPS,
            granted_at: Instant::now(),
            busy_from: 0,
        }));
        credits.state.lock().receivers.insert(stream, Arc::downgrade(&window));
        Self(window)
    }

    /// Widens the window before the peer knows it.
    pub(crate) fn open(&mut self) {
        let mut window = self.0.lock();
        let wanted = window.first_window;
        window.resize(wanted, Reader::Unknown);
    }

    /// Returns the number of unread bytes that the peer has sent, or may send.
    pub(crate) fn outstanding(&self) -> usize {
        let window = self.0.lock();
        window.limit.saturating_sub(window.read) as usize
    }

    pub(crate) fn window(&self) -> usize {
        self.0.lock().window
    }

    /// Records that `bytes` were read, and moves the window if that is due.
    #[inline]
    pub(crate) fn on_read(&mut self, bytes: usize) {
        let mut window = self.0.lock();
        window.read += bytes as u64;
        window.move_if_due();
    }

    /// Widens the window, because the peer has used it up. A caller may write for a while before its handler reads.
    pub(crate) fn widen(&mut self) {
        let mut window = self.0.lock();
        let wanted = window.first_window;
        window.grant(wanted, Reader::Unknown);
    }

    /// Grants the next `bytes` in addition to the window. The caller has reserved their memory.
    pub(crate) fn cover(&mut self, bytes: usize) {
        let mut window = self.0.lock();
        window.covered = window.read + bytes as u64;
        window.move_if_due();
    }

    /// Repeats the limit, which tells the peer that the stream's reader makes progress, or `is_awaited` its next item.
    pub(crate) fn report(&self, is_awaited: bool) {
        self.0.lock().report(is_awaited, Need::Met);
    }

    /// Asks the other streams for their unused credit, because this one gets a narrow window.
    pub(crate) fn ask_for_credit(&self) {
        self.0.lock().report(false, Need::Denied);
    }

    /// Lifts the limit of a stream that is no longer read. Its sender then learns from the carrier that it was stopped.
    pub(crate) fn lift(self) {
        let window = self.0.lock();
        window.credits.send(Grant::new(window.stream, u64::MAX));
    }
}

impl CreditWindow {
    /// Takes back `bytes` that the peer will not send.
    pub(super) fn on_unused(&mut self, bytes: u64) {
        // The limit can fall below the data that was read, because that may have used an allowance.
        let bytes = bytes.min(self.limit);
        self.limit -= bytes;
        self.returned = self.returned.saturating_add(bytes);
        // The rest of the credit may have been used and read before this frame, so a grant can be due.
        let granted_at = self.granted_at;
        self.grant(self.promised(), Reader::Unknown);
        self.granted_at = granted_at;
    }

    #[inline]
    fn move_if_due(&mut self) {
        let step = (self.window / STEPS).clamp(FIRST_CREDIT_BYTES / 2, STEP_BYTES_MAX);
        if self.start() + (self.window - step) as u64 >= self.limit {
            self.follow_reader();
        }
    }

    fn follow_reader(&mut self) {
        // The window of a slow stream would only take memory from the fast ones.
        if self.granted_at.elapsed() > SLOW_STEP {
            self.busy_from = self.read;
            return self.grant(self.window / 2, Reader::Unknown);
        }
        let wanted = if self.memory.is_scarce() { self.window_max.min(self.window * GROWTH) } else { self.window_max };
        // The first credit may only have filled a queue.
        self.grant(wanted, if self.read > FIRST_CREDIT_BYTES as u64 { Reader::KeepsUp } else { Reader::Unknown });
    }

    fn report(&self, is_awaited: bool, need: Need) {
        let grant = Grant::new(self.stream, self.limit.saturating_add(self.returned));
        self.credits.send(Grant { is_awaited, is_scarce: need == Need::Denied || self.memory.is_scarce(), ..grant });
    }

    fn start(&self) -> u64 {
        self.read.max(self.covered)
    }

    fn promised(&self) -> usize {
        self.limit.saturating_sub(self.start()) as usize
    }

    fn grant(&mut self, wanted: usize, reader: Reader) {
        let before = self.limit;
        self.resize(wanted, reader);
        self.granted_at = Instant::now();
        if self.limit > before {
            // A stream that reads less than a window at a time would gain nothing from a larger one.
            let has_filled_window = self.read - self.busy_from > self.window.max(self.first_window) as u64;
            let is_narrowed = self.window < wanted && self.memory.is_crowded();
            let is_denied = reader == Reader::KeepsUp && has_filled_window && is_narrowed;
            self.report(false, if is_denied { Need::Denied } else { Need::Met });
        }
    }

    fn resize(&mut self, wanted: usize, reader: Reader) {
        // Data beyond the carrier's window would stay with its sender. Also, the first bytes may only have filled the
        // queue of a handler that does not read.
        let in_first_window = self.first_window.saturating_sub(self.read as usize);
        let wanted = if self.read < self.moved_at { wanted.min(in_first_window) } else { wanted };
        let beyond_first = |bytes: usize| bytes.saturating_sub(FIRST_CREDIT_BYTES);
        let promised = beyond_first(self.promised());
        self.window = FIRST_CREDIT_BYTES + self.memory.resize(promised, beyond_first(wanted), reader);
        self.limit = self.limit.max(self.start() + self.window as u64);
    }
}

impl Drop for CreditWindow {
    fn drop(&mut self) {
        self.credits.state.lock().receivers.remove(&self.stream);
    }
}

/// While memory is scarce, a window grows by at most this factor in a step.
const GROWTH: usize = 8;

/// The number of steps in which a window moves by its size. Up to one of them is not announced, and each
/// costs the receiver a write.
const STEPS: usize = 4;
const STEP_BYTES_MAX: usize = 256 * 1024;

/// A carrier moves a window at least this often while its largest size is read.
const CARRIER_STEPS: u64 = 8;

/// A stream that takes longer than this for a step is slow.
const SLOW_STEP: Duration = Duration::from_secs(1);
