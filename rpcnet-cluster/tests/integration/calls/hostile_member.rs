//! Tests of calls while a hostile cluster member sends forged gossip.

use std::net::{SocketAddr, UdpSocket};

use super::workers::{WorkServer, Worker, client_config, connected};
use crate::common::{id, keyless, start, until, within};
use rpcnet::{Server, ServerConfig};
use rpcnet_cluster::{
    __internal::membership::{
        __wire::{Claim, Message, PacketWriter, Section, Status},
        Identity, Membership, NodeSecrets, Record, Settings, Time,
        datagram::Authenticator,
    },
    ClusterClient, MemberState, ServerBuilderExt, Tags,
};

/// Returns a forged record, which has the name of an existing node but another key.
fn forged_record(name: &str, addr: SocketAddr, generation: u64) -> Record {
    let secrets = NodeSecrets::new([66; 32]);
    let (gossip_address, rpc_address, tags) = (addr, addr, Tags::default());
    let identity = Identity { id: id(name), gossip_address, rpc_address, generation, tags, secrets };
    let node = Membership::new(Settings::default(), identity, 0, Time::ZERO).expect("the defaults are valid");
    Record::clone(node.local())
}

/// Sends the node `name` a forged claim that an earlier process of this node, with the given generation, has failed.
/// The node then takes a later generation. `to` is the node's gossip address.
fn claim_a_former_process(name: &str, to: SocketAddr, generation: u64) {
    let socket = UdpSocket::bind("127.0.0.1:0").expect("a free port");
    let record = forged_record(name, socket.local_addr().expect("it is bound"), generation);
    let status = Status { generation, incarnation: 0, state: MemberState::Failed };
    let mut claim = Claim::bare(id(name).to_hash(), status, 1);
    claim.record = Some(record);
    let mut packet = PacketWriter::new(id("hostile").to_hash(), 1, Message::Gossip, 1000);
    assert!(packet.add(&Section::Claim(claim)), "it fits");
    let mut datagram = Vec::new();
    Authenticator::loopback_only().seal(Time::ZERO, to, &packet.finish(), &mut datagram).expect("it fits");
    socket.send_to(&datagram, to).expect("there is room");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_survive_a_forged_restart_of_their_worker() {
    let director = start(keyless("director")).await;
    let worker = Worker::new("one");
    let config = keyless("one").with_tag("role", "worker").with_gossip_port(0).build().expect("valid");
    let server = Server::builder(ServerConfig::development().build().expect("valid"));
    let server = server.service(WorkServer::new(worker.clone())).enable_cluster(config).start().await.expect("free");
    within("the node to join", server.cluster().join([director.to_seed()])).await.expect("the director runs");
    let cluster = ClusterClient::new(director.clone(), client_config());
    let client = connected(&cluster, "role=worker", 1).await;
    let call = tokio::spawn(client.wait_once());
    until("the call to arrive", || worker.begun() == 1).await;

    let generation = director.view().known_node(&id("one")).expect("it is a member").generation;
    claim_a_former_process("one", server.cluster().gossip_addr(), generation);
    let is_later =
        |view: &rpcnet_cluster::View| view.known_node(&id("one")).is_some_and(|node| node.generation > generation);
    within("the later generation", director.wait_until(is_later)).await.expect("the node runs");
    // Once the client has received this tag, it has also received the later generation.
    server.cluster().set_tag("after", "attack").expect("a valid tag");
    until("the tag", || cluster.all_workers().iter().any(|worker| worker.tags().get("after").is_some())).await;
    worker.release(1);
    assert_eq!(within("a response", call).await.expect("no panic").expect("the call completes"), "one");
}
