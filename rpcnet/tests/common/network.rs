//! Runs a test on either network.
//!
//! By default, all its clients and servers share the loopback interface of one simulated host, in virtual time.
//! `TEST_CLUSTER_SEED` seeds the simulation. With `TEST_NETWORK=real`, or without the feature `simulation`, the test
//! gets the system's sockets and two worker threads.
//!
//! The simulated host has only UDP, reports no closed ports, and does not distinguish the addresses of clients. Its
//! time stands still while any task is ready, so a loop that polls a condition must sleep.

use std::{
    cell::Cell,
    env::{self, VarError},
    net::SocketAddr,
    rc::Rc,
};

use futures::future::LocalBoxFuture;
use rpcnet::{ClientConfig, ClientConfigBuilder, ServerConfig, ServerConfigBuilder};

/// Runs `test` to its end. Its configurations must come from this module.
pub fn run<T: 'static>(test: impl Future<Output = T> + 'static) -> T {
    let result = Rc::new(Cell::new(None));
    let slot = Rc::clone(&result);
    run_boxed(Box::pin(async move { slot.set(Some(test.await)) }));
    result.take().expect("the test has ended")
}

/// Is not generic, so that the runtimes are compiled once instead of once for each test.
fn run_boxed(test: LocalBoxFuture<'static, ()>) {
    match env::var("TEST_NETWORK").as_deref() {
        #[cfg(feature = "simulation")]
        Ok("simulated") | Err(VarError::NotPresent) => simulate(test),
        #[cfg(not(feature = "simulation"))]
        Err(VarError::NotPresent) => run_on_threads(test),
        Ok("real") => run_on_threads(test),
        other => panic!("TEST_NETWORK must be `real`, or `simulated` with the feature `simulation`, not {other:?}"),
    }
}

fn run_on_threads(test: LocalBoxFuture<'static, ()>) {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    runtime.expect("a runtime").block_on(test);
}

#[cfg(feature = "simulation")]
#[expect(clippy::print_stderr, reason = "the test harness shows the seed if the test fails")]
fn simulate(test: LocalBoxFuture<'static, ()>) {
    const TIME_LIMIT: std::time::Duration = std::time::Duration::from_mins(10);
    const PACKETS_PER_SOCKET: usize = 4096;
    let seed = env::var("TEST_CLUSTER_SEED").map_or(Ok(0), |seed| seed.trim().parse());
    let seed = seed.expect("TEST_CLUSTER_SEED is a number");
    eprintln!("simulated with TEST_CLUSTER_SEED={seed}");
    NEXT_PORT.set(FIRST_PORT);
    let _seeded = rpcnet::__internal::random::SeededThread::new(seed);
    let mut simulation =
        turmoil::Builder::new().rng_seed(seed).simulation_duration(TIME_LIMIT).udp_capacity(PACKETS_PER_SOCKET).build();
    simulation.client("test", async {
        test.await;
        Ok(())
    });
    simulation.run().expect("the test passes");
}

/// Returns whether the caller runs on the simulated host.
pub fn is_simulated() -> bool {
    #[cfg(feature = "simulation")]
    return turmoil::in_simulation();
    #[cfg(not(feature = "simulation"))]
    return false;
}

/// Returns the default settings of a development server on the caller's network.
pub fn server() -> ServerConfigBuilder {
    attach_server(ServerConfig::development())
}

/// Returns the default settings of a development client on the caller's network.
pub fn client() -> ClientConfigBuilder {
    attach_client(ClientConfig::development())
}

/// Makes a server use the caller's network.
pub fn attach_server(config: ServerConfigBuilder) -> ServerConfigBuilder {
    #[cfg(feature = "simulation")]
    if is_simulated() {
        return config.with_simulated_network();
    }
    config
}

/// Makes a client use the caller's network.
pub fn attach_client(config: ClientConfigBuilder) -> ClientConfigBuilder {
    #[cfg(feature = "simulation")]
    if is_simulated() {
        return config.with_simulated_network();
    }
    config
}

/// Returns a new address of the simulated host, which does not assign its port or the next one.
pub fn simulated_addr() -> SocketAddr {
    let port = NEXT_PORT.get();
    NEXT_PORT.set(port + 2);
    ([127, 0, 0, 1], port).into()
}

const FIRST_PORT: u16 = 7_900;

thread_local!(static NEXT_PORT: Cell<u16> = const { Cell::new(FIRST_PORT) });
