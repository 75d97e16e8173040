//! Directors that share the agents which have dialed in. The test's host can be a caller, an agent or a director.

mod access;
mod calls;
mod moves;
mod seeded;

use std::{
    collections::{BTreeMap, BTreeSet},
    error::Error,
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use rpcnet::{HandlerError, ServerBuilder, channels::RoutedCall, prelude::*, stream};
use rpcnet_cluster::{
    ClusterChannel, ClusterClient, DialIn, DialInWorkers, Directors, LoadBalancingStrategy, StaticWorkers, TestCluster,
    TestClusterBuilder, TestNode,
};
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

const SECOND: Duration = Duration::from_secs(1);
/// The time for a message to pass two directors and for its effect to show, with a wide margin.
const MOMENT: Duration = Duration::from_millis(200);
const ITEM_INTERVAL: Duration = Duration::from_millis(100);
/// The duration of a command that outlasts its test.
const ENDLESS_MS: u64 = 3_600_000;

/// The context of a call, as its agent sees it.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Observed {
    agent: String,
    user: Option<String>,
    /// The metadata entries `tenant` and `note`.
    metadata: (Option<String>, Option<String>),
    time_left: Option<Duration>,
}

/// Directors [route] each call by its argument `agent`. The [`Ledger`] records the calls that have an `id`.
#[rpcnet::service]
pub(crate) trait Agent {
    async fn observe(&self, agent: String) -> Result<Observed, HandlerError>;
    /// Waits, and returns the name of the agent.
    async fn command(&self, agent: String, id: u32, duration_ms: u64) -> String;
    #[rpc(idempotent)]
    async fn query(&self, agent: String, id: u32, duration_ms: u64) -> String;
    /// Streams numbers without an end.
    #[rpc(resume = from)]
    async fn numbers(&self, agent: String, id: u32, from: u32) -> impl Stream<Item = u32>;
    async fn sum(&self, agent: String, id: u32, terms: Streaming<u32>) -> Result<u32, HandlerError>;
    async fn double(&self, agent: String, terms: Streaming<u32>) -> impl Stream<Item = Result<u32, HandlerError>>;
}

/// A forwarded service that an agent on the test's host may call.
#[rpcnet::service(allow("test", "a", "b"))]
pub(crate) trait Neighbor {
    async fn greet(&self, agent: String) -> String;
}

/// The service that a director serves itself.
#[rpcnet::service]
pub(crate) trait Hub {
    async fn name(&self) -> String;
    async fn agents(&self) -> Vec<String>;
}

/// One start of a handler.
struct Run {
    id: u32,
    /// The argument `agent`.
    intended: String,
    agent: String,
    handler: Weak<()>,
}

/// The state that all hosts share.
#[derive(Default)]
struct Ledger {
    runs: Vec<Run>,
    revoked: BTreeSet<String>,
    /// The director that the host of each agent dials at its next start.
    homes: BTreeMap<String, &'static str>,
}

struct MyAgent {
    name: String,
    ledger: Arc<Mutex<Ledger>>,
}

impl MyAgent {
    /// Records a run, which lasts until the result is dropped.
    fn record(&self, intended: String, id: u32) -> Arc<()> {
        let running = Arc::new(());
        let run = Run { id, intended, agent: self.name.clone(), handler: Arc::downgrade(&running) };
        self.ledger.lock().runs.push(run);
        running
    }
}

impl Agent for MyAgent {
    async fn observe(&self, _: String) -> Result<Observed, HandlerError> {
        let call = Context::current().expect("a call");
        let entry = |name: &str| call.metadata().text(name).map(String::from);
        Ok(Observed {
            agent: self.name.clone(),
            user: call.user_id().map(String::from),
            metadata: (entry("tenant"), entry("note")),
            time_left: call.time_left(),
        })
    }

    async fn command(&self, agent: String, id: u32, duration_ms: u64) -> String {
        let _running = self.record(agent, id);
        sleep(Duration::from_millis(duration_ms)).await;
        self.name.clone()
    }

    async fn query(&self, agent: String, id: u32, duration_ms: u64) -> String {
        self.command(agent, id, duration_ms).await
    }

    async fn numbers(&self, agent: String, id: u32, from: u32) -> impl Stream<Item = u32> {
        stream::unfold((from, self.record(agent, id)), |(number, running)| async move {
            sleep(ITEM_INTERVAL).await;
            Some((number, (number + 1, running)))
        })
    }

    async fn sum(&self, agent: String, id: u32, mut terms: Streaming<u32>) -> Result<u32, HandlerError> {
        let _running = self.record(agent, id);
        let mut sum = 0;
        while let Some(term) = terms.next().await {
            sum += term?;
        }
        Ok(sum)
    }

    async fn double(&self, _: String, terms: Streaming<u32>) -> impl Stream<Item = Result<u32, HandlerError>> {
        terms.map(|term| Ok(term? * 2))
    }
}

impl Neighbor for MyAgent {
    async fn greet(&self, _: String) -> String {
        self.name.clone()
    }
}

struct MyHub {
    name: String,
    agents: ClusterClient,
}

impl Hub for MyHub {
    async fn name(&self) -> String {
        self.name.clone()
    }

    async fn agents(&self) -> Vec<String> {
        names(&self.agents)
    }
}

fn names(agents: &ClusterClient) -> Vec<String> {
    agents.all_workers().iter().map(|agent| agent.id().to_string()).collect()
}

/// Chooses the agent with a name, or any agent with a tag such as `role=db`.
fn route(agents: &ClusterClient, call: &RoutedCall<'_>) -> Result<ClusterChannel, RpcError> {
    match call.argument::<String>("agent")?.as_str() {
        "retired" => Err(HandlerError::not_found("the agent is retired").into()),
        "locked" => Err(HandlerError::denied("the agent is locked").into()),
        filter if filter.contains('=') => Ok(agents.channel(filter)),
        name => Ok(agents.channel_to(name)),
    }
}

/// The settings of directors and agents.
#[derive(Clone)]
struct Fleet {
    directors: &'static [&'static str],
    shares_agents: bool,
    /// Gets the name of the director too.
    configure_director: fn(ServerBuilder, &str) -> ServerBuilder,
    configure_agent: fn(ServerBuilder) -> ServerBuilder,
    ledger: Arc<Mutex<Ledger>>,
}

impl Fleet {
    fn new(directors: &'static [&'static str]) -> Self {
        Self {
            directors,
            shares_agents: true,
            configure_director: |server, _| server,
            configure_agent: |server| server,
            ledger: Arc::default(),
        }
    }

    /// Returns a cluster with the directors other than `test`, and with these pairs of an agent and its director.
    fn hosts(&self, agents: &[(&str, &'static str)]) -> TestClusterBuilder {
        let mut hosts = TestCluster::builder().with_mutual_tls().with_time_limit(90 * SECOND);
        for &name in self.directors.iter().filter(|name| **name != "test") {
            let fleet = self.clone();
            hosts = hosts.with_node(name, async move |node| {
                let (server, _agents) = fleet.start_director(&node).await?;
                node.serve(&server).await
            });
        }
        for &(name, home) in agents {
            self.ledger.lock().homes.insert(name.to_owned(), home);
            let fleet = self.clone();
            hosts = hosts.with_node(name, async move |node| {
                let home = fleet.ledger.lock().homes[node.name()];
                let (server, _directors) = fleet.start_agent(&node, node.name(), home).await?;
                node.serve(&server).await
            });
        }
        hosts
    }

    fn run(self, agents: &[(&str, &'static str)], test: impl AsyncFnOnce(TestCluster, Self) -> Outcome + 'static) {
        self.hosts(agents).run(async move |cluster| test(cluster, self).await);
    }

    fn director_source(&self, node: &TestNode) -> StaticWorkers {
        StaticWorkers::from_targets(self.directors.iter().map(|name| node.addr_of(name)))
    }

    /// Returns the server of a director that forwards nothing yet, and its client. Accepts any name that is not revoked.
    fn bare_director(&self, node: &TestNode) -> Outcome<(ServerBuilder, ClusterClient)> {
        let ledger = Arc::clone(&self.ledger);
        let mut workers = DialInWorkers::new(move |worker| match ledger.lock().revoked.contains(worker.name) {
            true => Err("revoked".into()),
            false => Ok(worker.tags.clone()),
        });
        if self.shares_agents {
            workers = workers.with_other_directors(self.director_source(node), self.directors.iter().copied());
        }
        let server = Server::builder(node.server_config().with_calls_to_clients(true).build()?);
        let server = (self.configure_director)(server.service(workers.service()), node.name());
        let agents = ClusterClient::builder(workers, node.client_config().build()?);
        let agents = agents.with_strategy(LoadBalancingStrategy::RoundRobin).start();
        Ok((server.service(HubServer::new(MyHub { name: node.name().into(), agents: agents.clone() })), agents))
    }

    async fn start_director(&self, node: &TestNode) -> Outcome<(Server, ClusterClient)> {
        let (server, agents) = self.bare_director(node)?;
        let (for_agent, for_neighbor) = (agents.clone(), agents.clone());
        let server = server
            .service(AgentServer::forward_with(agents.channel(""), move |_, call| route(&for_agent, call)))
            .service(NeighborServer::forward_with(agents.channel(""), move |_, call| route(&for_neighbor, call)));
        Ok((server.start().await?, agents))
    }

    fn handler(&self, name: &str) -> MyAgent {
        MyAgent { name: name.into(), ledger: Arc::clone(&self.ledger) }
    }

    async fn start_agent_server(&self, node: &TestNode) -> Outcome<Server> {
        let server = Server::builder(ServerConfig::without_port().with_simulated_network().build()?)
            .service(AgentServer::new(self.handler(node.name())))
            .service(NeighborServer::new(self.handler(node.name())));
        Ok((self.configure_agent)(server).start().await?)
    }

    /// Starts an agent that claims `name`, and responds with the name of its host. `web-1` has the tag `role=web`.
    async fn start_agent(&self, node: &TestNode, name: &str, director: &str) -> Outcome<(Server, Directors)> {
        let server = self.start_agent_server(node).await?;
        let role = name.split_once('-').map_or(name, |(role, _)| role);
        let agent = DialIn::new(name, node.client_config().build()?).with_tag("role", role);
        let directors = agent.with_director(node.addr_of(director)).start(&server)?;
        Ok((server, directors))
    }

    /// Connects to all directors, which take turns.
    async fn connect_to_all(&self, cluster: &TestCluster) -> Outcome<ClusterChannel> {
        let node = cluster.node();
        let client = ClusterClient::builder(self.director_source(node), node.client_config().build()?);
        let directors = client.with_strategy(LoadBalancingStrategy::RoundRobin).start().channel("");
        directors.wait_for_workers(self.directors.len()).await?;
        Ok(directors)
    }

    fn run_count(&self) -> usize {
        self.ledger.lock().runs.len()
    }

    /// Waits for a [`MOMENT`] until exactly `count` handlers run.
    async fn expect_running(&self, count: usize) -> Outcome {
        let running = || self.ledger.lock().runs.iter().filter(|run| run.handler.strong_count() > 0).count();
        let waited = timeout(MOMENT, until(|| running() == count)).await;
        Ok(waited.map_err(|_| format!("{} handlers run instead of {count}", running()))?)
    }
}

/// Connects to a director, and waits until it lists `agent_count` agents.
async fn connect(cluster: &TestCluster, director: &str, agent_count: usize) -> Outcome<Client> {
    let client = Client::connect(cluster.node().addr_of(director), cluster.node().client_config().build()?).await?;
    while HubClient::new(client.clone()).agents().await?.len() != agent_count {
        sleep(POLL_INTERVAL).await;
    }
    Ok(client)
}

async fn until(condition: impl Fn() -> bool) {
    while !condition() {
        sleep(POLL_INTERVAL).await;
    }
}

/// Calls an agent until the host `expected` responds.
async fn until_reachable(agents: &AgentClient, name: &str, expected: &str) {
    let agents = agents.with_timeout(MOMENT);
    while !agents.observe(name.into()).await.is_ok_and(|observed| observed.agent == expected) {
        sleep(POLL_INTERVAL).await;
    }
}

fn failure<T>(result: Result<T, RpcError>) -> (ErrorKind, Executed) {
    let error = result.map(drop).expect_err("a failure");
    (error.kind(), error.executed())
}

const POLL_INTERVAL: Duration = Duration::from_millis(20);
