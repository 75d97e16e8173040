//! The part of a peer's account that one connection uses, and the rules by which it may grow.

use std::{
    fmt,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
};

use parking_lot::Mutex;
use tokio::{
    sync::{Notify, Semaphore},
    time::{Instant, timeout},
};

use super::{
    Accounts, Purpose, Refusal, Resource, SMALL_MESSAGE_BYTES, ServerLimits,
    account::{Account, Counters, SHORTAGE_COUNTS_FOR, STARTS_PER_THREAD},
    fair_share::LimitUsage,
    progress::ClientProgress,
    unread::Unread,
};
use crate::{
    PeerIdentity,
    proto::{CloseCode, Status},
    sys::RECHECK_INTERVAL,
    target::Link,
};

/// The resources that a connection uses.
pub(crate) struct Share {
    pub(crate) accounts: Arc<Accounts>,
    pub(crate) link: Arc<dyn Link>,
    /// The names in the peer's certificate.
    pub(crate) identity: Option<PeerIdentity>,
    pub(crate) progress: ClientProgress,
    pub(crate) unread: Unread,
    /// Whether new calls are refused, because the connection is about to be closed.
    pub(crate) is_closing: AtomicBool,
    pub(super) account: Arc<Account>,
    pub(super) used: Counters,
    /// When the connection was closed to make room for others.
    pub(super) evicted_at: OnceLock<Instant>,
    /// When there was last no memory for a request.
    out_of_memory_at: Mutex<Option<Instant>>,
    /// Whether [`Share::wait_until`] was called, so that changes must be notified.
    is_observed: AtomicBool,
    changed: Notify,
}

impl Share {
    /// Adds a connection to the account of its peer.
    pub(crate) fn new(accounts: &Arc<Accounts>, link: Arc<dyn Link>, identity: Option<PeerIdentity>) -> Arc<Self> {
        let (progress, unread, is_closing, used, evicted_at, out_of_memory_at, is_observed, changed) =
            Default::default();
        let share = Arc::new(Self {
            account: accounts.open(link.peer_key()),
            accounts: Arc::clone(accounts),
            link,
            identity,
            progress,
            unread,
            is_closing,
            used,
            evicted_at,
            out_of_memory_at,
            is_observed,
            changed,
        });
        accounts.shares.add(&share);
        share
    }

    #[inline]
    pub(crate) fn limits(&self) -> &ServerLimits {
        &self.accounts.limits
    }

    /// Returns how much of a resource the server, this connection and its peer use.
    #[inline]
    pub(crate) fn usage(&self, resource: Resource) -> LimitUsage {
        let [server, connection, peer] = self.counters().map(|used| used.get(resource));
        LimitUsage { server, connection, peer }
    }

    /// Returns the memory that counts towards the limits.
    #[inline]
    pub(super) fn memory(&self) -> LimitUsage {
        self.without_credit(self.usage(Resource::Memory))
    }

    #[inline]
    pub(super) fn without_credit(&self, memory: LimitUsage) -> LimitUsage {
        let [server, connection, peer] = self.counters().map(Counters::credit);
        memory.without(LimitUsage { server, connection, peer })
    }

    /// Returns whether the connection has more than one call in flight, whose responses could share a packet.
    #[inline]
    pub(crate) fn has_several_calls(&self) -> bool {
        self.used.get(Resource::Calls) > 1
    }

    /// Changes an amount that this connection uses from `before` to `after`, and returns the new usage.
    pub(super) fn change(&self, resource: Resource, before: usize, after: usize) -> LimitUsage {
        // If the amount has decreased, the difference wraps around, so that adding it subtracts.
        let more = after.wrapping_sub(before);
        let add = |used: &Counters| used[resource].fetch_add(more, Ordering::SeqCst).wrapping_add(more);
        let [server, connection, peer] = self.counters().map(add);
        LimitUsage { server, connection, peer }
    }

    #[inline]
    fn counters(&self) -> [&Counters; 3] {
        [&self.accounts.used, &self.used, &self.account.used]
    }

    /// Logs why the client was refused or disconnected, with a rate limit for each `reason`.
    pub(crate) fn log(&self, reason: &'static str, details: impl fmt::Display) {
        if let Some(suppressed) = self.accounts.log_limit.next_line(reason) {
            let peer = self.link.peer_addr();
            let carrier = self.link.carrier();
            tracing::warn!(%peer, %carrier, suppressed, "{reason}{details}");
        }
    }

    /// Logs the reason, and closes the connection.
    #[cold]
    pub(crate) fn disconnect(&self, code: CloseCode, reason: &'static str) {
        self.log(reason, "");
        self.link.close(code);
    }

    /// Waits until `condition` holds. Checks it when a call has ended or memory was released.
    pub(crate) async fn wait_until(&self, condition: impl Fn() -> bool) {
        self.is_observed.store(true, Ordering::SeqCst);
        while !condition() {
            // Not all counters are synchronized with the notification, so a change may be missed.
            let _ = timeout(RECHECK_INTERVAL, self.changed.notified()).await;
        }
    }

    /// Makes [`Share::wait_until`] check its condition.
    pub(crate) fn notify(&self) {
        if self.is_observed.load(Ordering::SeqCst) {
            self.changed.notify_one();
        }
    }

    /// Returns whether new calls are refused. This takes two atomic loads unless the server is shutting down.
    pub(crate) fn refuses_calls(&self) -> bool {
        let life = &self.accounts.life;
        self.is_closing.load(Ordering::Relaxed) || life.is_draining() && life.is_stopped()
    }

    /// Returns the permits for the peer's handlers that have arrived on this runtime and wait for their first poll.
    pub(crate) fn starts(&self) -> Arc<Semaphore> {
        self.account.starts.get_or(|| Semaphore::new(STARTS_PER_THREAD * self.accounts.threads))
    }

    pub(crate) fn record_panic(&self, method_id: u64) {
        self.account.record_panic(method_id);
    }

    /// Returns whether the peer has caused too many panics to call a method now.
    #[inline]
    pub(crate) fn has_too_many_panics(&self, method_id: u64) -> bool {
        self.account.has_too_many_panics(method_id)
    }

    /// Returns whether another call is within the limits. A client with few calls may displace one with many.
    ///
    /// This does not count the call yet, because a call that completes at its first poll is never counted. So
    /// threads that check at the same time may exceed the server's limit by one call each.
    #[inline]
    pub(crate) fn has_room_for_call(&self, is_streaming: bool) -> bool {
        let usage = self.usage(Resource::Calls).with(1);
        let unary_calls = usage.connection.saturating_sub(self.used.get(Resource::StreamingCalls));
        let is_fair = |usage: LimitUsage| usage.is_fair(self.limits().max_calls, CALLS_GUARANTEED, Purpose::New);
        // The carrier limits the number of streaming calls, because each needs a stream of its own.
        (is_streaming || unary_calls <= self.limits().calls_per_connection_max as usize)
            && (is_fair(usage)
                || usage.connection <= CALLS_GUARANTEED && self.make_room(usage, Resource::Calls, is_fair))
    }

    /// Returns whether the connection's memory is within its share.
    pub(crate) fn has_room(&self) -> bool {
        self.is_fair(self.memory(), Purpose::New)
    }

    /// Like [`has_room`](Self::has_room), but if other clients have exceeded the limit of the server, tries to make
    /// room by disconnecting one of them.
    pub(crate) fn has_room_to_send(&self) -> bool {
        let usage = self.memory();
        match usage.server > self.limits().buffer_bytes_max() {
            true => self.allows(usage, Purpose::New),
            false => self.is_fair(usage, Purpose::New),
        }
    }

    /// Returns whether there is memory for a request of `bytes` on a lane.
    ///
    /// Requests whose handlers have not started may use only half of the memory of the server, and of the client's
    /// share. They wait until there is memory for their responses, so they would wait for each other if they used up
    /// the memory.
    #[inline]
    pub(crate) fn has_room_on_lane(&self, bytes: usize) -> bool {
        if bytes <= SMALL_MESSAGE_BYTES {
            return true;
        }
        let usage = || {
            let held = self.memory();
            let queued = self.usage(Resource::Queued);
            let server = held.server.max(2 * queued.server);
            let connection = held.connection.max(2 * queued.connection);
            LimitUsage { server, connection, ..held }.with(bytes)
        };
        self.is_within_share(usage(), Purpose::New) || {
            // `allows` would subtract the released bytes even if the queued ones determine the result.
            self.release_read();
            self.allows(usage(), Purpose::New)
        }
    }

    /// Returns whether a request on a stream of its own may start. Half of the client's share is reserved for the
    /// requests in progress and their responses.
    pub(crate) fn has_room_for_stream(&self) -> bool {
        self.release_read();
        let usage = self.memory();
        usage.connection <= self.limits().buffer_bytes_per_connection_max() / 2
            && self.allows(LimitUsage { connection: 2 * usage.connection, ..usage }, Purpose::New)
    }

    /// Returns whether the given memory usage is within the client's share. If not, logs it.
    fn is_fair(&self, usage: LimitUsage, purpose: Purpose) -> bool {
        let is_fair = self.is_within_share(usage, purpose);
        if !is_fair {
            let reason = "client uses more than its fair share of the memory: it reads too slowly, or makes too many large calls";
            self.log(reason, "");
        }
        is_fair
    }

    pub(super) fn is_within_share(&self, usage: LimitUsage, purpose: Purpose) -> bool {
        let limits = self.limits();
        usage.connection <= limits.buffer_bytes_per_connection_max()
            && usage.is_fair(limits.buffer_bytes_max(), limits.message_bytes_max, purpose)
    }

    /// Returns whether the given memory usage is permitted. If not, tries to make room by disconnecting another client,
    /// unless this is for new work of a connection that already uses more memory than one message of maximum size.
    /// Connections that have reached their own limit do not disconnect others either.
    pub(super) fn allows(&self, usage: LimitUsage, purpose: Purpose) -> bool {
        if self.is_within_share(usage, purpose) {
            return true;
        }
        let usage = usage.without(LimitUsage::default().with(self.release_read()));
        let evicts_up_to = match purpose {
            Purpose::New => self.limits().message_bytes_max,
            Purpose::Existing => self.limits().buffer_bytes_per_connection_max(),
        };
        let is_fair = |usage| self.is_fair(usage, purpose);
        is_fair(usage) || usage.connection <= evicts_up_to && self.make_room(usage, Resource::Memory, is_fair)
    }

    /// Counts a call that is refused because there is no memory for it, and returns the status of its response.
    #[cold]
    pub(crate) fn refuse_for_memory(&self) -> Status {
        self.accounts.refusals.count(Refusal::OutOfMemory);
        self.note_out_of_memory();
        Status::Overloaded
    }

    /// Records that there was no memory for a request. A peer is blocked if its connections repeatedly end after this.
    #[cold]
    pub(crate) fn note_out_of_memory(&self) {
        *self.out_of_memory_at.lock() = Some(Instant::now());
    }

    /// Records that the connection has ended.
    pub(crate) fn on_end(&self) {
        self.limit_unread(0);
        if self.out_of_memory_at.lock().is_some_and(|at| at.elapsed() < SHORTAGE_COUNTS_FOR) {
            self.account.record_incident();
        }
    }
}

impl fmt::Debug for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Share").field("peer", &self.link.peer_addr()).finish_non_exhaustive()
    }
}

/// A guard that counts an amount of a resource for a connection.
#[derive(Debug)]
pub(crate) struct Charge {
    share: Arc<Share>,
    resource: Resource,
    amount: usize,
}

impl Charge {
    pub(crate) fn new(share: &Arc<Share>, resource: Resource, amount: usize) -> Self {
        let mut charge = Self { share: Arc::clone(share), resource, amount: 0 };
        charge.set(amount);
        charge
    }

    pub(crate) fn set(&mut self, amount: usize) {
        if amount != self.amount {
            self.share.change(self.resource, self.amount, amount);
            self.amount = amount;
        }
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.set(0);
    }
}

/// The number of calls that a client may have even if it exceeds its fair share, as long as the server is not full.
pub(super) const CALLS_GUARANTEED: usize = 64;
