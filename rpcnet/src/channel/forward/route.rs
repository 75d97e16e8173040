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
