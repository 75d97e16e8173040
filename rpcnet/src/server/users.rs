//! The users of a server, and the end of their logins.

use std::{any::Any, sync::Arc};

use super::{Peer, Server, ServerMonitor};
use crate::{Context, dispatch::Logins};

impl Server {
    /// Returns the [user](crate::User) of each login that has a value of the type `T`, oldest first. A login belongs
    /// to a connection, or to a running call with credentials of its own.
    ///
    /// `T` is the type that the hook passes to [`User::with_value`](crate::User::with_value), or else `String` for the
    /// id. This method, [`peers_of`](Self::peers_of) and [`disconnect_users`](Self::disconnect_users) know only the
    /// users of this server, so call them on each replica.
    pub fn users<T: Any + Send + Sync>(&self) -> Vec<Arc<T>> {
        self.monitor().users()
    }

    /// Returns the [peers](Self::peers) whose [user](crate::User) satisfies `is_wanted`, such as the tabs of one person.
    ///
    /// Clients that the authentication hook has refused are not peers.
    pub fn peers_of<T: Any>(&self, is_wanted: impl FnMut(&T) -> bool) -> Vec<Peer> {
        self.monitor().peers_of(is_wanted)
    }

    /// Ends the logins whose [user](crate::User) satisfies `is_affected`, and returns their number.
    ///
    /// Once this returns, their connections admit no call and send no further response. Their calls in flight are
    /// cancelled, on all transports. Clients reconnect, so first end the session in the store that the hook reads.
    /// Hooks that are running may have read it already, so `is_affected` also applies to their results.
    ///
    /// Calls with a token of their own and calls through a gateway end as well. The handler of a unary `no_cancel`
    /// method completes, but its response is discarded. In a handler, use [`Context::disconnect_users`].
    #[doc(alias = "logout")]
    pub fn disconnect_users<T: Any>(&self, is_affected: impl Fn(&T) -> bool + Send + Sync + 'static) -> usize {
        self.monitor().disconnect_users(is_affected)
    }
}

impl ServerMonitor {
    /// Returns the user of each login, like [`Server::users`].
    pub fn users<T: Any + Send + Sync>(&self) -> Vec<Arc<T>> {
        let users = self.shared.host.hook_runner.logins.users();
        users.into_iter().filter_map(|user| user.value.downcast().ok()).collect()
    }

    /// Returns the peers of some users, like [`Server::peers_of`].
    pub fn peers_of<T: Any>(&self, mut is_wanted: impl FnMut(&T) -> bool) -> Vec<Peer> {
        self.peers().into_iter().filter(|peer| peer.user().is_some_and(&mut is_wanted)).collect()
    }

    /// Ends the logins of some users, like [`Server::disconnect_users`].
    pub fn disconnect_users<T: Any>(&self, is_affected: impl Fn(&T) -> bool + Send + Sync + 'static) -> usize {
        self.shared.host.hook_runner.logins.end(is_affected)
    }
}

impl Context {
    /// Ends the logins of some users at the server of this call, like [`Server::disconnect_users`].
    ///
    /// If the caller's own login ends, this call is cancelled too, and the caller gets no response. An
    /// [`InProcess`](crate::InProcess) call has no server, so the result is 0.
    ///
    /// ```
    /// use rpcnet::Context;
    ///
    /// /// Disconnects a user whom the authentication hook no longer accepts.
    /// fn disconnect(name: String) -> usize {
    ///     Context::current().map_or(0, |call| call.disconnect_users(move |user: &String| *user == name))
    /// }
    /// # assert_eq!(disconnect("ada".into()), 0);
    /// ```
    pub fn disconnect_users<T: Any>(&self, is_affected: impl Fn(&T) -> bool + Send + Sync + 'static) -> usize {
        let logins = self.logins().and_then(|logins| logins.downcast::<Logins>().ok());
        logins.map_or(0, |logins| logins.end(is_affected))
    }
}
