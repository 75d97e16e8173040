//! Measures the CPU time and traffic of an idle node on real sockets, in a cluster of any size.
//!
//! ```text
//! cargo run --release -p cluster-simulation -F programs --example idle_cost -- --nodes 1000 --seconds 60
//! ```
//!
//! The measured node has its own process. All other members are minimal ones ([`FakeMember`]) with their own sockets,
//! since a thousand real nodes would overload the machine. All datagrams are encrypted.

use std::{
    error::Error,
    io::Write,
    net::{Ipv4Addr, SocketAddr},
    process::Stdio,
    sync::Arc,
    time::Duration,
};

use clap::Parser;
use cluster_simulation::FakeMember;
use rpcnet_cluster::{ClusterConfig, ClusterKey, ClusterMembership};
use rpcnet_membership::{Record, Time};
use rustix::time::{ClockId, clock_gettime};
use tokio::{
    net::UdpSocket,
    process::Command,
    sync::{Mutex, mpsc},
    time::{Instant, MissedTickBehavior, interval, sleep},
};

#[derive(Parser)]
struct Arguments {
    /// The number of nodes.
    #[arg(long, default_value_t = 1000)]
    nodes: usize,
    /// The duration of the measurement, which starts when the cluster is complete and quiet.
    #[arg(long, default_value_t = 60)]
    seconds: u64,
    /// The address to join. If it is set, this process is the measured node.
    #[arg(long, hide = true)]
    seed: Option<String>,
}

fn main() -> Result<(), Box<dyn Error>> {
    let arguments = Arguments::parse();
    // Uses a single thread, like a small service.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    match &arguments.seed {
        Some(seed) => runtime.block_on(measured(&arguments, seed)),
        None => runtime.block_on(simulate_others(&arguments)),
    }
}

/// A simulated member of the cluster, with its own socket.
struct Other {
    socket: UdpSocket,
    fake_member: Mutex<FakeMember>,
}

/// Simulates all members except the measured node.
async fn simulate_others(arguments: &Arguments) -> Result<(), Box<dyn Error>> {
    let (start, mut others) = (Instant::now(), Vec::new());
    for index in 0..arguments.nodes.saturating_sub(1) {
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let fake_member = FakeMember::new(u32::try_from(index)?, socket.local_addr()?, key());
        others.push(Arc::new(Other { socket, fake_member: Mutex::new(fake_member) }));
    }
    let first = others.first().ok_or("a cluster needs at least two nodes")?;
    let seed = format!("gossip://{}", first.socket.local_addr()?);
    let (joiner, mut joined) = mpsc::channel(100);
    for other in &others {
        tokio::spawn(answer(Arc::clone(other), start, joiner.clone()));
    }
    let (nodes, seconds) = (arguments.nodes.to_string(), arguments.seconds.to_string());
    let mut child = Command::new(std::env::current_exe()?)
        .args(["--nodes", &nodes, "--seconds", &seconds, "--seed", &seed])
        .stdout(Stdio::inherit())
        .kill_on_drop(true)
        .spawn()?;
    let node = joined.recv().await.ok_or("the measured node did not join")?;
    introduce(&others, start, node).await?;
    let asking = tokio::spawn(ask(others, start, node));
    let exit = child.wait().await?;
    asking.abort();
    if exit.success() { Ok(()) } else { Err("the measured node failed".into()) }
}

/// Answers the datagrams that a simulated member receives.
async fn answer(other: Arc<Other>, start: Instant, joiner: mpsc::Sender<SocketAddr>) {
    let mut buffer = [0; 1500];
    loop {
        let Ok((bytes, from)) = other.socket.recv_from(&mut buffer).await else { continue };
        let (answer, joins) =
            other.fake_member.lock().await.handle(Time::from_elapsed(start.elapsed()), from, &mut buffer[..bytes]);
        if let Some((to, datagram)) = answer {
            // The datagram may be lost, as on a real network.
            let _ = other.socket.send_to(&datagram, to).await;
        }
        if joins {
            let _ = joiner.try_send(from);
        }
    }
}

/// Sends the membership records of all other members to the measured node.
async fn introduce(others: &[Arc<Other>], start: Instant, node: SocketAddr) -> Result<(), Box<dyn Error>> {
    let mut records: Vec<Record> = Vec::with_capacity(others.len());
    for other in others {
        records.push(other.fake_member.lock().await.record().clone());
    }
    let Some(first) = others.first() else { return Ok(()) };
    // Sends all records twice, in case of packet loss.
    for some in records.chunks(RECORDS_IN_A_DATAGRAM).chain(records.chunks(RECORDS_IN_A_DATAGRAM)) {
        let datagram = first.fake_member.lock().await.introduce(Time::from_elapsed(start.elapsed()), node, some);
        if let Some((to, datagram)) = datagram {
            first.socket.send_to(&datagram, to).await?;
        }
        sleep(Duration::from_millis(5)).await;
    }
    Ok(())
}

/// Probes the measured node like real members would: each second, its four monitors and one other member send a probe.
async fn ask(others: Vec<Arc<Other>>, start: Instant, node: SocketAddr) {
    let mut ticks = interval(Duration::from_secs(1) / (WATCHERS + 1));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    for tick in 0..usize::MAX {
        ticks.tick().await;
        let (second, place) = (tick / (WATCHERS as usize + 1), tick % (WATCHERS as usize + 1));
        let index = if place == 0 { second } else { place };
        let other = &others[index % others.len()];
        if let Some((to, datagram)) = other.fake_member.lock().await.ping(Time::from_elapsed(start.elapsed()), node) {
            // The datagram may be lost, as on a real network.
            let _ = other.socket.send_to(&datagram, to).await;
        }
    }
}

/// Runs the measured node.
async fn measured(arguments: &Arguments, seed: &str) -> Result<(), Box<dyn Error>> {
    let client = rpcnet::ClientConfig::development().build()?;
    let config = ClusterConfig::builder().with_node_id("measured").with_key(key()).with_membership_sync_client(client);
    let node = ClusterMembership::new(config.with_seeds([seed]).build()?).await?;
    node.wait_until(|view| view.member_count() == arguments.nodes).await?;
    // Excludes the cost of joining, and of the gossip about the new members.
    sleep(Duration::from_secs(30)).await;
    let (start, cpu, before) = (Instant::now(), cpu_time(), node.datagram_counters());
    let mut views = node.view().version();
    sleep(Duration::from_secs(arguments.seconds)).await;
    let (took, cpu, after) = (start.elapsed().as_secs_f64(), cpu_time() - cpu, node.datagram_counters());
    views = node.view().version() - views;
    writeln!(
        std::io::stdout(),
        "{} of {} members alive: {:.3}% of a core; {:.1} datagrams a second out, {:.1} in, {} dropped; {views} changes of the view in {took:.0} s",
        node.alive_nodes().len(),
        node.node_count(),
        100.0 * cpu.as_secs_f64() / took,
        (after.sent - before.sent) as f64 / took,
        (after.accepted - before.accepted) as f64 / took,
        after.dropped() - before.dropped(),
    )?;
    Ok(())
}

fn key() -> ClusterKey {
    ClusterKey::from_bytes([7; 32])
}

/// Returns the CPU time of all threads of this process.
fn cpu_time() -> Duration {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    Duration::new(time.tv_sec.unsigned_abs(), u32::try_from(time.tv_nsec).unwrap_or(0))
}

/// The number of nodes that monitor each node. Equals the default of [`rpcnet_membership::Settings::monitors`].
const WATCHERS: u32 = 4;
/// The maximum number of membership records that fit into one datagram.
const RECORDS_IN_A_DATAGRAM: usize = 16;
