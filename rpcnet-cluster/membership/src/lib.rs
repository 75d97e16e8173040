//! Cluster membership and failure detection as a state machine without IO.
//!
//! The protocol is SWIM (Das et al. 2002) with the extensions of Lifeguard (Dadgar et al. 2018) and phi accrual failure
//! detection (Hayashibara et al. 2004). `docs/GOSSIP.md` in the repository specifies it.
//!
//! This crate uses no sockets, clocks or async runtime. `rpcnet-cluster` runs it on tokio, and most programs should use
//! that. Use this crate for another runtime or transport, or to simulate clusters: a thousand nodes run in one process,
//! and equal seeds and inputs give equal runs.
//!
//! # Driving a node
//!
//! A driver owns a socket and a clock. It passes received payloads and the time to a [`Membership`], and executes what
//! the state machine requests. The methods form four groups:
//!
//! - **input**: [`handle_packet`](Membership::handle_packet), [`handle_timeout`](Membership::handle_timeout), and
//!   [`handle_bulk_request`](Membership::handle_bulk_request) and the like;
//! - **commands**: [`join`](Membership::join), [`leave`](Membership::leave), [`set_tag`](Membership::set_tag) and the
//!   like;
//! - **output**, to be polled after each input and command until there is none: [`poll_bulk`](Membership::poll_bulk),
//!   [`poll_transmit`](Membership::poll_transmit) and [`poll_event`](Membership::poll_event), optionally
//!   [`poll_closed_port_check`](Membership::poll_closed_port_check), and then
//!   [`poll_timeout`](Membership::poll_timeout);
//! - **state**: [`other_members`](Membership::other_members), [`other_node`](Membership::other_node),
//!   [`phi`](Membership::phi) and others.
//!
//! An [`Authenticator`](datagram::Authenticator) encrypts payloads, and rejects forged and replayed datagrams. This
//! driver needs only the standard library:
//!
//! ```no_run
//! use std::{error::Error, io::ErrorKind, net::UdpSocket, time::{Duration, Instant, SystemTime}};
//!
//! use rpcnet_membership::{
//!     Event, Identity, Membership, NodeId, NodeSecrets, Settings, Tags, Time,
//!     datagram::{Authenticator, BootId, ClusterKey, Keyring, Opened},
//! };
//!
//! fn run(key: ClusterKey, random: fn() -> [u8; 32]) -> Result<(), Box<dyn Error>> {
//!     let socket = UdpSocket::bind("192.0.2.1:7947")?;
//!     let boot = BootId::from_bytes(*random().first_chunk().ok_or("8 bytes")?);
//!     let mut authenticator = Authenticator::new(Keyring::new(key), boot, &random(), 16_384);
//!     let identity = Identity {
//!         id: NodeId::new("worker-1")?,
//!         gossip_address: socket.local_addr()?,
//!         rpc_address: "192.0.2.1:7946".parse()?,
//!         generation: SystemTime::UNIX_EPOCH.elapsed()?.as_millis() as u64,
//!         tags: Tags::default().with("role", "worker")?,
//!         secrets: NodeSecrets::new(random()),
//!     };
//!     let started = Instant::now();
//!     let now = || Time::from_elapsed(started.elapsed());
//!     let mut node = Membership::new(Settings::default(), identity, 7, now())?;
//!     node.join(now(), vec!["192.0.2.2:7947".parse()?]);
//!
//!     let (mut buffer, mut datagram) = ([0; 1500], Vec::new());
//!     loop {
//!         while let Some(request) = node.poll_bulk() {
//!             // Without a reliable channel, nodes rely on gossip alone.
//!             node.handle_bulk_failure(now(), request.id);
//!         }
//!         while let Some(transmit) = node.poll_transmit() {
//!             authenticator.seal(now(), transmit.to, &transmit.plaintext, &mut datagram)?;
//!             socket.send_to(&datagram, transmit.to)?;
//!         }
//!         while let Some(event) = node.poll_event() {
//!             println!("{event:?}, {} members", node.member_count());
//!             if event == Event::LeaveCompleted {
//!                 return Ok(());
//!             }
//!         }
//!         let wait = node.poll_timeout().map_or(Duration::MAX, |due| due.since(now()));
//!         socket.set_read_timeout(Some(wait.max(Duration::from_millis(1))))?;
//!         match socket.recv_from(&mut buffer) {
//!             Ok((length, from)) => match authenticator.open(now(), from, &mut buffer[..length]) {
//!                 Opened::Payload(payload) => node.handle_packet(now(), from, payload),
//!                 Opened::Send(to, reply) => drop(socket.send_to(&reply, to)?),
//!                 Opened::Nothing => {}
//!             },
//!             Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {}
//!             Err(error) => return Err(error.into()),
//!         }
//!         node.handle_timeout(now());
//!     }
//! }
//! ```
//!
//! # Modules
//!
//! - `probing`: a probe sends four pings, and asks three helpers to ping the node, too. `monitors` selects four nodes
//!   that this node probes every second, so that `phi` can measure intervals. One random node per second is probed as
//!   well.
//! - `accusing`: a suspected node is told about the suspicion, and refutes the suspicion by raising its incarnation.
//!   Its monitors and a few random nodes probe it, too. Each confirmation shortens the timeout of the suspicion.
//!   Before a node declares the suspect failed, it pings the suspect again, in case it has missed the refutation.
//! - `health`: a node whose probes all fail suspects itself, and increases its timeouts. A stalled node suspects no
//!   others.
//! - `signing`: a node signs its record, its refutations and its departure. Other nodes reject unsigned ones. An
//!   optional identity key reserves the node's name while it restarts.
//! - `newcomers`: a node is admitted to a view after it has answered at its address. Before that, it is not probed, and
//!   other nodes are not told about it.
//! - `namesakes`: if a node introduces itself under the name of a live member, this node first checks whether the
//!   member is still running. So a killed process can restart on another port immediately, and with an identity key
//!   also on another host.
//! - `gossip`: updates are sent to three random nodes, at first within milliseconds and then every 200 ms, and are
//!   added to all other packets that have room for them.
//! - `load`: a node sends its load to each member itself, so that a change needs no new record.
//! - `repair`: each ping and ack has a digest of the sender's view. If the digests differ for more than a few seconds,
//!   two nodes compare their views over the bulk channel.
//! - `partition`: if a fifth of the cluster fails at once, both sides determine the same minority. When they reconnect,
//!   the minority restores the members of the majority, and refutes its own failure.
//!
//! # Limits
//!
//! Memory is bounded by [`Settings::max_members`] and [`Settings::max_departed`], and no host can fill the view alone.
//! The queues of updates, introductions, probes and events are bounded, too. Each received packet causes only a small
//! number of other packets. Input from the network never causes a panic.

#[cfg(any(test, feature = "fuzzing"))]
#[doc(hidden)]
#[path = "fuzzing/mod.rs"]
pub mod __fuzzing;
mod accusing;
mod claims;
mod commands;
pub mod datagram;
mod event;
mod gossip;
mod health;
mod hosts;
mod input;
#[cfg(any(test, feature = "fuzzing"))]
mod invariants;
mod joining;
mod leaving;
mod load;
mod monitors;
mod namesakes;
mod newcomers;
mod node;
mod output;
mod partition;
mod phi;
mod probing;
pub mod random;
mod record;
mod relay;
mod repair;
mod roster;
mod round_trip;
mod rumors;
mod settings;
mod signing;
mod suspicion;
mod tags;
mod time;
mod timeout;
mod timers;
mod view;
#[expect(missing_docs, reason = "exported for simulations only")]
mod wire;

use std::{collections::BTreeMap, sync::Arc};

pub use event::Event;
pub use joining::{MAX_SEEDS, PendingMerge};
pub use node::{MemberState, NodeId, NodeIdError, NodeIdHash};
pub use output::{BulkRequest, Counters, Transmit};
pub use record::{Identity, Record};
pub use settings::{
    ENVELOPE_BYTES, FailureDetector, IPV4_UDP_HEADER_BYTES, MAX_INDIRECT_PROBES, Settings, SettingsError,
};
pub use signing::NodeSecrets;
pub use tags::{TagError, Tags};
pub use time::Time;
pub use view::NodeView;
pub use wire::MAX_BULK_BYTES;

/// The wire format, for simulations that forge packets. Not part of the public API.
#[doc(hidden)]
pub mod __wire {
    pub use crate::{
        node::Status,
        wire::{Claim, Malformed, Message, Packet, PacketWriter, Section},
    };
}

use self::{
    gossip::Gossip,
    health::LocalHealth,
    hosts::Checks,
    joining::Joining,
    leaving::MembershipPhase,
    load::Loads,
    monitors::Monitors,
    namesakes::Namesakes,
    newcomers::Newcomers,
    output::Output,
    partition::Partition,
    probing::{Probe, Rotation},
    random::Random,
    relay::Relay,
    repair::Repair,
    roster::Roster,
    round_trip::RoundTrip,
    signing::{Signature, Signer, status_message},
    suspicion::Suspicion,
    timers::{Timer, Timers},
};

/// The state machine of one node. See the [crate's documentation](crate).
#[derive(Debug)]
pub struct Membership {
    settings: Settings,
    random: Random,
    local: Local,
    roster: Roster,
    newcomers: Newcomers,
    namesakes: Namesakes,
    suspicions: BTreeMap<NodeIdHash, Suspicion>,
    monitors: Monitors,
    probes: BTreeMap<u32, Probe>,
    rotation: Rotation,
    relays: BTreeMap<u32, Relay>,
    health: LocalHealth,
    trips: RoundTrip,
    gossip: Gossip,
    joining: Joining,
    loads: Loads,
    repair: Repair,
    partition: Partition,
    timers: Timers,
    out: Output,
    /// The number of signature checks since `checks_since`, except for those in `forwarded`.
    checks: Checks,
    /// The number of invalid signatures since `checks_since` that senders have forwarded for other nodes.
    forwarded: Checks,
    /// The start of the current second of `checks` and `forwarded`.
    checks_since: Time,
    /// When this node last received a packet.
    last_received: Time,
    /// The time until which no node is declared failed, because this node was delayed and may have unread packets.
    catching_up_until: Time,
}

/// The state of this node itself.
#[derive(Debug)]
struct Local {
    key: NodeIdHash,
    record: Arc<Record>,
    incarnation: u32,
    phase: MembershipPhase,
    signer: Signer,
    /// The signature of the incarnation or of the departure. `None` at incarnation 0, for which the signature of the
    /// record is sufficient.
    proof: Option<Signature>,
    /// The generation that this node started with.
    started: u64,
    /// When this node last refuted a suspicion.
    refuted: Option<Time>,
    /// When this node last raised its local health score because other nodes suspected it.
    troubled: Option<Time>,
    /// When this node last republished its record because another node had a different version.
    published: Option<Time>,
}

impl Local {
    fn new(identity: Identity) -> Self {
        let signer = Signer::new(&identity.secrets);
        let record = Record::new(identity, &signer);
        Self {
            key: record.id.to_hash(),
            started: record.generation,
            record: Arc::new(record),
            incarnation: 0,
            phase: MembershipPhase::Member,
            signer,
            proof: None,
            refuted: None,
            troubled: None,
            published: None,
        }
    }

    /// Signs the current incarnation and phase.
    fn sign_status(&mut self) {
        let has_left = self.phase != MembershipPhase::Member;
        let message = status_message(self.key, self.record.generation, self.incarnation, has_left);
        self.proof = (has_left || self.incarnation > 0).then(|| self.signer.sign(&message));
    }
}

impl Membership {
    /// Creates a node that knows no others until it [joins](Self::join) a cluster, or others join it.
    ///
    /// `seed` seeds the random number generator. Pass random bits in production and a fixed seed in simulations.
    ///
    /// # Errors
    ///
    /// Fails if the settings contradict each other.
    pub fn new(settings: Settings, identity: Identity, seed: u64, now: Time) -> Result<Self, SettingsError> {
        settings.check()?;
        let mut random = Random::new(seed);
        let mut timers = Timers::default();
        for (timer, every) in [
            (Timer::Random, settings.probe_interval),
            (Timer::Reconnect, settings.repair_interval),
            (Timer::Sweep, timeout::SWEEP_EVERY),
        ] {
            timers.set(now + random.up_to(every), timer);
        }
        let mut local = Local::new(identity);
        Ok(Self {
            joining: Joining::new(local.signer.number()),
            local,
            roster: Roster::default(),
            newcomers: Newcomers::default(),
            namesakes: Namesakes::default(),
            suspicions: BTreeMap::new(),
            monitors: Monitors::default(),
            probes: BTreeMap::new(),
            rotation: Rotation::default(),
            relays: BTreeMap::new(),
            health: LocalHealth::new(settings.max_health_penalty),
            trips: RoundTrip::default(),
            gossip: Gossip::default(),
            loads: Loads::default(),
            repair: Repair::default(),
            partition: Partition::default(),
            timers,
            out: Output::default(),
            checks: Checks::default(),
            forwarded: Checks::default(),
            checks_since: now,
            last_received: now,
            catching_up_until: now,
            settings,
            random,
        })
    }
}

#[cfg(test)]
mod tests;
