//! Tests of batching, waiting for room, and errors.

use std::{cell::RefCell, net::SocketAddr};

use futures::task::noop_waker_ref;
use s2n_quic_core::inet::{ExplicitCongestionNotification as Ecn, SocketAddress};

use super::*;

const SEGMENTS_MAX: usize = 64;

/// Accepts batches while there is room, and records the sizes of their packets.
#[derive(Default)]
struct RecordingSink {
    room: usize,
    takes_single_packets_only: bool,
    /// The port to which no packet can be sent.
    unreachable: Option<u16>,
    taken: RefCell<Vec<Vec<usize>>>,
    is_waited_for: bool,
}

impl PacketSink for RecordingSink {
    fn send(&self, batch: &Batch, bytes: &[u8]) -> io::Result<()> {
        assert_eq!(batch.bytes, bytes.len());
        if self.taken.borrow().len() == self.room {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        if self.unreachable == Some(SocketAddr::from(*batch.path.remote_address).port()) {
            return Err(io::ErrorKind::InvalidInput.into());
        }
        let is_refused = self.takes_single_packets_only && batch.segments > 1;
        let sizes = bytes.chunks(batch.segment_bytes).map(<[u8]>::len).collect();
        self.taken.borrow_mut().push(if is_refused { Vec::new() } else { sizes });
        if is_refused { Err(io::ErrorKind::InvalidInput.into()) } else { Ok(()) }
    }

    fn poll_send(&mut self, _cx: &mut Context<'_>, batch: &Batch, bytes: &[u8]) -> Poll<()> {
        let sent = self.send(batch, bytes);
        self.is_waited_for = sent.is_err();
        if sent.is_ok() { Poll::Ready(()) } else { Poll::Pending }
    }

    fn stop_waiting(&mut self) {
        self.is_waited_for = false;
    }
}

fn sender(room: usize) -> Sender<RecordingSink> {
    Sender::new(RecordingSink { room, ..RecordingSink::default() }, SEGMENTS_MAX, 1500)
}

fn to(port: u16) -> Tuple {
    let address = |port| SocketAddress::from(SocketAddr::from(([127, 0, 0, 1], port)));
    Tuple { remote_address: address(port).into(), local_address: address(9).into() }
}

fn push(sender: &mut Sender<RecordingSink>, packets: &[(u16, Ecn, usize)]) {
    sender.queue(|queue| {
        for &(port, ecn, len) in packets {
            assert!(queue.has_capacity());
            assert!(matches!(queue.push((to(port), ecn, vec![7; len])), Ok(outcome) if outcome.len == len));
        }
    });
}

fn poll(sender: &mut Sender<RecordingSink>) -> Poll<()> {
    sender.poll_ready(&mut Context::from_waker(noop_waker_ref()))
}

fn taken(sender: &Sender<RecordingSink>) -> Vec<Vec<usize>> {
    sender.sink.taken.borrow().clone()
}

#[test]
fn batches_packets_of_equal_size_and_a_smaller_last_one() {
    let mut sender = sender(usize::MAX);
    push(&mut sender, &[1200, 1200, 900, 900].map(|len| (1, Ecn::Ect0, len)));
    assert_eq!(taken(&sender), [vec![1200, 1200, 900], vec![900]]);
    assert!(poll(&mut sender).is_pending(), "there is room, and nothing to tell");
}

#[test]
fn separates_batches_by_path_and_ecn() {
    let mut sender = sender(usize::MAX);
    push(&mut sender, &[(1, Ecn::Ect0, 99), (2, Ecn::Ect0, 99), (2, Ecn::NotEct, 99), (2, Ecn::NotEct, 99)]);
    assert_eq!(taken(&sender), [vec![99], vec![99], vec![99, 99]]);
}

#[test]
fn limits_batches_to_the_largest_udp_packet() {
    let mut sender =
        Sender::new(RecordingSink { room: usize::MAX, ..RecordingSink::default() }, SEGMENTS_MAX, u16::MAX);
    push(&mut sender, &[30_000; 3].map(|len| (1, Ecn::Ect0, len)));
    push(&mut sender, &[100; SEGMENTS_MAX + 1].map(|len| (1, Ecn::Ect0, len)));
    assert_eq!(taken(&sender), [vec![30_000, 30_000], vec![30_000], vec![100; SEGMENTS_MAX], vec![100]]);
}

#[test]
fn keeps_packets_in_order_while_the_send_buffer_is_full() {
    let mut sender = sender(1);
    // A connection transmits until there is no capacity.
    sender.queue(|queue| {
        let mut push = |len| queue.push((to(1), Ecn::Ect0, vec![7; len])).map(|outcome| outcome.len);
        assert!(matches!((push(100), push(200)), (Ok(100), Ok(200))));
        assert!(matches!(push(1300), Err(tx::Error::AtCapacity)), "the second has found no room");
    });
    assert_eq!((taken(&sender), sender.capacity()), (vec![vec![100]], 0));
    assert!(poll(&mut sender).is_pending() && sender.sink.is_waited_for);
    sender.queue(|queue| assert!(!queue.has_capacity(), "nothing overtakes"));
    assert!(poll(&mut sender).is_pending() && sender.sink.is_waited_for);
    sender.sink.room = usize::MAX;
    assert!(poll(&mut sender).is_ready() && !sender.sink.is_waited_for);
    assert!(sender.has_capacity());
    push(&mut sender, &[(1, Ecn::Ect0, 300)]);
    assert_eq!(taken(&sender), [vec![100], vec![200], vec![300]]);
}

#[test]
fn refused_batch_blocks_no_others_while_the_runtime_is_blocked() {
    let mut sender = sender(0);
    push(&mut sender, &[(1, Ecn::Ect0, 100)]);
    assert!(!sender.has_capacity());
    assert!(sender.renew());
    sender.sink.room = usize::MAX;
    push(&mut sender, &[(2, Ecn::Ect0, 200)]);
    assert_eq!(taken(&sender), [vec![200]]);
}

#[test]
fn sends_single_packets_after_a_batch_is_rejected() {
    let mut sender = sender(usize::MAX);
    sender.sink.takes_single_packets_only = true;
    push(&mut sender, &[500, 500, 400].map(|len| (1, Ecn::Ect0, len)));
    push(&mut sender, &[600, 600].map(|len| (1, Ecn::Ect0, len)));
    assert_eq!(taken(&sender)[1..], [vec![500], vec![500], vec![400], vec![600], vec![600]]);
}

#[test]
fn unreachable_peer_does_not_disable_batching() {
    let mut sender = sender(usize::MAX);
    sender.sink.unreachable = Some(2);
    push(&mut sender, &[500, 500].map(|len| (2, Ecn::Ect0, len)));
    push(&mut sender, &[600, 600].map(|len| (1, Ecn::Ect0, len)));
    assert_eq!(taken(&sender), [vec![600, 600]]);
}

#[test]
fn yields_after_max_batches() {
    let mut sender = sender(usize::MAX);
    let packets: Vec<_> = (0..SENDS_MAX).map(|port| (port as u16 + 1, Ecn::Ect0, 50)).collect();
    sender.queue(|queue| {
        for &(port, ecn, len) in &packets {
            assert!(queue.push((to(port), ecn, vec![7; len])).is_ok());
        }
        queue.flush();
        assert!(!queue.has_capacity());
        assert!(matches!(queue.push((to(1), Ecn::Ect0, vec![7; 1250])), Err(tx::Error::AtCapacity)));
        // A stateless reset is dropped, because s2n-quic would queue any number of them.
        assert!(queue.push((to(1), Ecn::Ect0, vec![7; 50])).is_ok(), "it is dropped");
    });
    assert_eq!(taken(&sender).len(), SENDS_MAX);
    assert!(poll(&mut sender).is_pending(), "once");
    assert!(poll(&mut sender).is_ready());
    assert!(sender.has_capacity());
}

#[test]
fn replies_to_new_clients_may_exceed_the_batch_limit() {
    let mut sender = sender(SENDS_MAX + 2);
    let refusal = || vec![0xC0; 87];
    sender.queue(|queue| {
        for port in 0..SENDS_MAX + 4 {
            assert!(queue.push((to(port as u16 + 1), Ecn::NotEct, refusal())).is_ok());
        }
    });
    assert_eq!(taken(&sender).len(), SENDS_MAX + 2, "until the send buffer is full");
    assert_eq!(sender.unsent.len(), 1, "no more than one is kept");
}
