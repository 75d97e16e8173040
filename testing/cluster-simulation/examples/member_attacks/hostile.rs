//! The hostile member. It has the cluster key, and sends forged gossip every 50 ms.

use std::{
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use rpcnet::{Server, ServerConfig};
use rpcnet_cluster::{
    ClusterKey, ClusterMembership, ClusterServer, Keyring, MemberState, Node, NodeId, ServerBuilderExt, Tags,
};
use rpcnet_membership::{
    __wire::{Claim, Message, PacketWriter, Section, Status},
    Identity, Membership, NodeSecrets, Record, Settings, Time,
    datagram::{Authenticator, BootId, Opened},
};
use tokio::{net::UdpSocket, time::interval};

use crate::{
    Attack, NODES, Network, Outcome, WORKERS, exit_with_parent,
    worker::{WorkServer, Worker, name},
};

/// The hostile member's response to calls that were meant for other nodes.
pub(crate) const HIJACKED: &str = "hijacked";

/// The name of the hostile member.
pub(crate) const NAME: &str = "hostile";

pub(crate) async fn run(network: Network, attack: Attack) -> Outcome<()> {
    exit_with_parent();
    let config = network.member(NAME)?.with_server_addr((network.ip(HOST), 0)).build()?;
    let cluster = ClusterMembership::new(config).await?;
    cluster.wait_until(|view| view.member_count() == NODES).await?;
    let _servers = if attack == Attack::Names { take_names(network).await? } else { Vec::new() };
    // This server responds to calls that were meant for other nodes.
    let config = ServerConfig::development().with_bind_addr((network.ip(HOST), 0)).build()?;
    let worker = WorkServer::new(Worker(HIJACKED.to_owned()));
    let server = Server::builder(config).service(worker).start().await?;
    let mut forger = Forger::new(network, Arc::clone(cluster.view().local()), server.local_addr()).await?;
    let mut steps = interval(Duration::from_millis(50));
    loop {
        steps.tick().await;
        let view = cluster.view();
        let victims: Vec<_> = view.known_nodes().iter().filter(|node| node.id.as_str() != NAME).cloned().collect();
        let payloads = forger.payloads(attack, &victims)?;
        for victim in victims.iter().filter(|victim| victim.is_member()) {
            for payload in &payloads {
                forger.send(victim.gossip_address, payload);
            }
        }
        forger.receive();
    }
}

/// Starts one node for each worker, with the same name as the worker. Each of these nodes keeps trying to join, and is
/// refused as long as the worker runs.
async fn take_names(network: Network) -> Outcome<Vec<ClusterServer>> {
    let mut servers = Vec::new();
    for number in 1..=WORKERS {
        let config = network.member(&name(number))?.with_tag("role", "worker").with_gossip_port(0).build()?;
        let server = ServerConfig::development().with_bind_addr((network.ip(HOST), 0)).build()?;
        let server = Server::builder(server).service(WorkServer::new(Worker(HIJACKED.to_owned())));
        servers.push(server.enable_cluster(config).start().await?);
    }
    Ok(servers)
}

/// Forges gossip, and sends it from a socket of its own.
struct Forger {
    /// The hostile member. Receivers drop packets in its name that have an earlier generation.
    own: Arc<Node>,
    socket: UdpSocket,
    authenticator: Authenticator,
    started: Instant,
    gossip_address: SocketAddr,
    rpc_address: SocketAddr,
    invented: u32,
}

impl Forger {
    async fn new(network: Network, own: Arc<Node>, rpc_address: SocketAddr) -> Outcome<Self> {
        let socket = UdpSocket::bind((network.ip(HOST), 0)).await?;
        let ring = Keyring::new(ClusterKey::from_bytes([7; 32]));
        let authenticator = Authenticator::new(ring, BootId::from_bytes([66; 8]), &[66; 32], 1000);
        let gossip_address = socket.local_addr()?;
        Ok(Self { own, socket, authenticator, started: Instant::now(), gossip_address, rpc_address, invented: 0 })
    }

    fn send(&mut self, to: SocketAddr, payload: &[u8]) {
        let (now, mut datagram) = (Time::from_elapsed(self.started.elapsed()), Vec::new());
        if self.authenticator.seal(now, to, payload, &mut datagram).is_ok() {
            // Ignores errors. A packet is lost if the socket buffer is full, but more packets follow every 50 ms.
            let _ = self.socket.try_send_to(&datagram, to);
        }
    }

    /// Answers the challenges of other nodes. Without an answer, they would drop all packets of the forger.
    fn receive(&mut self) {
        let mut buffer = [0; 1500];
        while let Ok((bytes, from)) = self.socket.try_recv_from(&mut buffer) {
            let now = Time::from_elapsed(self.started.elapsed());
            if let Opened::Send(to, datagram) = self.authenticator.open(now, from, &mut buffer[..bytes]) {
                let _ = self.socket.try_send_to(&datagram, to);
            }
        }
    }

    /// Returns the payloads to send to each victim.
    fn payloads(&mut self, attack: Attack, victims: &[Arc<Node>]) -> Outcome<Vec<Vec<u8>>> {
        let (mut claims, mut payloads) = (Vec::new(), Vec::new());
        if self.started.elapsed() < SIGNAL_FOR {
            // This shows the client that nodes process the forged packets, instead of dropping them unread.
            let status = Status { generation: self.own.generation, incarnation: 1 << 20, state: MemberState::Failed };
            claims.push(bare(&self.own, status));
        }
        match attack {
            Attack::None | Attack::Names => {}
            Attack::Departures | Attack::Failures => {
                let state = if attack == Attack::Failures { MemberState::Failed } else { MemberState::Left };
                claims.extend(victims.iter().flat_map(|victim| {
                    let status = |incarnation| Status { generation: victim.generation, incarnation, state };
                    [0, 1 << 20].map(|incarnation| bare(victim, status(incarnation)))
                }));
            }
            Attack::Addresses => {
                for victim in victims {
                    let mut changed = Record::clone(victim);
                    (changed.rpc_address, changed.version) = (self.rpc_address, victim.version + 1);
                    let there = self.record(&victim.id, victim.gossip_address, victim.generation + 1)?;
                    let here = self.record(&victim.id, self.gossip_address, victim.generation + 1)?;
                    claims.extend([changed, there].map(alive));
                    payloads.push(packet(&victim.id, here.generation, [alive(here)]));
                }
            }
            Attack::Generations => {
                for (victim, years) in victims.iter().flat_map(|victim| [34, 35, 100].map(|years| (victim, years))) {
                    let generation = victim.generation + years * 365 * 24 * 3_600_000;
                    let states = [MemberState::Alive, MemberState::Failed, MemberState::Left];
                    claims.extend(states.map(|state| bare(victim, Status { generation, incarnation: 0, state })));
                    claims.push(alive(self.record(&victim.id, victim.gossip_address, generation)?));
                    claims.push(failed(self.record(&victim.id, self.gossip_address, generation)?));
                }
            }
            Attack::Inventions => {
                for _ in 0..18 {
                    let records = (0..5).map(|_| self.invent()).collect::<Outcome<Vec<_>>>()?;
                    payloads.push(packet(&self.own.id, self.own.generation, records.into_iter().map(alive)));
                }
            }
            Attack::Restarts => {
                for victim in victims {
                    claims.push(failed(self.record(&victim.id, self.gossip_address, victim.generation)?));
                }
            }
        }
        // Each claim has a packet of its own, because a receiver uses only one claim about each node from a packet.
        payloads.extend(claims.into_iter().map(|claim| packet(&self.own.id, self.own.generation, [claim])));
        Ok(payloads)
    }

    fn invent(&mut self) -> Outcome<Record> {
        self.invented += 1;
        let [a, b, c, d] = self.invented.to_be_bytes();
        // No process has this address.
        let address = ([127, 1 + a, b, c], 1000 + u16::from(d)).into();
        self.record(&NodeId::new(&format!("invented-{}", self.invented))?, address, 1)
    }

    /// Returns a record that is signed with a key of the hostile member.
    fn record(&self, id: &NodeId, gossip_address: SocketAddr, generation: u64) -> Outcome<Record> {
        let identity = Identity {
            id: id.clone(),
            gossip_address,
            rpc_address: self.rpc_address,
            generation,
            tags: Tags::default().with("role", "worker")?,
            secrets: NodeSecrets::new([66; 32]),
        };
        Ok(Record::clone(Membership::new(Settings::default(), identity, 0, Time::ZERO)?.local()))
    }
}

fn packet(sender: &NodeId, generation: u64, claims: impl IntoIterator<Item = Claim>) -> Vec<u8> {
    let mut writer = PacketWriter::new(sender.to_hash(), generation, Message::Gossip, 1100);
    for claim in claims {
        writer.add(&Section::Claim(claim));
    }
    writer.finish()
}

fn bare(victim: &Node, status: Status) -> Claim {
    Claim::bare(victim.id.to_hash(), status, victim.version)
}

fn alive(record: Record) -> Claim {
    with_state(record, MemberState::Alive)
}

fn failed(record: Record) -> Claim {
    with_state(record, MemberState::Failed)
}

fn with_state(record: Record, state: MemberState) -> Claim {
    let status = Status { generation: record.generation, incarnation: 0, state };
    let mut claim = Claim::bare(record.id.to_hash(), status, record.version);
    claim.record = Some(record);
    claim
}

/// The time at the start of each attack in which the hostile member claims that it has failed itself.
const SIGNAL_FOR: Duration = Duration::from_millis(500);

/// The last part of the hostile member's IP address.
const HOST: u8 = 66;
