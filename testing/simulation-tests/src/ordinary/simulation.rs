//! Runs the hosts of a plan, and applies its disturbance.

use std::{
    cell::Cell,
    net::SocketAddr,
    ops::Range,
    rc::Rc,
    sync::{
        Arc,
        atomic::{AtomicU32, AtomicUsize, Ordering},
    },
    time::Duration,
};

use rpcnet::{
    AnyChannel, Client, ClientConfig, Identity, Server, ServerBuilder, ServerConfig, ServerConfigBuilder, User,
    interceptors::ConcurrencyLimit,
};
use rpcnet_cluster::{
    ClusterChannel, ClusterClient, StaticWorkers,
    balance::{Balancer, Candidates, PickRequest},
};
use tokio::{
    sync::Semaphore,
    time::{Instant, sleep},
};
use turmoil::{Builder, Result, Sim};

use super::{
    Plan, Setup,
    callers::{self, Outcome},
    plan::{DISTURBED_AT, Disturbance, JOB_SLOTS, Route, Workers},
    service::{ShopServer, Work, Worker, is_now},
};
use crate::{BuildSeeded, link::wandering};

pub(super) fn run(plan: &Plan, setup: Setup) -> Result<Outcome> {
    let mut sim = Builder::new()
        .simulation_duration(2 * plan.end)
        .tick_duration(LATENCY)
        .min_message_latency(LATENCY)
        .max_message_latency(LATENCY)
        .udp_capacity(4096)
        .build_seeded(plan.seed);
    let identity = Identity::self_signed([SERVER_NAME])?;
    let logins_max = Arc::<AtomicU32>::default();
    let world = Rc::new(World { plan: plan.clone(), setup, identity, logins_max: Arc::clone(&logins_max) });
    for (index, name) in WORKERS[..plan.workers.count].iter().enumerate() {
        let world = Rc::clone(&world);
        let boots = Cell::new(0);
        sim.host(*name, move || Rc::clone(&world).work(index, boots.replace(boots.get() + 1)));
    }
    if plan.route == Route::Director {
        let world = Rc::clone(&world);
        sim.host(DIRECTOR, move || Rc::clone(&world).direct());
    }
    let outcome = Rc::new(Cell::new(Outcome::default()));
    let reported = Rc::clone(&outcome);
    sim.client(CALLER, async move {
        reported.set(world.call().await?);
        Ok(())
    });
    disturb(plan, &mut sim)?;
    sim.run()?;
    Ok(Outcome { logins_max: logins_max.load(Ordering::Relaxed), ..outcome.take() })
}

/// Runs the simulation until the disturbance is over.
fn disturb(plan: &Plan, sim: &mut Sim<'_>) -> Result {
    let neighbour = if plan.route == Route::Director { DIRECTOR } else { CALLER };
    run_until(DISTURBED_AT, sim)?;
    match plan.disturbance {
        Disturbance::SlowNetwork { workers, length } => {
            WORKERS[..workers].iter().for_each(|worker| sim.set_link_latency(neighbour, *worker, SLOW_LATENCY));
            run_until(DISTURBED_AT + length, sim)?;
            WORKERS[..workers].iter().for_each(|worker| sim.set_link_latency(neighbour, *worker, LATENCY));
        }
        Disturbance::WanderingDelay { length } => {
            let set_latency = |sim: &Sim<'_>, latency| {
                WORKERS[..plan.workers.count]
                    .iter()
                    .for_each(|worker| sim.set_link_latency(neighbour, *worker, latency));
            };
            while sim.elapsed() < DISTURBED_AT + length {
                set_latency(sim, LATENCY + WANDERING_LATENCY.mul_f64(wandering(sim.elapsed() - DISTURBED_AT)));
                sim.step()?;
            }
            set_latency(sim, LATENCY);
        }
        Disturbance::Pause { length } => {
            sim.hold(neighbour, WORKERS[0]);
            run_until(DISTURBED_AT + length, sim)?;
            sim.release(neighbour, WORKERS[0]);
        }
        Disturbance::Reboot { length } => reboot(WORKERS[0], length, sim)?,
        Disturbance::RollingKill { kills, interval, length } => {
            for (kill, worker) in (0..kills).zip(WORKERS[..plan.workers.count].iter().cycle()) {
                run_until(DISTURBED_AT + kill * interval, sim)?;
                reboot(worker, length, sim)?;
            }
        }
        // The workers and the callers cause these themselves.
        Disturbance::SlowDatabase { .. }
        | Disturbance::BrokenMethod { .. }
        | Disturbance::Burst { .. }
        | Disturbance::Backlog { .. }
        | Disturbance::DeadBackend { .. } => {}
    }
    Ok(())
}

fn reboot(worker: &str, length: Duration, sim: &mut Sim<'_>) -> Result {
    sim.crash(worker);
    run_until(sim.elapsed() + length, sim)?;
    sim.bounce(worker);
    Ok(())
}

fn run_until(time: Duration, sim: &mut Sim<'_>) -> Result {
    while sim.elapsed() < time {
        sim.step()?;
    }
    Ok(())
}

/// The state that all hosts share.
struct World {
    plan: Plan,
    setup: Setup,
    identity: Identity,
    logins_max: Arc<AtomicU32>,
}

impl World {
    async fn work(self: Rc<Self>, index: usize, boot: u32) -> Result {
        let slow_period = match self.plan.disturbance {
            Disturbance::SlowDatabase { workers, length } if index < workers => DISTURBED_AT..DISTURBED_AT + length,
            _ => Range::default(),
        };
        let broken_reports = match self.plan.disturbance {
            Disturbance::BrokenMethod { hangs, length } if index == 0 => Some((
                DISTURBED_AT..DISTURBED_AT + length,
                if hangs { Work::Poll(self.plan.end) } else { Work::BadData },
            )),
            _ => None,
        };
        let Workers { cores, calls_max, login, loses_state, .. } = self.plan.workers;
        let worker =
            Worker { cores: Semaphore::new(cores), pool: Semaphore::new(JOB_SLOTS), slow_period, broken_reports };
        // The two values of this setting give different secrets.
        let config = self.server_config().with_shared_reset_secret(loses_state && boot % 2 == 1);
        let server = login.into_iter().fold(Server::builder(config.build()?), |server, time| self.log_in(server, time));
        let limit = calls_max.map(ConcurrencyLimit::refuse_above);
        let server = server.interceptor(limit).service(ShopServer::new(worker));
        let has_jobs = matches!(self.plan.disturbance, Disturbance::Backlog { .. });
        let _server = if has_jobs { server.slots(JOB_SLOTS, ["Shop.job"]) } else { server }.start().await?;
        std::future::pending().await
    }

    /// Adds an authentication hook, which takes `time` from the disturbance on.
    fn log_in(&self, server: ServerBuilder, time: Duration) -> ServerBuilder {
        let logins = AtomicU32::new(0);
        let logins_max = Arc::clone(&self.logins_max);
        server.authenticate(move |_| {
            logins_max.fetch_max(logins.fetch_add(1, Ordering::Relaxed) + 1, Ordering::Relaxed);
            async move {
                if is_now(&(DISTURBED_AT..Duration::MAX)) {
                    sleep(time).await;
                }
                Ok(User::named("shop"))
            }
        })
    }

    async fn direct(self: Rc<Self>) -> Result {
        let server = Server::builder(self.server_config().build()?);
        let _server = server.service(ShopServer::forward(self.workers().await?)).start().await?;
        std::future::pending().await
    }

    async fn call(&self) -> Result<Outcome> {
        let start = Instant::now();
        if self.plan.route == Route::Balanced {
            let workers = self.workers().await?;
            let channel = |session: Option<u32>| match session.filter(|_| self.setup == Setup::Default) {
                Some(session) => AnyChannel::new(workers.with_affinity(session.to_le_bytes())),
                None => AnyChannel::new(workers.clone()),
            };
            return Ok(callers::run(&self.plan, self.setup, start, channel).await);
        }
        let server = if self.plan.route == Route::Director { DIRECTOR } else { WORKERS[0] };
        if server == DIRECTOR {
            // An earlier handshake is repeated only after a second, and the calls of that time would arrive at once.
            sleep(DIRECTOR_START).await;
        }
        let client = AnyChannel::new(Client::connect(addr_of(server), self.client_config()?).await?);
        Ok(callers::run(&self.plan, self.setup, start, |_| client.clone()).await)
    }

    fn server_config(&self) -> ServerConfigBuilder {
        let config = ServerConfig::builder().with_simulated_network().with_bind_addr(([0, 0, 0, 0], PORT));
        config.with_identity(self.identity.clone())
    }

    fn client_config(&self) -> Result<ClientConfig> {
        Ok(ClientConfig::trusting(&self.identity).with_server_name(SERVER_NAME).with_simulated_network().build()?)
    }

    /// Connects to all workers.
    async fn workers(&self) -> Result<ClusterChannel> {
        let count = self.plan.workers.count;
        let source: StaticWorkers = WORKERS[..count].iter().map(|worker| addr_of(worker)).collect();
        let client = ClusterClient::builder(source, self.client_config()?);
        let client = match self.setup {
            Setup::Default => client,
            Setup::Reference => client
                .with_strategy(PlainRoundRobin::default())
                .with_load_shedding(false)
                .with_retry_budget(1.0, u32::MAX),
        };
        let channel = client.start().channel("");
        channel.wait_for_workers(count).await?;
        Ok(channel)
    }
}

/// Picks each connected worker in turn, whatever its statistics are.
#[derive(Debug, Default)]
struct PlainRoundRobin(AtomicUsize);

impl Balancer for PlainRoundRobin {
    fn pick<'a>(&self, candidates: &'a Candidates, _: &PickRequest<'_>) -> Option<&'a rpcnet_cluster::balance::Worker> {
        let turn = self.0.fetch_add(1, Ordering::Relaxed);
        candidates.all_workers().get(turn.checked_rem(candidates.len())?)
    }
}

fn addr_of(host: &str) -> SocketAddr {
    SocketAddr::new(turmoil::lookup(host), PORT)
}

const WORKERS: [&str; 4] = ["worker-1", "worker-2", "worker-3", "worker-4"];
const DIRECTOR: &str = "director";
const CALLER: &str = "caller";
const SERVER_NAME: &str = "shop.test";
const PORT: u16 = 7443;

/// The delay of a packet, which is also the step of the simulation.
const LATENCY: Duration = Duration::from_millis(2);
/// The time in which a director connects to its workers, and starts to listen.
const DIRECTOR_START: Duration = Duration::from_millis(50);
const SLOW_LATENCY: Duration = Duration::from_millis(350);
const WANDERING_LATENCY: Duration = Duration::from_millis(250);
