//! Replaces `readiness` on other systems than Linux: registers a copy of the socket as one of tokio's own.

use std::{
    convert::Infallible,
    io,
    net::UdpSocket,
    task::{Context, Poll},
};

use tokio::io::Interest;

pub(crate) struct Readiness(tokio::net::UdpSocket);

impl Readiness {
    pub(crate) fn for_reading(socket: &UdpSocket) -> io::Result<Self> {
        let copy = socket.try_clone()?;
        copy.set_nonblocking(true)?;
        copy.try_into().map(Self)
    }

    pub(crate) fn for_writing(socket: &UdpSocket) -> io::Result<Self> {
        Self::for_reading(socket)
    }

    pub(crate) fn poll_readable(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.0.poll_recv_ready(cx)
    }

    pub(crate) fn try_read(&self, read: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        self.0.try_io(Interest::READABLE, read)
    }

    pub(crate) fn poll_writable(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.0.poll_send_ready(cx)
    }

    /// Returns at once, because there is no error queue.
    pub(crate) async fn on_errors(&self, _: impl Fn()) -> Option<Infallible> {
        None
    }
}
