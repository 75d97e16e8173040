//! The client of one server: connects, replaces a lost connection, and retries calls.
//!
//! Uses `sys`, `wire`, `call`, `config`, `carrier`, `channel`, `dispatch` and `session`.
//!
//! Offers [`Client`]. `rpcnet-cluster` shares its loop of `attempts` and its state machine in `reconnect`.

mod attempts;
mod calls;
#[cfg(not(browser))]
mod certificates;
mod connect;
#[cfg(not(browser))]
mod duplex;
mod offer;
mod raw_streaming;
mod reconnect;
mod route;

pub use attempts::{
    Admission, CallAttempts, Choice, Delivery, Failure, Prospect, RequestSize, Route, Running, Timing, make_call,
    start_stream,
};
pub use connect::{Answers, Attempts, HedgePermits};
pub use reconnect::{
    Change, ConnectionState, ConnectionWatch, Established, History, OutgoingConnection, Owner, State, StateMachine,
    keep_connected, outgoing_connections,
};

pub(crate) use reconnect::FirstConnection;

use std::{
    fmt,
    net::{Ipv4Addr, SocketAddr},
    ops::ControlFlow,
    pin::Pin,
    sync::{Arc, Weak},
    time::Duration,
};

use bytes::Bytes;
use futures::future::join_all;

use crate::{
    Carrier, ClientConfig, Context, ErrorKind, Executed, RpcError, Target,
    call::{CallsBack, Raw, UnaryCall},
    channel::{Properties, RawChannel},
    session::{Connection, LateListener, LoadReports, tasks_dropped},
    sys::{AbortHandle, ClientRuntime, Instant, spawn, timeout},
};
use connect::{ATTEMPTS, Preferred, connect, is_permanent, timed_out};
use offer::{Offer, Services};
use reconnect::{ManagedConnection, ReconnectTask, Status};

/// A connection to a server, which is replaced when it is lost.
///
/// A client is cheap to clone, and all clones share the connection. Any number of calls can run concurrently. Typed
/// clients contain a `Client`: [`GreetingClient::connect`](crate::service) creates one, and
/// `GreetingClient::new(client)` shares it with the clients of other services. The methods of `Client` itself make raw
/// calls.
///
/// # Raw calls
///
/// A proxy, or a program with its own encoding, can call methods by name and exchange plain bytes. The server adds such
/// methods with `ServerBuilder::register` or `register_streaming`. The client calls them with [`call`](Self::call),
/// [`call_server_streaming`](Self::call_server_streaming), [`call_client_streaming`](Self::call_client_streaming) or
/// [`call_streaming`](Self::call_streaming). Raw calls bypass the client's interceptors.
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
/// - After that, and after any other failure to connect, each call waits for one more attempt, which takes at most 1 s
///   plus two handshakes. It then fails with the error of that attempt and [`Executed::No`](crate::Executed::No). With
///   [`with_wait_for_ready`](crate::ClientConfigBuilder::with_wait_for_ready), calls wait until their deadline.
/// - With [`with_fail_fast`](crate::ClientConfigBuilder::with_fail_fast), calls fail at once from the first failed
///   attempt on.
///
/// A server that stops answering may only be busy or paused. Its calls continue until the [silence
/// timeout](crate::ClientConfigBuilder::with_silence_timeout). New calls wait until it answers, or until another
/// connection is open.
///
/// A server that [shuts down](crate::Server::shutdown) notifies its clients first. Calls in flight end on the old
/// connection, and new calls use the next one.
///
/// The connection is closed by [`Client::close`], or when the last clone was dropped and the last call has ended.
///
/// # Calls in both directions
///
/// A client from [`Server::connect`](crate::Server::connect) also serves calls. Its server makes them with a `Client`
/// as well, which ends with its connection: see [`Peer`](crate::channels::Peer).
///
/// # Runtimes
///
/// The connection's tasks run on the runtime on which the client has connected, so that runtime must keep running.
/// Calls can be made from any thread or executor, such as that of a GUI. They end at their deadline even if the
/// connection's runtime is busy.
///
/// A call's timers and interceptors use the caller's tokio runtime, and so does the task that sends the requests of a
/// bidirectional call. Callers without one share a runtime with one thread, which starts at the first such call.
///
/// In a web page, everything runs on the browser's event loop, and a client must stay on its thread.
///
/// # Panics
///
/// A call can panic if the caller's tokio runtime was built without timers, or if the caller has no runtime and the
/// system refuses to start the shared one.
#[derive(Clone)]
pub struct Client {
    shared: Arc<Shared>,
}

pub(crate) struct Shared {
    managed: Arc<ManagedConnection>,
    properties: Properties,
    upkeep: Upkeep,
    runtime: ClientRuntime,
    #[cfg(plugin)]
    process: Option<crate::config::ProcessSlot>,
}

impl CallsBack for Context {
    type Client = Shared;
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
        self.managed.set(Status::Closed(reason));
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
    /// [`Client::connect_lazy`] does not wait for the server.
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

    /// Creates a client that connects at its first call, so that a program can start before its server.
    ///
    /// Calls then wait and fail as they do while the client [reconnects](Self#reconnecting). Outside of a tokio
    /// runtime, the connection runs on the [shared one](Self#runtimes).
    ///
    /// # Errors
    ///
    /// Returns [`ErrorKind::Configuration`] if the target is invalid.
    ///
    /// ```
    /// # #[rpcnet::service]
    /// # pub trait Greeting { async fn greet(&self, name: String) -> String; }
    /// use rpcnet::{Client, ClientConfig};
    ///
    /// # fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let client = GreetingClient::new(Client::connect_lazy("localhost:7443", ClientConfig::development().build()?)?);
    /// # Ok(())
    /// # }
    /// ```
    pub fn connect_lazy(target: impl Into<Target>, config: ClientConfig) -> Result<Self, RpcError> {
        let target = target.into().for_new_client();
        target.check()?;
        Ok(Self::start(target, config, None, ATTEMPTS, FirstConnection::OnDemand))
    }

    /// Boxes the future, so that it is compiled once in this crate, and not in each crate that connects.
    fn open_boxed(
        target: Target,
        config: ClientConfig,
    ) -> Pin<Box<dyn Future<Output = Result<Self, RpcError>> + Send + Sync>> {
        Box::pin(Self::open(target, config, None))
    }

    /// Connects to a server, and offers it the services of `host`.
    pub(crate) async fn open(
        target: Target,
        config: ClientConfig,
        host: Option<Arc<dyn Offer>>,
    ) -> Result<Self, RpcError> {
        let target = target.for_new_client();
        if !config.wait_for_ready() {
            let offered = Services::config(host.as_deref(), &config);
            let first =
                connect(&target, &offered, &LoadReports::default(), Preferred::Quic.into(), &Answers::default())
                    .await?;
            return Ok(Self::start(target, config, host, ATTEMPTS, FirstConnection::Open(first)));
        }
        // The server may not have started yet.
        let limit = config.settings().connect_timeout;
        let mut last_error = timed_out(&target, limit);
        let client = Self::start(target, config, host, ATTEMPTS, FirstConnection::AtOnce);
        let on_failure = |error: &RpcError| {
            last_error = error.clone();
            if is_permanent(error) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        };
        let connected = timeout(limit, client.shared.managed.connected(on_failure)).await;
        connected.map_err(|_| last_error)??;
        Ok(client)
    }

    /// Creates a client that keeps itself connected, and offers the services of `host`.
    pub(crate) fn start(
        target: Target,
        config: ClientConfig,
        host: Option<Arc<dyn Offer>>,
        attempts: Attempts,
        first: FirstConnection,
    ) -> Self {
        let nowhere = (SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)), Carrier::Quic);
        let managed = Arc::new(ManagedConnection::new(nowhere, config.settings().while_down));
        match &first {
            FirstConnection::Open(first) => managed.set(Status::Ready(Arc::clone(&first.connection))),
            FirstConnection::AtOnce => {}
            FirstConnection::OnDemand => {
                let message = "the client has not connected yet";
                managed.set(Status::Connecting(RpcError::new(ErrorKind::Connection, Executed::No, message)));
            }
        }
        let shared = Arc::new_cyclic(|client: &Weak<Shared>| {
            let properties = Properties {
                server_address: Some(target.server_name().into()),
                server_port: target.server_port(),
                ..Properties::of(&config)
            };
            let services = host.map(|host| Services { host, client: Weak::<Shared>::clone(client) });
            #[cfg(plugin)]
            let process = target.process_slot();
            let task = ReconnectTask::new(Arc::clone(&managed), target, config, services, attempts);
            let upkeep = Upkeep::Reconnect(spawn(task.run(first)).abort_handle());
            Shared {
                managed,
                properties,
                upkeep,
                runtime: ClientRuntime::current(),
                #[cfg(plugin)]
                process,
            }
        });
        Self { shared }
    }

    /// Waits for a connection without a time limit, and passes the error of each failed attempt to `on_failure`.
    /// Returns `None` if the client is closed.
    #[doc(hidden)]
    pub async fn wait_for_connection(&self, mut on_failure: impl FnMut(&RpcError)) -> Option<Arc<Connection>> {
        let on_failure = |error: &RpcError| {
            on_failure(error);
            ControlFlow::Continue(())
        };
        self.shared.managed.connected(on_failure).await.ok()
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
            self.unary(&call, &mut Raw(message.into())).await?.into_result()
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
    /// When this method returns, the close frame has been sent, and a plugin has exited or was killed after its
    /// grace period. So the process can exit. Closing a client again has no effect.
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
        #[cfg(plugin)]
        if let Some(process) = self.plugin() {
            process.wait().await;
        }
    }

    /// Returns the process of the [plugin](Target::plugin) that this client has started. Requires the feature `plugin`.
    ///
    /// In a handler of the host, `Context::current()?.caller()?.plugin()` is the plugin that has made the call.
    #[cfg(plugin)]
    pub fn plugin(&self) -> Option<crate::config::PluginProcess> {
        self.shared.process.as_ref()?.0.lock().clone()
    }

    /// Replaces the connection, so that the server's [login](crate::ServerBuilder::authenticate) decides again. Calls
    /// in flight complete on the old one.
    ///
    /// # Errors
    ///
    /// Fails like a call that finds no connection. A refused login is no error: see [`Client::connection_state`].
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the connection is replaced nevertheless.
    pub async fn reconnect(&self) -> Result<(), RpcError> {
        let managed = &self.shared.managed;
        if let Some(connection) = managed.connection() {
            connection.drain();
        }
        managed.logins.lock().on_reconnect();
        managed.get(Instant::now() + self.default_timeout()).await.map(drop)
    }

    /// Returns the [id](crate::User::named) of the current connection's user, if the server has told one.
    pub fn user_id(&self) -> Option<String> {
        self.shared.managed.connection()?.login()?.user_id().map(ToString::to_string)
    }

    /// Returns the server's address. If the client is not connected, this is the address of the last connection.
    ///
    /// It is `0.0.0.0:0` for a server without an address, as on a Unix socket.
    pub fn peer_addr(&self) -> SocketAddr {
        self.shared.managed.remote().0
    }

    /// Returns the transport of the connection, or of the last one if the client is not connected.
    pub fn carrier(&self) -> Carrier {
        self.shared.managed.remote().1
    }

    /// Returns the reason why the client was closed, or `None` if it is connected or reconnecting.
    ///
    /// A closed client does not reconnect. [`Client::connection_state`] contains the reason for which the last
    /// connection was lost.
    #[doc(alias = "closed")]
    pub fn permanent_close_reason(&self) -> Option<RpcError> {
        match self.shared.managed.status() {
            Status::Closed(reason) => Some(reason),
            Status::Connecting(_) | Status::Ready(_) | Status::Silent(..) | Status::Down(_) => None,
        }
    }

    fn default_timeout(&self) -> Duration {
        self.shared.properties.default_timeout()
    }

    /// Returns the reason why the client has no connection at the moment, or `None` if it has one.
    pub(crate) fn disconnect_reason(&self) -> Option<RpcError> {
        match self.shared.managed.status() {
            Status::Ready(connection) | Status::Silent(connection, _) => connection.close_reason(),
            Status::Connecting(reason) | Status::Down(reason) | Status::Closed(reason) => Some(reason),
        }
    }

    /// Returns whether the client is connected.
    pub fn is_connected(&self) -> bool {
        self.shared.managed.current().is_some_and(|connection| connection.close_reason().is_none())
    }

    /// Returns the state of the connection.
    pub fn connection_state(&self) -> ConnectionState {
        (&self.shared.managed.status()).into()
    }

    /// Returns an observer of the connection's state.
    pub fn watch_connection(&self) -> ConnectionWatch {
        ConnectionWatch::new(Arc::clone(&self.shared.managed))
    }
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
