//! Converts the errors of s2n-quic.

use std::{borrow::Cow, fmt::Display};

use s2n_quic::{connection::Error as ConnectionFailure, stream::Error as StreamFailure};

use crate::{
    ErrorKind, Executed, RpcError,
    carrier::{Path, tls},
    proto::CloseCode,
};

/// Converts an error of an s2n-quic connection to an [`RpcError`].
pub(super) fn connection_error(failure: ConnectionFailure) -> RpcError {
    let is_refusal = is_refusal(&failure);
    let (kind, message): (_, Cow<'static, str>) = match failure {
        ConnectionFailure::Closed { .. } => (ErrorKind::Connection, "the connection was closed".into()),
        ConnectionFailure::Application { error, initiator, .. } if initiator.is_remote() => {
            let code = u64::from(error);
            let is_drained = code == u64::from(CloseCode::Drained.number());
            let kind = if is_drained { ErrorKind::Draining } else { ErrorKind::Connection };
            (kind, CloseCode::describe(code).into())
        }
        ConnectionFailure::Application { .. } => (ErrorKind::Connection, "this side closed the connection".into()),
        ConnectionFailure::IdleTimerExpired { .. } => return Path::expired_error(),
        ConnectionFailure::MaxHandshakeDurationExceeded { .. } => {
            // s2n-quic 1.91 sends no error if there is no common protocol or cipher suite, so the client runs into this
            // timeout.
            let advice = "check that it is an rpcnet server of this version, with a common cipher suite";
            (ErrorKind::Connection, format!("handshake timed out; {advice}").into())
        }
        ConnectionFailure::Transport { code, .. } if code.as_u64() == TLS_NO_APPLICATION_PROTOCOL => {
            (ErrorKind::Tls, "the peer does not support rpcnet/1; check the port".into())
        }
        ConnectionFailure::Transport { code, reason, initiator, .. } if tls_alert(code.as_u64()).is_some() => {
            let alert = code.as_u64() as u8;
            // The explanations are written for clients, because only clients call this function before the handshake is
            // complete.
            let message = match tls::explain_alert(alert).filter(|_| initiator.is_remote()) {
                Some(reason) => reason.into(),
                None => format!("the TLS handshake failed (alert {alert}) {reason}").trim_end().to_owned().into(),
            };
            (ErrorKind::Tls, message)
        }
        ConnectionFailure::Transport { code, .. } if code.as_u64() == CONNECTION_REFUSED => (
            ErrorKind::Connection,
            "connection refused: the server is at its limit of connections, or shutting down".into(),
        ),
        other => (ErrorKind::Connection, format!("the connection failed: {other}").into()),
    };
    // A draining server closes the connection only after it has responded to all calls that ran, so the remaining calls
    // never ran.
    let executed = if kind == ErrorKind::Draining { Executed::No } else { Executed::Maybe };
    let error = RpcError::new(kind, executed, message);
    if is_refusal { error.by_refusal() } else { error }
}

pub(super) fn closed() -> RpcError {
    RpcError::new(ErrorKind::Connection, Executed::Maybe, "the connection was closed")
}

/// Returns the TLS alert in an error code (`CRYPTO_ERROR`, RFC 9000, section 20.1).
pub(super) fn tls_alert(code: u64) -> Option<u8> {
    u8::try_from(code.checked_sub(0x100)?).ok()
}

/// Returns whether the server refused or closed the connection without an error, for example because it is restarting.
fn is_refusal(failure: &ConnectionFailure) -> bool {
    match failure {
        ConnectionFailure::Closed { initiator, .. } => initiator.is_remote(),
        ConnectionFailure::Application { error, initiator, .. } => {
            let is_restart = |code: CloseCode| u64::from(*error) == u64::from(code.number());
            initiator.is_remote() && (is_restart(CloseCode::Done) || is_restart(CloseCode::Drained))
        }
        ConnectionFailure::Transport { code, initiator, .. } => {
            initiator.is_remote() && code.as_u64() == CONNECTION_REFUSED
        }
        _ => false,
    }
}

/// Converts an error of an s2n-quic stream to an [`RpcError`].
pub(super) fn stream_error(failure: StreamFailure) -> RpcError {
    match failure {
        StreamFailure::ConnectionError { error, .. } => connection_error(error),
        StreamFailure::StreamReset { .. } => {
            RpcError::new(ErrorKind::Truncated, Executed::Maybe, "the peer reset the stream")
        }
        other => RpcError::new(ErrorKind::Stream, Executed::Maybe, format!("the stream failed: {other}")),
    }
}

pub(super) fn refused(error: impl Display) -> RpcError {
    RpcError::new(ErrorKind::Configuration, Executed::No, format!("invalid QUIC configuration: {error}"))
}

pub(super) fn no_socket(error: impl Display) -> RpcError {
    RpcError::new(ErrorKind::Io, Executed::No, format!("the UDP socket is unusable: {error}"))
}

/// The error code `CONNECTION_REFUSED` (RFC 9000, section 20.1).
const CONNECTION_REFUSED: u64 = 0x02;

/// The error code for the TLS alert `no_application_protocol` (RFC 7301).
const TLS_NO_APPLICATION_PROTOCOL: u64 = 0x100 + 120;
