//! The flow-control windows and stream limits of all carriers.

use std::time::Duration;

use crate::config::ConnectionSettings;

/// The flow-control windows that an endpoint grants to its peers, in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Windows {
    pub(crate) connection: u64,
    /// The first window of a bidirectional stream. It stays until the peer has announced credit in its hello.
    pub(crate) stream: u64,
    /// The window of the other streams.
    pub(crate) stream_max: u64,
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
        let [stream, stream_max] = [all.stream, all.stream_max].map(|bytes| bytes - bytes / 8);
        Self { connection: all.connection - requests, stream, stream_max }
    }

    /// Returns the credit for a stream whose reader keeps up.
    pub(crate) fn of_fast_stream(self, round_trip: Duration) -> usize {
        let in_flight = (round_trip.as_secs_f64() * STREAM_BYTES_PER_SECOND) as u64;
        in_flight.clamp(self.stream, self.stream_max) as usize
    }
}

/// Returns the flow-control windows of an endpoint. `connection` is the default window of a connection with calls in
/// one direction, in bytes.
fn windows(settings: &ConnectionSettings, connection: u32) -> Windows {
    let connection = if settings.is_duplex { CONNECTION_WINDOW_BYTES + REQUESTS_WINDOW_BYTES } else { connection };
    let connection = settings.connection_window_bytes.unwrap_or(connection);
    // Four lanes that are not read must leave room for other streams.
    let widest = (connection / 9 * 2).clamp(STREAM_WINDOW_BYTES, STREAM_WINDOW_BYTES_MAX);
    Windows {
        connection: connection.into(),
        stream: settings.stream_window_bytes.unwrap_or(STREAM_WINDOW_BYTES).into(),
        stream_max: settings.stream_window_bytes.unwrap_or(widest).into(),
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

/// The first flow-control window of a stream by default, and the smallest size of its send buffer in QUIC.
pub(super) const STREAM_WINDOW_BYTES: u32 = 1024 * 1024;

/// The size to which the default window of a stream grows. It fills 400 Mbit/s at a round trip of 70 ms.
const STREAM_WINDOW_BYTES_MAX: u32 = 4 * STREAM_WINDOW_BYTES;

/// The rate for which a window grows: 1 Gbit/s.
const STREAM_BYTES_PER_SECOND: f64 = 125e6;

/// The default flow-control window for all requests on a connection, as set by the server. From a client that ignores
/// its credit, it has room for 16 streams whose handlers do not read, and for one that makes progress.
const REQUESTS_WINDOW_BYTES: u32 = 18 * STREAM_WINDOW_BYTES;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_window_follows_the_round_trip_and_an_explicit_one_does_not() {
        let of_settings = |stream_window_bytes| {
            let windows = Windows::of_server(&ConnectionSettings { stream_window_bytes, ..Default::default() });
            [0, 16, 200].map(|milliseconds| windows.of_fast_stream(Duration::from_millis(milliseconds)))
        };
        assert_eq!(of_settings(None), [1 << 20, 2_000_000, 4 << 20]);
        assert_eq!(of_settings(Some(100_000)), [100_000; 3]);
    }
}
