//! Runs the hosts of a plan.

use std::{cell::Cell, future::pending, rc::Rc, time::Duration};

use rpcnet::{
    AnyChannel, Channel, Client, ClientConfig, Identity, Server, ServerBuilder, ServerConfig,
    interceptors::ConcurrencyLimit,
};
use rpcnet_cluster::{ClusterChannel, ClusterClient, StaticWorkers};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, sleep_until, timeout},
};
use turmoil::{Builder, Result};

use super::{
    Bottleneck, Figures, Plan, Route, Variation,
    service::{DEAD_KEY, Front, LINK_BITS_PER_SECOND, StoreClient, StoreServer},
};
use crate::{
    BuildSeeded,
    link::{Condition, Speed, relay},
};

/// Runs a plan.
///
/// # Panics
///
/// Panics if a host fails.
pub fn run(plan: Plan) -> Figures {
    let mut sim = Builder::new()
        .simulation_duration(Duration::from_mins(5))
        .tick_duration(LATENCY)
        .min_message_latency(LATENCY)
        .max_message_latency(LATENCY)
        .udp_capacity(PACKETS_MAX)
        .build_seeded(1);
    let identity = Identity::self_signed([SERVER]).expect("a valid name");
    let world = Rc::new(World { plan, identity, figures: Cell::default() });
    let [server, front] = [(); 2].map(|()| Rc::clone(&world));
    if plan.route != Route::Gateway {
        sim.host(SERVER, move || Rc::clone(&server).serve());
    }
    if plan.bottleneck.is_link() {
        let speed = Speed { bits_per_second: LINK_BITS_PER_SECOND, round_trip: ROUND_TRIP };
        sim.host(LINK, move || async move {
            let server = (turmoil::lookup(SERVER), PORT).into();
            Ok(relay(PORT, server, speed, Condition::new(None)).await?)
        });
    }
    if matches!(plan.route, Route::Director | Route::Chain | Route::Twice) {
        sim.host(FRONT, move || Rc::clone(&front).serve_in_front());
    }
    sim.client("callers", Rc::clone(&world).call());
    sim.run().expect("no host fails");
    world.figures.get()
}

/// The state that all hosts share.
struct World {
    plan: Plan,
    identity: Identity,
    figures: Cell<Figures>,
}

impl World {
    async fn serve(self: Rc<Self>) -> Result {
        let _server = self.plan.bottleneck.add_to(self.builder()?).start().await?;
        pending().await
    }

    async fn serve_in_front(self: Rc<Self>) -> Result {
        let builder = match self.plan.route {
            Route::Director => self.builder()?.service(StoreServer::forward(self.cluster().await?)),
            route => {
                let front = Front(StoreClient::new(self.connect(self.way()).await?), route.calls());
                self.builder()?.service(StoreServer::new(front))
            }
        };
        let _server = builder.start().await?;
        pending().await
    }

    async fn call(self: Rc<Self>) -> Result {
        sleep(START_TIME).await;
        let mut local = None;
        let channel = match self.plan.route {
            Route::Direct => AnyChannel::new(self.connect(self.way()).await?),
            Route::Cluster => AnyChannel::new(self.cluster().await?),
            Route::Director | Route::Chain | Route::Twice => AnyChannel::new(self.connect(FRONT).await?),
            Route::Gateway => {
                AnyChannel::new(local.insert(self.plan.bottleneck.add_to(self.builder()?).start().await?).channel())
            }
        };
        let limit = self.plan.bottleneck.is_link().then(|| ConcurrencyLimit::refuse_above(CALLS_MAX));
        let client = StoreClient::new(AnyChannel::new(channel.with_interceptor(limit)));
        self.figures.set(offer(self.plan, client).await);
        Ok(())
    }

    /// Returns the host through which the server is called.
    fn way(&self) -> &'static str {
        if self.plan.bottleneck.is_link() { LINK } else { SERVER }
    }

    async fn connect(&self, host: &str) -> Result<Client> {
        Ok(Client::connect(format!("{host}:{PORT}"), self.client_config()?).await?)
    }

    async fn cluster(&self) -> Result<ClusterChannel> {
        let workers = StaticWorkers::from_iter([(turmoil::lookup(self.way()), PORT).into()]);
        let channel = ClusterClient::new(workers, self.client_config()?).channel("");
        channel.wait_for_workers(1).await?;
        Ok(channel)
    }

    fn builder(&self) -> Result<ServerBuilder> {
        let config = ServerConfig::builder().with_bind_addr(([0, 0, 0, 0], PORT)).with_identity(self.identity.clone());
        Ok(Server::builder(config.with_simulated_network().build()?))
    }

    fn client_config(&self) -> Result<ClientConfig> {
        let config = ClientConfig::trusting(&self.identity).with_server_name(SERVER);
        Ok(config.with_simulated_network().build()?)
    }
}

/// Makes the calls of a plan at fixed times.
async fn offer(Plan { bottleneck, route, load, variation }: Plan, client: StoreClient<AnyChannel>) -> Figures {
    let capacity = bottleneck.capacity() / f64::from(route.calls());
    let limit = bottleneck.timeout();
    let send = |request, limit| match bottleneck {
        Bottleneck::ImpatientCallers => timeout(limit, client.get(request)),
        _ => timeout(Duration::MAX, client.with_timeout(limit).get(request)),
    };
    let (start, mut at) = (Instant::now(), Duration::ZERO);
    let (mut calls, mut patient_calls) = (JoinSet::new(), JoinSet::new());
    let counted = limit * SETTLING_TIMEOUTS..limit * OVERLOAD_TIMEOUTS;
    while at < counted.end + limit * RECOVERY_TIMEOUTS {
        sleep_until(start + at).await;
        let request = bottleneck.message(Bottleneck::Uplink);
        match variation {
            Variation::MixedTimeouts if at >= limit * patient_calls.len() as u32 => {
                patient_calls.spawn(send(request.clone(), PATIENT_TIMEOUTS * limit));
            }
            Variation::DeadBackend if calls.len() % CALLS_PER_DEAD_ONE == 0 => {
                drop(tokio::spawn(send(DEAD_KEY, limit)))
            }
            _ => {}
        }
        let call = send(request, limit);
        calls.spawn(async move { (at, matches!(call.await, Ok(Ok(_))).then(|| start.elapsed())) });
        at += Duration::from_secs_f64(1.0 / capacity / if at < counted.end { load } else { NORMAL_LOAD });
    }
    let calls = calls.join_all().await;
    let successes = calls.iter().filter(|(_, end)| end.is_some_and(|end| counted.contains(&end))).count();
    let last_failure = calls.iter().filter(|(_, end)| end.is_none()).map(|(at, _)| *at).max().unwrap_or_default();
    Figures {
        successes: successes as f64 / capacity / (counted.end - counted.start).as_secs_f64(),
        recovery: last_failure.saturating_sub(counted.end).div_duration_f64(limit),
        patient_failures: patient_calls.join_all().await.iter().filter(|end| !matches!(end, Ok(Ok(_)))).count(),
    }
}

const SERVER: &str = "server";
const FRONT: &str = "front";
const LINK: &str = "link";
const PORT: u16 = 7443;

/// The delay of a packet, which is also the step of the simulation.
const LATENCY: Duration = Duration::from_millis(1);
const ROUND_TRIP: Duration = Duration::from_millis(20);

/// The packets that a socket can receive in one step.
const PACKETS_MAX: usize = 4096;

/// The time in which the servers start and connect.
const START_TIME: Duration = Duration::from_secs(1);

/// The phases of a run, in timeouts of its calls. Successes count from the end of the first to the end of the overload.
const SETTLING_TIMEOUTS: u32 = 10;
const OVERLOAD_TIMEOUTS: u32 = 15;
const RECOVERY_TIMEOUTS: u32 = 5;

const NORMAL_LOAD: f64 = 0.5;

/// The time of a patient call, in timeouts of the others.
const PATIENT_TIMEOUTS: u32 = 10;

const CALLS_PER_DEAD_ONE: usize = 100;

/// A client's limit: the calls that its link carries in a quarter of their timeout.
const CALLS_MAX: usize = 6;
