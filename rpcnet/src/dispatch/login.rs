//! Finds the user of a call, on a server that requires a login.
//!
//! The hook decides once for a connection. It decides for each call that has credentials of its own, and for each call
//! of any other entrance. So an entrance that knows nothing about logins is closed.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use bytes::Bytes;
use futures::FutureExt;
use tokio::sync::SetOnce;

use super::{
    Gate, Host, MethodRoute,
    call_login::{CallLogin, Denial},
};
use crate::{
    Credentials, ErrorKind, Metadata, MethodKind, User,
    call::{AUTHORIZATION, HttpRequest, OWNER, Reply},
    dispatch::authentication::{HookError, HookRunner, Login, LoginPolicy, require_id},
    limits::{Refusal, Share},
    wire::{Fields, LoginResult, Status},
};

/// The reason why a method needs no user.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Exemption {
    /// The application has declared it. The handler still learns the user, if there is one.
    Public,
    /// The method is rpcnet's own, and its calls do not ask the hook.
    BuiltIn,
}

/// The evidence that a local entrance adds to a call.
#[derive(Clone)]
pub(crate) enum Evidence {
    Request(Arc<HttpRequest>),
    /// The program itself has named the user.
    User(User),
}

/// The login state of one caller.
pub(super) struct CallerLogin {
    policy: Arc<LoginPolicy>,
    runner: HookRunner,
    share: Arc<Share>,
    /// Whether the caller may name the users of its calls.
    pub(super) is_director: bool,
    /// Whether the caller marks the calls that it forwards, so that the others are its own.
    has_forwarding_marks: AtomicBool,
    /// The hook's decision on the caller's connection. It stays empty for other entrances.
    connection: SetOnce<Result<(), Denial>>,
}

impl CallerLogin {
    /// Returns `None` if the server requires no login.
    pub(super) fn new(host: &Host, share: &Arc<Share>) -> Option<Box<Self>> {
        let policy = Arc::clone(host.login_policy.as_ref()?);
        Some(Box::new(Self {
            is_director: policy.is_director(share.identity.as_ref()),
            has_forwarding_marks: AtomicBool::new(false),
            policy,
            runner: host.hook_runner.clone(),
            share: Arc::clone(share),
            connection: SetOnce::new(),
        }))
    }
}

impl Gate {
    pub(crate) fn requires_login(&self) -> bool {
        self.login.is_some()
    }

    /// Records that the caller marks the calls that it forwards.
    pub(crate) fn expect_forwarding_marks(&self) {
        if let Some(caller) = &self.login {
            caller.has_forwarding_marks.store(true, Ordering::Relaxed);
        }
    }

    /// Lets the hook decide on the caller's connection. `cut` is called when the returned login ends.
    pub(crate) async fn log_in(&self, cut: impl FnOnce() + Send + 'static) -> Result<Option<Login>, HookError> {
        let Some(caller) = &self.login else { return Ok(None) };
        if caller.is_director {
            // A call that a director forwards without a user must not run as the director.
            let _ = caller.connection.set(Ok(()));
            return Ok(None);
        }
        let hook = Arc::clone(&caller.policy).decide(self.credentials(None, None));
        match caller.runner.run(hook.boxed()).await {
            Ok(login) => {
                login.on_end(cut);
                self.origin.user.get_or_init(|| login.user().unwrap_or_else(User::anonymous));
                let _ = caller.connection.set(Ok(()));
                Ok(Some(login))
            }
            Err(error) => {
                let Some(denial) = refusal_of(&error) else { return Err(error) };
                tracing::debug!(peer = ?self.origin.peer, "the connection has no user: {error}");
                let _ = caller.connection.set(Err(denial));
                Ok(None)
            }
        }
    }

    /// Waits for [`Gate::log_in`], and returns the result for the client. `None` if the server has no logins to tell.
    pub(crate) async fn login_result(&self) -> Option<LoginResult> {
        let user = || self.origin.user.get()?.id.clone().map(LoginResult::User);
        let Some(caller) = &self.login else { return user() };
        Some(match caller.connection.wait().await {
            // Other carriers have no cookies or headers, and their clients send tokens with each call.
            Err(_) if self.origin.request.is_some() => LoginResult::Refused,
            _ => user().unwrap_or(LoginResult::NoUser),
        })
    }

    pub(crate) fn is_logging_in(&self) -> bool {
        self.login.as_ref().is_some_and(|caller| !caller.connection.initialized())
    }

    /// Returns whether the hook has refused the caller's connection.
    pub(crate) fn is_login_refused(&self) -> bool {
        self.login.as_ref().is_some_and(|caller| !matches!(caller.connection.get(), Some(Ok(()))))
    }

    /// Returns the call's own login, or `None` if that of its connection suffices.
    #[inline(never)]
    pub(super) fn find_login(
        &self,
        caller: &CallerLogin,
        route: &Arc<MethodRoute>,
        fields: &Fields,
        evidence: Option<&Evidence>,
        metadata: &Metadata,
    ) -> Result<Option<Box<CallLogin>>, Reply> {
        if route.exemption.get() == Some(&Exemption::BuiltIn) {
            return Ok(None);
        }
        let owner = metadata.get(OWNER).cloned();
        let deny = |denial| count_denial(&caller.share, route, denial).reply();
        let authorization = metadata.get(AUTHORIZATION).cloned();
        let names_owner = route.kind == MethodKind::ServerStreaming;
        let ask = |request| Arc::clone(&caller.policy).decide(self.credentials(request, authorization.clone())).boxed();
        // A call that names a worker has been checked: it comes from another director, which has found its user.
        let names_worker = fields.worker.is_some();
        let known = |user| Ok(Some(Box::new(CallLogin::Known { user, names_owner: false })));
        let is_directors_own =
            caller.is_director && !fields.is_forwarded() && caller.has_forwarding_marks.load(Ordering::Relaxed);
        let hook = match (fields.user.as_deref(), evidence, caller.connection.get()) {
            (Some(id), ..) if !(caller.is_director || names_worker) || id.is_empty() => return Err(deny(UNTRUSTED)),
            (Some(id), ..) => return known(User::named(id)),
            (None, ..) if names_worker => return known(User::anonymous()),
            (None, None, _) if is_directors_own => {
                Arc::clone(&caller.policy).decide_on_director(self.credentials(None, authorization.clone())).boxed()
            }
            (None, Some(Evidence::User(user)), _) => std::future::ready(require_id(user.clone())).boxed(),
            (None, Some(Evidence::Request(request)), _) => ask(Some(request)),
            (None, None, Some(decision)) if authorization.is_none() || caller.is_director => {
                let user = self.origin.user.get().ok_or(decision.err().unwrap_or(NO_USER));
                check_user(route, user, owner.as_ref()).map_err(deny)?;
                let user = || user.cloned().unwrap_or_else(|_| User::anonymous());
                return Ok(names_owner.then(|| Box::new(CallLogin::Known { user: user(), names_owner })));
            }
            (None, None, _) => ask(None),
        };
        let runner = caller.runner.clone();
        let share = Arc::clone(&caller.share);
        let route = Arc::clone(route);
        let checked = async move {
            let login = runner.run(hook).await.map_err(|error| report(&share, &error));
            let user = login.as_ref().map_err(|denial| *denial).and_then(|login| login.user().ok_or(NO_USER));
            match check_user(&route, user.as_ref().map_err(|denial| *denial), owner.as_ref()) {
                Ok(()) => Ok(login.ok()),
                Err(denial) => Err(count_denial(&share, &route, denial)),
            }
        };
        Ok(Some(Box::new(CallLogin::Checking { checked: checked.boxed(), names_owner })))
    }

    fn credentials(&self, request: Option<&Arc<HttpRequest>>, authorization: Option<Bytes>) -> Credentials {
        Credentials {
            peer_addr: self.origin.peer,
            identity: self.origin.identity.clone(),
            request: request.or(self.origin.request.as_ref()).cloned(),
            authorization,
        }
    }
}

/// Decides whether a call may run as `user`. `owner` is the user whose stream it continues, or empty for nobody.
fn check_user(route: &MethodRoute, user: Result<&User, Denial>, owner: Option<&Bytes>) -> Result<(), Denial> {
    match (user.and_then(|user| user.id.as_deref().ok_or(NO_USER)), owner) {
        (Ok(id), Some(owner)) if id.as_bytes() != owner => Err(OTHER_USER),
        (Err(_), _) if route.exemption.get().is_some() && owner.is_none_or(Bytes::is_empty) => Ok(()),
        (id, _) => id.map(drop),
    }
}

/// Returns `None` if the hook has failed instead of refusing the caller.
fn refusal_of(error: &HookError) -> Option<Denial> {
    match error.kind()? {
        ErrorKind::Unauthenticated => Some(NO_USER),
        ErrorKind::PermissionDenied => Some(FORBIDDEN),
        _ => None,
    }
}

/// Logs the error of a call's hook, whose text is not for the caller.
fn report(share: &Share, error: &HookError) -> Denial {
    let Some(denial) = refusal_of(error) else {
        share.log("the hook `authenticate` has failed: ", error);
        return HOOK_FAILED;
    };
    tracing::debug!(peer = %share.link.peer_addr(), "the call has no user: {error}");
    denial
}

fn count_denial(share: &Share, route: &MethodRoute, denial: Denial) -> Denial {
    share.log("call refused by the login: ", format_args!("`{}`: {}", route.name, denial.reason));
    route.refused.fetch_add(1, Ordering::Relaxed);
    if denial.status != HOOK_FAILED.status {
        share.accounts.refusals.count(Refusal::PermissionDenied);
    }
    denial
}

const NO_USER: Denial = Denial { status: Status::Unauthenticated, reason: "the method requires a login" };
const OTHER_USER: Denial = Denial { status: Status::Unauthenticated, reason: "another user has started the stream" };
const FORBIDDEN: Denial = Denial { status: Status::PermissionDenied, reason: "this caller may not log in" };
const UNTRUSTED: Denial =
    Denial { status: Status::PermissionDenied, reason: "only the `trusted_directors` may call for a user" };
const HOOK_FAILED: Denial = Denial { status: Status::Overloaded, reason: "the login could not be checked" };
