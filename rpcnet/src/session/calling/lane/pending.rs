//! The table of calls in flight on a lane, indexed by call id. The table does no I/O.
//!
//! Once a request was passed to the carrier, its id is in use until the response has arrived *and* the caller has
//! finished with it. A cancelled call keeps its id until the server has responded, so that a response never reaches the
//! wrong call.

use std::{
    collections::BTreeMap,
    mem,
    task::{Poll, Waker},
};

use crate::{
    Context, Executed, RpcError,
    call::{Response, deadline_exceeded},
    sys::Instant,
    wire::ProtocolError,
};

/// The encoded response to a call, or the error with which the call has failed.
pub(crate) type ResponseResult = Result<Response, RpcError>;

/// The calls in flight on one lane.
#[derive(Debug, Default)]
pub(crate) struct Pending {
    slots: Vec<CallSlot>,
    free: Vec<u32>,
    /// The forwarded calls whose responses are paced, keyed by the ids of their requests.
    paced: BTreeMap<u32, Context>,
    /// The number of ids that have become free since the last call to [`Pending::take_freed`].
    freed: usize,
    /// The earliest time at which a call may expire.
    earliest: Option<Instant>,
}

#[derive(Debug)]
struct CallSlot {
    caller: CallerState,
    /// Whether the server has not responded yet.
    is_outstanding: bool,
    /// The id of the stream on which the response is being received, if it has its own.
    stream: Option<u64>,
    timers: CallTimers,
    /// The position of the request in the data that the lane sends.
    position: u64,
}

#[derive(Debug)]
enum CallerState {
    Waiting(Waker),
    Done(ResponseResult),
    Gone,
}

/// The timers of a call in flight.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CallTimers {
    /// The time at which the call fails if no response has arrived.
    pub(crate) deadline: Instant,
    /// The time at which to wake the caller, so that it can consider a hedged attempt.
    pub(crate) wake_at: Option<Instant>,
}

impl CallTimers {
    /// Returns the deadline or `wake_at`, whichever is earlier.
    pub(crate) fn due(&self) -> Instant {
        self.wake_at.map_or(self.deadline, |wake_at| wake_at.min(self.deadline))
    }
}

/// The remaining work for a cancelled call.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum CancelAction {
    /// Nothing remains to be done, because the server has responded.
    Nothing,
    /// The request was not sent: withdraw the frame at this position.
    Withdraw(u64),
    /// The request was sent: cancel it on the server.
    Cancel,
}

impl Pending {
    /// Returns the id of the next call. Ids are reused, so they stay below the largest number of concurrent calls.
    pub(crate) fn next_id(&self) -> u32 {
        self.free.last().copied().unwrap_or(self.slots.len() as u32)
    }

    /// Adds a call with the id [`Pending::next_id`].
    #[inline]
    pub(crate) fn insert(&mut self, waker: &Waker, timers: CallTimers, position: u64) -> u32 {
        if self.earliest.is_none_or(|earliest| timers.due() < earliest) {
            self.earliest = Some(timers.due());
        }
        let id = self.free.pop().unwrap_or_else(|| {
            self.slots.push(CallSlot {
                caller: CallerState::Gone,
                is_outstanding: true,
                stream: None,
                timers,
                position,
            });
            self.slots.len() as u32 - 1
        });
        let slot = &mut self.slots[id as usize];
        (slot.is_outstanding, slot.stream, slot.timers, slot.position) = (true, None, timers, position);
        slot.caller = CallerState::Waiting(waker.clone());
        id
    }

    /// Keeps the forwarded `call` until the caller with this id has finished.
    pub(crate) fn pace(&mut self, id: u32, call: Context) {
        self.paced.insert(id, call);
    }

    pub(crate) fn paced_by(&self, id: u32) -> Option<&Context> {
        self.paced.get(&id)
    }

    #[inline]
    fn end_pacing(&mut self, id: u32) {
        if !self.paced.is_empty() {
            self.paced.remove(&id);
        }
    }

    /// Returns the wakers of the callers that wait.
    pub(crate) fn wakers(&self) -> Vec<Waker> {
        let waker = |slot: &CallSlot| match &slot.caller {
            CallerState::Waiting(waker) => Some(waker.clone()),
            CallerState::Done(_) | CallerState::Gone => None,
        };
        self.slots.iter().filter_map(waker).collect()
    }

    /// Returns the response of a call if it has arrived, and ends the call.
    pub(crate) fn poll(&mut self, id: u32, waker: &Waker) -> Poll<ResponseResult> {
        let slot = &mut self.slots[id as usize];
        match mem::replace(&mut slot.caller, CallerState::Gone) {
            CallerState::Waiting(mut waiting) => {
                waiting.clone_from(waker);
                slot.caller = CallerState::Waiting(waiting);
                Poll::Pending
            }
            CallerState::Done(response) => {
                self.end_pacing(id);
                self.release(id);
                Poll::Ready(response)
            }
            CallerState::Gone => {
                debug_assert!(false, "a call is not polled after its response");
                Poll::Pending
            }
        }
    }

    /// Returns whether the request with this id was sent. Frames before the position `taken` were passed to the
    /// carrier, at least in part.
    pub(crate) fn was_sent(&self, id: u32, taken: u64) -> bool {
        self.slots.get(id as usize).is_some_and(|slot| slot.position < taken)
    }

    /// Records that a response is being received on its own `stream`, until it has arrived or
    /// [`Pending::abort_stream`] is called.
    ///
    /// Returns `None` if the call expects no response, and `Some(false)` if its response is already being received on
    /// another stream.
    pub(crate) fn begin_stream(&mut self, id: u32, stream: u64) -> Option<bool> {
        let slot = self.slots.get_mut(id as usize).filter(|slot| slot.is_outstanding)?;
        Some(*slot.stream.get_or_insert(stream) == stream)
    }

    /// Returns whether a caller waits for the response on this stream. If not, the response need not be buffered.
    pub(crate) fn needs_stream(&self, id: u32, stream: u64) -> bool {
        self.slots.get(id as usize).is_some_and(|slot| {
            slot.is_outstanding && slot.stream == Some(stream) && matches!(slot.caller, CallerState::Waiting(_))
        })
    }

    /// Records that the stream has ended without a response. The server will respond on the lane instead.
    pub(crate) fn abort_stream(&mut self, id: u32, stream: u64) {
        if let Some(slot) = self.slots.get_mut(id as usize) {
            slot.stream.take_if(|open| *open == stream);
        }
    }

    /// Stores a response that has arrived on its own stream. Returns the waker of the caller. Does nothing if the call
    /// has already got a response on its lane.
    pub(crate) fn complete_stream(&mut self, id: u32, stream: u64, response: ResponseResult) -> Option<Waker> {
        let slot = self.slots.get(id as usize)?;
        if slot.stream != Some(stream) {
            return None;
        }
        self.complete(id, response).ok().flatten()
    }

    /// Stores a response. Returns the waker of the caller.
    #[inline]
    pub(crate) fn complete(&mut self, id: u32, response: ResponseResult) -> Result<Option<Waker>, ProtocolError> {
        let Some(slot) = self.slots.get_mut(id as usize).filter(|slot| slot.is_outstanding) else {
            return Err(ProtocolError::UnexpectedResponse { id });
        };
        slot.is_outstanding = false;
        match &slot.caller {
            CallerState::Waiting(_) => Ok(slot.caller.complete(response)),
            CallerState::Done(_) => Ok(None),
            CallerState::Gone => {
                self.release(id);
                Ok(None)
            }
        }
    }

    /// Ends the calls whose deadline has passed, and wakes the callers whose `wake_at` has passed. The id of a request
    /// that was sent stays in use until the server has responded.
    ///
    /// Frames before the position `taken` were passed to the carrier, at least in part.
    pub(crate) fn expire(
        &mut self,
        now: Instant,
        taken: u64,
        wakers: &mut Vec<Waker>,
        mut expired: impl FnMut(u32, CancelAction),
    ) {
        if self.earliest.is_none_or(|earliest| earliest > now) {
            return;
        }
        self.earliest = None;
        for (id, slot) in self.slots.iter_mut().enumerate() {
            let CallerState::Waiting(waker) = &slot.caller else {
                continue;
            };
            if slot.timers.deadline <= now {
                let (executed, left) = slot.give_up(taken);
                wakers.extend(slot.caller.complete(Err(deadline_exceeded(executed))));
                expired(id as u32, left);
                continue;
            }
            if slot.timers.wake_at.take_if(|wake_at| *wake_at <= now).is_some() {
                wakers.push(waker.clone());
            }
            let due = slot.timers.due();
            self.earliest = Some(self.earliest.map_or(due, |earliest| earliest.min(due)));
        }
    }

    /// Returns the number of ids in use.
    pub(crate) fn len(&self) -> usize {
        self.slots.len() - self.free.len()
    }

    /// Returns the time at which [`Pending::expire`] must be called next.
    pub(crate) fn next_due(&self) -> Option<Instant> {
        self.earliest
    }

    /// Cancels a call. Frames before the position `taken` were passed to the carrier, at least in part.
    pub(crate) fn cancel(&mut self, id: u32, taken: u64) -> CancelAction {
        self.end_pacing(id);
        let slot = &mut self.slots[id as usize];
        slot.caller = CallerState::Gone;
        if !slot.is_outstanding {
            self.release(id);
            return CancelAction::Nothing;
        }
        if slot.position >= taken {
            let position = slot.position;
            slot.is_outstanding = false;
            self.release(id);
            return CancelAction::Withdraw(position);
        }
        CancelAction::Cancel
    }

    /// Changes the position of a request that was not sent yet.
    pub(crate) fn set_position(&mut self, id: u32, position: u64) {
        if let Some(slot) = self.slots.get_mut(id as usize) {
            slot.position = position;
        }
    }

    /// Fails all calls with `error`. Requests after the position `taken` were not sent, so their calls never ran.
    pub(crate) fn fail_all(&mut self, error: &RpcError, taken: u64, wakers: &mut Vec<Waker>) {
        for (id, slot) in self.slots.iter_mut().enumerate() {
            if !mem::take(&mut slot.is_outstanding) {
                continue;
            }
            if let CallerState::Gone = slot.caller {
                self.free.push(id as u32);
                self.freed += 1;
                continue;
            }
            let executed = if slot.position >= taken { Executed::No } else { error.executed() };
            wakers.extend(slot.caller.complete(Err(error.clone().with_executed(executed))));
        }
    }

    /// Returns the number of ids that have become free since this method was last called.
    pub(crate) fn take_freed(&mut self) -> usize {
        mem::take(&mut self.freed)
    }

    /// Returns a response that its caller has not taken yet.
    #[cfg(test)]
    pub(crate) fn response(&self, id: u32) -> Option<&ResponseResult> {
        match &self.slots[id as usize].caller {
            CallerState::Done(response) => Some(response),
            CallerState::Waiting(_) | CallerState::Gone => None,
        }
    }

    /// Frees the id if the server has responded and the caller has finished.
    fn release(&mut self, id: u32) {
        let slot = &self.slots[id as usize];
        if !slot.is_outstanding && matches!(slot.caller, CallerState::Gone) {
            self.free.push(id);
            self.freed += 1;
        }
    }
}

impl CallSlot {
    /// Stops waiting for the response. Returns whether the handler may have run, and the remaining work.
    fn give_up(&mut self, taken: u64) -> (Executed, CancelAction) {
        if self.position < taken {
            return (Executed::Maybe, CancelAction::Cancel);
        }
        self.is_outstanding = false;
        (Executed::No, CancelAction::Withdraw(self.position))
    }
}

impl CallerState {
    /// Stores the response for a waiting caller, and returns its waker.
    #[inline]
    fn complete(&mut self, response: ResponseResult) -> Option<Waker> {
        if !matches!(self, Self::Waiting(_)) {
            return None;
        }
        match mem::replace(self, Self::Done(response)) {
            Self::Waiting(waker) => Some(waker),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::{
        ErrorKind,
        wire::{ResponseHead, Status},
    };

    /// The positions of two requests in the data that a lane sends.
    const HERE: u64 = 7;
    const LATER: u64 = 8;

    fn insert(pending: &mut Pending, deadline: Option<Instant>) -> u32 {
        insert_timed(pending, Waker::noop(), deadline, None)
    }

    fn insert_timed(pending: &mut Pending, waker: &Waker, deadline: Option<Instant>, wake_at: Option<Instant>) -> u32 {
        let timers =
            CallTimers { deadline: deadline.unwrap_or_else(|| Instant::now() + Duration::from_secs(60)), wake_at };
        pending.insert(waker, timers, HERE)
    }

    fn ok() -> ResponseResult {
        Ok(Response::new(ResponseHead::new(0, Status::Ok), bytes::Bytes::from_static(b"value")))
    }

    fn poll(pending: &mut Pending, id: u32) -> Poll<ResponseResult> {
        pending.poll(id, Waker::noop())
    }

    #[test]
    fn an_id_is_free_when_the_caller_has_taken_the_response() {
        let mut pending = Pending::default();
        let id = insert(&mut pending, None);
        assert!(poll(&mut pending, id).is_pending());
        assert!(pending.complete(id, ok()).expect("it is in flight").is_some());
        assert_eq!(pending.take_freed(), 0, "the caller has not taken it yet");
        assert!(matches!(poll(&mut pending, id), Poll::Ready(Ok(answer)) if answer.status == Status::Ok));
        assert_eq!((pending.take_freed(), pending.next_id()), (1, id));
    }

    #[test]
    fn a_cancelled_call_keeps_its_id_until_the_server_responds() {
        let mut pending = Pending::default();
        let id = insert(&mut pending, None);
        assert_eq!(pending.cancel(id, LATER), CancelAction::Cancel);
        assert_eq!(pending.take_freed(), 0);
        assert!(pending.complete(id, ok()).expect("a response is expected").is_none());
        assert_eq!((pending.take_freed(), pending.next_id()), (1, id));
    }

    #[test]
    fn cancelling_an_unsent_call_withdraws_its_request() {
        let mut pending = Pending::default();
        let id = insert(&mut pending, None);
        assert_eq!(pending.cancel(id, HERE), CancelAction::Withdraw(HERE));
        assert_eq!(pending.take_freed(), 1);
        assert_eq!(pending.complete(id, ok()).err(), Some(ProtocolError::UnexpectedResponse { id }));
    }

    #[test]
    fn a_response_without_a_call_is_a_protocol_error() {
        let mut pending = Pending::default();
        assert_eq!(pending.complete(3, ok()).err(), Some(ProtocolError::UnexpectedResponse { id: 3 }));
        let id = insert(&mut pending, None);
        assert!(pending.complete(id, ok()).is_ok());
        assert!(pending.complete(id, ok()).is_err(), "the second response");
    }

    #[test]
    fn a_late_response_does_not_replace_the_deadline_error() {
        let mut pending = Pending::default();
        let now = Instant::now();
        let id = insert(&mut pending, Some(now));
        let mut wakers = Vec::new();
        let mut expired = Vec::new();
        pending.expire(now, LATER, &mut wakers, |id, left| expired.push((id, left)));
        assert_eq!((wakers.len(), expired), (1, vec![(id, CancelAction::Cancel)]));
        assert!(pending.complete(id, ok()).expect("a response is expected").is_none());
        let Poll::Ready(Err(error)) = poll(&mut pending, id) else { panic!("expired") };
        assert_eq!((error.kind(), error.executed()), (ErrorKind::DeadlineExceeded, Executed::Maybe));
        assert_eq!(pending.take_freed(), 1);
    }

    #[test]
    fn an_unsent_call_that_expires_is_withdrawn_and_reported_as_not_executed() {
        let mut pending = Pending::default();
        let now = Instant::now();
        let id = insert(&mut pending, Some(now));
        let mut expired = Vec::new();
        pending.expire(now, HERE, &mut Vec::new(), |id, left| expired.push((id, left)));
        assert_eq!(expired, [(id, CancelAction::Withdraw(HERE))]);
        let Poll::Ready(Err(error)) = poll(&mut pending, id) else { panic!("expired") };
        assert_eq!((error.kind(), error.executed()), (ErrorKind::DeadlineExceeded, Executed::No));
        assert_eq!(pending.take_freed(), 1, "no response will arrive");
    }

    #[test]
    fn a_response_is_received_on_a_second_stream_only_after_the_first_was_reset() {
        let mut pending = Pending::default();
        assert_eq!(pending.begin_stream(0, 3), None, "there is no call");
        let id = insert(&mut pending, None);
        assert_eq!(pending.begin_stream(id, 3), Some(true));
        assert_eq!(pending.begin_stream(id, 7), Some(false), "two at once");
        pending.abort_stream(id, 3);
        assert_eq!(pending.begin_stream(id, 7), Some(true), "the first was reset");
        assert!(pending.needs_stream(id, 7) && !pending.needs_stream(id, 3));
        assert!(pending.complete(id, ok()).expect("it is in flight").is_some());
        assert_eq!(pending.begin_stream(id, 11), None, "it has its response");
        assert!(!pending.needs_stream(id, 7));
        assert!(poll(&mut pending, id).is_ready());
        assert_eq!(insert(&mut pending, None), id);
        assert_eq!(pending.complete_stream(id, 7, ok()).map(drop), None, "the stream belongs to the previous call");
        assert_eq!(pending.begin_stream(id, 11), Some(true), "another call");
    }

    #[test]
    fn next_due_is_the_earliest_deadline() {
        let mut pending = Pending::default();
        let now = Instant::now();
        let [early, late] = [now + Duration::from_secs(1), now + Duration::from_secs(2)];
        insert(&mut pending, Some(late));
        insert(&mut pending, Some(early));
        assert_eq!(pending.next_due(), Some(early));
        pending.expire(early, LATER, &mut Vec::new(), |_, _| {});
        assert_eq!(pending.next_due(), Some(late));
    }

    #[test]
    fn a_call_stays_pending_after_its_caller_is_woken_early() {
        let mut pending = Pending::default();
        let now = Instant::now();
        let [wake_at, deadline] = [now + Duration::from_secs(1), now + Duration::from_secs(2)];
        let id = insert_timed(&mut pending, Waker::noop(), Some(deadline), Some(wake_at));
        let woken = |pending: &mut Pending, at| {
            let mut wakers = Vec::new();
            pending.expire(at, LATER, &mut wakers, |id, _| panic!("{id} has not expired"));
            wakers.len()
        };
        assert_eq!(pending.next_due(), Some(wake_at));
        assert_eq!(woken(&mut pending, now), 0);
        assert_eq!(woken(&mut pending, wake_at), 1);
        assert_eq!((woken(&mut pending, wake_at), pending.next_due()), (0, Some(deadline)));
        assert!(pending.poll(id, Waker::noop()).is_pending());
        assert!(pending.complete(id, ok()).expect("it is in flight").is_some());
    }

    #[test]
    fn a_failed_lane_reports_for_each_call_whether_it_was_sent() {
        let mut pending = Pending::default();
        let sent = insert(&mut pending, None);
        let timers = CallTimers { deadline: Instant::now() + Duration::from_secs(60), wake_at: None };
        let unsent = pending.insert(Waker::noop(), timers, LATER);
        let lost = RpcError::new(ErrorKind::Connection, Executed::Maybe, "lost");
        pending.fail_all(&lost, LATER, &mut Vec::new());
        let executed = [sent, unsent].map(|id| match poll(&mut pending, id) {
            Poll::Ready(Err(error)) => error.executed(),
            other => panic!("{other:?}"),
        });
        assert_eq!(executed, [Executed::Maybe, Executed::No]);
    }
}
