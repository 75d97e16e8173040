//! Continues a stream of responses on another connection.
//!
//! The client keeps the arguments, and updates one of them for each item that the caller receives. Each resumption is
//! an ordinary call, for servers and for interceptors.

use std::{
    borrow::Cow,
    future::pending,
    sync::Arc,
    task::{self, Poll, ready},
    time::Duration,
};

use futures::future::{BoxFuture, OptionFuture};

use super::{
    AnyChannel, Availability, RawChannel, RawResponseStream,
    responses::{Active, PolledItem},
    routing::{Interruption, Routing, stranded},
    streaming::prepared_server_streaming,
};
use crate::{
    Context, ErrorKind, Executed, RpcError,
    call::{Lifecycle, StreamProgress, StreamingCall, deadline_exceeded, resumes},
    sys::{Backoff, Instant, random, sleep, sleep_until},
    wire::{Arguments, Encoding},
};

/// An argument that counts the items of a stream.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot count the items of a stream",
    label = "not an integer of 32 or 64 bits",
    note = "use `u64`, or name the field of the items that this argument is set to, such as `cursor = id`"
)]
pub trait ResumePosition {
    /// Adds one. Returns `false` on overflow.
    fn advance(&mut self) -> bool;
}

macro_rules! positions {
    ($($integer:ty)*) => {$(
        #[diagnostic::do_not_recommend]
        impl ResumePosition for $integer {
            fn advance(&mut self) -> bool {
                self.checked_add(1).map(|next| *self = next).is_some()
            }
        }
    )*};
}

positions!(u32 u64 usize i32 i64);

/// An argument that is set to a field of the last item.
#[diagnostic::on_unimplemented(
    message = "an argument of the type `{Self}` cannot be set to a cursor of the type `{F}`",
    label = "neither `{F}` nor `Option<{F}>`",
    note = "give the argument the type of the cursor, which must implement `Clone`, or an `Option` of it"
)]
pub trait ResumeCursor<F> {
    /// Sets the argument, and returns `true`. The field comes first, so that rustc knows both types when it reports a
    /// mismatch.
    fn set(field: &F, argument: &mut Self) -> bool;
}

#[diagnostic::do_not_recommend]
impl<F: Clone> ResumeCursor<F> for F {
    fn set(field: &F, argument: &mut Self) -> bool {
        argument.clone_from(field);
        true
    }
}

#[diagnostic::do_not_recommend]
impl<F: Clone> ResumeCursor<F> for Option<F> {
    fn set(field: &F, argument: &mut Self) -> bool {
        *argument = Some(field.clone());
        true
    }
}

/// Returns whether `#[serde(rename_all)]` can make `name` of `field`.
pub(super) fn is_renamed(name: &str, field: &str) -> bool {
    fn letters(name: &str) -> impl Iterator<Item = char> {
        name.chars().filter(|letter| !matches!(letter, '_' | '-')).flat_map(char::to_lowercase)
    }
    letters(name).eq(letters(field))
}

/// The arguments of a resumable stream with items of the type `T`.
pub(super) trait Position<T>: NextRequest {
    /// Records that the caller has received `item`. Returns `false` if the arguments cannot express the next position.
    fn advance(&mut self, item: &T) -> bool;
}

/// The part of a [`Position`] that does not depend on the type of the items.
pub(super) trait NextRequest: Send {
    /// Returns the request with which the stream continues.
    fn request(&self) -> Result<Vec<u8>, RpcError>;
}

/// The arguments of a generated client.
pub(super) struct TypedPosition<A, T> {
    pub(super) names: &'static [&'static str],
    pub(super) arguments: A,
    pub(super) advance: fn(&mut A, &T) -> bool,
}

impl<A: Arguments, T> Position<T> for TypedPosition<A, T> {
    fn advance(&mut self, item: &T) -> bool {
        (self.advance)(&mut self.arguments, item)
    }
}

impl<A: Arguments, T> NextRequest for TypedPosition<A, T> {
    fn request(&self) -> Result<Vec<u8>, RpcError> {
        let mut request = Vec::new();
        self.arguments.encode(self.names, Encoding::MessagePack, &mut request)?;
        Ok(request)
    }
}

/// The state of a resumable stream with items of the type `T`.
pub(super) struct Resume<T> {
    /// `None` if the arguments cannot express the position.
    position: Option<Box<dyn Position<T>>>,
    resumer: Resumer,
}

impl<T> Resume<T> {
    pub(super) fn new(resumer: Resumer, position: impl Position<T> + 'static) -> Box<Self> {
        Box::new(Self { position: Some(Box::new(position)), resumer })
    }

    /// Records that the caller has received `item`.
    pub(super) fn advance(&mut self, item: &T) {
        self.position.take_if(|position| !position.advance(item));
        self.resumer.on_item();
    }

    /// Returns the next item of `stream`, which it replaces if necessary. Calls `on_resumed` in that case.
    pub(super) fn poll_item(
        &mut self,
        stream: &mut RawResponseStream,
        cx: &mut task::Context<'_>,
        on_resumed: &mut dyn FnMut(),
    ) -> PolledItem {
        let position = self.position.as_deref().map(|position| position as &dyn NextRequest);
        self.resumer.poll_item(stream, position, cx, on_resumed)
    }
}

/// The state for making the next call of a stream.
pub(super) struct Resumer {
    channel: AnyChannel,
    method: Cow<'static, str>,
    /// The first call, before interceptors have seen it.
    call: StreamingCall,
    backoff: Backoff,
    /// When the response of the latest call has started.
    started_at: Instant,
    progress: StreamProgress,
    step: Step,
    /// `None` unless a director makes the calls for a client, which can resume the stream elsewhere.
    routing: Option<Routing>,
    /// `None` while a forwarded stream has a worker, or its route function refuses it.
    interruption: Option<Box<Interruption>>,
    /// The server whose handler has started the stream.
    own_server: Option<Arc<Lifecycle>>,
}

enum Step {
    /// The stream has not had to wait for an item yet.
    Reading,
    /// The future completes when the stream should leave its server.
    Watching(BoxFuture<'static, Departure>),
    /// The next call is starting. If the previous one is alive, it is paused, and continues if the start fails.
    Starting(BoxFuture<'static, Result<RawResponseStream, RpcError>>, Option<Box<Active>>),
}

/// The way in which a stream leaves a server that still sends items.
#[derive(Clone, Copy)]
enum Departure {
    /// The server is leaving, is overdue or has lost the key, and another one is available.
    Move,
    /// The server's successor cannot start before the stream has ended there.
    MakeRoom,
}

impl Resumer {
    pub(super) fn new(channel: AnyChannel, method: Cow<'static, str>, call: StreamingCall) -> Self {
        let backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX);
        Self {
            channel,
            method,
            call,
            backoff,
            started_at: Instant::now(),
            progress: StreamProgress::NoItem,
            step: Step::Reading,
            routing: None,
            interruption: None,
            own_server: Context::current().and_then(|context| context.server()),
        }
    }

    pub(super) fn with_routing(self, routing: Routing) -> Self {
        Self { routing: Some(routing), ..self }
    }

    /// Chooses the channel for the next call of a forwarded stream. After a refusal, the stream keeps its channel,
    /// because the route function may only accept a worker that is listed, or a ticket that is unused. It also stays
    /// with this director, because the same refusal of its caller's resumption would end it.
    fn route(&mut self, request: &[u8]) {
        let Some(routing) = &self.routing else { return };
        let Ok(channel) = (routing.route)(request) else {
            self.interruption = None;
            return;
        };
        self.channel = channel;
        let since = self.interruption.as_ref().map_or_else(Instant::now, |earlier| earlier.since);
        let (own, all, call) = (self.channel.clone(), routing.workers.clone(), self.call.clone());
        self.interruption = Some(Box::new(Interruption { since, own, all, call }));
    }

    /// Returns whether the caller of a forwarded stream should resume it. The route function decides once more, because
    /// it may have accepted the last call while the lost worker was still listed.
    fn confirm_stranded(&mut self, position: Option<&dyn NextRequest>) -> bool {
        let has_stranded = |this: &Self| this.interruption.as_deref().is_some_and(Interruption::has_stranded);
        if !has_stranded(self) {
            return false;
        }
        if let Some(request) = next_request(position) {
            self.route(&request);
        }
        has_stranded(self)
    }

    /// Makes the next call after `error`, or returns the error with which the stream ends. Without a `position`, it
    /// ends.
    fn resume(
        &mut self,
        stream: &mut RawResponseStream,
        error: RpcError,
        position: Option<&dyn NextRequest>,
    ) -> Result<(), RpcError> {
        let error = error.with_executed(Executed::Yes);
        // A director must not take the slot back from the next director of its client.
        let position = position.filter(|_| !(self.routing.is_some() && error.is_superseded()));
        let is_open = || self.channel.availability(&self.call) != Availability::Never;
        let Some(request) = next_request(position).filter(|_| is_open()) else {
            return Err(error);
        };
        if self.call.deadline.is_some_and(|deadline| Instant::now() >= deadline) {
            return Err(match error.kind() {
                ErrorKind::DeadlineExceeded => error,
                _ => deadline_exceeded(Executed::Yes).with_source(error).in_call(self.method.clone()),
            });
        }
        let pause = self.backoff.next(Duration::ZERO, random()).idle;
        tracing::debug!(method = &*self.method, reason = %crate::call::without_values(&error), ?pause, "resuming a stream");
        self.start(stream, request, pause);
        Ok(())
    }

    fn start(&mut self, stream: &mut RawResponseStream, request: Vec<u8>, pause: Duration) {
        let after_pause = Instant::now() + pause;
        let call_at = self.call.deadline.map_or(after_pause, |deadline| deadline.min(after_pause));
        self.route(&request);
        let channel = self.channel.clone();
        let method = self.method.clone();
        let first_call = self.call.clone();
        let start = async move {
            if !pause.is_zero() {
                sleep_until(call_at).await;
            }
            let prepare = |call: &mut StreamingCall| {
                // Interceptors may have replaced the metadata.
                call.owner.add_to(&mut call.metadata)?;
                call.owner.set_ticket_of(&mut call.metadata);
                Ok(())
            };
            prepared_server_streaming(&channel, method, first_call.again(), request, prepare).await
        };
        let stranded = OptionFuture::from(self.interruption.clone().map(|interruption| interruption.until_stranded()));
        let start = async move {
            tokio::select! {
                biased;
                started = start => started,
                Some(error) = stranded => Err(error),
            }
        };
        self.step = Step::Starting(Box::pin(start), stream.active.take().map(Box::new));
    }

    /// Watches the server of `stream`, beginning after `pause`.
    fn watch(&mut self, stream: &mut RawResponseStream, pause: Duration) {
        let key = stream.active.as_mut().and_then(|active| {
            active.key = None;
            active.receiver.key()
        });
        let health = stream.active.as_ref().and_then(|active| active.receiver.health());
        let channel = self.channel.clone();
        let call = self.call.clone();
        let own_server = self.own_server.clone();
        self.step = Step::Watching(Box::pin(async move {
            let Some(health) = health else { return pending().await };
            let alternative = async {
                if !pause.is_zero() {
                    sleep(pause).await;
                }
                loop {
                    tokio::select! {
                        () = health.until_closed() => {}
                        () = health.until_overdue() => {}
                        Some(()) = OptionFuture::from(key.as_ref().map(|key| key.until_moved())) => {}
                    }
                    let changed = channel.next_change(call.method_id);
                    if channel.availability(&call) == Availability::Now {
                        return;
                    }
                    changed.await;
                }
            };
            let can_wait_for_successor = async {
                health.until_dismissed().await;
                // A handler that waited for the successor would hold up the drain of its own server.
                let is_awaited = own_server.is_some_and(|server| server.is_draining());
                // If another server is ready, the stream moves, and stays here only if that server refuses it.
                let needs_successor = !matches!(channel.availability(&call), Availability::Now | Availability::Never);
                !is_awaited && !health.has_ended() && needs_successor
            };
            tokio::select! {
                biased;
                () = alternative => Departure::Move,
                true = can_wait_for_successor => Departure::MakeRoom,
            }
        }));
    }

    fn on_item(&mut self) {
        self.backoff.reset();
        if self.progress.on_item() {
            self.call.owner.visits.lock().on_progress();
        }
    }

    fn poll_item(
        &mut self,
        stream: &mut RawResponseStream,
        position: Option<&dyn NextRequest>,
        cx: &mut task::Context<'_>,
        on_resumed: &mut dyn FnMut(),
    ) -> PolledItem {
        loop {
            if let Step::Starting(start, paused) = &mut self.step {
                match (ready!(start.as_mut().poll(cx)), paused.take()) {
                    (Ok(next), _) => {
                        *stream = next;
                        self.interruption = None;
                        self.step = Step::Reading;
                        self.started_at = Instant::now();
                        self.progress = StreamProgress::NoItem;
                        on_resumed();
                    }
                    (Err(error), Some(paused)) if !error.is_abandoned() => {
                        stream.active = Some(*paused);
                        self.interruption = None;
                        self.watch(stream, MOVE_AGAIN_AFTER);
                    }
                    (Err(error), _) if !error.is_abandoned() && self.confirm_stranded(position) => {
                        self.resume(stream, stranded(), None)?;
                    }
                    (Err(error), _) => {
                        // A call that has not started in time is repeated, until the deadline of the stream.
                        let may_resume = resumes(&error) || error.kind() == ErrorKind::DeadlineExceeded;
                        self.resume(stream, error, position.filter(|_| may_resume))?;
                        continue;
                    }
                }
            }
            match (stream.poll_body(cx), &mut self.step) {
                (Poll::Ready(Some(Err(error))), _) => {
                    let may_resume = resumes(&error);
                    self.backoff.on_lost(self.started_at.elapsed());
                    self.resume(stream, error, position.filter(|_| may_resume))?;
                }
                // The call has ended, and its interceptors have not finished.
                (Poll::Pending, _) if stream.active.is_none() => return Poll::Pending,
                (Poll::Pending, Step::Watching(leaving)) => {
                    let departure = ready!(leaving.as_mut().poll(cx));
                    match next_request(position) {
                        Some(request) => {
                            if matches!(departure, Departure::MakeRoom) {
                                stream.active = None;
                            }
                            self.start(stream, request, Duration::ZERO);
                        }
                        None => {
                            self.step = Step::Watching(Box::pin(pending()));
                            stream.active.iter_mut().for_each(Active::end_if_key_moves);
                        }
                    }
                }
                (Poll::Pending, _) => {
                    self.watch(stream, Duration::ZERO);
                    // The receiver may have asked to yield to other tasks, so it is not polled again in this turn.
                    cx.waker().wake_by_ref();
                    return Poll::Pending;
                }
                (item, _) => return item,
            }
        }
    }
}

fn next_request(position: Option<&dyn NextRequest>) -> Option<Vec<u8>> {
    position?.request().ok()
}

/// The range of the pauses between calls that fail. The first new call has no pause.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// The pause after a failed attempt to leave a server that still sends items.
const MOVE_AGAIN_AFTER: Duration = Duration::from_secs(1);
