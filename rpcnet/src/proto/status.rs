//! The status of a finished call, which is one byte of its response.

use super::ErrorClass;

/// The status of a finished call.
///
/// The range of a status tells whether the handler ran, so that a peer can interpret a status that it does not know.
/// From 0x10 to 0x1f, the handler never ran. From 0x20 to 0x2f, it ran. For other unknown values, it may have run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Status {
    /// The handler succeeded. The message is its encoded value.
    Ok,
    /// The handler returned an error. The message is the encoded error. Its class is sent in a field.
    Application(Option<ErrorClass>),
    /// The server has no such method.
    UnknownMethod,
    /// The server is at its limit of concurrent calls or buffered bytes.
    Overloaded,
    /// The server is shutting down.
    Draining,
    /// The request exceeds the server's maximum message size.
    RequestTooLarge,
    /// The server could not decode the arguments.
    MalformedRequest,
    /// The deadline passed before the handler could start.
    Expired,
    /// The request has a critical field that the server does not know.
    Unsupported,
    /// The call was cancelled before its handler started.
    CancelledBeforeStart,
    /// The caller has not proved who it is.
    Unauthenticated,
    /// The caller may not make this call.
    PermissionDenied,
    /// The caller has exceeded its quota or rate limit.
    ResourceExhausted,
    /// The handler panicked, or the server had another internal error.
    Internal,
    /// The call was cancelled, and its handler was dropped.
    Cancelled,
    /// The deadline passed while the handler was running.
    DeadlineExceeded,
    /// The response exceeds the maximum message size of the client or the server.
    ResponseTooLarge,
    /// The server stopped while the handler was running.
    Stopped,
    /// The server discarded the response, because too many bytes were already waiting for the client.
    ResponseDiscarded,
    /// An unknown status from 0x10 to 0x1f, which means that the handler never ran.
    UnknownRefusal(u8),
    /// Any other unknown status.
    UnknownFailure(u8),
}

impl Status {
    pub(crate) const fn byte(self) -> u8 {
        match self {
            Self::Ok => 0x00,
            Self::Application(_) => 0x01,
            Self::UnknownMethod => 0x10,
            Self::Overloaded => 0x11,
            Self::Draining => 0x12,
            Self::RequestTooLarge => 0x13,
            Self::MalformedRequest => 0x14,
            Self::Expired => 0x15,
            Self::Unsupported => 0x16,
            Self::CancelledBeforeStart => 0x17,
            Self::Unauthenticated => 0x18,
            Self::PermissionDenied => 0x19,
            Self::ResourceExhausted => 0x1a,
            Self::Internal => 0x20,
            Self::Cancelled => 0x21,
            Self::DeadlineExceeded => 0x22,
            Self::ResponseTooLarge => 0x23,
            Self::Stopped => 0x24,
            Self::ResponseDiscarded => 0x25,
            Self::UnknownRefusal(byte) | Self::UnknownFailure(byte) => byte,
        }
    }

    /// Returns whether the handler ran, or `None` if the status does not tell.
    #[inline]
    pub(crate) const fn has_run(self) -> Option<bool> {
        match self.byte() {
            0x00 | 0x01 | 0x20..=0x2f => Some(true),
            0x10..=0x1f => Some(false),
            0x02..=0x0f | 0x30.. => None,
        }
    }

    pub(crate) const fn from_byte(byte: u8) -> Self {
        match byte {
            0x00 => Self::Ok,
            0x01 => Self::Application(None),
            0x10 => Self::UnknownMethod,
            0x11 => Self::Overloaded,
            0x12 => Self::Draining,
            0x13 => Self::RequestTooLarge,
            0x14 => Self::MalformedRequest,
            0x15 => Self::Expired,
            0x16 => Self::Unsupported,
            0x17 => Self::CancelledBeforeStart,
            0x18 => Self::Unauthenticated,
            0x19 => Self::PermissionDenied,
            0x1a => Self::ResourceExhausted,
            0x20 => Self::Internal,
            0x21 => Self::Cancelled,
            0x22 => Self::DeadlineExceeded,
            0x23 => Self::ResponseTooLarge,
            0x24 => Self::Stopped,
            0x25 => Self::ResponseDiscarded,
            0x1b..=0x1f => Self::UnknownRefusal(byte),
            _ => Self::UnknownFailure(byte),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_byte_round_trips() {
        for byte in 0..=u8::MAX {
            assert_eq!(Status::from_byte(byte).byte(), byte);
        }
    }

    #[test]
    fn unknown_statuses_are_classified_by_their_range() {
        assert_eq!(Status::from_byte(0x1f), Status::UnknownRefusal(0x1f));
        assert_eq!(Status::from_byte(0x2f), Status::UnknownFailure(0x2f));
    }
}
