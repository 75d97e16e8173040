//! Connects to a server.

mod happy_eyeballs;
mod hedged;

use std::{fmt::Write as _, net::SocketAddr, sync::Arc, time::Duration};

use tokio::time::{Instant, timeout};

use super::certificates::watch_certificates;
use crate::{
    ClientConfig, ErrorKind, Executed, RpcError, Target,
    carrier::quic::{self, reachable},
    session::calling::{Connection, LoadListener, LoadReports},
};
use happy_eyeballs::connect_to_first;
pub(super) use hedged::{ATTEMPT_INTERVAL, connect_hedged};

impl Connection {
    /// Connects to `target`. `listener` receives reports about the server's load.
    ///
    /// To reconnect to a server that may be restarting, pass the duration of the last handshake as `handshake`. A
    /// second attempt then follows the first one, whose packet may have reached the old process. The duration of the
    /// new handshake is returned with the connection.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`Client::connect`](crate::Client::connect).
    pub async fn connect(
        target: &Target,
        config: &ClientConfig,
        listener: Arc<dyn LoadListener>,
        handshake: Option<Duration>,
    ) -> Result<(Arc<Self>, Duration), RpcError> {
        let load_reports = LoadReports::new(listener);
        match handshake {
            Some(handshake) => connect_hedged(target, config, &load_reports, handshake, 2).await,
            None => connect(target, config, &load_reports).await,
        }
    }
}

/// Connects to the first address of `target` that responds. Returns the connection, and the total duration, including
/// name resolution.
pub(super) async fn connect(
    target: &Target,
    config: &ClientConfig,
    load_reports: &LoadReports,
) -> Result<(Arc<Connection>, Duration), RpcError> {
    let (limit, started) = (config.settings().connect_timeout, Instant::now());
    let mut failures = Vec::new();
    let connected = match timeout(limit, connect_to_any(target, config, load_reports, &mut failures)).await {
        Ok(connected) => connected,
        Err(_) => Err(all_failed(target, &failures, Some(&no_response(limit)))),
    };
    let connection = connected.map_err(|error| error.with_executed(Executed::No))?;
    Ok((connection, started.elapsed()))
}

/// Returns the error of attempts that have timed out.
pub(super) fn timed_out(target: &Target, limit: Duration) -> RpcError {
    all_failed(target, &[], Some(&no_response(limit)))
}

fn no_response(limit: Duration) -> String {
    format!("no response within {limit:?}: check that an rpcnet server listens there and that firewalls allow UDP")
}

async fn connect_to_any(
    target: &Target,
    config: &ClientConfig,
    load_reports: &LoadReports,
    failures: &mut Failures,
) -> Result<Arc<Connection>, RpcError> {
    let addrs = resolve(target, config).await?;
    for addr in &addrs {
        config.check_target(*addr)?;
    }
    let addrs = reachable(config.settings().bind_addr, addrs).map_err(|error| error.at(target))?;
    let connected = connect_to_first(&addrs, |addr| connect_to(addr, target, config, load_reports), failures).await;
    connected.ok_or_else(|| all_failed(target, failures, None))
}

async fn connect_to(
    addr: SocketAddr,
    target: &Target,
    config: &ClientConfig,
    load_reports: &LoadReports,
) -> Result<Arc<Connection>, RpcError> {
    let settings = config.settings();
    let server_name = settings.server_name.clone().unwrap_or_else(|| target.server_name());
    settings.certificates.check().await;
    let (carrier, acceptor) = quic::connect(addr, &server_name, config).await?;
    let watch = |permits| watch_certificates(settings, &server_name, carrier.take_certificates(), permits);
    tokio::select! {
        opened = Connection::open((Arc::clone(&carrier), acceptor), settings, load_reports, watch) => opened.map_err(|error| {
            // A truncated stream counts as a refusal, because a server that is shutting down drops its streams before
            // it closes the connection.
            if error.kind() == ErrorKind::Truncated { error.by_refusal() } else { error }
        }),
        error = carrier.peer_gone() => Err(error),
    }
}

async fn resolve(target: &Target, config: &ClientConfig) -> Result<Vec<SocketAddr>, RpcError> {
    #[cfg(feature = "simulation")]
    if config.settings().connection.simulated_network {
        return target.resolve_simulated().await;
    }
    let _ = config;
    target.resolve().await
}

/// Returns the error for a target that has no reachable address. `pending` describes addresses that have not responded
/// yet.
fn all_failed(target: &Target, failures: &[(SocketAddr, RpcError)], pending: Option<&str>) -> RpcError {
    // The kind is taken from the most informative error: an error from a server, otherwise an error from a host on
    // which no server is running, otherwise an error for an address that this machine can't reach.
    let rank = |error: &RpcError| (error.kind() == ErrorKind::Io, error.is_refusal());
    let Some((_, first)) = failures.iter().min_by_key(|(_, error)| rank(error)) else {
        let reason = pending.unwrap_or("the name has no address");
        return RpcError::new(ErrorKind::Connection, Executed::No, format!("{target}: {reason}"));
    };
    if failures.len() == 1 && pending.is_none() {
        return first.clone().at(target);
    }
    let mut message = format!("no address of {target} is reachable");
    for (addr, error) in failures {
        // Writing to a string can't fail.
        let _ = write!(message, "; {addr}: {error}");
    }
    if let Some(pending) = pending {
        let _ = write!(message, "; other addresses: {pending}");
    }
    let error = RpcError::new(first.kind(), Executed::No, message);
    if pending.is_none() && first.is_refusal() { error.by_refusal() } else { error }
}

/// The addresses that could not be reached, each with its error.
type Failures = Vec<(SocketAddr, RpcError)>;
