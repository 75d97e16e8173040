//! Makes one attempt to connect with the system's sockets.

use std::{fmt::Write as _, net::SocketAddr, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

#[cfg(feature = "tcp")]
use super::fallback;
use super::{Answers, AttemptAnswers, Attempts, Order, happy_eyeballs::connect_to_first, no_response, start_session};
use crate::{
    ClientConfig, ErrorKind, Executed, RpcError, Target,
    carrier::{self, Connected, ServerCertificate, reachable},
    client::{Established, certificates::watch_certificates},
    session::{CallingSettings, Connection, Direction, LoadReports},
};

/// The attempts of a [`Client`](crate::Client).
pub(in crate::client) const ATTEMPTS: Attempts = Attempts::Many;

/// How long the system may hold back an attempt.
pub(in crate::client) const OPEN_DELAY_MAX: Duration = Duration::ZERO;

/// Connects to the first address of `target` that responds.
pub(in crate::client) async fn connect(
    target: &Target,
    config: &ClientConfig,
    load_reports: &LoadReports,
    order: Order,
    answers: &Answers,
) -> Result<Established, RpcError> {
    let limit = config.settings().connect_timeout;
    let started = Instant::now();
    let attempt = ConnectAttempt { target, config, load_reports, order, answers, race: Mutex::default() };
    let mut failures = Vec::new();
    let connected = timeout(limit, attempt.connect_to_any(&mut failures)).await;
    let is_silent = connected.is_err() && failures.is_empty();
    let connected = connected.unwrap_or_else(|_| Err(all_failed(target, &failures, Some(&no_response(target, limit)))));
    let connection = connected.map_err(|error| {
        let RaceFailures { quic, tcp } = attempt.race.into_inner();
        let (is_silent, error) = match quic.filter(|_| is_silent) {
            Some(refused) => (false, refused.at(target)),
            None => (is_silent, error),
        };
        #[cfg(feature = "websocket")]
        let error = match config.proxy_for(target.route()).filter(|_| is_silent) {
            Some(proxy) => error.followed_by(format_args!(", and that the {proxy} answers")),
            None => error,
        };
        let error = match tcp {
            Some(tcp) if is_silent && tcp.kind() == ErrorKind::Tls => tcp.at(format_args!("{error}; over TCP")),
            Some(tcp) => error.followed_by(format_args!("; over TCP: {tcp}")),
            None => error,
        };
        error.with_executed(Executed::No)
    })?;
    Ok(Established { connection, handshake: started.elapsed() })
}

/// An attempt to connect to a target.
struct ConnectAttempt<'a> {
    target: &'a Target,
    config: &'a ClientConfig,
    load_reports: &'a LoadReports,
    #[cfg_attr(not(feature = "tcp"), expect(dead_code, reason = "QUIC is the only carrier"))]
    order: Order,
    answers: &'a Answers,
    race: Mutex<RaceFailures>,
}

/// The latest errors in a race between QUIC and TCP.
#[derive(Default)]
pub(super) struct RaceFailures {
    pub(super) quic: Option<RpcError>,
    /// This is not set if the error only says that nothing listens on the port.
    pub(super) tcp: Option<RpcError>,
}

impl ConnectAttempt<'_> {
    async fn connect_to_any(&self, failures: &mut Failures) -> Result<Arc<Connection>, RpcError> {
        let Self { target, config, .. } = *self;
        let mut addrs = resolve(target, config).await?;
        if !target.is_local() {
            addrs.iter().try_for_each(|addr| config.check_target(*addr))?;
            addrs = reachable(config.settings().transport.bind_addr, addrs).map_err(|error| error.at(target))?;
        }
        let connected = connect_to_first(&addrs, |addr| self.connect_to(addr), failures).await;
        connected.ok_or_else(|| all_failed(target, failures, None))
    }

    async fn connect_to(&self, addr: SocketAddr) -> Result<Arc<Connection>, RpcError> {
        let config = self.config;
        let settings = self.config.settings();
        let name = &settings.transport.server_name.clone().unwrap_or_else(|| self.target.server_name());
        settings.transport.certificates.check().await;
        let answers = &AttemptAnswers::new(self.answers, addr, settings.connect_timeout);
        let quic = || async {
            self.open(answers.dial(|| carrier::connect_quic(addr, name, config)).await?, name, answers).await
        };
        #[cfg(feature = "tcp")]
        {
            let route = self.target.route();
            let dial = || crate::carrier::connect_stream(route, addr, name, config);
            let stream = async { self.open(answers.dial(dial).await?, name, answers).await };
            if *route != crate::config::TargetRoute::Any {
                return stream.await;
            } else if settings.transport.has_tcp_fallback && !settings.connection.is_simulated() {
                let connected = fallback::race(self.order, quic, stream, &self.race).await;
                return connected.inspect(|first| self.log_fallback(first));
            }
        }
        quic().await
    }

    /// Starts the session on a new connection.
    async fn open(
        &self,
        (carrier, acceptor): Connected,
        server_name: &str,
        answers: &AttemptAnswers<'_>,
    ) -> Result<Arc<Connection>, RpcError> {
        let settings = self.config.settings();
        let chain = carrier.take_certificates();
        let direction = match settings.connection.is_duplex {
            true => Direction::Offered(
                self.target.server_identity().or_else(|| ServerCertificate::identity(settings, &chain)),
            ),
            false => Direction::Forward,
        };
        let watch = |permits| watch_certificates(settings, server_name, chain, permits);
        let calling = CallingSettings::of_client(settings, direction);
        start_session((carrier, acceptor), calling, self.load_reports, answers, watch).await
    }

    #[cfg(feature = "tcp")]
    fn log_fallback(&self, connection: &Connection) {
        static LOG: crate::sys::LogLimit = crate::sys::LogLimit::new();
        let target = self.target;
        let carrier = connection.carrier();
        if carrier != crate::Carrier::Quic
            && let Some(suppressed) = LOG.next_line_at(tracing::Level::INFO, "connected over TCP")
        {
            tracing::info!(%target, %carrier, suppressed, "connected over TCP: QUIC did not get through in time");
        }
    }
}

impl Target {
    /// Returns a target for each address of the host name, or this target if it has no name that the client resolves.
    #[doc(hidden)]
    pub async fn each_address(&self, config: &ClientConfig) -> Result<Vec<Self>, RpcError> {
        #[cfg(feature = "websocket")]
        if config.proxy_for(self.route()).is_some() {
            return Ok(vec![self.clone()]);
        }
        if self.is_local() || self.socket_addr().is_some() {
            return Ok(vec![self.clone()]);
        }
        Ok(resolve(self, config).await?.into_iter().map(|addr| self.resolved_to(addr)).collect())
    }
}

async fn resolve(target: &Target, config: &ClientConfig) -> Result<Vec<SocketAddr>, RpcError> {
    #[cfg(feature = "simulation")]
    if config.settings().connection.simulated_network {
        return target.resolve_simulated().await;
    }
    #[cfg(feature = "websocket")]
    if let Some(proxy) = config.proxy_for(target.route()) {
        return proxy.target.resolve().await.map_err(|error| error.at(proxy).at(target));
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
    let error = RpcError::new(first.kind(), Executed::No, message).with_io_kind(first.io_kind());
    if pending.is_none() && first.is_refusal() { error.by_refusal() } else { error }
}

/// The addresses that could not be reached, each with its error.
pub(super) type Failures = Vec<(SocketAddr, RpcError)>;
