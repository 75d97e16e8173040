//! An error type that chooses its gRPC status.

use std::{
    error::Error,
    fmt::{self, Debug},
    io,
};

use bytes::Bytes;
use rpcnet::{
    __internal::channel::ErrorMessage, CallError, ClassifiedError, Context, ErrorClass, HandlerError, RpcError,
};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{
    MessageError,
    details::{self, TRAILER},
};

/// An error of a handler with one of gRPC's status codes.
///
/// Any other error type with the fields `grpc_code` and `message` chooses its status in the same way, also in Python.
///
/// `?` converts the errors of nested calls, of the stream of requests and of IO as for a [`HandlerError`]: the caller
/// gets no internal text, and the server logs it. [`Status::from_error`] converts any other error.
///
/// Because several types convert, the compiler cannot infer the error type of an `async` block that is followed by `?`.
/// Name the type, as in `async { Ok::<_, Status>(value) }.await?`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{:?}: {}", self.code(), self.message())]
pub struct Status {
    grpc_code: u8,
    message: Message,
}

/// The text of a status, which is all that is serialized. Its details travel as metadata of the response.
#[derive(Clone, PartialEq, Eq)]
struct Message {
    text: ErrorMessage,
    details: Bytes,
}

impl Serialize for Message {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if !self.details.is_empty()
            && let Some(call) = Context::current()
            && let Err(error) = call.insert_response_metadata(format!("trailer-{TRAILER}"), self.details.clone())
        {
            tracing::warn!("the details of a status are left out: {error}");
        }
        self.text.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Message {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        ErrorMessage::deserialize(deserializer).map(|text| Self { text, details: Bytes::new() })
    }
}

impl Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.text.fmt(f)
    }
}

/// Defines the constructors that have the names of tonic's.
macro_rules! constructors {
    ($($name:ident: $code:ident,)*) => {$(
        #[doc = concat!("Creates an error with [`Code::", stringify!($code), "`].")]
        pub fn $name(message: impl Into<String>) -> Self {
            Self::new(Code::$code, message)
        }
    )*};
}

impl Status {
    /// Creates an error. gRPC clients get the first 1,024 bytes of the message.
    pub fn new(code: Code, message: impl Into<String>) -> Self {
        Self::with_details(code, message, Bytes::new())
    }

    /// Creates an error with details, usually an encoded `google.rpc.Status`. If the handler returns it, gRPC clients
    /// get them, and other clients get the response metadata `trailer-grpc-status-details-bin`.
    pub fn with_details(code: Code, message: impl Into<String>, details: Bytes) -> Self {
        Self { grpc_code: code as u8, message: Message { text: ErrorMessage::new(message.into()), details } }
    }

    /// Adds a typed detail, such as an imported `google.rpc.BadRequest`. Clients get it in a `google.rpc.Status`.
    ///
    /// # Errors
    ///
    /// Fails if the detail [cannot be encoded](crate::Message::encode_to_vec), or if the status has details of another
    /// form.
    pub fn with_detail(mut self, detail: &impl crate::Message) -> Result<Self, MessageError> {
        self.message.details = details::with(&self, detail)?.into();
        Ok(self)
    }

    constructors! {
        cancelled: Cancelled,
        unknown: Unknown,
        invalid_argument: InvalidArgument,
        deadline_exceeded: DeadlineExceeded,
        not_found: NotFound,
        already_exists: AlreadyExists,
        permission_denied: PermissionDenied,
        resource_exhausted: ResourceExhausted,
        failed_precondition: FailedPrecondition,
        aborted: Aborted,
        out_of_range: OutOfRange,
        unimplemented: Unimplemented,
        internal: Internal,
        unavailable: Unavailable,
        data_loss: DataLoss,
        unauthenticated: Unauthenticated,
    }

    /// Converts any error as [`HandlerError`] does, as in `.map_err(Status::from_error)?`.
    pub fn from_error(error: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        HandlerError::from(error).into()
    }

    /// Returns the status code.
    pub fn code(&self) -> Code {
        Code::from_i32(self.grpc_code.into())
    }

    /// Returns the message.
    pub fn message(&self) -> &str {
        self.message.text.as_str()
    }

    /// Returns the encoded details.
    pub fn details(&self) -> &[u8] {
        &self.message.details
    }

    /// Returns the first detail of the type `M`, if the [details](Self::details) are a `google.rpc.Status` with one.
    ///
    /// # Errors
    ///
    /// Fails if that detail [cannot be decoded](crate::Message::decode).
    pub fn detail<M: crate::Message>(&self) -> Result<Option<M>, MessageError> {
        details::find(self.details())
    }

    #[cfg(feature = "tonic")]
    pub(crate) fn with_code(self, code: Code) -> Self {
        Self { grpc_code: code as u8, ..self }
    }
}

impl From<HandlerError> for Status {
    fn from(error: HandlerError) -> Self {
        let grpc_code = Code::of_class(Some(error.class())) as u8;
        Self { grpc_code, message: Message { text: error.into_message(), details: Bytes::new() } }
    }
}

impl From<RpcError> for Status {
    fn from(error: RpcError) -> Self {
        Self::from_error(error)
    }
}

impl<E: Debug + Send + Sync + 'static> From<CallError<E>> for Status {
    fn from(error: CallError<E>) -> Self {
        Self::from_error(error)
    }
}

/// The error of converting a number to an [imported](crate#imported-files) enum that lacks it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown enumeration value {0}")]
pub struct UnknownEnumValue(pub i32);

impl From<MessageError> for Status {
    fn from(error: MessageError) -> Self {
        Self::from_error(error)
    }
}

impl From<io::Error> for Status {
    fn from(error: io::Error) -> Self {
        Self::from_error(error)
    }
}

impl ClassifiedError for Status {
    fn class(&self) -> ErrorClass {
        match self.code() {
            Code::InvalidArgument | Code::OutOfRange | Code::Unimplemented => ErrorClass::Invalid,
            Code::NotFound => ErrorClass::NotFound,
            Code::AlreadyExists | Code::FailedPrecondition | Code::Aborted | Code::Cancelled => ErrorClass::Conflict,
            Code::PermissionDenied | Code::Unauthenticated | Code::ResourceExhausted => ErrorClass::Denied,
            Code::Unavailable => ErrorClass::Unavailable,
            Code::Unknown | Code::DeadlineExceeded | Code::Internal | Code::DataLoss => ErrorClass::Internal,
        }
    }
}

/// The status code of a failed gRPC call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Code {
    /// The call was cancelled.
    Cancelled = 1,
    /// No other code describes the error.
    Unknown = 2,
    /// The request is wrong, whatever the state of the server.
    InvalidArgument = 3,
    /// The work took too long.
    DeadlineExceeded = 4,
    /// The requested entity does not exist.
    NotFound = 5,
    /// The entity to create exists.
    AlreadyExists = 6,
    /// The caller may not do this.
    PermissionDenied = 7,
    /// A quota or a limit is used up.
    ResourceExhausted = 8,
    /// The current state does not permit the request.
    FailedPrecondition = 9,
    /// The request conflicts with a concurrent one.
    Aborted = 10,
    /// A position is beyond the current range.
    OutOfRange = 11,
    /// The server does not support the request.
    Unimplemented = 12,
    /// The server has a fault.
    Internal = 13,
    /// The server cannot serve the request now. Clients and proxies may retry it.
    Unavailable = 14,
    /// Data is lost or corrupt.
    DataLoss = 15,
    /// The caller has no valid credentials.
    Unauthenticated = 16,
}

impl Code {
    /// Returns the code for an error of a handler that has chosen none.
    pub(crate) fn of_class(class: Option<ErrorClass>) -> Self {
        match class {
            Some(ErrorClass::Invalid) => Self::InvalidArgument,
            Some(ErrorClass::NotFound) => Self::NotFound,
            Some(ErrorClass::Conflict) => Self::FailedPrecondition,
            Some(ErrorClass::Denied) => Self::PermissionDenied,
            Some(ErrorClass::Unavailable) => Self::Unavailable,
            Some(ErrorClass::Internal) => Self::Internal,
            _ => Self::Unknown,
        }
    }

    /// Returns the code with this number, or [`Code::Unknown`] if it is not within 1 to 16.
    pub const fn from_i32(number: i32) -> Self {
        match number {
            1 => Self::Cancelled,
            3 => Self::InvalidArgument,
            4 => Self::DeadlineExceeded,
            5 => Self::NotFound,
            6 => Self::AlreadyExists,
            7 => Self::PermissionDenied,
            8 => Self::ResourceExhausted,
            9 => Self::FailedPrecondition,
            10 => Self::Aborted,
            11 => Self::OutOfRange,
            12 => Self::Unimplemented,
            13 => Self::Internal,
            14 => Self::Unavailable,
            15 => Self::DataLoss,
            16 => Self::Unauthenticated,
            _ => Self::Unknown,
        }
    }
}

#[cfg(test)]
mod tests {
    use rpcnet::__internal::encoding::{decode_message, encode_message};

    use super::*;

    #[test]
    fn converted_errors_send_no_internal_text() -> Result<(), RpcError> {
        let hidden = Status::new(Code::Internal, "the handler failed: see the log of the server");
        let converted: [Status; 4] = [
            io::Error::other("secret").into(),
            RpcError::permission_denied("secret").into(),
            CallError::Application("secret").into(),
            Status::from_error("secret"),
        ];
        for status in converted {
            assert_eq!(decode_message::<Status>(&encode_message(&status)?)?, hidden);
        }
        assert_eq!(Status::from(HandlerError::not_found("no order")), Status::new(Code::NotFound, "no order"));
        Ok(())
    }
}
