//! Memory accounting for one connection: requests that are being received or served, and responses until the client has
//! acknowledged them.

use std::{
    future::Future,
    mem,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    task::Poll,
    time::Duration,
};

use futures::poll;
use tokio::{
    sync::{Mutex, Notify},
    time::{Instant, timeout},
};

use super::{
    fair_share::{Purpose, Usage},
    refusals::Refusal,
    shared::ConnectionShared,
};
use crate::{
    ErrorKind, Executed, RpcError,
    call::{ByteBudget, ClientMemory},
    lifecycle::CountGuard,
};

/// The memory that a connection uses, and the progress of its client.
#[derive(Debug, Default)]
pub(crate) struct ConnectionMemory {
    held: AtomicUsize,
    /// The total size in bytes of the requests that wait on [lanes](super::lane) until their handlers start.
    queued: AtomicUsize,
    /// The number of bytes that are reserved for [unread data](super::unread).
    pub(super) unread: AtomicUsize,
    /// The number of bytes that the client still has to send or to acknowledge.
    waiting: AtomicUsize,
    /// The part of `waiting` that is for responses of streaming calls.
    streamed: AtomicUsize,
    /// The number of bytes that the client has sent or acknowledged so far. Wraps around.
    progress: AtomicUsize,
    /// The number of streams whose handlers do not read. Their data may fill QUIC's flow-control window, so that the
    /// client cannot send on other streams.
    blocked_on_handler: AtomicUsize,
    /// Notified when memory is released.
    released: Notify,
    /// Notified when QUIC buffers more unread data than there is memory for. Streams whose handlers do not read then
    /// discard their requests.
    pub(super) no_room_for_unread: Notify,
    /// Held by the response that is next in line for memory.
    next: Mutex<()>,
}

impl ConnectionMemory {
    pub(super) fn held(&self) -> usize {
        self.held.load(Ordering::Relaxed)
    }

    /// Returns the total size in bytes of the requests that wait on lanes until their handlers start.
    pub(super) fn queued(&self) -> usize {
        self.queued.load(Ordering::Relaxed)
    }

    /// Returns the number of bytes that the client still has to send or to acknowledge.
    pub(super) fn waiting(&self) -> usize {
        self.waiting.load(Ordering::Relaxed)
    }

    /// Records that the client has sent or acknowledged `bytes`.
    pub(crate) fn record_progress(&self, bytes: usize) {
        self.progress.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Waits until `reserve` returns `true`.
    ///
    /// # Cancel safety
    ///
    /// Cancel safe.
    async fn wait_for_room(&self, mut reserve: impl FnMut() -> bool) {
        while !reserve() {
            // Only one response at a time checks often for memory, since thousands may be waiting. The others check
            // once a second, in case they need less than that one.
            let Ok(_next) = timeout(Duration::from_secs(1), self.next.lock()).await else { continue };
            while !reserve() {
                // The share also grows when other connections release memory, which sends no notification.
                let _ = timeout(RECHECK_INTERVAL, self.released.notified()).await;
            }
            return;
        }
    }

    /// Returns whether a stream waits for its handler to read requests.
    pub(super) fn is_blocked_on_handler(&self) -> bool {
        self.blocked_on_handler.load(Ordering::Relaxed) > 0
    }

    /// Waits for a handler. Until it is ready, the client does not count as stalled.
    pub(crate) async fn blocked_on_handler<T>(&self, handler: impl Future<Output = T>) -> T {
        let mut handler = pin!(handler);
        if let Poll::Ready(done) = poll!(&mut handler) {
            return done;
        }
        let _counted = CountGuard::begin(&self.blocked_on_handler);
        handler.await
    }

    /// Returns whether the client has made less than `bytes_min` of progress for [`STALL_CHECKS`] checks, although the
    /// server was waiting for its requests or acknowledgements each time.
    ///
    /// A client that only leaves responses of a few streaming calls unread has four times as long. It may be busy with
    /// the last items, and QUIC reports only after a tenth of the stream's window that it has read something.
    ///
    /// `since` is the state when the client last made progress. `sent` is the number of stream bytes that QUIC has sent
    /// so far. Its growth also counts as progress, because the last megabyte of a response is recorded as acknowledged
    /// only when the client has acknowledged the whole response.
    pub(crate) fn is_stalled(&self, since: &mut Option<LastProgress>, sent: usize, bytes_min: usize) -> bool {
        let is_blocked = self.is_blocked_on_handler();
        let waiting = self.waiting.load(Ordering::Relaxed);
        let progress = self.progress.load(Ordering::Relaxed);
        if let Some(last) = since
            && !is_blocked
            && waiting > 0
            // There may be fewer than `bytes_min` left to send or to acknowledge.
            && progress.wrapping_sub(last.progress) < bytes_min.min(last.waiting)
            && sent.wrapping_sub(last.sent) < bytes_min
        {
            last.checks += 1;
            let streamed = self.streamed.load(Ordering::Relaxed);
            let is_reader = waiting <= streamed && streamed <= UNREAD_BYTES_MAX;
            return last.checks >= if is_reader { 4 * STALL_CHECKS } else { STALL_CHECKS };
        }
        *since = (!is_blocked && waiting > 0).then_some(LastProgress { waiting, progress, sent, checks: 0 });
        false
    }
}

/// The state of a connection when its client last made progress.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LastProgress {
    waiting: usize,
    progress: usize,
    sent: usize,
    /// The number of checks since then.
    checks: u32,
}

/// A guard that counts a request on a lane as queued, until its handler starts.
pub(crate) struct QueuedRequest {
    connection: Arc<ConnectionShared>,
    bytes: usize,
}

impl QueuedRequest {
    /// Returns `None` for small requests, which do not count.
    pub(crate) fn new(connection: &Arc<ConnectionShared>, bytes: usize) -> Option<Self> {
        (bytes > SMALL_MESSAGE_BYTES).then(|| {
            connection.memory.queued.fetch_add(bytes, Ordering::Relaxed);
            connection.server.queued_bytes.fetch_add(bytes, Ordering::Relaxed);
            Self { connection: Arc::clone(connection), bytes }
        })
    }
}

impl Drop for QueuedRequest {
    fn drop(&mut self) {
        self.connection.memory.queued.fetch_sub(self.bytes, Ordering::Relaxed);
        self.connection.server.queued_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// Memory that is reserved for a connection until the reservation is dropped.
#[derive(Debug)]
pub(crate) struct MemoryReservation {
    connection: Arc<ConnectionShared>,
    bytes: usize,
    /// Whether the client still has to send or acknowledge the bytes. Otherwise, the server still has to process them.
    wait_for_client: bool,
}

impl MemoryReservation {
    /// Creates an empty reservation for bytes that the client has to send or acknowledge.
    pub(crate) fn new(connection: Arc<ConnectionShared>) -> Self {
        Self { connection, bytes: 0, wait_for_client: true }
    }

    /// Reserves the memory that an open stream needs while it is idle.
    ///
    /// # Errors
    ///
    /// Returns `Overloaded` if the client's share is used up.
    pub(crate) fn of_stream(connection: &Arc<ConnectionShared>) -> Result<Self, RpcError> {
        let mut reservation = Self::new(Arc::clone(connection));
        reservation.wait_for_server();
        reservation.add(STREAM_BYTES)?;
        Ok(reservation)
    }

    pub(crate) fn connection(&self) -> &Arc<ConnectionShared> {
        &self.connection
    }

    /// Adds received bytes of a request.
    ///
    /// # Errors
    ///
    /// Returns `Overloaded` if the client's share is used up.
    pub(crate) fn add_received(&mut self, bytes: usize, purpose: Purpose) -> Result<(), RpcError> {
        self.connection.memory.record_progress(bytes);
        self.add_for(purpose, bytes)
    }

    /// Adds `bytes` for new work, without counting them as progress of the client.
    ///
    /// # Errors
    ///
    /// Returns `Overloaded` if the client's share is used up.
    pub(crate) fn add(&mut self, bytes: usize) -> Result<(), RpcError> {
        self.add_for(Purpose::New, bytes)
    }

    fn add_for(&mut self, purpose: Purpose, bytes: usize) -> Result<(), RpcError> {
        if self.resize(self.bytes + bytes, purpose) {
            return Ok(());
        }
        self.connection.note_out_of_memory();
        Err(out_of_memory())
    }

    /// Resizes the reservation to the size of a request that was passed to its handler.
    pub(crate) fn resize_for_request(&mut self, bytes: usize) {
        if bytes > SMALL_MESSAGE_BYTES {
            self.force(bytes);
            self.wait_for_server();
        }
    }

    /// Returns the size of the reservation.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Resizes the reservation for an expected response. Waits until the client's share permits it.
    ///
    /// # Cancel safety
    ///
    /// Cancel safe. If the future is dropped, the reservation is unchanged.
    pub(crate) async fn reserve(&mut self, bytes: usize) {
        if bytes <= SMALL_MESSAGE_BYTES {
            return;
        }
        self.wait_for_server();
        let connection = Arc::clone(&self.connection);
        connection.memory.wait_for_room(|| self.resize(self.bytes.max(bytes), Purpose::New)).await;
    }

    /// Resizes the reservation to the size of a response. If this exceeds the client's share, returns `false` and
    /// releases all bytes, because the response must be discarded, and the request is no longer in memory.
    pub(crate) fn resize_for_response(&mut self, bytes: usize) -> bool {
        // Small responses are bounded by the number of calls, so they need no accounting.
        let is_small = bytes <= SMALL_MESSAGE_BYTES;
        if is_small || !self.resize(bytes, Purpose::Existing) {
            self.release();
            return is_small;
        }
        self.set_waiting(true);
        true
    }

    /// Records that the server still has to process the bytes, so the client does not count as stalled.
    pub(crate) fn wait_for_server(&mut self) {
        self.set_waiting(false);
    }

    fn set_waiting(&mut self, wait_for_client: bool) {
        if self.wait_for_client == wait_for_client {
            return;
        }
        self.wait_for_client = wait_for_client;
        let waiting = &self.connection.memory.waiting;
        match wait_for_client {
            true => waiting.fetch_add(self.bytes, Ordering::Relaxed),
            false => waiting.fetch_sub(self.bytes, Ordering::Relaxed),
        };
    }

    /// Releases all bytes, and resets the reservation: bytes that are added later count as waiting for the client.
    pub(crate) fn release(&mut self) {
        self.shrink(0);
        self.wait_for_client = true;
    }

    /// Resizes the reservation to `bytes`. Returns `false` and leaves it unchanged if it would have to grow beyond the
    /// client's share.
    fn resize(&mut self, bytes: usize, purpose: Purpose) -> bool {
        if bytes <= self.bytes {
            self.shrink(bytes);
            return true;
        }
        self.grow(bytes - self.bytes, |connection, usage| connection.allows(usage, purpose))
    }

    /// Resizes the reservation to `bytes`, even beyond the client's share.
    pub(crate) fn force(&mut self, bytes: usize) {
        if bytes <= self.bytes {
            self.shrink(bytes);
        } else {
            self.grow(bytes - self.bytes, |connection, usage| {
                connection.limit_excess(usage);
                true
            });
        }
    }

    fn grow(&mut self, more: usize, is_allowed: impl FnOnce(&ConnectionShared, Usage) -> bool) -> bool {
        if !self.connection.add_held(more, is_allowed) {
            return false;
        }
        self.bytes += more;
        if self.wait_for_client {
            self.connection.memory.waiting.fetch_add(more, Ordering::Relaxed);
        }
        true
    }

    fn shrink(&mut self, bytes: usize) {
        let less = self.bytes.saturating_sub(bytes);
        if less == 0 {
            return;
        }
        self.bytes = bytes;
        if self.wait_for_client {
            self.connection.memory.waiting.fetch_sub(less, Ordering::Relaxed);
        }
        self.connection.release_held(less);
    }
}

impl ConnectionShared {
    /// Returns the counters of the memory that the server, this connection and its address use.
    fn held_counters(&self) -> [&AtomicUsize; 3] {
        [&self.server.buffered_bytes, &self.memory.held, &self.address.bytes]
    }

    /// Returns the parts of the [`held_counters`](Self::held_counters) that are for responses of streaming calls.
    fn streamed_counters(&self) -> [&AtomicUsize; 3] {
        [&self.server.streamed_bytes, &self.memory.streamed, &self.address.streamed_bytes]
    }

    /// Returns the memory that would be in use if all clients had read the responses of their streaming calls.
    fn usage_without_streamed(&self) -> Usage {
        let held = self.usage();
        let [server, connection, address] = self.streamed_counters().map(|counter| counter.load(Ordering::Relaxed));
        Usage {
            server: held.server.saturating_sub(server),
            connection: held.connection.saturating_sub(connection),
            address: held.address.saturating_sub(address),
        }
    }

    /// Counts `more` bytes as memory in use, unless `is_allowed` returns `false` for the new usage.
    pub(super) fn add_held(&self, more: usize, is_allowed: impl FnOnce(&Self, Usage) -> bool) -> bool {
        let add = |counter: &AtomicUsize| counter.fetch_add(more, Ordering::Relaxed) + more;
        let [server, connection, address] = self.held_counters().map(add);
        let is_allowed = is_allowed(self, Usage { server, connection, address });
        if !is_allowed {
            self.subtract_held(more);
        }
        is_allowed
    }

    /// Stops counting `less` bytes, and wakes a response that waits for memory.
    pub(super) fn release_held(&self, less: usize) {
        self.subtract_held(less);
        self.memory.released.notify_one();
        self.record_progress();
    }

    fn subtract_held(&self, less: usize) {
        for counter in self.held_counters() {
            counter.fetch_sub(less, Ordering::Relaxed);
        }
    }
}

impl Drop for MemoryReservation {
    fn drop(&mut self) {
        self.release();
    }
}

/// Accounts for the responses of a streaming call, in the handler's queue and in QUIC's send buffer.
#[derive(Debug)]
pub(super) struct StreamBudget {
    reservation: MemoryReservation,
    /// The size of the response that waits for memory. It does not count towards the reservation.
    delayed: usize,
    /// When the wait for memory began, if clients cannot make room by reading.
    blocked_since: Option<Instant>,
}

impl StreamBudget {
    pub(super) fn new(connection: &Arc<ConnectionShared>) -> Self {
        Self { reservation: MemoryReservation::new(Arc::clone(connection)), delayed: 0, blocked_since: None }
    }

    /// Returns whether the client's share has room for a response of `bytes`.
    fn has_room_for(&self, bytes: usize) -> bool {
        let connection = &self.reservation.connection;
        let usage = connection.usage().with(bytes);
        if usage.connection <= connection.server.config.settings().limits.message_bytes_max {
            // If the memory is exhausted, this disconnects the largest client.
            return connection.allows(usage, Purpose::Existing);
        }
        self.is_within_share(usage)
    }

    fn is_within_share(&self, usage: Usage) -> bool {
        let connection = &self.reservation.connection;
        let limits = &connection.server.config.settings().limits;
        // If the client's address uses most of the memory, an eighth of the limit stays free for others.
        let is_greedy = usage.connection > limits.message_bytes_max && usage.address > usage.server / 2;
        let reserved = if is_greedy { limits.buffer_bytes_max() / 8 } else { 0 };
        connection.is_within_share(Usage { server: usage.server + reserved, ..usage }, Purpose::Existing)
    }

    /// Returns whether the stream, which has no room for a response of `bytes`, has waited too long.
    ///
    /// The wait has no limit if clients can make room by reading the responses of their streams. Otherwise, the memory
    /// may belong to calls that are waiting as well, so the stall timeout applies to prevent a deadlock. Later
    /// responses do not wait again until there has been room, because each one would take the whole timeout.
    fn has_timed_out(&mut self, bytes: usize) -> bool {
        let connection = &self.reservation.connection;
        if self.is_within_share(connection.usage_without_streamed().with(bytes)) {
            self.blocked_since = None;
            return false;
        }
        let stall_timeout = connection.server.config.settings().limits.stall_timeout;
        self.blocked_since.get_or_insert_with(Instant::now).elapsed() >= stall_timeout
    }

    /// Replaces the size of the response that waits for memory. Returns whether it may wait: a quarter of the memory
    /// limit is available for this, and is divided fairly among the addresses.
    fn set_delayed(&mut self, bytes: usize) -> bool {
        // If the size has decreased, the difference wraps around, so that adding it subtracts.
        let more = bytes.wrapping_sub(mem::replace(&mut self.delayed, bytes));
        let connection = &self.reservation.connection;
        let add = |counter: &AtomicUsize| counter.fetch_add(more, Ordering::Relaxed).wrapping_add(more);
        let (server, address) = (add(&connection.server.delayed_bytes), add(&connection.address.delayed_bytes));
        let limits = &connection.server.config.settings().limits;
        // A batch is slightly larger than its last item.
        let guaranteed = limits.message_bytes_max.saturating_mul(2);
        let limit = (limits.buffer_bytes_max() / 4).max(guaranteed);
        Usage { server, connection: 0, address }.is_fair(limit, guaranteed, Purpose::New)
    }
}

impl ByteBudget for StreamBudget {
    fn resize(&mut self, bytes: usize) -> bool {
        let before = self.reservation.bytes;
        if bytes > before && self.delayed > 0 {
            // The waiting response was pushed without another call of `fits`, because its handler was dropped.
            self.set_delayed(0);
        }
        let is_resized = self.reservation.resize(bytes, Purpose::Existing);
        for counter in self.reservation.connection.streamed_counters() {
            // If the reservation has shrunk, the difference wraps around, so that adding it subtracts.
            counter.fetch_add(self.reservation.bytes.wrapping_sub(before), Ordering::Relaxed);
        }
        is_resized
    }

    /// Also returns `true` if there is no room, but the response has waited too long, or too many others are waiting.
    /// The stream then ends, unless [`resize`](Self::resize) can make room.
    fn fits(&mut self, bytes: usize) -> bool {
        if self.delayed > 0 {
            self.set_delayed(0);
        }
        if self.has_room_for(bytes) {
            self.blocked_since = None;
            return true;
        }
        let may_wait = !self.has_timed_out(bytes) && self.set_delayed(bytes);
        if !may_wait {
            self.set_delayed(0);
        }
        !may_wait
    }

    /// Returns whether the next message may be written. A part of both limits stays free for it, because its size is
    /// unknown, and for new calls. A small message that does not fit would end its stream.
    fn has_room(&self) -> bool {
        let connection = &self.reservation.connection;
        let limits = &connection.server.config.settings().limits;
        let usage = connection.usage();
        let free = limits.buffer_bytes_max().saturating_sub(usage.server);
        // If others use most of the memory, this client can still use a small part of the rest.
        let leaves_room = free >= limits.buffer_bytes_max() / 4 || usage.address <= free / 8;
        usage.connection <= limits.buffer_bytes_per_connection_max() / 4 && leaves_room && connection.has_room()
    }

    fn on_overflow(&self) {
        self.reservation.connection.server.refusals.count(Refusal::ResponseDiscarded);
    }
}

impl Drop for StreamBudget {
    fn drop(&mut self) {
        self.set_delayed(0);
        self.resize(0);
    }
}

/// Returns the error for a request that there is no memory for.
pub(super) fn out_of_memory() -> RpcError {
    RpcError::new(ErrorKind::Overloaded, Executed::Maybe, "the server has no memory left for the request")
}

impl ClientMemory for ConnectionShared {
    fn reserve(self: Arc<Self>) -> Box<dyn ByteBudget> {
        let mut reservation = MemoryReservation::new(self);
        reservation.wait_for_server();
        Box::new(DecodedRequest(reservation))
    }

    fn refuse(&self, bytes: usize) -> RpcError {
        // Other calls nearly always use some memory, so a request that needs almost the whole share never fits.
        let alone = Usage { server: 0, connection: 0, address: 0 }.with(bytes + bytes / 8);
        if self.is_within_share(alone, Purpose::Existing) {
            self.refuse_for_memory();
            let message = "the server has no memory left for the decoded request";
            return RpcError::new(ErrorKind::Overloaded, Executed::Maybe, message);
        }
        self.note_out_of_memory();
        let message = "the decoded request needs more memory than a client may use: send it in parts, or increase the \
                       server's `with_max_memory_for_messages` and `with_max_memory_per_connection`";
        RpcError::new(ErrorKind::MessageTooLarge, Executed::Maybe, message)
    }
}

/// Accounts for a decoded request. If there is no memory for it, the call is refused.
#[derive(Debug)]
struct DecodedRequest(MemoryReservation);

impl ByteBudget for DecodedRequest {
    fn resize(&mut self, bytes: usize) -> bool {
        self.0.resize(bytes, Purpose::Existing)
    }

    fn has_room(&self) -> bool {
        self.0.connection.has_room()
    }
}

/// The number of checks without progress after which a client counts as stalled. They are spread over the stall
/// timeout, so a client is disconnected after at most 1.25 times this timeout.
pub(super) const STALL_CHECKS: u32 = 4;

/// The size in bytes of unread responses up to which a client counts as a slow reader. Each stream takes up to 1.1 MiB.
const UNREAD_BYTES_MAX: usize = 8 * 1024 * 1024;

/// The memory in bytes of an idle streaming call: s2n-quic's state and first buffer, the task, and the handler.
/// Measured with `benches/attacks`, `idle-streams`.
pub(super) const STREAM_BYTES: usize = 8 * 1024;

/// The size in bytes up to which messages are not counted. With the default of 4,096 calls per connection, they take 4
/// MiB at most.
pub(crate) const SMALL_MESSAGE_BYTES: usize = 1024;

/// How often a waiting response checks for memory that other connections have released.
const RECHECK_INTERVAL: Duration = Duration::from_millis(100);

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn client_with_too_little_progress_is_stalled() {
        let memory = ConnectionMemory::default();
        let mut since = None;
        assert_eq!(checks_until_stalled(&memory, &mut since), None, "nothing is waiting");
        memory.waiting.store(100, Ordering::Relaxed);
        assert!(!memory.is_stalled(&mut since, 0, 50), "first check");
        memory.record_progress(50);
        assert!(!memory.is_stalled(&mut since, 0, 50), "enough progress");
        memory.record_progress(49);
        assert_eq!(checks_until_stalled(&memory, &mut since), Some(STALL_CHECKS));
    }

    #[test]
    fn client_with_slow_but_steady_progress_is_not_stalled() {
        let memory = ConnectionMemory::default();
        memory.waiting.store(1000, Ordering::Relaxed);
        let mut since = None;
        for check in 0..10 * STALL_CHECKS {
            assert!(!memory.is_stalled(&mut since, 0, 50), "{check}");
            memory.record_progress(50_usize.div_ceil(STALL_CHECKS as usize));
        }
    }

    #[test]
    fn client_that_reads_a_large_response_is_not_stalled() {
        let memory = ConnectionMemory::default();
        memory.waiting.store(1000, Ordering::Relaxed);
        let mut since = None;
        assert!((0..10 * STALL_CHECKS as usize).all(|check| !memory.is_stalled(&mut since, 50 * check, 50)));
    }

    /// Returns the number of checks after which the client counts as stalled.
    fn checks_until_stalled(memory: &ConnectionMemory, since: &mut Option<LastProgress>) -> Option<u32> {
        (1..=2 * STALL_CHECKS).find(|_| memory.is_stalled(since, 0, 50))
    }

    #[tokio::test(start_paused = true)]
    async fn only_one_of_many_waiting_responses_checks_for_memory() {
        let memory = ConnectionMemory::default();
        let (checks, free) = (AtomicUsize::new(0), AtomicUsize::new(0));
        let reserve = || {
            checks.fetch_add(1, Ordering::Relaxed);
            free.load(Ordering::Relaxed) > 0
        };
        let waiting = futures::future::join_all((0..1000).map(|_| memory.wait_for_room(reserve)));
        let release = async {
            tokio::time::sleep(5 * RECHECK_INTERVAL).await;
            free.store(1, Ordering::Relaxed);
        };
        tokio::join!(waiting, release);
        assert!(checks.into_inner() <= 2 * 1000 + 12);
    }

    #[test]
    fn client_that_acknowledges_all_waiting_bytes_is_not_stalled() {
        let memory = ConnectionMemory::default();
        memory.waiting.store(1, Ordering::Relaxed);
        let mut since = None;
        assert!(!memory.is_stalled(&mut since, 0, 50));
        memory.record_progress(1);
        assert!(!memory.is_stalled(&mut since, 0, 50));
        assert_eq!(checks_until_stalled(&memory, &mut since), Some(STALL_CHECKS));
    }

    #[test]
    fn client_is_not_stalled_while_handler_does_not_read() {
        let memory = ConnectionMemory::default();
        memory.waiting.store(1, Ordering::Relaxed);
        let mut since = None;
        assert!(memory.blocked_on_handler(std::future::ready(())).now_or_never().is_some());
        let mut blocked_on_handler = Box::pin(memory.blocked_on_handler(std::future::pending::<()>()));
        assert!((&mut blocked_on_handler).now_or_never().is_none());
        assert_eq!(checks_until_stalled(&memory, &mut since), None);
        drop(blocked_on_handler);
        assert!(!memory.is_stalled(&mut since, 0, 1), "first check after the handler");
        assert_eq!(checks_until_stalled(&memory, &mut since), Some(STALL_CHECKS));
    }
}
