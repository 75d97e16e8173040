//! The flow-control windows and stream limits of all carriers.

use crate::config::ConnectionSettings;

/// The flow-control windows that an endpoint grants to its peers, in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Windows {
    pub(super) connection: u64,
    pub(super) stream: u64,
}

/// Returns the flow-control windows of an endpoint. `connection` is the default window of a connection with calls in
/// one direction, in bytes.
pub(super) fn windows(settings: &ConnectionSettings, connection: u32) -> Windows {
    let connection = if settings.is_duplex { CONNECTION_WINDOW_BYTES + REQUESTS_WINDOW_BYTES } else { connection };
    Windows {
        connection: settings.connection_window_bytes.unwrap_or(connection).into(),
        stream: settings.stream_window_bytes.unwrap_or(STREAM_WINDOW_BYTES).into(),
    }
}

/// Returns how many streams for large responses a server permits to a client that may open `streams_max` other ones.
pub(super) fn response_streams_of_client(is_duplex: bool, streams_max: u64) -> u64 {
    if is_duplex { streams_max.min(RESPONSE_STREAMS_MAX) } else { 0 }
}

/// Returns how many of `streams_max` streams must have ended before s2n-quic permits new ones.
pub(crate) fn streams_withheld(streams_max: usize) -> usize {
    streams_max / 10
}

/// The maximum number of streams that a server may have open for large responses.
///
/// s2n-quic also permits this many new streams per round trip.
pub(super) const RESPONSE_STREAMS_MAX: u64 = 1024;

/// The default flow-control window for all responses on a connection, as set by the client. It has room for 57 streams
/// that the application does not read, because up to a tenth of the window is not announced. s2n-quic's default has
/// room for only three.
pub(super) const CONNECTION_WINDOW_BYTES: u32 = 64 * 1024 * 1024;

/// The default flow-control window for one stream, and the smallest size of its send buffer in QUIC.
pub(super) const STREAM_WINDOW_BYTES: u32 = 1024 * 1024;

/// The default flow-control window for all requests on a connection, as set by the server. It has room for 16 streams
/// whose handlers do not read, and for one that makes progress.
pub(super) const REQUESTS_WINDOW_BYTES: u32 = 18 * STREAM_WINDOW_BYTES;
