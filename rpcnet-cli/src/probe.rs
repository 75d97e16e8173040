//! `rpcnet probe`, which checks a server through its health service.

use std::{collections::BTreeMap, error::Error, fmt};

use rpcnet::{
    CallError, ErrorKind,
    health::{HealthClient, ReadinessReport},
    monitoring::NotReady,
};
use serde::Serialize;

use crate::{
    connection::{self, ConnectionArgs},
    output::cell,
};

/// Check whether a server is alive or ready, for orchestrators
///
/// Exits with 0 if it is, and with 1 otherwise. The server needs the health service, which `ServerBuilder::health`
/// adds.
///
/// A busy or rate-limited server counts as alive. If one of your own readiness checks fails, the reason is in the
/// server's log and on its admin endpoint. The probe prints that reason only if the server has the interceptor
/// `SendErrorTexts`.
#[derive(Debug, clap::Args)]
pub(crate) struct Probe {
    #[command(flatten)]
    connection: ConnectionArgs,

    /// Check whether the server is ready for calls, instead of only whether it is alive
    #[arg(long)]
    ready: bool,
}

/// The result of a probe.
#[derive(Debug, PartialEq, Serialize)]
#[serde(tag = "status", rename_all = "snake_case")]
pub(crate) enum Status {
    Alive {
        version: String,
        uptime_seconds: f64,
    },
    /// The server is alive, but has no room for this command.
    Full,
    Ready {
        calls_in_flight: usize,
        max_calls: usize,
        values: BTreeMap<String, u64>,
    },
    NotReady {
        reasons: Vec<Reason>,
    },
}

/// The reason why a component is not ready.
#[derive(Debug, PartialEq, Serialize)]
pub(crate) struct Reason {
    component: String,
    reason: String,
}

impl Probe {
    pub(crate) async fn run(self) -> Result<Status, Box<dyn Error>> {
        let connection = match self.connection.connect().await {
            // Only a running server refuses connections. If an orchestrator stopped it, its clients would overload the
            // others.
            Err(error) if !self.ready && error.to_string().contains("at its limit of connections") => {
                return Ok(Status::Full);
            }
            connected => connected?,
        };
        let timeout = connection.timeout();
        let health = HealthClient::new(connection.client).with_timeout(timeout).with_metadata(connection.metadata);
        if !self.ready {
            return match health.server_info().await {
                Ok(server) => {
                    Ok(Status::Alive { version: server.version, uptime_seconds: server.uptime.as_secs_f64() })
                }
                Err(CallError::Rpc(error))
                    if matches!(error.kind(), ErrorKind::Overloaded | ErrorKind::ResourceExhausted) =>
                {
                    Ok(Status::Full)
                }
                Err(error) => Err(explain(error)),
            };
        }
        match health.ready().await {
            Ok(ReadinessReport { calls_in_flight, max_calls, values, .. }) => {
                Ok(Status::Ready { calls_in_flight, max_calls, values })
            }
            Err(CallError::Application(NotReady { reasons, .. })) => {
                let reasons = reasons.into_iter().map(|(component, reason)| Reason { component, reason });
                Ok(Status::NotReady { reasons: reasons.collect() })
            }
            Err(error) => Err(explain(error)),
        }
    }
}

fn explain<E: fmt::Debug + 'static>(error: CallError<E>) -> Box<dyn Error> {
    connection::explain(error, "the server has no health service: add it with `ServerBuilder::health`")
}

impl Status {
    pub(crate) fn is_healthy(&self) -> bool {
        !matches!(self, Self::NotReady { .. })
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Alive { version, uptime_seconds } => {
                write!(f, "alive: version {}, up for {uptime_seconds:.0}s", cell(version))
            }
            Self::Full => f.write_str("alive, but at its limit of connections or calls"),
            Self::Ready { calls_in_flight, max_calls, values } => {
                write!(f, "ready: {calls_in_flight} of {max_calls} calls in flight")?;
                values.iter().try_for_each(|(name, value)| write!(f, ", {} = {value}", cell(name)))
            }
            Self::NotReady { reasons } => {
                f.write_str("not ready")?;
                reasons
                    .iter()
                    .try_for_each(|reason| write!(f, "\n  {}: {}", cell(&reason.component), cell(&reason.reason)))
            }
        }
    }
}
