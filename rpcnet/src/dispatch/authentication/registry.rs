//! Lists the logins of a server, so that a logout or their expiry can end them.

use std::{any::Any, collections::BTreeMap, future::pending, mem, sync::Arc};

use parking_lot::Mutex;
use tokio::time::sleep_until;

use crate::User;

/// Selects the users whose logins must end.
type Logout = Arc<dyn Fn(&User) -> bool + Send + Sync>;

enum State {
    /// The hook runs, and these logouts have happened since its start.
    Checking(Vec<Logout>),
    Accepted(User),
    /// The function stops the connection or the call.
    Serving(User, Box<dyn FnOnce() + Send>),
    Ended,
}

impl State {
    fn user(&self) -> Option<User> {
        match self {
            Self::Accepted(user) | Self::Serving(user, _) => Some(user.clone()),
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
        if let Self::Serving(_, stop) = mem::replace(self, Self::Ended) {
            stop();
        }
    }
}

/// The connections and calls that have reached a hook, keyed by the order of their arrival.
#[derive(Default)]
pub(crate) struct Logins(Mutex<BTreeMap<u64, Arc<Mutex<State>>>>);

impl Logins {
    /// Lists a login. This must precede its hook, so that it misses no logout.
    pub(crate) fn begin(self: &Arc<Self>) -> Login {
        let state = Arc::new(Mutex::new(State::Checking(Vec::new())));
        let mut logins = self.0.lock();
        let key = logins.last_key_value().map_or(0, |(last, _)| last + 1);
        logins.insert(key, Arc::clone(&state));
        Login { logins: Arc::clone(self), key, state }
    }

    pub(crate) fn users(&self) -> Vec<User> {
        self.snapshot().iter().filter_map(|login| login.lock().user()).collect()
    }

    /// Ends the logins whose user has a value that satisfies `is_affected`, and returns their number.
    pub(crate) fn end<T: Any>(&self, is_affected: impl Fn(&T) -> bool + Send + Sync + 'static) -> usize {
        let logout: Logout = Arc::new(move |user| user.value.downcast_ref().is_some_and(&is_affected));
        let mut ended = 0;
        for login in self.snapshot() {
            // The application's function runs without a lock.
            let user = login.lock().user_or_defer(&logout);
            if user.is_some_and(|user| logout(&user)) {
                login.lock().end();
                ended += 1;
            }
        }
        ended
    }

    fn snapshot(&self) -> Vec<Arc<Mutex<State>>> {
        self.0.lock().values().cloned().collect()
    }
}

/// The entry of one connection or call in [`Logins`]. Dropping it removes the entry.
pub(crate) struct Login {
    logins: Arc<Logins>,
    key: u64,
    state: Arc<Mutex<State>>,
}

impl Login {
    /// Records the result of the hook. Returns `None` if the login has ended meanwhile.
    pub(crate) fn accept(self, user: User) -> Option<Self> {
        let before = mem::replace(&mut *self.state.lock(), State::Accepted(user.clone()));
        let State::Checking(deferred) = before else { return None };
        let has_ended = user.has_expired() || deferred.iter().any(|logout| logout(&user));
        (!has_ended).then_some(self)
    }

    /// Returns the user, unless the login has ended.
    pub(crate) fn user(&self) -> Option<User> {
        self.state.lock().user()
    }

    /// Calls `stop` when the login ends, or at once if it has ended.
    pub(crate) fn on_end(&self, stop: impl FnOnce() + Send + 'static) {
        let mut state = self.state.lock();
        match state.user().filter(|user| !user.has_expired()) {
            Some(user) => *state = State::Serving(user, Box::new(stop)),
            None => stop(),
        }
    }

    /// Waits until the login expires, and ends it.
    pub(crate) async fn expire(&self) {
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
