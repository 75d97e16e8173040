//! Streams and calls over a slow, long link, through long pauses and outages, with default settings.
//!
//! No resumable stream may end, and its items must arrive once and in order. If the only faults are pauses, no call may
//! fail. A call that is not idempotent may never run twice.
//!
//! The link has down to 64 kbit/s and up to 600 ms. Seeds take turns with a plain client, a cluster and workers that
//! dial in. Pauses last up to 20 s, outages and crashes up to 5 minutes.

mod plan;

use std::{
    collections::HashSet,
    error::Error,
    future::pending,
    net::{Ipv4Addr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use futures::future::{join_all, try_join_all};
use parking_lot::Mutex;
use rpcnet::{Channel, ClientConfigBuilder, Identity, ServerConfigBuilder, prelude::*};
use rpcnet_cluster::{ClusterClient, DialIn, DialInWorkers, StaticWorkers};
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{Instant, sleep, timeout},
};
use turmoil::Builder;

use crate::{
    BuildSeeded,
    link::{Condition, FaultKind, relay},
    misses::{Findings, Miss, MissKind},
};
use plan::{Plan, Topology};

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

#[rpcnet::service]
trait Feed {
    #[rpc(resume = from)]
    async fn count(&self, from: u64, interval: Duration) -> Result<impl Stream<Item = Result<u64, ()>>, ()>;
    async fn charge(&self, number: u64) -> Result<(), ()>;
    #[rpc(idempotent)]
    async fn query(&self) -> Result<(), ()>;
}

/// The state that the hosts share.
struct World {
    plan: Plan,
    identity: Identity,
    /// The condition of each worker's link.
    links: Vec<Condition>,
    charged: Mutex<HashSet<u64>>,
    /// The number of calls that have expired although the only faults were pauses.
    expired: AtomicU32,
    violations: Mutex<Vec<String>>,
}

struct Worker(Arc<World>);

impl Feed for Worker {
    async fn count(&self, from: u64, interval: Duration) -> Result<impl Stream<Item = Result<u64, ()>>, ()> {
        Ok(rpcnet::stream::iter(from..).then(move |number| async move {
            sleep(interval).await;
            Ok(number)
        }))
    }

    async fn charge(&self, number: u64) -> Result<(), ()> {
        if !self.0.charged.lock().insert(number) {
            self.0.violation(format!("call {number} has run twice"));
        }
        self.query().await
    }

    async fn query(&self) -> Result<(), ()> {
        sleep(HANDLER_TIME).await;
        Ok(())
    }
}

/// Simulates a seed.
pub fn run(seed: u64) -> Findings {
    let plan = Plan::new(seed);
    let mut sim = Builder::new()
        .simulation_duration(DURATION_MAX)
        .tick_duration(TICK)
        .min_message_latency(Duration::ZERO)
        .max_message_latency(Duration::ZERO)
        .udp_capacity(1024)
        .build_seeded(seed);
    let world = Arc::new(World {
        identity: Identity::self_signed(["localhost"]).expect("a valid name"),
        links: (0..plan.workers).map(|_| Condition::new(None)).collect(),
        charged: Mutex::default(),
        expired: AtomicU32::default(),
        violations: Mutex::default(),
        plan,
    });
    for index in 0..world.plan.workers {
        let world = Arc::clone(&world);
        sim.host(worker_host(index), move || Arc::clone(&world).work(index));
    }
    let shared = Arc::clone(&world);
    sim.host(LINK, move || Arc::clone(&shared).relay_all());
    sim.client(CALLER, Arc::clone(&world).call());
    if let Err(error) = sim.run() {
        world.violation(format!("the simulation failed: {error}"));
    }
    let mut violations = std::mem::take(&mut *world.violations.lock());
    if !violations.is_empty() {
        violations.truncate(VIOLATIONS_SHOWN);
        violations.push(format!("{:?}", world.plan));
    }
    let expired = Miss::above(0.0, MissKind::ExpiredCalls, world.expired.load(Ordering::Relaxed).into());
    Findings { faults: violations, misses: Vec::from_iter(expired) }
}

impl World {
    fn violation(&self, text: String) {
        self.violations.lock().push(text);
    }

    fn server_config(&self) -> ServerConfigBuilder {
        let config = ServerConfig::builder().with_simulated_network().with_identity(self.identity.clone());
        config.with_bind_addr((Ipv4Addr::UNSPECIFIED, PORT))
    }

    fn client_config(&self) -> ClientConfigBuilder {
        ClientConfig::trusting(&self.identity).with_simulated_network().with_server_name("localhost")
    }

    async fn relay_all(self: Arc<Self>) -> Outcome {
        let relays = self.links.iter().enumerate().map(|(index, condition)| {
            let upstream = if self.plan.topology == Topology::DialIn { CALLER.to_owned() } else { worker_host(index) };
            let upstream = (turmoil::lookup(upstream), PORT).into();
            relay(link_addr(index).port(), upstream, self.plan.speed, condition.clone())
        });
        try_join_all(relays).await?;
        Ok(())
    }

    /// Runs a worker, and replaces it after each crash.
    async fn work(self: Arc<Self>, index: usize) -> Outcome {
        let mut condition = self.links[index].subscribe();
        loop {
            let service = FeedServer::new(Worker(Arc::clone(&self)));
            let server = Server::builder(self.server_config().build()?).service(service).start().await?;
            if self.plan.topology == Topology::DialIn {
                let worker = DialIn::new(worker_host(index), self.client_config().build()?);
                worker.with_director(link_addr(index)).start(&server)?;
            }
            condition.wait_for(|fault| *fault == Some(FaultKind::Crash)).await?;
            server.shutdown_now().await;
            drop(server);
            condition.wait_for(|fault| *fault != Some(FaultKind::Crash)).await?;
        }
    }

    async fn call(self: Arc<Self>) -> Outcome {
        let config = self.client_config().build()?;
        let (cluster, _director) = match self.plan.topology {
            Topology::Plain => return self.endure(Client::connect(link_addr(0), config).await?).await,
            Topology::Cluster => {
                let workers: StaticWorkers = (0..self.plan.workers).map(link_addr).collect();
                (ClusterClient::new(workers, config), None)
            }
            Topology::DialIn => {
                let workers = DialInWorkers::new(|worker| Ok(worker.tags.clone()));
                let director = Server::builder(self.server_config().with_calls_to_clients(true).build()?);
                let director = director.service(workers.service()).start().await?;
                (ClusterClient::new(workers, config), Some(director))
            }
        };
        let channel = cluster.channel("");
        channel.wait_for_workers(self.plan.workers).await?;
        self.endure(channel).await
    }

    /// Reads streams and makes calls during the faults, and checks that all streams continue afterwards.
    async fn endure(self: &Arc<Self>, channel: impl Channel) -> Outcome {
        let client = FeedClient::new(channel);
        let mut readers = JoinSet::new();
        let mut progress = Vec::new();
        for interval in ITEM_INTERVALS {
            let items = client.count(0, interval).await.map_err(|error| format!("{error:?}"))?;
            let (received, receiver) = watch::channel(());
            readers.spawn(Arc::clone(self).read(items, received));
            progress.push(receiver);
        }
        let mut calls = JoinSet::new();
        tokio::select! {
            () = self.make_calls(&client, &mut calls) => {}
            () = self.apply_faults() => {}
        }
        let continues = progress.iter_mut().zip(ITEM_INTERVALS).map(async |(received, interval)| {
            received.mark_unchanged();
            if timeout(RECOVERY_TIME + interval, received.changed()).await.is_err() {
                self.violation(format!("the stream with items every {interval:?} has not continued"));
            }
        });
        join_all(continues).await;
        calls.join_all().await;
        Ok(())
    }

    async fn read(self: Arc<Self>, mut items: ResponseStream<u64, ()>, received: watch::Sender<()>) {
        for expected in 0.. {
            match items.next().await {
                Some(Ok(number)) if number == expected => received.send_replace(()),
                other => {
                    self.violation(format!("{other:?} instead of item {expected}"));
                    return pending().await;
                }
            }
        }
    }

    async fn make_calls(self: &Arc<Self>, client: &FeedClient<impl Channel>, calls: &mut JoinSet<()>) {
        for number in 0..u64::MAX {
            let client = client.clone();
            let world = Arc::clone(self);
            calls.spawn(async move {
                let start = Instant::now();
                let result = if number % 2 == 0 { client.charge(number).await } else { client.query().await };
                match result.err().filter(|_| world.plan.has_only_pauses()) {
                    Some(CallError::Rpc(error)) if error.kind() == ErrorKind::DeadlineExceeded => {
                        world.expired.fetch_add(1, Ordering::Relaxed);
                    }
                    Some(error) => {
                        world.violation(format!("call {number} has failed after {:?}: {error:?}", start.elapsed()))
                    }
                    None => {}
                }
            });
            sleep(CALL_INTERVAL).await;
        }
    }

    async fn apply_faults(&self) {
        for fault in &self.plan.faults {
            let links = match fault.worker {
                Some(index) => &self.links[index..=index],
                None => &self.links[..],
            };
            sleep(fault.after).await;
            links.iter().for_each(|link| link.send_modify(|condition| *condition = Some(fault.kind)));
            sleep(fault.duration).await;
            links.iter().for_each(|link| link.send_modify(|condition| *condition = None));
        }
    }
}

fn worker_host(index: usize) -> String {
    format!("worker-{index}")
}

fn link_addr(index: usize) -> SocketAddr {
    (turmoil::lookup(LINK), PORT + index as u16).into()
}

const CALLER: &str = "caller";
const LINK: &str = "link";
const PORT: u16 = 4433;
const TICK: Duration = Duration::from_millis(10);
const DURATION_MAX: Duration = Duration::from_hours(1);

/// The intervals of a busy, a slow and a quiet stream.
const ITEM_INTERVALS: [Duration; 3] = [Duration::from_millis(200), Duration::from_secs(2), Duration::from_secs(15)];
const CALL_INTERVAL: Duration = Duration::from_millis(700);
const HANDLER_TIME: Duration = Duration::from_millis(500);
/// The time after the last fault in which a stream must have been resumed.
const RECOVERY_TIME: Duration = Duration::from_secs(30);
const VIOLATIONS_SHOWN: usize = 3;
