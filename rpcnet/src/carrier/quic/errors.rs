//! Converts the errors of s2n-quic.

use std::{borrow::Cow, fmt::Display};

use s2n_quic::{connection::Error as ConnectionFailure, stream::Error as StreamFailure};

use crate::{
    ErrorKind, Executed, RpcError,
    carrier::{
        Path,
        errors::{closed, closed_by_peer, lost, stream_reset},
        tls,
    },
};

/// Converts an error of an s2n-quic connection to an [`RpcError`].
///
/// The error is a refusal if the server refused or closed the connection without an error, for example because it is
/// restarting.
pub(super) fn connection_error(failure: ConnectionFailure) -> RpcError {
    match failure {
        ConnectionFailure::Closed { initiator, .. } if initiator.is_remote() => closed().by_refusal(),
        ConnectionFailure::Closed { .. } => closed(),
        ConnectionFailure::Application { error, initiator, .. } if initiator.is_remote() => {
            closed_by_peer(error.into())
        }
        ConnectionFailure::Application { .. } => lost("this side closed the connection"),
        ConnectionFailure::IdleTimerExpired { .. } => Path::expired_error(),
        ConnectionFailure::MaxHandshakeDurationExceeded { .. } => {
            // s2n-quic 1.91 sends no error if it rejects the first packet, as without a common cipher suite, so the
            // client runs into this timeout.
            lost("handshake timed out; check that it is an rpcnet server of this version, with a common cipher suite")
        }
        ConnectionFailure::Transport { code, .. } if code.as_u64() == TLS_NO_APPLICATION_PROTOCOL => {
            other_program("the peer does not support rpcnet/1")
        }
        ConnectionFailure::Transport { code, reason, initiator, .. } if tls_alert(code.as_u64()).is_some() => {
            let alert = code.as_u64() as u8;
            // The explanations are written for clients, because only clients call this function before the handshake is
            // complete.
            match tls::explain_alert(alert).filter(|_| initiator.is_remote()) {
                Some(reason) => RpcError::new(ErrorKind::Tls, Executed::Maybe, reason),
                None => {
                    other_program(format!("the TLS handshake failed (alert {alert}) {reason}").trim_end().to_owned())
                }
            }
        }
        ConnectionFailure::Transport { code, initiator, .. } if code.as_u64() == CONNECTION_REFUSED => {
            let error = lost("connection refused: the server is at its limit of connections, or shutting down");
            if initiator.is_remote() { error.by_refusal() } else { error }
        }
        other => lost(format!("the connection failed: {other}")),
    }
}

/// Returns the error for a server that has chosen a suite which the client offers only because of QUIC. It is not of the
/// kind `Tls`, which would also end the attempt over TCP.
pub(super) fn excluded_suite() -> RpcError {
    let message = "the server chose AES-128-GCM, which `with_cipher_suites` excludes, but which a client must offer over \
                   QUIC: put one of the client's suites first in the server's list, or connect over TCP";
    RpcError::new(ErrorKind::Connection, Executed::No, message)
}

/// The cause of a TLS handshake that has failed for another reason than a certificate.
#[derive(Debug, thiserror::Error)]
#[error("check the port, which may belong to another program, such as an HTTP/3 server")]
struct OtherProgram;

pub(crate) fn other_program(message: impl Into<Cow<'static, str>>) -> RpcError {
    RpcError::new(ErrorKind::Tls, Executed::Maybe, message).with_source(OtherProgram)
}

/// Returns whether an attempt to connect has failed in a way that says nothing about the server on the TCP port.
#[cfg(feature = "tcp")]
pub(crate) fn is_other_program(error: &RpcError) -> bool {
    error.has_source::<OtherProgram>()
}

/// Returns the TLS alert in an error code (`CRYPTO_ERROR`, RFC 9000, section 20.1).
pub(super) fn tls_alert(code: u64) -> Option<u8> {
    u8::try_from(code.checked_sub(0x100)?).ok()
}

/// Converts an error of an s2n-quic stream to an [`RpcError`].
pub(super) fn stream_error(failure: StreamFailure) -> RpcError {
    match failure {
        StreamFailure::ConnectionError { error, .. } => connection_error(error),
        StreamFailure::StreamReset { .. } => stream_reset(),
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
