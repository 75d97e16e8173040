//! The login of the first server.

use std::{future::pending, time::Duration};

use rpcnet::{Credentials, RpcError, User};

use crate::log::Log;

const BRIEF_SESSION: Duration = Duration::from_millis(50);

/// The way in which the callers of a row log in.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Login {
    NotRequired,
    /// The token of each call is the name of its user.
    Token,
    /// The hook takes every caller for Ada, as it could with a cookie or a certificate.
    Implicit,
}

#[derive(Clone)]
pub(crate) struct Sessions {
    pub(crate) login: Login,
    /// The names of the users who have logged out.
    pub(crate) ended: Log,
}

impl Sessions {
    pub(crate) async fn find(self, caller: Credentials) -> Result<User, RpcError> {
        let name = caller.bearer_token().or((self.login == Login::Implicit).then_some("ada"));
        let name = name.filter(|name| !self.ended.entries().iter().any(|ended| ended == name));
        let name = name.ok_or_else(|| RpcError::unauthenticated("no session"))?;
        match name {
            "expired" => Ok(User::named(name).expires_in(Duration::ZERO)),
            "brief" => Ok(User::named(name).expires_in(BRIEF_SESSION)),
            "guest" => Ok(User::anonymous()),
            "nameless" => Ok(User::new(())),
            "banned" => Err(RpcError::permission_denied("banned")),
            "failing" => Err(RpcError::overloaded("no database")),
            "panicking" => std::panic::resume_unwind(Box::new("intentional")),
            "hanging" => pending().await,
            _ => Ok(User::named(name)),
        }
    }
}
