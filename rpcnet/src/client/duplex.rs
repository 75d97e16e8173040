//! Clients of connections on which both ends make calls: a client that serves, and its server's client for it.

use std::{convert::Infallible, sync::Arc};

use futures::{FutureExt, future::BoxFuture};

use super::{Client, ManagedConnection, Shared, Status, Upkeep, offer::Offer};
use crate::{
    Context, ErrorKind, Executed, RpcError,
    call::{CallerHandle, Link, Unfinished},
    carrier,
    channel::Properties,
    config::WhileDown,
    dispatch::Host,
    session::{Connection, ConnectionHealth, Duplex, LateListener, LoadListener, Session},
    sys::{ClientRuntime, spawn},
    wire::ResponseLimits,
};

impl Context {
    /// Returns a client for calls to the caller, or `None` if the caller does not serve.
    ///
    /// A client serves if it comes from [`Server::connect`](crate::Server::connect), and its server has
    /// [`with_calls_to_clients`](crate::ServerConfigBuilder::with_calls_to_clients). In that server's handlers, this is
    /// the [client of the peer](crate::channels::Peer::client). In the client's handlers, it is the client itself. So a
    /// caller that is shutting down gets no more callbacks: they fail, or go to the server that the client connects to
    /// next.
    ///
    /// A handler's calls to its caller never wait for a permit, because the calls that hold the permits may be waiting
    /// for them. At the limit of calls, they fail with [`ErrorKind::Overloaded`]. Three quarters of the permits for
    /// unary calls are reserved for them, which suffices for chains of four nested calls.
    pub fn caller(&self) -> Option<Client> {
        Some(Client { shared: self.caller_handle()?.upgrade()? })
    }
}

impl Offer for Host {
    fn is_withdrawn(&self) -> bool {
        self.accounts.life.is_draining()
    }

    fn serve(self: Arc<Self>, connection: &Arc<Connection>, client: CallerHandle) {
        let Some(((carrier, acceptor), identity)) = connection.take_incoming() else { return };
        let drained = connection.drained();
        let release = connection.release();
        spawn(async move {
            let _counted = self.accounts.life.begin(Unfinished::Connection);
            let session = Session::new(&self, &carrier, identity, None, Some(Duplex::new(client, true)));
            let ended = async {
                tokio::select! {
                    never = session.go_away_after(drained) => match never {},
                    code = session.end_both(release) => code,
                }
            };
            session.serve(acceptor, ended).await;
        });
    }

    fn has_stopped(&self) -> bool {
        self.accounts.life.is_stopped()
    }

    fn stopped(&self) -> BoxFuture<'_, RpcError> {
        Box::pin(self.accounts.life.stopped().map(|()| Client::server_stopped()))
    }
}

impl Client {
    pub(crate) fn server_stopped() -> RpcError {
        let message = "the client was closed: the server that has connected it has stopped";
        RpcError::new(ErrorKind::Connection, Executed::No, message)
    }

    /// Creates a client for the peer that has opened `carrier`. Its calls wait for [`Client::use_reverse`].
    pub(crate) fn reverse(carrier: &carrier::Connection, limits: ResponseLimits, load: Arc<LateListener>) -> Self {
        let managed = Arc::new(ManagedConnection::new((carrier.peer_addr(), carrier.carrier()), WhileDown::Try));
        let server_address = Some(carrier.peer_addr().ip().to_string().into());
        let properties = Properties { server_address, ..Properties::new(limits) };
        let shared = Shared {
            managed,
            properties,
            upkeep: Upkeep::Reverse(load),
            runtime: ClientRuntime::current(),
            #[cfg(plugin)]
            process: None,
        };
        Self { shared: Arc::new(shared) }
    }

    pub(crate) fn handle(&self) -> CallerHandle {
        Arc::downgrade(&self.shared)
    }

    /// Uses the connection that the peer has opened.
    pub(crate) fn use_reverse(&self, connection: Arc<Connection>) {
        self.shared.managed.set(Status::Ready(connection));
    }

    /// Makes new calls wait while the peer is silent, until its connection ends or drains.
    pub(crate) async fn follow_reverse(&self, health: &ConnectionHealth) {
        let follow = async {
            let managed = &self.shared.managed;
            loop {
                health.silent().await;
                managed.set(Status::silent(managed.connection()?));
                health.heard().await;
                managed.set(Status::Ready(managed.connection()?));
            }
        };
        tokio::select! {
            () = health.closed() => {}
            None::<Infallible> = follow => {}
        }
    }

    /// Makes later calls fail, and releases the connection. `reason` is `None` if the connection has ended.
    pub(crate) fn end_reverse(&self, reason: Option<RpcError>) {
        let reason = reason.or_else(|| self.disconnect_reason().filter(|_| self.shared.managed.connection().is_some()));
        let message = "the peer has disconnected, or is shutting down: use another one of `Server::peers`";
        self.shared.close(match reason {
            Some(reason) if reason.kind() != ErrorKind::Draining => reason,
            Some(_) => RpcError::new(ErrorKind::Draining, Executed::No, message),
            None => RpcError::new(ErrorKind::Connection, Executed::No, message),
        });
    }

    /// Returns the connection of a peer's client, and passes its load reports to `listener` from now on.
    #[doc(hidden)]
    pub fn reverse_connection(&self, listener: Arc<dyn LoadListener>) -> Option<Arc<Connection>> {
        let Upkeep::Reverse(load) = &self.shared.upkeep else { return None };
        load.0.store(Some(Arc::new(listener)));
        self.shared.managed.connection()
    }

    /// Returns whether both are clones of the same client.
    #[doc(hidden)]
    pub fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.shared, &other.shared)
    }
}
