//! The entrance for callers in the same process: `InProcess`, a server's channel, and so the gateways.

mod link;
mod meter;

use std::sync::{Arc, Weak};

use bytes::Bytes;
use tokio::{
    runtime::{Handle, RuntimeFlavor},
    time::Instant,
};

use super::{Arrival, Begun, CallRequest, Evidence, Gate, Host, MessageBytes, ReplyFuture, Router, Starter};
use crate::{
    Context, Executed, Metadata, RemoteCaller, RpcError,
    call::{
        AnyRequest, ClientMemory, Origin, Reply, Response, StreamingCall, UnaryCall, deadline_exceeded, expired_unsent,
    },
    channel::{LocalStream, RequestSink, ResponseReceiver, ResponseSource},
    codec::Body,
    config::InlineHandlers,
    interceptors::{Call, RunningAttempt, ended_by_interceptor},
    limits::{CallCharge, SMALL_MESSAGE_BYTES, STREAM_BYTES, Share},
    proto::{Fields, Status},
    slots::{priority_of, priority_of_stream},
    sys::runtime::timeout_at,
    target::NO_ADDR,
};
use link::{LocalLink, evicted};
use meter::MeteredStream;

/// Passes the calls of one caller to its gate, as a session does for a connection.
pub(crate) struct LocalSession {
    gate: Gate,
    /// `None` if the handlers belong to no server.
    server: Option<Served>,
}

/// The parts of a server that count and limit a local caller.
struct Served {
    host: Arc<Host>,
    link: Arc<LocalLink>,
    share: Arc<Share>,
    message_bytes: Arc<MessageBytes>,
    /// Whether the memory of unary requests counts in a gateway instead.
    is_counted_by_gateway: bool,
}

impl LocalSession {
    /// Creates a session without limits, whose handlers run on the current runtime.
    pub(crate) fn unlimited(router: &Arc<Router>, origin: Origin) -> Arc<Self> {
        Arc::new(Self { gate: Gate::unlimited(router, origin), server: None })
    }

    /// Creates a session with the limits of a connection, for the client of a gateway or else for this program.
    pub(crate) fn new(host: &Arc<Host>, caller: Option<&RemoteCaller>) -> Arc<Self> {
        let _entered = host.application.enter();
        let peer = caller.and_then(|caller| caller.addr);
        let identity = caller.and_then(|caller| caller.identity.clone());
        let link = Arc::new(LocalLink::new(peer.unwrap_or(NO_ADDR), host.application.clone()));
        let share = Share::new(&host.accounts, Arc::clone(&link) as _, identity);
        let limits = share.limits();
        let transcoded_bytes_max = caller.and_then(|caller| caller.transcoded_bytes_max);
        let bytes_max = limits.message_bytes_max_behind_gateway(transcoded_bytes_max.unwrap_or_default());
        let is_counted_by_gateway = transcoded_bytes_max.is_some() && limits.has_default_memory();
        let mut gate =
            Gate::new(host, &share, Origin { peer, response_bytes_max: bytes_max.into(), ..Origin::default() });
        gate.request_bytes_max = bytes_max;
        if caller.is_none() && host.application.runtime_flavor() == RuntimeFlavor::MultiThread {
            // The handler may call `block_in_place`. The application's task may be in a `LocalSet`, which forbids that,
            // or have another future that the handler waits for.
            gate.inline_handlers = InlineHandlers::Never;
        }
        if let Some(login) = &mut gate.login {
            // Only `forward` in this program can name a user here.
            login.is_director = caller.is_none();
        }
        let message_bytes = host.message_bytes.get_or(MessageBytes::default);
        let server = Served { host: Arc::clone(host), link, share, message_bytes, is_counted_by_gateway };
        Arc::new(Self { gate, server: Some(server) })
    }

    pub(crate) fn is_evicted(&self) -> bool {
        self.server.as_ref().is_some_and(|server| server.link.is_closed())
    }

    /// Cancels all calls, because the server has stopped.
    pub(crate) fn stop(&self) {
        if let Some(server) = &self.server {
            server.link.stop();
        }
    }

    /// Makes a unary call through its interceptors of attempts.
    pub(crate) async fn unary(
        &self,
        call: &UnaryCall,
        evidence: Option<&Evidence>,
        request: AnyRequest<'_>,
    ) -> Result<Response, RpcError> {
        let message = match request.large() {
            Some(message) => message,
            None => {
                let mut message = Vec::new();
                request.encode(call.encoding, &mut message)?;
                message.into()
            }
        };
        let attempt = match &call.interceptors {
            None => None,
            Some(interceptors) => match interceptors.start(Call::unary(call), None, call.deadline).await {
                Ok(attempt) => Some(attempt),
                Err(result) => return result,
            },
        };
        let metadata = attempt.as_ref().map_or(&call.metadata, |attempt| &attempt.metadata).clone();
        let response = async {
            let reply = self.reply_to(call, evidence, metadata, message).await?;
            Response::from_frame(reply.head(0), reply.message.into_bytes())
        };
        RunningAttempt::run(attempt, response).await
    }

    async fn reply_to(
        &self,
        call: &UnaryCall,
        evidence: Option<&Evidence>,
        metadata: Metadata,
        message: Bytes,
    ) -> Result<Reply, RpcError> {
        let now = Instant::now();
        if call.deadline <= now {
            return Err(expired_unsent());
        }
        let request_bytes = message.len() + metadata.memory_bytes();
        let credit = self.server.as_ref().and_then(|server| server.credit(message.len()));
        // A request that a gateway has counted needs no room, but must still respect the maximum size.
        let is_covered = credit.is_some() && message.len() <= self.gate.request_bytes_max;
        let request = CallRequest {
            method_id: call.method_id,
            arrival: Arrival::Whole(if is_covered { 0 } else { message.len() }),
            time_left: Some(call.deadline - now),
            fields: &Fields { encoding: call.encoding, user: call.forwarded_user.clone(), ..Fields::default() },
            evidence,
            priority: Some(priority_of(&metadata)),
            metadata,
        };
        let admitted = match self.gate.admit(request, now) {
            Ok(admitted) => admitted,
            Err(refusal) => return Ok(refusal),
        };
        self.count_bytes(message.len(), 0);
        let is_on_application = Handle::try_current().is_ok_and(|runtime| runtime.id() == self.gate.application.id());
        let begun = match is_on_application {
            true => Starter::new(&self.gate, now).begin(admitted, message),
            false => Begun::Running(Starter::new(&self.gate, now).queue_unary(admitted, message.into())),
        };
        let reply = match begun {
            Begun::Replied(reply) => reply,
            Begun::Running(running) => self.run_as_task(running, request_bytes, call.deadline).await?,
        };
        if matches!(reply.status.plain(), Status::Cancelled | Status::CancelledBeforeStart) && self.is_evicted() {
            return Err(evicted());
        }
        let reply = reply.bounded(self.gate.origin.response_bytes_max());
        self.count_bytes(0, reply.message.as_slice().len());
        Ok(reply)
    }

    /// Runs a call as a task, and waits for its reply until `deadline`.
    async fn run_as_task(&self, call: ReplyFuture, request_bytes: usize, deadline: Instant) -> Result<Reply, RpcError> {
        let permit = self.server.as_ref().map(|server| CallCharge::with_request(&server.share, request_bytes));
        if let Some(server) = &self.server {
            server.link.track(call.context(), Weak::new());
        }
        let mut task = self.gate.start_unary(call, move |reply| {
            drop(permit);
            reply
        });
        // The handler's task stops by itself at the deadline, unless the method is `no_cancel`.
        let reply = timeout_at(deadline, task.reply()).await;
        reply.map_err(|_| deadline_exceeded(give_up(&task.context)))
    }

    /// Starts a streaming call through its interceptors of attempts.
    pub(crate) async fn streaming(
        self: &Arc<Self>,
        call: &StreamingCall,
        evidence: Option<&Evidence>,
        first: Option<&[u8]>,
    ) -> Result<(RequestSink, ResponseReceiver), RpcError> {
        call.time_left_ms().ok_or_else(expired_unsent)?;
        let error_of =
            |result: Result<Response, _>| result.map_or_else(|error| error, |end| ended_by_interceptor(&end));
        let attempt = match &call.interceptors {
            None => None,
            Some(all) => Some(all.start(Call::streaming(call), None, call.start_deadline).await.map_err(error_of)?),
        };
        let metadata = attempt.as_ref().map_or(&call.metadata, |attempt| &attempt.metadata).clone();
        let stream = match self.start_stream(call, evidence, metadata, first) {
            Ok(stream) => stream,
            Err(refusal) => return Err(error_of(RunningAttempt::run(attempt, async { Err(refusal) }).await)),
        };
        let sink = RequestSink::in_process(Arc::clone(&stream), call.encoding);
        let receiver = ResponseReceiver::new(ResponseSource::InProcess(stream), usize::MAX).with_attempt(attempt);
        Ok((sink, receiver))
    }

    fn start_stream(
        self: &Arc<Self>,
        call: &StreamingCall,
        evidence: Option<&Evidence>,
        metadata: Metadata,
        first: Option<&[u8]>,
    ) -> Result<Arc<LocalStream>, RpcError> {
        let now = Instant::now();
        let request = CallRequest {
            method_id: call.method_id,
            arrival: Arrival::Streaming(first.map_or(0, <[u8]>::len)),
            time_left: call.deadline.map(|deadline| deadline - now),
            fields: &Fields { encoding: call.encoding, user: call.forwarded_user.clone(), ..Fields::default() },
            evidence,
            priority: Some(priority_of_stream(call, &metadata)),
            metadata,
        };
        let refused = |refusal: Reply| RpcError::from_status(refusal.status, refusal.message.into_bytes());
        let admitted = self.gate.admit(request, now).map_err(refused)?;
        let mut first = first.map(Bytes::copy_from_slice);
        // Raw handlers have no arguments, so all messages are requests.
        let arguments: Body = first.take_if(|_| !admitted.route.raw).unwrap_or_default().into();
        let request_bytes = arguments.len() + admitted.metadata.memory_bytes();
        let permit = self.server.as_ref().map(|server| server.stream_permit(request_bytes));
        let permit = permit.transpose().map_err(refused)?;
        self.count_bytes(arguments.len(), 0);
        let handler = self.gate.start_streaming(admitted, arguments, permit, |_| {});
        let meter = self.server.as_ref().map(|server| Box::new(MeteredStream::new(self, server)) as _);
        let stream = Arc::new(LocalStream { handler, meter });
        if let Some(server) = &self.server {
            server.link.track(&stream.handler.context, Arc::downgrade(&stream));
        }
        if let Some(request) = first {
            stream.push_request(request).map_err(|error| error.at_least(Executed::Maybe))?;
        }
        Ok(stream)
    }

    fn count_bytes(&self, received: usize, sent: usize) {
        if let Some(server) = &self.server {
            server.message_bytes.add(received, sent);
        }
    }
}

impl Served {
    /// Returns a guard that exempts a request from the server's memory while a gateway counts it.
    fn credit(&self, request_bytes: usize) -> Option<Box<dyn Send + Sync>> {
        /// The server counts the message and its decoded value.
        const COPIES: usize = 2;
        let is_exempt = self.is_counted_by_gateway && request_bytes > SMALL_MESSAGE_BYTES;
        is_exempt.then(|| Arc::clone(&self.share).credit(COPIES * request_bytes))
    }

    /// Counts a streaming call and its memory, or returns the reply that refuses it.
    fn stream_permit(&self, request_bytes: usize) -> Result<CallCharge, Reply> {
        let mut permit = CallCharge::new(&self.share, true);
        match permit.memory.add(STREAM_BYTES + request_bytes) {
            Ok(()) => Ok(permit),
            Err(_) => Err(Reply::status(self.share.refuse_for_memory(), "")),
        }
    }
}

/// Keeps the handler of an expired call from starting, and returns whether it has run.
fn give_up(call: &Context) -> Executed {
    if call.withdraw() {
        return Executed::No;
    }
    // A remote worker would have told its director just before the deadline.
    let is_from_director = Context::current().is_some_and(|caller| caller.awaits_worker());
    if is_from_director && !call.awaits_worker() { Executed::Yes } else { Executed::Maybe }
}
