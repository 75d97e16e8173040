//! Lets a gateway follow the settings and the shutdown of a server in the same process.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use tokio::task::JoinSet;

use super::Drain;
use crate::{
    Channel, RpcError,
    call::{Raw, UnaryCall},
    channel::{LocalServer, ServerState},
    lifecycle,
    login::PERMIT_REFLECTION,
    reflection::ServiceDescription,
};

impl LocalServer {
    /// Returns `None` for other channels.
    pub fn of(channel: &impl Channel) -> Option<Self> {
        channel.local_server()
    }

    /// Returns whether the server is not draining, and passes its readiness checks.
    pub fn is_ready(&self) -> bool {
        self.0.is_ready()
    }

    /// Returns whether the server refuses clients without an identity.
    pub fn requires_identity(&self) -> bool {
        !self.0.config().settings().admits_without_tls(None)
    }

    /// Returns whether the server needs [the head of each request](Channel::for_request).
    pub fn requires_login(&self) -> bool {
        self.0.requires_login()
    }

    /// Asks a server that requires a login whether the caller on `channel` may read its descriptions.
    pub async fn permit_reflection(channel: &impl Channel) -> Result<(), RpcError> {
        let call = UnaryCall::raw(PERMIT_REFLECTION, channel.default_timeout(), false);
        channel.unary(&call, Raw(Default::default())).await?.into_result().map(drop)
    }

    /// Returns whether the server must not be reachable from other machines.
    pub fn is_for_development(&self) -> bool {
        self.0.config().settings().is_for_development
    }

    /// Returns the timeout of the channel to which the server forwards the method `name`.
    pub fn timeout_of_workers(&self, name: &str) -> Option<Duration> {
        self.0.timeout_of_workers(crate::call::method_id(name))
    }

    /// Returns the maximum duration of a unary call.
    pub fn timeout_max(&self) -> Duration {
        self.0.config().settings().limits.timeout_max
    }

    pub(super) fn descriptions(&self) -> impl Iterator<Item = &ServiceDescription> {
        self.0.registry().descriptions()
    }

    /// Makes a gateway shut down with the server, which waits for it. Dropping the returned task undoes this.
    pub fn attach(self, name: &'static str, drain: Drain) -> JoinSet<()> {
        self.0.add_entrance(name);
        let attached = Attached::new(self.0);
        let mut task = JoinSet::new();
        task.spawn(async move {
            let life = attached.0.lifecycle();
            life.draining().await;
            drain.start();
            let is_shutting_down = |phase: &_| *phase != lifecycle::Phase::Draining { until: None };
            let _ = life.watch().wait_for(is_shutting_down).await;
            drain.shutdown_until(life.stopped()).await;
            drop(attached);
        });
        task
    }
}

/// A guard that counts a gateway of a server.
struct Attached(Arc<dyn ServerState>);

impl Attached {
    fn new(server: Arc<dyn ServerState>) -> Self {
        server.gateways().fetch_add(1, Ordering::SeqCst);
        Self(server)
    }
}

impl Drop for Attached {
    fn drop(&mut self) {
        self.0.gateways().fetch_sub(1, Ordering::SeqCst);
        self.0.lifecycle().notify_ended();
    }
}
