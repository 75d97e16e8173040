//! The event loop of the simulation.

use std::{
    cmp::{Ordering, Reverse},
    collections::{BinaryHeap, VecDeque},
    hash::{Hash, Hasher},
    time::Duration,
};

use super::{Known, Network, Observation, Outgoing, Protocol, Start};
use rpcnet_membership::{
    Time,
    random::{Random, mix},
};

/// A simulated cluster.
#[derive(Debug)]
pub struct Simulation<P: Protocol> {
    config: P::Config,
    now: u64,
    sequence: u64,
    events: BinaryHeap<Reverse<Scheduled>>,
    slots: Vec<Slot<P>>,
    /// The network. May be changed at any time.
    pub network: Network,
    random: Random,
    seed: u64,
    /// The events of all nodes, in order.
    pub observed: Vec<Observed>,
    trace: u64,
    /// The number of delivered datagrams.
    pub delivered: u64,
}

/// An event of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Observed {
    /// The time in microseconds.
    pub at: u64,
    /// The node that emitted the event.
    pub by: usize,
    /// The event.
    pub what: Observation,
}

/// The traffic of a node, including headers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs)]
pub struct Traffic {
    pub sent_bytes: u64,
    pub sent_packets: u64,
    pub received_bytes: u64,
    pub received_packets: u64,
    pub bulk_bytes: u64,
    pub bulk_requests: u64,
}

#[derive(Debug)]
struct Slot<P> {
    node: Option<P>,
    generation: u64,
    started: u64,
    /// The speed of the node's clock relative to the simulation's.
    rate: f64,
    /// The node is paused until this time.
    paused_until: u64,
    inbox: VecDeque<(usize, Vec<u8>)>,
    /// The time of the scheduled wake-up.
    wake: Option<u64>,
    uplink_free: u64,
    traffic: Traffic,
}

#[derive(Debug)]
struct Scheduled {
    at: u64,
    sequence: u64,
    what: Event,
}

#[derive(Debug)]
enum Event {
    Packet { from: usize, to: usize, payload: Vec<u8> },
    Wake { node: usize },
    Resume { node: usize },
    BulkRequest { from: usize, to: usize, run: u64, id: u64, payload: Vec<u8> },
    PortUnreachable { to: usize, from: usize },
    BulkAnswer { to: usize, run: u64, id: u64, payload: Option<Vec<u8>> },
}

impl<P: Protocol> Simulation<P> {
    /// Creates a simulation without nodes.
    pub fn new(config: P::Config, seed: u64) -> Self {
        Self {
            config,
            now: 0,
            sequence: 0,
            events: BinaryHeap::new(),
            slots: Vec::new(),
            network: Network::default(),
            random: Random::new(seed),
            seed,
            observed: Vec::new(),
            trace: seed,
            delivered: 0,
        }
    }

    /// Creates a simulation whose nodes know each other from the start.
    pub fn with_members(config: P::Config, nodes: usize, seed: u64) -> Self {
        let mut simulation = Self::new(config, seed);
        for index in 0..nodes {
            simulation.start(index, Known::Below(nodes));
        }
        simulation
    }

    /// Starts or restarts a node.
    pub fn start(&mut self, index: usize, known: Known<'_>) {
        let generation = self.slots.get(index).map_or(0, |slot| slot.generation + 1000);
        self.start_as(index, generation, known);
    }

    /// Starts a node with the given generation (see [`Start::generation`]).
    pub fn start_as(&mut self, index: usize, generation: u64, known: Known<'_>) {
        while self.slots.len() <= index {
            self.slots.push(Slot {
                node: None,
                generation: 0,
                started: 0,
                rate: 1.0,
                paused_until: 0,
                inbox: VecDeque::new(),
                wake: None,
                uplink_free: 0,
                traffic: Traffic::default(),
            });
        }
        let seed = mix(self.seed ^ mix(index as u64) ^ generation.rotate_left(32));
        let start = Start { index, generation, seed, now: Time::ZERO, known };
        let slot = &mut self.slots[index];
        slot.node = Some(P::spawn(&self.config, &start));
        slot.generation = generation;
        slot.started = self.now;
        slot.paused_until = 0;
        slot.inbox.clear();
        slot.wake = None;
        self.process_output(index);
    }

    /// Crashes a node.
    pub fn crash(&mut self, index: usize) {
        self.slots[index].node = None;
        self.slots[index].inbox.clear();
    }

    /// Pauses a node like SIGSTOP: datagrams are buffered, and timers are late.
    pub fn pause(&mut self, index: usize, duration: Duration) {
        let until = self.now + duration.as_micros() as u64;
        self.slots[index].paused_until = until;
        self.schedule(until, Event::Resume { node: index });
    }

    /// Changes the speed of a node's clock.
    pub fn set_clock_rate(&mut self, index: usize, rate: f64) {
        let local = self.local_time(index);
        let slot = &mut self.slots[index];
        slot.rate = rate;
        slot.started = self.now.saturating_sub((local.as_micros() as f64 / rate) as u64);
        slot.wake = None;
        self.process_output(index);
    }

    /// Calls a function with a node and its local time, and processes the node's output.
    pub fn with<R>(&mut self, index: usize, act: impl FnOnce(&mut P, Time) -> R) -> Option<R> {
        let local = self.local_time(index);
        let result = self.slots[index].node.as_mut().map(|node| act(node, local));
        self.process_output(index);
        result
    }

    /// Returns the node with this index, or `None` if it is not running.
    pub fn node(&self, index: usize) -> Option<&P> {
        self.slots.get(index)?.node.as_ref()
    }

    /// Returns the indices of the running nodes.
    pub fn running(&self) -> impl Iterator<Item = usize> {
        self.slots.iter().enumerate().filter(|(_, slot)| slot.node.is_some()).map(|(index, _)| index)
    }

    /// Returns the traffic of a node since its first start.
    pub fn traffic(&self, index: usize) -> Traffic {
        self.slots[index].traffic
    }

    /// Returns the simulated time in microseconds.
    pub fn now(&self) -> u64 {
        self.now
    }

    /// Returns a hash of all datagrams and events. Identical runs have the same hash.
    pub fn trace(&self) -> u64 {
        self.trace
    }

    /// Returns a random number below `bound`.
    pub fn below(&mut self, bound: usize) -> usize {
        self.random.below(bound)
    }

    /// Returns a random duration up to `longest`.
    pub fn up_to(&mut self, longest: Duration) -> Duration {
        self.random.up_to(longest)
    }

    /// Runs the simulation for `duration`.
    pub fn run_for(&mut self, duration: Duration) {
        let until = self.now + duration.as_micros() as u64;
        while let Some(Reverse(next)) = self.events.peek() {
            if next.at > until {
                break;
            }
            let Some(Reverse(scheduled)) = self.events.pop() else { break };
            self.now = scheduled.at;
            self.handle_event(scheduled.what);
        }
        self.now = until;
    }

    /// Runs the simulation until `holds` returns true, which is checked every `step`. Returns false if this does not
    /// happen within `limit`.
    pub fn run_until(&mut self, step: Duration, limit: Duration, mut holds: impl FnMut(&mut Self) -> bool) -> bool {
        let end = self.now + limit.as_micros() as u64;
        while !holds(self) {
            if self.now >= end {
                return false;
            }
            self.run_for(step);
        }
        true
    }

    /// Returns whether the members of each running node are exactly the other running nodes.
    pub fn agrees(&self) -> bool {
        let running: Vec<usize> = self.running().collect();
        running.iter().all(|index| {
            let Some(node) = self.node(*index) else { return false };
            let mut members = node.members();
            members.push(*index);
            members.sort_unstable();
            members == running
        })
    }

    fn handle_event(&mut self, what: Event) {
        match what {
            Event::Packet { from, to, payload } => self.on_packet(from, to, payload),
            Event::Wake { node } => self.on_wake(node),
            Event::PortUnreachable { to, from } => {
                self.with(to, |node, now| node.handle_port_unreachable(now, from));
            }
            Event::Resume { node } => self.on_resume(node),
            Event::BulkRequest { from, to, run, id, payload } => self.on_bulk_request(from, to, run, id, &payload),
            Event::BulkAnswer { to, run, id, payload } => {
                if self.slots[to].paused_until > self.now {
                    let until = self.slots[to].paused_until;
                    return self.schedule(until, Event::BulkAnswer { to, run, id, payload });
                }
                if self.slots[to].generation == run {
                    self.with(to, |node, now| node.handle_bulk_answer(now, id, payload.as_deref()));
                }
            }
        }
    }

    fn on_packet(&mut self, from: usize, to: usize, payload: Vec<u8>) {
        let Some(slot) = self.slots.get_mut(to) else { return };
        if slot.node.is_none() {
            return;
        }
        if slot.paused_until > self.now {
            if slot.inbox.len() < INBOX_MAX {
                slot.inbox.push_back((from, payload));
            }
            return;
        }
        self.deliver(from, to, &payload);
    }

    fn deliver(&mut self, from: usize, to: usize, payload: &[u8]) {
        self.delivered += 1;
        self.trace = mix(self.trace ^ mix(self.now ^ (from as u64) << 40 ^ (to as u64) << 20) ^ digest(payload));
        let slot = &mut self.slots[to];
        slot.traffic.received_packets += 1;
        slot.traffic.received_bytes += (payload.len() + P::OVERHEAD_BYTES) as u64;
        self.with(to, |node, now| node.handle_packet(now, from, payload));
    }

    fn on_wake(&mut self, index: usize) {
        let slot = &mut self.slots[index];
        if slot.wake != Some(self.now) {
            return;
        }
        slot.wake = None;
        if slot.paused_until <= self.now {
            self.with(index, |node, now| node.handle_timeout(now));
        }
    }

    /// Resumes a paused node. Its timers fire before it reads the buffered datagrams, as in a driver with a separate
    /// timer thread.
    fn on_resume(&mut self, index: usize) {
        if self.slots[index].paused_until > self.now {
            return;
        }
        self.with(index, |node, now| node.handle_timeout(now));
        while let Some((from, payload)) = self.slots[index].inbox.pop_front() {
            self.deliver(from, index, &payload);
        }
    }

    fn on_bulk_request(&mut self, from: usize, to: usize, run: u64, id: u64, payload: &[u8]) {
        let reachable = self.slots[to].node.is_some() && self.network.connects(to, from);
        if self.slots[to].paused_until > self.now || !reachable {
            let at = self.now + BULK_TIMEOUT.as_micros() as u64;
            return self.schedule(at, Event::BulkAnswer { to: from, run, id, payload: None });
        }
        let answer = self.with(to, |node, now| node.handle_bulk_request(now, payload)).flatten();
        let sent_at = self.transfer(to, answer.as_ref().map_or(0, Vec::len));
        let at = sent_at + self.one_way(to, from);
        self.schedule(at, Event::BulkAnswer { to: from, run, id, payload: answer });
    }

    /// Returns the time at which a node will have sent `bytes` bytes over its uplink.
    fn transfer(&mut self, index: usize, bytes: usize) -> u64 {
        let slot = &mut self.slots[index];
        slot.traffic.bulk_bytes += bytes as u64;
        slot.uplink_free = slot.uplink_free.max(self.now) + bytes as u64 * 8 / UPLINK_BITS_PER_MICRO;
        slot.uplink_free
    }

    fn one_way(&mut self, from: usize, to: usize) -> u64 {
        let link = self.network.link(from, to);
        // On a reliable channel, lost packets are sent again after a round trip, which increases the average latency.
        let repeats = 1.0 + 3.0 * link.loss;
        ((link.delay + self.random.up_to(link.jitter)).as_micros() as f64 * repeats) as u64
    }

    /// Processes the output of a node.
    fn process_output(&mut self, index: usize) {
        loop {
            let Some(node) = self.slots[index].node.as_mut() else { return };
            let Some(outgoing) = node.poll_outgoing() else { break };
            match outgoing {
                Outgoing::Packet { to, payload } => self.send(index, to, payload),
                Outgoing::Bulk { to, id, payload } => self.send_bulk(index, to, id, payload),
                Outgoing::PortCheck { to } => self.check_port(index, to),
            }
        }
        while let Some(what) = self.slots[index].node.as_mut().and_then(P::poll_observation) {
            let mut hasher = TraceHasher(self.trace ^ self.now ^ (index as u64) << 40);
            what.hash(&mut hasher);
            self.trace = mix(hasher.finish());
            self.observed.push(Observed { at: self.now, by: index, what });
        }
        self.schedule_wake(index);
    }

    fn send(&mut self, from: usize, to: usize, payload: Vec<u8>) {
        let traffic = &mut self.slots[from].traffic;
        traffic.sent_packets += 1;
        traffic.sent_bytes += (payload.len() + P::OVERHEAD_BYTES) as u64;
        for delay in self.network.send(from, to, self.now, &mut self.random).into_iter().flatten() {
            let payload = payload.clone();
            self.schedule(self.now + delay.as_micros() as u64, Event::Packet { from, to, payload });
        }
    }

    fn send_bulk(&mut self, from: usize, to: usize, id: u64, payload: Vec<u8>) {
        self.slots[from].traffic.bulk_requests += 1;
        let run = self.slots[from].generation;
        let connects = self.network.connects(from, to) && self.network.connects(to, from);
        if !connects || to >= self.slots.len() {
            let at = self.now + BULK_TIMEOUT.as_micros() as u64;
            return self.schedule(at, Event::BulkAnswer { to: from, run, id, payload: None });
        }
        // Connecting takes a round trip, and sending the request takes half of one.
        let ways: u64 = (0..3).map(|_| self.one_way(from, to)).sum();
        let at = self.transfer(from, payload.len()) + ways;
        self.schedule(at, Event::BulkRequest { from, to, run, id, payload });
    }

    /// Reports to node `from` that the port of node `to` is closed, if `to` does not run but its host does.
    fn check_port(&mut self, from: usize, to: usize) {
        let connects = self.network.connects(from, to) && self.network.connects(to, from);
        let is_closed = self.slots.get(to).is_some_and(|slot| slot.node.is_none());
        if connects && is_closed && !self.network.hosts_down.contains(&to) {
            let at = self.now + self.one_way(from, to) + self.one_way(to, from);
            self.schedule(at, Event::PortUnreachable { to: from, from: to });
        }
    }

    /// Schedules a node's next wake-up, unless there is an earlier one.
    fn schedule_wake(&mut self, index: usize) {
        let slot = &self.slots[index];
        let Some(due) = slot.node.as_ref().and_then(P::poll_timeout) else { return };
        let at = if slot.rate == 1.0 {
            slot.started + due.as_micros()
        } else {
            // Rounded up, because the node would otherwise be woken slightly too early.
            slot.started + (due.as_micros() as f64 / slot.rate) as u64 + 2
        };
        let at = at.max(self.now);
        if slot.wake.is_none_or(|wake| wake > at || wake < self.now) {
            self.slots[index].wake = Some(at);
            self.schedule(at, Event::Wake { node: index });
        }
    }

    fn local_time(&self, index: usize) -> Time {
        let slot = &self.slots[index];
        Time::from_micros(((self.now - slot.started) as f64 * slot.rate) as u64)
    }

    fn schedule(&mut self, at: u64, what: Event) {
        self.sequence += 1;
        self.events.push(Reverse(Scheduled { at, sequence: self.sequence, what }));
    }
}

impl PartialEq for Scheduled {
    fn eq(&self, other: &Self) -> bool {
        self.sequence == other.sequence
    }
}

impl Eq for Scheduled {}

impl PartialOrd for Scheduled {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Scheduled {
    fn cmp(&self, other: &Self) -> Ordering {
        (self.at, self.sequence).cmp(&(other.at, other.sequence))
    }
}

/// Hashes a payload, eight bytes at a time. This must be fast, because the trace covers every byte of every datagram.
fn digest(payload: &[u8]) -> u64 {
    payload.chunks(8).fold(payload.len() as u64, |digest, chunk| {
        let mut bytes = [0; 8];
        bytes[..chunk.len()].copy_from_slice(chunk);
        (digest ^ u64::from_le_bytes(bytes)).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29)
    })
}

/// A hash function that stays the same in all versions of Rust, unlike the default of the standard library, so that
/// traces do not change.
struct TraceHasher(u64);

impl Hasher for TraceHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        self.0 = mix(self.0 ^ digest(bytes));
    }
}

/// The maximum number of datagrams that are buffered for a paused node. Corresponds to a socket buffer of 208 KiB.
const INBOX_MAX: usize = 256;

/// The speed of a node's uplink: 1 Gbit/s.
const UPLINK_BITS_PER_MICRO: u64 = 1000;

/// The timeout of requests over the bulk channel, see [`Protocol::handle_bulk_request`].
const BULK_TIMEOUT: Duration = Duration::from_secs(3);
