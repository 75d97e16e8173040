//! Stream halves that release all their resources, however they end.
//!
//! s2n-quic 1.91 keeps a half of a stream, which counts towards the limit of open streams, until it has reported the
//! end to the application. It never reports the end if the application does one of the following:
//!
//! - It drops a receiving half that the peer has reset.
//! - It uses `flush` after `finish`.
//! - It resets or stops a half whose reset is complete.
//!
//! So these types avoid `flush` after `finish`, and poll once more when they are dropped.
//! `tests/integration/many_streams.rs` tests this.
//!
//! One leak remains. It can occur if a receiving half is dropped when the end of the stream has arrived, but earlier
//! data is missing. If the missing data then arrives, and the `STOP_SENDING` frame is lost, the half is released only
//! when the connection ends. Each leaked stream requires a packet loss.

use std::{
    future::poll_fn,
    io,
    pin::Pin,
    task::{Context, Poll, Waker, ready},
};

use bytes::{Buf, Bytes};
use futures::io::AsyncRead;
use s2n_quic::{application, stream};

use super::{SendBuffer, reassembly::ReadOffset};
use crate::{RpcError, carrier::quic::errors::stream_error};

/// The receiving half of a stream. Dropping it asks the peer to stop sending.
pub(crate) struct ReceiveStream {
    stream: stream::ReceiveStream,
    /// The read offset, for counting the bytes that QUIC buffers until they are read.
    position: ReadOffset,
}

impl ReceiveStream {
    pub(crate) fn id(&self) -> u64 {
        self.stream.id()
    }

    #[inline]
    pub(crate) fn poll_receive(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<Bytes>, RpcError>> {
        let received = self.stream.poll_receive(cx);
        match &received {
            Poll::Ready(Ok(Some(chunk))) => self.position.advance(chunk.len()),
            Poll::Pending => self.position.wait(),
            _ => {}
        }
        received.map_err(stream_error)
    }

    pub(crate) fn pause(&self) {
        self.position.advance(0);
    }

    pub(crate) fn poll_failure(&mut self, cx: &mut Context<'_>) -> Poll<RpcError> {
        // s2n-quic has no method for this. A read into a single empty buffer consumes no data and registers the waker.
        // A read into no buffers does not register it (s2n-quic 1.91, tested by `tests/integration/streams.rs`).
        let read = Pin::new(&mut self.stream).poll_read_vectored(cx, &mut [io::IoSliceMut::new(&mut [])]);
        match read {
            Poll::Ready(Err(error)) => match error.downcast::<stream::Error>() {
                Ok(failure) => Poll::Ready(stream_error(failure)),
                Err(_) => Poll::Pending,
            },
            Poll::Ready(Ok(_)) | Poll::Pending => Poll::Pending,
        }
    }
}

impl Drop for ReceiveStream {
    /// Reads the data that has arrived, which moves the flow-control window forward, and then asks the peer to stop
    /// sending. A peer with s2n-quic 1.91 responds with a reset whose final size includes all data that it has queued.
    /// If the final size exceeds the window, the connection fails.
    fn drop(&mut self) {
        let mut cx = Context::from_waker(Waker::noop());
        let mut taken = 0;
        while taken < STOP_TAKES_MAX
            && let Poll::Ready(Ok(Some(chunk))) = self.poll_receive(&mut cx)
        {
            taken += chunk.len();
        }
        // The stream may have ended already. The last poll lets s2n-quic report the end.
        let _ = self.stream.stop_sending(RESET);
        let _ = self.poll_receive(&mut cx);
    }
}

impl From<stream::ReceiveStream> for ReceiveStream {
    fn from(stream: stream::ReceiveStream) -> Self {
        let position = ReadOffset::begin(&mut stream.connection(), stream.id());
        Self { stream, position }
    }
}

/// The sending half of a stream. If it is dropped before [`SendStream::finish`], the stream is reset, so that the peer
/// does not treat the data as complete.
pub(crate) struct SendStream {
    stream: stream::SendStream,
    buffer: SendBuffer,
    finished: bool,
}

impl SendStream {
    pub(crate) fn new(stream: stream::SendStream, buffer: SendBuffer) -> Self {
        Self { stream, buffer, finished: false }
    }

    pub(crate) fn id(&self) -> u64 {
        self.stream.id()
    }

    #[inline]
    pub(crate) fn poll_send(&mut self, chunk: &mut Bytes, cx: &mut Context<'_>) -> Poll<Result<(), RpcError>> {
        // s2n-quic accepts a chunk of any length while its send buffer is not full, so large chunks are split.
        while chunk.len() > PART_BYTES_MAX {
            let mut part = chunk.slice(..PART_BYTES_MAX);
            ready!(self.buffer.poll_add(&mut self.stream, PART_BYTES_MAX, cx));
            ready!(self.stream.poll_send(&mut part, cx)).map_err(stream_error)?;
            chunk.advance(PART_BYTES_MAX);
        }
        ready!(self.buffer.poll_add(&mut self.stream, chunk.len(), cx));
        self.stream.poll_send(chunk, cx).map_err(stream_error)
    }

    pub(crate) fn unacknowledged(&mut self) -> usize {
        self.buffer.unacknowledged(&mut self.stream)
    }

    /// Returns `Ready` when the peer has acknowledged everything, or the stream has failed. Must not be called after
    /// [`SendStream::finish`], because s2n-quic would then never release the stream.
    pub(crate) fn poll_acknowledged(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.stream.poll_flush(cx).map(|_| ())
    }

    pub(crate) async fn send_vectored(&mut self, chunks: &mut [Bytes]) -> Result<(), RpcError> {
        let bytes = chunks.iter().map(Bytes::len).sum();
        poll_fn(|cx| self.buffer.poll_add(&mut self.stream, bytes, cx)).await;
        self.stream.send_vectored(chunks).await.map_err(stream_error)
    }

    pub(crate) fn finish(&mut self) -> Result<(), RpcError> {
        self.finished = true;
        self.stream.finish().map_err(stream_error)
    }

    pub(crate) async fn close(&mut self) {
        self.finished = true;
        // This does not use `finish` and `flush`, because s2n-quic would then never release the stream.
        let _ = self.stream.close().await;
    }
}

impl Drop for SendStream {
    fn drop(&mut self) {
        if !self.finished {
            // The peer may have stopped the stream already. The last poll lets s2n-quic report the end.
            let _ = self.stream.reset(RESET);
            let _ = self.stream.poll_send_ready(&mut Context::from_waker(Waker::noop()));
        }
    }
}

/// The error code of streams that are reset or stopped.
const RESET: application::Error = application::Error::UNKNOWN;

/// The maximum number of bytes to pass to QUIC at a time. QUIC's send buffer may be exceeded by this amount.
const PART_BYTES_MAX: usize = 256 * 1024;

/// The maximum number of bytes that are read from a dropped stream. This is more than a flow-control window, because
/// the peer may continue to send.
const STOP_TAKES_MAX: usize = 16 * 1024 * 1024;
