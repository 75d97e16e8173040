//! The health service, through which probes and load balancers ask for a server's version and readiness.
//!
//! [`ServerBuilder::health`](crate::ServerBuilder::health) adds it to a server, and [`HealthClient`] calls it.

use std::{collections::BTreeMap, time::Duration};

use serde::{Deserialize, Serialize};

use crate::call::NotReady;

/// The service `rpcnet.Health`.
#[rpcnet_macros::service(name = "rpcnet.Health", crate = "crate")]
pub trait Health {
    /// Returns the server's version and uptime. This checks whether the server is alive, as a liveness probe does: the
    /// call also succeeds while the server is not [ready](Health::ready).
    #[doc(alias("live", "health"))]
    #[rpc(idempotent, timeout = "5s")]
    async fn server_info(&self) -> Result<ServerInfo, NotRunning>;

    /// Checks whether the server is ready for calls. The error names the failed checks only if the server has
    /// the interceptor `SendErrorTexts`.
    #[rpc(idempotent, timeout = "5s")]
    async fn ready(&self) -> Result<ReadinessReport, NotReady>;
}

/// The version and uptime of a server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ServerInfo {
    /// The version of the program, as passed to [`ServerBuilder::health`](crate::ServerBuilder::health).
    pub version: String,
    /// The time since the server was started.
    pub uptime: Duration,
}

/// The error of [`Health::server_info`] while the server is stopping, or has not started yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("the server is not running")]
#[non_exhaustive]
pub struct NotRunning;

/// The report of a server that is ready to accept calls.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ReadinessReport {
    /// The number of calls in flight. Calls that complete at their first poll are not counted.
    pub calls_in_flight: usize,
    /// The limit for `calls_in_flight`.
    pub max_calls: usize,
    /// Additional values, keyed by name. A member of a cluster reports the number of members as `cluster.members`, and
    /// the number of healthy members that accept new work as `cluster.available`. Add others with
    /// [`Server::add_readiness_value`](crate::Server::add_readiness_value).
    #[serde(default)]
    pub values: BTreeMap<String, u64>,
}
