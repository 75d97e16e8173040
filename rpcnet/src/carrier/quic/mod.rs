//! The QUIC carrier, based on s2n-quic.
//!
//! [`connect`] opens a connection, and a [`Listener`] accepts them. Each has an endpoint, which is a socket ([`udp`])
//! and one task ([`event_loop`]). [`workarounds`] lists everything that depends on the version of s2n-quic.

mod client;
mod clock;
mod congestion;
mod connection_id;
mod errors;
mod event_loop;
mod events;
#[cfg_attr(not(linux), path = "handover/unsupported.rs")]
mod handover;
mod handshake_limit;
mod listener;
mod port_unreachable;
mod reachability;
mod reset;
mod settings;
#[cfg(feature = "simulation")]
mod simulated;
mod socket;
#[cfg(test)]
mod tests;
mod udp;
mod workarounds;

use std::{
    any::Any,
    future::pending,
    mem,
    net::{IpAddr, SocketAddr},
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use parking_lot::Mutex;
use s2n_quic::{
    application,
    connection::{BidirectionalStreamAcceptor, Handle, ReceiveStreamAcceptor},
    stream::BidirectionalStream,
};
use tokio::sync::Notify;

pub(crate) use client::connect;
#[cfg(feature = "tcp")]
pub(crate) use errors::is_other_program;
#[cfg(all(test, feature = "tcp"))]
pub(crate) use errors::other_program;
pub(crate) use handover::SharedPort;
pub(crate) use handshake_limit::HandshakeAdmission;
pub(crate) use listener::{Listener, bind};
pub(crate) use reachability::reachable;
pub(crate) use socket::Socket;
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) use workarounds::fuzz_packets;
pub(crate) use workarounds::{ReceiveStream, SendStream, SentBuffers};

use super::{CLOSE_GRACE, CLOSING_TIME, Connected, Path, Stream};
use crate::{Carrier, RpcError, call::PeerKey, config::ConnectionSettings, wire::CloseCode};
use client::SocketCloser;
use errors::connection_error;
use events::Record;
use udp::SocketHandle;
use workarounds::{Received, SendBuffer};

/// A QUIC connection whose handshake is complete.
pub(crate) struct Connection {
    handle: Arc<Handle>,
    socket: SocketHandle,
    pub(super) carrier: Carrier,
    pub(super) peer_addr: SocketAddr,
    pub(super) path: Arc<Path>,
    has_keep_alive: bool,
    streams_max: usize,
    send_buffer: SendBuffer,
    /// The endpoint, if the next connection has to use the same port.
    pub(super) local_port: Option<Arc<dyn Any + Send + Sync>>,
    /// `None` on a server, and after the connection was closed.
    closer: Mutex<Option<SocketCloser>>,
    unread_grown: Arc<Notify>,
}

/// Accepts the streams of each kind that was not passed to another acceptor.
pub(crate) struct Acceptor {
    bidirectional: Option<BidirectionalStreamAcceptor>,
    unidirectional: Option<ReceiveStreamAcceptor>,
    send_buffer: SendBuffer,
}

impl Connection {
    fn established(
        mut connection: s2n_quic::Connection,
        handle: Arc<Handle>,
        socket: &SocketHandle,
        settings: &ConnectionSettings,
        local_port: Option<Arc<dyn Any + Send + Sync>>,
        closer: Option<SocketCloser>,
    ) -> Result<Connected, RpcError> {
        let has_keep_alive = settings.keep_alive_interval.is_some();
        connection.keep_alive(has_keep_alive).map_err(connection_error)?;
        let (bidirectional, unidirectional) = connection.split().1.split();
        let record =
            handle.query_event_context(|record: &Record| (record.addr, Arc::clone(&record.path), record.streams_max));
        let Ok((Some(peer_addr), path, streams_max)) = record else { return Err(super::errors::closed()) };
        let send_buffer = settings::send_buffer(settings, peer_addr, &path);
        let acceptor = Acceptor {
            bidirectional: Some(bidirectional),
            unidirectional: Some(unidirectional),
            send_buffer: send_buffer.another(),
        };
        let streams_max = streams_max.min(settings.quic_streams_max()) as usize;
        let unread_grown =
            handle.query_event_context(|received: &Received| Arc::clone(&received.grown)).unwrap_or_default();
        let connection = Self {
            carrier: Carrier::Quic,
            handle,
            socket: socket.clone(),
            peer_addr,
            path,
            has_keep_alive,
            streams_max,
            send_buffer,
            local_port,
            closer: Mutex::new(closer),
            unread_grown,
        };
        Ok((Arc::new(super::Connection::Quic(connection)), super::Acceptor::Quic(acceptor)))
    }

    pub(super) async fn open(&self) -> Result<Stream, RpcError> {
        let stream = Handle::clone(&self.handle).open_bidirectional_stream().await.map_err(connection_error)?;
        Ok(split(stream, self.send_buffer.another()))
    }

    pub(super) async fn open_send(&self) -> Result<super::SendStream, RpcError> {
        let stream = Handle::clone(&self.handle).open_send_stream().await.map_err(connection_error)?;
        Ok(super::SendStream::Quic(SendStream::new(stream, self.send_buffer.another())))
    }

    pub(super) fn streams_max(&self) -> usize {
        self.streams_max
    }

    /// Returns at once, because the peer has acknowledged the data itself.
    pub(super) async fn delivered(&self) {}

    pub(super) fn peer_key(&self) -> PeerKey {
        self.peer_addr.into()
    }

    pub(super) fn ping(&self) -> Result<(), RpcError> {
        Handle::clone(&self.handle).ping().map_err(connection_error)
    }

    pub(super) fn close_reason(&self) -> Option<RpcError> {
        // s2n-quic reports the reason only as the error of an operation. This one changes nothing.
        Handle::clone(&self.handle).keep_alive(self.has_keep_alive).err().map(connection_error)
    }

    pub(super) fn send_buffer_bytes(&self) -> usize {
        self.send_buffer.bytes_min()
    }

    pub(super) fn widen_streams(&self) {
        self.query(|received: &mut Received| received.is_wide = true);
        self.path.has_wide_windows.store(true, Ordering::Relaxed);
    }

    pub(super) fn close(&self, code: CloseCode) {
        close(&self.handle, code);
        if let Some(closer) = self.closer.lock().take() {
            closer.close_soon();
        }
    }

    pub(super) async fn peer_gone(&self) -> RpcError {
        let refusals = self.socket.refusals(self.peer_addr);
        port_unreachable::peer_gone(&self.path, || drop(self.ping()), || refusals.refused()).await
    }

    pub(super) async fn client_gone(&self, expects_probes: impl Fn() -> bool) {
        if !self.socket.reads_refusals() {
            return pending().await;
        }
        let refusals = self.socket.refusals(self.peer_addr);
        // The reports are about the client's first address.
        let quiet_at_first_address = |record: &mut Record| (!record.paths.has_changed()).then_some(record.quiet);
        let quiet = || self.query(quiet_at_first_address).filter(|_| expects_probes());
        port_unreachable::client_gone(&self.path, quiet, || refusals.refused()).await;
    }

    pub(super) async fn worn_out(&self) {
        let is_worn_out = self.query(|record: &mut Record| Arc::clone(&record.paths.is_worn_out));
        is_worn_out.notified().await;
    }

    pub(super) async fn unread_grown(&self) {
        self.unread_grown.notified().await;
    }

    pub(super) fn unread_bytes(&self) -> usize {
        self.handle.query_event_context(Received::unread).unwrap_or_default()
    }

    pub(super) fn has_old_gap(&self, progress_min: usize, checks: u32) -> bool {
        self.query(|received: &mut Received| received.has_old_gap(progress_min as u64, checks))
    }

    pub(super) fn take_wasted_time(&self) -> Duration {
        self.query(|record: &mut Record| mem::take(&mut record.paths.spinning))
    }

    pub(super) fn take_certificates(&self) -> Vec<Vec<u8>> {
        self.query(|record: &mut Record| mem::take(&mut record.certificates))
    }

    /// Reads the state that an event subscriber keeps. Returns the default value if QUIC has forgotten the connection.
    fn query<C: 'static, T: Default>(&self, read: impl FnOnce(&mut C) -> T) -> T {
        Handle::clone(&self.handle).query_event_context_mut(read).unwrap_or_default()
    }
}

impl Acceptor {
    pub(super) fn split_off(&mut self) -> Self {
        Self { bidirectional: self.bidirectional.take(), unidirectional: None, send_buffer: self.send_buffer.another() }
    }

    pub(super) async fn accept(&mut self) -> Result<Option<Stream>, RpcError> {
        let Some(acceptor) = &mut self.bidirectional else { return Ok(None) };
        let stream = acceptor.accept_bidirectional_stream().await.map_err(connection_error)?;
        Ok(stream.map(|stream| split(stream, self.send_buffer.another())))
    }

    pub(super) async fn accept_receive(&mut self) -> Result<Option<super::ReceiveStream>, RpcError> {
        let Some(acceptor) = &mut self.unidirectional else { return Ok(None) };
        let stream = acceptor.accept_receive_stream().await.map_err(connection_error)?;
        Ok(stream.map(|stream| super::ReceiveStream::Quic(stream.into())))
    }
}

fn split(stream: BidirectionalStream, buffer: SendBuffer) -> Stream {
    let (receive, send) = stream.split();
    (super::ReceiveStream::Quic(receive.into()), super::SendStream::Quic(SendStream::new(send, buffer)))
}

/// Returns the IP address and port, without the flow label and other fields that the system may add to IPv6 addresses.
fn key_of(addr: SocketAddr) -> (IpAddr, u16) {
    (addr.ip().to_canonical(), addr.port())
}

fn close(handle: &Handle, code: CloseCode) {
    handle.close(application::Error::from(code.number()));
}
