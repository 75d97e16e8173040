//! The requests of a streaming call that have not been passed to the carrier yet.

use std::{
    collections::VecDeque,
    future::poll_fn,
    mem,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    task::{self, Poll, Wake, Waker, ready},
};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use crate::{
    call::{Closed, SendCredit},
    carrier::{CreditSender, Credits, SendStream, Subscription},
    sys::{release_woken_task, spawn},
    wire::{FIRST_CREDIT_BYTES, FrameKind, Grant, UNANNOUNCED_BYTES_MAX, bytes_frame, lend},
};

/// Frames and their stream. Another task can send the frames while the owner computes the next request.
pub(super) struct Outbox {
    shared: Arc<Shared>,
    /// The bytes that were waiting after the last addition, or 0 if the owner has sent them since.
    added_bytes: usize,
    /// The bytes that may wait for credit before the owner has to. `None` if the server sets no limit.
    beyond_credit_max: Option<usize>,
}

/// The server's part in the credit of a stream of requests.
pub(crate) enum RequestCredit<'a> {
    /// The server only reports that its handler reads.
    Reports(&'a Arc<Credits>),
    /// The server sets a limit. The given number of bytes may wait for it, as they would in a send buffer.
    Limits(&'a Arc<Credits>, usize),
}

struct Shared {
    state: Mutex<State>,
    /// Whether a task will send the frames.
    has_helper: AtomicBool,
    /// The number of the server's grants.
    grants: Arc<AtomicU64>,
}

struct State {
    send: SendStream,
    /// Earlier batches, and large messages.
    unsent: VecDeque<Bytes>,
    unsent_bytes: usize,
    batch: Vec<u8>,
    has_sent: bool,
    credit: SendCredit,
    /// The task that waits for credit.
    waker: Option<Waker>,
    subscription: Option<Subscription>,
}

impl Outbox {
    /// Creates an outbox whose first bytes are `head`.
    pub(super) fn new(send: SendStream, head: Vec<u8>, credit: RequestCredit<'_>) -> Self {
        let (credits, beyond_credit_max) = match credit {
            RequestCredit::Reports(credits) => (credits, None),
            RequestCredit::Limits(credits, bytes) => (credits, Some(bytes)),
        };
        let shared = Arc::new_cyclic(|shared: &Weak<Shared>| {
            let subscription = credits.subscribe(send.id(), Weak::clone(shared) as _);
            let is_limited = subscription.is_some() && beyond_credit_max.is_some();
            let state = State {
                send,
                unsent: VecDeque::new(),
                unsent_bytes: 0,
                batch: head,
                has_sent: false,
                credit: if is_limited { SendCredit::new(FIRST_CREDIT_BYTES as u64) } else { SendCredit::UNLIMITED },
                waker: None,
                subscription,
            };
            Shared { state: Mutex::new(state), has_helper: AtomicBool::new(false), grants: Arc::default() }
        });
        Self { shared, added_bytes: 0, beyond_credit_max }
    }

    /// Tells a server that sets a limit the size of the next message, so that it can grant all of it at once.
    pub(super) fn announce(&mut self, message_bytes: usize) {
        if message_bytes > UNANNOUNCED_BYTES_MAX && self.beyond_credit_max.is_some() {
            self.shared.state.lock().batch.extend_from_slice(&bytes_frame(FrameKind::Size, message_bytes));
        }
    }

    /// Takes the content of `frames`.
    pub(super) fn add(&mut self, frames: &mut Vec<u8>) {
        let mut state = self.shared.state.lock();
        if state.batch.len().max(frames.len()) >= BATCH_BYTES {
            state.close_batch();
        }
        if state.batch.is_empty() {
            mem::swap(&mut state.batch, frames);
        } else {
            state.batch.append(frames);
        }
        self.added_bytes = state.batch.len() + state.unsent_bytes;
        if frames.capacity() > BATCH_BYTES {
            *frames = Vec::new();
        }
    }

    /// Discards the frames that wait. Returns whether data was sent, in which case the handler may have run.
    pub(super) fn abandon(&mut self) -> bool {
        let mut state = self.shared.state.lock();
        state.batch.clear();
        state.unsent.clear();
        state.unsent_bytes = 0;
        state.has_sent
    }

    /// Returns a counter that grows while the server's handler reads.
    pub(super) fn grants(&self) -> Arc<AtomicU64> {
        Arc::clone(&self.shared.grants)
    }

    /// Passes all frames to the carrier.
    pub(super) fn poll_flush(&mut self, cx: &mut task::Context<'_>) -> Poll<Result<(), Closed>> {
        ready!(self.shared.state.lock().poll_flush(cx))?;
        self.added_bytes = 0;
        Poll::Ready(Ok(()))
    }

    /// Makes sure that the frames are sent even if this thread does not return to its runtime. Returns `Pending` while
    /// there is no room for a full batch.
    pub(super) fn poll_hand_over(&mut self, cx: &mut task::Context<'_>) -> Poll<Result<(), Closed>> {
        if self.added_bytes >= BATCH_BYTES {
            if self.poll_flush(cx)?.is_ready() {
                release_woken_task();
                return Poll::Ready(Ok(()));
            }
            if !self.may_wait_for_credit() {
                return Poll::Pending;
            }
        }
        if self.added_bytes > 0 && !self.shared.has_helper.load(Ordering::SeqCst) {
            self.shared.has_helper.store(true, Ordering::SeqCst);
            Arc::new(Helper { shared: Arc::downgrade(&self.shared), owner: cx.waker().clone() }).spawn();
            release_woken_task();
        }
        Poll::Ready(Ok(()))
    }

    /// Returns whether the frames lack credit, and are so few that the owner may add more.
    fn may_wait_for_credit(&self) -> bool {
        let state = self.shared.state.lock();
        let waiting = state.unsent_bytes + state.batch.len();
        state.credit.available() == 0 && self.beyond_credit_max.is_some_and(|bytes_max| waiting < bytes_max)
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
            let state = shared.state.into_inner();
            state.send.end_request(state.unsent.is_empty(), undelivered);
        }
    }
}

impl CreditSender for Shared {
    fn on_grant(&self, grant: Grant) {
        self.grants.fetch_add(1, Ordering::Relaxed);
        let mut state = self.state.lock();
        state.credit.on_grant(grant.limit);
        let waker = state.waker.take();
        drop(state);
        waker.into_iter().for_each(Waker::wake);
    }

    fn take_unused(&self) -> u64 {
        let mut state = self.state.lock();
        let is_idle = state.unsent.is_empty() && state.batch.is_empty();
        state.credit.take_unused(is_idle)
    }
}

/// Flushes in tasks of its own, whenever there is room. It ends when all is sent, or the owner flushes.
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
    fn close_batch(&mut self) {
        if !self.batch.is_empty() {
            self.unsent_bytes += self.batch.len();
            self.unsent.push_back(lend(mem::take(&mut self.batch)));
        }
    }

    fn poll_flush(&mut self, cx: &mut task::Context<'_>) -> Poll<Result<(), Closed>> {
        loop {
            if self.unsent.is_empty() {
                self.close_batch();
            }
            if self.unsent.is_empty() {
                return Poll::Ready(Ok(()));
            }
            let credit = ready!(self.poll_credit(cx));
            let Some(first) = self.unsent.front_mut() else { continue };
            let mut part = first.slice(..credit.min(first.len()));
            let bytes = part.len();
            self.has_sent = true;
            let polled = self.send.poll_send(&mut part, cx);
            self.advance(bytes - part.len());
            ready!(polled).map_err(|_| Closed)?;
        }
    }

    /// Returns the number of bytes that may be sent, once there are any.
    fn poll_credit(&mut self, cx: &task::Context<'_>) -> Poll<usize> {
        if let Some(subscription) = self.subscription.as_ref().filter(|_| self.credit.available() == 0) {
            self.credit.borrow_allowance(|limit| subscription.borrow_allowance(limit));
        }
        if self.credit.available() == 0 {
            self.waker = Some(cx.waker().clone());
            return Poll::Pending;
        }
        Poll::Ready(self.credit.available())
    }

    /// Removes the `bytes` that the carrier has taken.
    fn advance(&mut self, bytes: usize) {
        self.credit.on_sent(bytes);
        self.unsent_bytes -= bytes;
        match self.unsent.front_mut() {
            Some(first) if first.len() > bytes => bytes::Buf::advance(first, bytes),
            _ => drop(self.unsent.pop_front()),
        }
    }
}

/// The size of a batch of requests in bytes: about ten packets, so that one system call sends many requests.
const BATCH_BYTES: usize = 16 * 1024;
