//! Serves the calls of one caller of a server's channel, within the limits of a connection.

use std::{
    sync::{Arc, Weak, atomic::Ordering},
    task::{self, Poll, Waker},
};

use bytes::Bytes;
use tokio::{runtime::Handle, time::Instant};

use super::link::{LocalLink, evicted};
use crate::{
    Context, Metadata, RemoteCaller, RpcError,
    call::{Origin, Reply, StreamingCall, UnaryCall, expired_unsent},
    channel::{LocalStream, StreamMeter},
    codec::Body,
    dispatch::{Arrival, Gate, ReplyFuture, Route, local},
    limits::{CallPermit, MemoryReservation, Purpose, STREAM_BYTES, Share},
    proto::{Fields, RequestHead, Status},
    reflection::internal::CallerUsage,
    service::EncodedCall,
    session::serving::{Host, MessageBytes},
    target::NO_ADDR,
};

pub(super) struct LocalSession {
    pub(super) link: Arc<LocalLink>,
    pub(super) gate: Gate,
    host: Arc<Host>,
    share: Arc<Share>,
    origin: Origin,
    message_bytes: Arc<MessageBytes>,
    usage: CallerUsage,
}

impl LocalSession {
    pub(super) fn new(host: &Arc<Host>, caller: &RemoteCaller) -> Self {
        let _entered = host.application.enter();
        let link = Arc::new(LocalLink::new(caller.addr.unwrap_or(NO_ADDR), host.application.clone()));
        let share = Share::new(&host.accounts, Arc::clone(&link) as _, caller.identity.clone());
        let origin = Origin {
            peer: caller.addr,
            identity: caller.identity.clone(),
            server: Some(Arc::clone(&host.accounts.life)),
            response_bytes_max: Some(share.limits().message_bytes_max),
            memory: Some(Arc::downgrade(&share) as _),
            ..Origin::default()
        };
        Self {
            link,
            gate: Gate::of_connection(&host.router, &host.application, &share),
            host: Arc::clone(host),
            share,
            origin,
            message_bytes: host.message_bytes.get_or(MessageBytes::default),
            usage: CallerUsage::new(&host.registry),
        }
    }

    pub(super) async fn unary(&self, call: &UnaryCall, metadata: Metadata, message: Bytes) -> Result<Reply, RpcError> {
        let now = Instant::now();
        if call.deadline <= now {
            return Err(expired_unsent());
        }
        let bytes = message.len() + metadata.memory_bytes();
        let route = match self.gate.admit(&RequestHead::new(0, 0, call.method_id), Arrival::Lane(message.len())) {
            Ok((route, _)) => route,
            Err(refusal) => return Ok(refusal),
        };
        self.count_call(route, message.len(), now);
        let limits = self.share.limits();
        let deadline = call.deadline.min(now + limits.timeout_max);
        let context = Context::new(route.name, Some(deadline), route.cancellable, self.origin.clone(), metadata);
        let mut handler = self.gate.prepare(route, EncodedCall::new(route.id, message, call.encoding), context, now);
        let reply = match self.poll_if_fast(&mut handler, now) {
            Poll::Ready(reply) => reply,
            Poll::Pending => {
                let kept = (CallPermit::new(&self.share, false), MemoryReservation::of_server(&self.share, bytes));
                self.link.track(handler.context(), Weak::new());
                local::run_as_task(&self.gate, handler, call.deadline, kept).await?
            }
        };
        if matches!(reply.status, Status::Cancelled | Status::CancelledBeforeStart) && self.link.is_closed() {
            return Err(evicted());
        }
        let reply = reply.bounded(limits.message_bytes_max);
        self.message_bytes.add(0, reply.message.as_slice().len());
        Ok(reply)
    }

    /// Polls a fast handler once in the caller's task. If it is pending, its own task registers a waker.
    fn poll_if_fast(&self, handler: &mut ReplyFuture, mut now: Instant) -> Poll<Reply> {
        if !handler.route().offload.runs_inline() || Handle::current().id() != self.host.application.id() {
            return Poll::Pending;
        }
        handler.context().start();
        handler.poll_at(&mut now, &mut task::Context::from_waker(Waker::noop()))
    }

    /// Starts the handler of an admitted streaming call, or returns the reply that refuses its arguments.
    pub(super) fn start_stream(
        self: &Arc<Self>,
        route: &Arc<Route>,
        call: &StreamingCall,
        message: Body,
        metadata: Metadata,
    ) -> Result<Arc<LocalStream>, Reply> {
        if message.len() > self.share.limits().message_bytes_max {
            self.host.accounts.refusals.count_status(Status::RequestTooLarge);
            return Err(Reply::status(Status::RequestTooLarge, ""));
        }
        let mut permit = CallPermit::new(&self.share, true);
        let reserved = permit.memory.add(STREAM_BYTES + message.len() + metadata.memory_bytes());
        reserved.map_err(|_| Reply::status(self.share.refuse_for_memory(), ""))?;
        self.count_call(route, message.len(), Instant::now());
        let context = Context::new(route.name, call.deadline, route.cancellable, self.origin.clone(), metadata);
        let handler = self.gate.start_streaming(route, (message, call.encoding), context.clone(), permit);
        let stream = Arc::new(LocalStream { handler, meter: Some(Box::new(OpenStream::new(self))) });
        self.link.track(&context, Arc::downgrade(&stream));
        Ok(stream)
    }

    fn count_call(&self, route: &Route, bytes: usize, now: Instant) {
        self.usage.count((route.service, route.position), &Fields::default(), now);
        self.message_bytes.add(bytes, 0);
    }
}

/// A guard that counts a streaming call and its messages.
struct OpenStream(Arc<LocalSession>);

impl OpenStream {
    fn new(session: &Arc<LocalSession>) -> Self {
        session.host.streams.fetch_add(1, Ordering::SeqCst);
        Self(Arc::clone(session))
    }
}

impl StreamMeter for OpenStream {
    fn admit_request(&self, bytes: usize, queued: usize) -> Result<MemoryReservation, RpcError> {
        let bytes_max = self.0.share.limits().message_bytes_max;
        if bytes > bytes_max {
            return Err(RpcError::request_too_large(bytes, bytes_max));
        }
        let mut memory = MemoryReservation::of_server(&self.0.share, 0);
        memory.add_received(bytes + queued, Purpose::Existing)?;
        self.0.message_bytes.add(bytes, 0);
        Ok(memory)
    }

    fn count_responses(&self, bytes: usize) {
        self.0.message_bytes.add(0, bytes);
    }
}

impl Drop for OpenStream {
    fn drop(&mut self) {
        self.0.host.streams.fetch_sub(1, Ordering::SeqCst);
    }
}
