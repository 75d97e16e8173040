//! Accepts and serves the connections of the gateway's own listener.

use std::{convert::Infallible, future::pending, io, net::SocketAddr, pin::pin, sync::Arc, time::Duration};

use futures::future::OptionFuture;
use hyper::{Request, body::Incoming, service::service_fn};
use hyper_util::{
    rt::{TokioExecutor, TokioIo, TokioTimer},
    server::conn::auto,
};
use rpcnet::{
    __internal::{
        gateway::{InFlight, LAST_WRITES, Phase, TlsServer},
        sockets::limit_unacknowledged,
        timing::LogLimit,
    },
    Channel, RemoteCaller,
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpListener, TcpStream},
    task::JoinSet,
    time::sleep,
};

use crate::{
    GrpcService,
    activity::Activity,
    batching::Unanswered,
    budget::{Budget, Charge},
};

pub(crate) struct Listener<C> {
    service: GrpcService<C>,
    tls: Option<TlsServer>,
    http: auto::Builder<TokioExecutor>,
    log: LogLimit,
}

impl<C: Channel> Listener<C> {
    pub(crate) fn new(service: GrpcService<C>, tls: Option<TlsServer>) -> Arc<Self> {
        let calls_max = service.state.settings.calls_per_connection_max;
        let mut http = auto::Builder::new(TokioExecutor::new());
        http.http1().max_buf_size(HTTP1_BUFFER_BYTES);
        http.http2()
            .timer(TokioTimer::new())
            .keep_alive_interval(PING_INTERVAL)
            .max_concurrent_streams(calls_max)
            // A client may cancel all its calls at once.
            .max_pending_accept_reset_streams(calls_max as usize)
            .max_send_buf_size(SEND_BUFFER_BYTES)
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES);
        Arc::new(Self { service, tls, http, log: LogLimit::new() })
    }

    /// Accepts connections until a shutdown begins, and serves them until they end or the shutdown cuts them off.
    pub(crate) async fn run(self: Arc<Self>, socket: TcpListener, mut in_flight: InFlight) {
        let mut connections = JoinSet::new();
        tokio::select! {
            () = self.accept(socket, &mut connections) => {}
            Some(()) = OptionFuture::from(self.tls.as_ref().map(TlsServer::check_certificates)) => {}
            () = in_flight.reached(Phase::Closing) => {}
        }
        let cut_off = async {
            in_flight.reached(Phase::Cancelling).await;
            sleep(LAST_WRITES).await;
        };
        tokio::select! {
            () = async { while connections.join_next().await.is_some() {} } => {}
            () = cut_off => {}
        }
    }

    async fn accept(self: &Arc<Self>, socket: TcpListener, connections: &mut JoinSet<()>) {
        use io::ErrorKind::{ConnectionAborted, ConnectionReset};
        let budget = Budget::new(self.service.state.settings.max_connections);
        loop {
            let (stream, addr) = match socket.accept().await {
                Ok(accepted) => accepted,
                Err(error) if matches!(error.kind(), ConnectionAborted | ConnectionReset) => continue,
                Err(error) => {
                    self.warn("cannot accept a gRPC connection; check the limit of open files", error);
                    sleep(ACCEPT_PAUSE).await;
                    continue;
                }
            };
            while connections.try_join_next().is_some() {}
            match budget.account(&RemoteCaller::new(addr)).charge(1) {
                Ok(counted) => drop(connections.spawn(Arc::clone(self).establish(stream, addr, counted))),
                Err(_) => self.warn("gRPC client refused: too many connections, in total or from its address", addr),
            }
        }
    }

    async fn establish(self: Arc<Self>, stream: TcpStream, addr: SocketAddr, _counted: Charge) {
        let state = &self.service.state;
        // This fails if the client has reset the connection, which the first read reports.
        let _ = stream.set_nodelay(true);
        limit_unacknowledged(&stream, state.settings.stall_timeout);
        let Some(tls) = &self.tls else { return self.serve(stream, RemoteCaller::new(addr), pending()).await };
        let mut in_flight = state.drain.begin();
        let accepted = tokio::select! {
            accepted = tls.accept(stream, addr) => accepted,
            () = in_flight.reached(Phase::Closing) => None,
        };
        let Some((stream, client)) = accepted else { return };
        tokio::select! {
            () = self.serve(stream, client.caller(), tls.until_old()) => {}
            () = tls.until_untrusted(&client) => {}
        }
    }

    /// Serves a connection. Asks the client to leave when the connection is `old` or idle, or a shutdown begins.
    async fn serve(
        &self,
        stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
        caller: RemoteCaller,
        old: impl Future<Output = ()>,
    ) {
        let mut in_flight = self.service.state.drain.begin();
        // Calls that the client has sent before it got the go-away are served.
        let service = Arc::new(self.service.for_caller(&caller, Phase::Cancelling));
        let activity = Arc::clone(&service.activity);
        let unanswered = Unanswered::default();
        let respond = service_fn(|request: Request<Incoming>| {
            let service = Arc::clone(&service);
            let call = unanswered.begin();
            Box::pin(async move {
                let response = service.respond(request).await;
                drop(call);
                Ok::<_, Infallible>(response)
            })
        });
        let mut connection = pin!(self.http.serve_connection(TokioIo::new(stream), respond));
        tokio::select! {
            biased;
            result = unanswered.drive(connection.as_mut()) => {
                if let Err(error) = result {
                    tracing::debug!(%error, ?caller, "a connection to the gRPC gateway failed");
                }
                return;
            }
            () = in_flight.reached(Phase::Closing) => {}
            () = self.until_idle(&activity) => {}
            () = old => {}
        }
        connection.as_mut().graceful_shutdown();
        tokio::select! {
            _ = connection => {}
            // An idle client may never confirm the go-away.
            () = activity.until_idle(LAST_WRITES) => {}
        }
    }

    async fn until_idle(&self, activity: &Activity) {
        let settings = &self.service.state.settings;
        sleep(settings.stall_timeout.min(settings.idle_timeout)).await;
        if !activity.is_unused() {
            activity.until_idle(settings.idle_timeout).await;
        }
    }

    fn warn(&self, problem: &'static str, details: impl std::fmt::Display) {
        if let Some(suppressed) = self.log.next_line(problem) {
            tracing::warn!(suppressed, "{problem}: {details}");
        }
    }
}

/// The unread data that a client may send. A few streams with slow handlers leave room for the others.
const STREAM_WINDOW_BYTES: u32 = 1 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 4 * STREAM_WINDOW_BYTES;

/// The unsent data of a stream beyond which it takes no further items.
const SEND_BUFFER_BYTES: usize = 64 * 1024;

/// Limits the head of a request.
const HTTP1_BUFFER_BYTES: usize = 64 * 1024;

/// The silence after which a ping checks that the client still exists.
const PING_INTERVAL: Duration = Duration::from_secs(60);

const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
