//! Simulations with encrypted datagrams.

use std::{collections::VecDeque, time::Duration};

use super::{Core, CoreConfig, Known, Observation, Outgoing, Protocol, Simulation, Start, address_of, index_of};
use rpcnet_membership::{
    IPV4_UDP_HEADER_BYTES, Settings, Tags, Time,
    datagram::{Authenticator, BootId, ClusterKey, Keyring, Opened},
    random::mix,
};

/// A node that encrypts its datagrams.
struct EncryptedNode {
    core: Core,
    authenticator: Authenticator,
    ring: Keyring,
    now: Time,
    challenges: VecDeque<Outgoing>,
}

impl EncryptedNode {
    fn change(&mut self, change: impl FnOnce(&mut Keyring)) {
        change(&mut self.ring);
        self.authenticator.set_keyring(self.ring.clone());
    }
}

impl Protocol for EncryptedNode {
    type Config = CoreConfig;

    const OVERHEAD_BYTES: usize = IPV4_UDP_HEADER_BYTES;

    fn spawn(config: &CoreConfig, start: &Start<'_>) -> Self {
        let ring = Keyring::new(key(1));
        let boot = BootId::from_bytes(mix(start.seed).to_be_bytes());
        let authenticator = Authenticator::new(ring.clone(), boot, &[start.seed as u8; 32], 1000);
        Self { core: Core::spawn(config, start), authenticator, ring, now: start.now, challenges: VecDeque::new() }
    }

    fn handle_packet(&mut self, now: Time, from: usize, payload: &[u8]) {
        self.now = now;
        let mut datagram = payload.to_vec();
        match self.authenticator.open(now, address_of(from), &mut datagram) {
            Opened::Payload(payload) => self.core.handle_packet(now, from, payload),
            Opened::Send(to, payload) => self.challenges.push_back(Outgoing::Packet { to: index_of(to), payload }),
            Opened::Nothing => {}
        }
    }

    fn handle_timeout(&mut self, now: Time) {
        self.now = now;
        self.core.handle_timeout(now);
    }

    fn poll_timeout(&self) -> Option<Time> {
        self.core.poll_timeout()
    }

    fn poll_outgoing(&mut self) -> Option<Outgoing> {
        if let Some(challenge) = self.challenges.pop_front() {
            return Some(challenge);
        }
        match self.core.poll_outgoing()? {
            Outgoing::Packet { to, payload } => {
                let mut datagram = Vec::new();
                self.authenticator.seal(self.now, address_of(to), &payload, &mut datagram).expect("it fits");
                Some(Outgoing::Packet { to, payload: datagram })
            }
            other @ (Outgoing::Bulk { .. } | Outgoing::PortCheck { .. }) => Some(other),
        }
    }

    fn poll_observation(&mut self) -> Option<Observation> {
        self.core.poll_observation()
    }

    fn handle_bulk_request(&mut self, now: Time, payload: &[u8]) -> Option<Vec<u8>> {
        self.core.handle_bulk_request(now, payload)
    }

    fn handle_bulk_answer(&mut self, now: Time, id: u64, answer: Option<&[u8]>) {
        self.core.handle_bulk_answer(now, id, answer);
    }

    fn handle_port_unreachable(&mut self, now: Time, from: usize) {
        self.now = now;
        self.core.handle_port_unreachable(now, from);
    }

    fn members(&self) -> Vec<usize> {
        self.core.members()
    }

    fn publish(&mut self, now: Time, value: &str) {
        self.core.publish(now, value);
    }

    fn leave(&mut self, now: Time) {
        self.core.leave(now);
    }
}

fn key(seed: u8) -> ClusterKey {
    ClusterKey::from_bytes([seed; 32])
}

fn change_everywhere(simulation: &mut Simulation<EncryptedNode>, change: impl Fn(&mut Keyring)) {
    for node in 0..NODES {
        simulation.with(node, |node, _| node.change(&change));
        // Waits before changing the next node, like an operator who changes one node after the other.
        simulation.run_for(Duration::from_millis(300));
    }
}

#[test]
fn key_rotation_at_10_percent_loss_causes_no_failure() {
    let config = CoreConfig::new(Settings::default(), Tags::default(), NODES);
    let mut simulation = Simulation::<EncryptedNode>::with_members(config, NODES, 1);
    simulation.network.link.loss = 0.1;
    simulation.run_for(Duration::from_secs(10));
    simulation.observed.clear();
    change_everywhere(&mut simulation, |ring| assert!(ring.install(key(2)).is_ok()));
    change_everywhere(&mut simulation, |ring| ring.use_key(key(2).id()).expect("it is installed"));
    change_everywhere(&mut simulation, |ring| ring.remove(key(1).id()).expect("it is not in use"));
    simulation.with(3, |node, now| node.publish(now, "with the new key"));
    simulation.run_for(Duration::from_secs(10));
    let updates = simulation.observed.iter().filter(|seen| seen.what == Observation::Updated(3)).count();
    assert_eq!((updates, simulation.observed.len()), (NODES - 1, NODES - 1), "{:?}", simulation.observed);
    assert!(simulation.agrees());
    for node in 0..NODES {
        let counters = simulation.node(node).map(|node| node.authenticator.counters());
        assert!(counters.is_some_and(|counters| counters.unknown_key == 0 && counters.forged == 0), "{counters:?}");
    }
}

#[test]
fn restarted_nodes_are_authenticated_within_a_second() {
    let config = CoreConfig::new(Settings::default(), Tags::default(), NODES);
    let mut simulation = Simulation::<EncryptedNode>::with_members(config, NODES, 2);
    simulation.run_for(Duration::from_secs(10));
    simulation.crash(3);
    simulation.start(3, Known::Seeds(&[0]));
    assert!(simulation.run_until(Duration::from_millis(100), Duration::from_secs(1), |simulation| {
        let sees = |by: usize| simulation.node(by).is_some_and(|node| node.members().contains(&3));
        simulation.agrees() && (0..NODES).filter(|by| *by != 3).all(sees)
    }));
}

const NODES: usize = 20;
