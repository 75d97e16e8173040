//! The client: makes calls over a connection, and replaces the connection when it is lost.

mod certificates;
mod connect;
mod duplex;
mod raw_streaming;
mod reconnect;

use std::{
    fmt,
    net::SocketAddr,
    pin::Pin,
    sync::{Arc, Weak},
    time::Duration,
};

use bytes::Bytes;
use futures::future::join_all;
use tokio::{task::AbortHandle, time::Instant};

use crate::{
    Carrier, ClientConfig, ErrorKind, Executed, RpcError, Target,
    call::{Encode, FailedAttempts, Phase, Raw, Response, StreamingCall, UnaryCall},
    channel::{Channel, RequestSink, ResponseReceiver, sealed::Sealed},
    proto::Status,
    session::{
        calling::{Connection, LateListener, tasks_dropped},
        serving::Host,
    },
};
use duplex::Services;
pub use reconnect::{Backoff, ConnectionState, ConnectionWatch};
use reconnect::{ManagedConnection, ReconnectTask, State, connect_first};

/// A connection to a server, which is replaced when it is lost.
///
/// A client is cheap to clone, and all clones share the connection. Any number of calls can run concurrently. Typed
/// clients contain a `Client`: [`GreetingClient::connect`](crate::service) creates one, and
/// `GreetingClient::new(client)` shares it with the clients of other services. The methods of `Client` itself make raw
/// calls.
///
/// # Reconnecting
///
/// When the connection is lost, the client opens another one in the background. It starts immediately, or when a call
/// needs the connection if [keep-alive](crate::ClientConfigBuilder::with_keep_alive_interval) is disabled. Failed
/// attempts are repeated with [exponential backoff](crate::ClientConfigBuilder::with_reconnect_backoff), and the host
/// name is resolved for each of them. Meanwhile:
///
/// - Calls that were not sent, or that a draining server has refused, are sent over the next connection if their
///   deadline allows. Calls with a stream of requests are not sent again once requests may have been consumed.
/// - Calls that were sent but have no response yet fail with [`Executed::Maybe`](crate::Executed::Maybe). Calls of
///   `idempotent` methods are retried up to twice instead.
/// - New calls wait for the next connection. If the server refuses connections, closes them immediately or is not
///   running, it may be restarting, and calls wait until the [connect
///   timeout](crate::ClientConfigBuilder::with_connect_timeout) has passed since the loss. A server that has reached
///   its connection limit also refuses connections.
/// - After that, and after any other failure to connect, calls fail immediately with the error of the last attempt and
///   [`Executed::No`](crate::Executed::No). They also bring the next attempt forward, to half a second after the
///   last one. If the server has refused the last attempt, calls wait for the next attempt instead. With
///   [`with_wait_for_ready`](crate::ClientConfigBuilder::with_wait_for_ready), calls always wait.
///
/// A server that [shuts down](crate::Server::shutdown) notifies its clients first. Calls in flight end on the old
/// connection, and new calls use the next one.
///
/// The connection is closed by [`Client::close`], or when the last clone was dropped and the last call has ended.
///
/// # Calls in both directions
///
/// A client from [`Server::connect`](crate::Server::connect) also serves calls. Its server makes them with a `Client`
/// as well, which ends with its connection: see [`Peer`](crate::Peer).
///
/// # Runtimes
///
/// The connection's tasks run on the runtime on which the client has connected. Calls can be made from any tokio
/// runtime, and end at their deadline even if the connection's runtime is busy. Outside of a tokio runtime there are no
/// timers: calls may outlast their deadline, and panic if they have to wait for a connection.
#[derive(Clone)]
pub struct Client {
    shared: Arc<Shared>,
}

struct Shared {
    managed: Arc<ManagedConnection>,
    timeout: Duration,
    message_bytes_max: usize,
    /// The host name or address of the target.
    server_address: Arc<str>,
    upkeep: Upkeep,
}

/// The origin of a client's connections.
enum Upkeep {
    /// A task opens them.
    Reconnect(AbortHandle),
    /// The peer has opened the only one.
    Reverse(Arc<LateListener>),
}

impl Shared {
    fn close(&self, reason: RpcError) {
        self.managed.set(State::Closed(reason));
        if let Upkeep::Reconnect(task) = &self.upkeep {
            task.abort();
        }
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        // The destructor of the reconnect task also sets this state, but it may run late if the task's runtime is busy.
        self.close(tasks_dropped());
    }
}

impl Client {
    /// Connects to a server.
    ///
    /// By default, this makes a single attempt. With
    /// [`with_wait_for_ready`](crate::ClientConfigBuilder::with_wait_for_ready), it tries again until the [connect
    /// timeout](crate::ClientConfigBuilder::with_connect_timeout), because the server may not have started yet.
    ///
    /// # Errors
    ///
    /// - [`ErrorKind::Tls`](crate::ErrorKind::Tls) if client and server do not trust each other.
    /// - [`ErrorKind::Connection`](crate::ErrorKind::Connection) if the server can't be reached.
    /// - [`ErrorKind::Configuration`](crate::ErrorKind::Configuration) if the target is invalid.
    ///
    /// # Panics
    ///
    /// Panics outside of a tokio runtime.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future cancels the attempt.
    pub async fn connect(target: impl Into<Target>, config: ClientConfig) -> Result<Self, RpcError> {
        Self::open_boxed(target.into(), config).await
    }

    /// Boxes the future, so that it is compiled once in this crate, and not in each crate that connects.
    fn open_boxed(
        target: Target,
        config: ClientConfig,
    ) -> Pin<Box<dyn Future<Output = Result<Self, RpcError>> + Send + Sync>> {
        Box::pin(Self::open(target, config, None))
    }

    /// Connects to a server, and offers it the services of `host`.
    pub(crate) async fn open(target: Target, config: ClientConfig, host: Option<Arc<Host>>) -> Result<Self, RpcError> {
        let (connection, handshake) = connect_first(&target, &Services::config(host.as_deref(), &config)).await?;
        let remote = (connection.remote_addr(), connection.carrier());
        let managed = Arc::new(ManagedConnection::new(remote, config.wait_for_ready()));
        managed.set(State::Connected(Arc::clone(&connection)));
        let shared = Arc::new_cyclic(|client: &Weak<Shared>| {
            let (timeout, message_bytes_max) = (config.timeout(), config.message_bytes_max());
            let server_address = target.server_name().into();
            let services = host.map(|host| Services { host, client: Weak::<Shared>::clone(client) });
            let task = ReconnectTask::new(Arc::clone(&managed), target, config, handshake, services);
            let upkeep = Upkeep::Reconnect(tokio::spawn(task.run(connection)).abort_handle());
            Shared { managed, timeout, message_bytes_max, server_address, upkeep }
        });
        Ok(Self { shared })
    }

    /// Calls the method `name` with raw bytes and returns the raw response.
    ///
    /// The timeout is taken from the client's configuration. In a handler, the call also ends at the handler's own
    /// deadline.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Application`](crate::ErrorKind::Application) is the handler's own error, which is in
    /// [`RpcError::body`]. For all other kinds, [`RpcError::executed`] tells whether the handler may have run.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future cancels the call on the server. A call that was not sent yet never reaches its handler.
    ///
    /// ```no_run
    /// # async fn example(client: rpcnet::Client) -> Result<(), rpcnet::RpcError> {
    /// let reply = client.call("reverse", "abc").await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn call(&self, name: &str, message: impl Into<Bytes>) -> Result<Bytes, RpcError> {
        self.call_with_timeout(name, message, self.default_timeout()).await
    }

    /// Makes a [raw call](Client::call) with the given timeout, which is limited to 30 days.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`Client::call`].
    ///
    /// # Cancel safety
    ///
    /// Dropping the future cancels the call, as for [`Client::call`].
    pub async fn call_with_timeout(
        &self,
        name: &str,
        message: impl Into<Bytes>,
        timeout: Duration,
    ) -> Result<Bytes, RpcError> {
        let response = async {
            let call = UnaryCall::raw(name, timeout, false);
            self.unary(&call, Raw(message.into())).await?.into_result()
        };
        response.await.map_err(|error| error.in_call(name.to_owned()))
    }

    /// Closes this client and all its clones.
    ///
    /// Calls in flight may still complete within the client's [timeout](crate::ClientConfigBuilder::with_timeout).
    /// Calls that are still in flight after that fail with [`Executed::Maybe`](crate::Executed::Maybe). Later calls
    /// fail immediately with [`ErrorKind::Connection`](crate::ErrorKind::Connection) and
    /// [`Executed::No`](crate::Executed::No).
    ///
    /// When this method returns, the close frame has been sent, so the process can exit. Closing a client again has no
    /// effect.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the client is closed nevertheless. The connection closes when its last call has ended.
    pub async fn close(&self) {
        let connections = self.shared.managed.open_connections();
        let message = "the client was closed: connect a new one";
        let reason = RpcError::new(ErrorKind::Connection, Executed::Maybe, message);
        self.shared.close(reason.clone());
        let limit = self.default_timeout();
        join_all(connections.into_iter().map(|connection| connection.close_gracefully(limit, &reason))).await;
    }

    /// Returns the server's address. If the client is not connected, this is the address of the last connection.
    ///
    /// It is `0.0.0.0:0` for a server without an address, as on a Unix socket.
    pub fn peer_addr(&self) -> SocketAddr {
        self.shared.managed.remote().0
    }

    /// Returns the carrier of the connection, or of the last one if the client is not connected.
    pub fn carrier(&self) -> Carrier {
        self.shared.managed.remote().1
    }

    /// Returns the reason why the client was closed, or `None` if it is connected or reconnecting.
    ///
    /// A closed client does not reconnect. [`Client::connection_state`] contains the reason for which the last
    /// connection was lost.
    #[doc(alias = "closed")]
    pub fn permanent_close_reason(&self) -> Option<RpcError> {
        match self.shared.managed.state() {
            State::Closed(reason) => Some(reason),
            State::Connected(_) | State::Connecting(_) | State::BackingOff(_) | State::Idle(_) => None,
        }
    }

    /// Returns the reason why the client has no connection at the moment, or `None` if it has one.
    pub(crate) fn disconnect_reason(&self) -> Option<RpcError> {
        match self.shared.managed.state() {
            State::Connected(connection) => connection.close_reason(),
            State::Connecting(reason) | State::BackingOff(reason) | State::Idle(reason) | State::Closed(reason) => {
                Some(reason)
            }
        }
    }

    /// Returns whether the client is connected.
    pub fn is_connected(&self) -> bool {
        self.shared.managed.current().is_some_and(|connection| connection.close_reason().is_none())
    }

    /// Returns the state of the connection.
    pub fn connection_state(&self) -> ConnectionState {
        (&self.shared.managed.state()).into()
    }

    /// Returns an observer of the connection's state.
    pub fn watch_connection(&self) -> ConnectionWatch {
        ConnectionWatch::new(Arc::clone(&self.shared.managed))
    }
}

impl Sealed for Client {}

impl Channel for Client {
    async fn unary(&self, call: &UnaryCall, mut request: impl Encode + Send) -> Result<Response, RpcError> {
        // If the call does not have to wait for a connection, its start time is used as the current time, which saves
        // reading the clock.
        let (mut connection, mut now) = match self.shared.managed.current() {
            Some(connection) => (connection, Some(call.started_at())),
            None => {
                call.timeline.enter(Phase::Connection);
                let next = self.shared.managed.get(call.deadline).await;
                (next.map_err(|error| call.timeline.explain(error, None))?, None)
            }
        };
        let mut attempts = FailedAttempts::default();
        loop {
            let error = match attempt(&connection, call, &mut request, now.take()).await {
                Ok(Response {
                    status: status @ (Status::Draining | Status::Expired | Status::DeadlineExceeded),
                    message,
                    ..
                }) => RpcError::from_status(status, message.into_bytes()),
                Ok(response) => return attempts.final_response(response),
                Err(error) if error.is_by_interceptor() => {
                    return Err(call.timeline.explain(attempts.final_error(error), Some(connection.remote_addr())));
                }
                Err(error) => error,
            };
            if matches!(error.kind(), ErrorKind::Connection | ErrorKind::Draining) {
                // The connection's tasks may not have noticed yet that the connection can't be used for new calls.
                connection.drain();
            }
            attempts.record(error.executed());
            if error.kind() == ErrorKind::DeadlineExceeded
                || connection.is_open()
                || !attempts.may_retry(&error, call.idempotent)
            {
                return Err(call.timeline.explain(attempts.final_error(error), Some(connection.remote_addr())));
            }
            call.timeline.end_attempt();
            call.timeline.enter(Phase::Connection);
            let next = self.shared.managed.replacement(connection, call.deadline).await;
            connection = next.map_err(|error| call.timeline.explain(attempts.final_error(error), None))?;
        }
    }

    async fn streaming(
        &self,
        call: &mut StreamingCall,
        first: Option<&[u8]>,
    ) -> Result<(RequestSink, ResponseReceiver), RpcError> {
        let managed = &self.shared.managed;
        let mut connection = match managed.current() {
            Some(connection) => connection,
            None => {
                call.timeline.enter(Phase::Connection);
                managed.get(call.start_deadline).await.map_err(|error| call.timeline.explain(error, None))?
            }
        };
        loop {
            let started = async {
                let permit = match connection.try_acquire_stream() {
                    Some(permit) => permit,
                    None => {
                        call.timeline.enter(Phase::Permit);
                        connection.acquire_stream(call.start_deadline).await?
                    }
                };
                connection.start_streaming(permit, call, first).await
            };
            match started.await {
                // Nothing was sent, so the call can be made over the next connection.
                Err(error) if error.executed() == Executed::No && !connection.is_open() => {
                    call.timeline.enter(Phase::Connection);
                    let next = managed.replacement(connection, call.start_deadline).await;
                    connection = next.map_err(|error| call.timeline.explain(error, None))?;
                }
                started => {
                    return started.map_err(|error| call.timeline.explain(error, Some(connection.remote_addr())));
                }
            }
        }
    }

    fn should_retry(&self, call: &StreamingCall, error: &RpcError) -> bool {
        error.kind() == ErrorKind::Connection && !error.is_by_interceptor() && call.may_retry(error)
    }

    fn is_available(&self, _: &StreamingCall) -> bool {
        let Some(connection) = self.shared.managed.current() else {
            self.shared.managed.request();
            return false;
        };
        connection.is_open()
    }

    fn default_timeout(&self) -> Duration {
        self.shared.timeout
    }

    fn server_address(&self) -> Option<&Arc<str>> {
        Some(&self.shared.server_address)
    }

    fn response_bytes_max(&self) -> usize {
        self.shared.message_bytes_max
    }
}

/// Makes one attempt of a call over `connection`.
async fn attempt(
    connection: &Arc<Connection>,
    call: &UnaryCall,
    request: &mut (impl Encode + Send),
    now: Option<Instant>,
) -> Result<Response, RpcError> {
    let (permit, now) = match connection.try_acquire() {
        Some(permit) => (permit, now),
        None => {
            call.timeline.enter(Phase::Permit);
            (connection.acquire(call.deadline).await?, None)
        }
    };
    let now = now.unwrap_or_else(|| call.timeline.enter(Phase::Response));
    let response = connection.send(permit, call, request, now, None).await?;
    response.await
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client")
            .field("peer_addr", &self.peer_addr())
            .field("connection_state", &self.connection_state())
            .finish_non_exhaustive()
    }
}

const _: () = {
    const fn assert_send_and_sync<T: Send + Sync>() {}
    assert_send_and_sync::<Client>();
};
