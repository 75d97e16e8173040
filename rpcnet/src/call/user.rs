//! The user of a call.

use std::{any::Any, sync::Arc, time::Duration};

use super::debug_fields;
use crate::sys::Instant;

/// The result of a [login](crate::ServerBuilder::authenticate): an id, a value of the application, and how long they
/// are valid.
///
/// Handlers and interceptors read them with [`Context::user_id`](crate::Context::user_id) and
/// [`Context::user`](crate::Context::user).
///
/// If a client reconnects as another user, a call that started under the previous user is not sent, retried or resumed
/// under the new user. The call fails as `Unauthenticated` instead.
///
/// # Behind a director
///
/// A worker with [`trusted_directors`](crate::ServerBuilder::trusted_directors) reads the forwarded id from
/// `Context::user_id`. The worker refuses calls without a user, so list public methods there, too. The id is not
/// metadata, so a caller cannot set it. Only `forward` passes the id on: other calls that a handler makes do not.
/// Python workers have the same settings.
///
/// A trusted director can also call in its own name, for example from a handler or with `broadcast`:
///
/// | the director's call | the user at the worker |
/// |---|---|
/// | forwarded, with a user | that user |
/// | forwarded, without a user | none |
/// | its own, and the worker has an authentication hook | the result of the hook, which runs for each of these calls |
/// | its own, and the worker has no hook | the first name in the director's certificate that matches `trusted_directors` |
/// | its own, and the director or the worker is older than 0.3 | none |
///
/// A worker that dials in needs a user at its director, like any caller. Let the director's hook accept the worker's
/// certificate or token. If the function that you pass to `DialInWorkers::new` checks the worker, you can make the
/// service `rpcnet.cluster.Director` public instead.
#[derive(Clone)]
pub struct User {
    pub(crate) id: Option<Arc<str>>,
    pub(crate) value: Arc<dyn Any + Send + Sync>,
    pub(crate) expires_at: Option<Instant>,
}

debug_fields!(User { expires_at });

struct Anonymous;

impl User {
    /// Creates the user with this id, whose value is the id as a `String`.
    ///
    /// The id has 1 to 1,024 bytes, and is the same in all sessions of a user. It must not be a secret, because the
    /// user's client and the workers behind a director learn it.
    pub fn named(id: impl Into<String>) -> Self {
        let id: String = id.into();
        Self { id: Some(id.as_str().into()), ..Self::new(id) }
    }

    /// Creates a user without an id, which only the hook `on_upgrade` may return.
    pub fn new(value: impl Any + Send + Sync) -> Self {
        Self { id: None, value: Arc::new(value), expires_at: None }
    }

    /// Accepts a caller without a user. If the server requires a login, it can call only public methods.
    pub fn anonymous() -> Self {
        Self::new(Anonymous)
    }

    /// Replaces the value. It never leaves the server.
    #[must_use]
    pub fn with_value(self, value: impl Any + Send + Sync) -> Self {
        Self { value: Arc::new(value), ..self }
    }

    /// Ends the login after `time_left`, like [`Server::disconnect_users`](crate::Server::disconnect_users) (default:
    /// never). Zero refuses it.
    ///
    /// The client then reconnects, so the hook can accept a session that was extended meanwhile.
    #[must_use]
    pub fn expires_in(self, time_left: Duration) -> Self {
        Self { expires_at: Instant::now().checked_add(time_left), ..self }
    }

    pub(crate) fn is_anonymous(&self) -> bool {
        self.value.is::<Anonymous>()
    }

    pub(crate) fn has_expired(&self) -> bool {
        self.expires_at.is_some_and(|expires_at| expires_at <= Instant::now())
    }
}
