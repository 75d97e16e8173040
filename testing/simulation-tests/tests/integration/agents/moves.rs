//! An agent moves from the director `a` to `b`, or a stream moves because it has lost its agent.

use std::{future::pending, net::SocketAddr, ops::Range};

use futures::{TryStreamExt, future::join_all};
use rpcnet::{PlainResponseStream, Target, prelude::*};
use rpcnet_cluster::{
    ClusterClient, DialIn, DialInWorkers, NodeId, TestCluster, TestNode, WorkerInfo, WorkerSink, WorkerSource,
};
use tokio::{
    sync::oneshot,
    time::{sleep, timeout},
};
use turmoil::net::UdpSocket;

use super::{AgentClient, AgentServer, Fleet, MOMENT, Outcome, SECOND, connect, names, until, until_reachable};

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

#[test]
fn stream_waits_for_an_agent_that_its_route_function_refuses_meanwhile() {
    // A call that waits for its worker was routed before the function began to refuse.
    for waits_for_ready in [false, true] {
        Fleet::new(&["test"]).run(&[("web-1", "test")], async move |cluster, fleet| {
            let node = cluster.node();
            let workers = DialInWorkers::new(|worker| Ok(worker.tags.clone()));
            let server = Server::builder(node.server_config().with_calls_to_clients(true).build()?);
            let server = server.service(workers.service());
            let agents =
                ClusterClient::new(workers, node.client_config().with_wait_for_ready(waits_for_ready).build()?);
            let all = agents.channel("");
            let only_listed = AgentServer::forward_with(all.clone(), move |_, call| {
                let name = call.argument::<String>("agent")?;
                let is_listed = names(&agents).contains(&name);
                is_listed.then(|| agents.channel_to(name)).ok_or_else(|| RpcError::permission_denied("unknown agent"))
            });
            let _director = server.service(only_listed).start().await?;
            let (first_run, _directors) = fleet.start_agent(node, "db-1", "test").await?;
            all.wait_for_workers(2).await?;
            let caller = AgentClient::connect(node.addr_of("test"), node.client_config().build()?).await?;
            let mut numbers = caller.numbers("db-1".into(), 0, 0).await?;
            expect(&mut numbers, 0..3).await?;
            first_run.shutdown_now().await;
            let restart = async {
                sleep(6 * SECOND).await;
                fleet.start_agent(node, "db-1", "test").await
            };
            tokio::try_join!(expect(&mut numbers, 3..8), restart).map(drop)
        });
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Departure {
    Silence,
    Disconnection,
    Drain,
}

#[test]
fn stream_is_abandoned_if_it_keeps_losing_agents_of_another_director() {
    let hosts = ["web-1", "web-2", "web-3", "web-4", "web-5", "web-6"].map(|name| (name, "b"));
    for departure in [Departure::Silence, Departure::Disconnection, Departure::Drain] {
        Fleet::new(&["test", "b"]).run(&hosts, async move |cluster, fleet| {
            let (_server, agents) = fleet.start_director(cluster.node()).await?;
            agents.channel("").wait_for_workers(hosts.len()).await?;
            let numbers = AgentClient::new(agents.channel("")).numbers(String::new(), 0, 0).await?;
            let remove_agents = async {
                for run in 0..hosts.len() - 1 {
                    until(|| fleet.run_count() > run).await;
                    sleep(MOMENT).await;
                    let agent = fleet.ledger.lock().runs[run].agent.clone();
                    match departure {
                        Departure::Silence => cluster.kill(&agent).await,
                        Departure::Disconnection => {
                            fleet.ledger.lock().revoked.insert(agent.clone());
                            agents.disconnect_worker(agent).await.expect("a confirmation");
                        }
                        Departure::Drain => cluster.drain(&agent).await,
                    }
                }
                until(|| fleet.run_count() == hosts.len()).await;
            };
            let error = tokio::select! {
                read = numbers.try_collect::<Vec<_>>() => read.expect_err("no end").to_string(),
                () = remove_agents => String::new(),
            };
            let outcome = (fleet.run_count(), error.contains("keeps losing its server"));
            let expected = if departure == Departure::Drain { (hosts.len(), false) } else { (3, true) };
            assert_eq!(outcome, expected, "{departure:?}: {error}");
            Ok(())
        });
    }
}
