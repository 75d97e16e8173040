//! The requests of a streaming call that have not been passed to the carrier yet.

use std::{
    future::poll_fn,
    mem,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering},
    },
    task::{self, Poll, Wake, Waker, ready},
};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use crate::{
    call::Closed,
    carrier::SendStream,
    codec::lend,
    sys::{release_woken_task, runtime::spawn},
};

/// Frames and their stream. Another task can send the frames while the owner computes the next request.
pub(super) struct Outbox {
    shared: Arc<Shared>,
    /// The bytes that were waiting after the last addition, or 0 if the owner has sent them since.
    added_bytes: usize,
}

struct Shared {
    state: Mutex<State>,
    /// Whether a task will send the frames.
    has_helper: AtomicBool,
}

struct State {
    send: SendStream,
    batch: Vec<u8>,
    /// The rest of an earlier batch.
    unsent: Bytes,
    has_sent: bool,
}

impl Outbox {
    /// Creates an outbox whose first bytes are `head`.
    pub(super) fn new(send: SendStream, head: Vec<u8>) -> Self {
        let state = Mutex::new(State { send, batch: head, unsent: Bytes::new(), has_sent: false });
        Self { shared: Arc::new(Shared { state, has_helper: AtomicBool::new(false) }), added_bytes: 0 }
    }

    /// Moves the content of `frames` to the batch.
    pub(super) fn add(&mut self, frames: &mut Vec<u8>) {
        let mut state = self.shared.state.lock();
        if state.batch.is_empty() {
            mem::swap(&mut state.batch, frames);
        } else {
            state.batch.append(frames);
        }
        self.added_bytes = state.batch.len() + state.unsent.len();
        if frames.capacity() > BATCH_BYTES {
            *frames = Vec::new();
        }
    }

    /// Discards the frames that wait. Returns whether data was sent, in which case the handler may have run.
    pub(super) fn abandon(&mut self) -> bool {
        let mut state = self.shared.state.lock();
        state.batch.clear();
        state.has_sent
    }

    /// Passes all frames to the carrier.
    pub(super) fn poll_flush(&mut self, cx: &mut task::Context<'_>) -> Poll<Result<(), Closed>> {
        ready!(self.shared.state.lock().poll_flush(cx))?;
        self.added_bytes = 0;
        Poll::Ready(Ok(()))
    }

    /// Makes sure that the frames are sent even if this thread does not return to its runtime. Returns `Pending` while
    /// the carrier has no room for a full batch.
    pub(super) fn poll_hand_over(&mut self, cx: &mut task::Context<'_>) -> Poll<Result<(), Closed>> {
        if self.added_bytes >= BATCH_BYTES {
            ready!(self.poll_flush(cx))?;
            release_woken_task();
        } else if self.added_bytes > 0 && !self.shared.has_helper.load(Ordering::SeqCst) {
            self.shared.has_helper.store(true, Ordering::SeqCst);
            Arc::new(Helper { shared: Arc::downgrade(&self.shared), owner: cx.waker().clone() }).spawn();
            release_woken_task();
        }
        Poll::Ready(Ok(()))
    }

    /// Waits until everything has reached the peer's process, or the stream has failed.
    pub(super) async fn delivered(&self) {
        poll_fn(|cx| self.shared.state.lock().send.poll_acknowledged(cx)).await;
        let confirmed = self.shared.state.lock().send.confirm_delivery();
        confirmed.await;
    }

    /// Ends the stream with [`SendStream::end_request`]. It is reset if the helper is still sending.
    pub(super) fn finish(self, undelivered: &Arc<Semaphore>) {
        if let Some(shared) = Arc::into_inner(self.shared) {
            shared.state.into_inner().send.end_request(true, undelivered);
        }
    }
}

/// Flushes in tasks of its own, whenever the carrier has room. It ends when all is sent, or the owner flushes.
struct Helper {
    shared: Weak<Shared>,
    /// The carrier keeps only one waker, and the owner may be waiting for it too.
    owner: Waker,
}

impl Helper {
    fn spawn(self: Arc<Self>) {
        spawn(async move {
            let Some(shared) = self.shared.upgrade() else { return };
            shared.has_helper.store(false, Ordering::SeqCst);
            // The owner gets an error at its own flush.
            let _ = shared.state.lock().poll_flush(&mut task::Context::from_waker(&self.into()));
        });
    }
}

impl Wake for Helper {
    fn wake(self: Arc<Self>) {
        self.owner.wake_by_ref();
        self.spawn();
    }
}

impl State {
    fn poll_flush(&mut self, cx: &mut task::Context<'_>) -> Poll<Result<(), Closed>> {
        loop {
            if self.unsent.is_empty() {
                if self.batch.is_empty() {
                    return Poll::Ready(Ok(()));
                }
                self.unsent = lend(mem::take(&mut self.batch));
            }
            self.has_sent = true;
            ready!(self.send.poll_send(&mut self.unsent, cx)).map_err(|_| Closed)?;
        }
    }
}

/// The size of a batch of requests in bytes: about ten packets, so that one system call sends many requests.
const BATCH_BYTES: usize = 16 * 1024;
