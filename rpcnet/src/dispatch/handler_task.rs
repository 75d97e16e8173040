//! Runs a handler until it completes, is cancelled or exceeds its deadline.

use std::{
    future::Future,
    mem,
    panic::{AssertUnwindSafe, catch_unwind},
    pin::Pin,
    sync::Arc,
    task::{self, Poll, ready},
    time::Duration,
};

use futures::future::{BoxFuture, MaybeDone, maybe_done};
use tokio::{
    sync::oneshot,
    time::{Instant, Sleep, sleep_until},
};

use super::{Gate, Route, computing::ComputeSlot, dispatcher::HandlerFuture};
use crate::{
    Context,
    call::time_spent,
    limits::Share,
    log_limit::LogLimit,
    proto::Status,
    service::Reply,
    slots::{Holder, SlotUse},
};

/// The future of a call's reply. It completes when the handler completes or panics, the caller cancels, or the deadline
/// passes. Cancellation and the deadline drop the handler, unless its method is declared `no_cancel`.
pub(crate) struct ReplyFuture {
    handler: Option<HandlerFuture>,
    context: Context,
    route: Arc<Route>,
    /// The connection that the panics of the handler count against.
    share: Option<Arc<Share>>,
    /// Whether the handler has been polled. If a call is cancelled earlier, its status tells the caller that the
    /// handler never ran.
    started: bool,
    /// When the handler was queued for its first poll. `None` if it was polled before this future was created.
    queued_at: Option<Instant>,
    /// When this future first polled the handler.
    polled_at: Option<Instant>,
    /// The timer for the deadline. It is created when the handler is first pending, because most handlers never need
    /// it.
    timer: Option<Pin<Box<Sleep>>>,
    /// The slot for the next poll of a handler that computes, or the wait for it.
    compute_slot: Option<MaybeDone<BoxFuture<'static, ComputeSlot>>>,
    /// The call's slot in the pool of its method, if that has one.
    pool_slot: Option<SlotUse>,
}

impl ReplyFuture {
    /// Wraps a handler that is queued for its first poll at `queued_at`, or that was pending after it if this is
    /// `None`.
    pub(crate) fn new(
        handler: HandlerFuture,
        context: Context,
        route: Arc<Route>,
        share: Option<Arc<Share>>,
        queued_at: Option<Instant>,
    ) -> Self {
        let started = queued_at.is_none();
        Self {
            handler: Some(handler),
            context,
            route,
            share,
            started,
            queued_at,
            polled_at: None,
            timer: None,
            compute_slot: None,
            pool_slot: None,
        }
    }

    /// Makes the handler wait for a slot, if its method has a pool.
    pub(super) fn in_pool(mut self, holder: Holder) -> Self {
        self.pool_slot = self.route.pool.get().map(|pool| SlotUse::new(pool, holder));
        self
    }

    /// Returns whether a cancellation or the deadline ends the call now.
    fn can_stop(&self) -> bool {
        self.route.cancellable || matches!(self.pool_slot, Some(SlotUse::Waiting(_)))
    }

    /// Passes the handler's reply through `work`, whose time counts as that of the handler.
    pub(crate) fn map(mut self, work: impl FnOnce(Reply) -> Reply + Send + 'static) -> Self {
        self.handler = self.handler.take().map(|handler| Box::pin(async { work(handler.await) }) as HandlerFuture);
        self
    }

    pub(crate) fn has_started(&self) -> bool {
        self.started
    }

    pub(crate) fn context(&self) -> &Context {
        &self.context
    }

    pub(crate) fn route(&self) -> &Arc<Route> {
        &self.route
    }

    /// Polls this future. `clock` is the current time, and is advanced if the handler is polled.
    pub(crate) fn poll_at(&mut self, clock: &mut Instant, cx: &mut task::Context<'_>) -> Poll<Reply> {
        let reply = if let Poll::Ready(status) = self.poll_refusal(cx) {
            self.refuse(status)
        } else if let Poll::Ready(reply) = self.poll_in_place(clock, cx) {
            reply
        } else if self.can_stop() && self.poll_deadline(cx).is_ready() {
            self.stop_at_deadline()
        } else {
            return Poll::Pending;
        };
        self.release_slot();
        self.drop_handler();
        self.pool_slot = None;
        Poll::Ready(reply)
    }

    /// Returns a status if the call was cancelled, or expired before its handler started.
    fn poll_refusal(&mut self, cx: &task::Context<'_>) -> Poll<Status> {
        if self.can_stop() && self.context.poll_cancelled(cx).is_ready() {
            // If the server is stopping, the caller may retry on another server.
            return Poll::Ready(match (self.context.has_server_stopped(), self.started) {
                (true, true) => Status::Stopped,
                (true, false) => Status::Draining,
                (false, true) => Status::Cancelled,
                (false, false) => Status::CancelledBeforeStart,
            });
        }
        if !self.started && self.context.is_past_deadline() {
            return Poll::Ready(Status::Expired);
        }
        Poll::Pending
    }

    /// Waits until the handler can be polled at once. If it computes, this takes a slot and keeps it for that poll.
    pub(crate) fn poll_ready(&mut self, cx: &mut task::Context<'_>) -> Poll<()> {
        if let Some(slot) = &mut self.pool_slot {
            ready!(slot.poll(&self.context, cx));
        }
        let slots = self.route.compute_slots.get().filter(|_| self.route.offload.computes());
        let Some((slots, share)) = slots.zip(self.share.as_ref()) else {
            self.release_slot();
            return Poll::Ready(());
        };
        let slot = self.compute_slot.get_or_insert_with(|| maybe_done(Box::pin(slots.acquire(share.starts())) as _));
        Pin::new(slot).poll(cx)
    }

    /// Gives up the slot that [`ReplyFuture::poll_ready`] has taken or waits for.
    pub(crate) fn release_slot(&mut self) {
        self.compute_slot = None;
    }

    /// Polls the handler in the place that its method needs.
    fn poll_in_place(&mut self, clock: &mut Instant, cx: &mut task::Context<'_>) -> Poll<Reply> {
        ready!(self.poll_ready(cx));
        let Some(MaybeDone::Done(slot)) = self.compute_slot.take() else { return self.poll_handler(clock, cx) };
        slot.run(|| {
            *clock = Instant::now();
            self.poll_handler(clock, cx)
        })
    }

    fn poll_handler(&mut self, clock: &mut Instant, cx: &mut task::Context<'_>) -> Poll<Reply> {
        let Some(handler) = &mut self.handler else {
            return Poll::Pending;
        };
        let start = *clock;
        let has_expired = self.context.deadline_instant().is_some_and(|deadline| deadline <= start);
        if has_expired && self.timer.is_some() && self.route.cancellable {
            // The handler is not polled after its deadline, because it can no longer respond in time. Its own calls may
            // have failed at the same deadline.
            return Poll::Pending;
        }
        let is_first_poll = !mem::replace(&mut self.started, true);
        self.polled_at.get_or_insert(start);
        let polled = catch_unwind(AssertUnwindSafe(|| self.context.enter(|| handler.as_mut().poll(cx))));
        *clock = Instant::now();
        match is_first_poll {
            true => self.route.offload.record(*clock - start),
            false => self.route.offload.record_later(*clock - start),
        }
        polled.unwrap_or_else(|_| Poll::Ready(self.route.panicked(self.share.as_deref())))
    }

    fn poll_deadline(&mut self, cx: &mut task::Context<'_>) -> Poll<()> {
        let Some(deadline) = self.context.deadline_instant() else {
            return Poll::Pending;
        };
        self.timer.get_or_insert_with(|| Box::pin(sleep_until(deadline))).as_mut().poll(cx)
    }

    /// Returns the reply to a call that ends with `status` instead of a result of its handler.
    fn refuse(&self, status: Status) -> Reply {
        let queued = || time_spent::report_queued(self.queued_until(Instant::now()));
        Reply::status(status, if status == Status::Expired { queued() } else { String::new() })
    }

    /// Stops the handler because its deadline has passed.
    fn stop_at_deadline(&mut self) -> Reply {
        if !self.started {
            return self.refuse(Status::Expired);
        }
        let started_at = self.polled_at.unwrap_or_else(Instant::now);
        let queued = self.queued_until(started_at);
        Reply::status(Status::DeadlineExceeded, time_spent::report(queued, started_at, || self.drop_handler()))
    }

    /// Returns how long the handler was queued until it started at `started_at`.
    fn queued_until(&self, started_at: Instant) -> Duration {
        self.queued_at.map_or(Duration::ZERO, |queued_at| started_at - queued_at)
    }

    /// Drops the handler. A panic of its destructors does not change the response to the call.
    fn drop_handler(&mut self) {
        let handler = self.handler.take();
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
        self.poll_at(&mut Instant::now(), cx)
    }
}

impl Drop for ReplyFuture {
    fn drop(&mut self) {
        self.drop_handler();
        self.context.forget_waiting();
    }
}

impl Route {
    /// Records and logs a panic of the handler, and returns the reply to the call. The panic message is not sent, since
    /// it may contain internal details.
    #[cold]
    pub(crate) fn panicked(&self, share: Option<&Share>) -> Reply {
        static LOG: LogLimit = LogLimit::new();
        if let Some(share) = share {
            share.record_panic(self.id);
        }
        if let Some(suppressed) = LOG.next_line("handler panicked") {
            tracing::error!(method = self.name, suppressed, "handler panicked; see the output of the panic hook");
        }
        Reply::status(Status::Internal, "the handler panicked")
    }
}

impl Gate {
    /// Runs the handler of an admitted call as a task, and passes its reply to `then`.
    pub(super) fn start(&self, call: ReplyFuture, then: impl FnOnce(Reply) + Send + 'static) {
        self.spawn(call, async move |call| {
            call.context().start();
            then(call.await);
        });
    }

    /// Runs the handler of an admitted unary call as a task, and passes its reply through `then`.
    pub(crate) fn start_unary<R: Send + 'static>(
        &self,
        call: ReplyFuture,
        then: impl FnOnce(Reply) -> R + Send + 'static,
    ) -> HandlerTask<R> {
        let (sender, reply) = oneshot::channel();
        let context = call.context().clone();
        // The receiver is gone if the call was abandoned.
        self.start(call, move |reply| drop(sender.send(then(reply))));
        HandlerTask { reply, context }
    }
}

/// A handler that runs as a task. Dropping it cancels the call, unless its method is `no_cancel`.
pub(crate) struct HandlerTask<R> {
    /// Receives the reply, or an error if the handler was dropped.
    reply: oneshot::Receiver<R>,
    context: Context,
}

impl<R: From<Reply>> HandlerTask<R> {
    /// Tells the handler that its reply is no longer wanted.
    pub(crate) fn cancel(&self) {
        self.context.cancel();
    }

    /// Waits for the reply.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub(crate) async fn reply(&mut self) -> R {
        let reply = (&mut self.reply).await;
        reply.unwrap_or_else(|_| Reply::dropped(self.context.has_started()).into())
    }
}

impl<R> Drop for HandlerTask<R> {
    fn drop(&mut self) {
        self.context.cancel();
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Wake, Waker};

    use super::*;
    use crate::{Metadata, Method, call::Origin};

    struct Task;

    impl Wake for Task {
        fn wake(self: Arc<Self>) {}
    }

    fn route() -> Arc<Route> {
        Arc::new(Route::new(&Method::new("method", &[]), 0, 0, true))
    }

    #[test]
    fn completed_call_releases_waker_even_if_context_is_kept() {
        let context = Context::new("", None, true, Origin::default(), Metadata::default());
        let handler = Box::pin(std::future::ready(Reply::status(Status::Ok, "")));
        let mut future = ReplyFuture::new(handler, context.clone(), route(), None, Some(Instant::now()));
        let task = Arc::new(Task);
        let waker = Waker::from(Arc::clone(&task));
        assert!(Pin::new(&mut future).poll(&mut task::Context::from_waker(&waker)).is_ready());
        drop((future, waker));
        assert_eq!(Arc::strong_count(&task), 1);
        drop(context);
    }

    #[tokio::test(start_paused = true)]
    async fn later_polls_of_a_call_do_not_excuse_a_slow_first_poll() {
        let (route, context) = (route(), Context::new("", None, true, Origin::default(), Metadata::default()));
        route.offload.record(Duration::from_millis(2));
        let handler = Box::pin(async {
            for _ in 0..1000 {
                tokio::task::yield_now().await;
            }
            Reply::status(Status::Ok, "")
        });
        ReplyFuture::new(handler, context, Arc::clone(&route), None, Some(Instant::now())).await;
        assert!(!route.offload.runs_inline());
    }

    #[tokio::test(start_paused = true)]
    async fn missed_deadline_error_contains_time_in_queue() {
        async fn reply_after(queued: Duration) -> (Status, String) {
            let now = Instant::now();
            let deadline = Some(now + Duration::from_secs(2));
            let context = Context::new("", deadline, true, Origin::default(), Metadata::default());
            let handler = ReplyFuture::new(Box::pin(std::future::pending()), context, route(), None, Some(now));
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
