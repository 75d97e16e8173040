//! Converts the settings of a connection to limits, windows and packet sizes of QUIC.

use std::{net::SocketAddr, time::Duration};

use s2n_quic::provider::{limits::Limits, mtu};

use super::errors::refused;
use crate::{RpcError, config::ConnectionSettings};

/// The flow-control windows that an endpoint grants to its peers, in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Windows {
    pub(super) connection: u64,
    pub(super) stream: u64,
}

/// Decides the largest MTU to probe for on each path.
pub(super) struct MtuByPath {
    /// The configured maximum MTU, which applies to all paths.
    pub(super) configured: Option<u16>,
}

impl mtu::Endpoint for MtuByPath {
    fn on_path(&mut self, path: &mtu::PathInfo<'_>, endpoint: mtu::Config) -> Option<mtu::Config> {
        let remote = SocketAddr::from(path.remote_address.clone()).ip().to_canonical();
        if self.configured.is_some() || remote.is_loopback() {
            return None;
        }
        // Few paths outside of loopback support a larger MTU, and probing for one costs about two dozen packets.
        let max_mtu = MTU_MAX_NETWORK.min(endpoint.max_mtu().into());
        mtu::Config::builder().with_max_mtu(max_mtu).ok()?.build().ok()
    }
}

/// Returns the flow-control windows of an endpoint. `connection` is the default window of a connection, in bytes.
pub(super) fn windows(settings: &ConnectionSettings, connection: u32) -> Windows {
    Windows {
        connection: settings.connection_window_bytes.unwrap_or(connection).into(),
        stream: settings.stream_window_bytes.unwrap_or(STREAM_WINDOW_BYTES).into(),
    }
}

pub(super) fn limits(
    settings: &ConnectionSettings,
    handshake_timeout: Duration,
    windows: Windows,
) -> Result<Limits, RpcError> {
    let mut limits = Limits::new()
        .with_max_idle_timeout(settings.idle_timeout)
        .and_then(|limits| limits.with_max_handshake_duration(handshake_timeout))
        .and_then(|limits| limits.with_max_open_local_bidirectional_streams(settings.quic_streams_max()))
        .and_then(|limits| limits.with_max_open_local_unidirectional_streams(RESPONSE_STREAMS_MAX))
        .and_then(|limits| limits.with_max_open_remote_bidirectional_streams(settings.quic_streams_max()))
        .and_then(|limits| limits.with_max_open_remote_unidirectional_streams(RESPONSE_STREAMS_MAX))
        .map_err(refused)?;
    if let Some(interval) = settings.keep_alive_interval {
        limits = limits.with_max_keep_alive_period(interval).map_err(refused)?;
    }
    limits
        .with_data_window(windows.connection)
        .and_then(|limits| limits.with_max_send_buffer_size(SEND_BUFFER_BYTES))
        .and_then(|limits| limits.with_bidirectional_local_data_window(windows.stream))
        .and_then(|limits| limits.with_bidirectional_remote_data_window(windows.stream))
        .and_then(|limits| limits.with_unidirectional_data_window(windows.stream))
        .map_err(refused)
}

/// The maximum number of streams that a server may have open for large responses.
///
/// s2n-quic also permits this many new streams per round trip.
pub(super) const RESPONSE_STREAMS_MAX: u64 = 1024;

/// The maximum MTU to probe for outside of loopback, which is the MTU of Ethernet.
pub(super) const MTU_MAX_NETWORK: u16 = 1500;

/// The maximum MTU to probe for on loopback. One system call sends up to 64 KiB, which is four packets of this size.
/// Compared with jumbo frames, calls of 1 KiB were up to a sixth faster and calls of 16 KiB up to a seventh. An MTU of
/// 32,000 bytes was no faster (`benches/peers`, 64 in flight).
pub(super) const MTU_MAX_LOOPBACK: u16 = 16_000;

/// The size of the receive buffer to request for a socket. One large message overflows Linux's default of 208 KiB,
/// which holds only two or three batches of packets. Each overflow loses a whole batch. With the default, streams of
/// small items reached only 40% of the throughput, and large messages only half (`benches/peers`, one core each).
pub(super) const RECEIVE_BUFFER_BYTES: usize = 4 * 1024 * 1024;

/// The default flow-control window for all responses on a connection, as set by the client. It has room for 57 streams
/// that the application does not read, because up to a tenth of the window is not announced. s2n-quic's default has
/// room for only three.
pub(super) const CONNECTION_WINDOW_BYTES: u32 = 64 * 1024 * 1024;

/// The default flow-control window for one stream. A peer never has more data than this in transit, because its send
/// buffer has the same size.
pub(super) const STREAM_WINDOW_BYTES: u32 = SEND_BUFFER_BYTES;

/// The default flow-control window for all requests on a connection, as set by the server. It has room for 16 streams
/// whose handlers do not read, and for one that makes progress.
pub(super) const REQUESTS_WINDOW_BYTES: u32 = 18 * STREAM_WINDOW_BYTES;

/// The size of a stream's send buffer. It permits 10 MB/s with a round-trip time of 100 ms. Each response stream that
/// is not read takes this much memory, so s2n-quic's default of 4 MiB would be too expensive.
pub(super) const SEND_BUFFER_BYTES: u32 = 1024 * 1024;
