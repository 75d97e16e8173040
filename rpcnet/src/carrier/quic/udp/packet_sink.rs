//! Sends batches of packets to a socket.

use std::{
    future::Future,
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use tokio::time::{Sleep, sleep};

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

    /// Sends `batch` as soon as there is room.
    fn poll_send(&mut self, cx: &mut Context<'_>, batch: &Batch, bytes: &[u8]) -> Poll<()>;

    /// Releases the resources with which [`poll_send`](Self::poll_send) waits for room.
    fn stop_waiting(&mut self);
}

pub(super) struct SocketSink {
    socket: Arc<RawSocket>,
    /// A registration that reports when the socket is writable. It exists only while packets wait for room in the send
    /// buffer, because otherwise every sent packet would wake the runtime.
    writable: Option<Readiness>,
    /// A timer that replaces `writable` while the socket has an error to report, because `writable` would then be ready
    /// at once.
    pause: Option<Pin<Box<Sleep>>>,
}

impl SocketSink {
    pub(super) fn new(socket: Arc<RawSocket>) -> Self {
        Self { socket, writable: None, pause: None }
    }
}

impl PacketSink for SocketSink {
    fn send(&self, batch: &Batch, bytes: &[u8]) -> io::Result<()> {
        self.socket.send(batch, bytes)
    }

    fn poll_send(&mut self, cx: &mut Context<'_>, batch: &Batch, bytes: &[u8]) -> Poll<()> {
        loop {
            if let Some(pause) = &mut self.pause {
                ready!(pause.as_mut().poll(cx));
                self.pause = None;
            }
            if self.writable.is_none() {
                self.writable = Readiness::for_writing(&self.socket.system).ok();
            }
            // Waiting requires a free file descriptor and a running runtime. Otherwise, the batch is lost.
            let Some(writable) = &self.writable else {
                return Poll::Ready(());
            };
            match ready!(writable.poll_write(cx, || self.socket.send(batch, bytes))) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    self.writable = None;
                    self.pause = Some(Box::pin(sleep(PAUSE)));
                }
                _ => return Poll::Ready(()),
            }
        }
    }

    fn stop_waiting(&mut self) {
        self.writable = None;
        self.pause = None;
    }
}

/// The time to wait before sending again if the socket has an error to report. Reading the error takes less time, but
/// tokio's timers have a resolution of 1 ms.
const PAUSE: Duration = Duration::from_millis(1);
