//! Tests that packets from senders without the cluster key have no effect and are counted, and that a flood of packets
//! does not stop other tasks.

use std::{
    future::poll_fn,
    net::SocketAddr,
    sync::atomic::{AtomicBool, Ordering},
    task::Poll,
    time::{Duration, Instant},
};

use rpcnet_cluster::{ClusterMembership, DatagramCounters, Seed};
use tokio::{net::UdpSocket, time::sleep};

use crate::common::{self, all_alive, config, id, key, keyless, network, start, until, within};

/// Waits until a node's counters satisfy a condition.
async fn counted(node: &ClusterMembership, condition: impl Fn(DatagramCounters) -> bool) {
    until(&format!("the counters of {}", node.local_node_id()), || condition(node.datagram_counters())).await;
}

async fn attacker_socket() -> UdpSocket {
    UdpSocket::bind("127.0.0.1:0").await.expect("a free port")
}

/// Returns the sizes of the responses that have arrived since the last call. Call this after [`counted`]: a node
/// responds to a packet before it counts it, so all responses have arrived by then.
fn answers(socket: &UdpSocket) -> Vec<usize> {
    let mut buffer = [0; 2000];
    std::iter::from_fn(|| socket.try_recv(&mut buffer).ok()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn garbage_gets_no_response_and_is_counted() {
    let (node, stranger) = (start(config("node")).await, attacker_socket().await);
    stranger.connect(node.gossip_addr()).await.expect("a local address");
    for length in 0..600_usize {
        let garbage: Vec<u8> = (0..length).map(|index| (index * 7 + length) as u8 % 0x15).collect();
        stranger.send(&garbage).await.expect("there is room");
        counted(&node, |counters| counters.dropped() == length as u64 + 1).await;
    }
    assert!(answers(&stranger).is_empty());
    assert_eq!(node.node_count(), 1);
}

#[test]
fn node_with_another_key_cannot_join() {
    network::run(async {
        let node = start(config("node")).await;
        let other = start(keyless("other").with_key(key(2)).with_seeds([node.to_seed().to_string()])).await;
        counted(&node, |counters| counters.unknown_key >= 2).await;
        let counters = node.datagram_counters();
        assert_eq!((counters.sent, counters.challenges_sent, counters.accepted), (0, 0, 0));
        assert_eq!((node.node_count(), other.node_count()), (1, 1));
    });
}

#[test]
fn nodes_with_and_without_keys_cannot_join_each_other() {
    network::run(async {
        let sealed = start(config("sealed")).await;
        let plain = start(keyless("plain").with_seeds([sealed.to_seed().to_string()])).await;
        counted(&sealed, |counters| counters.refused >= 1).await;
        let other = start(config("other").with_seeds([plain.to_seed().to_string()])).await;
        counted(&plain, |counters| counters.refused >= 1).await;
        assert_eq!((sealed.node_count(), plain.node_count(), other.node_count()), (1, 1, 1));
    });
}

// The node can only stop this task if they share a thread.
#[tokio::test(flavor = "current_thread")]
async fn flood_of_packets_does_not_stop_other_tasks_of_the_thread() {
    static IS_OVER: AtomicBool = AtomicBool::new(false);
    let (node, attacker) = (start(keyless("node")).await, attacker_socket().await);
    let seed = Seed::from_gossip_addr(attacker.local_addr().expect("it is bound"));
    let _other = start(keyless("other").with_seeds([seed.to_string()])).await;
    let mut request = [0; 1500];
    let length = within("a request to join", attacker.recv(&mut request)).await.expect("a datagram");
    attacker.connect(node.gossip_addr()).await.expect("a local address");
    let attacker = attacker.into_std().expect("it is registered");
    // The node responds to each request. This takes longer than sending one, so the node's socket is always readable.
    let flood = std::thread::spawn(move || {
        let end = Instant::now() + Duration::from_secs(60);
        while !IS_OVER.load(Ordering::Relaxed) && Instant::now() < end {
            // Errors can be ignored, because the next request follows at once.
            let _ = attacker.send(&request[..length]);
        }
        IS_OVER.load(Ordering::Relaxed)
    });
    counted(&node, |counters| counters.accepted >= 1000).await;
    for _ in 0..10 {
        sleep(Duration::from_millis(10)).await;
    }
    IS_OVER.store(true, Ordering::Relaxed);
    assert!(flood.join().expect("no panic"), "this task ran only after the flood had ended by itself");
}

/// Requeues the current task immediately. `yield_now` would wait until the thread has run its other tasks.
async fn requeue() {
    let mut is_requeued = false;
    poll_fn(|context| {
        if is_requeued {
            return Poll::Ready(());
        }
        is_requeued = true;
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

// The number of turns is only bounded if the node and the flood take turns on one thread.
#[tokio::test(flavor = "current_thread")]
async fn node_receives_packets_on_a_thread_that_is_always_busy() {
    const PACKETS: u64 = 20_000;
    let node = start(config("node")).await;
    let attacker = std::net::UdpSocket::bind("127.0.0.1:0").expect("a free port");
    let flood = tokio::spawn(async move {
        let mut turns = 0;
        while node.datagram_counters().malformed < PACKETS {
            // The node receives fewer packets at once, so its socket is always readable.
            for _ in 0..400 {
                // Errors can be ignored, because more packets follow.
                let _ = attacker.send_to(&[0], node.gossip_addr());
            }
            turns += 1;
            requeue().await;
        }
        turns
    });
    let turns = within("the packets", flood).await.expect("no panic");
    // The node needs about 80 turns. If it ran only after 61 polls of this task, it would need 4,800.
    assert!(turns < 1_000, "{turns}");
}

/// A proxy that forwards packets to and from a node, and records them.
struct Tap {
    front: UdpSocket,
    back: UdpSocket,
}

impl Tap {
    async fn new() -> Self {
        Self { front: attacker_socket().await, back: attacker_socket().await }
    }

    fn addr(&self) -> SocketAddr {
        self.front.local_addr().expect("it is bound")
    }

    /// Forwards packets until `done` completes, and returns the packets that were sent to the node.
    async fn run(&self, node: SocketAddr, done: impl Future<Output = ()>) -> Vec<Vec<u8>> {
        let (mut captured, mut peer) = (Vec::new(), None);
        let (mut coming, mut going) = ([0; 2000], [0; 2000]);
        tokio::pin!(done);
        loop {
            tokio::select! {
                () = &mut done => return captured,
                received = self.front.recv_from(&mut coming) => {
                    let (bytes, from) = received.expect("a datagram");
                    peer = Some(from);
                    captured.push(coming[..bytes].to_vec());
                    self.back.send_to(&coming[..bytes], node).await.expect("there is room");
                }
                received = self.back.recv_from(&mut going) => {
                    let (bytes, _) = received.expect("a datagram");
                    if let Some(peer) = peer {
                        self.front.send_to(&going[..bytes], peer).await.expect("there is room");
                    }
                }
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replayed_packets_have_no_effect() {
    let tap = Tap::new().await;
    let tapped = start(config("tapped").with_advertise_gossip_addr(tap.addr())).await;
    let other = start(config("other").with_seeds([Seed::from_gossip_addr(tap.addr()).to_string()])).await;
    let traffic = async {
        all_alive(&tapped, 2).await;
        other.set_tag("state", "old").expect("a valid tag");
        let old = tapped
            .wait_until(|view| view.known_node(&id("other")).is_some_and(|node| node.tags.get("state") == Some("old")));
        within("the tag", old).await.expect("the node runs");
        other.set_tag("state", "new").expect("a valid tag");
        let new = tapped
            .wait_until(|view| view.known_node(&id("other")).is_some_and(|node| node.tags.get("state") == Some("new")));
        within("the tag", new).await.expect("the node runs");
    };
    let captured = tap.run(tapped.gossip_addr(), traffic).await;
    assert!(captured.len() >= 3, "hello, join and news: {}", captured.len());
    let other_addr = other.gossip_addr();
    drop(other);
    // The driver of the dropped node can send packets until it releases its port.
    until("the other node to stop", || std::net::UdpSocket::bind(other_addr).is_ok()).await;

    // Replay the packets to the node that has already received them.
    let attacker = attacker_socket().await;
    attacker.connect(tapped.gossip_addr()).await.expect("a local address");
    // When the node has dropped this datagram, it has also read the original ones.
    let dropped = tapped.datagram_counters().dropped();
    attacker.send(b"marker").await.expect("there is room");
    counted(&tapped, |counters| counters.dropped() > dropped).await;
    let before = tapped.datagram_counters();
    for datagram in &captured {
        attacker.send(datagram).await.expect("there is room");
    }
    counted(&tapped, |counters| counters.dropped() >= before.dropped() + captured.len() as u64).await;
    assert_eq!(tapped.datagram_counters().accepted, before.accepted);
    let view = tapped.view();
    assert_eq!(view.known_node(&id("other")).and_then(|node| node.tags.get("state")), Some("new"));

    // Replay the packets to a new node with the same key.
    let (fresh, attacker) = (start(config("fresh")).await, attacker_socket().await);
    attacker.connect(fresh.gossip_addr()).await.expect("a local address");
    for datagram in &captured {
        attacker.send(datagram).await.expect("there is room");
    }
    counted(&fresh, |counters| counters.dropped() >= captured.len() as u64).await;
    assert_eq!((fresh.datagram_counters().accepted, fresh.nodes().len()), (0, 1));
    let smallest = captured.iter().map(Vec::len).min().unwrap_or_default();
    assert!(answers(&attacker).iter().all(|answer| *answer <= smallest), "no amplification");
}

#[test]
fn key_rotation_loses_no_node() {
    network::run(async {
        let nodes = common::cluster(3).await;
        let mut events = nodes[0].subscribe();
        let (old, new) = (key(1).id(), key(2).id());
        for node in &nodes {
            node.install_key(key(2)).expect("there is room");
        }
        for node in &nodes {
            node.use_key(new).expect("it is installed");
        }
        for node in &nodes {
            node.remove_key(old).expect("the key is not in use");
        }
        nodes[2].set_tag("after", "rotation").expect("a valid tag");
        let seen = nodes[0]
            .wait_until(|view| view.known_node(&id("node-2")).is_some_and(|node| node.tags.get("after").is_some()));
        within("the tag", seen).await.expect("the node runs");
        let event = within("an event", events.recv()).await.expect("the node runs");
        assert!(matches!(event, rpcnet_cluster::ClusterEvent::NodeUpdated(_)), "nothing else happened: {event:?}");
        assert_eq!(nodes[0].keys(), [new]);
        let late = start(keyless("late").with_key(key(2)).with_seeds([nodes[0].to_seed().to_string()])).await;
        all_alive(&late, 4).await;
    });
}
