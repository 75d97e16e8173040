//! Runs the hosts of a plan.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    future::pending,
    rc::Rc,
    time::Duration,
};

use futures::future::{join_all, try_join_all};
use rpcnet::{Client, ClientConfig, Identity, Server, ServerConfig, ServerConfigBuilder};
use rpcnet_cluster::{ClusterClient, StaticWorkers};
use tokio::time::sleep;
use turmoil::{Builder, Result};

use super::{
    Plan, callers,
    light::{self, Rounds},
    plan::Route,
    service::{Readers, StoreClient, StoreServer},
};
use crate::{
    BuildSeeded, Report,
    link::{Condition, relay},
    misses::{Findings, Miss, MissKind},
};

/// Runs a plan. Reports each failed or hung call, a server that has used too much memory, and a delayed light client.
pub fn run(plan: &Plan) -> Report {
    let Findings { faults: mut violations, misses } = measure(plan);
    violations.extend(misses.iter().map(|miss| format!("a bound is missed: {miss}")));
    Report { violations, ends: Vec::new() }
}

/// Runs a plan. A failed or hung call is a fault. Too much memory and a delayed light client are misses.
#[expect(clippy::print_stdout, reason = "`--nocapture` shows the figures of each plan")]
pub fn measure(plan: &Plan) -> Findings {
    let (world, failure) = simulate(plan);
    let errors = world.errors.take().into_iter().map(|(error, calls)| format!("{calls} calls of {error}"));
    let mut faults = Vec::from_iter(failure.into_iter().chain(errors));
    let budgets = world.peak.get().saturating_sub(plan.unscaled_bytes()) as f64 / plan.scale.budget() as f64;
    let Rounds { alone, beside } = world.rounds.get();
    let slowdown = beside.div_duration_f64(alone);
    println!(
        "seed {}, {:?}: {budgets:.2} budgets; the light client takes {slowdown:.2} times as long",
        plan.seed, plan.route
    );
    if alone.is_zero() {
        faults.push("the light client has completed no round alone".into());
    }
    let memory = Miss::above(BUDGETS_MAX, MissKind::Memory, budgets);
    let misses = Vec::from_iter(memory.into_iter().chain(Miss::above(SLOWDOWN_MAX, MissKind::Slowdown, slowdown)));
    if !faults.is_empty() || !misses.is_empty() {
        println!("a round of the light client takes {alone:?} alone, and {beside:?} beside the others in {plan:?}");
    }
    Findings { faults, misses }
}

/// Runs the hosts of a plan. Returns their state, and the failure of a host.
fn simulate(plan: &Plan) -> (Rc<World>, Option<String>) {
    let mut sim = Builder::new()
        .simulation_duration(2 * callers::PATIENCE)
        .tick_duration(LATENCY)
        .min_message_latency(LATENCY)
        .max_message_latency(LATENCY)
        .udp_capacity(PACKETS_MAX)
        .build_seeded(plan.seed);
    let identity = Identity::self_signed([SERVER]).expect("a valid name");
    let (errors, peak, rounds) = Default::default();
    let world = Rc::new(World { plan: plan.clone(), identity, errors, peak, rounds });
    let shared = || Rc::clone(&world);
    if plan.route == Route::Reverse {
        sim.client(SERVER, shared().call_clients());
    } else {
        let world = shared();
        sim.host(SERVER, move || Rc::clone(&world).serve());
    }
    if matches!(plan.route, Route::Director | Route::Cycle) {
        let world = shared();
        sim.host(WORKER, move || Rc::clone(&world).work(SERVER));
    }
    for address in 0..plan.addresses {
        if let Some(mut speed) = plan.link {
            speed.bits_per_second /= plan.addresses as u64;
            sim.host(link_of(address), move || async move {
                Ok(relay(PORT, (turmoil::lookup(SERVER), PORT).into(), speed, Condition::new(None)).await?)
            });
        }
        let (name, world) = (format!("client-{address}"), shared());
        match plan.route {
            Route::Reverse => {
                sim.host(name, move || Rc::clone(&world).serve_as_clients(world.clients_at(address).count()))
            }
            _ => sim.client(name, world.call_server(address)),
        }
    }
    let light = shared();
    match plan.route {
        Route::Reverse => sim.host(LIGHT, move || Rc::clone(&light).serve_as_clients(1)),
        _ => sim.host(LIGHT, move || Rc::clone(&light).call_server_lightly()),
    }
    let failure = sim.run().err().map(|error| format!("a host has failed: {error}"));
    (world, failure)
}

/// The state that all hosts share.
struct World {
    plan: Plan,
    identity: Identity,
    /// The number of calls with each error.
    errors: RefCell<BTreeMap<String, usize>>,
    /// The most memory that a server has used.
    peak: Cell<usize>,
    rounds: Cell<Rounds>,
}

impl World {
    async fn serve(self: Rc<Self>) -> Result {
        if self.plan.route != Route::Director {
            return self.work(WORKER).await;
        }
        let workers = StaticWorkers::from_iter([(turmoil::lookup(WORKER), PORT).into()]);
        let director = StoreServer::forward(ClusterClient::new(workers, self.client_config()?).channel(""));
        self.watch(&[Server::builder(self.listening().build()?).service(director).start().await?]).await
    }

    /// Runs the handlers. In a cycle, they copy requests to the host `replica`.
    async fn work(self: Rc<Self>, replica: &str) -> Result {
        let readers = Readers::default();
        let server = Server::builder(self.listening().build()?).service(StoreServer::new(readers.clone()));
        let server = server.start().await?;
        if self.plan.route == Route::Cycle {
            let client = StoreClient::connect(format!("{replica}:{PORT}"), self.client_config()?).await?;
            readers.replica.get_or_init(|| client.with_timeout(callers::PATIENCE));
        }
        self.watch(&[server]).await
    }

    async fn call_server_lightly(self: Rc<Self>) -> Result {
        self.call_lightly(Client::connect(format!("{SERVER}:{PORT}"), self.client_config()?).await?).await
    }

    async fn call_lightly(&self, client: Client) -> Result {
        Err(light::run(&self.plan, client, &self.rounds).await.into())
    }

    async fn call_server(self: Rc<Self>, address: usize) -> Result {
        try_join_all(self.clients_at(address).map(async |index| -> Result {
            let host = match self.plan.link {
                Some(_) => &link_of(address),
                None if self.plan.route == Route::Cycle && index % 2 == 1 => WORKER,
                None => SERVER,
            };
            let client = Client::connect(format!("{host}:{PORT}"), self.client_config()?).await?;
            self.call(index, client).await;
            Ok(())
        }))
        .await
        .map(drop)
    }

    async fn call_clients(self: Rc<Self>) -> Result {
        let servers = [Server::builder(self.listening().with_calls_to_clients(true).build()?).start().await?];
        let calls = async {
            while servers[0].peers().len() <= self.plan.clients {
                sleep(LATENCY).await;
            }
            let mut peers = servers[0].peers();
            peers.sort_by_key(|peer| peer.client.peer_addr());
            // The light client's host has the last address.
            let light = peers.pop().expect("all have connected").client;
            let heavy = join_all(peers.into_iter().enumerate().map(|(index, peer)| self.call(index, peer.client)));
            tokio::select! {
                _ = heavy => Ok(()),
                failure = self.call_lightly(light) => failure,
            }
        };
        tokio::select! {
            result = calls => result,
            result = self.watch(&servers) => result,
        }
    }

    async fn serve_as_clients(self: Rc<Self>, count: usize) -> Result {
        let start = async |_| -> Result<_> {
            let server = Server::builder(self.scaled(ServerConfig::without_port()).build()?);
            let server = server.service(StoreServer::new(Readers::default())).start().await?;
            let connection = server.connect(format!("{SERVER}:{PORT}"), self.client_config()?).await?;
            Ok((server, connection))
        };
        let (servers, _connections): (Vec<_>, Vec<_>) = try_join_all((0..count).map(start)).await?.into_iter().unzip();
        self.watch(&servers).await
    }

    fn clients_at(&self, address: usize) -> impl Iterator<Item = usize> {
        (address..self.plan.clients).step_by(self.plan.addresses)
    }

    async fn call(&self, index: usize, client: Client) {
        for error in callers::run(&self.plan, index, client).await {
            let without_numbers = error.split_inclusive(' ').filter(|word| !word.starts_with("192.168.")).collect();
            *self.errors.borrow_mut().entry(without_numbers).or_default() += 1;
        }
    }

    /// Keeps servers running, and records their memory.
    async fn watch(&self, servers: &[Server]) -> Result {
        let monitors = Vec::from_iter(servers.iter().map(Server::monitor));
        loop {
            let Some(used) = monitors.iter().map(|monitor| monitor.load().memory_for_messages).max() else {
                return pending().await;
            };
            self.peak.set(self.peak.get().max(used));
            sleep(LATENCY * monitors.len() as u32).await;
        }
    }

    fn listening(&self) -> ServerConfigBuilder {
        self.scaled(ServerConfig::builder().with_bind_addr(([0, 0, 0, 0], PORT)).with_identity(self.identity.clone()))
    }

    fn scaled(&self, config: ServerConfigBuilder) -> ServerConfigBuilder {
        config
            .with_simulated_network()
            .with_max_message_size(self.plan.scale.message_bytes_max())
            .with_memory_budget(self.plan.scale.budget())
    }

    fn client_config(&self) -> Result<ClientConfig> {
        Ok(ClientConfig::trusting(&self.identity).with_server_name(SERVER).with_simulated_network().build()?)
    }
}

/// Returns the host through which the clients of an address reach the server.
fn link_of(address: usize) -> String {
    format!("link-{address}")
}

const SERVER: &str = "server";
const WORKER: &str = "worker";
const LIGHT: &str = "light";
const PORT: u16 = 7443;

/// The delay of a packet, which is also the step of the simulation.
const LATENCY: Duration = Duration::from_millis(10);

/// The packets that a socket can receive in one step: more than a whole budget, so that a burst loses none of the light
/// client.
const PACKETS_MAX: usize = 131_072;

/// The most memory that a server may use, as a multiple of its budget. First responses and turns lie beyond it.
const BUDGETS_MAX: f64 = 1.5;

/// The longest round of the light client, as a multiple of its round alone.
const SLOWDOWN_MAX: f64 = 2.0;
