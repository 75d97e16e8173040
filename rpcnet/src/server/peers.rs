//! Calls in both directions: the clients that a server can call, and the connections that it opens to serve on them.

use std::{any::Any, collections::BTreeMap, future::pending, sync::Arc};

use tokio::{
    sync::{oneshot, watch},
    time::timeout,
};

use super::{Server, ServerMonitor, ServerShared};
use crate::{
    Client, ClientConfig, PeerIdentity, RpcError, Target, User,
    call::Link,
    carrier::{self, Connected},
    client::{Attempts, FirstConnection, HedgePermits},
    limits::{Accounts, Share},
    session::{CallingSettings, Connection, Direction, Duplex, LateListener, LoadReports, Session},
    wire::CloseCode,
};

const DIALED: &str = "the connections that this server opens";

/// A connected client that serves calls.
///
/// - While a peer is silent, for example because a browser shows a dialog, the peer stays listed. Calls to the peer
///   wait, up to the silence timeout.
/// - A client that has reconnected is a new `Peer`. New calls to the old `Peer` fail, and neither retries nor resumable
///   streams move to the new `Peer`.
/// - The interceptors and limits of the client's own [`Server`] apply to the calls that the client receives. The
///   client's methods with `allow` check the names in the calling server's certificate. The client's
///   `with_allowed_clients` applies only to connections that it accepts, not to connections that it opens.
/// - A graceful shutdown of either end completes the calls in flight in both directions. The handlers of that end can
///   still call back, but that end accepts no new calls, not even callbacks.
/// - A server without `with_calls_to_clients` treats a client that serves like any other client.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Peer {
    /// The channel to the peer, for generated clients and raw calls.
    ///
    /// It belongs to one connection, and does not keep it open. When that ends, the client is
    /// [closed](Client::permanent_close_reason), and a peer that reconnects is another `Peer`. [`Client::close`] makes
    /// the peer reconnect. The default timeout of calls is 30 s. A silent peer stays listed until the [silence
    /// timeout](crate::ServerConfigBuilder::with_silence_timeout), and its calls wait for it.
    pub client: Client,
    /// The verified names of the peer, as in [`Context::peer_identity`](crate::Context::peer_identity).
    pub identity: Option<PeerIdentity>,
    user: Option<User>,
}

impl Peer {
    /// Returns the user of the peer's connection, as in [`Context::user`](crate::Context::user).
    pub fn user<T: Any>(&self) -> Option<&T> {
        self.user.as_ref()?.value.downcast_ref()
    }

    /// Returns the id of that user, as in [`Context::user_id`](crate::Context::user_id).
    pub fn user_id(&self) -> Option<&str> {
        self.user.as_ref()?.id.as_deref()
    }
}

/// The clients that a server can call.
pub(super) struct Peers {
    /// The peers, keyed by the order of their arrival.
    connected: watch::Sender<BTreeMap<u64, Peer>>,
    /// The accounts for their responses. A callback must not lack memory because of the call that waits for it.
    responses: Arc<Accounts>,
}

impl Peers {
    pub(super) fn new(requests: &Accounts) -> Self {
        Self { connected: watch::Sender::default(), responses: Arc::new(Accounts::new(requests.limits.clone(), 1)) }
    }
}

impl Server {
    /// Connects to another server, and serves this server's services on the connection. The other server needs
    /// [`with_calls_to_clients`](crate::ServerConfigBuilder::with_calls_to_clients) to call them.
    ///
    /// The returned client makes calls and reconnects like any other. It serves until it is closed or dropped, and is
    /// closed when this server stops. This server's interceptors, limits and [shutdown](Server::shutdown) apply to the
    /// calls that arrive. `config` decides which servers are trusted, and methods with `allow` check the names in their
    /// certificates.
    ///
    /// `with_allowed_clients` applies only to connections that this server accepts, and not to this one. A graceful
    /// shutdown of either end completes the calls in flight in both directions. A server without
    /// `with_calls_to_clients` treats this client like any other.
    ///
    /// ```
    /// use rpcnet::{ClientConfig, Context, Server, ServerConfig};
    ///
    /// # #[tokio::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let hub = Server::builder(ServerConfig::development().with_calls_to_clients(true).build()?)
    ///     .register("ask back", async |question| match Context::current().and_then(|call| call.caller()) {
    ///         Some(caller) => caller.call("echo", question).await,
    ///         None => Err(rpcnet::RpcError::application("this caller does not serve")),
    ///     })
    ///     .start()
    ///     .await?;
    ///
    /// let device = Server::builder(ServerConfig::without_port().build()?);
    /// let device = device.register("echo", async |bytes| Ok(bytes)).start().await?;
    /// let client = device.connect(hub.local_addr(), ClientConfig::development().build()?).await?;
    /// assert_eq!(client.call("ask back", "abc").await?, "abc");
    ///
    /// let peer = hub.wait_for_peer(|_| true).await.ok_or("the hub has stopped")?;
    /// assert_eq!(peer.client.call("echo", "def").await?, "def");
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Fails like [`Client::connect`], if this server has stopped, and if calls would bypass its `on_upgrade`.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future cancels the attempt.
    #[doc(alias = "reverse", alias = "dial_in")]
    pub async fn connect(&self, target: impl Into<Target>, config: ClientConfig) -> Result<Client, RpcError> {
        self.monitor().connect(target.into(), config).await
    }

    /// Returns the connected clients that serve, oldest first. Requires
    /// [`with_calls_to_clients`](crate::ServerConfigBuilder::with_calls_to_clients).
    pub fn peers(&self) -> Vec<Peer> {
        self.monitor().peers()
    }

    /// Waits until one of the [peers](Self::peers) satisfies `is_wanted`, and returns the newest one that does. Returns
    /// `None` if the server starts shutting down first.
    ///
    /// # Cancel safety
    ///
    /// Cancel safe.
    pub async fn wait_for_peer(&self, mut is_wanted: impl FnMut(&Peer) -> bool) -> Option<Peer> {
        let mut changes = self.shared.peers.connected.subscribe();
        loop {
            if let Some(peer) = self.peers().into_iter().rfind(&mut is_wanted) {
                return Some(peer);
            }
            tokio::select! {
                changed = changes.changed() => changed.ok()?,
                () = self.shared.life().draining() => return None,
            }
        }
    }
}

impl ServerMonitor {
    /// Returns the connected clients that serve, like [`Server::peers`].
    pub fn peers(&self) -> Vec<Peer> {
        self.shared.peers.connected.borrow().values().cloned().collect()
    }

    /// See [`Server::connect`].
    #[doc(hidden)]
    pub async fn connect(&self, target: Target, config: ClientConfig) -> Result<Client, RpcError> {
        self.shared.add_open_entrance(DIALED)?;
        let (mut sender, receiver) = oneshot::channel();
        let host = Arc::clone(&self.shared.host);
        self.spawn_on_io_thread(async move {
            tokio::select! {
                opened = Client::open(target, config, Some(host as _)) => drop(sender.send(opened)),
                () = sender.closed() => {}
            }
        });
        receiver.await.unwrap_or_else(|_| Err(Client::server_stopped()))
    }

    /// Like [`ServerMonitor::connect`], but connects in the background. Must be called on an IO runtime.
    ///
    /// It makes few attempts, because all workers dial a director at once, and further handshakes would overload it.
    #[doc(hidden)]
    pub fn start_client(&self, target: Target, config: ClientConfig) -> Client {
        let attempts = Attempts::Few(HedgePermits::new(&config));
        if let Err(error) = self.shared.add_open_entrance(DIALED) {
            tracing::error!("the connection serves no calls: {error}");
            return Client::start(target, config, None, attempts, FirstConnection::AtOnce);
        }
        Client::start(target, config, Some(Arc::clone(&self.shared.host) as _), attempts, FirstConnection::AtOnce)
    }

    /// Runs a task on an IO runtime until the server stops.
    #[doc(hidden)]
    pub fn spawn_on_io_thread(&self, task: impl Future<Output = ()> + Send + 'static) {
        let shared = Arc::clone(&self.shared);
        self.shared.io_runtimes.spawn(async move {
            tokio::select! {
                biased;
                () = shared.life().stopped() => {}
                () = task => {}
            }
        });
    }
}

/// The direction of a connection in which the server calls its client. Dropping it ends that direction.
pub(super) struct Reverse<'a> {
    server: &'a ServerShared,
    peer: Peer,
    load: Arc<LateListener>,
    /// The key of the peer while it is listed.
    key: Option<u64>,
}

impl<'a> Reverse<'a> {
    pub(super) fn new(server: &'a ServerShared, carrier: &carrier::Connection, identity: Option<PeerIdentity>) -> Self {
        let load = Arc::<LateListener>::default();
        let client = Client::reverse(carrier, server.host.accounts.limits.of_responses(), Arc::clone(&load));
        Self { server, peer: Peer { client, identity, user: None }, load, key: None }
    }

    pub(super) fn duplex(&self) -> Box<Duplex> {
        Duplex::new(self.peer.client.handle(), false)
    }

    /// Opens the calling half if the client serves. Returns when the connection must be closed.
    pub(super) async fn run(mut self, session: &Session, (carrier, mut responses): Connected) -> CloseCode {
        let server = self.server;
        let addr = carrier.peer_addr();
        let refuse = |code, reason| {
            server.host.accounts.log(addr, "client disconnected: ", reason);
            code
        };
        if !session.is_duplex().await {
            let Ok(Some(_)) = responses.accept_receive().await else { return pending().await };
            return refuse(CloseCode::Protocol, "protocol violation: it responds, but has not offered to serve");
        }
        let share = Share::new(&server.peers.responses, Arc::clone(&carrier) as _, None);
        let direction = Direction::Reverse(share, server.host.application.clone());
        let own = server.config.settings();
        let settings = CallingSettings::of_server(&own.connection, own.limits.message_bytes_max(), direction);
        let load_reports = LoadReports::new(Arc::clone(&self.load) as _);
        let opened = Connection::open((carrier, responses), settings, &load_reports, Box::new(|_| Box::pin(pending())));
        let connection = match timeout(server.config.settings().handshake_timeout, opened).await {
            Ok(Ok(connection)) => connection,
            Ok(Err(_)) => return CloseCode::Done,
            Err(_) => return refuse(CloseCode::HelloTimeout, "it has offered to serve, but sends no hello frame"),
        };
        let drained = connection.drained();
        let release = connection.release();
        let health = Arc::clone(connection.health());
        self.peer.client.use_reverse(connection);
        self.peer.user = session.gate().origin.user.get().cloned();
        // A broadcast must not reach a client whose login was refused.
        if !session.gate().is_login_refused() {
            self.list();
        }
        let listed = async {
            let client = self.peer.client.clone();
            let replaced = async {
                // The peer's next connection is listed soon, and a broadcast must not reach it on both.
                session.replaced().await;
                self.unlist();
                pending().await
            };
            tokio::select! {
                () = client.follow_reverse(&health) => {}
                () = replaced => {}
            }
            let reason = drained.await;
            self.end(Some(reason.clone()));
            reason
        };
        tokio::select! {
            never = session.go_away_after(listed) => match never {},
            code = session.end_both(release) => code,
        }
    }

    fn list(&mut self) {
        self.server.peers.connected.send_modify(|peers| {
            let key = peers.last_key_value().map_or(0, |(last, _)| last + 1);
            peers.insert(*self.key.insert(key), self.peer.clone());
        });
    }

    fn unlist(&mut self) {
        if let Some(key) = self.key.take() {
            self.server.peers.connected.send_modify(|peers| drop(peers.remove(&key)));
        }
    }

    fn end(&mut self, reason: Option<RpcError>) {
        self.unlist();
        self.peer.client.end_reverse(reason);
    }
}

impl Drop for Reverse<'_> {
    fn drop(&mut self) {
        self.end(None);
    }
}
