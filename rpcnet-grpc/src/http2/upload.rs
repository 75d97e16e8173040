//! Buffers a stream of requests between its connection and its call.
//!
//! h2 does not report the arrival of data on an unread stream. So the connection takes all data and counts it, but
//! reopens the stream's window only for the data that the call has read.

use std::{
    collections::VecDeque,
    future::pending,
    mem,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    task::{Context, Poll, Waker},
};

use bytes::Bytes;
use h2::{Reason, RecvStream};
use hyper::body::{Body, Frame};
use parking_lot::Mutex;
use tokio::{sync::watch, time::Instant};

/// The connection's side of an upload: a future that fills the buffer, until the call drops its body.
pub(super) struct Upload {
    stream: RecvStream,
    buffer: Arc<Mutex<Buffer>>,
    /// The bytes that occupy the windows, of this upload and of all uploads of the connection.
    held: usize,
    total: Arc<AtomicUsize>,
    is_evicted: watch::Sender<bool>,
}

/// The call's side of an upload.
pub(super) struct UploadBody(Arc<Mutex<Buffer>>);

/// Tells a call that its upload was discarded. The call would not notice it while its handler does not read.
#[derive(Clone)]
pub(crate) struct Eviction(watch::Receiver<bool>);

#[derive(Default)]
struct Buffer {
    chunks: VecDeque<Vec<u8>>,
    bytes: usize,
    /// The time since which the call has left data unread. `None` while the buffer is empty.
    unread_since: Option<Instant>,
    end: Option<Result<(), Reason>>,
    call: Option<Waker>,
    connection: Option<Waker>,
}

impl Upload {
    pub(super) fn new(stream: RecvStream, total: &Arc<AtomicUsize>) -> (Self, UploadBody, Eviction) {
        let buffer = Arc::<Mutex<Buffer>>::default();
        let body = UploadBody(Arc::clone(&buffer));
        let (is_evicted, eviction) = watch::channel(false);
        (Self { stream, buffer, held: 0, total: Arc::clone(total), is_evicted }, body, Eviction(eviction))
    }

    pub(super) fn unread_since(&self) -> Option<Instant> {
        self.buffer.lock().unread_since
    }

    /// Returns whether the call has read all data, and the client may send more.
    pub(super) fn awaits_data(&self) -> bool {
        let buffer = self.buffer.lock();
        buffer.bytes == 0 && buffer.end.is_none()
    }

    /// Discards the data, and ends the call.
    pub(super) fn evict(&mut self) {
        self.is_evicted.send_replace(true);
        self.cut();
    }

    fn cut(&mut self) {
        self.buffer.lock().cut();
        self.hold(0);
    }

    /// Reopens the windows for all but `bytes`.
    fn hold(&mut self, bytes: usize) {
        let freed = mem::replace(&mut self.held, bytes) - bytes;
        if freed > 0 {
            self.total.fetch_sub(freed, Ordering::Relaxed);
            // It fails only for more bytes than have arrived.
            let _ = self.stream.flow_control().release_capacity(freed);
        }
    }

    fn receive(&mut self, cx: &mut Context<'_>) {
        while self.buffer.lock().end.is_none() {
            match self.stream.poll_data(cx) {
                Poll::Ready(Some(Ok(data))) => {
                    self.held += data.len();
                    self.total.fetch_add(data.len(), Ordering::Relaxed);
                    self.buffer.lock().push(&data);
                }
                Poll::Ready(Some(Err(_))) => self.cut(),
                Poll::Ready(None) => {
                    self.buffer.lock().end.get_or_insert(Ok(()));
                }
                Poll::Pending => return,
            }
        }
    }
}

impl Future for Upload {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        self.receive(cx);
        let mut buffer = self.buffer.lock();
        if matches!(buffer.end, Some(Err(_))) {
            return Poll::Ready(());
        }
        buffer.connection = Some(cx.waker().clone());
        if buffer.bytes > 0 || buffer.end.is_some() {
            wake(&mut buffer.call);
        }
        let bytes = buffer.bytes;
        drop(buffer);
        self.hold(bytes);
        Poll::Pending
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        self.cut();
    }
}

impl Buffer {
    /// Copies the data, because even a small frame keeps a whole read buffer of h2 allocated.
    fn push(&mut self, data: &[u8]) {
        if data.is_empty() || self.end.is_some() {
            return;
        }
        self.bytes += data.len();
        self.unread_since.get_or_insert_with(Instant::now);
        match self.chunks.back_mut().filter(|last| last.len() + data.len() <= CHUNK_BYTES) {
            Some(last) => {
                last.reserve_exact(data.len());
                last.extend_from_slice(data);
            }
            None => self.chunks.push_back(data.to_vec()),
        }
    }

    fn pop(&mut self) -> Option<Vec<u8>> {
        let chunk = self.chunks.pop_front()?;
        self.bytes -= chunk.len();
        self.unread_since = (self.bytes > 0).then(Instant::now);
        wake(&mut self.connection);
        Some(chunk)
    }

    /// Replaces the unread data and the end with an error.
    fn cut(&mut self) {
        wake(&mut self.call);
        wake(&mut self.connection);
        *self = Self { end: Some(Err(Reason::CANCEL)), ..Self::default() };
    }
}

fn wake(task: &mut Option<Waker>) {
    if let Some(task) = task.take() {
        task.wake();
    }
}

impl Body for UploadBody {
    type Data = Bytes;
    type Error = h2::Error;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, h2::Error>>> {
        let mut buffer = self.0.lock();
        if let Some(chunk) = buffer.pop() {
            return Poll::Ready(Some(Ok(Frame::data(chunk.into()))));
        }
        let Some(end) = buffer.end else {
            buffer.call = Some(cx.waker().clone());
            return Poll::Pending;
        };
        Poll::Ready(end.err().map(|reason| Err(reason.into())))
    }
}

impl Drop for UploadBody {
    fn drop(&mut self) {
        self.0.lock().cut();
    }
}

impl Eviction {
    /// Waits for the eviction, which may never happen.
    pub(crate) async fn happened(mut self) {
        if self.0.wait_for(|is_evicted| *is_evicted).await.is_err() {
            pending::<()>().await;
        }
    }
}

/// Small frames are joined up to this size, which is that of the largest frame.
const CHUNK_BYTES: usize = 16 * 1024;
