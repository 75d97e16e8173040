//! Implements [`Protocol`] with the state machine of rpcnet-membership.

use std::{collections::BTreeMap, sync::Arc};

use super::{Known, Observation, Outgoing, Protocol, Start, address_of, index_of};
use rpcnet_membership::{
    ENVELOPE_BYTES, Event, IPV4_UDP_HEADER_BYTES, Identity, Membership, NodeId, NodeSecrets, Record, Settings, Tags,
    Time,
};

/// A node that runs rpcnet-membership.
#[derive(Debug)]
pub struct Core(pub Membership);

/// The configuration that all nodes share.
#[derive(Clone, Debug, Default)]
pub struct CoreConfig {
    /// The settings of all nodes.
    pub settings: Settings,
    /// The initial tags of all nodes.
    pub tags: Tags,
    /// The initial records of the nodes that know each other from the start. The records are shared, because copies for
    /// ten thousand nodes would not fit into memory.
    pub records: Vec<Arc<Record>>,
    /// Maps the index of a node to the index of the node whose name it uses. This simulates a process that was
    /// restarted at another address.
    pub renamed: BTreeMap<usize, usize>,
    /// Whether each node has an identity key, which stays the same after a restart.
    pub identity_keys: bool,
}

impl CoreConfig {
    /// Creates a configuration with the initial records of the first `nodes` nodes.
    pub fn new(settings: Settings, tags: Tags, nodes: usize) -> Self {
        let config = Self { settings, tags, ..Self::default() };
        config.with_records(nodes)
    }

    /// Gives each node an identity key.
    #[must_use]
    pub fn with_identity_keys(self) -> Self {
        let nodes = self.records.len();
        Self { identity_keys: true, ..self }.with_records(nodes)
    }

    fn with_records(mut self, nodes: usize) -> Self {
        self.records = (0..nodes).map(|index| Arc::clone(self.new_node(index, FIRST, 0, Time::ZERO).local())).collect();
        self
    }

    fn new_node(&self, index: usize, generation: u64, seed: u64, now: Time) -> Membership {
        let generation = FIRST.max(generation);
        let name = self.renamed.get(&index).copied().unwrap_or(index);
        let mut secrets = secrets(index, generation);
        if self.identity_keys {
            let mut identity_key = [1; 32];
            identity_key[..8].copy_from_slice(&(name as u64).to_be_bytes());
            secrets = secrets.with_identity_key(identity_key);
        }
        let identity = Identity {
            id: node_id(name),
            gossip_address: address_of(index),
            rpc_address: address_of(index),
            generation,
            tags: self.tags.clone(),
            secrets,
        };
        Membership::new(self.settings.clone(), identity, seed, now).expect("the settings are valid")
    }
}

/// The generation of each node when it first starts.
const FIRST: u64 = 1_790_000_000_000;

/// Returns the secrets of a node for a given generation.
fn secrets(index: usize, generation: u64) -> NodeSecrets {
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&(index as u64).to_be_bytes());
    bytes[8..16].copy_from_slice(&generation.to_be_bytes());
    NodeSecrets::new(bytes)
}

/// Returns the signed record of a node.
pub(crate) fn sign(identity: Identity) -> Record {
    let node = Membership::new(Settings::default(), identity, 0, Time::ZERO).expect("the default settings are valid");
    Record::clone(node.local())
}

/// Returns the name of a node.
pub fn node_id(index: usize) -> NodeId {
    NodeId::new(&format!("node-{index:05}")).expect("short enough")
}

fn index_in(id: &NodeId) -> usize {
    id.as_str().trim_start_matches("node-").parse().unwrap_or(usize::MAX)
}

impl Protocol for Core {
    type Config = CoreConfig;

    const OVERHEAD_BYTES: usize = IPV4_UDP_HEADER_BYTES + ENVELOPE_BYTES;

    fn spawn(config: &CoreConfig, start: &Start<'_>) -> Self {
        let mut membership = config.new_node(start.index, FIRST + start.generation, start.seed, start.now);
        match start.known {
            Known::Below(count) => membership.restore(start.now, config.records.iter().take(count).cloned()),
            Known::Seeds([]) => {}
            Known::Seeds(seeds) => membership.join(start.now, seeds.iter().map(|seed| address_of(*seed)).collect()),
        }
        Self(membership)
    }

    fn handle_packet(&mut self, now: Time, from: usize, payload: &[u8]) {
        self.0.handle_packet(now, address_of(from), payload);
    }

    fn handle_timeout(&mut self, now: Time) {
        self.0.handle_timeout(now);
    }

    fn poll_timeout(&self) -> Option<Time> {
        self.0.poll_timeout()
    }

    fn poll_outgoing(&mut self) -> Option<Outgoing> {
        if let Some(transmit) = self.0.poll_transmit() {
            return Some(Outgoing::Packet { to: index_of(transmit.to), payload: transmit.plaintext });
        }
        if let Some(bulk) = self.0.poll_bulk() {
            return Some(Outgoing::Bulk { to: index_of(bulk.to.gossip_address), id: bulk.id, payload: bulk.payload });
        }
        self.0.poll_closed_port_check().map(|address| Outgoing::PortCheck { to: index_of(address) })
    }

    fn handle_port_unreachable(&mut self, now: Time, from: usize) {
        self.0.handle_port_unreachable(now, address_of(from));
    }

    fn poll_observation(&mut self) -> Option<Observation> {
        let index = |record: Arc<Record>| index_in(&record.id);
        Some(match self.0.poll_event()? {
            Event::NodeJoined(record) => Observation::Joined(index(record)),
            Event::NodeLeft(record) => Observation::Left(index(record)),
            Event::NodeFailed(record) => Observation::Failed(index(record)),
            Event::NodeUpdated(record) => Observation::Updated(index(record)),
            Event::NodeSuspect { node, .. } => Observation::Suspected(index(node)),
            Event::NodeRecovered(record) => Observation::Recovered(index(record)),
            Event::PartitionDetected { minority, majority } => Observation::Parted {
                minority: minority.iter().map(index_in).collect(),
                majority: majority.iter().map(index_in).collect(),
            },
            Event::PartitionHealed => Observation::Healed,
            Event::Joined => Observation::Welcomed,
            Event::LeaveCompleted => Observation::Gone,
            Event::GenerationChanged(generation) => Observation::Regenerated(generation),
            Event::NameTaken { .. } => Observation::Displaced,
            Event::AddressMismatch { .. } | Event::NameContested { .. } => return self.poll_observation(),
            Event::Lagged => Observation::Resync,
        })
    }

    fn handle_bulk_request(&mut self, now: Time, payload: &[u8]) -> Option<Vec<u8>> {
        self.0.handle_bulk_request(now, payload)
    }

    fn handle_bulk_answer(&mut self, now: Time, id: u64, answer: Option<&[u8]>) {
        match answer {
            Some(answer) => self.0.handle_bulk_response(now, id, answer),
            None => self.0.handle_bulk_failure(now, id),
        }
    }

    fn members(&self) -> Vec<usize> {
        self.0.other_members().map(|member| index_in(&member.record.id)).collect()
    }

    fn publish(&mut self, now: Time, value: &str) {
        // Ignores the error: if the value does not fit, the scenario fails because no node receives it.
        let _ = self.0.set_tag(now, "published", value);
    }

    fn leave(&mut self, now: Time) {
        self.0.leave(now);
    }
}
