//! The transports: QUIC, TCP, Unix sockets and WebSocket, with their TLS handshakes and their flow control.
//!
//! Uses `sys`, `wire`, `call`, `limits` and `config`.
//!
//! Offers one kind of [`Connection`] for all of them: streams, the peer's key and certificates, and knowledge about
//! delivery.
//!
//! | question | answer |
//! |---|---|
//! | Was the data delivered? | [`SendStream::delivered`], or [`Connection::delivered`] for all acknowledged data |
//! | Did the data never leave? | [`Path::sent`] is the same as before the data was passed on |
//! | Is the peer alive? | [`Path::heard`] changes after [`Connection::ping`] |
//!
//! Each type is an enum with a variant for each carrier, so that a call passes no virtual function. Programs use
//! `quic`, or `qmux` on a socket of `tcp` or `browser`, and unit tests use `memory`. No other module uses s2n-quic, and
//! only `config/certificates` also uses rustls.
//!
//! A new carrier adds a variant to the enums of a connection and of both halves of a stream, with their common
//! operations. It opens, accepts, finishes and resets streams with flow control, closes the connection with a reason,
//! and provides the peer's address and certificates. For retries and liveness, it also tells whether data was
//! delivered, whether it never left, and whether the peer is alive. `carrier/quic/workarounds` lists everything that
//! depends on the version of s2n-quic.
//!
//! `carrier/qmux` is the carrier for all byte streams: a state without IO, and one task for each connection.
//! `carrier/tcp` and `carrier/browser` provide the sockets below it, `server/streams` admits their clients, and
//! `client/connect/fallback` lets TCP race with QUIC. Only `sys/` and the hand-over depend on the operating system.

/// Evaluates `$body` with `$inner` bound to the value of the enum's carrier.
macro_rules! by_carrier {
    ($value:expr, $inner:ident => $body:expr) => {
        match $value {
            #[cfg(not(browser))]
            Self::Quic($inner) => $body,
            #[cfg(qmux)]
            Self::QMux($inner) => $body,
            #[cfg(test)]
            Self::Memory($inner) => $body,
        }
    };
}

#[cfg(browser)]
mod browser;
#[cfg(qmux)]
mod byte_stream;
mod credit;
mod errors;
mod flow_control;
mod frames;
#[cfg(test)]
mod memory;
mod path;
#[cfg(not(browser))]
mod ports;
mod probing;
#[cfg(qmux)]
mod qmux;
#[cfg(not(browser))]
mod quic;
#[cfg(not(browser))]
mod quic_only;
mod stream;
#[cfg(tcp)]
mod tcp;
#[cfg(not(browser))]
mod tls;
#[cfg(not(browser))]
mod watchdog;

#[cfg(tcp)]
pub use tcp::proxy_protocol::skip_proxy_header;
#[cfg(tcp)]
#[cfg_attr(not(feature = "gateway"), allow(unreachable_pub, reason = "only gateways get these items"))]
pub use tcp::proxy_protocol::{ProxyHeaderError, read_proxy_header};

#[cfg(browser)]
pub(crate) use browser::connect as connect_in_browser;
pub(crate) use credit::{
    Credits, ReadAhead, Receiver as CreditReceiver, Sender as CreditSender, Subscription, WindowPool,
};
pub(crate) use flow_control::{Windows, streams_withheld};
pub(crate) use frames::{FRAMES_PER_TURN, FrameReceiver, join as join_fragments, truncated};
#[cfg(test)]
pub(crate) use memory::{WINDOW_BYTES as MEMORY_WINDOW_BYTES, cut, pair as memory_pair};
pub(crate) use path::{LOCAL_RTT_MAX, PING_INTERVAL, Path};
#[cfg(not(browser))]
pub(crate) use ports::{ListeningSocket, Ports};
pub(crate) use probing::{ConnectionUse, GRACE as PROBING_GRACE};
#[cfg(websocket)]
pub(crate) use qmux::PROTOCOL as QMUX_PROTOCOL;
#[cfg(all(qmux, not(browser)))]
pub(crate) use qmux::Rescuer;
#[cfg(all(qmux, any(test, feature = "fuzzing")))]
pub(crate) use qmux::fuzzing::records as fuzz_records;
#[cfg(qmux)]
pub(crate) use qmux::{RemoteEnd, Role as QmuxRole, start as start_qmux};
#[cfg(all(any(test, feature = "fuzzing"), not(browser)))]
pub(crate) use quic::fuzz_packets;
#[cfg(tcp)]
pub(crate) use quic::is_other_program;
#[cfg(all(test, feature = "tcp"))]
pub(crate) use quic::other_program;
#[cfg(not(browser))]
pub(crate) use quic::{
    HandshakeAdmission, Listener as QuicListener, SentBuffers, Socket as QuicSocket, connect as connect_quic, reachable,
};
pub(crate) use stream::{ReceiveStream, SendStream};
#[cfg(all(tcp, feature = "gateway"))]
pub(crate) use tcp::tls::accept_http as accept_https;
#[cfg(websocket)]
pub(crate) use tcp::websocket::{
    InvalidUpgrade, accept as accept_websocket, is_handshake as is_websocket_handshake, serve as serve_websocket,
};
#[cfg(tcp)]
pub(crate) use tcp::{
    Accepted, Listener as TcpListener, Socket as TcpSocket, buffered, connect_stream, prepare as prepare_tcp,
    proxy_protocol::is_header as is_proxy_header, tls::accept as accept_tls,
};
#[cfg(all(tcp, feature = "gateway"))]
pub(crate) use tls::Versions as TlsVersions;
#[cfg(not(browser))]
pub(crate) use tls::{ClientCertificate, ServerCertificate};

use std::{net::SocketAddr, sync::Arc, time::Duration};

use crate::{
    Carrier, RpcError,
    call::{Link, PeerKey},
    wire::CloseCode,
};

/// The two halves of a bidirectional stream.
pub(crate) type Stream = (ReceiveStream, SendStream);

/// A new connection, and the streams that its peer opens.
pub(crate) type Connected = (Arc<Connection>, Acceptor);

/// A connection to a peer. It does not tell which end has opened it.
pub(crate) enum Connection {
    #[cfg(not(browser))]
    Quic(quic::Connection),
    #[cfg(qmux)]
    QMux(qmux::Connection),
    #[cfg(test)]
    Memory(memory::Connection),
}

/// Accepts the streams that the peer opens.
pub(crate) enum Acceptor {
    #[cfg(not(browser))]
    Quic(quic::Acceptor),
    #[cfg(qmux)]
    QMux(qmux::Acceptor),
    #[cfg(test)]
    Memory(memory::Acceptor),
}

impl Connection {
    /// Runs `send`, and then passes the data that it has sent to the socket at once, if the carrier can do so.
    #[inline]
    pub(crate) fn send_together<T>(&self, send: impl FnOnce() -> T) -> T {
        #[cfg(qmux)]
        let _cork = if let Self::QMux(connection) = self { Some(connection.cork()) } else { None };
        send()
    }

    /// Opens a bidirectional stream. Waits while the peer permits no more streams.
    pub(crate) async fn open(&self) -> Result<Stream, RpcError> {
        by_carrier!(self, connection => connection.open().await)
    }

    /// Opens a unidirectional stream.
    pub(crate) async fn open_send(&self) -> Result<SendStream, RpcError> {
        by_carrier!(self, connection => connection.open_send().await)
    }

    /// Returns how many bidirectional streams this end may have open.
    pub(crate) fn streams_max(&self) -> usize {
        by_carrier!(self, connection => connection.streams_max())
    }

    /// Returns the measurements of the connection's path, which the carrier keeps up to date.
    pub(crate) fn path(&self) -> &Arc<Path> {
        by_carrier!(self, connection => &connection.path)
    }

    /// Sends a ping, which the peer acknowledges. Does nothing if the connection is closed.
    pub(crate) fn ping(&self) {
        let _ = by_carrier!(self, connection => connection.ping());
    }

    /// Returns why the connection has ended, or `None` if it is open. Sends nothing.
    pub(crate) fn close_reason(&self) -> Option<RpcError> {
        by_carrier!(self, connection => connection.close_reason())
    }

    /// Returns roughly how much memory the carrier takes for a stream that the peer does not read, at most.
    pub(crate) fn send_buffer_bytes(&self) -> usize {
        by_carrier!(self, connection => connection.send_buffer_bytes())
    }

    /// Lets the windows of bidirectional streams grow, because the peer obeys credit.
    pub(crate) fn widen_streams(&self) {
        by_carrier!(self, connection => connection.widen_streams());
    }

    /// Waits until the data that counts as acknowledged has reached the peer's process, or the connection has ended.
    pub(crate) async fn delivered(&self) {
        by_carrier!(self, connection => connection.delivered().await);
    }

    /// Waits until [`Link::unread_bytes`] may have grown. Supports one waiting task, and is cancel safe.
    pub(crate) async fn unread_grown(&self) {
        by_carrier!(self, connection => connection.unread_grown().await)
    }

    /// Removes and returns the peer's verified certificate chain. It is empty if the peer has none, or if the settings
    /// do not need it.
    pub(crate) fn take_certificates(&self) -> Vec<Vec<u8>> {
        by_carrier!(self, connection => connection.take_certificates())
    }
}

impl Link for Connection {
    fn peer_addr(&self) -> SocketAddr {
        by_carrier!(self, connection => connection.peer_addr)
    }

    fn carrier(&self) -> Carrier {
        by_carrier!(self, connection => connection.carrier)
    }

    fn peer_key(&self) -> PeerKey {
        by_carrier!(self, connection => connection.peer_key())
    }

    fn close(&self, code: CloseCode) {
        by_carrier!(self, connection => connection.close(code));
    }

    fn unread_bytes(&self) -> usize {
        by_carrier!(self, connection => connection.unread_bytes())
    }

    fn round_trip(&self) -> Option<std::time::Duration> {
        Some(self.path().smoothed_rtt()).filter(|round_trip| !round_trip.is_zero())
    }
}

impl Acceptor {
    /// Returns an acceptor for another task. From then on, this one must not accept bidirectional streams.
    pub(crate) fn split_off(&mut self) -> Self {
        match self {
            #[cfg(not(browser))]
            Self::Quic(acceptor) => Self::Quic(acceptor.split_off()),
            #[cfg(qmux)]
            Self::QMux(acceptor) => Self::QMux(acceptor.clone()),
            #[cfg(test)]
            Self::Memory(acceptor) => Self::Memory(acceptor.clone()),
        }
    }

    /// Accepts a bidirectional stream. Returns `None` if the connection was closed without an error. Cancel safe.
    pub(crate) async fn accept(&mut self) -> Result<Option<Stream>, RpcError> {
        by_carrier!(self, acceptor => acceptor.accept().await)
    }

    /// Like [`Acceptor::accept`], for a unidirectional stream.
    pub(crate) async fn accept_receive(&mut self) -> Result<Option<ReceiveStream>, RpcError> {
        by_carrier!(self, acceptor => acceptor.accept_receive().await)
    }
}

/// The time in which an endpoint sends a close frame, or closes its socket once its connections are gone. s2n-quic
/// reports neither.
pub(crate) const CLOSE_GRACE: Duration = Duration::from_millis(10);

/// The time in which an endpoint that is no longer needed has told its peers and released its port.
pub(crate) const CLOSING_TIME: Duration = Duration::from_secs(1);
