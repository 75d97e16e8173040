//! Lets a gateway follow the settings and the shutdown of a server in the same process.

use std::{sync::Arc, time::Duration};

use crate::{
    Channel, RpcError, ServerConfig,
    call::{self, Raw, UnaryCall, Unfinished, UnfinishedGuard, debug_fields, method_id},
    dispatch::PERMIT_REFLECTION,
    reflection::ServiceDescription,
    server::ServerShared,
    sys::random,
};

/// The server of a `ServerChannel`, as a gateway sees it.
pub struct LocalServer(Arc<ServerShared>);

debug_fields!(LocalServer {});

impl LocalServer {
    /// Returns `None` for other channels.
    pub fn of(channel: &impl Channel) -> Option<Self> {
        channel.properties().server.clone()?.downcast().ok().map(Self)
    }

    /// Returns whether the server is not draining, and passes its readiness checks.
    pub fn is_ready(&self) -> bool {
        self.0.readiness().is_ok()
    }

    /// Returns whether the server refuses clients without an identity.
    pub fn requires_identity(&self) -> bool {
        !self.0.config.settings().admits_without_tls(None)
    }

    /// Returns whether the server needs the head of each request.
    pub fn requires_login(&self) -> bool {
        self.0.host.login_policy.is_some()
    }

    /// Asks a server that requires a login whether the caller on `channel` may read its descriptions.
    pub async fn permit_reflection(channel: &impl Channel) -> Result<(), RpcError> {
        let call = UnaryCall::raw(PERMIT_REFLECTION, channel.properties().default_timeout(), false);
        channel.unary(&call, &mut Raw(Default::default())).await?.into_result().map(drop)
    }

    /// Returns whether the server must not be reachable from other machines.
    pub fn is_for_development(&self) -> bool {
        self.0.config.settings().is_for_development
    }

    /// Returns the timeout of the channel to which the server forwards the method `name`.
    pub fn timeout_of_workers(&self, name: &str) -> Option<Duration> {
        Some(self.0.host.router.route(method_id(name))?.workers.as_ref()?.default_timeout)
    }

    /// Returns the maximum duration of a unary call.
    pub fn timeout_max(&self) -> Duration {
        self.0.config.settings().limits.timeout_max(Duration::ZERO)
    }

    /// Returns the age at which the client of a new connection should replace it.
    pub fn replacement_age(&self) -> Option<Duration> {
        self.0.config.settings().connection.replacement_age(random())
    }

    /// Returns the descriptions of the server's services.
    pub fn descriptions(&self) -> impl Iterator<Item = &ServiceDescription> {
        self.0.host.registry.descriptions()
    }

    /// Fails if the gateway `name`, whose listener has the settings `tls`, would bypass the hook `on_upgrade`.
    pub fn add_entrance(&self, name: &'static str, tls: Option<&ServerConfig>) -> Result<(), RpcError> {
        if tls.is_some_and(|tls| tls.settings().requires_certificates()) { Ok(()) } else { self.0.add_entrance(name) }
    }

    /// Registers a gateway, for which a shutdown of the server waits.
    pub fn attach(self) -> Attached {
        let _counted = self.0.life().begin(Unfinished::Gateway);
        Attached { _counted, server: self.0 }
    }
}

/// A guard that counts a gateway of a server.
pub struct Attached {
    _counted: UnfinishedGuard,
    server: Arc<ServerShared>,
}

impl Attached {
    /// Waits until the server drains.
    pub async fn draining(&self) {
        self.server.life().draining().await;
    }

    /// Waits until a server that drains begins its shutdown.
    pub async fn shutting_down(&self) {
        let is_shutting_down = |phase: &_| *phase != call::ServerPhase::Draining { until: None };
        let _ = self.server.life().watch().wait_for(is_shutting_down).await;
    }

    /// Waits until the server has stopped.
    pub async fn stopped(&self) {
        self.server.life().stopped().await;
    }
}
