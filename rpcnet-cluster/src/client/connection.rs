//! The connection to one worker, and the task that keeps it connected.

use std::{ops::Deref, pin::pin, sync::Arc, time::Duration};

use parking_lot::Mutex;
use rpcnet::{
    __channel::{Backoff, Connection, LoadListener, LogLimit},
    ClientConfig, ErrorKind, Executed, RpcError, Target,
};
use tokio::{
    sync::{Notify, mpsc},
    time::{Instant, sleep, timeout},
};

use super::{missing_methods::MissingMethods, shared::Clock};
use crate::{
    NodeId,
    balance::{WorkerInfo, WorkerStats},
    dial_in::DialedIn,
    membership::NodeIdHash,
};

/// The server at the other end of a connection: one run of a worker's process at one address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Endpoint {
    pub(super) id: NodeId,
    node: Option<NodeIdHash>,
    generation: u64,
    target: Target,
    dialed_in: Option<DialedIn>,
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
    /// The last attempt to connect failed. Further attempts will follow.
    Unreachable(RpcError),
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
    pub(super) connect_timeout: Duration,
    pub(super) listener: Arc<WorkerListener>,
    pub(super) events: mpsc::Sender<ConnectionEvent>,
    /// Notified when the server is reported to be back, so that the current backoff is skipped.
    pub(super) retry_now: Arc<Notify>,
    pub(super) first_attempts: FirstAttempts,
}

/// Limits how often a client tries to connect to a cluster node at a new address, until it has reached the node there.
///
/// A node can publish any address, and change it at any time. Without this limit, hostile nodes could make all clients
/// flood a server with handshakes. So the pause between attempts continues to grow when the node's address changes. It
/// is reset after a connection has lasted for [`SETTLED_AFTER`].
#[derive(Clone, Debug)]
pub(super) struct FirstAttempts {
    backoff: Arc<Mutex<Backoff>>,
    /// The endpoint at which the node last identified itself. The limit does not apply to it, so that the client can
    /// reconnect quickly after it has released the connection.
    reached: Arc<Mutex<Option<Endpoint>>>,
}

impl Default for FirstAttempts {
    fn default() -> Self {
        Self { backoff: Arc::new(Mutex::new(Self::backoff())), reached: Arc::default() }
    }
}

impl FirstAttempts {
    fn backoff() -> Backoff {
        Backoff::new(BACKOFF_MIN, FIRST_ATTEMPTS_BACKOFF_MAX)
    }

    /// Returns the pause before the next attempt.
    fn next_pause(&self) -> Duration {
        self.backoff.lock().next(Duration::ZERO, super::unit()).idle
    }

    fn reset(&self) {
        *self.backoff.lock() = Self::backoff();
    }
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
        let (target, dialed_in) = (info.target(), info.dialed_in.clone());
        Self { id: info.id.clone(), node: info.node, generation: info.generation, target, dialed_in }
    }

    /// Returns whether the client opens the connections to the worker, and so may close them.
    pub(super) fn owns_connections(&self) -> bool {
        self.dialed_in.is_none()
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
    /// Connects and reconnects until the receiver of the events is dropped.
    pub(super) async fn run(self) {
        if let Some(peer) = &self.endpoint.dialed_in {
            return self.follow(peer).await;
        }
        let mut backoff = Backoff::new(BACKOFF_MIN, BACKOFF_MAX);
        let mut since = Instant::now();
        // The duration of the last handshake.
        let mut handshake = None;
        let was_reached = self.first_attempts.reached.lock().as_ref() == Some(&self.endpoint);
        let (mut is_first, mut is_silent) = (true, false);
        loop {
            if handshake.is_some() || self.endpoint.node.is_none() || was_reached {
                let pause = backoff.next(since.elapsed(), super::unit()).idle;
                let _ = timeout(pause, self.retry_now.notified()).await;
            } else {
                let pause = self.first_attempts.next_pause();
                if std::mem::take(&mut is_first) && pause > BACKOFF_MAX {
                    // Otherwise, calls would wait for this worker until their deadline.
                    let message = format!("{}: waiting, because earlier attempts failed", self.endpoint.target);
                    let error = RpcError::of_channel(ErrorKind::Connection, Executed::No, message);
                    if !self.send(ConnectionState::Unreachable(error)).await {
                        return;
                    }
                }
                sleep(pause).await;
            }
            // A silent worker gets one attempt at a time, because its old connection may still need a socket, too.
            match self.dial(handshake.filter(|_| !is_silent)).await {
                Ok((connection, took)) => {
                    handshake = Some(took);
                    let established = Arc::downgrade(&connection);
                    let (connected_at, closed) = (Instant::now(), connection.drained());
                    if !self.send(ConnectionState::Connected(connection)).await {
                        return;
                    }
                    let mut closed = pin!(closed);
                    let reason = match timeout(SETTLED_AFTER, &mut closed).await {
                        Ok(reason) => reason,
                        Err(_) => {
                            self.first_attempts.reset();
                            closed.await
                        }
                    };
                    self.log_loss(&reason);
                    is_silent = established.upgrade().is_some_and(|connection| connection.is_silent());
                    if !self.send(ConnectionState::Connecting).await {
                        return;
                    }
                    since = Instant::now();
                    // A server that closes each connection soon must not reset the backoff.
                    if since - connected_at >= BACKOFF_MAX {
                        backoff.on_lost(since - connected_at);
                    }
                }
                Err(error) => {
                    is_silent = !error.is_refusal();
                    // The server may just be starting, so refused connections are only reported after the connect
                    // timeout.
                    let may_start = error.is_refusal() && since.elapsed() < self.connect_timeout;
                    match if may_start { None } else { LOG.next_line("cannot connect to a worker") } {
                        Some(suppressed) => {
                            tracing::warn!(worker = %self.endpoint.id, %error, suppressed, "cannot connect to a worker");
                        }
                        None => tracing::debug!(worker = %self.endpoint.id, %error, "cannot connect to a worker"),
                    }
                    if !may_start && !self.send(ConnectionState::Unreachable(error)).await {
                        return;
                    }
                }
            }
        }
    }

    /// Uses the connection that the worker has opened. When it ends, calls wait for the source to report the next one.
    async fn follow(&self, peer: &DialedIn) {
        if let Some(connection) = peer.0.reverse_connection(Arc::clone(&self.listener) as _) {
            connection.set_substitute();
            let closed = connection.drained();
            self.send(ConnectionState::Connected(WorkerConnection { connection, missing: Arc::default() })).await;
            self.log_loss(&closed.await);
            self.send(ConnectionState::Connecting).await;
        }
    }

    fn log_loss(&self, reason: &RpcError) {
        let worker = &self.endpoint.id;
        if reason.kind() == ErrorKind::Draining {
            tracing::debug!(%worker, "the worker is shutting down, or has asked the client to reconnect");
        } else if let Some(suppressed) = LOG.next_line("connection to a worker lost") {
            tracing::warn!(%worker, %reason, suppressed, "connection to a worker lost");
        }
    }

    async fn dial(&self, handshake: Option<Duration>) -> Result<(WorkerConnection, Duration), RpcError> {
        let listener = Arc::clone(&self.listener);
        let dialed = Connection::connect(&self.endpoint.target, &self.config, listener, handshake);
        let Ok(dialed) = timeout(self.connect_timeout, dialed).await else {
            return Err(super::unreachable(&self.endpoint.target, self.connect_timeout));
        };
        let (connection, handshake) = dialed?;
        self.endpoint.check(connection.node())?;
        // Each call decides whether it has another worker.
        connection.set_substitute();
        if connection.node().is_some() {
            *self.first_attempts.reached.lock() = Some(self.endpoint.clone());
        }
        Ok((WorkerConnection { connection, missing: Arc::default() }, handshake))
    }

    async fn send(&self, state: ConnectionState) -> bool {
        let worker = self.endpoint.id.clone();
        self.events.send(ConnectionEvent { worker, connection_id: self.connection_id, state }).await.is_ok()
    }
}

const BACKOFF_MIN: Duration = Duration::from_millis(20);
/// The maximum pause between attempts to reconnect. Short enough to find a restarted worker within two seconds.
const BACKOFF_MAX: Duration = Duration::from_millis(500);
/// The maximum pause between [`FirstAttempts`].
const FIRST_ATTEMPTS_BACKOFF_MAX: Duration = Duration::from_secs(30);
/// How long a connection must last to reset the backoff of [`FirstAttempts`]. If this time were longer, frequent
/// restarts during development would cause long pauses.
const SETTLED_AFTER: Duration = Duration::from_secs(10);

/// Limits the log lines about unreachable workers. All workers share this limit, since many can fail at once.
static LOG: LogLimit = LogLimit::new();

impl std::fmt::Debug for ConnectionState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Idle => f.write_str("Idle"),
            Self::Connecting => f.write_str("Connecting"),
            Self::Connected(connection) => f.debug_tuple("Connected").field(&connection.remote_addr()).finish(),
            Self::Unreachable(error) => f.debug_tuple("Unreachable").field(error).finish(),
        }
    }
}
