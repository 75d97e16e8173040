//! Accepts connections, makes their handshakes, and ends them in a shutdown.

use std::{fmt::Display, future::pending, io, net::SocketAddr, sync::Arc, time::Duration};

use rpcnet::{
    __internal::{
        gateway::{ProxyHeaderError, TlsServer, TrustedProxies, read_proxy_header},
        sockets::{limit_unacknowledged, limit_unsent, listen_tcp},
        timing::LogLimit,
    },
    RemoteCaller,
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpListener, TcpStream},
    task::JoinSet,
    time::sleep,
};

use crate::{Busy, ConnectionLimit, Drain, DrainPhase, InFlight, LAST_WRITES, LocalServer, connections::Connections};

/// How long a gateway keeps an unused connection by default. A request would fail if it crossed the close, so this
/// exceeds the time for which balancers reuse one: 60 s at AWS, and 600 s at Google.
pub const IDLE_TIMEOUT: Duration = Duration::from_secs(620);

/// The part of a gateway that speaks HTTP.
pub trait Protocol: Send + Sync + 'static {
    /// The name in log lines, such as `gRPC`.
    const NAME: &'static str;

    /// Limits the data that waits in the kernel, for a protocol that watches the progress of its writes. Otherwise,
    /// Linux reports free space only in steps of about 1 MB.
    const UNSENT_BYTES_MAX: Option<u32> = None;

    /// Serves a connection until it ends.
    fn serve(
        &self,
        stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
        accepted: Accepted,
    ) -> impl Future<Output = ()> + Send;
}

/// The state of a connection whose handshake is complete.
#[derive(Debug)]
pub struct Accepted {
    /// The address and the verified identity of the client.
    pub caller: RemoteCaller,
    /// Keeps the connection from being replaced.
    pub busy: Busy,
    age_max: Option<Duration>,
    in_flight: InFlight,
}

impl Accepted {
    /// Describes a connection that has no maximum age.
    pub fn new(caller: RemoteCaller, drain: &Drain) -> Self {
        Self { caller, busy: Busy::default(), age_max: None, in_flight: drain.begin() }
    }

    /// Waits until the client should leave, because the connection is old or a shutdown begins.
    pub async fn until_leaving(&mut self) {
        let old = async {
            let Some(age) = self.age_max else { return pending().await };
            sleep(age).await;
        };
        tokio::select! {
            () = self.in_flight.reached(DrainPhase::Closing) => {}
            () = old => {}
        }
    }
}

/// The settings of a gateway's own listener.
pub struct Listener<P> {
    /// Serves the connections.
    pub protocol: P,
    /// `None` for a listener without TLS.
    pub tls: Option<TlsServer>,
    /// The peers whose connections begin with a PROXY header.
    pub balancers: TrustedProxies,
    /// The server in the same process, whose maximum age applies to connections without TLS.
    pub server: Option<LocalServer>,
    /// The maximum number of connections.
    pub limit: ConnectionLimit,
    /// How long sent data may stay unacknowledged. Otherwise, Linux tries to reach a lost machine for 15 minutes.
    pub stall_timeout: Duration,
    /// Controls the shutdown.
    pub drain: Drain,
}

impl<P: Protocol> Listener<P> {
    /// Listens on `addr`. Returns the bound address, and the future that serves the connections.
    pub fn bind(self, addr: SocketAddr) -> io::Result<(SocketAddr, impl Future<Output = ()> + Send + use<P>)> {
        let socket = listen_tcp(addr)?;
        let in_flight = self.drain.begin();
        Ok((socket.local_addr()?, Arc::new(self).run(socket, in_flight)))
    }

    /// Accepts connections until a shutdown begins, and serves them until they end or the shutdown cuts them off.
    async fn run(self: Arc<Self>, socket: TcpListener, mut in_flight: InFlight) {
        let mut connections = Connections::new(self.limit);
        let check_certificates = async {
            let Some(tls) = &self.tls else { return pending().await };
            tls.check_certificates().await;
        };
        tokio::select! {
            () = self.accept(socket, &mut connections) => {}
            () = check_certificates => {}
            () = in_flight.reached(DrainPhase::Closing) => {}
        }
        let cut_off = async {
            in_flight.reached(DrainPhase::Cancelling).await;
            sleep(LAST_WRITES).await;
        };
        tokio::select! {
            () = connections.ended() => {}
            () = cut_off => {}
        }
    }

    async fn accept(self: &Arc<Self>, socket: TcpListener, connections: &mut Connections) {
        use io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset};
        let log = LogLimit::new();
        let mut headers: JoinSet<(TcpStream, SocketAddr, Result<SocketAddr, ProxyHeaderError>)> = JoinSet::new();
        loop {
            let accepted = tokio::select! {
                accepted = socket.accept() => accepted,
                Some(Ok((stream, balancer, header))) = headers.join_next() => {
                    match header {
                        Ok(client) => self.admit(stream, client, connections, &log),
                        Err(ProxyHeaderError::Empty) => {}
                        Err(error) => warn::<P>(&log, "connection of a balancer refused", format!("{balancer}: {error}")),
                    }
                    continue;
                }
            };
            match accepted {
                Ok((stream, addr)) if !self.balancers.contains(addr) => self.admit(stream, addr, connections, &log),
                Ok((_, addr)) if headers.len() >= self.limit.max() => warn::<P>(&log, TOO_MANY, addr),
                Ok((mut stream, addr)) => {
                    headers.spawn(async move {
                        let header = read_proxy_header(&mut stream, addr).await;
                        (stream, addr, header)
                    });
                }
                Err(error) if matches!(error.kind(), ConnectionAborted | ConnectionRefused | ConnectionReset) => {}
                Err(error) => {
                    warn::<P>(&log, "connection not accepted; check the limit of open files", error);
                    connections.close_one();
                    sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }

    fn admit(self: &Arc<Self>, stream: TcpStream, addr: SocketAddr, connections: &mut Connections, log: &LogLimit) {
        let busy = Busy::default();
        if !connections.spawn(addr, busy.clone(), Arc::clone(self).establish(stream, addr, busy)) {
            warn::<P>(log, TOO_MANY, addr);
        }
    }

    async fn establish(self: Arc<Self>, stream: TcpStream, addr: SocketAddr, busy: Busy) {
        set_socket_options(&stream, self.stall_timeout, P::UNSENT_BYTES_MAX);
        let mut accepted = Accepted { busy, ..Accepted::new(RemoteCaller::new(addr), &self.drain) };
        let Some(tls) = &self.tls else {
            accepted.age_max = self.server.as_ref().and_then(LocalServer::replacement_age);
            return self.protocol.serve(stream, accepted).await;
        };
        let handshake = tokio::select! {
            handshake = tls.accept(stream, addr) => handshake,
            () = accepted.in_flight.reached(DrainPhase::Closing) => None,
        };
        let Some((stream, client)) = handshake else { return };
        let accepted = Accepted { caller: client.caller(), age_max: tls.replacement_age(), ..accepted };
        tokio::select! {
            () = self.protocol.serve(stream, accepted) => {}
            () = tls.until_untrusted(&client) => {}
        }
    }
}

fn set_socket_options(stream: &TcpStream, stall_timeout: Duration, unsent_bytes_max: Option<u32>) {
    // This fails if the client has reset the connection, which the first read reports.
    let _ = stream.set_nodelay(true);
    limit_unacknowledged(stream, stall_timeout);
    if let Some(bytes) = unsent_bytes_max {
        limit_unsent(stream, bytes);
    }
}

fn warn<P: Protocol>(log: &LogLimit, problem: &'static str, details: impl Display) {
    if let Some(suppressed) = log.next_line(problem) {
        tracing::warn!(suppressed, "{} {problem}: {details}", P::NAME);
    }
}

const TOO_MANY: &str = "client refused: too many connections, in total or from its address";

const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

#[cfg(test)]
mod tests {
    use super::*;

    /// With Nagle's algorithm, an event waits for the delayed acknowledgement of the head, which takes 40 ms.
    #[tokio::test]
    async fn events_do_not_wait_for_acknowledgements() -> io::Result<()> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let _client = TcpStream::connect(listener.local_addr()?).await?;
        let (stream, _) = listener.accept().await?;
        set_socket_options(&stream, Duration::from_secs(30), None);
        assert!(stream.nodelay()?);
        Ok(())
    }
}
