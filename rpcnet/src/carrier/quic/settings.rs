//! Converts the settings of a connection to limits and packet sizes of QUIC.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use s2n_quic::provider::{
    limits::{ConnectionInfo, Limiter, Limits},
    mtu,
};

use super::{errors::refused, workarounds::SendBuffer};
use crate::{
    RpcError,
    carrier::{
        Path,
        flow_control::{RESPONSE_STREAMS_MAX, STREAM_WINDOW_BYTES, Windows},
    },
    config::ConnectionSettings,
};

/// Decides the largest MTU to probe for on each path.
pub(super) struct MtuByPath {
    /// The configured maximum MTU, which applies to all paths.
    pub(super) configured: Option<u16>,
}

impl mtu::Endpoint for MtuByPath {
    fn on_path(&mut self, path: &mtu::PathInfo<'_>, endpoint: mtu::Config) -> Option<mtu::Config> {
        if self.configured.is_some() || is_local(path.remote_address.clone().into()) {
            return None;
        }
        // Few paths outside of loopback support a larger MTU, and probing for one costs about two dozen packets.
        let max_mtu = MTU_MAX_NETWORK.min(endpoint.max_mtu().into());
        mtu::Config::builder().with_max_mtu(max_mtu).ok()?.build().ok()
    }
}

/// Gives the streams of connections to other hosts a send buffer that can fill a long path.
pub(super) struct LimitsByPeer {
    local: Limits,
    remote: Limits,
}

impl LimitsByPeer {
    pub(super) fn new(local: Limits, settings: &ConnectionSettings) -> Result<Self, RpcError> {
        Ok(Self { local, remote: local.with_max_send_buffer_size(remote_buffer_bytes(settings)).map_err(refused)? })
    }
}

impl Limiter for LimitsByPeer {
    fn on_connection(&mut self, info: &ConnectionInfo<'_>) -> Limits {
        if is_local(info.remote_address.clone().into()) { self.local } else { self.remote }
    }
}

/// Returns the send buffer that [`LimitsByPeer`] has chosen for the streams of a connection.
pub(super) fn send_buffer(settings: &ConnectionSettings, peer: SocketAddr, path: &Arc<Path>) -> SendBuffer {
    let bytes_min = send_buffer_bytes(settings);
    SendBuffer::new(bytes_min, if is_local(peer) { bytes_min } else { remote_buffer_bytes(settings) }, path)
}

fn remote_buffer_bytes(settings: &ConnectionSettings) -> u32 {
    u32::try_from(Windows::of_client(settings).stream_max).unwrap_or(u32::MAX).max(send_buffer_bytes(settings))
}

pub(super) fn is_local(peer: SocketAddr) -> bool {
    peer.ip().to_canonical().is_loopback()
}

pub(super) fn limits(
    settings: &ConnectionSettings,
    handshake_timeout: Duration,
    windows: Windows,
) -> Result<Limits, RpcError> {
    let mut limits = Limits::new()
        .with_max_idle_timeout(settings.idle_timeout)
        .and_then(|limits| limits.with_ack_elicitation_interval(ACKS_PER_PING))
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
        .and_then(|limits| limits.with_max_send_buffer_size(send_buffer_bytes(settings)))
        .and_then(|limits| limits.with_bidirectional_local_data_window(windows.stream_max))
        .and_then(|limits| limits.with_bidirectional_remote_data_window(windows.stream_max))
        .and_then(|limits| limits.with_unidirectional_data_window(windows.stream_max))
        .map_err(refused)
}

/// Returns the smallest size of a stream's send buffer, which holds data until it is acknowledged. It follows this end's
/// window, because s2n-quic needs it before the peer's is known.
fn send_buffer_bytes(settings: &ConnectionSettings) -> u32 {
    settings.stream_window_bytes.unwrap_or_default().max(STREAM_WINDOW_BYTES)
}

/// The number of packets with only acknowledgements after which one asks for an answer. With s2n-quic's default of 4,
/// a server sends an additional packet for every fifth call of a client that pauses between calls.
const ACKS_PER_PING: u8 = 64;

/// The maximum MTU to probe for outside of loopback, which is the MTU of Ethernet.
pub(super) const MTU_MAX_NETWORK: u16 = 1500;

/// The size of the receive buffer to request for a socket. One large message overflows Linux's default of 208 KiB,
/// which holds only two or three batches of packets. Each overflow loses a whole batch. With the default, streams of
/// small items reached only 40% of the throughput, and large messages only half (`benches/peers`, one core each).
pub(super) const RECEIVE_BUFFER_BYTES: usize = 4 * 1024 * 1024;
