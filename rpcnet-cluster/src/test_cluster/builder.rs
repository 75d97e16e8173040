//! Builds and runs the simulation of a [`TestCluster`].

use std::{
    any::Any,
    env,
    error::Error,
    fmt,
    panic::{self, AssertUnwindSafe},
    rc::Rc,
    time::Duration,
};

use futures::{FutureExt, future::LocalBoxFuture};
use rpcnet::{
    __internal::random::{SeededThread, random},
    Server, ServerBuilder,
    interceptors::Interceptor,
};

use super::{TestCluster, TestNode, TestResult, certificates::Certificates, faults::Links, node::World};
use crate::{ClusterClient, ClusterKey, ClusterMembership, ServerBuilderExt};

type Program = Box<dyn Fn(TestNode) -> LocalBoxFuture<'static, TestResult>>;
type Test = Box<dyn FnOnce(TestCluster) -> LocalBoxFuture<'static, TestResult>>;

/// A builder for a [`TestCluster`].
#[must_use = "the cluster does nothing until `run` is called"]
pub struct TestClusterBuilder {
    nodes: Vec<(String, Program)>,
    workers: usize,
    seed: Option<u64>,
    time_limit: Duration,
    has_mutual_tls: bool,
}

impl TestClusterBuilder {
    pub(super) fn new() -> Self {
        Self { nodes: Vec::new(), workers: 0, seed: None, time_limit: Duration::from_mins(5), has_mutual_tls: false }
    }

    /// Adds `count` members with the tag `role=worker`, named `worker-1`, `worker-2` and so on. `configure` adds the
    /// services and interceptors at each start of a worker. The test starts when it is connected to all of them.
    pub fn with_workers<I: Interceptor>(
        mut self,
        count: usize,
        configure: impl Fn(ServerBuilder) -> ServerBuilder<I> + 'static,
    ) -> Self {
        let configure = Rc::new(configure);
        for _ in 0..count {
            self.workers += 1;
            let name = format!("worker-{}", self.workers);
            let configure = Rc::clone(&configure);
            self = self.with_node(name, async move |node| {
                let server = configure(Server::builder(node.server_config().build()?));
                let server = server.enable_cluster(node.cluster_config().with_tag("role", "worker").build()?);
                let server = server.start().await?;
                node.serve(&server).await
            });
        }
        self
    }

    /// Adds a host that runs `program`, such as a director, or a worker with other tags. The host stops when the
    /// program returns, and its error fails the test.
    pub fn with_node(
        mut self,
        name: impl Into<String>,
        program: impl AsyncFn(TestNode) -> TestResult + 'static,
    ) -> Self {
        let program = Rc::new(program);
        let program: Program = Box::new(move |node| {
            let program = Rc::clone(&program);
            Box::pin(async move { program(node).await })
        });
        self.nodes.push((name.into(), program));
        self
    }

    /// Gives each host a certificate with its name, and makes servers require one (default: all servers share one
    /// certificate, and clients have none).
    ///
    /// The name is the host's identity for `allow` and [`Context::peer_identity`](rpcnet::Context::peer_identity):
    /// `test` for the test, and `worker-1` for the first worker. It must be a DNS name.
    pub fn with_mutual_tls(mut self) -> Self {
        self.has_mutual_tls = true;
        self
    }

    /// Sets the [seed](TestCluster#seeds) (default: `TEST_CLUSTER_SEED`, or a random one).
    pub fn with_seed(mut self, seed: u64) -> Self {
        self.seed = Some(seed);
        self
    }

    /// Sets the virtual time after which the test fails (default: 5 minutes).
    pub fn with_time_limit(mut self, limit: Duration) -> Self {
        self.time_limit = limit;
        self
    }

    /// Starts the nodes, and runs `test` to its end. Call it in a `#[test]`, outside of a tokio runtime.
    ///
    /// # Panics
    ///
    /// Panics with the seed if the test or a node fails or panics, or if the time limit passes.
    #[track_caller]
    pub fn run(self, test: impl AsyncFnOnce(TestCluster) -> TestResult + 'static) {
        // The box keeps the simulation from being compiled again for each test.
        self.run_boxed(Box::new(|cluster| Box::pin(test(cluster))));
    }

    #[track_caller]
    fn run_boxed(self, test: Test) {
        let is_async = tokio::runtime::Handle::try_current().is_ok();
        assert!(!is_async, "a `TestCluster` has its own runtimes: use `#[test]` instead of `#[tokio::test]`");
        let given = || {
            let text = env::var(SEED_VARIABLE).ok()?;
            Some(text.trim().parse().unwrap_or_else(|_| panic!("{SEED_VARIABLE} must be a number, not {text:?}")))
        };
        let seed = self.seed.or_else(given).unwrap_or_else(random);
        // With `tokio_unstable`, the panic of a spawned task continues on this thread.
        let result = panic::catch_unwind(AssertUnwindSafe(|| self.simulate(seed, test)));
        if let Err(error) = result.unwrap_or_else(panic_as_error) {
            let flag = if cfg!(tokio_unstable) {
                ""
            } else {
                "\nan exact repetition needs `--cfg tokio_unstable` in both runs"
            };
            panic!("the test cluster failed: {error}{flag}\nrepeat it with {SEED_VARIABLE}={seed}");
        }
    }

    fn simulate(self, seed: u64, test: Test) -> TestResult {
        let _seeded = SeededThread::new(seed);
        let (mut names, programs): (Vec<_>, Vec<_>) = self.nodes.into_iter().unzip();
        names.push(TEST.to_owned());
        if let Some(name) = names.iter().find(|name| names.iter().filter(|other| other == name).count() > 1) {
            return Err(format!("two hosts have the name `{name}`: rename one").into());
        }
        let mut links = vec![Links::default(); names.len()];
        let draining = names.iter().map(|_| Default::default()).collect();
        let mut sim = turmoil::Builder::new()
            .rng_seed(seed)
            .enable_random_order()
            .simulation_duration(Duration::MAX)
            .min_message_latency(Duration::from_millis(1))
            .max_message_latency(Duration::from_millis(3))
            .udp_capacity(4096)
            .build();
        let certificates = match self.has_mutual_tls {
            true => Certificates::mutual(names.iter().map(|name| (name.as_str(), sim.lookup(name.as_str()))))?,
            false => Certificates::shared()?,
        };
        let key = ClusterKey::generate()?;
        let world = Rc::new(World { names, draining, faults: Default::default(), certificates, key });
        for (index, program) in programs.into_iter().enumerate() {
            let shared = Rc::clone(&world);
            sim.host(world.names[index].as_str(), move || {
                let name = shared.names[index].clone();
                let run = program(TestNode { world: Rc::clone(&shared), index });
                async move { catch_panic(run).await.map_err(|error| format!("{name}: {error}").into()) }
            });
        }
        let own = TestNode { world: Rc::clone(&world), index: links.len() - 1 };
        let workers = self.workers;
        sim.client(TEST, catch_panic(async move { test(join(own, workers).await?).await }));
        while !sim.step()? {
            if sim.elapsed() > self.time_limit {
                return Err(format!("it has not ended after {:?} of virtual time", self.time_limit).into());
            }
            world.faults.take().into_iter().for_each(|(fault, _applied)| fault.apply(&mut sim, &world, &mut links));
        }
        Ok(())
    }
}

/// Keeps the message of a host's panic, which tokio discards with `tokio_unstable`.
async fn catch_panic(host: impl Future<Output = TestResult>) -> TestResult {
    AssertUnwindSafe(host).catch_unwind().await.unwrap_or_else(panic_as_error)
}

fn panic_as_error(panic: Box<dyn Any + Send>) -> TestResult {
    let message = panic.downcast_ref::<String>().map(String::as_str).or_else(|| panic.downcast_ref::<&str>().copied());
    Err(format!("panicked with message {:?}", message.unwrap_or_default()).into())
}

/// Starts the test's member, and waits until it is connected to the workers.
async fn join(own: TestNode, workers: usize) -> Result<TestCluster, Box<dyn Error>> {
    let config = own.member_config().with_server_addr((own.addr_of(TEST).ip(), 0)).build()?;
    let membership = ClusterMembership::new(config).await?;
    let client = ClusterClient::new(membership.clone(), own.client_config().build()?);
    client.channel("role=worker").wait_for_workers(workers).await?;
    Ok(TestCluster { world: Rc::clone(&own.world), own, membership, client })
}

impl fmt::Debug for TestClusterBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TestClusterBuilder").field("seed", &self.seed).finish_non_exhaustive()
    }
}

pub(super) const TEST: &str = "test";
const SEED_VARIABLE: &str = "TEST_CLUSTER_SEED";
