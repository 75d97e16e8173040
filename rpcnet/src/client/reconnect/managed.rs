//! The current connection of a client.

use std::{
    net::SocketAddr,
    pin::pin,
    ptr,
    sync::{
        Arc, Weak,
        atomic::{AtomicUsize, Ordering},
    },
};

use arc_swap::ArcSwapOption;
use parking_lot::Mutex;
use tokio::{
    sync::{Notify, watch},
    time::{Instant, timeout_at},
};

use crate::{Carrier, ErrorKind, Executed, RpcError, lifecycle::CountGuard, session::calling::Connection};

/// A connection that is replaced when it is lost. Shared by a client and its reconnect task.
pub(in crate::client) struct ManagedConnection {
    /// The current connection, which calls can load without a lock. `None` unless the state is [`State::Connected`].
    current: ArcSwapOption<Connection>,
    /// The state of the connection. Calls only read it if there is no current connection.
    state: watch::Sender<State>,
    /// Notified by calls that find no current connection, and by observers that wait for one.
    demand: Notify,
    /// The number of calls that wait for a connection.
    waiting: AtomicUsize,
    /// Whether calls wait during the backoff instead of failing.
    wait_for_ready: bool,
    remote: Mutex<(SocketAddr, Carrier)>,
    /// The current connection, and earlier ones that still have calls in flight.
    open: Mutex<Vec<Weak<Connection>>>,
}

#[derive(Clone)]
pub(in crate::client) enum State {
    Connected(Arc<Connection>),
    /// The connection was lost and calls wait for the next one.
    Connecting(RpcError),
    /// The last attempt has failed. Calls fail until the next attempt succeeds.
    BackingOff(RpcError),
    /// The server has refused the last attempt. The next attempt starts after a pause, or as soon as a call needs the
    /// connection. The call waits for the result, because a server that refuses connections responds quickly.
    Idle(RpcError),
    /// The client was closed, or its runtime was shut down.
    Closed(RpcError),
}

impl State {
    /// Returns the reason why there is no connection, or `None` if there is one.
    pub(in crate::client) fn error(&self) -> Option<&RpcError> {
        match self {
            Self::Connected(_) => None,
            Self::Connecting(error) | Self::BackingOff(error) | Self::Idle(error) | Self::Closed(error) => Some(error),
        }
    }
}

impl ManagedConnection {
    /// Creates the state of a client whose calls wait for its first connection.
    pub(in crate::client) fn new(remote: (SocketAddr, Carrier), wait_for_ready: bool) -> Self {
        let reason = RpcError::new(ErrorKind::Connection, Executed::No, "the peer's hello has not arrived");
        Self {
            remote: Mutex::new(remote),
            open: Mutex::default(),
            current: ArcSwapOption::empty(),
            state: watch::Sender::new(State::Connecting(reason)),
            demand: Notify::new(),
            waiting: AtomicUsize::new(0),
            wait_for_ready,
        }
    }

    /// Returns the current connection, and earlier ones that still have calls in flight.
    pub(in crate::client) fn open_connections(&self) -> Vec<Arc<Connection>> {
        self.open.lock().iter().filter_map(Weak::upgrade).collect()
    }

    /// Returns the current connection, if there is one.
    pub(in crate::client) fn current(&self) -> Option<Arc<Connection>> {
        self.current.load_full()
    }

    /// Returns the current connection, or waits for the next one.
    ///
    /// # Errors
    ///
    /// Returns an error if the server can't be reached, or if the deadline has passed. In both cases, the call was not
    /// sent.
    pub(in crate::client) async fn get(&self, deadline: Instant) -> Result<Arc<Connection>, RpcError> {
        match self.current() {
            Some(connection) => Ok(connection),
            None => self.wait_for(deadline, |_| true).await,
        }
    }

    /// Waits for the connection that replaces `lost`.
    ///
    /// Releases `lost` first, because a server that shuts down waits until its clients have closed their connections.
    pub(in crate::client) async fn replacement(
        &self,
        lost: Arc<Connection>,
        deadline: Instant,
    ) -> Result<Arc<Connection>, RpcError> {
        // The weak reference keeps the memory of the old connection allocated, so that the next one cannot have the
        // same address.
        let previous = Arc::downgrade(&lost);
        drop(lost);
        self.wait_for(deadline, |connection| !ptr::eq(Arc::as_ptr(connection), previous.as_ptr())).await
    }

    async fn wait_for(
        &self,
        deadline: Instant,
        is_wanted: impl Fn(&Arc<Connection>) -> bool,
    ) -> Result<Arc<Connection>, RpcError> {
        let _waiting = CountGuard::begin(&self.waiting);
        self.request();
        let mut state = self.state.subscribe();
        let decided = state.wait_for(|state| match state {
            State::Connected(connection) => is_wanted(connection),
            State::Connecting(_) | State::Idle(_) => false,
            State::BackingOff(_) => !self.wait_for_ready,
            State::Closed(_) => true,
        });
        let decided = match timeout_at(deadline, decided).await {
            Ok(Ok(state)) => state.clone(),
            // The sender lives as long as `self`, so the timeout is the only possible cause.
            Ok(Err(_)) | Err(_) => return Err(self.deadline_exceeded()),
        };
        match decided {
            State::Connected(connection) => Ok(connection),
            State::Connecting(error) | State::BackingOff(error) | State::Idle(error) | State::Closed(error) => {
                Err(error.with_executed(Executed::No))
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
        let message = match self.state.borrow().error() {
            None => message.into(),
            Some(error) => format!("{message}: {error}"),
        };
        RpcError::new(ErrorKind::DeadlineExceeded, Executed::No, message)
    }

    /// Waits until a call needs a connection.
    pub(super) async fn wait_for_demand(&self) {
        if self.waiting.load(Ordering::SeqCst) == 0 {
            self.demand.notified().await;
        }
    }

    /// Changes the state, unless it is [`State::Closed`].
    pub(in crate::client) fn set(&self, next: State) {
        if let State::Connected(connection) = &next {
            *self.remote.lock() = (connection.remote_addr(), connection.carrier());
            let mut open = self.open.lock();
            open.retain(|earlier| earlier.strong_count() > 0);
            open.push(Arc::downgrade(connection));
        }
        self.state.send_if_modified(|state| {
            if matches!(state, State::Closed(_)) {
                return false;
            }
            // `current` is changed while the state is locked, so that both change in the same order.
            self.current.store(match &next {
                State::Connected(connection) => Some(Arc::clone(connection)),
                State::Connecting(_) | State::BackingOff(_) | State::Idle(_) | State::Closed(_) => None,
            });
            // These changes notify no observers, because no call waits for them and the public state stays the same.
            let is_relevant = !matches!(
                (&*state, &next),
                (State::Connecting(_), State::Connecting(_)) | (State::BackingOff(_), State::Idle(_))
            );
            *state = next;
            is_relevant
        });
    }

    pub(in crate::client) fn state(&self) -> State {
        self.state.borrow().clone()
    }

    pub(in crate::client) fn subscribe(&self) -> watch::Receiver<State> {
        self.state.subscribe()
    }

    pub(in crate::client) fn remote(&self) -> (SocketAddr, Carrier) {
        *self.remote.lock()
    }
}
