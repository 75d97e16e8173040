//! Cubic congestion control that keeps its throughput while processes wait for a CPU core.
//!
//! s2n-quic paces packets if the smoothed round-trip time exceeds 2 ms: it sends ten packets, and waits for a timer
//! before it sends the next ten. On a busy machine, even loopback can exceed 2 ms, because a round trip includes the
//! time for which the two processes wait for a core. Each timer then waits for a core as well, and the throughput
//! collapses. Therefore, this controller decides by the shortest round-trip time whether to pace, and never paces on
//! loopback, which has no router queues that could overflow.
//!
//! Even on loopback, the receive buffer of the peer's socket can overflow while the peer waits for a core. TCP
//! announces the free space in it, but UDP does not. Over loopback, both sockets have buffers of the same size, so this
//! controller limits the congestion window to that size.

use std::{net::SocketAddr, time::Duration};

use s2n_quic::provider::congestion_controller::{Cubic, Endpoint};
use s2n_quic_core::{
    random,
    recovery::{
        CongestionController, RttEstimator,
        congestion_controller::{PathInfo, Publisher},
    },
    time::Timestamp,
};

/// Creates the congestion controller of each path.
#[derive(Debug)]
pub(super) struct CubicByPath {
    cubic: Cubic,
    loopback_window_max: u32,
}

impl CubicByPath {
    /// Creates the controllers for an endpoint whose socket has a receive buffer of `receive_buffer_bytes`, as the
    /// system reports it.
    pub(super) fn new(receive_buffer_bytes: usize) -> Self {
        // A quarter of the buffer is reserved for the system's metadata about each packet and for acknowledgements.
        let window_max = receive_buffer_bytes / 4 * 3;
        Self { cubic: Cubic::default(), loopback_window_max: u32::try_from(window_max).unwrap_or(u32::MAX) }
    }
}

impl Endpoint for CubicByPath {
    type CongestionController = PathCubic;

    fn new_congestion_controller(&mut self, path: PathInfo<'_>) -> PathCubic {
        let is_loopback = SocketAddr::from(path.remote_address.clone()).ip().to_canonical().is_loopback();
        PathCubic {
            max_datagram_size: path.max_datagram_size,
            window_max: if is_loopback { self.loopback_window_max } else { u32::MAX },
            is_paced: !is_loopback,
            cubic: self.cubic.new_congestion_controller(path),
        }
    }
}

/// The congestion controller of one path.
#[derive(Clone, Debug)]
pub(super) struct PathCubic {
    cubic: <Cubic as Endpoint>::CongestionController,
    max_datagram_size: u16,
    window_max: u32,
    is_paced: bool,
}

impl CongestionController for PathCubic {
    type PacketInfo = ();

    #[inline]
    fn congestion_window(&self) -> u32 {
        // The minimum is two packets (RFC 9002, section 7.2).
        self.cubic.congestion_window().min(self.window_max.max(2 * u32::from(self.max_datagram_size)))
    }

    #[inline]
    fn bytes_in_flight(&self) -> u32 {
        self.cubic.bytes_in_flight()
    }

    #[inline]
    fn is_congestion_limited(&self) -> bool {
        self.congestion_window().saturating_sub(self.bytes_in_flight()) < u32::from(self.max_datagram_size)
    }

    #[inline]
    fn requires_fast_retransmission(&self) -> bool {
        self.cubic.requires_fast_retransmission()
    }

    #[inline]
    fn on_packet_sent<P: Publisher>(
        &mut self,
        time_sent: Timestamp,
        sent_bytes: usize,
        app_limited: Option<bool>,
        rtt: &RttEstimator,
        publisher: &mut P,
    ) {
        self.cubic.on_packet_sent(time_sent, sent_bytes, app_limited, rtt, publisher);
    }

    #[inline]
    fn on_rtt_update<P: Publisher>(
        &mut self,
        time_sent: Timestamp,
        now: Timestamp,
        rtt: &RttEstimator,
        publisher: &mut P,
    ) {
        self.is_paced &= rtt.min_rtt() >= PACED_RTT_MIN;
        self.cubic.on_rtt_update(time_sent, now, rtt, publisher);
    }

    #[inline]
    fn on_ack<P: Publisher>(
        &mut self,
        newest_time_sent: Timestamp,
        acknowledged_bytes: usize,
        newest_packet: (),
        rtt: &RttEstimator,
        random: &mut dyn random::Generator,
        now: Timestamp,
        publisher: &mut P,
    ) {
        self.cubic.on_ack(newest_time_sent, acknowledged_bytes, newest_packet, rtt, random, now, publisher);
    }

    fn on_packet_lost<P: Publisher>(
        &mut self,
        lost_bytes: u32,
        packet: (),
        is_persistent: bool,
        is_new_burst: bool,
        random: &mut dyn random::Generator,
        now: Timestamp,
        publisher: &mut P,
    ) {
        self.cubic.on_packet_lost(lost_bytes, packet, is_persistent, is_new_burst, random, now, publisher);
    }

    fn on_explicit_congestion<P: Publisher>(&mut self, marked_packets: u64, now: Timestamp, publisher: &mut P) {
        self.cubic.on_explicit_congestion(marked_packets, now, publisher);
    }

    fn on_mtu_update<P: Publisher>(&mut self, max_datagram_size: u16, publisher: &mut P) {
        self.max_datagram_size = max_datagram_size;
        self.cubic.on_mtu_update(max_datagram_size, publisher);
    }

    fn on_packet_discarded<P: Publisher>(&mut self, sent_bytes: usize, publisher: &mut P) {
        self.cubic.on_packet_discarded(sent_bytes, publisher);
    }

    #[inline]
    fn earliest_departure_time(&self) -> Option<Timestamp> {
        self.cubic.earliest_departure_time().filter(|_| self.is_paced)
    }
}

/// The shortest round-trip time for which packets are paced. s2n-quic uses the same value, because on shorter paths,
/// waking up from a timer takes longer than delivering a packet.
const PACED_RTT_MIN: Duration = Duration::from_millis(2);

#[cfg(test)]
mod tests;
