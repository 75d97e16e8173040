//! The current connection of a client, and the calls that wait for one.

use std::{
    net::SocketAddr,
    ops::ControlFlow,
    pin::pin,
    sync::{
        Arc, Weak,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use arc_swap::ArcSwapOption;
use futures::future::OptionFuture;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

use super::machine::{CallDisposition, State};
use crate::{
    Carrier, ErrorKind, Executed, RpcError,
    call::{CallOwner, CountGuard, LoginHistory},
    client::connect::OPEN_DELAY_MAX,
    config::WhileDown,
    session::{Connection, silent_error},
    sys::{Instant, timeout_at},
};

/// A connection that is replaced when it is lost. Shared by a client and its reconnect task.
pub(in crate::client) struct ManagedConnection {
    /// The connection for new calls, which they can load without a lock. `None` unless the status is [`Status::Ready`].
    current: ArcSwapOption<Connection>,
    /// Calls only read this if there is no current connection.
    status: watch::Sender<Status>,
    /// The last failed attempt to connect.
    failure: watch::Sender<Option<Failure>>,
    /// Notified by calls that find no current connection, and by observers that wait for one.
    demand: Notify,
    /// The number of calls that wait for a connection.
    waiting: AtomicUsize,
    while_down: WhileDown,
    remote: Mutex<(SocketAddr, Carrier)>,
    /// The duration of the last handshake.
    handshake: Mutex<Duration>,
    /// The current connection, and earlier ones that still have calls in flight.
    open: Mutex<Vec<Weak<Connection>>>,
    pub(in crate::client) logins: Mutex<LoginHistory>,
}

/// A [`State`] with its connection, and the reason why that takes no new calls.
#[derive(Clone)]
pub(in crate::client) enum Status {
    Connecting(RpcError),
    Ready(Arc<Connection>),
    Silent(Arc<Connection>, RpcError),
    Down(RpcError),
    Closed(RpcError),
}

/// A failed attempt to connect.
pub(super) struct Failure {
    pub(super) error: RpcError,
    pub(super) attempted_at: Instant,
    /// The earliest start of the next attempt.
    pub(super) retry_at: Instant,
}

impl Status {
    pub(in crate::client) fn silent(connection: Arc<Connection>) -> Self {
        Self::Silent(connection, silent_error())
    }

    fn state(&self) -> State {
        match self {
            Self::Connecting(_) => State::Connecting,
            Self::Ready(connection) if connection.is_login_refused() => State::Unauthenticated,
            Self::Ready(_) => State::Ready,
            Self::Silent(..) => State::Silent,
            Self::Down(_) => State::Down,
            Self::Closed(_) => State::Closed,
        }
    }

    /// Returns the connection for a new call, or the reason why there is none.
    fn for_call(&self) -> Result<Arc<Connection>, RpcError> {
        match self {
            Self::Ready(connection) => Ok(Arc::clone(connection)),
            Self::Connecting(error) | Self::Silent(_, error) | Self::Down(error) | Self::Closed(error) => {
                Err(error.clone().with_executed(Executed::No))
            }
        }
    }
}

impl ManagedConnection {
    /// Creates the state of a client whose calls wait for its first connection.
    pub(in crate::client) fn new(remote: (SocketAddr, Carrier), while_down: WhileDown) -> Self {
        let reason = RpcError::new(ErrorKind::Connection, Executed::No, "the peer's hello has not arrived");
        Self {
            remote: Mutex::new(remote),
            handshake: Mutex::default(),
            open: Mutex::default(),
            logins: Mutex::default(),
            current: ArcSwapOption::empty(),
            status: watch::Sender::new(Status::Connecting(reason)),
            failure: watch::Sender::new(None),
            demand: Notify::new(),
            waiting: AtomicUsize::new(0),
            while_down,
        }
    }

    /// Returns the current connection, and earlier ones that still have calls in flight.
    pub(in crate::client) fn open_connections(&self) -> Vec<Arc<Connection>> {
        self.open.lock().iter().filter_map(Weak::upgrade).collect()
    }

    /// Returns the connection for new calls, if there is one.
    #[inline]
    pub(in crate::client) fn current(&self) -> Option<Arc<Connection>> {
        self.current.load_full()
    }

    /// Returns the connection, even if it is silent.
    pub(in crate::client) fn connection(&self) -> Option<Arc<Connection>> {
        match &*self.status.borrow() {
            Status::Ready(connection) | Status::Silent(connection, _) => Some(Arc::clone(connection)),
            Status::Connecting(_) | Status::Down(_) | Status::Closed(_) => None,
        }
    }

    /// Waits for a connection that accepts a new call.
    ///
    /// # Errors
    ///
    /// Returns an error if the server can't be reached, or if the deadline has passed. In both cases, the call was not
    /// sent.
    pub(in crate::client) async fn get(&self, deadline: Instant) -> Result<Arc<Connection>, RpcError> {
        let _waiting = CountGuard::begin(&self.waiting);
        self.request();
        let mut status = self.status.subscribe();
        let admission = |status: &Status| match status {
            // The task has not noticed yet that the connection is lost.
            Status::Ready(connection) if !connection.is_open() => CallDisposition::Wait,
            _ => status.state().admission(self.while_down),
        };
        if admission(&status.borrow()) == CallDisposition::Try {
            return self.try_once(deadline).await;
        }
        match timeout_at(deadline, status.wait_for(|status| admission(status) != CallDisposition::Wait)).await {
            Ok(Ok(status)) => status.for_call(),
            // The sender lives as long as `self`, so the timeout is the only possible cause.
            Ok(Err(_)) | Err(_) => Err(self.deadline_exceeded()),
        }
    }

    /// Waits for a connection like [`get`](Self::get), and fails unless it is one of the call's owner.
    pub(in crate::client) async fn get_for(
        &self,
        owner: &mut Option<CallOwner>,
        started_at: Instant,
        deadline: Instant,
    ) -> Result<Arc<Connection>, RpcError> {
        let owner = owner.get_or_insert_with(|| self.logins.lock().owner_of_new_call());
        loop {
            let connection = match self.current().filter(|connection| connection.is_open()) {
                Some(connection) => connection,
                None => self.get(deadline).await?,
            };
            let checked = self.logins.lock().check(owner, connection.login());
            match checked {
                Err(_) if connection.was_login_refused_before(started_at) => connection.drain(),
                checked => return checked.map(|()| connection),
            }
        }
    }

    /// Returns the owner of a call that is sent on `connection`.
    pub(in crate::client) fn owner_on(&self, connection: &Connection) -> CallOwner {
        self.logins.lock().owner_on(connection.login())
    }

    /// Waits for an attempt to connect that starts after this call, because the server may be back.
    async fn try_once(&self, deadline: Instant) -> Result<Arc<Connection>, RpcError> {
        let start = Instant::now();
        let limit = deadline.min(start + TRY_TIME + OPEN_DELAY_MAX + 2 * *self.handshake.lock());
        let mut statuses = self.status.subscribe();
        let mut failures = self.failure.subscribe();
        let is_hopeless = |failure: &Failure| failure.attempted_at >= start || failure.retry_at >= limit;
        let tried = async {
            tokio::select! {
                _ = statuses.wait_for(|status| status.state() != State::Down) => {}
                _ = failures.wait_for(|failure| failure.as_ref().is_some_and(is_hopeless)) => {}
            }
        };
        let _ = timeout_at(limit, tried).await;
        // The status follows the record of a failure, so the record has the latest error.
        let latest = self.failure.borrow().as_ref().map(|failure| failure.error.clone());
        match (self.status(), latest) {
            (Status::Down(_), Some(error)) => Err(error),
            (status, _) => status.for_call(),
        }
    }

    /// Waits for a connection without a time limit, and passes the error of each failed attempt to `on_failure`.
    ///
    /// # Errors
    ///
    /// Returns an error if the client is closed, or if `on_failure` breaks.
    pub(in crate::client) async fn connected(
        &self,
        mut on_failure: impl FnMut(&RpcError) -> ControlFlow<()>,
    ) -> Result<Arc<Connection>, RpcError> {
        let _waiting = CountGuard::begin(&self.waiting);
        self.request();
        let mut statuses = self.status.subscribe();
        let mut failures = self.failure.subscribe();
        failures.mark_changed();
        loop {
            let status = statuses.borrow_and_update().clone();
            match status {
                Status::Ready(connection) if connection.is_open() => return Ok(connection),
                Status::Closed(reason) => return Err(reason),
                // A reference would keep a draining connection open.
                status => drop(status),
            }
            tokio::select! {
                biased;
                _ = statuses.changed() => continue,
                _ = failures.changed() => {}
            }
            let error = failures.borrow_and_update().as_ref().map(|failure| failure.error.clone());
            if let Some(error) = error.filter(|error| on_failure(error).is_break()) {
                return Err(error);
            }
        }
    }

    /// Waits until the status or the health of the connection changes after this call. It counts as a waiting call.
    pub(in crate::client) fn next_change(&self) -> impl Future<Output = ()> + Send + '_ {
        let mut status = self.status.subscribe();
        let health = self.current().map(|connection| connection.health().next_change());
        async move {
            let _waiting = CountGuard::begin(&self.waiting);
            if health.is_none() {
                self.request();
            }
            tokio::select! {
                _ = status.changed() => {}
                Some(()) = OptionFuture::from(health) => {}
            }
        }
    }

    /// Asks the reconnect task to open a connection.
    pub(in crate::client) fn request(&self) {
        self.demand.notify_one();
    }

    /// Discards an earlier [`request`](Self::request), which the last connection has satisfied. Otherwise, it would
    /// open another connection, although no call needs it.
    pub(super) fn discard_request(&self) {
        // This consumes the stored notification, if there is one.
        pin!(self.demand.notified()).enable();
    }

    /// Returns the error of a call whose deadline has passed while it waited for a connection.
    fn deadline_exceeded(&self) -> RpcError {
        let message = "deadline exceeded while waiting for a connection";
        let message = match self.status().for_call() {
            Ok(_) => message.into(),
            Err(error) => format!("{message}: {error}"),
        };
        RpcError::new(ErrorKind::DeadlineExceeded, Executed::No, message)
    }

    /// Waits until a call needs a connection.
    pub(super) async fn wait_for_demand(&self) {
        if self.waiting.load(Ordering::SeqCst) == 0 {
            self.demand.notified().await;
        }
    }

    pub(super) fn record_handshake(&self, handshake: Duration) {
        *self.handshake.lock() = handshake;
    }

    pub(super) fn record_failure(&self, failure: Failure) {
        self.logins.lock().on_failed_attempt();
        self.failure.send_replace(Some(failure));
    }

    pub(super) async fn closed(&self) {
        // This cannot fail, because the sender lives as long as `self`.
        let _ = self.status.subscribe().wait_for(|status| matches!(status, Status::Closed(_))).await;
    }

    /// Changes the status, unless it is [`Status::Closed`].
    pub(in crate::client) fn set(&self, next: Status) {
        if let Status::Ready(connection) = &next {
            *self.remote.lock() = (connection.remote_addr(), connection.carrier());
            self.failure.send_replace(None);
            if connection.is_open() {
                self.logins.lock().on_connected(connection.login());
            }
            let connection = Arc::downgrade(connection);
            let mut open = self.open.lock();
            open.retain(|earlier| earlier.strong_count() > 0 && !earlier.ptr_eq(&connection));
            open.push(connection);
        }
        self.status.send_if_modified(|status| {
            if matches!(status, Status::Closed(_)) {
                return false;
            }
            // `current` is changed while the status is locked, so that both change in the same order.
            self.current.store(next.for_call().ok());
            // These changes notify no observers, because no call waits for them and the public state stays the same.
            let is_relevant = match (&*status, &next) {
                (Status::Connecting(_), Status::Connecting(_)) => false,
                (Status::Ready(before), Status::Ready(now)) => !Arc::ptr_eq(before, now),
                _ => true,
            };
            *status = next;
            is_relevant
        });
    }

    pub(in crate::client) fn status(&self) -> Status {
        self.status.borrow().clone()
    }

    pub(in crate::client) fn subscribe(&self) -> watch::Receiver<Status> {
        self.status.subscribe()
    }

    pub(in crate::client) fn remote(&self) -> (SocketAddr, Carrier) {
        *self.remote.lock()
    }
}

/// How long a call waits for a server that was down, without the handshakes: twice the longest pause between attempts.
const TRY_TIME: Duration = Duration::from_secs(1);
