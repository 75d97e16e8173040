//! The connection to one worker, and the task that keeps it connected.

use std::{future::pending, ops::Deref, sync::Arc, time::Duration};

use rpcnet::{
    __internal::{
        connection::{
            Answers, Attempts, Change, Connection, Established, HedgePermits, History, LoadListener, Owner, State,
            StateMachine, keep_connected,
        },
        timing::{LogLimit, Pause},
    },
    ClientConfig, ErrorKind, Executed, RpcError, Target,
};
use tokio::{
    sync::{Notify, mpsc},
    time::{Instant, sleep_until, timeout},
};

use super::{first_attempts::FirstAttempts, missing_methods::MissingMethods, shared::Clock};
use crate::{
    NodeId,
    balance::{WorkerInfo, WorkerStats},
    change_log::log_change,
    dial_in::Lent,
    membership::NodeIdHash,
};

/// The server at the other end of a connection: one run of a worker's process at one address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Endpoint {
    pub(super) id: NodeId,
    node: Option<NodeIdHash>,
    generation: u64,
    target: Target,
    lent: Option<Lent>,
}

/// A change of a connection's state.
#[derive(Debug)]
pub(super) struct ConnectionEvent {
    pub(super) worker: NodeId,
    /// The id of the connection, which distinguishes it from a replaced connection whose events may still be queued.
    pub(super) connection_id: u64,
    pub(super) state: ConnectionState,
}

/// The state of a connection.
#[derive(Clone)]
pub(super) enum ConnectionState {
    /// There is no connection, because no filter needs the worker yet.
    Idle,
    /// The first attempt to connect is in progress, or the first one after the connection was lost. Calls wait for it
    /// if no other worker is available.
    Connecting,
    Connected(WorkerConnection),
    /// The worker does not answer. Calls wait for it if no other worker is available.
    Silent(WorkerConnection),
    /// The last attempt to connect failed. Further attempts will follow.
    Unreachable(RpcError),
}

impl ConnectionState {
    /// Returns the connection, even if it is silent.
    pub(super) fn connection(&self) -> Option<&WorkerConnection> {
        match self {
            Self::Connected(connection) | Self::Silent(connection) => Some(connection),
            Self::Idle | Self::Connecting | Self::Unreachable(_) => None,
        }
    }
}

/// A connection to one run of a worker's process.
#[derive(Clone)]
pub(super) struct WorkerConnection {
    connection: Arc<Connection>,
    /// The methods that the worker's process has rejected as unknown.
    pub(super) missing: Arc<MissingMethods>,
}

impl Deref for WorkerConnection {
    type Target = Arc<Connection>;

    fn deref(&self) -> &Arc<Connection> {
        &self.connection
    }
}

/// Keeps the client connected to one server, and reports each change of the connection's state.
pub(super) struct Connector {
    pub(super) endpoint: Endpoint,
    pub(super) connection_id: u64,
    pub(super) config: ClientConfig,
    /// The timeout of the cluster client, which applies in addition to that of `config`.
    pub(super) connect_timeout: Option<Duration>,
    pub(super) listener: Arc<WorkerListener>,
    pub(super) events: mpsc::Sender<ConnectionEvent>,
    /// Notified when the server is reported to be back, so that the current backoff is skipped.
    pub(super) retry_now: Arc<Notify>,
    pub(super) first_attempts: FirstAttempts,
    pub(super) hedge_permits: HedgePermits,
    /// The methods that the worker has rejected on the current connection.
    pub(super) missing: Arc<MissingMethods>,
}

/// Updates the worker's statistics from its responses.
pub(super) struct WorkerListener {
    pub(super) stats: Arc<WorkerStats>,
    pub(super) clock: Clock,
}

impl LoadListener for WorkerListener {
    fn on_responses(&self, at: Instant) {
        self.stats.on_answers(self.clock.time(at));
    }

    fn on_load(&self, at: Instant, others: u32) {
        self.stats.on_load(self.clock.time(at), others);
    }
}

impl Endpoint {
    pub(super) fn of(info: &WorkerInfo) -> Self {
        let target = info.target();
        let lent = info.lent.clone();
        Self { id: info.id.clone(), node: info.node, generation: info.generation, target, lent }
    }

    /// Returns whether the client opens the connections to the worker, and so may close them.
    pub(super) fn owns_connections(&self) -> bool {
        self.lent.is_none()
    }

    /// Rejects a server that identifies itself as a different node. In that case, the other node has taken over the
    /// worker's address.
    fn check(&self, found: Option<u64>) -> Result<(), RpcError> {
        match (self.node, found) {
            (Some(NodeIdHash(wanted)), Some(found)) if wanted != found => {
                Err(super::wrong_node(&self.id, &self.target))
            }
            _ => Ok(()),
        }
    }

    /// Returns whether `other` is another run of the same worker at the same address, which means that this run has
    /// ended.
    pub(super) fn is_replaced_by(&self, other: &Self) -> bool {
        self.id == other.id && self.target == other.target && self.generation != other.generation
    }
}

impl Connector {
    /// Connects and reconnects until the future is dropped.
    pub(super) async fn run(self) {
        let listener = || Arc::clone(&self.listener) as _;
        let lent = self.endpoint.lent.as_ref().and_then(|lent| lent.connection(&self.endpoint.id, listener()));
        let first = lent.map(|connection| Established { connection, handshake: Duration::ZERO });
        let restart_time = self.config.restart_time(self.connect_timeout.unwrap_or(RESTART_TIME));
        let backoff = self.config.backoff_within(BACKOFF_MIN, BACKOFF_MAX);
        let machine = StateMachine::new(backoff, restart_time, Instant::now());
        match keep_connected(self, machine, first).await {}
    }

    /// Returns whether the address may belong to a stranger, so that [`FirstAttempts`] applies.
    fn is_unverified(&self, history: History) -> bool {
        self.endpoint.node.is_some() && !history.has_connected() && !self.first_attempts.has_reached(&self.endpoint)
    }

    fn log_loss(&self, reason: &RpcError) {
        let worker = &self.endpoint.id;
        if reason.kind() == ErrorKind::Draining {
            log_change!(INFO, "the connection to a worker drains", %worker);
        } else {
            log_change!(WARN, "connection to a worker lost", %worker, %reason);
        }
    }

    fn log_failure(&self, error: &RpcError, state: State) {
        let worker = &self.endpoint.id;
        match if state == State::Down { LOG.next_line("cannot connect to a worker") } else { None } {
            Some(suppressed) => tracing::warn!(%worker, %error, suppressed, "cannot connect to a worker"),
            None => tracing::debug!(%worker, %error, "cannot connect to a worker"),
        }
    }

    async fn send(&self, state: ConnectionState) {
        let worker = self.endpoint.id.clone();
        let event = ConnectionEvent { worker, connection_id: self.connection_id, state };
        if self.events.send(event).await.is_err() {
            // The client is closed, and aborts this task soon.
            pending().await
        }
    }

    fn with_missing_methods(&self, connection: Arc<Connection>) -> WorkerConnection {
        connection.set_worker(self.endpoint.id.text());
        WorkerConnection { connection, missing: Arc::clone(&self.missing) }
    }
}

impl Owner for Connector {
    fn target(&self) -> String {
        format!("{} ({})", self.endpoint.id, self.endpoint.target)
    }

    fn has_one_address(&self) -> bool {
        self.endpoint.target.socket_addr().is_some()
    }

    async fn pause(&mut self, pause: Pause, history: History) {
        if !self.is_unverified(history) {
            let _ = timeout(pause.idle, self.retry_now.notified()).await;
            return;
        }
        let is_first = pause.idle.is_zero();
        let start = self.first_attempts.next_start();
        if is_first && start > Instant::now() + BACKOFF_MAX {
            // Otherwise, calls would wait for this worker until their deadline.
            let message = format!("{}: waiting, because earlier attempts failed", self.endpoint.target);
            let error = RpcError::of_channel(ErrorKind::Connection, Executed::No, message);
            self.send(ConnectionState::Unreachable(error)).await;
        }
        sleep_until(start).await;
        self.first_attempts.on_attempt();
    }

    async fn dial(&mut self, history: History, answers: &Answers) -> Result<Established, RpcError> {
        if !self.endpoint.owns_connections() {
            // The source reports the next connection as another endpoint.
            return pending().await;
        }
        let target = &self.endpoint.target;
        let attempts =
            if self.is_unverified(history) { Attempts::One } else { Attempts::Few(self.hedge_permits.clone()) };
        let listener = Arc::clone(&self.listener);
        let dialed = Connection::connect(target, &self.config, listener, history, attempts, answers);
        let established = match self.connect_timeout {
            Some(limit) => timeout(limit, dialed).await.map_err(|_| super::unreachable(target, limit))??,
            None => dialed.await?,
        };
        self.endpoint.check(established.connection.node())?;
        Ok(established)
    }

    async fn on_change(&mut self, change: Change) {
        let state = match change {
            Change::Connected(connection) => {
                log_change!(INFO, "worker connected", worker = %self.endpoint.id, carrier = %connection.carrier());
                self.first_attempts.on_connected();
                if connection.node().is_some() {
                    self.first_attempts.on_reached(&self.endpoint);
                }
                self.missing = Arc::default();
                ConnectionState::Connected(self.with_missing_methods(connection))
            }
            Change::Silent(connection) => {
                log_change!(WARN, "a worker is silent; new calls avoid it", worker = %self.endpoint.id);
                ConnectionState::Silent(self.with_missing_methods(connection))
            }
            Change::Heard(connection) => {
                log_change!(INFO, "a worker answers again", worker = %self.endpoint.id);
                ConnectionState::Connected(self.with_missing_methods(connection))
            }
            Change::Lost(reason) => {
                self.log_loss(&reason);
                self.first_attempts.on_lost();
                ConnectionState::Connecting
            }
            Change::Failed { error, state, .. } => {
                self.log_failure(&error, state);
                if state != State::Down {
                    return;
                }
                ConnectionState::Unreachable(error)
            }
        };
        self.send(state).await;
    }
}

/// How long a worker may refuse connections before it counts as unreachable, because it may just be starting.
const RESTART_TIME: Duration = Duration::from_secs(2);
pub(super) const BACKOFF_MIN: Duration = Duration::from_millis(20);
/// The maximum pause between attempts to reconnect. Short enough to find a restarted worker within two seconds.
const BACKOFF_MAX: Duration = Duration::from_millis(500);

/// Limits the log lines about unreachable workers. All workers share this limit, since many can fail at once.
static LOG: LogLimit = LogLimit::new();

impl std::fmt::Debug for ConnectionState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Idle => f.write_str("Idle"),
            Self::Connecting => f.write_str("Connecting"),
            Self::Connected(connection) => f.debug_tuple("Connected").field(&connection.remote_addr()).finish(),
            Self::Silent(connection) => f.debug_tuple("Silent").field(&connection.remote_addr()).finish(),
            Self::Unreachable(error) => f.debug_tuple("Unreachable").field(error).finish(),
        }
    }
}
