//! Runs a handler until it completes, is cancelled or exceeds its deadline.

use std::{
    future::Future,
    panic::{AssertUnwindSafe, catch_unwind},
    pin::Pin,
    sync::Arc,
    task::{self, Poll, ready},
    time::Duration,
};

use futures::{
    FutureExt,
    future::{BoxFuture, MaybeDone, maybe_done},
};
use tokio::time::{Instant, Sleep, sleep_until};

use super::{
    MethodRoute,
    call_login::{CallLogin, Denial},
    computing::Core,
    count_late_refusal,
    dispatcher::HandlerFuture,
    offload::{OffloadPolicy, without_pauses},
    response_memory::{Responding, ResponseMemory},
    sleeper::Alarm,
    spare_threads::{Stage, ThreadPermit},
    waste::{Ending, Polls},
};
use crate::{
    Context, MethodKind,
    call::{self, MessageQueue, Reply, panic_text},
    limits::{Applicant, CallState, MemoryReservation, Rank, Share, SlotUse, StreamCall, Ticket, Wait, WatchedCall},
    sys::{LogLimit, detect_block_in_place},
    wire::{SUPERSEDED, Status},
};

/// The future of a call's reply. It completes when the handler completes or panics, the caller cancels, or the deadline
/// passes. Cancellation and the deadline drop the handler, unless its method is declared `no_cancel`.
pub(crate) struct ReplyFuture {
    handler: Option<HandlerFuture>,
    context: Context,
    route: Arc<MethodRoute>,
    /// The connection that the panics of the handler count against.
    share: Option<Arc<Share>>,
    queued_at: Instant,
    /// Whether the deadline is that of the server's limit, instead of the caller's.
    is_capped: bool,
    /// `None` until the handler is polled. If a call ends earlier, its status tells the caller that the handler never
    /// ran.
    polls: Option<Polls>,
    /// The waker of the first poll, if the call gets its task only when that is woken.
    pub(super) alarm: Option<Arc<Alarm>>,
    /// The timer for the deadline. It is created when the handler is first pending, because most handlers never need
    /// it.
    timer: Option<Pin<Box<Sleep>>>,
    /// The place for the next poll of a handler that computes or blocks, or the wait for it.
    place: Option<MaybeDone<BoxFuture<'static, Place>>>,
    /// The call's slot in the pool of its method, if that has one.
    pool_slot: Option<SlotUse>,
    /// The call's learned slot, or the wait for it.
    learned_slot: Option<Box<MaybeDone<BoxFuture<'static, Ticket<()>>>>>,
    /// `None` unless the call is that of a resumable stream with a slot.
    stream: Option<Arc<StreamCall>>,
    login: Option<Box<CallLogin>>,
    memory: ResponseMemory,
    /// `None` after the end of the call, and if it belongs to no server.
    watched: Option<WatchedCall>,
}

/// The permission for a poll that may take long.
enum Place {
    Core(Box<Core>),
    /// The poll runs on a worker, and is expected to call `block_in_place` itself.
    Worker {
        _thread: ThreadPermit,
    },
}

impl ReplyFuture {
    /// Wraps a handler that is queued for its first poll at `queued_at`.
    pub(super) fn new(
        handler: HandlerFuture,
        context: Context,
        route: Arc<MethodRoute>,
        share: Option<Arc<Share>>,
        queued_at: Instant,
    ) -> Self {
        context.set_awaits_worker(route.workers.is_some());
        let handler = Some(handler);
        let state = || CallState::new(route.name, queued_at, context.deadline_instant(), Wait::Thread);
        let watched = share.as_ref().map(|share| share.activity.watch(state()));
        Self {
            handler,
            context,
            route,
            share,
            queued_at,
            is_capped: false,
            polls: None,
            alarm: None,
            timer: None,
            place: None,
            pool_slot: None,
            learned_slot: None,
            stream: None,
            login: None,
            memory: ResponseMemory::default(),
            watched,
        }
    }

    pub(super) fn with_cap(mut self, is_capped: bool) -> Self {
        self.is_capped = is_capped;
        self
    }

    /// Records that the handler was polled as soon as its call arrived. With an `alarm`, its task can wait for that.
    pub(super) fn after_first_poll(mut self, alarm: Option<Arc<Alarm>>) -> Self {
        self.alarm = alarm;
        self.polls = Some(Polls::new(self.queued_at));
        self.context.start();
        self.set_wait(Wait::Handler);
        self
    }

    /// Lets a cancellation and the deadline wake the `waker` of the first poll. Returns whether the call needs no poll
    /// until then.
    pub(super) fn sleeps_until(&mut self, waker: &task::Waker) -> bool {
        let cx = &mut task::Context::from_waker(waker);
        // A forwarded call also waits for the announcement of its response.
        self.route.workers.is_none()
            && self.poll_refusal(cx).is_pending()
            && (!self.can_stop() || self.poll_deadline(cx).is_pending())
    }

    /// Lets operators see whether a streaming call waits for room in `responses`.
    pub(super) fn watch_responses(&self, responses: &Arc<MessageQueue>) {
        if let Some(watched) = &self.watched {
            watched.set_responses(responses);
        }
    }

    fn set_wait(&mut self, wait: Wait) {
        if let Some(watched) = &mut self.watched {
            watched.set_wait(wait);
        }
    }

    /// Waits for everything that the handler needs before a poll. Returns the first thing that is missing.
    fn poll_needs(&mut self, has_login: bool, cx: &mut task::Context<'_>) -> Wait {
        if !has_login {
            Wait::Authentication
        } else if self.poll_ready(cx).is_pending() {
            if self.waits_for_slot() { Wait::Slot } else { Wait::Thread }
        } else if self.poll_memory(cx).is_pending() {
            Wait::Memory
        } else {
            Wait::Handler
        }
    }

    /// Makes the handler wait for the call's own login, and stop at its end.
    pub(super) fn with_login(mut self, login: Option<Box<CallLogin>>) -> Self {
        self.login = login;
        self
    }

    fn poll_login(&mut self, cx: &mut task::Context<'_>) -> Poll<Result<(), Denial>> {
        self.login.as_mut().map_or(Poll::Ready(Ok(())), |login| login.poll(&self.context, cx))
    }

    /// Returns the reply once the call ends for any other reason than its login.
    fn poll_call(&mut self, has_login: bool, cx: &mut task::Context<'_>) -> Poll<Reply> {
        if let Poll::Ready(status) = self.poll_refusal(cx) {
            return Poll::Ready(self.refuse(status));
        }
        let wait = self.poll_needs(has_login, cx);
        self.set_wait(wait);
        if wait == Wait::Handler {
            let polled = self.poll_in_place(cx);
            if polled.is_pending() {
                self.memory.on_pending(&self.route.response_size);
            }
            return polled;
        }
        self.or_deadline(Poll::Pending, cx)
    }

    /// Returns `polled`, or stops a pending call whose deadline has passed.
    fn or_deadline(&mut self, polled: Poll<Reply>, cx: &mut task::Context<'_>) -> Poll<Reply> {
        if polled.is_pending() && self.can_stop() && self.poll_deadline(cx).is_ready() {
            return Poll::Ready(self.stop_at_deadline());
        }
        polled
    }

    /// Makes the handler wait for a slot.
    pub(super) fn with_slot(mut self, slot: SlotUse, stream: Option<Arc<StreamCall>>) -> Self {
        self.pool_slot = Some(slot);
        self.stream = stream;
        self
    }

    /// Returns whether a cancellation or the deadline ends the call now.
    fn can_stop(&self) -> bool {
        // A logout cancels the calls of a connection, and none of their handlers may start afterwards.
        let depends_on_login = || !self.has_started() && (self.login.is_some() || self.context.user_id().is_some());
        self.route.cancellable || self.waits_for_slot() || depends_on_login()
    }

    fn waits_for_slot(&self) -> bool {
        matches!(self.pool_slot, Some(SlotUse::Waiting(_)))
            || matches!(self.learned_slot.as_deref(), Some(MaybeDone::Future(_)))
    }

    /// Passes the handler's reply through `work`, whose time counts as that of the handler.
    pub(crate) fn finishing_with(mut self, work: impl FnOnce(Reply) -> Reply + Send + 'static) -> Self {
        self.handler = self.handler.take().map(|handler| Box::pin(async { work(handler.await) }) as HandlerFuture);
        self
    }

    pub(crate) fn has_started(&self) -> bool {
        self.polls.is_some()
    }

    /// Describes the call for a queue. Handlers that have started take turns, and are never too late, because others
    /// may wait for them.
    pub(super) fn applicant(&self, priority: i16) -> Applicant {
        if self.has_started() {
            return Applicant::patient();
        }
        let ends_by = self.context.deadline_instant();
        Applicant { rank: Rank::new(priority, self.queued_at), ends_by, duration: Arc::clone(&self.route.duration) }
    }

    pub(crate) fn context(&self) -> &Context {
        &self.context
    }

    pub(crate) fn route(&self) -> &Arc<MethodRoute> {
        &self.route
    }

    /// Returns a status if the call was cancelled, or expired before its handler started.
    fn poll_refusal(&mut self, cx: &task::Context<'_>) -> Poll<Status> {
        if self.can_stop() && self.context.poll_cancelled(cx).is_ready() {
            // If the server is stopping, the caller may retry on another server.
            return Poll::Ready(match (self.context.has_server_stopped(), self.has_started()) {
                (true, true) => Status::Stopped,
                (true, false) => Status::Draining,
                (false, true) => Status::Cancelled,
                (false, false) => Status::CancelledBeforeStart,
            });
        }
        if !self.has_started() && self.context.is_past_deadline() {
            return Poll::Ready(Status::Expired);
        }
        Poll::Pending
    }

    /// Waits until there is memory for the single response that the handler will probably return. This follows the
    /// wait for a place, so that the estimate includes the responses of the calls that computed before this one.
    fn poll_memory(&mut self, cx: &task::Context<'_>) -> Poll<()> {
        let Some(share) = &self.share else { return Poll::Ready(()) };
        let call = Responding { share, size: &self.route.response_size, context: &self.context };
        let polled = match self.route.kind {
            MethodKind::Unary if self.polls.is_none() => {
                if self.route.workers.is_some() {
                    // The first poll sends the request, and the worker's announcement must wake this task.
                    self.context.poll_announcement(cx);
                }
                self.memory.poll_start(call, cx)
            }
            // Only the response waits. Its call must still notice a lost worker.
            _ if self.route.workers.is_some() => {
                self.memory.accept_announced(call, cx);
                Poll::Ready(())
            }
            MethodKind::Unary | MethodKind::ClientStreaming => self.memory.poll_continue(call, cx),
            _ => Poll::Ready(()),
        };
        if polled.is_pending() {
            // The calls of other clients need not wait for this one.
            self.place = None;
        }
        polled
    }

    /// Removes and returns the memory that was reserved for the reply.
    pub(crate) fn take_memory(&mut self) -> Option<MemoryReservation> {
        self.memory.take()
    }

    /// Tells the queue for slots if a call has ended before its handler.
    fn report_loss(&self, reply: &Reply) {
        let is_lost = matches!(reply.status, Status::DeadlineExceeded | Status::Cancelled);
        let Some(polls) = self.polls.as_ref().filter(|_| is_lost) else { return };
        let feedback = match self.learned_slot.as_deref() {
            Some(MaybeDone::Done(ticket)) => ticket.feedback.as_ref(),
            _ => self.pool_slot.as_ref().and_then(SlotUse::feedback),
        };
        if let Some(feedback) = feedback.cloned() {
            let feedback = if self.route.kind == MethodKind::Unary { feedback } else { feedback.of_stream() };
            feedback.on_stopped(polls.first_at, self.route.duration.current());
        }
    }

    /// Lets the later calls of the method learn from a handler that has ended with `reply`.
    fn record_end(&self, share: &Share, reply: &Reply) {
        let (Some(polls), route) = (&self.polls, &*self.route) else { return };
        let has_returned = reply.is_from_handler();
        if route.has_slots() || route.offload.computes() {
            let took = polls.first_at.elapsed();
            if has_returned { route.duration.record(took) } else { route.duration.record_stopped(took) }
        }
        if route.kind != MethodKind::Unary {
            return;
        }
        // A call that was stopped says nothing about the size of responses.
        if has_returned {
            share.record_response(&route.response_size, reply.message.as_slice().len());
            ResponseMemory::on_response(&route.response_size, || polls.first_at.elapsed() < PROMPT_RESPONSE);
        }
        let ending = match reply.status {
            Status::DeadlineExceeded | Status::Cancelled => polls.stopped(self.queued_at, Instant::now()),
            Status::Ok => {
                let time = self.context.deadline_instant().map(|deadline| deadline - self.queued_at);
                Ending::InTime { took: polls.span(), time }
            }
            _ => Ending::Other,
        };
        match route.learned_slots.get() {
            Some(slots) => slots.record(ending),
            None if route.pool.get().is_none() && route.workers.is_none() => route.advice.record(route.name, ending),
            None => {}
        }
    }

    /// Waits for the call's slot, and then for a place if its method computes or blocks. The place is kept for the next poll.
    fn poll_ready(&mut self, cx: &mut task::Context<'_>) -> Poll<()> {
        if let Some(slot) = &mut self.pool_slot {
            ready!(slot.poll(&self.context, cx));
        }
        if let Some(slots) = self.route.learned_slots.get() {
            let priority = || self.context.metadata().priority().map_or(0, i16::from);
            let mut slot = self
                .learned_slot
                .take()
                .unwrap_or_else(|| Box::new(maybe_done(slots.acquire(self.applicant(priority())).boxed())));
            let polled = slot.poll_unpin(cx);
            self.learned_slot = Some(slot);
            ready!(polled);
        }
        let computes = self.route.offload.computes();
        let may_block = !self.has_started() && self.route.offload.has_blocked();
        let cores = self.route.cores.get().filter(|_| computes || may_block);
        let Some((cores, share)) = cores.zip(self.share.as_ref()) else {
            self.place = None;
            return Poll::Ready(());
        };
        let stage = if self.has_started() { Stage::Continuing } else { Stage::Starting };
        let place = self.place.take().unwrap_or_else(|| {
            if computes {
                return maybe_done(
                    cores.acquire(share, stage, self.applicant(0)).map(|core| Place::Core(Box::new(core))).boxed(),
                );
            }
            let cores = Arc::clone(cores);
            maybe_done(async move { Place::Worker { _thread: cores.acquire_thread(stage).await } }.boxed())
        });
        Pin::new(self.place.insert(place)).poll(cx)
    }

    /// Polls the handler of a [ready](Self::poll_ready) call in the place that its method needs, and then its deadline.
    fn poll_in_place(&mut self, cx: &mut task::Context<'_>) -> Poll<Reply> {
        if matches!(self.pool_slot, Some(SlotUse::Refused)) {
            return Poll::Ready(Reply::status(Status::Overloaded, "the stream no longer has a slot"));
        }
        let place = self.place.take();
        if let Some(MaybeDone::Done(Place::Core(core))) = place {
            // A runtime that is ending keeps its timers only until `run` returns.
            return core.run(|| {
                let polled = self.poll_handler(OffloadPolicy::record_other, cx);
                self.or_deadline(polled, cx)
            });
        }
        let could_start_inline = !self.has_started() && self.share.is_some() && self.route.kind == MethodKind::Unary;
        if !could_start_inline {
            let polled = self.poll_handler(OffloadPolicy::record_other, cx);
            return self.or_deadline(polled, cx);
        }
        let record = |policy: &OffloadPolicy, poll| policy.record(without_pauses(poll));
        let (polled, has_blocked) = detect_block_in_place(|| self.poll_handler(record, cx));
        if has_blocked {
            self.route.offload.record_blocking();
        }
        self.or_deadline(polled, cx)
    }

    /// Polls the handler, and passes the duration to `record`.
    fn poll_handler(&mut self, record: fn(&OffloadPolicy, Duration), cx: &mut task::Context<'_>) -> Poll<Reply> {
        let Some(handler) = &mut self.handler else {
            return Poll::Pending;
        };
        let start = Instant::now();
        let has_expired = self.context.deadline_instant().is_some_and(|deadline| deadline <= start);
        if has_expired && self.timer.is_some() && self.route.cancellable {
            // The handler is not polled after its deadline, because it can no longer respond in time. Its own calls may
            // have failed at the same deadline.
            return Poll::Pending;
        }
        if !self.context.start() {
            return Poll::Ready(self.refuse(Status::Expired));
        }
        self.polls.get_or_insert(Polls::new(start)).record(start);
        let polled = catch_unwind(AssertUnwindSafe(|| self.context.enter(|| handler.as_mut().poll(cx))));
        record(&self.route.offload, start.elapsed());
        polled.unwrap_or_else(|panic| Poll::Ready(self.route.panicked(self.share.as_deref(), &panic_text(&*panic))))
    }

    fn poll_deadline(&mut self, cx: &mut task::Context<'_>) -> Poll<()> {
        let Some(deadline) = self.context.deadline_instant() else {
            return Poll::Pending;
        };
        self.timer.get_or_insert_with(|| Box::pin(sleep_until(deadline))).as_mut().poll(cx)
    }

    /// Returns the reply to a call that ends with `status` instead of a result of its handler.
    fn refuse(&self, status: Status) -> Reply {
        if self.stream.as_ref().is_some_and(|stream| stream.is_superseded()) {
            return Reply::status(Status::Stopped, SUPERSEDED);
        }
        let queued = || self.for_caller(self.route.report_queued(self.queued_at.elapsed(), self.waits_for_slot()));
        Reply::status(status, if status == Status::Expired { queued() } else { String::new() })
    }

    /// Stops the handler because its deadline has passed.
    fn stop_at_deadline(&mut self) -> Reply {
        let Some(Polls { first_at: started_at, .. }) = self.polls else { return self.refuse(Status::Expired) };
        let queued = started_at - self.queued_at;
        let report = call::report_time_spent(queued, started_at, || self.drop_handler());
        Reply::status(Status::DeadlineExceeded, self.for_caller(report))
    }

    /// Completes the report on the call's time with the setting that has ended it, unless the caller's deadline has.
    fn for_caller(&self, report: String) -> String {
        let report = call::time_report_for_caller(&self.context, report);
        if self.is_capped { format!("{report}; the server's `with_max_unary_timeout` permits no more") } else { report }
    }

    /// Drops the handler. A panic of its destructors does not change the response to the call.
    fn drop_handler(&mut self) {
        let Some(handler) = self.handler.take() else { return };
        if catch_unwind(AssertUnwindSafe(|| self.context.enter(|| drop(handler)))).is_err()
            && let Some(share) = &self.share
        {
            share.record_panic(self.route.id);
        }
    }
}

impl Future for ReplyFuture {
    type Output = Reply;

    fn poll(mut self: Pin<&mut Self>, cx: &mut task::Context<'_>) -> Poll<Reply> {
        let login = self.poll_login(cx);
        let must_complete = self.has_started() && !self.route.cancellable && self.route.kind == MethodKind::Unary;
        let reply = match login {
            Poll::Ready(Err(denial)) if !must_complete => denial.reply(),
            _ => ready!(self.poll_call(login.is_ready(), cx)),
        };
        // A handler that computes, or cannot be cancelled, may have outlasted its login.
        let reply = match self.poll_login(cx) {
            Poll::Ready(Err(denial)) => denial.reply(),
            _ => reply,
        };
        self.login = None;
        self.place = None;
        self.drop_handler();
        if let Some(stream) = self.stream.take().filter(|_| self.context.was_interrupted())
            && let Some(pool) = self.route.pool.get()
        {
            stream.keep_slot(pool);
        }
        self.report_loss(&reply);
        self.pool_slot = None;
        self.watched = None;
        if reply.status != Status::Ok {
            self.route.errors.count(reply.status, Some(&self.context));
        }
        if let Some(share) = &self.share {
            count_late_refusal(share, &reply);
            self.record_end(share, &reply);
        }
        self.learned_slot = None;
        Poll::Ready(reply.ending(&self.context))
    }
}

impl Drop for ReplyFuture {
    fn drop(&mut self) {
        self.drop_handler();
        self.context.forget_waiting();
    }
}

impl MethodRoute {
    /// Describes the wait of a call that has expired before its handler started.
    pub(super) fn report_queued(&self, queued: Duration, waits_for_slot: bool) -> String {
        let report = call::report_queued(queued);
        if !waits_for_slot {
            return report;
        }
        match self.pool.get().and_then(|pool| pool.occupants()) {
            Some(occupants) => format!("{report}, waiting for a slot; the slots are held by {occupants}"),
            None => format!("{report}, waiting for a slot"),
        }
    }

    /// Records and logs a panic of the handler, and returns the reply to the call. The panic message is not sent, since
    /// it may contain internal details.
    #[cold]
    pub(super) fn panicked(&self, share: Option<&Share>, panic: &str) -> Reply {
        static LOG: LogLimit = LogLimit::new();
        if let Some(share) = share {
            share.record_panic(self.id);
        }
        if let Some(suppressed) = LOG.next_cause("handler panicked", &format!("{panic} {}", self.name)) {
            tracing::error!(
                method = self.name,
                panic,
                suppressed,
                "handler panicked; see the output of the panic hook"
            );
        }
        Reply::status(Status::Internal, "the handler panicked")
    }
}

/// The time within which a handler must respond, so that the memory of the next responses is reserved in advance.
const PROMPT_RESPONSE: Duration = Duration::from_millis(500);

#[cfg(test)]
mod tests {
    use std::task::{Wake, Waker};

    use super::*;
    use crate::{Metadata, Method, call::Origin};

    struct Task;

    impl Wake for Task {
        fn wake(self: Arc<Self>) {
            drop(self);
        }
    }

    fn route() -> Arc<MethodRoute> {
        Arc::new(MethodRoute::new(&Method::new("method", &[]), 0, 0, true))
    }

    #[test]
    fn completed_call_releases_waker_even_if_context_is_kept() {
        let context = Context::new("", None, true, Origin::default(), Metadata::default());
        let handler = Box::pin(std::future::ready(Reply::status(Status::Ok, "")));
        let mut future = ReplyFuture::new(handler, context.clone(), route(), None, Instant::now());
        let task = Arc::new(Task);
        let waker = Waker::from(Arc::clone(&task));
        assert!(Pin::new(&mut future).poll(&mut task::Context::from_waker(&waker)).is_ready());
        drop((future, waker));
        assert_eq!(Arc::strong_count(&task), 1);
        drop(context);
    }

    #[tokio::test(start_paused = true)]
    async fn later_polls_of_a_call_do_not_excuse_a_slow_first_poll() {
        let route = route();
        let context = Context::new("", None, true, Origin::default(), Metadata::default());
        route.offload.record(Duration::from_millis(2));
        let handler = Box::pin(async {
            for _ in 0..1000 {
                tokio::task::yield_now().await;
            }
            Reply::status(Status::Ok, "")
        });
        ReplyFuture::new(handler, context, Arc::clone(&route), None, Instant::now()).await;
        assert!(!route.offload.runs_inline());
    }

    #[tokio::test(start_paused = true)]
    async fn missed_deadline_error_contains_time_in_queue() {
        async fn reply_after(queued: Duration) -> (Status, String) {
            let now = Instant::now();
            let deadline = Some(now + Duration::from_secs(2));
            let context = Context::new("", deadline, true, Origin::default(), Metadata::default());
            let handler = ReplyFuture::new(Box::pin(std::future::pending()), context, route(), None, now);
            tokio::time::advance(queued).await;
            let reply = handler.await;
            (reply.status, String::from_utf8_lossy(reply.message.as_slice()).into_owned())
        }
        let (status, text) = reply_after(Duration::from_millis(500)).await;
        assert_eq!(status, Status::DeadlineExceeded);
        assert!(text.starts_with("0.500 s in the queue, 1.5") && text.ends_with(" s in the handler"), "{text}");
        let expired = reply_after(Duration::from_secs(3)).await;
        assert_eq!(expired, (Status::Expired, "3.000 s in the queue".to_owned()));
    }
}
