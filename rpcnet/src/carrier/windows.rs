//! The flow-control windows and stream limits of all carriers.

use crate::config::ConnectionSettings;

/// The flow-control windows that an endpoint grants to its peers, in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Windows {
    pub(crate) connection: u64,
    pub(crate) stream: u64,
}

impl Windows {
    /// Returns the windows of the end that has opened a connection.
    pub(crate) fn of_client(settings: &ConnectionSettings) -> Self {
        windows(settings, CONNECTION_WINDOW_BYTES)
    }

    /// Returns the windows of the end that has accepted a connection.
    pub(crate) fn of_server(settings: &ConnectionSettings) -> Self {
        windows(settings, REQUESTS_WINDOW_BYTES)
    }

    /// Returns the windows that the requests of a serving half may fill.
    pub(crate) fn for_requests(settings: &ConnectionSettings) -> Self {
        let all = Self::of_server(settings);
        Self { connection: if settings.is_duplex { all.part_for_requests() } else { all.connection }, ..all }
    }

    fn part_for_requests(self) -> u64 {
        (self.connection / 4).min(REQUESTS_WINDOW_BYTES.into())
    }

    /// Returns the windows that the responses of a calling half may fill. If the peer makes calls too, its requests
    /// need a part of the connection's window.
    pub(crate) fn for_responses(settings: &ConnectionSettings) -> Self {
        let all = Self::of_client(settings);
        let requests = if settings.is_duplex { all.part_for_requests() } else { 0 };
        // A carrier announces the end of a stream's window late, so data for it would stay with its sender.
        Self { connection: all.connection - requests, stream: all.stream - all.stream / 8 }
    }
}

/// Returns the flow-control windows of an endpoint. `connection` is the default window of a connection with calls in
/// one direction, in bytes.
fn windows(settings: &ConnectionSettings, connection: u32) -> Windows {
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

/// The default flow-control window for all responses on a connection, as set by the client. From a server without
/// credit, it has room for 57 streams that the application does not read, because up to a tenth is not announced.
const CONNECTION_WINDOW_BYTES: u32 = 64 * 1024 * 1024;

/// The default flow-control window for one stream, and the smallest size of its send buffer in QUIC.
pub(super) const STREAM_WINDOW_BYTES: u32 = 1024 * 1024;

/// The default flow-control window for all requests on a connection, as set by the server. From a client without
/// credit, it has room for 16 streams whose handlers do not read, and for one that makes progress.
const REQUESTS_WINDOW_BYTES: u32 = 18 * STREAM_WINDOW_BYTES;
