//! The users of a server's connections, and the end of their logins.

#![cfg_attr(not(feature = "websocket"), allow(dead_code, reason = "only WebSocket connections have users"))]

use std::{
    any::Any,
    collections::BTreeMap,
    future::pending,
    mem,
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

use super::{Peer, Server, ServerMonitor};
use crate::{
    call::{UserValue, debug_fields},
    session::serving::Session,
};

/// The result of a hook that accepts a WebSocket connection: a value of the application, and how long it is valid.
///
/// Handlers and interceptors read the value with [`Context::user`](crate::Context::user).
#[derive(Clone)]
pub struct User {
    value: UserValue,
    expires_at: Option<Instant>,
}

debug_fields!(User { expires_at });

impl User {
    /// Attaches `value` to the connection.
    pub fn new(value: impl Any + Send + Sync) -> Self {
        Self { value: Arc::new(value), expires_at: None }
    }

    /// Accepts the connection without a value.
    pub fn anonymous() -> Self {
        struct Anonymous;
        Self::new(Anonymous)
    }

    /// Closes the connection after `time_left`, like [`Server::disconnect_users`] (default: never). Zero refuses it.
    ///
    /// The client then reconnects, so the hook can accept a session that was extended meanwhile.
    #[must_use]
    pub fn expires_in(self, time_left: Duration) -> Self {
        Self { expires_at: Instant::now().checked_add(time_left), ..self }
    }

    fn has_expired(&self) -> bool {
        self.expires_at.is_some_and(|expires_at| expires_at <= Instant::now())
    }
}

impl Server {
    /// Returns the [user](User) of each connection that has one of the type `T`, oldest connection first.
    pub fn users<T: Any + Send + Sync>(&self) -> Vec<Arc<T>> {
        self.monitor().users()
    }

    /// Returns the [peers](Self::peers) whose [user](User) satisfies `is_wanted`, such as the tabs of one person.
    pub fn peers_of<T: Any>(&self, is_wanted: impl FnMut(&T) -> bool) -> Vec<Peer> {
        self.monitor().peers_of(is_wanted)
    }

    /// Closes the connections whose [user](User) satisfies `is_affected`, and returns their number.
    ///
    /// Once this returns, they admit no call and send no further response. Their calls in flight are cancelled, as when
    /// a connection is lost. Clients reconnect, so first end the session in the store that the hook reads. Hooks that
    /// are running may have read it already, so `is_affected` also applies to their results.
    #[doc(alias = "logout")]
    pub fn disconnect_users<T: Any>(&self, is_affected: impl Fn(&T) -> bool + Send + Sync + 'static) -> usize {
        self.monitor().disconnect_users(is_affected)
    }
}

impl ServerMonitor {
    /// Returns the user of each connection, like [`Server::users`].
    pub fn users<T: Any + Send + Sync>(&self) -> Vec<Arc<T>> {
        let logins = self.shared.logins.snapshot();
        logins.iter().filter_map(|login| login.lock().user()?.value.downcast().ok()).collect()
    }

    /// Returns the peers of some users, like [`Server::peers_of`].
    pub fn peers_of<T: Any>(&self, mut is_wanted: impl FnMut(&T) -> bool) -> Vec<Peer> {
        self.peers().into_iter().filter(|peer| peer.user().is_some_and(&mut is_wanted)).collect()
    }

    /// Closes the connections of some users, like [`Server::disconnect_users`].
    pub fn disconnect_users<T: Any>(&self, is_affected: impl Fn(&T) -> bool + Send + Sync + 'static) -> usize {
        let logout: Logout = Arc::new(move |user| user.value.downcast_ref().is_some_and(&is_affected));
        let mut closed = 0;
        for login in self.shared.logins.snapshot() {
            // The application's function runs without a lock.
            let user = login.lock().user_or_defer(&logout);
            if user.is_some_and(|user| logout(&user)) {
                login.lock().end();
                closed += 1;
            }
        }
        closed
    }
}

/// Selects the users whose connections must end.
type Logout = Arc<dyn Fn(&User) -> bool + Send + Sync>;

enum State {
    /// The hook runs, and these logouts have happened since its start.
    Checking(Vec<Logout>),
    Upgrading(User),
    Serving(User, Weak<Session>),
    Ended,
}

impl State {
    fn user(&self) -> Option<User> {
        match self {
            Self::Upgrading(user) | Self::Serving(user, _) => Some(user.clone()),
            Self::Checking(_) | Self::Ended => None,
        }
    }

    /// Returns the user, or keeps `logout` until the user is known.
    fn user_or_defer(&mut self, logout: &Logout) -> Option<User> {
        if let Self::Checking(deferred) = self {
            deferred.push(Arc::clone(logout));
        }
        self.user()
    }

    fn end(&mut self) {
        if let Self::Serving(_, session) = mem::replace(self, Self::Ended)
            && let Some(session) = session.upgrade()
        {
            session.cut();
        }
    }
}

/// The connections that have reached a hook, keyed by the order of their arrival.
#[derive(Default)]
pub(super) struct Logins(Mutex<BTreeMap<u64, Arc<Mutex<State>>>>);

impl Logins {
    /// Lists a connection. This must precede its hook, so that it misses no logout.
    pub(super) fn begin(self: &Arc<Self>) -> Login {
        let state = Arc::new(Mutex::new(State::Checking(Vec::new())));
        let mut logins = self.0.lock();
        let key = logins.last_key_value().map_or(0, |(last, _)| last + 1);
        logins.insert(key, Arc::clone(&state));
        Login { logins: Arc::clone(self), key, state }
    }

    fn snapshot(&self) -> Vec<Arc<Mutex<State>>> {
        self.0.lock().values().cloned().collect()
    }
}

/// The entry of one connection in [`Logins`]. Dropping it removes the entry.
pub(super) struct Login {
    logins: Arc<Logins>,
    key: u64,
    state: Arc<Mutex<State>>,
}

impl Login {
    /// Records the result of the hook. Returns `None` if the login has ended meanwhile.
    pub(super) fn accept(self, user: User) -> Option<Self> {
        let before = mem::replace(&mut *self.state.lock(), State::Upgrading(user.clone()));
        let State::Checking(deferred) = before else { return None };
        let has_ended = user.has_expired() || deferred.iter().any(|logout| logout(&user));
        (!has_ended).then_some(self)
    }

    pub(super) fn value(&self) -> Option<UserValue> {
        Some(self.state.lock().user()?.value)
    }

    /// Ties a session to the login before it serves. Cuts the session if the login has ended.
    pub(super) fn attach(&self, session: &Arc<Session>) {
        let mut state = self.state.lock();
        match state.user().filter(|user| !user.has_expired()) {
            Some(user) => *state = State::Serving(user, Arc::downgrade(session)),
            None => session.cut(),
        }
    }

    /// Waits until the login expires, and ends it.
    pub(super) async fn expire(&self) {
        let expires_at = self.state.lock().user().and_then(|user| user.expires_at);
        let Some(expires_at) = expires_at else { return pending().await };
        sleep_until(expires_at).await;
        self.state.lock().end();
    }
}

impl Drop for Login {
    fn drop(&mut self) {
        self.logins.0.lock().remove(&self.key);
    }
}
