//! Congestion control: BBR, or a variant of Cubic that keeps its throughput while processes wait for a CPU core.
//!
//! By default, a path starts with BBR, which keeps its rate if packets are lost or late. BBR always paces and takes more
//! CPU time, so a path changes to Cubic once it turns out to be short.
//!
//! s2n-quic paces packets if the smoothed round-trip time exceeds 2 ms: it sends ten packets, and waits for a timer
//! before it sends the next ten. On a busy machine, even loopback can exceed 2 ms, because a round trip includes the
//! time for which the two processes wait for a core. Each timer then waits for a core as well, and the throughput
//! collapses. Therefore, this controller decides by the shortest round-trip time whether to pace. On a long path, it
//! makes up for late timers with a [`Lead`].
//!
//! Even on loopback, the receive buffer of the peer's socket can overflow while the peer waits for a core. TCP
//! announces the free space in it, but UDP does not. Over loopback, both sockets have buffers of the same size, so this
//! controller limits the congestion window to that size.
//!
//! A full window lets only QUIC's probes pass, whose pauses double during an outage. So that a connection notices the
//! end of the outage, this controller then permits one packet in each [`GRACE`], which the session uses for its pings.
//!
//! Both algorithms are one type, because s2n-quic is compiled once for each type of controller.

use std::time::Duration;

use s2n_quic::provider::congestion_controller::{Bbr, Cubic, Endpoint};
use s2n_quic_core::{
    random,
    recovery::{
        CongestionController, CubicCongestionController, RttEstimator,
        bbr::BbrCongestionController,
        congestion_controller::{PathInfo, Publisher},
    },
    time::Timestamp,
};
use tokio::time::Instant;

use super::settings::is_local;
use crate::{
    CongestionController as Choice,
    carrier::{path::LOCAL_RTT_MAX, probing::GRACE},
};

/// Creates the congestion controller of each path.
#[derive(Debug)]
pub(super) struct Controllers {
    /// `None` chooses by the path.
    choice: Option<Choice>,
    loopback_window_max: u32,
}

impl Controllers {
    /// Creates the controllers for an endpoint whose socket has a receive buffer of `receive_buffer_bytes`, as the
    /// system reports it.
    pub(super) fn new(choice: Option<Choice>, receive_buffer_bytes: usize) -> Self {
        // A quarter of the buffer is reserved for the system's metadata about each packet and for acknowledgements.
        Self { choice, loopback_window_max: u32::try_from(receive_buffer_bytes / 4 * 3).unwrap_or(u32::MAX) }
    }
}

impl Endpoint for Controllers {
    type CongestionController = Controller;

    fn new_congestion_controller(&mut self, mut path: PathInfo<'_>) -> Controller {
        let is_loopback = is_local(path.remote_address.clone().into());
        let choice = self.choice.unwrap_or(if is_loopback { Choice::Cubic } else { Choice::Bbr });
        Controller {
            max_datagram_size: path.max_datagram_size,
            window_max: if is_loopback && choice == Choice::Cubic { self.loopback_window_max } else { u32::MAX },
            is_paced: true,
            probed_at: None,
            lead: Lead::default(),
            follows_path: self.choice.is_none(),
            algorithm: match choice {
                Choice::Cubic => Algorithm::Cubic(Cubic::default().new_congestion_controller(path)),
                Choice::Bbr => {
                    path.max_datagram_size = path.max_datagram_size.min(BBR_PACKET_BYTES_MAX);
                    Algorithm::Bbr(Box::new(Bbr::default().new_congestion_controller(path)))
                }
            },
        }
    }
}

/// The largest packet size that BBR is told. s2n-quic-core 0.91 multiplies it by 4 in a `u16` for the minimum window,
/// which then still holds the largest UDP packet.
const BBR_PACKET_BYTES_MAX: u16 = u16::MAX / 4;

/// The congestion controller of one path.
#[derive(Clone, Debug)]
pub(super) struct Controller {
    algorithm: Algorithm,
    /// Whether Cubic replaces BBR if the path turns out to be short.
    follows_path: bool,
    max_datagram_size: u16,
    window_max: u32,
    is_paced: bool,
    /// When a packet has last been sent beyond the window, unless an acknowledgement has arrived since.
    probed_at: Option<Instant>,
    lead: Lead,
}

/// The time by which packets may leave before the pacer permits it.
///
/// A pacer forgets the time by which its timer was late, so a sender that waits for a core stays below its rate. With a
/// lead of that time, it catches up.
#[derive(Clone, Copy, Debug, Default)]
struct Lead {
    time: Duration,
    /// Whether only the pacer has held back the packet after the last one.
    awaits_pacer: bool,
}

impl Lead {
    /// Records that the pacer has continued `late` after its time.
    fn on_late(&mut self, late: Duration, rtt: &RttEstimator) {
        let lead_max = rtt.min_rtt() / LEAD_PART;
        self.time = if self.awaits_pacer { (self.time + late).min(lead_max) } else { Duration::ZERO };
    }
}

/// The lead is at most the round-trip time divided by this number, which bounds the queue that it causes.
const LEAD_PART: u32 = 4;

impl Controller {
    #[inline]
    fn is_window_full(&self) -> bool {
        self.congestion_window().saturating_sub(self.bytes_in_flight()) < u32::from(self.max_datagram_size)
    }
}

#[derive(Clone, Debug)]
enum Algorithm {
    Cubic(CubicCongestionController),
    Bbr(Box<BbrCongestionController>),
}

/// Calls a method of the algorithm.
macro_rules! forward {
    ($algorithm:expr, $($call:tt)*) => {
        match $algorithm {
            Algorithm::Cubic(cubic) => cubic.$($call)*,
            Algorithm::Bbr(bbr) => bbr.$($call)*,
        }
    };
}

impl CongestionController for Controller {
    /// BBR's record of a sent packet. Cubic needs none.
    type PacketInfo = Option<<BbrCongestionController as CongestionController>::PacketInfo>;

    #[inline]
    fn congestion_window(&self) -> u32 {
        // The minimum is two packets (RFC 9002, section 7.2).
        forward!(&self.algorithm, congestion_window()).min(self.window_max.max(2 * u32::from(self.max_datagram_size)))
    }

    #[inline]
    fn bytes_in_flight(&self) -> u32 {
        forward!(&self.algorithm, bytes_in_flight())
    }

    #[inline]
    fn is_congestion_limited(&self) -> bool {
        self.is_window_full() && self.probed_at.is_none_or(|probed_at| probed_at.elapsed() < GRACE)
    }

    #[inline]
    fn requires_fast_retransmission(&self) -> bool {
        forward!(&self.algorithm, requires_fast_retransmission())
    }

    #[inline]
    fn on_packet_sent<P: Publisher>(
        &mut self,
        time: Timestamp,
        bytes: usize,
        app_limited: Option<bool>,
        rtt: &RttEstimator,
        events: &mut P,
    ) -> Self::PacketInfo {
        if bytes > 0 && self.is_window_full() {
            self.probed_at = Some(Instant::now());
        }
        let due = forward!(&self.algorithm, earliest_departure_time());
        let packet = match &mut self.algorithm {
            Algorithm::Cubic(cubic) => {
                cubic.on_packet_sent(time, bytes, app_limited, rtt, events);
                None
            }
            Algorithm::Bbr(bbr) => Some(bbr.on_packet_sent(time, bytes, app_limited, rtt, events)),
        };
        if self.is_paced && bytes > 0 {
            let next_due = forward!(&self.algorithm, earliest_departure_time());
            if let Some(due) = due.filter(|due| *due < time && next_due == Some(time)) {
                self.lead.on_late(time - due, rtt);
            }
            self.lead.awaits_pacer = app_limited == Some(false) && !self.is_window_full();
        }
        packet
    }

    #[inline]
    fn on_rtt_update<P: Publisher>(&mut self, sent: Timestamp, now: Timestamp, rtt: &RttEstimator, events: &mut P) {
        let is_short = rtt.min_rtt() < LOCAL_RTT_MAX;
        // Cubic can measure a round trip only after it has seen a packet.
        if let Algorithm::Bbr(bbr) = &self.algorithm
            && self.follows_path
            && is_short
            && bbr.bytes_in_flight() > 0
        {
            let mut cubic = CubicCongestionController::new(self.max_datagram_size, Default::default());
            cubic.on_packet_sent(now, bbr.bytes_in_flight() as usize, None, rtt, events);
            self.algorithm = Algorithm::Cubic(cubic);
        }
        self.is_paced &= !is_short || matches!(self.algorithm, Algorithm::Bbr(_));
        forward!(&mut self.algorithm, on_rtt_update(sent, now, rtt, events));
    }

    #[inline]
    fn on_ack<P: Publisher>(
        &mut self,
        sent: Timestamp,
        bytes: usize,
        packet: Self::PacketInfo,
        rtt: &RttEstimator,
        random: &mut dyn random::Generator,
        now: Timestamp,
        events: &mut P,
    ) {
        self.probed_at = None;
        match (&mut self.algorithm, packet) {
            (Algorithm::Cubic(cubic), _) => cubic.on_ack(sent, bytes, (), rtt, random, now, events),
            (Algorithm::Bbr(bbr), Some(packet)) => bbr.on_ack(sent, bytes, packet, rtt, random, now, events),
            (Algorithm::Bbr(_), None) => {}
        }
    }

    fn on_packet_lost<P: Publisher>(
        &mut self,
        bytes: u32,
        packet: Self::PacketInfo,
        persists: bool,
        is_new: bool,
        random: &mut dyn random::Generator,
        now: Timestamp,
        events: &mut P,
    ) {
        match (&mut self.algorithm, packet) {
            (Algorithm::Cubic(cubic), _) => cubic.on_packet_lost(bytes, (), persists, is_new, random, now, events),
            (Algorithm::Bbr(bbr), Some(sent)) => bbr.on_packet_lost(bytes, sent, persists, is_new, random, now, events),
            (Algorithm::Bbr(_), None) => {}
        }
    }

    fn on_explicit_congestion<P: Publisher>(&mut self, marked_packets: u64, now: Timestamp, events: &mut P) {
        forward!(&mut self.algorithm, on_explicit_congestion(marked_packets, now, events));
    }

    fn on_mtu_update<P: Publisher>(&mut self, max_datagram_size: u16, events: &mut P) {
        self.max_datagram_size = max_datagram_size;
        match &mut self.algorithm {
            Algorithm::Cubic(cubic) => cubic.on_mtu_update(max_datagram_size, events),
            Algorithm::Bbr(bbr) => bbr.on_mtu_update(max_datagram_size.min(BBR_PACKET_BYTES_MAX), events),
        }
    }

    fn on_packet_discarded<P: Publisher>(&mut self, sent_bytes: usize, events: &mut P) {
        forward!(&mut self.algorithm, on_packet_discarded(sent_bytes, events));
    }

    #[inline]
    fn earliest_departure_time(&self) -> Option<Timestamp> {
        let due = forward!(&self.algorithm, earliest_departure_time()).filter(|_| self.is_paced)?;
        due.checked_sub(self.lead.time)
    }

    #[inline]
    fn send_quantum(&self) -> Option<usize> {
        forward!(&self.algorithm, send_quantum())
    }
}

#[cfg(test)]
mod tests;
