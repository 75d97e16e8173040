//! The life of a server: its builder, listeners and IO threads, the accepting of connections and their replacement when
//! they are old, its readiness and monitoring, and its shutdown.
//!
//! Uses `sys`, `wire`, `call`, `limits`, `config`, `carrier`, `channel`, `dispatch`, `session` and `client`.
//!
//! Offers [`Server`], which passes each connection to a serving session. `health` declares the health service, `plugin`
//! runs a server in a child process, and `gateway` shows a server's state to `rpcnet-gateway`.
//!
//! # Threads
//!
//! A server's connections run on the application runtime, where the sockets and timers of its handlers are, so a call
//! needs no thread switch. With `with_io_threads`, or if that runtime is single-threaded, each IO thread has a runtime
//! and an endpoint of its own, and handlers that wait continue as tasks of the application runtime. A client's tasks
//! run on the runtime on which it connected.
//!
//! On Linux, the number of endpoints on the application runtime grows with its worker threads (`server/io`). The kernel
//! assigns packets to their sockets by address, and `carrier/quic/udp/steering` corrects that by the connection id. The
//! endpoints share the handshake slots, the secret for stateless resets and `limits/accounts/packet_budget`. A new
//! process opens an endpoint for each socket that it inherits, without further threads. Each runtime has one watchdog
//! thread.
//!
//! A serving session is one task, so its streams never run at the same time. On a byte stream, the task that has
//! produced a batch also writes it, unless the socket is full or in use (`carrier/qmux/shared`).
//!
//! | danger | protection |
//! |---|---|
//! | an address floods the socket | `limits/accounts/scheduler` lets the packets of all accounts take turns |
//! | an address keeps many byte streams busy | `limits/accounts/turns` polls 16 of them for each worker thread in a round |
//! | a peer keeps many streams of a connection busy | the session yields after the turn of one lane, or after 32 polls |
//! | a handler computes | `dispatch/offload` moves its method to tasks, or off the worker threads (`dispatch/computing`) |
//! | a CPU quota pauses the process | `dispatch/offload` does not blame the handler that was running |
//! | a handler blocks | `dispatch/computing` does not count its thread, and its method does not start inline |
//! | many handlers block | `dispatch/spare_threads` limits them for the whole runtime |
//! | an address fills the application runtime | its account permits 16 unstarted handlers for each thread |
//! | user code blocks an IO runtime | `carrier/watchdog` acknowledges packets and sends pings meanwhile |
//! | tokio polls the last woken task first, which splits batches | `Gather` in `sys/threads` |
//!
//! QUIC connections take turns as tasks, not by account. SECURITY.md states what this permits.

mod activity;
mod builder;
mod certificates;
mod channel;
mod connection;
#[cfg(feature = "reflection")]
mod gateway;
pub mod health;
mod hooks;
mod io;
mod load;
mod memory_check;
#[cfg(feature = "metrics")]
mod metrics;
pub mod monitoring;
mod open_entrances;
mod peers;
#[cfg(plugin)]
mod plugin;
mod serve;
mod shutdown;
#[cfg(feature = "tcp")]
mod streams;
mod stuck;
#[cfg(feature = "websocket")]
mod upgrade;
mod users;
#[cfg(feature = "websocket")]
mod websocket;
mod workers;

pub use activity::MethodActivity;
pub use builder::ServerBuilder;
pub use channel::ServerChannel;
#[cfg(feature = "gateway")]
pub use gateway::TlsServer;
#[cfg(feature = "reflection")]
pub use gateway::{BrowserPolicy, LocalServer};
pub use load::{ConnectionLoad, ServerLoad, ServerMonitor};
pub use peers::Peer;
pub use serve::serve;
pub use shutdown::ShutdownOutcome;
#[cfg(feature = "websocket")]
pub use upgrade::{UpgradeHook, UpgradeRequest};
#[cfg(feature = "websocket")]
pub use websocket::WebSocketService;

use std::{fmt, net::SocketAddr, sync::Arc};

use tokio::{
    sync::{SetOnce, watch},
    time::Instant,
};

use crate::{ServerConfig, call::Lifecycle, dispatch::Host, limits::Resource, sys::spawn_on};

/// The state that a server shares with its connections and monitors.
pub(crate) struct ServerShared {
    pub(crate) config: ServerConfig,
    pub(crate) host: Arc<Host>,
    pub(crate) hooks: hooks::Hooks,
    pub(crate) started_at: Instant,
    /// Whether another process has taken over the port.
    handed_over: watch::Sender<bool>,
    /// Set when the [`Server`] is dropped.
    dropped: Arc<SetOnce<()>>,
    io_runtimes: io::IoRuntimes,
    #[cfg(feature = "tcp")]
    rescuers: crate::sys::PerRuntime<crate::carrier::Rescuer>,
    local_sessions: channel::LocalSessions,
    peers: peers::Peers,
    open_entrances: parking_lot::Mutex<open_entrances::OpenEntrances>,
    /// The hook of the server's own listeners.
    #[cfg(feature = "websocket")]
    upgrade_hook: Option<UpgradeHook>,
}

impl ServerShared {
    pub(crate) fn life(&self) -> &Arc<Lifecycle> {
        &self.host.accounts.life
    }

    /// Returns the number of calls in flight. Calls that complete at their first poll are not counted.
    pub(crate) fn calls_in_flight(&self) -> usize {
        self.host.accounts.total(Resource::Calls)
    }
}

/// A running server.
///
/// Dropping it stops the server, like [`Server::shutdown_now`].
///
/// # Stopping
///
/// These methods stop the server, and tell clients to send new calls over another connection:
///
/// | method | calls in flight |
/// |---|---|
/// | [`shutdown`](Server::shutdown) | complete, or are cancelled at the timeout; [`ShutdownOutcome`] tells which |
/// | [`shutdown_on_signal`](Server::shutdown_on_signal) | end as with `shutdown`, which starts at SIGTERM or Ctrl-C |
/// | [`shutdown_now`](Server::shutdown_now) | are cancelled |
/// | [`start_draining`](Server::start_draining), then [`wait_for_in_flight`](Server::wait_for_in_flight) | complete, without a timeout |
///
/// # Kernel settings
///
/// | Linux setting | value | reason |
/// |---|---|---|
/// | `net.core.rmem_max`, on the host | 4194304 | one large message overflows the default receive buffer of 208 KiB |
/// | `unres_qlen_bytes` under `net.ipv4.neigh.default` and `net.ipv6.neigh.default` | 4096 | otherwise, replies to unused addresses of the local network can fill the send buffer for seconds |
/// | `net.netfilter.nf_conntrack_max` | enough for all connections, unless a rule has `notrack` | connection tracking also counts UDP |
/// | `LimitNOFILE` or `ulimit -n` | above the sum of the following sockets | each socket takes a file descriptor |
///
/// | part of the program | sockets |
/// |---|---|
/// | a server, over QUIC | 1 for each [endpoint](crate::ServerConfigBuilder::with_io_threads), and up to 4 with hand-overs |
/// | a server, over other transports | 1 for each connection |
/// | a `ClusterClient` | up to 2 for each worker, plus 24: 1,024 for 500 workers |
/// | any other client | up to 10: 1 for each connection, and more for each address of a server that does not answer |
///
/// # Handlers
///
/// Connections and handlers run on the runtime on which [`ServerBuilder::start`] was called, which must exist for as
/// long as the server. The server measures how long each method's handler runs between two awaits:
///
/// | average time | the handler runs |
/// |---|---|
/// | up to 20 us | in the task of its connection until it first waits, and then as a task |
/// | up to 1 ms | as a task, so that one connection can use all cores |
/// | longer, or not known yet | beside the runtime's workers; as many calls of a method compute as there are workers |
///
/// With [IO threads](crate::ServerConfigBuilder::with_io_threads), or on a single-threaded runtime, connections have
/// their own threads. Fast handlers start there. Handlers that are slower or wait run as tasks of the runtime.
///
/// At most 16 handlers of one IP address wait for each thread of the runtime. So a client with thousands of calls does
/// not delay the others for long.
///
/// If a handler panics, only its own call fails. The clients of one IP address may cause 1,000 panics at once in each
/// method, and then 100 per second. Above this rate, their calls of the method are refused as overloaded.
///
/// Handlers can use `spawn_blocking` and `block_in_place`, as in any task. If a method is usually fast and only rarely
/// blocks, turn off [`with_inline_handlers`](crate::ServerConfigBuilder::with_inline_handlers).
///
/// If a handler that was fast does block, the other calls of its connection or IO thread are delayed until it returns,
/// and its method then counts as slow for a while. Connections stay open, because another thread shows signs of life
/// meanwhile, on an IO thread for up to 30 s. The server logs a warning if all its threads for connections are blocked
/// for 100 ms or more. One thread for each process looks for handlers that hang, every 2 s.
///
/// ```
/// # mod greeting {
/// #[rpcnet::service]
/// pub trait Greeting {
///     async fn greet(&self, name: String) -> Result<String, String>;
/// }
/// # }
/// # use greeting::*;
/// use rpcnet::{ClientConfig, Server, ServerConfig};
///
/// struct MyGreeting;
///
/// impl Greeting for MyGreeting {
///     async fn greet(&self, name: String) -> Result<String, String> {
///         Ok(format!("Hello, {name}!"))
///     }
/// }
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let server = Server::builder(ServerConfig::development().build()?)
///     .service(GreetingServer::new(MyGreeting))
///     .start()
///     .await?;
///
/// let client = GreetingClient::connect(server.local_addr(), ClientConfig::development().build()?).await?;
/// assert_eq!(client.greet("World".into()).await?, "Hello, World!");
///
/// server.shutdown_now().await;
/// # Ok(())
/// # }
/// ```
#[must_use = "dropping a server stops it"]
pub struct Server {
    shared: Arc<ServerShared>,
    local_addr: SocketAddr,
    #[cfg(feature = "websocket")]
    plaintext_websocket_addr: Option<SocketAddr>,
    /// Set when all sockets of the server are closed.
    stopped: Arc<SetOnce<()>>,
}

impl Server {
    /// Returns a builder for a server.
    pub fn builder(config: ServerConfig) -> ServerBuilder {
        ServerBuilder::new(config)
    }

    /// Returns the address that the server listens on. If it was configured with port 0, this contains the port that
    /// the system has assigned.
    ///
    /// If the server listens on all addresses, this is `0.0.0.0` or `[::]`, which clients on the same machine can
    /// connect to. A server without TLS has no such address, and returns `0.0.0.0:0`.
    pub fn local_addr(&self) -> SocketAddr {
        self.local_addr
    }

    /// Waits until another server process has taken over the port. Both processes need
    /// [`with_handover_socket`](crate::ServerConfigBuilder::with_handover_socket).
    ///
    /// By then, this server is draining: its clients reconnect to the same address and reach the other process. Call
    /// [`Server::shutdown`] next, which waits for the calls in flight.
    ///
    /// # Cancel safety
    ///
    /// Cancel safe.
    pub async fn port_handed_over(&self) {
        // Cannot fail, because the sender lives as long as `self`.
        let _ = self.shared.handed_over.subscribe().wait_for(|is_handed_over| *is_handed_over).await;
    }

    #[cfg(feature = "plugin")]
    pub(crate) fn dropped(&self) -> Arc<SetOnce<()>> {
        Arc::clone(&self.shared.dropped)
    }

    /// Returns the number of calls in flight. Calls that complete at their first poll are not counted.
    pub fn calls_in_flight(&self) -> usize {
        self.shared.calls_in_flight()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.shared.dropped.set(());
        self.shared.life().stop();
        // Removes all hooks. If a hook refers to the shared state that owns it, neither would be freed otherwise.
        let Some(hooks) = self.shared.hooks.take_stop_hooks() else { return };
        // They run in the background, since `drop` cannot wait for them.
        let runtime = self.shared.host.application.clone();
        let stopped = Arc::clone(&self.stopped);
        spawn_on(&self.shared.host.application, async move {
            stopped.wait().await;
            hooks::start(hooks, &runtime).detach_all();
        });
    }
}

impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Server")
            .field("local_addr", &self.local_addr)
            .field("calls_in_flight", &self.calls_in_flight())
            .finish_non_exhaustive()
    }
}
