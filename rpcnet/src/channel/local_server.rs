//! The server behind a channel, if it runs in the same process.

#![cfg_attr(not(feature = "reflection"), expect(dead_code, reason = "only the gateways use it"))]

use std::{
    sync::{Arc, atomic::AtomicUsize},
    time::Duration,
};

use crate::{ServerConfig, call::debug_fields, lifecycle::Lifecycle, reflection::internal::Registry};

/// The server of a `ServerChannel`, as a gateway sees it.
pub struct LocalServer(pub(crate) Arc<dyn ServerState>);

/// The parts of a running server that its gateways follow.
pub(crate) trait ServerState: Send + Sync {
    fn config(&self) -> &ServerConfig;

    fn registry(&self) -> &Registry;

    fn lifecycle(&self) -> &Lifecycle;

    fn is_ready(&self) -> bool;

    fn requires_login(&self) -> bool;

    /// Returns the timeout of the channel to which the server forwards a method.
    fn timeout_of_workers(&self, method_id: u64) -> Option<Duration>;

    /// Records a way to the handlers that does not pass the hook `on_upgrade`.
    fn add_entrance(&self, name: &'static str);

    /// Returns the number of gateways that a shutdown waits for.
    fn gateways(&self) -> &AtomicUsize;
}

debug_fields!(LocalServer {});
