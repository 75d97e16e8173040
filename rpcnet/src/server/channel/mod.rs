//! A channel into a running server.

mod sessions;

use std::{
    sync::{Arc, atomic::AtomicUsize},
    time::Duration,
};

use arc_swap::ArcSwapOption;

pub(super) use sessions::LocalSessions;

use super::{Server, ServerShared};
use crate::{
    RemoteCaller, RpcError, ServerConfig, User,
    call::{Encode, HttpRequest, Response, StreamingCall, UnaryCall, debug_fields},
    channel::{Channel, LocalServer, RequestSink, ResponseReceiver, ServerState, sealed::Sealed},
    dispatch::{Evidence, LocalSession},
    lifecycle::Lifecycle,
    limits::Refusal,
    proto::Outlook,
    reflection::internal::Registry,
    target::NO_ADDR,
};

/// A channel into a running [`Server`] of the same process, without a network. [`Server::channel`] creates it.
///
/// Its calls pass the server's interceptors, limits and slots, and [`Server::shutdown`] waits for them. They are
/// accepted until the server has stopped. The calls of a typed client have no address and no identity, so methods with
/// `allow` refuse them. The gateways for gRPC and HTTP pass on the [`RemoteCaller`] of each request.
#[derive(Clone)]
pub struct ServerChannel {
    shared: Arc<ServerShared>,
    /// `None` for the calls of this program.
    caller: Option<RemoteCaller>,
    evidence: Option<Evidence>,
    /// Opened by the first call, and again after an eviction.
    session: Arc<ArcSwapOption<LocalSession>>,
}

impl Server {
    /// Returns a channel to the services of this server, for a gateway or a typed client. It does not keep the server
    /// running. The default timeout of its calls is 30 s.
    pub fn channel(&self) -> ServerChannel {
        ServerChannel { shared: Arc::clone(&self.shared), caller: None, evidence: None, session: Arc::default() }
    }
}

impl ServerChannel {
    /// Makes the calls of this channel as `user`, without asking the [hook](crate::ServerBuilder::authenticate).
    ///
    /// This has no effect on a server that requires no login, or on the clients of a gateway.
    #[must_use]
    pub fn with_user(self, user: User) -> Self {
        Self { evidence: Some(Evidence::User(user)), ..self }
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

impl Sealed for ServerChannel {}

impl Channel for ServerChannel {
    async fn unary(&self, call: &UnaryCall, request: impl Encode + Send) -> Result<Response, RpcError> {
        self.session()?.unary(call, self.evidence.as_ref(), request).await
    }

    async fn streaming(
        &self,
        call: &mut StreamingCall,
        first: Option<&[u8]>,
    ) -> Result<(RequestSink, ResponseReceiver), RpcError> {
        self.session()?.streaming(call, self.evidence.as_ref(), first).await
    }

    /// A draining server counts as closed, so that its streams do not resume on it.
    fn is_closed(&self) -> bool {
        self.shared.life().is_draining()
    }

    fn is_available(&self, _: &StreamingCall) -> bool {
        self.shared.readiness().is_ok()
    }

    fn outlook(&self, method_id: u64, _: u64) -> Outlook {
        if self.shared.life().is_stopped() { Outlook::Stalled } else { self.shared.host.router.outlook(method_id) }
    }

    fn configured_timeout(&self) -> Option<Duration> {
        None
    }

    fn response_bytes_max(&self) -> usize {
        self.shared.host.accounts.limits.message_bytes_max
    }

    fn for_caller(&self, caller: &RemoteCaller) -> Self {
        Self { shared: Arc::clone(&self.shared), caller: Some(caller.clone()), evidence: None, session: Arc::default() }
    }

    fn for_request(self, request: Arc<HttpRequest>) -> Self {
        Self { evidence: Some(Evidence::Request(request)), ..self }
    }

    fn local_server(&self) -> Option<LocalServer> {
        Some(LocalServer(Arc::clone(&self.shared) as _))
    }
}

debug_fields!(ServerChannel { caller });

impl ServerState for ServerShared {
    fn config(&self) -> &ServerConfig {
        &self.config
    }

    fn registry(&self) -> &Registry {
        &self.host.registry
    }

    fn timeout_of_workers(&self, method_id: u64) -> Option<Duration> {
        Some(self.host.router.route(method_id)?.workers.as_ref()?.default_timeout)
    }

    fn lifecycle(&self) -> &Lifecycle {
        self.life()
    }

    fn is_ready(&self) -> bool {
        self.readiness().is_ok()
    }

    fn requires_login(&self) -> bool {
        self.host.login_policy.is_some()
    }

    fn add_entrance(&self, name: &'static str) {
        self.add_open_entrance(name);
    }

    fn gateways(&self) -> &AtomicUsize {
        &self.gateways
    }
}
