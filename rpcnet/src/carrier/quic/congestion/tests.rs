use std::net::SocketAddr;

use num_rational::Ratio;
use s2n_quic_core::{
    event::builder::{BbrState, SlowStartExitCause},
    inet::SocketAddress,
    packet::number::PacketNumberSpace,
    path::mtu,
    recovery::bandwidth::{Bandwidth, RateSample},
    time::{Clock, NoopClock},
};
use tokio::time::advance;

use super::*;

struct Silent;

impl Publisher for Silent {
    fn on_slow_start_exited(&mut self, _: SlowStartExitCause, _: u32) {}
    fn on_delivery_rate_sampled(&mut self, _: RateSample) {}
    fn on_pacing_rate_updated(&mut self, _: Bandwidth, _: u32, _: Ratio<u64>) {}
    fn on_bbr_state_changed(&mut self, _: BbrState) {}
}

const LOOPBACK: &str = "127.0.0.1:1";
const NETWORK: &str = "192.0.2.1:1";
const RECEIVE_BUFFER_BYTES: usize = 400_000;
const SHORT: Duration = Duration::from_micros(100);
const LONG: Duration = Duration::from_millis(50);

fn controller(peer: &str) -> Controller {
    let peer = SocketAddress::from(peer.parse::<SocketAddr>().expect("an address"));
    Controllers::new(Some(Choice::Cubic), RECEIVE_BUFFER_BYTES)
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
}

#[test]
fn long_paths_are_paced() {
    assert!(is_paced(NETWORK, &[LONG; 20]));
}

/// Sends 2,000 packets as fast as the pacer permits, with timers that are `late`. Returns the time that this takes, and
/// the most packets that were sent at once.
fn paced(late: Duration, is_app_limited: bool) -> (Duration, u32) {
    let peer = SocketAddress::from(NETWORK.parse::<SocketAddr>().expect("an address"));
    let config = mtu::Config::default();
    let cubic = s2n_quic::provider::congestion_controller::cubic::Builder::default();
    let mut cubic = cubic.with_initial_congestion_window(3_000_000).build();
    let algorithm = Algorithm::Cubic(cubic.new_congestion_controller(PathInfo::new(&config, &peer)));
    let mut controller = Controller { algorithm, ..controller(NETWORK) };
    let rtt = RttEstimator::new(LONG);
    let start = NoopClock.get_time() + Duration::from_secs(1);
    let (mut now, mut burst, mut burst_max) = (start, 0, 0);
    for _ in 0..2_000 {
        if let Some(due) = controller.earliest_departure_time().filter(|due| *due > now) {
            (now, burst) = (due + late, 0);
        }
        controller.on_packet_sent(now, 1200, Some(is_app_limited), &rtt, &mut Silent);
        burst += 1;
        burst_max = burst_max.max(burst);
    }
    (now - start, burst_max)
}

#[test]
fn sender_keeps_its_rate_although_its_timers_are_late() {
    let (punctual, _) = paced(Duration::ZERO, false);
    let (time, _) = paced(Duration::from_millis(3), false);
    assert!(time < 2 * punctual, "{time:?}, and {punctual:?} with punctual timers");
}

#[test]
fn sender_that_pauses_by_itself_gets_no_lead() {
    // After any pause, the pacer itself permits two of its bursts.
    let without_lead = 2 * paced(Duration::ZERO, true).1;
    assert!(paced(Duration::from_millis(3), true).1 <= without_lead);
    assert!(paced(Duration::from_millis(3), false).1 > without_lead);
}

#[test]
fn default_depends_on_the_path_and_a_choice_does_not() {
    let uses_bbr = |choice, peer: &str, round_trips: &[Duration]| {
        let peer = SocketAddress::from(peer.parse::<SocketAddr>().expect("an address"));
        let mut controller = Controllers::new(choice, RECEIVE_BUFFER_BYTES)
            .new_congestion_controller(PathInfo::new(&mtu::Config::default(), &peer));
        let mut rtt = RttEstimator::new(LONG);
        let now = NoopClock.get_time();
        for &round_trip in round_trips {
            controller.on_packet_sent(now, 1200, Some(false), &rtt, &mut Silent);
            rtt.update_rtt(Duration::ZERO, round_trip, now, true, PacketNumberSpace::ApplicationData);
            controller.on_rtt_update(now, now, &rtt, &mut Silent);
        }
        assert_eq!(controller.bytes_in_flight() as usize, 1200 * round_trips.len());
        matches!(controller.algorithm, Algorithm::Bbr(_))
    };
    assert!(uses_bbr(None, NETWORK, &[LONG, LONG]));
    assert!(!uses_bbr(None, NETWORK, &[LONG, SHORT, LONG]));
    assert!(!uses_bbr(None, LOOPBACK, &[LONG]));
    assert!(uses_bbr(Some(Choice::Bbr), NETWORK, &[SHORT]));
    assert!(!uses_bbr(Some(Choice::Cubic), NETWORK, &[LONG]));
}

/// Increases the MTU, which also increases the congestion window. Returns how many bytes can then be sent without an
/// acknowledgement.
fn sent_at_once(peer: &str, receive_buffer_bytes: usize) -> usize {
    const PACKET_BYTES: u16 = 16_000;
    let peer = SocketAddress::from(peer.parse::<SocketAddr>().expect("an address"));
    let config = mtu::Config::default();
    let mut path = PathInfo::new(&config, &peer);
    path.max_datagram_size = 100;
    let mut controller = Controllers::new(Some(Choice::Cubic), receive_buffer_bytes).new_congestion_controller(path);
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
    assert_eq!(sent_at_once("[::ffff:127.0.0.1]:1", BUFFER_BYTES), 64_000);
    assert_eq!(sent_at_once(LOOPBACK, 0), 32_000, "the least that keeps a connection going");
}

#[tokio::test(start_paused = true)]
async fn full_window_permits_rare_packets_only_after_an_unanswered_probe() {
    let mut controller = controller(NETWORK);
    let rtt = RttEstimator::new(SHORT);
    let now = NoopClock.get_time();
    let send = |controller: &mut Controller| controller.on_packet_sent(now, 1200, Some(false), &rtt, &mut Silent);
    while !controller.is_congestion_limited() {
        send(&mut controller);
    }
    advance(10 * GRACE).await;
    assert!(controller.is_congestion_limited());
    for _ in 0..3 {
        send(&mut controller);
        advance(GRACE / 2).await;
        assert!(controller.is_congestion_limited());
        advance(GRACE / 2).await;
        assert!(!controller.is_congestion_limited());
    }
}
