//! Passes a slot from one call of a resumable stream to the next.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::SetOnce;

use super::{
    Holder, Pool, Slot,
    pool::{Occupied, SlotUse},
};
use crate::{
    Context,
    call::{CancelHandle, SLOT_KEPT_FOR, TICKET, TICKET_ONLY, ticket_in},
    limits::waiting::Applicant,
    sys::{RepeatableMap, random, spawn, timeout},
    wire::SlotLookup,
};

/// The resumable streams that have a slot of a pool.
#[derive(Default)]
pub(super) struct SeatedStreams(Mutex<RepeatableMap<SlotLookup, Seated>>);

struct Seated {
    slot: Weak<Occupied>,
    /// Locked by the call whose work uses the slot.
    turn: Arc<tokio::sync::Mutex<()>>,
    latest: Arc<StreamCall>,
}

impl SeatedStreams {
    pub(super) fn contains(&self, stream: &SlotLookup) -> bool {
        self.0.lock().contains_key(stream)
    }

    /// Forgets a stream whose slot is released, unless the stream has another one by now.
    pub(super) fn on_released(&self, stream: &SlotLookup) {
        let mut streams = self.0.lock();
        if streams.get(stream).is_some_and(|seated| seated.slot.strong_count() == 0) {
            streams.remove(stream);
        }
    }
}

/// One call of a resumable stream.
pub(crate) struct StreamCall {
    stream: SlotLookup,
    cancel: CancelHandle,
    /// Set when a later call has taken the slot.
    superseded: SetOnce<()>,
}

impl StreamCall {
    /// A call keeps the ticket that it brings, so that a stream has the same one at each server.
    pub(crate) fn new(method_id: u64, context: &Context) -> Arc<Self> {
        let stream = SlotLookup { method_id, ticket: ticket_in(context.metadata()).unwrap_or_else(random) };
        Arc::new(Self { stream, cancel: context.cancel_handle(), superseded: SetOnce::new() })
    }

    pub(crate) fn is_superseded(&self) -> bool {
        self.superseded.initialized()
    }

    /// Returns the wait for the stream's slot, or else for any. It begins when it is first polled.
    pub(crate) fn resume(
        self: Arc<Self>,
        pool: Arc<Pool>,
        holder: Holder,
        applicant: Applicant,
        context: Context,
    ) -> SlotUse {
        SlotUse::Waiting(Box::pin(async move {
            let has_passed_queue = context.metadata().get(TICKET_ONLY).is_some();
            let slot = match self.take_over(&pool) {
                Some((occupied, turn)) => {
                    let turn = turn.lock_owned().await;
                    // A call that has passed the queue uses none of the slots that its connection has borrowed.
                    occupied.count_for((!has_passed_queue).then_some(holder));
                    Slot::new(occupied, Some(turn))
                }
                None if has_passed_queue => return None,
                None => self.seat(&pool, pool.occupy(holder, applicant, Some(self.stream)).await).await,
            };
            self.announce(&context);
            Some(slot)
        }))
    }

    /// Gives the first call of a stream its place in the server's queue at once.
    pub(crate) fn begin(
        self: Arc<Self>,
        pool: Arc<Pool>,
        holder: Holder,
        applicant: Applicant,
        context: Context,
    ) -> SlotUse {
        let occupied = pool.occupy(holder, applicant, Some(self.stream));
        SlotUse::Waiting(Box::pin(async move {
            let slot = self.seat(&pool, occupied.await).await;
            self.announce(&context);
            Some(slot)
        }))
    }

    /// Keeps the slot of this interrupted call for a while, until the next call takes it.
    pub(crate) fn keep_slot(self: Arc<Self>, pool: &Pool) {
        let slot = pool.streams.0.lock().get(&self.stream).and_then(|seated| seated.slot_of(&self));
        let Some(occupied) = slot else { return };
        occupied.count_for(None);
        spawn(async move {
            let _ = timeout(SLOT_KEPT_FOR, self.superseded.wait()).await;
            drop(occupied);
        });
    }

    /// Stops the stream's latest call, and returns its slot.
    fn take_over(self: &Arc<Self>, pool: &Pool) -> Option<(Arc<Occupied>, Arc<tokio::sync::Mutex<()>>)> {
        let mut streams = pool.streams.0.lock();
        let seated = streams.get_mut(&self.stream)?;
        let occupied = seated.slot.upgrade()?;
        let _ = seated.latest.superseded.set(());
        seated.latest.cancel.cancel();
        seated.latest = Arc::clone(self);
        Some((occupied, Arc::clone(&seated.turn)))
    }

    async fn seat(self: &Arc<Self>, pool: &Pool, occupied: Arc<Occupied>) -> Slot {
        let seated = Seated { slot: Arc::downgrade(&occupied), turn: Arc::default(), latest: Arc::clone(self) };
        let turn = Arc::clone(&seated.turn).lock_owned().await;
        pool.streams.0.lock().insert(self.stream, seated);
        Slot::new(occupied, Some(turn))
    }

    fn announce(&self, context: &Context) {
        // This cannot fail, because the handler has added no entries yet.
        let _ = context.insert_response_metadata(TICKET, self.stream.ticket.to_vec());
    }
}

impl Seated {
    fn slot_of(&self, call: &Arc<StreamCall>) -> Option<Arc<Occupied>> {
        Arc::ptr_eq(&self.latest, call).then(|| self.slot.upgrade())?
    }
}
