//! Chooses the channel of a call, with the function that the user has passed to `forward_with`.

use std::{fmt, sync::Arc};

use serde::de::DeserializeOwned;

use super::{Route, types::MethodTypes};
use crate::{
    AnyChannel, Channel, Context, ErrorClass, ErrorKind, Executed, HandlerError, Metadata, Reply, RpcError,
    call::decode_counted,
    channel::RawChannel,
    wire::{self, Body, Encoding, Status, decode_argument},
};

/// A call for which the function of a generated server's `forward_with` chooses a channel.
///
/// [`Context::current`] has the call's user and deadline.
///
/// # Forwarded calls
///
/// A server with a `forward` or `forward_with` service is a director, and the servers that it calls are its workers.
/// These rules apply to both functions:
///
/// - All kinds of calls keep their deadline, priority, cancellation, response metadata and trailers. The handler's
///   error keeps its class.
/// - A stream without a deadline must start within its caller's timeout. If the director's `ClientConfig` has
///   `with_timeout`, that limit applies as well.
/// - A director that forwards to a `ClusterClient` retries calls like any other `ClusterClient`, and resumes resumable
///   streams on other workers.
/// - Messages are passed on unchanged, including fields, arguments and variants that the director's version of the
///   service lacks. The exception is a result with [hidden fields](#hidden-fields).
/// - The director refuses a request that its own types cannot deserialize, so their validation also protects Python
///   workers. This check stops at an unknown variant or field, and leaves the rest to the worker.
/// - A new variant of an untagged enum looks like a failed validation, so the director refuses a request with it.
///   Update the director before callers send such a variant.
/// - Workers have no `connection_data` for forwarded calls.
/// - Of a request's metadata, workers get the priority, the trace, the names in the director's `PropagateMetadata`, and
///   the entries that the caller has set with `insert_propagated`, except credentials.
/// - Workers see the director's identity. With `trusted_directors`, they also see the caller's user.
/// - Both the director and the workers check a method's `allow`, so list the callers and the director there.
///
/// # Hidden fields
///
/// A Python worker does not know which fields Rust's types hide. So if a method's response, items or error have a part
/// with `skip_serializing`, or a text that is written as `***`, `•••` or "redacted", the director decodes these
/// messages and encodes them again, even with `accept_loss`. Update the director first when you extend such a method:
///
/// - The caller does not get the fields that the director's types lack.
/// - A message that these types cannot decode, such as one with a new variant, fails the call with `Internal`.
/// - The director refuses a JSON call with an unknown argument.
///
/// The director finds hidden fields by serializing samples of its types. It does not find the following, and passes
/// them on as the worker has sent them, unless the message has another hidden field. Leave them out in the worker:
///
/// - fields with `skip` or `skip_serializing_if`
/// - other masks, such as a hash, the last four digits, or a replaced number
/// - fields of a type whose validation refuses all samples
/// - fields of a tuple struct, and of the variants of an untagged enum after the first
/// - fields within a type that has no description, such as an enum with `untagged` or `tag`, or a struct with
///   `flatten`, unless it derives `JsonSchema` and you use the feature `schemars`
///
/// The check needs the feature `reflection`, and cannot run with `panic = "abort"`. Without it, the director treats all
/// methods as if they had hidden fields.
///
/// # The route function
///
/// The function of `forward_with` can return a [`HandlerError`], with `?` or `.into()`. The caller gets it as the
/// method's error, if that type can decode it. Otherwise, `not_found` and `unavailable` become `NoWorker`, and `denied`
/// becomes `PermissionDenied`.
///
/// The function runs again for each attempt to resume a stream. If it then returns an error, the stream keeps its
/// channel, and waits there for a worker. Otherwise, a stream that finds no worker for 3 s while the director has other
/// workers ends, so that the caller resumes it elsewhere. That is a new call, which the function or an interceptor may
/// refuse.
///
/// # Failures at a director
///
/// Failures other than the handler's error reach the caller as follows. Their original texts can contain internal
/// addresses, so only the director's log has them, unless it uses `SendErrorTexts`.
///
/// | at the director | the caller's `ErrorKind` | `executed()` |
/// |---|---|---|
/// | no worker is available | `NoWorker`; `Overloaded` for clients before 0.3 | `No` |
/// | all workers are busy, and the queue is full | `Overloaded` | `No` |
/// | no worker has the call in time | `DeadlineExceeded` | `No`, or `Maybe` if a busy director notices late |
/// | the deadline passes, and the worker does not answer | `DeadlineExceeded` | `Maybe` |
/// | a cancellation, a logout or a shutdown stops the call | `Cancelled`, `Unauthenticated`, `Connection` | `Maybe` |
/// | a worker refuses the call, or its handler panics or is too slow | as at the worker | as at the worker |
/// | the worker is lost, and no other worker completes the call | `Connection` | `Maybe` |
/// | the request keeps crashing its workers | `Internal` | `Maybe` |
///
/// Once a stream has started, `executed()` is `Yes` instead of `Maybe`.
///
/// A lost worker or a missing method fails only the call, and does not affect the caller's connection to the director.
/// So you can add a method to clients, directors and workers in any order.
///
/// # JSON through a director
///
/// A director converts the messages of JSON callers, so workers need not support JSON. JSON does not show whether a key
/// is a number, or whether a list is binary data, so the director's types decide that. Until you update the director,
/// values that its types do not describe have these limits:
///
/// - With an unknown argument, the worker gets the call as JSON, so it must be written in Rust and have the feature
///   `json`. Only the caller resumes the stream.
/// - If a request has a `Tensor` or a map whose keys are not text, the worker refuses the call.
/// - If a request has a string for `Bytes`, the handler gets the UTF-8 bytes of the string.
/// - If a response has a `Tensor`, `Some(None)`, infinity or NaN, the call fails with `Internal`.
///
/// After an unknown variant, these limits apply to the whole message.
///
/// If a request takes more than 1 MiB, the director may round the numbers that its own types declare as `f32`.
///
/// The conversion reads a value again for each level around it, so deeply nested messages take longer.
pub struct RoutedCall<'a> {
    message: &'a Body,
    encoding: Encoding,
    context: &'a Context,
}

impl RoutedCall<'_> {
    /// Returns the name of the method, such as `Model.generate`.
    pub fn method(&self) -> &'static str {
        self.context.method()
    }

    /// Returns the metadata that the caller has sent.
    pub fn metadata(&self) -> &Metadata {
        self.context.metadata()
    }

    /// Decodes the argument `name`. Use an `Option` for an argument that only some methods have. For a field of a large
    /// argument, use a struct with only that field.
    ///
    /// # Errors
    ///
    /// Returns an error if the argument is missing or is no `T`.
    pub fn argument<T: DeserializeOwned>(&self, name: &'static str) -> Result<T, RpcError> {
        let Self { message, encoding, .. } = *self;
        let decoded = decode_counted(None, || message.len(), |memory| decode_argument(name, message, encoding, memory));
        decoded.map(|(value, _)| value)
    }
}

impl fmt::Debug for RoutedCall<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RoutedCall").field("method", &self.method()).finish_non_exhaustive()
    }
}

/// The channel and the function of a forwarded service.
pub(super) struct Router {
    /// The channel to all workers of the service.
    pub(super) workers: AnyChannel,
    route: Box<AnyRoute>,
}

type AnyRoute = dyn Fn(&RoutedCall<'_>) -> Result<AnyChannel, RpcError> + Send + Sync;

impl Router {
    pub(super) fn new<C: Channel, D: Channel>(channel: C, route: impl Route<C, D>) -> Arc<Self> {
        let workers = AnyChannel::new(channel.clone());
        Arc::new(Self { workers, route: Box::new(move |call| route(&channel, call).map(AnyChannel::new)) })
    }

    /// Returns the channel for the call of `context`, whose arguments are `message`.
    pub(super) fn channel_for(
        &self,
        context: &Context,
        (message, encoding): (&Body, Encoding),
        types: &MethodTypes,
    ) -> Result<AnyChannel, RpcError> {
        // The first director has routed the call.
        if context.named_worker().is_some() {
            return Ok(self.workers.clone());
        }
        (self.route)(&RoutedCall { message, encoding, context }).map_err(|error| {
            let is_foreign =
                error.kind() == ErrorKind::Application && self.as_declared(&error, encoding, types).is_none();
            if is_foreign { as_refusal(&error) } else { error }
        })
    }

    /// Returns the reply for a call that has got no channel.
    pub(super) fn refusal(&self, error: &RpcError, encoding: Encoding, types: &MethodTypes) -> Reply {
        match (error.kind(), error.status_after_start()) {
            (ErrorKind::Application, _) if let Some(reply) = self.as_declared(error, encoding, types) => reply,
            (ErrorKind::NoWorker, _) => Reply::status(Status::no_worker(), error.to_string()),
            // No worker's handler has started, so the refusal is not late.
            (_, Status::RefusedLate(status)) => Reply::status(Status::from_byte(status), error.to_string()),
            _ => super::failure::reply(error),
        }
    }

    /// Returns the reply for an application error, if the method's error type can express it.
    fn as_declared(&self, error: &RpcError, encoding: Encoding, types: &MethodTypes) -> Option<Reply> {
        (types.error)(error.body(), self.workers.properties().response_limits(), encoding)
    }
}

/// Converts a [`HandlerError`] for a method that has another type of error.
fn as_refusal(error: &RpcError) -> RpcError {
    let Ok(decoded) = wire::decode::<HandlerError>(&error.body()[..]) else {
        return RpcError::new(ErrorKind::Internal, Executed::Maybe, "the route function has returned an unknown error");
    };
    let kind = match decoded.class() {
        ErrorClass::Invalid | ErrorClass::Conflict => ErrorKind::Serialization,
        ErrorClass::Denied => ErrorKind::PermissionDenied,
        _ => ErrorKind::NoWorker,
    };
    RpcError::new(kind, Executed::No, decoded.message().to_owned())
}
