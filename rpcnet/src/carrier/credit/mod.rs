//! Credit for each streaming call, above the flow control of the carrier.
//!
//! A carrier gives every stream the same window, so streams that are not read use up the window of their connection,
//! or the memory of their receiver. With credit, a stream gets only as much as its receiver has set aside.
//!
//! [`Credits`] connects the streams of one session with its control stream. A [`Receiver`] grants credit as its stream
//! is read, a [`WindowPool`] limits the credit of a connection, and a [`ReadAhead`] takes data out of the carrier.
//! While a receiver's memory is short, or one of its streams is denied a window, senders return their unused credit.

mod pool;
mod read_ahead;
mod receiver;

use std::{
    collections::BTreeMap,
    mem,
    sync::{Arc, Weak},
    time::Duration,
};

use bytes::BytesMut;
use parking_lot::Mutex;
use tokio::sync::{Notify, SetOnce};

pub(crate) use pool::WindowPool;
pub(crate) use read_ahead::ReadAhead;
pub(crate) use receiver::Receiver;

use crate::{
    call::MessageQueue,
    sys::{Instant, sleep_until},
    wire::{Grant, Unused},
};

/// The credit that one half of a session has received, and that it still has to send.
#[derive(Debug, Default)]
pub(crate) struct Credits {
    state: Mutex<State>,
    due: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// The streams that this half sends, keyed by id.
    senders: BTreeMap<u64, Weak<dyn Sender>>,
    /// When the senders next look for unused credit. `None` unless the peer has asked for it.
    next_review: Option<Instant>,
    /// The reviews that follow the peer's last request for one.
    reviews_left: u32,
    /// The streams that this half receives, keyed by id.
    receivers: BTreeMap<u64, Weak<Mutex<receiver::CreditWindow>>>,
    /// The latest unsent grant of each stream that this half receives.
    due: BTreeMap<u64, Grant>,
    /// The offset up to which one stream at a time may be sent without credit, and that stream.
    allowance: u64,
    borrower: Option<u64>,
    is_closed: bool,
}

/// The sending half of a stream that obeys credit.
pub(crate) trait Sender: Send + Sync {
    fn on_grant(&self, grant: Grant);

    /// See [`SendCredit::take_unused`](crate::call::SendCredit::take_unused).
    fn take_unused(&self) -> u64 {
        0
    }
}

/// The permission for a unary response, which any grant gives.
impl Sender for SetOnce<()> {
    fn on_grant(&self, _: Grant) {
        let _ = self.set(());
    }
}

impl Sender for MessageQueue {
    fn on_grant(&self, grant: Grant) {
        self.grant(grant.limit, grant.is_awaited);
    }

    fn take_unused(&self) -> u64 {
        self.take_unused_credit()
    }
}

/// A guard that passes the grants for a stream to its [`Sender`].
#[derive(Debug)]
pub(crate) struct Subscription {
    credits: Arc<Credits>,
    stream: u64,
}

impl Credits {
    /// Passes the grants for `stream` to `sender`. Returns `None` if the connection has ended.
    pub(crate) fn subscribe(self: &Arc<Self>, stream: u64, sender: Weak<dyn Sender>) -> Option<Subscription> {
        let mut state = self.state.lock();
        if state.is_closed {
            return None;
        }
        state.senders.insert(stream, sender);
        Some(Subscription { credits: Arc::clone(self), stream })
    }

    /// Applies a grant of the peer. Ignores it if its stream has ended.
    pub(crate) fn on_grant(&self, grant: Grant) {
        let mut state = self.state.lock();
        if state.borrower == Some(grant.stream) && grant.limit >= state.allowance {
            state.borrower = None;
        }
        if grant.is_scarce {
            state.reviews_left = REVIEWS;
            if state.next_review.is_none() {
                state.next_review = Some(Instant::now() + REVIEW_INTERVAL);
                self.due.notify_one();
            }
        }
        let sender = state.senders.get(&grant.stream).cloned();
        drop(state);
        if let Some(sender) = sender.and_then(|sender| sender.upgrade()) {
            sender.on_grant(grant);
        }
    }

    /// Takes back credit that the peer returns. Ignores it if its stream has ended.
    pub(crate) fn on_unused(&self, Unused { stream, bytes }: Unused) {
        let window = self.state.lock().receivers.get(&stream).cloned();
        if let Some(window) = window.and_then(|window| window.upgrade()) {
            window.lock().on_unused(bytes);
        }
    }

    pub(crate) fn set_allowance(&self, bytes: usize) {
        self.state.lock().allowance = bytes as u64;
    }

    /// Lifts all limits, so that senders which wait for credit learn from the carrier that the connection has ended.
    pub(crate) fn close(&self) {
        let mut state = self.state.lock();
        state.is_closed = true;
        let senders = mem::take(&mut state.senders);
        drop(state);
        for (stream, sender) in senders {
            if let Some(sender) = sender.upgrade() {
                sender.on_grant(Grant::new(stream, u64::MAX));
            }
        }
    }

    /// Schedules a grant for the peer. It is merged with an unsent one, so grants cannot accumulate.
    pub(crate) fn send(&self, grant: Grant) {
        let mut state = self.state.lock();
        let due = state.due.entry(grant.stream).or_insert(grant);
        due.limit = due.limit.max(grant.limit);
        due.is_awaited |= grant.is_awaited;
        due.is_scarce |= grant.is_scarce;
        drop(state);
        self.due.notify_one();
    }

    /// Waits until there may be frames to send. Cancel safe.
    pub(crate) async fn due(&self) {
        let Some(next_review) = self.state.lock().next_review else { return self.due.notified().await };
        tokio::select! {
            () = self.due.notified() => {}
            () = Box::pin(sleep_until(next_review)) => {}
        }
    }

    /// Appends the frames of the scheduled grants, and of the credit that senders return.
    pub(crate) fn put_due(&self, out: &mut BytesMut) {
        let mut state = self.state.lock();
        let due = mem::take(&mut state.due);
        let is_review_due = state.next_review.take_if(|at| *at <= Instant::now()).is_some();
        if is_review_due {
            state.reviews_left -= 1;
            state.next_review = (state.reviews_left > 0).then(|| Instant::now() + REVIEW_INTERVAL);
        }
        drop(state);
        due.values().for_each(|grant| grant.put(out));
        if is_review_due {
            self.put_unused(out);
        }
    }

    #[cold]
    fn put_unused(&self, out: &mut BytesMut) {
        let senders = self.state.lock().senders.clone();
        for (&stream, sender) in &senders {
            if let Some(bytes @ 1..) = sender.upgrade().map(|sender| sender.take_unused()) {
                Unused { stream, bytes }.put(out);
            }
        }
    }

    /// Returns the number of streams with an unsent grant.
    pub(crate) fn due_count(&self) -> usize {
        self.state.lock().due.len()
    }
}

impl Subscription {
    /// Returns a limit above `limit` if the connection's allowance has one, and no other stream uses it.
    pub(crate) fn borrow_allowance(&self, limit: u64) -> Option<u64> {
        let mut state = self.credits.state.lock();
        if state.borrower.is_some() || state.allowance <= limit {
            return None;
        }
        state.borrower = Some(self.stream);
        Some(state.allowance)
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        let mut state = self.credits.state.lock();
        state.senders.remove(&self.stream);
        state.borrower.take_if(|borrower| *borrower == self.stream);
    }
}

/// The time between two searches for unused credit. A stream keeps its credit while it waits for a usual round trip.
const REVIEW_INTERVAL: Duration = Duration::from_millis(500);

/// The searches after a request for unused credit. Data may still be under way at the first, and the last one sees that
/// its stream has been idle since the second.
const REVIEWS: u32 = 3;

#[cfg(test)]
mod tests;
