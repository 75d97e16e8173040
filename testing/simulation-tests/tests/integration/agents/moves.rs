//! An agent moves from the director `a` to `b`.

use std::{future::pending, net::SocketAddr, ops::Range};

use futures::future::join_all;
use rpcnet::{PlainResponseStream, Target, prelude::*};
use rpcnet_cluster::{DialIn, NodeId, TestCluster, TestNode, WorkerInfo, WorkerSink, WorkerSource};
use tokio::{sync::oneshot, time::timeout};
use turmoil::net::UdpSocket;

use super::{AgentClient, Fleet, Outcome, SECOND, connect, until_reachable};

/// Not the usual port, to which the test's own node connects too.
const NAT_PORT: u16 = 9000;

async fn expect(numbers: &mut PlainResponseStream<u32>, expected: Range<u32>) -> Outcome {
    for number in expected {
        assert_eq!(numbers.next().await.transpose()?, Some(number));
    }
    Ok(())
}

#[test]
fn resumable_stream_follows_its_agent_to_another_director() {
    for shares_agents in [true, false] {
        // Each director keeps an agent, so that neither announces that it has no worker.
        let fleet = Fleet { shares_agents, ..Fleet::new(&["a", "b"]) };
        fleet.run(&[("web-1", "a"), ("web-2", "b")], async move |cluster, fleet| {
            let (first_run, _directors) = fleet.start_agent(cluster.node(), "mover", "a").await?;
            let client = connect(&cluster, "a", if shares_agents { 3 } else { 2 }).await?;
            let mut numbers = match shares_agents {
                true => AgentClient::new(client).numbers("mover".into(), 0, 0).await?,
                false => AgentClient::new(fleet.connect_to_all(&cluster).await?).numbers("mover".into(), 0, 0).await?,
            };
            expect(&mut numbers, 0..3).await?;
            first_run.shutdown_now().await;
            let _second_run = fleet.start_agent(cluster.node(), "mover", "b").await?;
            // Without sharing, `a` lists the agent for 2 s more, and then looks for it for 3 s.
            let limit = if shares_agents { 3 * SECOND } else { 8 * SECOND };
            timeout(limit, expect(&mut numbers, 3..8)).await?
        });
    }
}

/// Starts a stream from the agent `name` at `a`, and moves the agent without closing its connection. Checks that each
/// director then reaches it within 2 s, and that the stream continues.
async fn check_half_open_move(cluster: &TestCluster, name: &str, move_agent: impl Future<Output = ()>) -> Outcome {
    let mut callers = Vec::new();
    for director in ["a", "b", "c"] {
        callers.push(AgentClient::new(connect(cluster, director, 1).await?));
    }
    let mut numbers = callers[2].numbers(name.into(), 0, 0).await?;
    expect(&mut numbers, 0..3).await?;
    move_agent.await;
    let reached = join_all(callers.iter().map(|agents| timeout(2 * SECOND, until_reachable(agents, name, name)))).await;
    assert!(reached.iter().all(Result::is_ok), "through a, b and c: {reached:?}");
    timeout(15 * SECOND, expect(&mut numbers, 3..8)).await?
}

#[test]
fn restarted_agent_is_reachable_while_its_old_connection_is_half_open() {
    Fleet::new(&["a", "b", "c"]).run(&[("web-1", "a")], async |cluster, fleet| {
        let restart = async {
            fleet.ledger.lock().homes.insert("web-1".into(), "b");
            cluster.restart("web-1").await;
        };
        check_half_open_move(&cluster, "web-1", restart).await
    });
}

/// Passes the packets of one client to the director `a`, and back.
async fn nat(node: TestNode) -> Outcome {
    let socket = UdpSocket::bind(SocketAddr::from(([0, 0, 0, 0], NAT_PORT))).await?;
    let director = node.addr_of("a");
    let mut client = director;
    let mut packet = vec![0; usize::from(u16::MAX)];
    loop {
        let (length, sender) = socket.recv_from(&mut packet).await?;
        if sender != director {
            client = sender;
        }
        socket.send_to(&packet[..length], if sender == director { client } else { director }).await?;
    }
}

/// A source of one director, which it replaces at a signal.
struct Replaced {
    first: WorkerInfo,
    signal: oneshot::Receiver<()>,
    second: WorkerInfo,
}

impl WorkerSource for Replaced {
    async fn run(self, directors: WorkerSink) {
        directors.set([self.first]);
        if self.signal.await.is_ok() {
            directors.set([self.second]);
        }
        pending().await
    }
}

#[test]
fn running_agent_is_reachable_while_its_old_connection_is_half_open() {
    let fleet = Fleet::new(&["a", "b", "c"]);
    fleet.hosts(&[]).with_node("nat", nat).run(async move |cluster| {
        let node = cluster.node();
        let behind_nat = Target::named(SocketAddr::new(node.addr_of("nat").ip(), NAT_PORT), "a");
        let (replace, signal) = oneshot::channel();
        let first = WorkerInfo::from_target(NodeId::new("a")?, behind_nat);
        let source = Replaced { first, signal, second: WorkerInfo::at(node.addr_of("b")) };
        let server = fleet.start_agent_server(node).await?;
        let _directors = DialIn::new("test", node.client_config().build()?).with_directors(source).start(&server)?;
        let change_network = async {
            cluster.kill("nat").await;
            replace.send(()).expect("a running source");
        };
        check_half_open_move(&cluster, "test", change_network).await
    });
}
