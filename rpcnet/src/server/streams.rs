//! Admits and serves the connections of the stream carrier.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use tokio::{
    io::{AsyncBufReadExt, AsyncRead, AsyncWrite},
    net::TcpStream,
    task::JoinSet,
    time::{Instant, error::Elapsed, sleep, timeout_at},
};

use super::{Server, ServerShared, connection};
use crate::{
    Carrier, ErrorKind, Executed, PeerIdentity, RpcError,
    call::{HttpRequest, NO_ADDR, Unfinished, UnfinishedGuard},
    carrier::{
        self, Accepted, ProxyHeaderError, QmuxRole, RemoteEnd, Rescuer, TcpListener, TcpSocket, buffered,
        read_proxy_header,
    },
    dispatch::Login,
    limits::{CountedConnection, Refusal},
    session::stop_grace,
    sys::{self, RECHECK_INTERVAL},
};

impl Server {
    /// Serves a client at the other end of a byte stream, such as a named pipe. Requires the feature `tcp`.
    ///
    /// This returns at once, and the server serves the connection like any other. rpcnet neither encrypts nor
    /// authenticates the stream: `identity` has the names that the program has verified, if any. Clients without an
    /// `addr` share the limits of one address.
    ///
    /// ```
    /// use std::{io, sync::Arc};
    /// use rpcnet::{Client, ClientConfig, Server, ServerConfig, Target};
    ///
    /// # #[tokio::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let server = Server::builder(ServerConfig::without_tls().build()?);
    /// let server = Arc::new(server.register("echo", async |bytes| Ok(bytes)).start().await?);
    ///
    /// let target = Target::from_streams("pipe", move || {
    ///     let (near, far) = tokio::io::duplex(64 * 1024);
    ///     std::future::ready(server.serve_stream(far, None, None).map(|()| near).map_err(io::Error::other))
    /// });
    /// let client = Client::connect(target, ClientConfig::without_tls().build()?).await?;
    /// assert_eq!(client.call("echo", "abc").await?, "abc");
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// - [`ErrorKind::PermissionDenied`] if the server requires an identity, or another one.
    /// - [`ErrorKind::Overloaded`] if it is at its limit of connections, and [`ErrorKind::Draining`] if it shuts down.
    /// - [`ErrorKind::Configuration`] if the stream would bypass the hook `on_upgrade`.
    pub fn serve_stream(
        &self,
        stream: impl AsyncRead + AsyncWrite + Send + 'static,
        addr: Option<SocketAddr>,
        identity: Option<PeerIdentity>,
    ) -> Result<(), RpcError> {
        let client = self.admit_stream(RemoteEnd::new(Carrier::Stream, addr.unwrap_or(NO_ADDR)), identity)?;
        self.shared.io_runtimes.spawn(client.serve(buffered(stream)));
        Ok(())
    }

    /// Serves a client like [`Server::serve_stream`], on a stream that ends when the client's process does, such as a
    /// pipe. Requires the feature `tcp`.
    ///
    /// Silence does not end the connection, unless either end sets a [silence
    /// timeout](crate::ServerConfigBuilder::with_silence_timeout).
    ///
    /// # Errors
    ///
    /// Fails like [`Server::serve_stream`].
    pub fn serve_local_stream(
        &self,
        stream: impl AsyncRead + AsyncWrite + Send + 'static,
        identity: Option<PeerIdentity>,
    ) -> Result<(), RpcError> {
        let peer = RemoteEnd { is_local: true, ..RemoteEnd::new(Carrier::Stream, NO_ADDR) };
        let client = self.admit_stream(peer, identity)?;
        self.shared.io_runtimes.spawn(client.serve(buffered(stream)));
        Ok(())
    }

    fn admit_stream(&self, peer: RemoteEnd, identity: Option<PeerIdentity>) -> Result<AdmittedClient, RpcError> {
        self.shared.add_entrance("`serve_stream`")?;
        AdmittedClient::without_tls(&self.shared, peer, identity)
    }
}

/// A client whose connection counts towards the limits.
pub(super) struct AdmittedClient {
    shared: Arc<ServerShared>,
    peer: RemoteEnd,
    identity: Option<PeerIdentity>,
    pub(super) login: Option<Login>,
    /// The request of a WebSocket, if the server requires a login.
    pub(super) request: Option<Arc<HttpRequest>>,
    counted: CountedConnection,
    arrival: Option<UnfinishedGuard>,
}

fn admits(shared: &ServerShared, peer: &RemoteEnd) -> bool {
    match peer.is_owed_service {
        true => shared.host.accounts.has_room_for_connection(peer.key, peer.addr),
        false => shared.host.accounts.admits_connection(peer.key, peer.addr),
    }
}

impl AdmittedClient {
    /// Admits a client that has completed a TLS handshake with this server.
    pub(super) fn new(shared: &Arc<ServerShared>, peer: RemoteEnd) -> Result<Self, RpcError> {
        let accounts = &shared.host.accounts;
        if !admits(shared, &peer) {
            return Err(match shared.life().is_draining() {
                true => {
                    RpcError::new(ErrorKind::Draining, Executed::No, "connection refused: the server is shutting down")
                }
                false => RpcError::new(ErrorKind::Overloaded, Executed::No, "connection refused: too many connections"),
            });
        }
        let counted = accounts.count_connection(peer.key);
        let arrival = peer.is_owed_service.then(|| shared.life().begin(Unfinished::Arrival));
        Ok(Self { shared: Arc::clone(shared), peer, identity: None, login: None, request: None, counted, arrival })
    }

    pub(super) fn without_tls(
        shared: &Arc<ServerShared>,
        peer: RemoteEnd,
        identity: Option<PeerIdentity>,
    ) -> Result<Self, RpcError> {
        if shared.config.settings().admits_without_tls(identity.as_ref()) {
            return Self::new(shared, peer).map(|client| Self { identity, ..client });
        }
        let reason = match identity {
            Some(identity) => format!("`with_allowed_clients` does not contain {identity}"),
            None => format!("the server requires an identity, which this {} connection does not have", peer.carrier),
        };
        shared.host.accounts.refusals.count(Refusal::PermissionDenied);
        shared.host.accounts.log(peer.addr, "client refused: ", &reason);
        Err(RpcError::new(ErrorKind::PermissionDenied, Executed::No, format!("connection refused: {reason}")))
    }

    /// Serves the connection until either end closes it. Must run on an IO runtime.
    pub(super) async fn serve(self, socket: TcpSocket) {
        let Self { shared, peer, identity, login, request, counted, arrival } = self;
        let addr = peer.addr;
        let accounts = Arc::clone(&shared.host.accounts);
        let settings = &shared.config.settings().connection;
        let role = QmuxRole::Server { streams_max: settings.quic_streams_max() };
        let (connected, io) = carrier::start_qmux(socket, peer, role, settings);
        let io = io.run(Some(shared.rescuers.get_or(Rescuer::start)));
        // A set ends its task when it is dropped.
        let mut io_task = JoinSet::new();
        io_task.spawn(async move {
            if counted.in_turns(io).await {
                accounts.log_lost(addr);
            }
        });
        // The session is polled for each call. In this task, the futures of the handshakes would surround it.
        let mut session_task = JoinSet::new();
        let server = Arc::clone(&shared);
        session_task.spawn(async move {
            let _arrival = arrival;
            connection::serve(connected, identity, login, request, server).await;
        });
        let time_is_up = async {
            shared.life().stopped().await;
            sleep(stop_grace(shared.life())).await;
        };
        // The server must not end before the client has read the close frame, or the time for stopping is over.
        tokio::select! {
            _ = io_task.join_next() => {}
            () = time_is_up => {}
        }
        session_task.join_next().await;
    }

    /// Serves the connection once `socket` is ready, unless that takes too long or the server stops.
    #[cfg(feature = "websocket")]
    pub(super) async fn serve_when(self, socket: impl Future<Output = Option<TcpSocket>>) {
        let deadline = Instant::now() + self.shared.config.settings().handshake_timeout;
        match in_time(&self.shared, deadline, socket).await {
            Ok(Some(socket)) => self.serve(socket).await,
            Ok(None) => {}
            Err(_) => self.shared.host.accounts.log_abandoned_handshake(self.peer.addr, TIMED_OUT),
        }
    }
}

/// Accepts connections until the server stops, or another process has taken over the socket. A server that drains
/// leaves the socket to its successor if it may have one, and otherwise only answers health checks.
pub(super) fn accept(listener: TcpListener, shared: Arc<ServerShared>) -> impl Future<Output = ()> {
    let arrival =
        listener.has_successor(&shared.config.settings().listeners).then(|| shared.life().begin(Unfinished::Arrival));
    async move {
        accept_until_end(listener, &shared, arrival.is_some()).await;
        drop(arrival);
    }
}

async fn accept_until_end(listener: TcpListener, shared: &Arc<ServerShared>, has_successor: bool) {
    let accept = async {
        loop {
            match listener.accept().await {
                Ok((accepted, peer)) => assign(shared, accepted, RemoteEnd { is_owed_service: has_successor, ..peer }),
                // The client has given up already.
                Err(error)
                    if matches!(error.kind(), io::ErrorKind::ConnectionAborted | io::ErrorKind::NotConnected) => {}
                Err(error) => {
                    shared.host.accounts.log(
                        NO_ADDR,
                        "cannot accept a connection; check the limit of open files: ",
                        error,
                    );
                    sleep(RECHECK_INTERVAL).await;
                }
            }
            // A flood of connections must not keep this thread from its calls.
            tokio::task::yield_now().await;
        }
    };
    let mut handed_over = shared.handed_over.subscribe();
    tokio::select! {
        biased;
        () = shared.life().stopped() => {}
        () = shared.life().draining(), if has_successor => {}
        _ = handed_over.wait_for(|is_handed_over| *is_handed_over) => {}
        () = accept => {}
    }
}

/// Passes a new connection to an IO runtime, or closes it.
fn assign(shared: &Arc<ServerShared>, accepted: Accepted, peer: RemoteEnd) {
    let listeners = &shared.config.settings().listeners;
    match accepted {
        Accepted::Tcp { stream, uses_tls } => {
            if listeners.balancers.contains(peer.addr) && !listeners.is_for_probes(uses_tls) {
                assign_behind_balancer(shared, stream, uses_tls, peer);
            } else {
                assign_tcp(shared, stream, uses_tls, peer);
            }
        }
        Accepted::Unix { stream, identity } => {
            if let Ok(client) = AdmittedClient::without_tls(shared, peer, Some(identity)) {
                shared.io_runtimes.spawn(async move {
                    if let Ok(stream) = sys::register_unix(stream) {
                        client.serve(buffered(stream)).await;
                    }
                });
            }
        }
    }
}

/// Assigns a balancer's connection as that of the client in its header. Until then, it counts as a handshake.
fn assign_behind_balancer(shared: &Arc<ServerShared>, stream: std::net::TcpStream, uses_tls: bool, peer: RemoteEnd) {
    let Some(slot) = shared.host.accounts.admit_handshake(peer.key, peer.addr) else { return };
    let server = Arc::clone(shared);
    let arrival = peer.is_owed_service.then(|| shared.life().begin(Unfinished::Arrival));
    shared.io_runtimes.spawn(async move {
        let _arrival = arrival;
        let Ok(mut stream) = TcpStream::from_std(stream) else { return };
        let header = tokio::select! {
            header = read_proxy_header(&mut stream, peer.addr) => header,
            () = server.life().stopped() => return,
        };
        drop(slot);
        match (header, stream.into_std()) {
            (Ok(addr), Ok(stream)) => {
                assign_tcp(&server, stream, uses_tls, RemoteEnd { addr, key: addr.into(), ..peer })
            }
            (Ok(_) | Err(ProxyHeaderError::Empty), _) => {}
            (Err(error), _) => server.host.accounts.log(peer.addr, "connection of a balancer refused: ", error),
        }
    });
}

fn assign_tcp(shared: &Arc<ServerShared>, stream: std::net::TcpStream, uses_tls: bool, peer: RemoteEnd) {
    // A health check needs the handshake to learn that the server drains. Clients are refused after it.
    let answers_checks = cfg!(feature = "websocket") && shared.life().is_draining();
    // A full server is alive, and must not be restarted by its liveness probe.
    let answers_checks = answers_checks || shared.config.settings().listeners.is_for_probes(uses_tls);
    if !answers_checks && !admits(shared, &peer) {
        return;
    }
    let Some(slot) = shared.host.accounts.admit_handshake(peer.key, peer.addr) else { return };
    let server = Arc::clone(shared);
    let arrival = peer.is_owed_service.then(|| shared.life().begin(Unfinished::Arrival));
    shared.io_runtimes.spawn(async move {
        let overdue = async {
            server.life().draining().await;
            sleep(LAST_HANDSHAKE_TIME).await;
        };
        let established = tokio::select! {
            established = slot.in_turns(Box::pin(establish(&server, stream, uses_tls, peer))) => established,
            () = overdue, if arrival.is_some() => None,
        };
        drop((slot, arrival));
        if let Some((client, socket)) = established {
            client.serve(socket).await;
        }
    });
}

/// Makes the handshakes of a TCP connection within their timeout.
async fn establish(
    shared: &Arc<ServerShared>,
    stream: std::net::TcpStream,
    uses_tls: bool,
    peer: RemoteEnd,
) -> Option<(AdmittedClient, TcpSocket)> {
    let deadline = Instant::now() + shared.config.settings().handshake_timeout;
    let mut stream = TcpStream::from_std(stream).ok()?;
    if shared.config.settings().listeners.is_for_probes(uses_tls) {
        let skipped = async {
            carrier::skip_proxy_header(&mut stream).await;
            Some(())
        };
        in_time(shared, deadline, skipped).await.ok().flatten()?;
    }
    let mut socket = carrier::prepare_tcp(stream);
    // A connection without a single byte is a balancer's check of the port, and is not logged.
    let has_proxy_header = async {
        let first = socket.fill_buf().await.ok().filter(|first| !first.is_empty())?;
        Some(carrier::is_proxy_header(first))
    };
    let addr = peer.addr;
    if in_time(shared, deadline, has_proxy_header).await.ok().flatten()? {
        let advice = "if this peer is your balancer, add its address to `with_proxy_protocol_from`";
        shared.host.accounts.log(addr, "the connection starts with the PROXY protocol: ", advice);
        return None;
    }
    in_time(shared, deadline, handshake(shared, socket, uses_tls, peer)).await.unwrap_or_else(|_| {
        shared.host.accounts.log_abandoned_handshake(addr, TIMED_OUT);
        None
    })
}

async fn handshake(
    shared: &Arc<ServerShared>,
    socket: TcpSocket,
    uses_tls: bool,
    mut peer: RemoteEnd,
) -> Option<(AdmittedClient, TcpSocket)> {
    let (socket, is_qmux) = match uses_tls {
        true => carrier::accept_tls(socket, &shared.config, &shared.host.accounts, &mut peer).await?,
        false => (socket, false),
    };
    #[cfg(feature = "websocket")]
    if !is_qmux {
        return super::websocket::handshake(shared, socket, peer, uses_tls).await;
    }
    #[cfg(not(feature = "websocket"))]
    if !is_qmux {
        let reason = "the client names no protocol (ALPN); `wss://` needs the server's feature `websocket`";
        shared.host.accounts.log(peer.addr, "TLS handshake failed: ", reason);
        return None;
    }
    Some((AdmittedClient::new(shared, peer).ok()?, socket))
}

/// Runs a step of a handshake until `deadline`. Returns `None` if the step fails or the server stops.
async fn in_time<T>(
    shared: &ServerShared,
    deadline: Instant,
    step: impl Future<Output = Option<T>>,
) -> Result<Option<T>, Elapsed> {
    tokio::select! {
        ended = timeout_at(deadline, step) => ended,
        () = shared.life().stopped() => Ok(None),
    }
}

/// How long a drain waits for the handshake of a connection that was accepted before it.
const LAST_HANDSHAKE_TIME: Duration = Duration::from_secs(1);

const TIMED_OUT: &str = "TLS or HTTP exceeded the handshake timeout";
