//! Calls as a client describes them to a channel: method, deadline and metadata.

mod any_call;
mod in_flight;

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use parking_lot::MutexGuard;

pub use self::any_call::AnyCall;
use crate::{
    ErrorKind, Executed, RpcError,
    call::{
        CapturedMetadata, Context, CountedMessages, MessageQueue, Metadata, Method, Timeline, method_id,
        owner::{StreamOwner, needs_login, ticket_in},
        schema::CalledSchema,
        visits::Visits,
    },
    interceptors::{AttemptCount, AttemptInterceptors, Call},
    sys::Instant,
    wire::{Encoding, LANE_MESSAGE_BYTES_MAX, Pacing, Scratch},
};

/// A call with one request and one response.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct UnaryCall {
    pub(crate) method_id: u64,
    /// The called method. `None` for a raw call.
    pub(crate) method: Option<&'static Method>,
    pub(crate) schema: CalledSchema,
    pub(crate) timeline: Timeline,
    pub(crate) deadline: Instant,
    pub(crate) metadata: Metadata,
    /// The preferred encoding. A server that does not accept rows gets plain MessagePack.
    pub(crate) encoding: Encoding,
    /// The interceptors that run around each attempt.
    pub(crate) interceptors: Option<Arc<AttemptInterceptors>>,
    pub(crate) intercepted_attempts: AttemptCount,
    pub(crate) idempotent: bool,
    /// Whether a director or a gateway makes the call for another caller.
    pub(crate) is_forwarded: bool,
    /// The id of the user, if a director forwards the call.
    pub(crate) forwarded_user: Option<Arc<str>>,
    /// The only worker for the call, if another director has named it.
    pub(crate) named_worker: Option<Arc<str>>,
    /// The forwarded call that must have memory before a large response is sent.
    pub(crate) paced_by: Option<Context>,
    /// The number of handlers that wait for this call.
    pub(crate) depth: u8,
    /// The size limit of the channel. That of the server may be lower.
    pub(crate) request_bytes_max: usize,
    pub(crate) waits_for_memory: Flag,
    pub(crate) is_late: Flag,
}

/// A property of a call that changes between its attempts.
#[derive(Debug, Default)]
pub(crate) struct Flag(AtomicBool);

impl Flag {
    fn set(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    #[inline]
    fn is_set(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

impl Clone for Flag {
    fn clone(&self) -> Self {
        Self(AtomicBool::new(self.is_set()))
    }
}

/// A call with a stream of requests, of responses, or both.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct StreamingCall {
    pub(crate) method_id: u64,
    /// The called method. `None` for a raw call.
    pub(crate) method: Option<&'static Method>,
    pub(crate) schema: CalledSchema,
    pub(crate) timeline: Timeline,
    pub(crate) metadata: Metadata,
    /// The preferred encoding. A server that does not accept rows gets plain MessagePack.
    pub(crate) encoding: Encoding,
    /// The interceptors that run around each attempt.
    pub(crate) interceptors: Option<Arc<AttemptInterceptors>>,
    pub(crate) intercepted_attempts: AttemptCount,
    pub(crate) messages: CountedMessages,
    /// Stores the metadata of the response for the caller.
    pub(crate) response_metadata: Option<CapturedMetadata>,
    /// The deadline of the whole stream, if it has one.
    pub(crate) deadline: Option<Instant>,
    /// The deadline for the start of the response.
    pub(crate) start_deadline: Instant,
    /// If the handler sends a single response, the maximum time between the last request and this response.
    response_timeout: Duration,
    pub(crate) idempotent: bool,
    /// Whether a director or a gateway makes the call for another caller.
    pub(crate) is_forwarded: bool,
    /// The id of the user, if a director forwards the call.
    pub(crate) forwarded_user: Option<Arc<str>>,
    /// The only worker for the call, if another director has named it.
    pub(crate) named_worker: Option<Arc<str>>,
    /// The number of handlers that wait for this call.
    pub(crate) depth: u8,
    /// The original caller, if a director forwards the call.
    pub(crate) pacing: Option<Pacing>,
    /// The queue from which a director takes the requests. It is told when the worker reads them.
    pub(crate) forwarded_requests: Option<Arc<MessageQueue>>,
    /// Whether the handler sends one response instead of a stream. Until this response arrives, the client does not
    /// know whether the handler has started.
    pub(crate) has_single_response: bool,
    /// Whether the call has a single request. The client keeps it until the handler has started, to send it again if
    /// necessary.
    pub(crate) keeps_request: bool,
    waits_for_memory: Flag,
    /// Whether the call continues a resumable stream.
    pub(crate) is_resumption: bool,
    pub(crate) owner: Arc<StreamOwner>,
}

/// The method that a call is made to, and the encoding of its messages.
pub(crate) struct Callee {
    method_id: u64,
    pub(crate) method: Option<&'static Method>,
    schema: CalledSchema,
    encoding: Encoding,
}

impl Callee {
    /// Describes a method of which only the name is known.
    pub(crate) fn named(name: &str, encoding: Encoding) -> Self {
        Self { method_id: method_id(name), method: None, schema: CalledSchema::default(), encoding }
    }

    /// Describes a method of a generated client.
    #[inline]
    pub(crate) fn typed(method: &'static Method, schema: CalledSchema) -> Self {
        Self { method_id: method.id(), method: Some(method), schema, encoding: Encoding::Rows }
    }

    pub(crate) fn with_encoding(self, encoding: Encoding) -> Self {
        Self { encoding, ..self }
    }
}

/// A request that can be encoded repeatedly.
#[doc(hidden)]
pub trait Encode {
    /// Appends the encoded request to `out`. A request that is already encoded ignores `encoding`.
    fn encode(&self, encoding: Encoding, out: &mut Vec<u8>) -> Result<(), RpcError>;

    /// Appends the request like [`Encode::encode`], but may stop with [`ErrorKind::MessageTooLarge`] after `bytes_max`.
    fn encode_within(&self, encoding: Encoding, bytes_max: usize, out: &mut Vec<u8>) -> Result<(), RpcError> {
        let _ = bytes_max;
        self.encode(encoding, out)
    }

    /// Returns the request without copying it, if it is already encoded and so large that it needs its own QUIC stream.
    fn large(&self) -> Option<Bytes> {
        None
    }
}

impl dyn Encode + Send + '_ {
    /// Returns the size of the encoded request in bytes, or `bytes_max` if its encoding stops at this limit.
    pub fn size(&self, bytes_max: usize) -> usize {
        if let Some(message) = self.large() {
            return message.len();
        }
        let mut scratch = Scratch::take();
        // The error is reported when the request is sent.
        match self.encode_within(Encoding::Rows, bytes_max, &mut scratch.bytes) {
            Err(error) if error.kind() == ErrorKind::MessageTooLarge => bytes_max,
            _ => scratch.bytes.len(),
        }
    }
}

/// A request of any type. It is not changed, but a shared reference would be `Send` only if the request were `Sync`.
pub type AnyRequest<'a> = &'a mut (dyn Encode + Send);

/// A request of a raw call.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct Raw(pub Bytes);

impl Encode for Raw {
    fn encode(&self, _: Encoding, out: &mut Vec<u8>) -> Result<(), RpcError> {
        out.extend_from_slice(&self.0);
        Ok(())
    }

    fn large(&self) -> Option<Bytes> {
        (self.0.len() > LANE_MESSAGE_BYTES_MAX).then(|| self.0.clone())
    }
}

impl UnaryCall {
    /// Describes a raw call to the method `name`.
    pub fn raw(name: &str, timeout: Duration, idempotent: bool) -> Self {
        Self { idempotent, ..Self::new(Callee::named(name, Encoding::MessagePack), timeout, None) }
    }

    /// Sets the metadata of the request.
    pub fn with_metadata(self, metadata: Metadata) -> Self {
        Self { metadata, ..self }
    }

    /// Describes a call to `callee`.
    #[inline(always)]
    pub(crate) fn new(callee: Callee, timeout: Duration, metadata: Option<Metadata>) -> Self {
        let Callee { method_id, method, schema, encoding } = callee;
        let metadata = Context::metadata_for_call(metadata);
        let started_at = Instant::now();
        Self {
            method_id,
            method,
            schema,
            timeline: Timeline::new(started_at),
            deadline: deadline_after(started_at, timeout),
            metadata,
            encoding,
            interceptors: None,
            intercepted_attempts: AttemptCount::default(),
            idempotent: method.is_some_and(Method::is_idempotent),
            is_forwarded: false,
            forwarded_user: None,
            named_worker: None,
            paced_by: None,
            request_bytes_max: usize::MAX,
            depth: Context::depth_of_call(),
            waits_for_memory: Flag::default(),
            is_late: Flag::default(),
        }
    }

    /// Returns whether [`AnyCall::wait_for_memory`] was called.
    #[inline]
    pub(crate) fn waits_for_memory(&self) -> bool {
        self.waits_for_memory.is_set()
    }

    /// Lets the further attempts pass the requests that wait to be sent, because an earlier attempt may respond meanwhile.
    pub(crate) fn set_late(&self) {
        self.is_late.set();
    }

    pub(crate) fn is_late(&self) -> bool {
        self.is_late.is_set()
    }

    /// Returns the id of the method on the wire.
    pub fn method_id(&self) -> u64 {
        self.method_id
    }

    /// Returns an id that identifies both the method and the client's version of the service. A program can contain
    /// several versions, and a server may be compatible with only one of them.
    pub fn version_id(&self) -> u64 {
        self.schema.version_id(self.method_id)
    }

    /// Returns the method's name, or an empty string for a raw call.
    pub fn method(&self) -> &'static str {
        self.method.map_or("", Method::full_name)
    }

    /// Returns the time at which the call was made.
    pub fn started_at(&self) -> Instant {
        self.timeline.started_at()
    }

    /// Returns the timeline of the call, which explains a missed deadline.
    pub fn timeline(&self) -> &Timeline {
        &self.timeline
    }

    /// Returns the deadline.
    pub fn deadline(&self) -> Instant {
        self.deadline
    }

    /// Returns whether the method is idempotent, so that a call that may have run can be retried.
    pub fn is_idempotent(&self) -> bool {
        self.idempotent
    }

    /// Returns the time left in milliseconds, as sent in a request header, or `None` if the deadline has passed.
    pub(crate) fn time_left_ms(&self, now: Instant) -> Option<u32> {
        time_left_ms(now, self.deadline)
    }
}

impl StreamingCall {
    /// Describes a raw call to the method `name`, whose response must start within `timeout`.
    pub fn raw(name: &str, timeout: Duration) -> Self {
        Self::new(Callee::named(name, Encoding::MessagePack), None, timeout, None)
    }

    /// Describes a call to `callee`.
    ///
    /// If the caller or the method sets a timeout, it applies to the whole stream. Otherwise, a stream of responses
    /// must start within `default_timeout`, and a single response must arrive within `default_timeout` after the last
    /// request. In both cases, the call ends at the deadline of the calling handler at the latest.
    pub(crate) fn new(
        callee: Callee,
        timeout: Option<Duration>,
        default_timeout: Duration,
        metadata: Option<Metadata>,
    ) -> Self {
        let Callee { method_id, method, schema, encoding } = callee;
        let timeout = timeout.or(method.and_then(Method::default_timeout));
        let metadata = Context::metadata_for_call(metadata);
        let now = Instant::now();
        let deadline = match timeout {
            Some(timeout) => Some(deadline_after(now, timeout)),
            None => Context::inherited_deadline(),
        };
        let response_timeout = timeout.unwrap_or(default_timeout);
        Self {
            method_id,
            method,
            schema,
            timeline: Timeline::new(now),
            metadata,
            encoding,
            interceptors: None,
            intercepted_attempts: AttemptCount::default(),
            messages: CountedMessages::default(),
            response_metadata: None,
            deadline,
            start_deadline: deadline_after(now, response_timeout),
            response_timeout,
            idempotent: method.is_some_and(Method::is_idempotent),
            depth: Context::depth_of_call(),
            pacing: None,
            forwarded_requests: None,
            is_forwarded: false,
            forwarded_user: None,
            named_worker: None,
            has_single_response: false,
            keeps_request: false,
            waits_for_memory: Flag::default(),
            is_resumption: false,
            owner: Arc::default(),
        }
    }

    /// Returns the id of the method on the wire.
    pub fn method_id(&self) -> u64 {
        self.method_id
    }

    /// Returns an id that identifies both the method and the client's version of the service. A program can contain
    /// several versions, and a server may be compatible with only one of them.
    pub fn version_id(&self) -> u64 {
        self.schema.version_id(self.method_id)
    }

    /// Returns the method's name, or an empty string for a raw call.
    pub fn method(&self) -> &'static str {
        self.method.map_or("", Method::full_name)
    }

    /// Returns the timeline of the call, which explains a missed deadline.
    pub fn timeline(&self) -> &Timeline {
        &self.timeline
    }

    /// Returns the deadline of the whole stream, if it has one.
    pub fn deadline(&self) -> Option<Instant> {
        self.deadline
    }

    /// Returns the time in which the response must start.
    pub fn response_timeout(&self) -> Duration {
        self.response_timeout
    }

    /// Returns the deadline for the start of the response.
    pub fn start_deadline(&self) -> Instant {
        self.start_deadline
    }

    /// Returns the deadline for the single response of a call whose last request has just been sent.
    pub(crate) fn response_deadline(&self) -> Instant {
        deadline_after(Instant::now(), self.response_timeout)
    }

    /// Returns whether the method is idempotent.
    pub fn is_idempotent(&self) -> bool {
        self.idempotent
    }

    /// Returns whether the handler sends a single response instead of a stream.
    pub fn has_single_response(&self) -> bool {
        self.has_single_response
    }

    /// Returns whether a worker that lacks the memory for the decoded arguments should refuse the call.
    pub fn avoids_full_servers(&self) -> bool {
        self.keeps_request && !self.waits_for_memory.is_set()
    }

    /// Returns whether the call can be sent again although its handler may have run.
    pub fn is_repeatable(&self) -> bool {
        self.keeps_request && self.idempotent
    }

    /// Returns whether this call continues a stream that has started.
    pub fn is_resumption(&self) -> bool {
        self.is_resumption
    }

    /// Returns the ticket for the slot of the stream that this call resumes.
    pub fn ticket(&self) -> Option<crate::wire::SlotTicket> {
        ticket_in(&self.metadata)
    }

    /// Returns the workers that have run the stream since its last progress, also in its earlier calls.
    pub fn visits(&self) -> MutexGuard<'_, Visits> {
        self.owner.visits.lock()
    }

    /// Replaces the connection of the last attempt if a new one may have the login that it lacked. Returns whether it
    /// does.
    pub(crate) fn renew_login(&self, error: &RpcError) -> bool {
        let Some(renew) = self.owner.renewal.lock().take().filter(|_| needs_login(error)) else { return false };
        renew();
        if !self.is_resumption {
            *self.owner.of_connection.lock() = None;
        }
        true
    }

    /// Removes the default timeout from the waits that the caller of a director limits itself, by cancelling the call.
    /// That caller does not know of resumptions, so they keep it.
    pub(crate) fn leave_timeout_to_caller(&mut self) {
        self.start_deadline = deadline_after(self.timeline.started_at(), FORWARDED_WAIT_MAX);
        if self.method.is_some_and(|method| method.kind() == crate::MethodKind::ClientStreaming) {
            self.response_timeout = FORWARDED_WAIT_MAX;
        }
    }

    /// Returns a new call with the same deadline and metadata. This call must not have been made.
    pub(crate) fn again(&self) -> Self {
        let now = Instant::now();
        let start_deadline = now + self.response_timeout.min(TIMEOUT_MAX);
        Self {
            timeline: Timeline::new(now),
            messages: CountedMessages::default(),
            is_resumption: true,
            start_deadline: self.deadline.map_or(start_deadline, |deadline| deadline.min(start_deadline)),
            ..self.clone()
        }
    }

    /// Returns the time until the deadline in milliseconds, as sent in the request header, or `None` if the deadline
    /// has passed. 0 means that the call has no deadline.
    pub(crate) fn time_left_ms(&self) -> Option<u32> {
        match self.deadline {
            Some(deadline) => time_left_ms(Instant::now(), deadline),
            None => Some(0),
        }
    }
}

/// The default limit of servers for a unary call.
const FORWARDED_WAIT_MAX: Duration = Duration::from_hours(1);

fn time_left_ms(now: Instant, deadline: Instant) -> Option<u32> {
    let left = deadline.saturating_duration_since(now);
    if left.is_zero() {
        return None;
    }
    // The time is rounded up, because 0 means "no deadline". `as_millis` would divide 128-bit numbers, which is slower.
    let millis = left.as_secs().saturating_mul(1000) + u64::from(left.subsec_nanos().div_ceil(1_000_000));
    Some(u32::try_from(millis).unwrap_or(u32::MAX))
}

/// Returns the deadline of a call with this timeout, which is never later than that of the calling handler.
#[inline]
fn deadline_after(now: Instant, timeout: Duration) -> Instant {
    let own = now + timeout.min(TIMEOUT_MAX);
    Context::inherited_deadline().map_or(own, |parent| parent.min(own))
}

/// The longest timeout that a configuration accepts: 30 days. The limit prevents overflows when a timeout is added to
/// the current time.
pub(crate) const TIMEOUT_MAX: Duration = Duration::from_secs(30 * 24 * 60 * 60);

/// Returns the error of a call whose deadline has passed on the client.
pub(crate) fn deadline_exceeded(executed: Executed) -> RpcError {
    let message = match executed {
        Executed::No => "deadline exceeded before the request was sent",
        _ => "deadline exceeded before the response was complete",
    };
    RpcError::new(ErrorKind::DeadlineExceeded, executed, message)
}

impl Call {
    /// Creates a `Call` that describes a client's unary call.
    pub(crate) fn unary(call: &UnaryCall) -> Self {
        Self::new(call.method, call.metadata.clone(), call.encoding, Some(call.deadline), None)
    }

    /// Creates a `Call` that describes a client's streaming call.
    pub(crate) fn streaming(call: &StreamingCall) -> Self {
        let messages = Some(call.messages.observe());
        Self::new(call.method, call.metadata.clone(), call.encoding, call.deadline, messages)
    }
}

/// Returns the error of a call whose deadline has passed before it was sent.
pub(crate) fn expired_unsent() -> RpcError {
    deadline_exceeded(Executed::No)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_large_raw_requests_and_copies_small_ones() {
        let shared = |bytes: usize| {
            let raw = Raw(vec![0; bytes].into());
            raw.large().map(|message| message.as_ptr() == raw.0.as_ptr())
        };
        assert_eq!(shared(LANE_MESSAGE_BYTES_MAX), None);
        assert_eq!(shared(LANE_MESSAGE_BYTES_MAX + 1), Some(true));
    }
}
