//! An error type that chooses its gRPC status.

use rpcnet::{ClassifiedError, ErrorClass};
use serde::{Deserialize, Serialize};

/// An error of a handler with one of gRPC's status codes.
///
/// Any other error type with the fields `grpc_code` and `message` chooses its status in the same way.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{:?}: {message}", self.code())]
pub struct Status {
    grpc_code: u8,
    message: String,
}

impl Status {
    /// Creates an error. gRPC clients get the first 1,024 bytes of the message.
    pub fn new(code: Code, message: impl Into<String>) -> Self {
        Self { grpc_code: code as u8, message: message.into() }
    }

    /// Returns the status code.
    pub fn code(&self) -> Code {
        Code::from_i32(self.grpc_code.into())
    }

    /// Returns the message.
    pub fn message(&self) -> &str {
        &self.message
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
