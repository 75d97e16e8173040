//! The encoded reply that ends a call, as the server sends it.

use std::fmt::Display;

use bytes::{Bytes, BytesMut};

use super::{
    Context, Metadata,
    disclosure::unexpected_failure,
    error_traits,
    handler_error::{chain, report_lost_source},
};
use crate::{
    ErrorKind, RpcError,
    sys::LogLimit,
    wire::{self, BUDGET_FULL, Compression, Encoding, Payload, ResponseHead, Scratch, Status},
};

/// An encoded reply to a call: the handler's value or error, or the reason why there is neither.
#[derive(Debug)]
pub struct Reply {
    pub(crate) status: Status,
    pub(crate) message: Message,
    compression: Compression,
    /// The response metadata that the handler has set with [`Context::insert_response_metadata`].
    pub(crate) metadata: Option<Box<Metadata>>,
}

/// The message of a reply.
#[derive(Debug)]
pub(crate) enum Message {
    /// Encoded in the reusable buffer of the thread.
    Scratch(Scratch),
    Shared(Bytes),
}

impl Reply {
    fn new(status: Status, message: Message) -> Self {
        Self { status, message, compression: Compression::None, metadata: None }
    }

    /// Creates a reply without a value. `detail` is part of the caller's error message.
    pub(crate) fn status(status: Status, detail: impl Into<Bytes>) -> Self {
        Self::new(status, Message::Shared(detail.into()))
    }

    /// Returns whether this is the method's value or error, and no refusal or failure.
    #[inline]
    pub(crate) fn is_from_handler(&self) -> bool {
        matches!(self.status, Status::Ok | Status::Application(_))
    }

    /// Creates the reply of a handler that was dropped before it returned, for example by a shutdown of its runtime.
    pub(crate) fn dropped(started: bool) -> Self {
        match started {
            true => Self::status(Status::Internal, "the server dropped the handler before it returned"),
            // This status makes the client retry the call at another server.
            false => Self::status(Status::Draining, "the server's runtime was shut down before the handler ran"),
        }
    }

    /// Creates the reply for the dropped handler of this call.
    pub(crate) fn dropped_in(context: &Context) -> Self {
        Self::dropped(context.has_started()).ending(context)
    }

    /// Keeps a director from claiming that the call has run while only its own handler is known to have.
    pub(crate) fn ending(mut self, context: &Context) -> Self {
        if context.awaits_worker() {
            self.status = self.status.unconfirmed();
        }
        self
    }

    /// Creates the replacement of a reply with `status` for which there is no memory.
    pub(crate) fn discarded(status: Status) -> Self {
        // The status of a discarded response says that the handler has run.
        Self::status(if status.has_run() == Some(true) { Status::ResponseDiscarded } else { status }, "")
    }

    /// Encodes a value of the handler, for a caller that accepts `bytes_max` bytes.
    pub(crate) fn encode<T: Payload>(status: Status, value: &T, encoding: Encoding, bytes_max: usize) -> Self {
        match encoding {
            Encoding::MessagePack | Encoding::Rows => {
                Self::encode_within(status, bytes_max, &|out| wire::encode_within(value, encoding, bytes_max, out))
            }
            #[cfg(feature = "json")]
            Encoding::Json => Self::encode_within(status, bytes_max, &|out| wire::encode_json(value, bytes_max, out)),
        }
    }

    pub(crate) fn encode_with(status: Status, encode: &dyn Fn(&mut Vec<u8>) -> Result<(), RpcError>) -> Self {
        Self::encode_within(status, usize::MAX, encode)
    }

    fn encode_within(status: Status, bytes_max: usize, encode: &dyn Fn(&mut Vec<u8>) -> Result<(), RpcError>) -> Self {
        let mut scratch = Scratch::take();
        match encode(&mut scratch.bytes) {
            Ok(()) => Self::new(status, Message::Scratch(scratch)),
            Err(failure) => Self::value_not_encoded(&failure, bytes_max),
        }
    }

    /// Encodes an error of the handler. The server's log gets a variant or a source that has `#[serde(skip)]`.
    pub(crate) fn encode_error<E: Payload + 'static>(error: &E, encoding: Encoding, bytes_max: usize) -> Self {
        let mut scratch = Scratch::take();
        let encoded = match encoding {
            // Without rows, because interceptors see the encoded error, and can pass it on to other peers.
            Encoding::MessagePack | Encoding::Rows => {
                wire::encode_within(error, Encoding::MessagePack, bytes_max, &mut scratch.bytes)
            }
            #[cfg(feature = "json")]
            Encoding::Json => wire::encode_json(error, bytes_max, &mut scratch.bytes),
        };
        match encoded {
            Ok(()) => {
                report_lost_source(error, || match encoding {
                    Encoding::MessagePack | Encoding::Rows => wire::decode(&scratch.bytes[..]).ok(),
                    #[cfg(feature = "json")]
                    Encoding::Json => serde_json::from_slice(&scratch.bytes).ok(),
                });
                Self::new(Status::Application(error_traits::class(error)), Message::Scratch(scratch))
            }
            Err(failure) if failure.kind() == ErrorKind::MessageTooLarge => {
                report_lost_source(error, || None);
                Self::value_not_encoded(&failure, bytes_max)
            }
            Err(failure) => Self::not_encoded(&failure, error_traits::full_text(error)),
        }
    }

    /// Returns the reply in the place of a value whose encoding has failed, or has stopped beyond `bytes_max`.
    #[cold]
    pub(crate) fn value_not_encoded(failure: &RpcError, bytes_max: usize) -> Self {
        match failure.kind() {
            ErrorKind::MessageTooLarge => Self::too_large_for_caller(format_args!("more than {bytes_max}"), bytes_max),
            _ => Self::not_encoded(failure, None),
        }
    }

    /// Logs why a result cannot be sent, with the text of the handler's error, and returns the reply in its place.
    #[cold]
    fn not_encoded(failure: &RpcError, handler_error: Option<String>) -> Self {
        let reason = chain(failure);
        let cause = handler_error.map_or_else(|| reason.clone(), |error| format!("{error} ({reason})"));
        // The caller can avoid this cause, by not using JSON.
        #[cfg(feature = "json")]
        if reason.contains(wire::NOT_REPRESENTABLE) {
            return unexpected_failure(Status::Internal, &cause, wire::NOT_REPRESENTABLE);
        }
        unexpected_failure(Status::Internal, &cause, "cannot encode the result")
    }

    /// Adds the metadata that the current handler has set.
    #[inline]
    pub(crate) fn with_response_metadata(mut self) -> Self {
        self.metadata = Context::take_current_response_metadata();
        self
    }

    /// Returns whether this refuses a call that may be repeated to wait for memory.
    pub(crate) fn is_budget_full(&self) -> bool {
        self.status == Status::Overloaded && self.message.as_slice() == BUDGET_FULL.as_bytes()
    }

    /// Compresses a large message. The reply must then be sent on a stream of its own.
    pub(crate) fn compress(self, compression: Compression) -> Self {
        let (message, compression) = wire::compress(self.message.into_bytes(), compression);
        Self { message: Message::Shared(message), compression, ..self }
    }

    /// Returns the size of the message before its compression.
    pub(crate) fn original_bytes(&self) -> usize {
        wire::original_bytes(self.message.as_slice(), self.compression)
    }

    /// Appends the response frame for a lane.
    #[inline(always)]
    pub(crate) fn put(&self, call_id: u32, out: &mut BytesMut) {
        let message = self.message.as_slice();
        match (self.status, self.compression, &self.metadata) {
            (Status::Ok, Compression::None, None) => ResponseHead::put_plain(call_id, out, message),
            _ => self.head(call_id).put(out, message),
        }
    }

    /// Returns the header of the response frame.
    pub(crate) fn head(&self, call_id: u32) -> ResponseHead {
        let head = ResponseHead::new(call_id, self.status).with_compression(self.compression);
        match &self.metadata {
            Some(metadata) => head.with_metadata(metadata.encode()),
            None => head,
        }
    }

    /// Logs that a response of `length` bytes is more than the caller accepts, and returns the reply in its place.
    #[cold]
    pub(crate) fn too_large(method: &str, length: impl Display, message_bytes_max: usize) -> Self {
        static LOG: LogLimit = LogLimit::new();
        const EVENT: &str = "response too large";
        let text = format!("{length} bytes, the limit is {message_bytes_max}");
        if let Some(suppressed) = LOG.next_cause(EVENT, method) {
            let advice = "return less at once, or raise `with_max_message_size` on both sides";
            tracing::warn!(suppressed, "{EVENT}: {method} returned {text}: {advice}");
        }
        Self::status(Status::ResponseTooLarge, if text.len() <= message_bytes_max { text } else { String::new() })
    }

    /// Returns [`Reply::too_large`] for the call of the current handler.
    #[cold]
    pub(crate) fn too_large_for_caller(length: impl Display, message_bytes_max: usize) -> Self {
        Self::too_large(Context::current().as_ref().map_or("a handler", Context::method), length, message_bytes_max)
    }

    /// Ensures that the message is not larger than the caller accepts. Replaces a larger response by an error.
    #[inline]
    pub(crate) fn bounded(self, message_bytes_max: usize, method: &str) -> Self {
        let length = self.message.as_slice().len();
        if length <= message_bytes_max {
            return self;
        }
        match self.is_from_handler() {
            true => Self::too_large(method, length, message_bytes_max),
            false => self.with_short_detail(message_bytes_max),
        }
    }

    /// Omits the explanation of a refusal or failure if it is larger than the caller accepts.
    pub(crate) fn with_short_detail(self, message_bytes_max: usize) -> Self {
        if self.message.as_slice().len() <= message_bytes_max { self } else { Self::status(self.status, "") }
    }
}

impl Message {
    #[inline]
    pub(crate) fn as_slice(&self) -> &[u8] {
        match self {
            Self::Scratch(scratch) => &scratch.bytes,
            Self::Shared(bytes) => bytes,
        }
    }

    pub(crate) fn into_bytes(self) -> Bytes {
        match self {
            Self::Scratch(scratch) => scratch.freeze(),
            Self::Shared(bytes) => bytes,
        }
    }
}
