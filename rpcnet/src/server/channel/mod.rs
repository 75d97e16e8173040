//! A channel into a running server.

use std::sync::{Arc, Once, Weak};

use arc_swap::ArcSwapOption;
use parking_lot::Mutex;

use super::{Server, ServerShared};
use crate::{
    RemoteCaller, RpcError, User,
    call::{AnyRequest, Extensions, NO_ADDR, Response, StreamingCall, UnaryCall, debug_fields},
    channel::{Availability, Behalf, Channel, Halves, Pending, Properties, RawChannel},
    dispatch::{Additions, Evidence, LocalSession},
    limits::Refusal,
    sys::{RepeatableMap, spawn_on},
    wire::Outlook,
};

/// A channel into a running [`Server`] of the same process, without a network. [`Server::channel`] creates it.
///
/// Its calls pass the server's interceptors, limits and slots, and [`Server::shutdown`] waits for them. They are
/// accepted until the server has stopped. The calls of a typed client have no address and no identity, so methods with
/// `allow` refuse them. The gateways for gRPC and HTTP pass on the [`RemoteCaller`] of each request.
///
/// Its calls have no connection, so [`Context::connection_data`](crate::Context::connection_data) returns `None`.
#[derive(Clone)]
pub struct ServerChannel {
    shared: Arc<ServerShared>,
    properties: Arc<Properties>,
    /// `None` for the calls of this program.
    caller: Option<RemoteCaller>,
    additions: Additions,
    /// Opened by the first call, and again after an eviction.
    session: Arc<ArcSwapOption<LocalSession>>,
}

impl Server {
    /// Returns a channel to the services of this server, for a gateway or a typed client. It does not keep the server
    /// running. The default timeout of its calls is 30 s.
    pub fn channel(&self) -> ServerChannel {
        let shared = Arc::clone(&self.shared);
        let mut properties = Properties::new(shared.host.accounts.limits.of_responses());
        properties.server = Some(Arc::clone(&shared) as _);
        ServerChannel {
            shared,
            properties: Arc::new(properties),
            caller: None,
            additions: Additions::default(),
            session: Arc::default(),
        }
    }
}

impl ServerChannel {
    /// Makes the calls of this channel as `user`, without asking the [hook](crate::ServerBuilder::authenticate).
    ///
    /// This has no effect on a server that requires no login, or on the clients of a gateway.
    #[must_use]
    pub fn with_user(self, user: User) -> Self {
        Self { additions: Additions { evidence: Some(Evidence::User(user)), ..self.additions }, ..self }
    }

    /// Returns the channel for one client of a gateway.
    #[doc(hidden)]
    #[must_use]
    pub fn for_caller(&self, caller: &RemoteCaller) -> Self {
        Self { caller: Some(caller.clone()), additions: Additions::default(), session: Arc::default(), ..self.clone() }
    }

    fn session(&self) -> Result<Arc<LocalSession>, RpcError> {
        if let Some(session) = self.session.load_full().filter(|session| !session.is_evicted()) {
            return Ok(session);
        }
        self.check_identity()?;
        let session = LocalSessions::open(&self.shared, self.caller.clone());
        self.session.store(Some(Arc::clone(&session)));
        Ok(session)
    }

    /// Refuses a remote caller whose own connection the server would refuse.
    fn check_identity(&self) -> Result<(), RpcError> {
        let Some(caller) = &self.caller else { return Ok(()) };
        if self.shared.config.settings().admits_without_tls(caller.identity.as_ref()) {
            return Ok(());
        }
        let reason = match caller.identity {
            Some(_) => "the server does not allow the client's identity",
            None => "the server requires a client certificate",
        };
        let accounts = &self.shared.host.accounts;
        accounts.refusals.count(Refusal::PermissionDenied);
        accounts.log(caller.addr.unwrap_or(NO_ADDR), "client of a gateway refused: ", reason);
        Err(RpcError::permission_denied(reason))
    }
}

impl Channel for ServerChannel {
    fn on_behalf(&self, behalf: Behalf<'_>) -> Self {
        let mut additions = self.additions.clone();
        match behalf {
            Behalf::Caller(caller) => return self.for_caller(caller),
            Behalf::Request(request) => additions.evidence = Some(Evidence::Request(Arc::clone(request))),
            Behalf::Extension(value) => additions.extensions = Some(Extensions::of(Arc::clone(value))),
        }
        Self { additions, ..self.clone() }
    }
}

impl RawChannel for ServerChannel {
    fn properties(&self) -> &Properties {
        &self.properties
    }

    fn unary<'a>(&'a self, call: &'a UnaryCall, request: AnyRequest<'a>) -> Pending<'a, Response> {
        Box::pin(async move { self.session()?.unary(call, &self.additions, request).await })
    }

    fn streaming<'a>(&'a self, call: &'a mut StreamingCall, first: Option<&'a [u8]>) -> Pending<'a, Halves> {
        Box::pin(async move { self.session()?.streaming(call, &self.additions, first).await })
    }

    fn availability(&self, _: &StreamingCall) -> Availability {
        if self.shared.life().is_draining() {
            return Availability::Never;
        }
        if self.shared.readiness().is_ok() { Availability::Now } else { Availability::Later }
    }

    fn outlook(&self, method_id: u64, _: u64) -> Outlook {
        if self.shared.life().is_stopped() { Outlook::Stalled } else { self.shared.host.router.outlook(method_id) }
    }
}

debug_fields!(ServerChannel { caller });

/// The sessions of a server's channels. Concurrent calls of one caller share a session, even if a gateway asks for
/// a channel for each of them.
pub(crate) struct LocalSessions {
    /// The key is `None` for the calls of this program.
    by_caller: Mutex<RepeatableMap<Option<RemoteCaller>, Weak<LocalSession>>>,
    stop_task: Once,
}

impl LocalSessions {
    pub(crate) fn new() -> Self {
        Self { by_caller: Mutex::default(), stop_task: Once::new() }
    }

    fn open(server: &Arc<ServerShared>, caller: Option<RemoteCaller>) -> Arc<LocalSession> {
        let Self { by_caller, stop_task } = &server.local_sessions;
        stop_task.call_once(|| {
            let task = cancel_when_stopped(Arc::clone(server));
            spawn_on(&server.host.application, task);
        });
        let mut sessions = by_caller.lock();
        let existing = sessions.get(&caller).and_then(Weak::upgrade);
        if let Some(session) = existing.filter(|session| !session.is_evicted()) {
            return session;
        }
        if sessions.len() == sessions.capacity() {
            sessions.retain(|_, session| session.strong_count() > 0);
        }
        let session = LocalSession::new(&server.host, caller.as_ref());
        sessions.insert(caller, Arc::downgrade(&session));
        session
    }
}

async fn cancel_when_stopped(server: Arc<ServerShared>) {
    server.life().stopped().await;
    let sessions: Vec<_> = server.local_sessions.by_caller.lock().values().filter_map(Weak::upgrade).collect();
    for session in sessions {
        session.stop();
    }
}
