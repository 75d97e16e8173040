use std::time::Duration;

use num_rational::Ratio;
use s2n_quic_core::{
    event::builder::{BbrState, SlowStartExitCause},
    inet::SocketAddress,
    packet::number::PacketNumberSpace,
    path::mtu,
    recovery::bandwidth::{Bandwidth, RateSample},
    time::{Clock, NoopClock},
};

use super::*;

struct Silent;

impl Publisher for Silent {
    fn on_slow_start_exited(&mut self, _: SlowStartExitCause, _: u32) {}
    fn on_delivery_rate_sampled(&mut self, _: RateSample) {}
    fn on_pacing_rate_updated(&mut self, _: Bandwidth, _: u32, _: Ratio<u64>) {}
    fn on_bbr_state_changed(&mut self, _: BbrState) {}
}

/// Cubic uses no random numbers.
struct NoRandom;

impl random::Generator for NoRandom {
    fn public_random_fill(&mut self, _: &mut [u8]) {}
    fn private_random_fill(&mut self, _: &mut [u8]) {}
}

const LOOPBACK: &str = "127.0.0.1:1";
const NETWORK: &str = "192.0.2.1:1";
const RECEIVE_BUFFER_BYTES: usize = 400_000;
const SHORT: Duration = Duration::from_micros(100);
const LONG: Duration = Duration::from_millis(50);

fn controller(peer: &str) -> Controller {
    let peer = SocketAddress::from(peer.parse::<SocketAddr>().expect("an address"));
    Controllers::new(Choice::Cubic, RECEIVE_BUFFER_BYTES)
        .new_congestion_controller(PathInfo::new(&mtu::Config::default(), &peer))
}

/// Returns whether packets are paced after these round trips.
fn is_paced(peer: &str, round_trips: &[Duration]) -> bool {
    let mut controller = controller(peer);
    let mut rtt = RttEstimator::new(LONG);
    let now = NoopClock.get_time() + Duration::from_secs(1);
    for &round_trip in round_trips {
        controller.on_packet_sent(now, 1200, Some(false), &rtt, &mut Silent);
        rtt.update_rtt(Duration::ZERO, round_trip, now, true, PacketNumberSpace::ApplicationData);
        controller.on_rtt_update(now, now, &rtt, &mut Silent);
    }
    for _ in 0..100 {
        controller.on_packet_sent(now, 1200, Some(false), &rtt, &mut Silent);
    }
    controller.earliest_departure_time().is_some_and(|departure| departure > now)
}

#[test]
fn waiting_for_a_cpu_core_does_not_cause_pacing() {
    let then_busy = [&[SHORT][..], &[LONG; 20]].concat();
    assert!(!is_paced(NETWORK, &then_busy));
    assert!(!is_paced(LOOPBACK, &[LONG; 20]), "busy from the start");
    assert!(!is_paced("[::ffff:127.0.0.1]:1", &[LONG; 20]));
}

#[test]
fn long_paths_are_paced() {
    assert!(is_paced(NETWORK, &[LONG; 20]));
}

#[test]
fn late_timers_do_not_lower_the_paced_rate() {
    let sent_with_timers_late_by = |delay: Duration| {
        let mut controller = controller(NETWORK);
        let mut rtt = RttEstimator::new(LONG);
        let start = NoopClock.get_time() + Duration::from_secs(1);
        controller.on_packet_sent(start, 1200, Some(false), &rtt, &mut Silent);
        rtt.update_rtt(Duration::ZERO, LONG, start, true, PacketNumberSpace::ApplicationData);
        controller.on_rtt_update(start, start, &rtt, &mut Silent);
        // The window doubles with each acknowledgement of all data in flight.
        while controller.congestion_window() < 4_000_000 {
            while !controller.is_congestion_limited() {
                controller.on_packet_sent(start, 1200, Some(false), &rtt, &mut Silent);
            }
            let bytes = controller.bytes_in_flight() as usize;
            controller.on_ack(start, bytes, None, &rtt, &mut NoRandom, start, &mut Silent);
        }
        let mut now = start + Duration::from_secs(10);
        let end = now + 2 * LONG;
        while now < end {
            match controller.earliest_departure_time().filter(|departure| !departure.has_elapsed(now)) {
                Some(departure) => now = departure + delay,
                None => drop(controller.on_packet_sent(now, 1200, Some(false), &rtt, &mut Silent)),
            }
        }
        controller.bytes_in_flight()
    };
    let punctual = sent_with_timers_late_by(Duration::ZERO);
    let late = sent_with_timers_late_by(TIMER_DELAY);
    assert!(late >= punctual / 10 * 9, "{late} instead of {punctual} bytes");
}

/// Increases the MTU, which also increases the congestion window. Returns how many bytes can then be sent without an
/// acknowledgement.
fn sent_at_once(peer: &str, receive_buffer_bytes: usize) -> usize {
    const PACKET_BYTES: u16 = 16_000;
    let peer = SocketAddress::from(peer.parse::<SocketAddr>().expect("an address"));
    let config = mtu::Config::default();
    let mut path = PathInfo::new(&config, &peer);
    path.max_datagram_size = 100;
    let mut controller = Controllers::new(Choice::Cubic, receive_buffer_bytes).new_congestion_controller(path);
    controller.on_mtu_update(PACKET_BYTES, &mut Silent);
    let rtt = RttEstimator::new(SHORT);
    let now = NoopClock.get_time();
    let mut sent_bytes = 0;
    while !controller.is_congestion_limited() {
        controller.on_packet_sent(now, PACKET_BYTES.into(), Some(false), &rtt, &mut Silent);
        sent_bytes += usize::from(PACKET_BYTES);
    }
    sent_bytes
}

#[test]
fn data_in_flight_over_loopback_fits_into_the_receive_buffer() {
    const BUFFER_BYTES: usize = 100_000;
    assert!(sent_at_once(NETWORK, BUFFER_BYTES) > BUFFER_BYTES);
    assert_eq!(sent_at_once(LOOPBACK, BUFFER_BYTES), 64_000);
    assert_eq!(sent_at_once(LOOPBACK, 0), 32_000, "the least that keeps a connection going");
}
