//! Waits until a UDP socket is ready, with exactly the events that are needed.

use std::{
    convert::Infallible,
    io,
    net::UdpSocket,
    sync::Arc,
    task::{Context, Poll},
};

use tokio::io::{Interest, unix::AsyncFd};

/// The registration of a socket with tokio.
pub(crate) struct Readiness(AsyncFd<Arc<UdpSocket>>);

impl Readiness {
    /// Registers a socket for reading and for errors. With a registration for writing, every sent packet would cause an
    /// event.
    pub(crate) fn for_reading(socket: &Arc<UdpSocket>) -> io::Result<Self> {
        Self::new(Arc::clone(socket), Interest::READABLE | Interest::ERROR)
    }

    pub(crate) fn for_writing(socket: &UdpSocket) -> io::Result<Self> {
        Self::new(Arc::new(socket.try_clone()?), Interest::WRITABLE)
    }

    #[expect(
        deprecated,
        reason = "`with_interest` is unsound only for types that don't own their file descriptor, but sockets do"
    )]
    fn new(socket: Arc<UdpSocket>, interest: Interest) -> io::Result<Self> {
        AsyncFd::with_interest(socket, interest).map(Self)
    }

    #[inline]
    pub(crate) fn poll_readable(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.0.poll_read_ready(cx).map_ok(drop)
    }

    /// Calls `read` if the socket is readable. It no longer is if `read` returns `WouldBlock`.
    #[inline]
    pub(crate) fn try_read(&self, read: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        self.0.try_io(Interest::READABLE, |_| read())
    }

    /// Waits until the send buffer has room, or the socket has an error to report.
    pub(crate) fn poll_writable(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.0.poll_write_ready(cx).map_ok(drop)
    }

    /// Calls `read` whenever the socket's error queue has new entries. Returns if the runtime is ending.
    pub(crate) async fn on_errors(&self, read: impl Fn()) -> Option<Infallible> {
        loop {
            let mut reported = self.0.ready(Interest::ERROR).await.ok()?;
            read();
            reported.clear_ready();
        }
    }
}
