//! Runs the application's hooks that determine users, and lists their logins. `dispatch/login` applies the results.

mod registry;

use std::{sync::Arc, time::Duration};

use futures::future::BoxFuture;
use tokio::{runtime::Handle, task::JoinSet, time::timeout};

pub(crate) use registry::{Login, Logins};

use crate::{
    Credentials, ErrorKind, Executed, PeerIdentity, RpcError, User,
    call::is_pattern,
    wire::{USER_ID_BYTES_MAX, printable, read_user_id},
};

/// A method without an effect. A gateway calls it before it answers from its own descriptions.
pub(crate) const PERMIT_REFLECTION: &str = "rpcnet.Reflection.permit";

pub(crate) type Decision = BoxFuture<'static, Result<User, RpcError>>;

/// The settings of a server's login.
#[derive(Default)]
pub(crate) struct LoginPolicy {
    pub(crate) hook: Option<Box<dyn Fn(Credentials) -> Decision + Send + Sync>>,
    /// The patterns for the callers that may name a user. An empty list still requires a login.
    pub(crate) directors: Option<Vec<String>>,
    /// The services and methods that need no user.
    pub(crate) public: Vec<String>,
}

impl LoginPolicy {
    pub(crate) fn is_required(&self) -> bool {
        self.hook.is_some() || self.directors.is_some()
    }

    pub(crate) fn check(&self) -> Result<(), RpcError> {
        if let Some(invalid) = self.directors.iter().flatten().find(|pattern| !is_pattern(pattern)) {
            let advice = "use a DNS name, a URI, or a URI that ends with `/*`";
            return Err(misconfigured(format!("invalid trusted director `{}`: {advice}", printable(invalid))));
        }
        if !self.public.is_empty() && !self.is_required() {
            let message = "`public` is set, but the other methods are not protected: add `authenticate`";
            return Err(misconfigured(message.to_owned()));
        }
        Ok(())
    }

    pub(crate) fn is_director(&self, peer: Option<&PeerIdentity>) -> bool {
        peer.is_some_and(|peer| self.directors.iter().flatten().any(|pattern| peer.has_name(pattern)))
    }

    /// Finds the user of a trusted director's own call. Without a hook, that is the name of its certificate.
    pub(crate) async fn decide_on_director(self: Arc<Self>, credentials: Credentials) -> Result<User, RpcError> {
        let mut patterns = self.directors.iter().flatten().filter(|_| self.hook.is_none());
        let name = patterns.find_map(|pattern| credentials.identity.as_ref()?.find_name(pattern));
        match name.map(User::named) {
            Some(user) => Ok(user),
            None => self.decide(credentials).await,
        }
    }

    /// Calls the hook. Without one, only directors can provide a user.
    pub(crate) async fn decide(self: Arc<Self>, credentials: Credentials) -> Result<User, RpcError> {
        match &self.hook {
            Some(hook) => hook(credentials).await.and_then(require_id),
            None => Err(RpcError::unauthenticated("no trusted director has named a user")),
        }
    }
}

/// Refuses a user without an id, which clients and workers need to tell users apart.
pub(crate) fn require_id(user: User) -> Result<User, RpcError> {
    match user.id.is_some() || user.is_anonymous() {
        true => Ok(user),
        false => Err(misconfigured("the user has no id: use `User::named(id).with_value(value)`".to_owned())),
    }
}

/// The reason why a hook has accepted no user.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HookError {
    #[error("{}", printable(&.0.to_string()))]
    Returned(RpcError),
    #[error("the hook has panicked")]
    Panicked,
    #[error("the hook has exceeded the handshake timeout")]
    TimedOut,
}

impl HookError {
    pub(crate) fn kind(&self) -> Option<ErrorKind> {
        match self {
            Self::Returned(error) => Some(error.kind()),
            Self::Panicked | Self::TimedOut => None,
        }
    }
}

/// Runs the hooks of a server.
#[derive(Clone)]
pub(crate) struct HookRunner {
    pub(crate) logins: Arc<Logins>,
    pub(crate) runtime: Handle,
    pub(crate) timeout: Duration,
}

impl HookRunner {
    /// Runs a hook as a task, and lists its user.
    pub(crate) async fn run(&self, hook: Decision) -> Result<Login, HookError> {
        let login = self.logins.begin();
        let decide = async move {
            let user = hook.await?;
            if user.id.as_ref().is_some_and(|id| read_user_id(id.as_bytes()).is_none()) {
                return Err(misconfigured(format!("the id of a user must have 1 to {USER_ID_BYTES_MAX} bytes")));
            }
            login.accept(user).ok_or_else(|| RpcError::unauthenticated("its login has ended"))
        };
        // A task contains a panic, and a set ends its task when it is dropped.
        let mut task = JoinSet::new();
        task.spawn_on(decide, &self.runtime);
        match timeout(self.timeout, task.join_next()).await {
            Ok(Some(Ok(decided))) => decided.map_err(HookError::Returned),
            Ok(_) => Err(HookError::Panicked),
            Err(_) => Err(HookError::TimedOut),
        }
    }
}

fn misconfigured(message: String) -> RpcError {
    RpcError::new(ErrorKind::Configuration, Executed::No, message)
}
