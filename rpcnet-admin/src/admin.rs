//! Starts the admin endpoint, and regularly records metrics for the charts of the dashboard.

use std::{
    env, fmt, io,
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use parking_lot::Mutex;
use rpcnet::ServerMonitor;
use tokio::{
    net::TcpListener,
    task::JoinSet,
    time::{Instant, MissedTickBehavior, interval, sleep},
};

use crate::{Metrics, history::History, http, prometheus};

/// A running HTTP endpoint. Dropping it stops it.
#[must_use = "dropping the endpoint stops it"]
pub struct Admin {
    local_addr: SocketAddr,
    /// The endpoint's background tasks, which are aborted on drop.
    _tasks: JoinSet<()>,
}

/// A builder for [`Admin`]. All settings are optional.
#[must_use = "the endpoint does nothing until it is started"]
pub struct AdminBuilder {
    bind_addr: Option<SocketAddr>,
    state: State,
}

/// The data that the endpoint serves.
#[derive(Default)]
pub(crate) struct State {
    pub(crate) name: String,
    pub(crate) servers: Vec<ServerMonitor>,
    #[cfg(feature = "cluster")]
    pub(crate) cluster: Option<rpcnet_cluster::ClusterMembership>,
    pub(crate) metrics: Option<Metrics>,
    pub(crate) history: Mutex<History>,
    /// The earliest time at which another page may be created, which limits the endpoint's CPU usage. Locked while a
    /// page is created.
    pub(crate) next_page: tokio::sync::Mutex<Option<Instant>>,
    /// Whether only programs on this machine can connect.
    pub(crate) is_local: bool,
}

/// The error returned if an [`Admin`] cannot be started.
#[derive(Debug, thiserror::Error)]
#[error(
    "the admin endpoint cannot listen on {address}: {error}; choose its address with `with_bind_addr`, or else with {ADDR_VARIABLE}"
)]
#[non_exhaustive]
pub struct StartError {
    /// The address that the endpoint cannot listen on.
    pub address: SocketAddr,
    error: io::Error,
}

impl Admin {
    /// Returns a builder.
    pub fn builder() -> AdminBuilder {
        AdminBuilder { bind_addr: None, state: State::default() }
    }

    /// Returns the address that the endpoint listens on.
    pub fn local_addr(&self) -> SocketAddr {
        self.local_addr
    }
}

impl AdminBuilder {
    /// Sets the address to listen on (default: the variable `RPCNET_ADMIN_ADDR`, or else `127.0.0.1:9464`).
    /// Port 0 lets the system choose a port. The variable may also be a port alone, which is then one of 127.0.0.1.
    ///
    /// Anyone who can connect can read everything, so restrict access with a firewall if this is not a loopback
    /// address.
    pub fn with_bind_addr(mut self, address: impl Into<SocketAddr>) -> Self {
        self.bind_addr = Some(address.into());
        self
    }

    /// Sets the name that the dashboard shows, for example the program's name (default: none).
    pub fn with_name(mut self, name: impl Into<String>) -> Self {
        self.state.name = name.into();
        self
    }

    /// Includes a server in the status, the dashboard and `/readyz` (default: none). Pass `server.monitor()`, which
    /// does not keep the server running.
    pub fn with_server(mut self, server: ServerMonitor) -> Self {
        self.state.servers.push(server);
        self
    }

    /// Includes the members of a cluster in the status and the dashboard (default: none). Requires the feature
    /// `cluster`.
    ///
    /// The endpoint keeps `cluster`, so the node continues to run when all other clones of this handle are dropped.
    /// Call [`leave`](rpcnet_cluster::ClusterMembership::leave) to stop the node. A `ClusterServer` calls `leave` when
    /// it stops.
    #[cfg(feature = "cluster")]
    pub fn with_cluster(mut self, cluster: rpcnet_cluster::ClusterMembership) -> Self {
        self.state.cluster = Some(cluster);
        self
    }

    /// Sets the source for `/metrics` and for the charts of the dashboard (default: none).
    pub fn with_metrics(mut self, metrics: Metrics) -> Self {
        self.state.metrics = Some(metrics);
        self
    }

    /// Starts the endpoint on the current tokio runtime.
    ///
    /// If a [server](Self::with_server) hands its port over to a new process, the endpoint stops, so that the new
    /// process can use the same address. This function waits up to two seconds for an address that is in use.
    ///
    /// # Errors
    ///
    /// Returns an error if the address is invalid, or cannot be bound.
    ///
    /// # Panics
    ///
    /// Panics if called outside of a tokio runtime.
    pub async fn start(self) -> Result<Admin, StartError> {
        let Self { bind_addr, mut state } = self;
        let address = bind_addr.map_or_else(
            || parse_addr(env::var_os(ADDR_VARIABLE).unwrap_or_default().to_string_lossy().as_ref()),
            Ok,
        )?;
        state.is_local = address.ip().is_loopback();
        let failed = |error| StartError { address, error };
        let listener = bind(address).await.map_err(failed)?;
        let local_addr = listener.local_addr().map_err(failed)?;
        let state = Arc::new(state);
        let mut tasks = JoinSet::new();
        tasks.spawn(record(Arc::clone(&state)));
        tasks.spawn(async move {
            tokio::select! {
                () = http::serve(listener, Arc::clone(&state)) => {}
                () = port_handed_over(&state.servers) => {}
            }
        });
        Ok(Admin { local_addr, _tasks: tasks })
    }
}

impl State {
    /// Records the current state of the servers and the cluster as metrics, and returns all metrics.
    pub(crate) fn render_metrics(&self) -> Option<String> {
        let metrics = self.metrics.as_ref()?;
        self.servers.iter().for_each(ServerMonitor::record_metrics);
        #[cfg(feature = "cluster")]
        if let Some(cluster) = &self.cluster {
            cluster.record_metrics();
        }
        Some(metrics.render())
    }
}

/// Parses the value of [`ADDR_VARIABLE`]. A port alone is one of loopback.
fn parse_addr(text: &str) -> Result<SocketAddr, StartError> {
    let text = text.trim().trim_matches(['"', '\'']);
    if text.is_empty() {
        return Ok(DEFAULT_ADDR);
    }
    let local =
        text.strip_prefix("localhost:").unwrap_or(text).parse().map(|port| SocketAddr::new(DEFAULT_ADDR.ip(), port));
    local.or_else(|_| text.parse()).map_err(|_| {
        let message = format!("{ADDR_VARIABLE} is {text:?}, which is no port and no address such as 0.0.0.0:9464");
        StartError { address: DEFAULT_ADDR, error: io::Error::new(io::ErrorKind::InvalidInput, message) }
    })
}

/// Binds the address. Waits a while if it is in use, because the previous process may just have handed over its port.
async fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    let start = Instant::now();
    loop {
        match rpcnet::__internal::sockets::listen_tcp(address) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse && start.elapsed() < BIND_TIMEOUT => {
                sleep(HANDOVER_CHECK_INTERVAL).await;
            }
            bound => return bound,
        }
    }
}

/// Waits until one of the servers has handed its port over to a new process.
async fn port_handed_over(servers: &[ServerMonitor]) {
    while !servers.iter().any(ServerMonitor::is_port_handed_over) {
        sleep(HANDOVER_CHECK_INTERVAL).await;
    }
}

/// Reads the metrics at regular intervals, for the charts.
async fn record(state: Arc<State>) {
    let mut ticks = interval(INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut last = Instant::now();
    loop {
        ticks.tick().await;
        let now = Instant::now();
        let Some(text) = state.render_metrics() else { return };
        let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
        let now_ms = u64::try_from(now_ms).unwrap_or_default();
        state.history.lock().push(now_ms, now - last, prometheus::calls(&text));
        last = now;
    }
}

impl fmt::Debug for Admin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Admin").field("local_addr", &self.local_addr).finish_non_exhaustive()
    }
}

impl fmt::Debug for AdminBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AdminBuilder").field("bind_addr", &self.bind_addr).finish_non_exhaustive()
    }
}

/// The default address, with the port that OpenTelemetry uses for Prometheus.
const DEFAULT_ADDR: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 9464);

const ADDR_VARIABLE: &str = "RPCNET_ADMIN_ADDR";

const INTERVAL: Duration = Duration::from_secs(2);

const BIND_TIMEOUT: Duration = Duration::from_secs(2);

const HANDOVER_CHECK_INTERVAL: Duration = Duration::from_millis(100);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variable_has_a_port_or_an_address() {
        let parsed = |text| parse_addr(text).map(|address| address.to_string()).map_err(|error| error.to_string());
        for text in ["9465", " 9465\r", "localhost:9465", "\"127.0.0.1:9465\""] {
            assert_eq!(parsed(text).as_deref(), Ok("127.0.0.1:9465"));
        }
        assert_eq!(parsed("[::]:9464").as_deref(), Ok("[::]:9464"));
        assert_eq!(parsed("").as_deref(), Ok("127.0.0.1:9464"));
        assert!(parsed("http://host").is_err_and(|error| error.contains("RPCNET_ADMIN_ADDR is \"http://host\"")));
    }
}
