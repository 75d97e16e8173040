//! Disconnects clients that do not read their response, or only very slowly, and notices clients that are gone.

use std::{
    future::Future,
    io,
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::{Instant, Sleep, sleep},
};

use rpcnet_gateway::Busy;

use crate::head_timer::HeadTimer;

/// A connection on which writes fail if the client reads too slowly. The time limits for requests are in `connection`
/// and `body`.
#[derive(Debug)]
pub(crate) struct IdleTimeout<S> {
    stream: S,
    timeout: Duration,
    busy: Busy,
    head_timer: HeadTimer,
    /// Runs while a write waits for the client to read.
    timer: Option<Pin<Box<Sleep>>>,
    /// The time that writes may still wait for the client. Decreases until the client has read enough.
    left: Duration,
    /// The number of bytes written since the timer was last started with the full timeout.
    written: usize,
    /// Data that the client has sent during a call, and that hyper has not read yet.
    ahead: Vec<u8>,
}

impl<S> IdleTimeout<S> {
    pub(crate) fn new(stream: S, timeout: Duration, busy: Busy, head_timer: HeadTimer) -> Self {
        Self { stream, timeout, busy, head_timer, timer: None, left: timeout, written: 0, ahead: Vec::new() }
    }

    fn limited(&mut self, written: Poll<io::Result<usize>>, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        self.busy.writing(written.is_ready());
        if let Poll::Ready(written) = written {
            self.written += *written.as_ref().unwrap_or(&0);
            return Poll::Ready(written);
        }
        let timeout = self.timeout;
        let left = self.left;
        let timer = self.timer.get_or_insert_with(|| {
            if left == timeout {
                self.written = 0;
            }
            Box::pin(sleep(left))
        });
        while timer.as_mut().poll(cx).is_ready() {
            if !is_fast(self.written, timeout) {
                let message = "the client reads its response too slowly, or not at all";
                return Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, message)));
            }
            self.written = 0;
            timer.as_mut().reset(Instant::now() + timeout);
        }
        Poll::Pending
    }
}

impl<S: AsyncRead + Unpin> IdleTimeout<S> {
    /// Fails if the client has closed the connection during a call, so that the call is cancelled.
    ///
    /// hyper itself stops reading when it has received a part of the next request. From then on, it would not notice a
    /// closed connection until the call has ended.
    fn check_open(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        if !self.busy.is_calling() || self.ahead.len() >= AHEAD_BYTES_MAX {
            return Ok(());
        }
        let mut bytes = [0; 1024];
        let mut buffer = ReadBuf::new(&mut bytes);
        if Pin::new(&mut self.stream).poll_read(cx, &mut buffer)?.is_pending() {
            return Ok(());
        }
        if buffer.filled().is_empty() {
            return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the client has closed the connection"));
        }
        self.ahead.extend_from_slice(buffer.filled());
        // Polls the connection again, because hyper may be waiting for this data, and there may be more.
        cx.waker().wake_by_ref();
        Ok(())
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for IdleTimeout<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.ahead.is_empty() {
            return Pin::new(&mut self.stream).poll_read(cx, buffer).map_ok(|()| self.head_timer.on_read());
        }
        self.head_timer.on_read();
        let length = self.ahead.len().min(buffer.remaining());
        buffer.put_slice(&self.ahead[..length]);
        self.ahead.drain(..length);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for IdleTimeout<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(cx, bytes);
        self.limited(written, cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffers: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(cx, buffers);
        self.limited(written, cx)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    /// Stops the timer. hyper flushes whenever it polls the connection and has nothing left to write, so no write waits
    /// for the client any more.
    ///
    /// The next write gets the full timeout only if the client has read fast enough. Otherwise, a client could avoid
    /// the timeout by reading a little each time.
    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // TLS has a buffer of its own, whose data also waits for the client.
        if Pin::new(&mut self.stream).poll_flush(cx)?.is_pending() {
            return self.limited(Poll::Pending, cx).map_ok(drop);
        }
        if let Some(timer) = self.timer.take() {
            let left = timer.deadline().saturating_duration_since(Instant::now());
            self.left = if is_fast(self.written, self.timeout) { self.timeout } else { left };
        }
        self.busy.flushed();
        Poll::Ready(self.check_open(cx))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

/// Returns whether a client is fast enough if it reads `bytes` bytes in `time`.
fn is_fast(bytes: usize, time: Duration) -> bool {
    bytes as f64 >= READ_BYTES_PER_SECOND * time.as_secs_f64()
}

/// The minimum speed in bytes per second at which clients must read waiting responses. At a lower speed, the rpcnet
/// server could consider the gateway stalled: it notices progress only when the window of a QUIC stream moves, which
/// happens in steps of some hundred kilobytes.
const READ_BYTES_PER_SECOND: f64 = 16.0 * 1024.0;

/// How many bytes are read ahead during a call. If a client sends more, the end of its connection is noticed only after
/// the call.
const AHEAD_BYTES_MAX: usize = 32 * 1024;
