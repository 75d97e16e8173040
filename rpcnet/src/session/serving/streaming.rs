//! Serves a streaming call: moves messages between its stream and its handler.
//!
//! The handler runs as a task of the application runtime, and is connected only to two queues. The session moves
//! messages between the queues and the stream: [`requests`] in one direction, and this file in the other.

use std::{
    future::poll_fn,
    sync::{Arc, Weak},
};

use futures::future::OptionFuture;

use super::{Session, drain::StreamRegistration, incoming, outlet::Outlet, requests};
use crate::{
    ErrorKind, Executed, MethodKind, RpcError,
    call::{
        BUDGET_STEP_BYTES, CountGuard, MessageQueue, Part, Recipient, StreamingHandler, Unfinished, call_cancelled,
    },
    carrier::{FrameReceiver, SendStream, Subscription},
    dispatch::{AdmittedCall, QUEUE_BYTES_MAX},
    limits::{CallCharge, MemoryReservation, Until, Use},
    wire::{Body, Flow},
};

/// A streaming call whose handler has started.
pub(super) struct ServedStream<'a> {
    session: &'a Session,
    frames: Box<FrameReceiver>,
    send: Outlet,
    open: StreamRegistration<'a>,
    handler: StreamingHandler,
    /// Whether the client may wait for a single response after its last request.
    reports_progress: bool,
    _credit: Option<Subscription>,
    _memory: Arc<MemoryReservation>,
    _counted: CountGuard<'a>,
}

impl<'a> ServedStream<'a> {
    /// Starts the handler of a call whose arguments have arrived.
    pub(super) fn start(
        session: &'a Session,
        (frames, send): (FrameReceiver, SendStream),
        (admitted, arguments, flow): (AdmittedCall<'_>, Body, Flow),
        permit: CallCharge,
        (open, counted, memory): (StreamRegistration<'a>, CountGuard<'a>, Arc<MemoryReservation>),
    ) -> Self {
        let recipient = match flow {
            Flow::Credit(bytes) => Recipient::Remote { limit: Some(bytes.into()) },
            _ => Recipient::Remote { limit: None },
        };
        let route = admitted.route;
        let reports_progress = route.raw || route.kind == MethodKind::ClientStreaming;
        let resumable = route.can_move().then(|| session.host.accounts.life.begin(Unfinished::ResumableStream));
        let kept = (resumable, permit, Arc::clone(&memory));
        let handler = session.gate.start_streaming(admitted, arguments, recipient, kept, |context| open.start(context));
        handler.responses.buffer_beyond_credit(session.carrier.send_buffer_bytes() + 2 * QUEUE_BYTES_MAX);
        let responses: Weak<MessageQueue> = Arc::downgrade(&handler.responses);
        let credit = session.credits.subscribe(send.id(), responses);
        let send = Outlet::new(session, send, &handler.responses);
        let frames = Box::new(frames);
        Self {
            session,
            frames,
            send,
            open,
            handler,
            reports_progress,
            _credit: credit,
            _memory: memory,
            _counted: counted,
        }
    }
}

/// Moves messages in both directions until the call ends.
pub(super) async fn serve(call: ServedStream<'_>) -> Result<(), RpcError> {
    let ServedStream { session, mut frames, send, open, ref handler, reports_progress, .. } = call;
    handler.context.expect_resumption(true);
    let (stream, _) = frames.position();
    let reports = reports_progress.then(|| Box::pin(requests::report_progress(session, stream, &handler.requests)));
    let (was_stopped, error) = tokio::select! {
        biased;
        sent = send_responses(session, &send, &handler.responses) => match sent {
            Ok(()) => {
                session.stop_reading(&mut frames);
                drop(frames);
                // A shutdown must wait until the client has acknowledged the complete response.
                send.close().await;
                return Ok(());
            }
            Err(error) => (error.kind() == ErrorKind::Truncated, error),
        },
        Err(error) = requests::receive(session, &mut frames, handler) => (false, error),
        () = poll_fn(|cx| handler.responses.poll_revoked(cx)) => (false, incoming::stalled(&session.share)),
        Some(never) = OptionFuture::from(reports) => match never {},
    };
    // A client that cancels resets its half of the stream and stops reading the other one. Either may be noticed first.
    let was_reset = frames.was_reset();
    let in_transit = handler.responses.in_transit();
    if !was_reset {
        session.stop_reading(&mut frames);
    }
    drop(frames);
    let was_cancelled = was_reset || was_stopped;
    // After a go-away, a client may cancel a stream in order to move it.
    handler.context.expect_resumption(!was_cancelled || session.is_going_away());
    handler.cancel(if was_cancelled { call_cancelled() } else { error.clone().with_executed(Executed::Yes) });
    drop(open);
    // The client may still read, for example if only its stream of requests has failed. So the stream is reset only
    // when the sent responses have arrived, if there is memory for them: see `quic::workarounds`.
    let mut memory = MemoryReservation::new(&session.share, Until::Transferred);
    if was_reset && memory.resize(Use::Response, in_transit) {
        tokio::select! {
            () = poll_fn(|cx| send.poll_acknowledged(cx)) => {}
            () = poll_fn(|cx| memory.poll_revoked(cx)) => {}
        }
    }
    Err(error)
}

/// Sends the handler's responses until the last one.
async fn send_responses(session: &Session, send: &Outlet, responses: &MessageQueue) -> Result<(), RpcError> {
    loop {
        let next = poll_fn(|cx| {
            let next = responses.poll_part(PART_BYTES_MAX, cx);
            // While no response is ready, this also checks whether the client has acknowledged all earlier ones.
            if next.is_pending() && responses.in_transit() >= BUDGET_STEP_BYTES && send.poll_acknowledged(cx).is_ready()
            {
                responses.set_in_transit(0);
            }
            next
        });
        let Some(part) = next.await else {
            return Ok(());
        };
        let Part { frames, memory } = part?;
        send.send(frames, memory).await?;
        session.message_bytes.add(0, responses.take_message_bytes());
        if responses.in_transit() >= BUDGET_STEP_BYTES {
            responses.set_in_transit(send.held_bytes());
        }
    }
}

/// The most that is passed to the carrier at once, so that a client's progress within a large item is noticed.
const PART_BYTES_MAX: usize = 128 * 1024;
