//! Tells whether the peer of a connection is heard, and whether it has workers if it is a director.

use std::{
    future::pending,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use tokio::sync::{Notify, SetOnce, watch};

use super::permits::CallPermits;
use crate::{
    ErrorKind, Executed, RpcError,
    call::Fate,
    carrier::Path,
    wire::{Outlook, Outlooks},
};

/// The health of a connection. It does not keep the connection open.
#[doc(hidden)]
#[derive(Debug)]
pub struct ConnectionHealth {
    pub(super) permits: Arc<CallPermits>,
    pub(super) path: Arc<Path>,
    hearing: watch::Sender<Hearing>,
    /// A copy of `hearing == Overdue`, which each idempotent call reads without a lock.
    is_overdue: AtomicBool,
    recoveries: AtomicU32,
    outlooks: watch::Sender<Outlooks>,
    /// Whether `outlooks` lists a method. Each call of a cluster reads it without a lock.
    lacks_workers: AtomicBool,
    is_director: bool,
    tolerance: Mutex<Duration>,
    pub(super) probe_requested: Notify,
    /// Set when the peer asks its resumable streams to leave, and can have a successor.
    pub(super) dismissed: SetOnce<()>,
    /// Set to close the carrier.
    pub(super) aborted: SetOnce<RpcError>,
    /// Set when the carrier is closed.
    pub(super) ended: SetOnce<()>,
}

/// Whether the peer answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Hearing {
    Heard,
    /// New calls should go elsewhere.
    Silent,
    /// The silence has outlasted the tolerance, so running calls should also start elsewhere if they can.
    Overdue,
}

impl ConnectionHealth {
    pub(super) fn new(permits: Arc<CallPermits>, path: Arc<Path>, tolerance: Duration) -> Self {
        Self {
            permits,
            path,
            hearing: watch::Sender::new(Hearing::Heard),
            is_overdue: AtomicBool::new(false),
            recoveries: AtomicU32::new(0),
            outlooks: watch::Sender::default(),
            lacks_workers: AtomicBool::new(false),
            is_director: false,
            tolerance: Mutex::new(tolerance),
            probe_requested: Notify::new(),
            dismissed: SetOnce::new(),
            aborted: SetOnce::new(),
            ended: SetOnce::new(),
        }
    }

    pub(super) fn with_director(self, is_director: bool) -> Self {
        Self { is_director, ..self }
    }

    /// Returns whether the peer forwards calls to workers.
    pub fn is_director(&self) -> bool {
        self.is_director
    }

    /// Returns whether the connection is usable, or else how it was lost.
    pub fn fate(&self) -> Fate {
        if self.is_silent() {
            Fate::Silent
        } else if self.is_open() {
            Fate::Open
        } else if self.permits.is_broken() {
            Fate::Broken
        } else {
            Fate::Drained
        }
    }

    /// Returns how often the peer has answered again after a silence.
    pub fn recoveries(&self) -> u32 {
        self.recoveries.load(Ordering::SeqCst)
    }

    /// Completes when the peer falls silent, is heard or announces outlooks after this call.
    pub fn next_change(&self) -> impl Future<Output = ()> + Send + use<> {
        let (mut hearing, mut outlooks) = (self.hearing.subscribe(), self.outlooks.subscribe());
        async move {
            tokio::select! {
                Ok(()) = hearing.changed() => {}
                Ok(()) = outlooks.changed() => {}
                else => pending().await,
            }
        }
    }

    pub(super) fn set(&self, hearing: Hearing) {
        self.recoveries.fetch_add(u32::from(hearing == Hearing::Heard), Ordering::SeqCst);
        self.is_overdue.store(hearing == Hearing::Overdue, Ordering::SeqCst);
        self.hearing.send_replace(hearing);
    }

    pub(super) fn set_outlooks(&self, outlooks: Outlooks) {
        self.lacks_workers.store(!outlooks.are_all_served(), Ordering::SeqCst);
        self.outlooks.send_replace(outlooks);
    }

    /// Returns the outlook that the peer has announced for a method.
    #[inline]
    pub fn announced(&self, method_id: u64) -> Outlook {
        if self.lacks_workers.load(Ordering::SeqCst) { self.outlooks.borrow().of(method_id) } else { Outlook::Served }
    }

    /// Returns the outlook of a method, given both the peer's announcement and the state of this connection.
    pub fn outlook(&self, method_id: u64) -> Outlook {
        let own = match *self.hearing.borrow() {
            Hearing::Heard if self.is_open() => Outlook::Served,
            Hearing::Heard | Hearing::Silent => Outlook::Interrupted,
            Hearing::Overdue => Outlook::Stalled,
        };
        own.max(self.announced(method_id))
    }

    /// Returns whether the outlook of a method is [`Outlook::Stalled`], usually without a lock.
    #[inline]
    pub fn is_stalled(&self, method_id: u64) -> bool {
        self.is_overdue() || self.announced(method_id) == Outlook::Stalled
    }

    /// Waits until [`ConnectionHealth::is_stalled`] returns `true`.
    pub(super) async fn stalled(&self, method_id: u64) {
        let mut outlooks = self.outlooks.subscribe();
        tokio::select! {
            biased;
            () = self.overdue() => {}
            _ = outlooks.wait_for(|outlooks| outlooks.of(method_id) == Outlook::Stalled) => {}
        }
    }

    /// Returns whether the connection accepts calls: it has not ended, and does not drain.
    pub fn is_open(&self) -> bool {
        !self.permits.is_closed()
    }

    /// Returns whether a probe is unanswered, and no byte has arrived since.
    pub fn is_silent(&self) -> bool {
        *self.hearing.borrow() != Hearing::Heard
    }

    /// Returns whether the peer has been silent for longer than the user tolerates.
    #[inline]
    pub fn is_overdue(&self) -> bool {
        self.is_overdue.load(Ordering::SeqCst)
    }

    /// Waits until [`ConnectionHealth::is_open`] returns `false`.
    pub(crate) async fn closed(&self) {
        self.permits.closed().await;
    }

    /// Waits until [`ConnectionHealth::is_silent`] returns `true`.
    pub(crate) async fn silent(&self) {
        self.wait_for(|hearing| hearing != Hearing::Heard).await;
    }

    /// Waits until [`ConnectionHealth::is_silent`] returns `false`.
    pub(crate) async fn heard(&self) {
        self.wait_for(|hearing| hearing == Hearing::Heard).await;
    }

    /// Waits until [`ConnectionHealth::is_overdue`] returns `true`.
    pub async fn overdue(&self) {
        self.wait_for(|hearing| hearing == Hearing::Overdue).await;
    }

    async fn wait_for(&self, is_wanted: impl Fn(Hearing) -> bool) {
        // This cannot fail, because `self` contains the sender.
        let _ = self.hearing.subscribe().wait_for(|hearing| is_wanted(*hearing)).await;
    }

    pub(super) fn tolerance(&self) -> Duration {
        *self.tolerance.lock()
    }

    /// Sets how long the peer may be silent before it is overdue.
    pub fn set_tolerance(&self, tolerance: Duration) {
        *self.tolerance.lock() = tolerance;
        self.probe();
    }

    /// Probes the peer now, however quiet the connection is.
    pub fn probe(&self) {
        self.probe_requested.notify_one();
    }

    /// Ends new calls in both directions, so that the end that has dialed uses another connection. Calls in flight
    /// continue.
    pub fn retire(&self, reason: RpcError) {
        self.permits.close_with(reason);
    }

    /// Closes the connection, which cancels the calls in both directions.
    pub fn abort(&self, reason: RpcError) {
        let _ = self.aborted.set(reason);
    }

    /// Returns whether the connection is closed, and so has no calls.
    pub fn has_ended(&self) -> bool {
        self.ended.initialized()
    }

    /// Returns a number that changes whenever the peer is heard.
    pub fn times_heard(&self) -> u32 {
        self.path.heard()
    }

    /// Returns the smoothed round-trip time.
    pub fn round_trip(&self) -> Duration {
        self.path.smoothed_rtt()
    }

    /// Returns the silence after which the connection ends.
    pub fn silence_timeout(&self) -> Option<Duration> {
        self.path.idle_timeout()
    }
}

/// Returns the reason why a silent connection gets no new calls.
#[doc(hidden)]
pub fn silent_error() -> RpcError {
    RpcError::new(ErrorKind::Connection, Executed::No, "the peer is silent: it has not answered several probes")
}
