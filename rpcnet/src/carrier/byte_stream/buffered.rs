//! Reads a socket in large pieces, without keeping a buffer for each idle connection.
//!
//! rustls reads only 4 KiB at a time, so a large message would otherwise take hundreds of system calls.

use std::{
    io::{self, IoSlice},
    mem,
    pin::{Pin, pin},
    task::{Context, Poll, ready},
};

use tokio::io::{AsyncBufRead, AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};

use super::Socket;
use crate::sys::yield_task;

pin_project_lite::pin_project! {
    /// A stream that borrows the [`thread_buffer`] while it has data. It yields to other tasks after each
    /// [`BUFFER_BYTES`], so a reader can simply read until it gets `Pending`.
    struct Buffered<S> {
        #[pin]
        stream: S,
        buffer: Vec<u8>,
        position: usize,
        // The number of bytes that were read since the last `Pending`.
        in_turn: usize,
    }
}

/// Adds a buffer to the reading direction of a stream.
pub(crate) fn buffered(stream: impl AsyncRead + AsyncWrite + Send + 'static) -> Socket {
    Box::pin(Buffered { stream, buffer: Vec::new(), position: 0, in_turn: 0 })
}

impl<S: AsyncRead> AsyncBufRead for Buffered<S> {
    fn poll_fill_buf(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<&[u8]>> {
        let mut this = self.project();
        if *this.position == this.buffer.len() {
            if this.buffer.capacity() == 0 {
                *this.buffer = thread_buffer::take();
            }
            this.buffer.clear();
            *this.position = 0;
            let read = if *this.in_turn < BUFFER_BYTES {
                pin!(this.stream.read_buf(this.buffer)).poll(cx)
            } else {
                yield_task(cx);
                Poll::Pending
            };
            if read.is_pending() {
                *this.in_turn = 0;
                thread_buffer::put(mem::take(this.buffer));
            }
            let length = ready!(read)?;
            *this.in_turn += length;
            arrived::add(length);
        }
        Poll::Ready(Ok(&this.buffer[*this.position..]))
    }

    fn consume(self: Pin<&mut Self>, length: usize) {
        *self.project().position += length;
    }
}

impl<S: AsyncRead> AsyncRead for Buffered<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, out: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        read_buffered(self, cx, out)
    }
}

impl<S: AsyncWrite> AsyncWrite for Buffered<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.project().stream.poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match parts {
            // `send` is a cheaper system call than `writev`, which passes through the layer for files.
            [only] => self.poll_write(cx, only),
            _ => self.project().stream.poll_write_vectored(cx, parts),
        }
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.project().stream.poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.project().stream.poll_shutdown(cx)
    }
}

/// Implements `poll_read` with the buffer of a stream.
pub(in crate::carrier) fn read_buffered(
    mut stream: Pin<&mut impl AsyncBufRead>,
    cx: &mut Context<'_>,
    out: &mut ReadBuf<'_>,
) -> Poll<io::Result<()>> {
    let bytes = ready!(stream.as_mut().poll_fill_buf(cx))?;
    let length = bytes.len().min(out.remaining());
    out.put_slice(&bytes[..length]);
    stream.consume(length);
    Poll::Ready(Ok(()))
}

/// A buffer for each thread, which its connections use in turn.
pub(in crate::carrier) mod thread_buffer {
    use std::cell::Cell;

    thread_local!(static SPARE: Cell<Vec<u8>> = const { Cell::new(Vec::new()) });

    /// Returns an empty buffer with room for [`BUFFER_BYTES`](super::BUFFER_BYTES).
    pub(in crate::carrier) fn take() -> Vec<u8> {
        let mut buffer = SPARE.take();
        buffer.clear();
        buffer.reserve_exact(super::BUFFER_BYTES + super::TLS_BYTES);
        buffer
    }

    pub(in crate::carrier) fn put(buffer: Vec<u8>) {
        SPARE.set(buffer);
    }
}

/// Counts the bytes that the sockets of each thread have read.
///
/// TLS, hyper and WebSocket own the socket below them, and pass on only whole records. To notice parts of one, a task
/// compares the totals before and after it polls the top layer.
pub(in crate::carrier) mod arrived {
    use std::cell::Cell;

    thread_local!(static TOTAL: Cell<usize> = const { Cell::new(0) });

    /// Returns the count, which wraps around.
    pub(in crate::carrier) fn total() -> usize {
        TOTAL.get()
    }

    pub(super) fn add(bytes: usize) {
        TOTAL.set(TOTAL.get().wrapping_add(bytes));
    }
}

/// The number of bytes that a connection reads or writes at a time. These are nine records: with eight, the headers of
/// a message whose size is a power of two would need a system call of their own.
pub(in crate::carrier) const BUFFER_BYTES: usize = 144 * 1024;

/// Room for the headers and tags that TLS adds to these records, so that one read takes a whole batch.
const TLS_BYTES: usize = 256;
