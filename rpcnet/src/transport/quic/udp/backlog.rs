//! Lets the senders of packets take turns while more packets arrive than the endpoint can process.
//!
//! All clients share a socket, which returns packets in the order of their arrival. A single client could fill the
//! socket's receive buffer, and the packets of all others would then wait for up to 100 ms, or be lost. So an
//! overloaded endpoint moves all packets to queues by their sender, and processes one packet of each queue in turn. If
//! a packet took long, its queue misses some turns ("deficit round robin", Shreedhar and Varghese 1995).
//!
//! The number of queues is fixed, and a secret hash of the sender's address selects one ("stochastic fairness
//! queueing", McKenney 1990). With a queue for each address, someone who forges many source addresses would get nearly
//! all turns.

use std::{
    collections::VecDeque,
    hash::{BuildHasher, RandomState},
    net::SocketAddr,
    time::{Duration, Instant},
};

use s2n_quic_core::{inet::datagram::Header, path::Tuple};

use crate::transport::quic::{RECEIVE_BUFFER_BYTES, network};

/// Packets that wait until the endpoint processes them.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    /// The queues, selected by a hash of the sender's address. Empty until the first packet arrives.
    queues: Vec<Queue>,
    /// The indices of the queues that take turns, starting with the next one.
    turns: VecDeque<usize>,
    /// The total size of the packets in all queues.
    bytes: usize,
    hasher: RandomState,
}

#[derive(Debug, Default)]
struct Queue {
    packets: VecDeque<(Header<Tuple>, Box<[u8]>)>,
    bytes: usize,
    /// The time that the queue has used and not yet paid for with missed turns.
    debt: Duration,
    /// Whether the queue is in [`Backlog::turns`].
    takes_turns: bool,
}

impl Backlog {
    pub(super) fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    /// Adds a packet. Discards it if its queue uses more than its share of the memory.
    pub(super) fn push(&mut self, header: Header<Tuple>, packet: &[u8]) {
        let index = self.index_of(SocketAddr::from(*header.path.remote_address));
        self.queues.resize_with(QUEUES, Queue::default);
        let queue = &mut self.queues[index];
        let bytes = packet.len() + OVERHEAD_BYTES;
        if queue.bytes + bytes > SHARES_PER_QUEUE * BYTES_MAX.saturating_sub(self.bytes) {
            return;
        }
        queue.packets.push_back((header, packet.into()));
        queue.bytes += bytes;
        self.bytes += bytes;
        if !queue.takes_turns {
            queue.takes_turns = true;
            self.turns.push_back(index);
        }
    }

    /// Returns the index of the queue for packets from `addr`. IPv6 addresses with the same /64 prefix share a queue.
    pub(super) fn index_of(&self, addr: SocketAddr) -> usize {
        self.hasher.hash_one(network(addr.ip())) as usize % QUEUES
    }

    /// Removes packets and calls `on_packet` for each of them, for a limited time.
    pub(super) fn process(&mut self, mut on_packet: impl FnMut(Header<Tuple>, &mut [u8])) {
        let end = Instant::now() + PROCESSING_TIME_MAX;
        while let Some((index, header, mut packet)) = self.pop() {
            let start = Instant::now();
            on_packet(header, &mut packet);
            let now = Instant::now();
            self.queues[index].debt = (now - start).min(DEBT_MAX);
            if now > end {
                break;
            }
        }
    }

    /// Removes the first packet of the next queue, and returns it with the index of the queue. Skips queues that have a
    /// [debt](Queue::debt).
    fn pop(&mut self) -> Option<(usize, Header<Tuple>, Box<[u8]>)> {
        while !self.is_empty() {
            let index = self.turns.pop_front()?;
            let queue = &mut self.queues[index];
            queue.debt = queue.debt.saturating_sub(TURN);
            if !queue.debt.is_zero() {
                self.turns.push_back(index);
                continue;
            }
            let Some((header, packet)) = queue.packets.pop_front() else {
                queue.takes_turns = false;
                continue;
            };
            self.turns.push_back(index);
            let bytes = packet.len() + OVERHEAD_BYTES;
            queue.bytes -= bytes;
            self.bytes -= bytes;
            if queue.packets.capacity() > KEPT_PACKETS.max(4 * queue.packets.len()) {
                queue.packets.shrink_to(2 * queue.packets.len());
            }
            return Some((index, header, packet));
        }
        None
    }
}

/// The number of queues. While an attacker forges many addresses, each client still gets one in 256 turns. On the other
/// hand, one in 256 clients shares its queue with an attacker who uses a single address.
const QUEUES: usize = 256;

/// The maximum total size of the waiting packets in bytes. It equals the size of the socket's receive buffer, because
/// Linux doubles the requested size.
const BYTES_MAX: usize = 2 * RECEIVE_BUFFER_BYTES;

/// The number of packets for which each queue keeps memory after a burst.
const KEPT_PACKETS: usize = 64;

/// The maximum total size of the packets in one queue, as a multiple of the free space. So a single sender can use
/// 16/17 of [`BYTES_MAX`]. Less would limit the throughput of uploads.
const SHARES_PER_QUEUE: usize = 16;

/// The overhead in bytes that is added to the size of each packet, as in the socket's receive buffer.
const OVERHEAD_BYTES: usize = 768;

/// The maximum time for processing packets before other tasks run. Packets that open streams wake tasks, and these
/// tasks take several times as long as processing the packets. With a maximum of 500 us, other clients waited for 25 ms
/// (`benches/attacks`, `many-lanes`).
const PROCESSING_TIME_MAX: Duration = Duration::from_micros(100);

/// How much each turn reduces a queue's [debt](Queue::debt). Most packets take less time than this, but one that opens
/// hundreds of streams takes milliseconds.
const TURN: Duration = Duration::from_micros(20);

/// The maximum debt. Longer times usually mean that the system has paused the thread, which is not the sender's fault.
const DEBT_MAX: Duration = Duration::from_millis(5);

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use s2n_quic_core::inet::SocketAddress;

    use super::*;

    fn addr(host: u8) -> SocketAddr {
        SocketAddr::from(([192, 0, 2, host], 1))
    }

    fn push(backlog: &mut Backlog, from: SocketAddr, packet: &[u8]) {
        let [remote, local] = [from, addr(0)].map(SocketAddress::from);
        let path = Tuple { remote_address: remote.into(), local_address: local.into() };
        backlog.push(Header { path, ecn: Default::default() }, packet);
    }

    /// Returns addresses whose packets go to different queues.
    fn senders(backlog: &Backlog) -> [SocketAddr; 3] {
        let mut senders: Vec<_> = (1..=255).map(addr).collect();
        let mut used = BTreeSet::new();
        senders.retain(|&sender| used.insert(backlog.index_of(sender)));
        [senders[0], senders[1], senders[2]]
    }

    #[test]
    fn senders_take_turns() {
        let mut backlog = Backlog::default();
        let [one, two, three] = senders(&backlog);
        for (sender, packet) in [(one, 1), (one, 2), (one, 3), (two, 4), (three, 5), (three, 6)] {
            push(&mut backlog, sender, &[packet]);
        }
        let order = std::iter::from_fn(|| backlog.pop()).map(|(_, _, packet)| packet[0]);
        assert_eq!(order.collect::<Vec<_>>(), [1, 4, 5, 2, 6, 3]);
        assert!(backlog.is_empty());
    }

    #[test]
    fn sender_whose_packets_take_long_to_process_misses_turns() {
        let mut backlog = Backlog::default();
        let [slow, fast, _] = senders(&backlog);
        (0..5).for_each(|_| push(&mut backlog, slow, &[1]));
        (0..20).for_each(|_| push(&mut backlog, fast, &[2]));
        let order = std::iter::from_fn(|| {
            let (index, _, packet) = backlog.pop()?;
            backlog.queues[index].debt = if packet[0] == 1 { 5 * TURN } else { TURN };
            Some(packet[0])
        });
        assert_eq!(order.take(12).collect::<Vec<_>>(), [1, 2, 2, 2, 2, 2, 1, 2, 2, 2, 2, 2]);
    }

    #[test]
    fn busy_senders_leave_room_for_others() {
        let mut backlog = Backlog::default();
        for sender in senders(&backlog) {
            (0..10_000).for_each(|_| push(&mut backlog, sender, &[0; 1000]));
            assert!(backlog.queues[backlog.index_of(sender)].bytes > 0);
        }
        assert!(backlog.bytes > BYTES_MAX / 10 * 9 && backlog.bytes < BYTES_MAX);
    }

    #[test]
    fn queues_free_their_memory_after_a_burst() {
        let mut backlog = Backlog::default();
        let [sender, ..] = senders(&backlog);
        (0..10_000).for_each(|_| push(&mut backlog, sender, &[0]));
        while backlog.pop().is_some() {}
        assert!(backlog.queues[backlog.index_of(sender)].packets.capacity() <= KEPT_PACKETS);
    }

    #[test]
    fn forged_addresses_do_not_displace_a_client() {
        let mut backlog = Backlog::default();
        let mut served = 0;
        for round in 0..2000_u32 {
            push(&mut backlog, addr(1), &[1]);
            // The addresses ascend, so that each of them is new.
            (0..20).for_each(|number| push(&mut backlog, ((20 * round + number).to_be_bytes(), 1).into(), &[0]));
            let processed = (0..10).filter_map(|_| backlog.pop());
            served += processed.filter(|(_, _, packet)| packet[0] == 1).count();
        }
        assert!(served > 10 * 2000 / QUEUES / 2, "{served}");
    }
}
