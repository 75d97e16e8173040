//! Sends batches of packets to a socket.

use std::{
    io,
    net::UdpSocket,
    sync::Arc,
    task::{Context, Poll, ready},
};

use super::{batch::Batch, socket::RawSocket};
use crate::sys::Readiness;

/// Accepts batches of packets while there is room.
pub(super) trait PacketSink {
    /// Sends `batch`, whose packets are in `bytes`.
    ///
    /// # Errors
    ///
    /// Returns `WouldBlock` if there is no room. In that case, nothing was sent. After other errors, the packets are
    /// lost.
    fn send(&self, batch: &Batch, bytes: &[u8]) -> io::Result<()>;

    /// Sends `batch` as soon as there is room. It is lost if it is refused even then.
    fn poll_send(&mut self, cx: &mut Context<'_>, batch: &Batch, bytes: &[u8]) -> Poll<()>;

    /// Releases the resources with which [`poll_send`](Self::poll_send) waits for room.
    fn stop_waiting(&mut self);
}

pub(super) struct SocketSink {
    socket: Arc<RawSocket>,
    room: Room,
}

impl SocketSink {
    pub(super) fn new(socket: Arc<RawSocket>) -> Self {
        Self { socket, room: Room::default() }
    }
}

impl PacketSink for SocketSink {
    fn send(&self, batch: &Batch, bytes: &[u8]) -> io::Result<()> {
        self.socket.send(batch, bytes)
    }

    fn poll_send(&mut self, cx: &mut Context<'_>, batch: &Batch, bytes: &[u8]) -> Poll<()> {
        self.room.poll_send(cx, &self.socket.system, || self.socket.send(batch, bytes))
    }

    fn stop_waiting(&mut self) {
        self.room = Room::default();
    }
}

/// Waits for room in a socket's send buffer.
#[derive(Default)]
struct Room {
    /// A registration that reports when the socket is writable. It exists only while a batch waits, because otherwise
    /// every sent packet would wake the runtime.
    writable: Option<Readiness>,
}

impl Room {
    /// Calls `send`. If that would block, calls it once more when the system reports room.
    ///
    /// A batch that is refused again is lost, because it may never fit, and would block all later packets. An error
    /// report also ends the wait. QUIC treats both losses as congestion, which a full buffer is.
    fn poll_send(&mut self, cx: &mut Context<'_>, socket: &UdpSocket, send: impl Fn() -> io::Result<()>) -> Poll<()> {
        if self.writable.is_none() && send().is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock) {
            // Waiting requires a free file descriptor and a running runtime. Otherwise, the batch is lost.
            self.writable = Readiness::for_writing(socket).ok();
        }
        if let Some(writable) = &self.writable {
            let _ = ready!(writable.poll_writable(cx));
            self.writable = None;
            let _ = send();
        }
        Poll::Ready(())
    }
}

#[cfg(test)]
mod tests {
    use std::{cell::Cell, future::poll_fn};

    use super::*;

    #[tokio::test]
    async fn batch_that_never_fits_is_dropped_after_a_second_attempt() {
        let socket = UdpSocket::bind("127.0.0.1:0").expect("a free port");
        let attempts = Cell::new(0);
        let refuse = || {
            attempts.set(attempts.get() + 1);
            Err(io::ErrorKind::WouldBlock.into())
        };
        let mut room = Room::default();
        poll_fn(|cx| room.poll_send(cx, &socket, refuse)).await;
        assert_eq!(attempts.get(), 2);
        assert!(room.writable.is_none());
    }
}
