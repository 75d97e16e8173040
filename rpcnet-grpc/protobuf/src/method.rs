//! A method whose messages can be converted.

use std::{fmt, sync::Arc};

use prost_reflect::{MethodDescriptor, prost_types::method_options::IdempotencyLevel};
use rpcnet_schema::MethodDescription;

use crate::{
    TranscodeError, TypedError,
    decode::decode,
    encode::{self, encode},
    error::{Transcoded, invalid},
    json_form::{self, JsonRequests},
    limits::Depth,
    msgpack::Container,
    plan::{Message, MessageId},
    resume::Resume,
    typed_error::ErrorType,
};

/// The encoding of a Protobuf message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// The wire format.
    Binary,
    /// The canonical JSON form.
    Json,
}

/// A method of a `.proto` file, together with its partner in a service. Clones are cheap.
///
/// The rpcnet side of each conversion is MessagePack without rows.
#[derive(Clone)]
pub struct BoundMethod {
    pub(crate) plan: Arc<[Message]>,
    pub(crate) method: Arc<Method>,
    pub(crate) depth: Depth,
}

pub(crate) struct Method {
    pub(crate) path: String,
    pub(crate) name: String,
    pub(crate) descriptor: MethodDescriptor,
    pub(crate) description: MethodDescription,
    pub(crate) json: JsonRequests,
    pub(crate) arguments: Option<MessageId>,
    pub(crate) item: Option<MessageId>,
    pub(crate) response: MessageId,
    pub(crate) error: ErrorType,
    /// The message of errors, with its full name.
    pub(crate) detail: Option<(String, MessageId)>,
    pub(crate) resume: Option<Resume>,
}

impl BoundMethod {
    /// Sets how many messages may be inside each other (default: 100).
    #[must_use]
    pub fn with_max_depth(self, messages: u16) -> Self {
        Self { depth: Depth::up_to(messages), ..self }
    }

    /// Returns the name in gRPC, such as `shop.v1.ShopService/PlaceOrder`.
    pub fn path(&self) -> &str {
        &self.method.path
    }

    /// Returns the name in rpcnet, such as `Shop.place_order`.
    pub fn name(&self) -> &str {
        &self.method.name
    }

    /// Returns the method as its service describes it.
    pub fn description(&self) -> &MethodDescription {
        &self.method.description
    }

    /// Returns whether the `.proto` file sets `idempotency_level = NO_SIDE_EFFECTS`.
    pub fn has_no_side_effects(&self) -> bool {
        let options = self.method.descriptor.method_descriptor_proto().options.as_ref();
        options.is_some_and(|options| options.idempotency_level() == IdempotencyLevel::NoSideEffects)
    }

    /// Returns whether the first request holds the arguments. If not, the call has [none](Self::no_arguments).
    pub fn starts_with_arguments(&self) -> bool {
        self.method.arguments.is_some()
    }

    /// Returns the arguments of a method that only takes a stream.
    pub fn no_arguments(&self) -> Vec<u8> {
        let mut arguments = Vec::new();
        Container::Map.write(&mut arguments, 0);
        arguments
    }

    /// Converts a request to the arguments of a call.
    ///
    /// # Errors
    ///
    /// Fails if the message is invalid, or if the result would exceed `bytes_max`.
    pub fn arguments(&self, message: &[u8], format: Format, bytes_max: usize) -> Result<Vec<u8>, TranscodeError> {
        let root = self.method.arguments.ok_or_else(|| invalid("the method takes only a stream"))?;
        self.request(root, message, format, bytes_max)
    }

    /// Converts a request to an item of the call's stream.
    ///
    /// # Errors
    ///
    /// Fails if the message is invalid, or if the result would exceed `bytes_max`.
    pub fn request_item(&self, message: &[u8], format: Format, bytes_max: usize) -> Result<Vec<u8>, TranscodeError> {
        let root = self.method.item.ok_or_else(|| invalid("the method takes no stream"))?;
        self.request(root, message, format, bytes_max)
    }

    /// Converts the returned value, or an item of the returned stream, to a response.
    ///
    /// # Errors
    ///
    /// Fails if the value does not have the described type, or if the message cannot represent it.
    pub fn response(&self, value: &[u8], format: Format) -> Result<Vec<u8>, TranscodeError> {
        let binary = encode(&self.plan, self.method.response, value, self.depth)?;
        match format {
            Format::Binary => Ok(binary),
            Format::Json => json_form::from_binary(&self.method.descriptor.output(), &binary, self.depth),
        }
    }

    /// Appends the [response](Self::response) for a value to `out`, so that many items can share a buffer.
    ///
    /// # Errors
    ///
    /// Fails like [`Self::response`], and leaves `out` unchanged.
    pub fn append_response(&self, value: &[u8], format: Format, out: &mut Vec<u8>) -> Result<(), TranscodeError> {
        let start = out.len();
        let appended = match format {
            Format::Binary => encode::append(&self.plan, self.method.response, value, self.depth, out),
            Format::Json => self.response(value, format).map(|json| out.extend(json)),
        };
        appended.inspect_err(|_| out.truncate(start))
    }

    /// Converts the error of a handler. If its detail cannot be converted, the message says so.
    pub fn error(&self, body: &[u8]) -> TypedError {
        let mut status = self.method.error.status(body);
        if let Some((name, root)) = &self.method.detail {
            match encode(&self.plan, *root, body, self.depth) {
                Ok(detail) => status.detail = Some((name.clone(), detail)),
                Err(error) => status.message += &format!(" (without its detail: {error})"),
            }
        }
        status
    }

    /// Returns the arguments with which a resumable stream continues after `item`. Returns `None` for other methods,
    /// and if the position is missing.
    pub fn next_arguments(&self, arguments: &[u8], item: &[u8]) -> Option<Vec<u8>> {
        self.method.resume.as_ref()?.after(arguments, item)
    }

    fn request(&self, root: MessageId, message: &[u8], format: Format, bytes_max: usize) -> Transcoded<Vec<u8>> {
        match format {
            Format::Binary => decode(&self.plan, root, message, bytes_max, self.depth),
            Format::Json => {
                let binary = self.method.json.to_binary(&self.plan, message, self.depth)?;
                decode(&self.plan, root, &binary, bytes_max, self.depth)
            }
        }
    }
}

impl fmt::Debug for BoundMethod {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BoundMethod").field("path", &self.path()).field("name", &self.name()).finish_non_exhaustive()
    }
}
