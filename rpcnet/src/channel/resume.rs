//! Continues a stream of responses on another connection.
//!
//! The client keeps the arguments, and updates one of them for each item that the caller receives. Servers keep no
//! state, and see an ordinary call. The interceptors of the call see one stream, and interceptors of attempts see each
//! part.

use std::{
    mem,
    task::{self, Poll, ready},
    time::Duration,
};

use futures::future::BoxFuture;
use tokio::time::sleep;

use super::{
    Channel, RawResponseStream,
    responses::{Active, PolledItem},
    streaming::server_streaming,
};
use crate::{ErrorKind, Executed, Method, RpcError, call::StreamingCall, codec::Arguments, proto::Encoding};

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

/// A [`Resumer`] for items of the type `T`.
pub(super) trait Resume<T>: Send {
    /// Records that the caller has received `item`.
    fn advance(&mut self, item: &T);

    /// Returns the next item of `stream`, whose call it replaces if necessary. Calls `on_resumed` in that case.
    fn poll_item(
        &mut self,
        stream: &mut RawResponseStream,
        cx: &mut task::Context<'_>,
        on_resumed: &mut dyn FnMut(),
    ) -> PolledItem;
}

/// The state for sending a call again.
pub(super) struct Resumer<C, A, T> {
    channel: C,
    method: &'static Method,
    call: StreamingCall,
    arguments: A,
    /// Updates the arguments for an item. Returns `false` if they cannot express the next position.
    advance: fn(&mut A, &T) -> bool,
    has_position: bool,
    /// Whether the current attempt has delivered an item.
    has_progress: bool,
    step: Step,
}

enum Step {
    /// The stream has not had to wait for an item yet.
    Reading,
    /// The future returns the reason to move once the server is leaving and another one is available.
    Watching(BoxFuture<'static, RpcError>),
    /// The next attempt is starting. If the previous one is alive, it is paused, and continues if the start fails.
    Starting(BoxFuture<'static, Result<(RawResponseStream, StreamingCall), RpcError>>, Option<Box<Active>>),
}

impl<C: Channel, A: Arguments, T> Resumer<C, A, T> {
    pub(super) fn new(
        channel: C,
        method: &'static Method,
        call: StreamingCall,
        arguments: A,
        advance: fn(&mut A, &T) -> bool,
    ) -> Self {
        Self { channel, method, call, arguments, advance, has_position: true, has_progress: false, step: Step::Reading }
    }

    /// Starts the next attempt, if the channel permits it. `reason` is the problem of the current one.
    fn restart(&mut self, stream: &mut RawResponseStream, reason: &RpcError) -> bool {
        let (mut call, mut request) = (self.call.clone(), Vec::new());
        let is_draining = reason.kind() == ErrorKind::Draining;
        // For the channel, this is a lost attempt of an idempotent call. Moving from a draining server is no retry.
        let failure = match is_draining {
            true => reason.clone().with_executed(Executed::No),
            false if reason.kind() == ErrorKind::Connection => reason.clone().with_executed(Executed::Maybe),
            false => RpcError::new(ErrorKind::Connection, Executed::Maybe, "the stream was cut off")
                .with_source(reason.clone()),
        };
        call.restart(self.has_progress);
        call.record_error(&failure);
        let is_permitted = self.has_position
            && self.arguments.encode(self.method.arguments(), Encoding::MessagePack, &mut request).is_ok()
            && (is_draining || self.channel.should_retry(&call, &failure));
        if is_permitted {
            let (channel, method) = (self.channel.clone(), self.method.full_name());
            tracing::debug!(method, %reason, "resuming a stream");
            let start = async move { Ok((server_streaming(&channel, method.into(), &mut call, request).await?, call)) };
            self.step = Step::Starting(Box::pin(start), stream.active.take().map(Box::new));
        }
        is_permitted
    }

    /// Watches the server of `stream`, beginning after `pause`.
    fn watch(&mut self, stream: &RawResponseStream, pause: Option<Duration>) {
        let drained = stream.active.as_ref().and_then(|active| active.receiver.drained());
        let (channel, call) = (self.channel.clone(), self.call.clone());
        self.step = Step::Watching(Box::pin(async move {
            let Some(drained) = drained else { return std::future::pending().await };
            let reason = drained.await;
            if let Some(pause) = pause {
                sleep(pause).await;
            }
            while !channel.is_available(&call) {
                sleep(CHECK_INTERVAL).await;
            }
            reason
        }));
    }
}

impl<C: Channel, A: Arguments, T> Resume<T> for Resumer<C, A, T> {
    fn advance(&mut self, item: &T) {
        self.has_position &= (self.advance)(&mut self.arguments, item);
        self.has_progress = true;
    }

    fn poll_item(
        &mut self,
        stream: &mut RawResponseStream,
        cx: &mut task::Context<'_>,
        on_resumed: &mut dyn FnMut(),
    ) -> PolledItem {
        loop {
            if let Step::Starting(start, paused) = &mut self.step {
                match (ready!(start.as_mut().poll(cx)), mem::take(paused)) {
                    (Ok((next, call)), _) => {
                        stream.continue_with(next);
                        (self.call, self.has_progress, self.step) = (call, false, Step::Reading);
                        on_resumed();
                    }
                    (Err(_), Some(paused)) => {
                        stream.active = Some(*paused);
                        self.watch(stream, Some(MOVE_AGAIN_AFTER));
                    }
                    (Err(error), None) => return Poll::Ready(Some(Err(error.with_executed(Executed::Yes)))),
                }
            }
            match (stream.poll_item(cx), &mut self.step) {
                (Poll::Ready(Some(Err(error))), _) if is_lost(&error) => {
                    if !self.restart(stream, &error) {
                        return Poll::Ready(Some(Err(error)));
                    }
                }
                (Poll::Pending, Step::Watching(leaving)) => {
                    let reason = ready!(leaving.as_mut().poll(cx));
                    if !self.restart(stream, &reason) {
                        self.watch(stream, Some(MOVE_AGAIN_AFTER));
                    }
                }
                (Poll::Pending, _) => {
                    self.watch(stream, None);
                    // The receiver may have asked to yield to other tasks, so it is not polled again in this turn.
                    cx.waker().wake_by_ref();
                    return Poll::Pending;
                }
                (item, _) => return item,
            }
        }
    }
}

/// Returns whether the connection or the server has ended a stream, and not its handler or its caller.
fn is_lost(error: &RpcError) -> bool {
    matches!(error.kind(), ErrorKind::Connection | ErrorKind::Stream | ErrorKind::Truncated)
        && !error.is_by_interceptor()
}

/// How often a stream whose server is leaving checks for another one. It continues meanwhile.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The pause after a failed attempt to leave a server that still sends items.
const MOVE_AGAIN_AFTER: Duration = Duration::from_secs(1);
