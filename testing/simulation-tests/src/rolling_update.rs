//! Simulates a rolling update: a cluster client calls workers of two versions, while addresses are reused by other
//! nodes.
//!
//! The first worker runs the new version all the time. At each other address, several nodes run one after the other,
//! with the old or the new version. The client learns about them with a delay of up to three seconds.
//!
//! Calls must reach the intended node and a worker with their method, and idempotent calls must succeed.

use std::{
    collections::VecDeque,
    error::Error,
    net::IpAddr,
    sync::{Arc, atomic::AtomicBool, atomic::Ordering::Relaxed},
    time::Duration,
};

use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use rpcnet::{CallError, ClientConfig, ErrorKind, Executed, Identity, Server, ServerConfig, prelude::*};
use rpcnet_cluster::{ClusterClient, NodeId, Tags, WorkerInfo, WorkerSink, WorkerSource};
use tokio::{task::JoinSet, time::sleep};
use turmoil::{Builder, Sim};

use crate::{
    BuildSeeded, Report,
    ledger::{Ended, Ledger},
};

/// The nodes and calls for one seed.
#[derive(Clone, Debug)]
pub struct Plan {
    pub seed: u64,
    /// For each address, the nodes that use it one after the other.
    pub addresses: Vec<VecDeque<NodeRun>>,
    pub callers: Vec<Vec<Call>>,
}

/// A node that uses an address from its start to its end.
#[derive(Clone, Debug)]
pub struct NodeRun {
    pub node: u32,
    /// Whether the node has the new version, which adds a method.
    pub is_new: bool,
    pub lasts: Duration,
    pub end: End,
    /// The time from the end of this node to the start of the next one.
    pub gap: Duration,
    /// The delay until the client learns about this node.
    pub announced_after: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    Shutdown,
    Crash,
}

#[derive(Clone, Debug)]
pub struct Call {
    pub number: u64,
    pub after: Duration,
    pub method: Method,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// Calls a specific node, which returns its id.
    Name(u32),
    /// Calls any node that has the new method.
    Added,
    /// Calls any node that has the new streaming method.
    AddedStream,
}

mod new {
    use rpcnet::prelude::*;

    #[rpcnet::service]
    pub(super) trait Fleet {
        async fn name(&self, call: u64) -> Result<u32, String>;
        #[rpc(idempotent)]
        async fn added(&self, call: u64) -> Result<u32, String>;
        #[rpc(idempotent)]
        async fn added_stream(&self, call: u64) -> Result<impl Stream<Item = Result<u32, String>>, String>;
    }
}

mod old {
    #[rpcnet::service]
    pub(super) trait Fleet {
        async fn name(&self, call: u64) -> Result<u32, String>;
    }
}

#[derive(Clone)]
struct Worker {
    node: u32,
    ledger: Arc<Ledger>,
}

impl Worker {
    async fn answer(&self, call: u64) -> Result<u32, String> {
        let execution = self.ledger.begin(call);
        sleep(Duration::from_millis(call % 3)).await;
        execution.complete();
        Ok(self.node)
    }
}

impl old::Fleet for Worker {
    async fn name(&self, call: u64) -> Result<u32, String> {
        self.answer(call).await
    }
}

impl new::Fleet for Worker {
    async fn name(&self, call: u64) -> Result<u32, String> {
        self.answer(call).await
    }

    async fn added(&self, call: u64) -> Result<u32, String> {
        self.answer(call).await
    }

    async fn added_stream(&self, call: u64) -> Result<impl Stream<Item = Result<u32, String>>, String> {
        let node = self.answer(call).await?;
        Ok(rpcnet::stream::iter([Ok(node)]))
    }
}

impl Plan {
    /// Creates the plan for a seed.
    pub fn new(seed: u64) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        let mut millis = |range: std::ops::Range<u64>| Duration::from_millis(random.random_range(range));
        let steady = NodeRun {
            node: 0,
            is_new: true,
            lasts: DURATION_MAX,
            end: End::Shutdown,
            gap: Duration::ZERO,
            announced_after: Duration::ZERO,
        };
        let mut addresses = vec![VecDeque::from([steady])];
        for address in 1..ADDRESSES {
            let run = |index| NodeRun {
                node: address * RUNS + index,
                is_new: millis(0..2).is_zero(),
                lasts: millis(300..3000),
                end: if millis(0..2).is_zero() { End::Crash } else { End::Shutdown },
                gap: millis(1..500),
                announced_after: millis(0..3000),
            };
            addresses.push((0..RUNS).map(run).collect());
        }
        let callers = (0..CALLERS).map(|caller| {
            let call = |index| Call {
                number: caller * CALLS + index,
                after: millis(0..200),
                method: match millis(0..4).as_millis() {
                    0 => Method::Added,
                    1 => Method::AddedStream,
                    _ => Method::Name(millis(u64::from(RUNS)..u64::from(ADDRESSES * RUNS)).as_millis() as u32),
                },
            };
            (0..CALLS).map(call).collect()
        });
        let callers = callers.collect();
        Self { seed, addresses, callers }
    }
}

/// The nodes at one address, and the times at which the client learns about them.
#[derive(Debug, Default)]
struct Announcements(Mutex<Vec<(Duration, WorkerInfo)>>);

impl Announcements {
    fn started(&self, run: &NodeRun, addr: IpAddr) {
        let info = WorkerInfo::new(id(run.node), (addr, PORT).into()).as_node();
        let mut announcements = self.0.lock();
        // The client learns about the nodes in the order of their starts.
        let before = announcements.last().map_or(Duration::ZERO, |(at, _)| *at);
        announcements.push(((now() + run.announced_after).max(before), info));
    }

    /// Returns the last node about which the client has learned.
    fn known(&self) -> Option<WorkerInfo> {
        let announcements = self.0.lock();
        let (_, info) = announcements.iter().rev().find(|(at, _)| *at <= now())?;
        let mut info = info.clone();
        info.tags = Tags::default().with("node", info.id.as_str()).ok()?;
        Some(info)
    }
}

struct Gossip(Arc<[Announcements]>);

impl WorkerSource for Gossip {
    async fn run(self, workers: WorkerSink) {
        loop {
            workers.set(self.0.iter().filter_map(Announcements::known));
            sleep(Duration::from_millis(20)).await;
        }
    }
}

type Outcome = Result<(), Box<dyn Error>>;

/// Simulates the plan and checks all calls.
pub fn run(plan: &Plan) -> Report {
    let ledger = Arc::new(Ledger::default());
    let mut violations = match simulate(plan, &ledger) {
        Ok(()) => Vec::new(),
        Err(error) => vec![format!("the simulation failed: {error}")],
    };
    let (records, recorded) = ledger.close();
    violations.extend(recorded);
    let mut ends = Vec::new();
    for call in plan.callers.iter().flatten() {
        let Some(record) = records.get(&call.number) else {
            violations.push(format!("every call ends: {call:?}"));
            continue;
        };
        let ended = record.outcome.as_ref().map(|outcome| outcome.ended.clone());
        if let Some(text) = violated_promise(call, record.started, ended.as_ref()) {
            violations.push(format!("{text}: {call:?} {record:?}"));
        }
        ends.extend(ended);
    }
    Report { violations, ends }
}

fn violated_promise(call: &Call, started: u32, ended: Option<&Ended>) -> Option<&'static str> {
    match (call.method, ended) {
        (_, None) => Some("every call ends"),
        (Method::Name(_), _) if started > 1 => Some("a handler runs once"),
        (_, Some(Ended::Failed(_, Executed::No, _))) if started > 0 => Some("`Executed::No` means that no handler ran"),
        (_, Some(Ended::Failed(ErrorKind::UnknownMethod, ..))) => Some("a call finds a worker that has the method"),
        (Method::Added, Some(Ended::Failed(..))) => Some("an idempotent call succeeds if a worker is available"),
        _ => None,
    }
}

fn simulate(plan: &Plan, ledger: &Arc<Ledger>) -> Outcome {
    let mut sim = Builder::new()
        .simulation_duration(DURATION_MAX)
        .tick_duration(Duration::from_millis(1))
        .min_message_latency(Duration::from_millis(1))
        .max_message_latency(Duration::from_millis(3))
        .udp_capacity(1024)
        .build_seeded(plan.seed);
    let identity = Identity::self_signed([NAME])?;
    let announcements: Arc<[Announcements]> = plan.addresses.iter().map(|_| Announcements::default()).collect();
    let mut hosts = Vec::new();
    for (index, runs) in plan.addresses.iter().enumerate() {
        let host = Arc::new(Host { index, runs: Mutex::new(runs.clone()), crashes: AtomicBool::default() });
        let (serving, identity) = (Arc::clone(&host), identity.clone());
        let (announcements, ledger) = (Arc::clone(&announcements), Arc::clone(ledger));
        sim.host(host.name(), move || {
            Arc::clone(&serving).serve(identity.clone(), Arc::clone(&announcements), Arc::clone(&ledger))
        });
        hosts.push((host, None));
    }
    sim.client("client", call(plan.callers.clone(), identity, announcements, Arc::clone(ledger)));
    while !sim.step()? {
        hosts.iter_mut().for_each(|(host, down_until)| host.crash_if_due(&mut sim, down_until));
    }
    Ok(())
}

struct Host {
    index: usize,
    /// The nodes that have not started yet.
    runs: Mutex<VecDeque<NodeRun>>,
    /// Whether the host should crash now.
    crashes: AtomicBool,
}

impl Host {
    fn name(&self) -> String {
        format!("worker-{}", self.index)
    }

    /// Runs the nodes one after the other.
    async fn serve(
        self: Arc<Self>,
        identity: Identity,
        announcements: Arc<[Announcements]>,
        ledger: Arc<Ledger>,
    ) -> Outcome {
        let config = ServerConfig::builder()
            .with_simulated_network()
            .with_bind_addr(("0.0.0.0".parse::<std::net::Ipv4Addr>()?, PORT))
            .with_identity(identity)
            .build()?;
        loop {
            let Some(run) = self.runs.lock().pop_front() else { return std::future::pending().await };
            let worker = Worker { node: run.node, ledger: Arc::clone(&ledger) };
            let server = Server::builder(config.clone()).as_node(Arc::new(id(run.node).to_hash().0.into()));
            let server = match run.is_new {
                true => server.service(new::FleetServer::new(worker)),
                false => server.service(old::FleetServer::new(worker)),
            };
            let server = server.start().await?;
            announcements[self.index].started(&run, turmoil::lookup(self.name()));
            sleep(run.lasts).await;
            if run.end == End::Crash {
                self.crashes.store(true, Relaxed);
                return std::future::pending().await;
            }
            server.shutdown(Duration::from_secs(1)).await;
            drop(server);
            sleep(run.gap).await;
        }
    }

    fn crash_if_due(&self, sim: &mut Sim<'_>, down_until: &mut Option<Duration>) {
        if self.crashes.swap(false, Relaxed) {
            sim.crash(self.name());
            *down_until = Some(sim.elapsed() + DOWN);
        }
        if down_until.take_if(|until| *until <= sim.elapsed()).is_some() {
            sim.bounce(self.name());
        }
    }
}

/// Makes all calls.
async fn call(
    callers: Vec<Vec<Call>>,
    identity: Identity,
    announcements: Arc<[Announcements]>,
    ledger: Arc<Ledger>,
) -> Outcome {
    let config = ClientConfig::trusting(&identity)
        .with_simulated_network()
        .with_server_name(NAME)
        .with_timeout(Duration::from_secs(20))
        .with_connect_timeout(Duration::from_secs(1))
        .with_idle_timeout(Duration::from_secs(3))
        .build()?;
    let cluster = ClusterClient::new(Gossip(announcements), config);
    cluster.channel("node=node-0").ready().await?;
    let mut making = JoinSet::new();
    for calls in callers {
        let (cluster, ledger) = (cluster.clone(), Arc::clone(&ledger));
        making.spawn(async move {
            for call in calls {
                sleep(call.after).await;
                let ended = one(&cluster, &call, &ledger).await;
                ledger.finish(call.number, ended);
            }
        });
    }
    while let Some(ended) = making.join_next().await {
        ended?;
    }
    Ok(())
}

async fn one(cluster: &ClusterClient, call: &Call, ledger: &Ledger) -> Ended {
    let anybody = || new::FleetClient::new(cluster.channel(""));
    let answer = match call.method {
        Method::Name(node) => {
            let answer = new::FleetClient::new(cluster.channel(&*format!("node={}", id(node)))).name(call.number).await;
            if answer.as_ref().is_ok_and(|found| *found != node) {
                ledger.violation(format!("a call reaches the intended node: {call:?} {answer:?}"));
            }
            answer
        }
        Method::Added => anybody().added(call.number).await,
        Method::AddedStream => match anybody().added_stream(call.number).await {
            Ok(mut items) => items.next().await.unwrap_or_else(|| Err(CallError::Application("no item".into()))),
            Err(error) => Err(error),
        },
    };
    match answer {
        Ok(_) => Ended::Ok,
        Err(CallError::Application(_)) => Ended::Application,
        Err(CallError::Rpc(error)) => Ended::Failed(error.kind(), error.executed(), error.to_string()),
    }
}

fn id(node: u32) -> NodeId {
    NodeId::new(&format!("node-{node}")).unwrap_or_else(|_| unreachable!("it is short"))
}

/// Returns the time of the simulation, which is the same for all hosts.
fn now() -> Duration {
    turmoil::sim_elapsed().unwrap_or_default()
}

const NAME: &str = "fleet";
const PORT: u16 = 7443;
const ADDRESSES: u32 = 3;
/// The number of nodes that run one after the other at each address. The first address has only one node.
const RUNS: u32 = 6;
const CALLERS: u64 = 4;
const CALLS: u64 = 60;
/// The time until a crashed host restarts.
const DOWN: Duration = Duration::from_millis(50);
const DURATION_MAX: Duration = Duration::from_secs(300);
