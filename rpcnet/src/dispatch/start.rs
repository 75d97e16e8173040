//! Creates the context and the handler of an admitted call, and polls a fast handler once.

use std::{mem, sync::Arc, task::Waker};

use bytes::Bytes;
use tokio::{task::coop::has_budget_remaining, time::Instant};

use super::{
    AdmittedCall, Gate, MethodRoute, ReplyFuture, count_late_refusal,
    dispatcher::{Dispatch, FirstPoll},
    offload::without_pauses,
    sleeper::Alarm,
};
use crate::{
    Context,
    call::{EncodedCall, Forwarding, NamedWorker, Reply, ReusableContext, ticket_in},
    config::InlineHandlers,
    limits::{Share, SlotUse, StreamCall},
    wire::{Body, LANE_MESSAGE_BYTES_MAX, Pacing, Status, copy_if_small},
};

/// The state of a unary call when its entrance continues with the next one.
pub(crate) enum Begun {
    Replied(Reply),
    /// The call needs a [task](super::tasks).
    Running(ReplyFuture),
}

/// Starts the calls of a gate one after the other. It reuses its memory, so a call that completes at its first poll
/// allocates nothing.
pub(crate) struct Starter<'a> {
    gate: &'a Gate,
    context: ReusableContext,
    /// One dispatcher for each service, created at its first inline call.
    dispatchers: Vec<Option<Box<dyn Dispatch>>>,
    /// The alarm of the next first poll, and the same as a waker.
    alarm: (Arc<Alarm>, Waker),
    /// The current time. The owner sets it, and the poll of a handler advances it.
    pub(crate) clock: Instant,
}

impl<'a> Starter<'a> {
    pub(crate) fn new(gate: &'a Gate, now: Instant) -> Self {
        Self {
            gate,
            context: ReusableContext::new(&gate.origin),
            dispatchers: Vec::new(),
            alarm: new_alarm(),
            clock: now,
        }
    }

    /// Begins a unary call. If its handler is usually fast, polls it once in the current task.
    #[inline(always)]
    pub(crate) fn begin(&mut self, admitted: AdmittedCall<'_>, message: Bytes) -> Begun {
        let gate = self.gate;
        let route = admitted.route;
        if admitted.login.is_some() || !gate.starts_inline(route) {
            // The call may wait for a long time, so it must not keep a whole packet buffer alive.
            return Begun::Running(self.queue_unary(admitted, copy_if_small(message).into()));
        }
        let call = EncodedCall::new(route.id, message, admitted.encoding);
        let is_capped = admitted.is_capped;
        self.open_context(admitted);
        if self.dispatchers.is_empty() {
            self.dispatchers.resize_with(gate.router.services(), || None);
        }
        let dispatcher = self.dispatchers[route.service].get_or_insert_with(|| gate.router.dispatcher(route.service));
        let started_at = self.clock;
        let poll = || self.context.enter(|| dispatcher.poll_once(call, &self.alarm.1));
        let polled = match gate.share() {
            Some(share) => share.activity.watch_poll(route.id, poll),
            None => poll(),
        };
        self.clock = Instant::now();
        route.offload.record(without_pauses(self.clock - started_at));
        match polled {
            FirstPoll::Ready(reply) => {
                if let Some(share) = gate.share() {
                    count_late_refusal(share, &reply);
                }
                if reply.status != Status::Ok {
                    route.errors.count(reply.status, self.context.last());
                }
                Begun::Replied(route.first_reply(reply))
            }
            FirstPoll::Pending(handler) => {
                let share = gate.share().cloned();
                let call = ReplyFuture::new(handler, self.context.share(), Arc::clone(route), share, started_at);
                let is_alone = gate.share().is_some_and(|share| !share.accounts.has_unary_calls());
                let alarm = is_alone.then(|| mem::replace(&mut self.alarm, new_alarm()).0);
                Begun::Running(call.with_cap(is_capped).after_first_poll(alarm))
            }
            FirstPoll::Panicked(text) => {
                let reply = route.panicked(gate.share().map(Arc::as_ref), &text);
                route.errors.count(reply.status, self.context.last());
                Begun::Replied(route.first_reply(reply))
            }
        }
    }

    /// Returns the future of a unary call, without polling its handler.
    pub(crate) fn queue_unary(&mut self, admitted: AdmittedCall<'_>, message: Body) -> ReplyFuture {
        let call = EncodedCall::new(admitted.route.id, message, admitted.encoding);
        self.queue(admitted, call)
    }

    /// Returns the future of a call of any kind, without polling its handler.
    pub(super) fn queue(&mut self, mut admitted: AdmittedCall<'_>, call: EncodedCall) -> ReplyFuture {
        let gate = self.gate;
        let route = Arc::clone(admitted.route);
        let login = admitted.login.take();
        // A caller without a user must not take a place in the queue for slots.
        let is_checking = login.as_ref().is_some_and(|login| login.is_checking());
        let AdmittedCall { priority, is_capped, .. } = admitted;
        self.open_context(admitted);
        let handler = gate.router.dispatcher(route.service).into_future(call);
        let call = ReplyFuture::new(handler, self.context.share(), route, gate.share().cloned(), self.clock);
        gate.add_slot(call.with_cap(is_capped).with_login(login), priority, is_checking)
    }

    /// Counts a call whose request has arrived, and creates its context.
    #[inline(always)]
    fn open_context(&mut self, admitted: AdmittedCall<'_>) {
        let AdmittedCall { route, deadline, metadata, depth, pacing, encoding, schema, extensions, .. } = admitted;
        if let Some(limits) = &self.gate.limits {
            limits.usage.count((route.service, route.position), schema, encoding, self.clock);
        }
        self.context.reset(self.clock, route.name, deadline, route.cancellable, metadata, depth);
        if let Some(extensions) = extensions {
            self.context.set_extensions(extensions);
        }
        if admitted.is_forwarded
            && let Some(context) = self.context.last()
        {
            context.set_forwarded();
        }
        if pacing.is_some() || route.workers.is_some() {
            self.describe_caller(route, pacing, admitted.named_worker);
        }
    }

    /// Describes a call's original caller, because a director's connection mixes many callers.
    fn describe_caller(&self, route: &MethodRoute, pacing: Option<Pacing>, named_worker: Option<Box<NamedWorker>>) {
        let Some((context, share)) = self.context.last().zip(self.gate.share()) else { return };
        let caller = pacing.unwrap_or_else(|| Pacing {
            expects_small_response: share.gets_small_responses(&route.response_size),
            is_alone: !share.has_several_calls(),
        });
        context.set_forwarding(Forwarding { caller, has_workers: route.workers.is_some(), named_worker });
    }

    /// Returns the context of the last call, which has replied at its first poll.
    pub(crate) fn last_context(&mut self) -> Context {
        let context = self.context.share();
        context.start();
        context
    }

    /// Frees the context of the last call, with its metadata.
    pub(crate) fn free_context(&mut self) {
        self.context = ReusableContext::new(&self.gate.origin);
    }
}

fn new_alarm() -> (Arc<Alarm>, Waker) {
    let alarm = Arc::<Alarm>::default();
    (Arc::clone(&alarm), alarm.into())
}

impl Gate {
    /// Makes a call wait for a slot, if its method has any. With `is_checking`, it joins the queue after its login.
    fn add_slot(&self, call: ReplyFuture, priority: Option<i16>, is_checking: bool) -> ReplyFuture {
        let route = call.route();
        let context = call.context();
        let Some(pool) = route.pool.get() else { return call };
        let priority = priority.or_else(|| context.metadata().priority().map(i16::from)).unwrap_or(0);
        let applicant = call.applicant(priority);
        if !route.can_move() {
            let use_slot = if is_checking { SlotUse::later } else { SlotUse::new };
            let slot = use_slot(pool, self.holder, applicant);
            return call.with_slot(slot, None);
        }
        let stream = StreamCall::new(route.id, context);
        let joins_later = is_checking || ticket_in(context.metadata()).is_some();
        let use_slot = if joins_later { StreamCall::resume } else { StreamCall::begin };
        let slot = use_slot(Arc::clone(&stream), Arc::clone(pool), self.holder, applicant, context.clone());
        call.with_slot(slot, Some(stream))
    }

    /// Returns whether the first poll of a handler may run in the current task.
    #[inline]
    fn starts_inline(&self, route: &MethodRoute) -> bool {
        let is_wanted = match self.inline_handlers {
            InlineHandlers::Fast => route.offload.runs_inline(),
            InlineHandlers::Never => false,
            InlineHandlers::Always => true,
        };
        // A call must have its slot, and the memory for a large response, before its handler starts. While
        // memory is short, that holds for each response that counts.
        let is_large = |share: &Arc<Share>| match route.response_size.expected() {
            0 => false,
            bytes => bytes > LANE_MESSAGE_BYTES_MAX || share.is_contended(),
        };
        let has_to_wait = || route.has_slots() || self.share().is_some_and(is_large);
        // Tokio never starts a task whose cooperative budget is used up.
        is_wanted && !has_to_wait() && has_budget_remaining()
    }
}
