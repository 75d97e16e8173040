//! The stream carrier: QUIC's streams and flow control on any byte stream (QMux, draft-ietf-quic-qmux-02).
//!
//! [`mux`] is the state of a connection. The session changes it through the handles in this file, and one task
//! ([`driver`]) moves [`record`]s between it and the socket. [`timers`] and [`in_flight`] tell the task when to ping,
//! and how much to send.
//!
//! QMux has no acknowledgements. Data counts as acknowledged when the socket has taken it, and
//! [`Connection::delivered`] confirms with a ping that it has arrived.

mod batch;
mod driver;
mod frame;
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) mod fuzzing;
mod in_flight;
mod mux;
pub(super) mod record;
#[cfg(not(browser))]
mod rescuer;
mod shared;
mod stream;
#[cfg(test)]
mod tests;
mod timers;

use std::{
    future::poll_fn,
    mem,
    net::SocketAddr,
    slice,
    sync::Arc,
    task::{Context, Poll},
};

use bytes::Bytes;
use parking_lot::Mutex;

pub(crate) use driver::Task;
#[cfg(not(browser))]
pub(crate) use rescuer::Rescuer;
pub(crate) use shared::Cork;

use super::{
    Connected, Path, Stream,
    byte_stream::Socket,
    errors::lost,
    flow_control::{RESPONSE_STREAMS_MAX, STREAM_WINDOW_BYTES, Windows, response_streams_of_client},
};
use crate::{Carrier, RpcError, call::PeerKey, config::ConnectionSettings, sys::Instant, wire::CloseCode};
use driver::Driver;
use frame::{BIDIRECTIONAL, Close, Parameters, UNIDIRECTIONAL};
use mux::Mux;
use shared::Shared;
use timers::{KeepAlive, NO_TIMEOUT, Timers};

/// The other end of a byte stream.
#[derive(Clone, Debug)]
pub(crate) struct RemoteEnd {
    pub(crate) carrier: Carrier,
    pub(crate) addr: SocketAddr,
    pub(crate) key: PeerKey,
    /// Whether the peer runs on this machine, whose system ends the stream when the peer is gone.
    pub(crate) is_local: bool,
    /// The verified certificate chain, if this end has made a TLS handshake.
    pub(crate) certificates: Vec<Vec<u8>>,
    /// Whether a server has taken the connection from a socket that its successor would have served.
    #[cfg(tcp)]
    pub(crate) is_owed_service: bool,
}

impl RemoteEnd {
    pub(crate) fn new(carrier: Carrier, addr: SocketAddr) -> Self {
        Self {
            carrier,
            addr,
            key: addr.into(),
            is_local: carrier == Carrier::Unix,
            certificates: Vec::new(),
            #[cfg(tcp)]
            is_owed_service: false,
        }
    }
}

/// The end of a connection.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Role {
    Client,
    Server { streams_max: u64 },
}

/// Starts a connection on a byte stream. The caller must run its task.
pub(crate) fn start(socket: Socket, peer: RemoteEnd, role: Role, settings: &ConnectionSettings) -> (Connected, Task) {
    let (is_server, windows, streams_max) = match role {
        Role::Client => {
            let streams_max = if settings.is_duplex { settings.quic_streams_max() } else { 0 };
            (false, Windows::of_client(settings), [streams_max, RESPONSE_STREAMS_MAX])
        }
        Role::Server { streams_max } => {
            let responses_max = response_streams_of_client(settings.is_duplex, streams_max);
            (true, Windows::of_server(settings), [streams_max, responses_max])
        }
    };
    let idle_timeout = (!(peer.is_local && settings.has_default_idle_timeout)).then_some(settings.idle_timeout);
    let own = Parameters {
        idle_timeout_ms: idle_timeout.map_or(0, |timeout| timeout.as_millis() as u64),
        connection_window: windows.connection,
        stream_windows: [windows.stream, windows.stream, windows.stream_max],
        streams_max,
    };
    let mut mux = Mux::new(is_server, own);
    // The first ping measures the round-trip time.
    let _ = mux.ping();
    let path = Arc::new(Path::of_byte_stream(idle_timeout.is_none()));
    let keep_alive = match settings.keep_alive_interval {
        Some(interval) => KeepAlive::After(interval),
        // Browsers throttle the timers of hidden tabs, but deliver their messages.
        None if is_server && peer.carrier == Carrier::WebSocket && settings.has_default_keep_alive => {
            KeepAlive::AsBackup
        }
        None => KeepAlive::Never,
    };
    let timers = Timers::new(idle_timeout.unwrap_or(NO_TIMEOUT), keep_alive, Instant::now());
    let shared = Arc::new(Shared::new(mux, Driver::new(socket, Arc::clone(&path), timers)));
    let task = Task(Arc::clone(&shared));
    let connection = Connection {
        shared: Arc::clone(&shared),
        carrier: peer.carrier,
        peer_addr: peer.addr,
        key: peer.key,
        certificates: Mutex::new(peer.certificates),
        own_streams_max: settings.quic_streams_max(),
        path,
    };
    ((Arc::new(super::Connection::QMux(connection)), super::Acceptor::QMux(Acceptor(shared))), task)
}

impl Shared {
    fn receive(self: &Arc<Self>, id: u64) -> super::ReceiveStream {
        super::ReceiveStream::QMux(ReceiveStream { shared: Arc::clone(self), id })
    }

    fn send(self: &Arc<Self>, id: u64) -> super::SendStream {
        super::SendStream::QMux(SendStream { shared: Arc::clone(self), id })
    }
}

pub(crate) struct Connection {
    shared: Arc<Shared>,
    pub(super) carrier: Carrier,
    pub(super) peer_addr: SocketAddr,
    key: PeerKey,
    certificates: Mutex<Vec<Vec<u8>>>,
    own_streams_max: u64,
    pub(super) path: Arc<Path>,
}

impl Connection {
    pub(super) async fn open(&self) -> Result<Stream, RpcError> {
        let id = self.shared.wait(|mux| mux.open(BIDIRECTIONAL)).await?;
        Ok((self.shared.receive(id), self.shared.send(id)))
    }

    pub(super) async fn open_send(&self) -> Result<super::SendStream, RpcError> {
        Ok(self.shared.send(self.shared.wait(|mux| mux.open(UNIDIRECTIONAL)).await?))
    }

    pub(super) fn cork(&self) -> Cork<'_> {
        self.shared.cork()
    }

    pub(super) fn streams_max(&self) -> usize {
        let peer = self.shared.with(|mux| mux.peer).unwrap_or_default();
        peer.streams_max[BIDIRECTIONAL].min(self.own_streams_max) as usize
    }

    pub(super) fn peer_key(&self) -> PeerKey {
        self.key
    }

    pub(super) fn ping(&self) -> Result<(), RpcError> {
        self.shared.with(Mux::ping).map(drop)
    }

    pub(super) fn close_reason(&self) -> Option<RpcError> {
        self.shared.with(|mux| mux.end.clone())
    }

    pub(super) async fn delivered(&self) {
        self.shared.delivered().await;
    }

    pub(super) fn send_buffer_bytes(&self) -> usize {
        STREAM_WINDOW_BYTES as usize
    }

    pub(super) fn widen_streams(&self) {
        self.shared.with(Mux::widen_streams);
    }

    pub(super) fn close(&self, code: CloseCode) {
        let farewell = Close::Application(code.number().into());
        self.shared.with(|mux| mux.close(lost("this side closed the connection"), Some(farewell)));
    }

    pub(super) async fn unread_grown(&self) {
        self.shared.unread_grown.notified().await;
    }

    pub(super) fn unread_bytes(&self) -> usize {
        Some(self.shared.with(|mux| mux.unread_memory())).filter(|bytes| *bytes >= UNCOUNTED_BYTES).unwrap_or(0)
    }

    pub(super) fn take_certificates(&self) -> Vec<Vec<u8>> {
        mem::take(&mut self.certificates.lock())
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.close(CloseCode::Done);
    }
}

#[derive(Clone)]
pub(crate) struct Acceptor(Arc<Shared>);

impl Acceptor {
    pub(super) async fn accept(&mut self) -> Result<Option<Stream>, RpcError> {
        let id = self.0.wait(|mux| mux.accept(BIDIRECTIONAL)).await?;
        Ok(Some((self.0.receive(id), self.0.send(id))))
    }

    pub(super) async fn accept_receive(&mut self) -> Result<Option<super::ReceiveStream>, RpcError> {
        Ok(Some(self.0.receive(self.0.wait(|mux| mux.accept(UNIDIRECTIONAL)).await?)))
    }
}

pub(crate) struct ReceiveStream {
    shared: Arc<Shared>,
    id: u64,
}

impl ReceiveStream {
    pub(super) fn id(&self) -> u64 {
        self.id
    }

    pub(super) fn poll_receive(&mut self, cx: &Context<'_>) -> Poll<Result<Option<Bytes>, RpcError>> {
        self.shared.with(|mux| mux.poll_receive(self.id, cx))
    }

    pub(super) fn pause(&self) {}

    pub(super) fn expect_end_within(&self, bytes: usize) {
        self.shared.with(|mux| mux.expect_end_within(self.id, bytes));
    }

    pub(super) fn poll_failure(&mut self, cx: &Context<'_>) -> Poll<RpcError> {
        self.shared.with(|mux| mux.poll_failure(self.id, cx))
    }
}

impl Drop for ReceiveStream {
    fn drop(&mut self) {
        self.shared.with(|mux| mux.drop_receiving(self.id));
    }
}

pub(crate) struct SendStream {
    shared: Arc<Shared>,
    id: u64,
}

impl SendStream {
    pub(super) fn id(&self) -> u64 {
        self.id
    }

    pub(super) fn poll_send(&mut self, chunk: &mut Bytes, cx: &Context<'_>) -> Poll<Result<(), RpcError>> {
        self.shared.with(|mux| mux.poll_send(self.id, slice::from_mut(chunk), cx))
    }

    pub(super) fn poll_send_now(&mut self, chunk: &mut Bytes, cx: &Context<'_>) -> Poll<Result<(), RpcError>> {
        let _cork = self.shared.cork();
        self.shared.with(|mux| mux.poll_send(self.id, slice::from_mut(chunk), cx))
    }

    pub(super) async fn send_vectored(&mut self, chunks: &mut [Bytes]) -> Result<(), RpcError> {
        poll_fn(|cx| self.shared.with(|mux| mux.poll_send(self.id, chunks, cx))).await
    }

    pub(super) fn unacknowledged(&mut self) -> usize {
        self.shared.with(|mux| mux.unwritten(self.id))
    }

    pub(super) fn poll_acknowledged(&mut self, cx: &Context<'_>) -> Poll<()> {
        self.shared.with(|mux| mux.poll_written(self.id, cx))
    }

    pub(super) fn delivered(&self) -> impl Future<Output = ()> + Send + use<> {
        let shared = Arc::clone(&self.shared);
        async move { shared.delivered().await }
    }

    pub(super) fn finish(&mut self) -> Result<(), RpcError> {
        self.shared.with(|mux| mux.finish(self.id))
    }

    pub(super) async fn close(&mut self) {
        let _ = self.finish();
        poll_fn(|cx| self.poll_acknowledged(cx)).await;
    }
}

impl Drop for SendStream {
    fn drop(&mut self) {
        self.shared.with(|mux| mux.drop_sending(self.id));
    }
}

/// The number of unread bytes below which a connection counts as having none.
const UNCOUNTED_BYTES: usize = 8 * 1024;

/// The name of the protocol in TLS (ALPN) and in WebSocket, which permits no slash.
pub(crate) const PROTOCOL: &str = "qmux-02.rpcnet-1";
