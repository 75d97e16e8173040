//! Calls and streams to each agent, while directors and agents are restarted, killed and partitioned.
//!
//! The tests call 4 agents through 3 directors that share them, and keep a resumable stream open to each agent. A seed
//! kills, drains, restarts and partitions directors and agents. A restarted agent can join another director. Only
//! idempotent calls may run twice, no call may run at the wrong agent, and `executed()` must be truthful. Streams must
//! deliver each item once. Within 30 s after the faults, each stream must continue, and each director must reach each
//! agent. `.ci/release capacity` runs the scenario with 100 agents.

use std::{cell::Cell, collections::BTreeSet, time::Duration};

use futures::future::try_join_all;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use rpcnet::{PlainResponseStream, prelude::*, stream};
use rpcnet_cluster::{ClusterChannel, TestCluster};
use simulation_tests::seeds_or;
use tokio::time::{sleep, timeout};

use super::{AgentClient, Fleet, Outcome, SECOND, connect, until_reachable};

const DIRECTORS: &[&str] = &["a", "b", "c"];
const CALL_TIMEOUT: Duration = Duration::from_secs(2);
/// The time after the last fault within which all streams must continue, and all agents must be reachable.
const RECOVERY_TIME: Duration = Duration::from_secs(30);
/// The id of all streams. The ids of other calls are higher.
const STREAM_ID: u32 = 0;

#[test]
fn calls_and_streams_keep_their_guarantees_under_faults() {
    for seed in seeds_or(0..2) {
        simulate(seed, 4, 10);
    }
}

#[test]
#[ignore = "takes minutes in a debug build; `.ci/release capacity` runs it"]
fn hundred_workers_act_as_one_fleet_under_faults() {
    for seed in seeds_or([0]) {
        simulate(seed, 100, 40);
    }
}

/// The result of a call that is no stream of responses.
#[derive(Debug)]
struct Ended {
    id: u32,
    is_idempotent: bool,
    result: Result<(), Executed>,
}

struct Simulation {
    cluster: TestCluster,
    fleet: Fleet,
    agents: Vec<String>,
    last_id: Cell<u32>,
    have_faults_ended: Cell<bool>,
}

fn simulate(seed: u64, agent_count: usize, fault_count: usize) {
    let agents: Vec<_> = (1..=agent_count).map(|number| format!("web-{number}")).collect();
    let homes: Vec<_> = agents.iter().map(String::as_str).zip(DIRECTORS.iter().copied().cycle()).collect();
    let fleet = Fleet::new(DIRECTORS);
    fleet.hosts(&homes).with_seed(seed).with_time_limit(180 * SECOND).run(async move |cluster| {
        let simulation =
            Simulation { cluster, fleet, agents, last_id: Cell::new(STREAM_ID), have_faults_ended: Cell::new(false) };
        let result = simulation.run(StdRng::seed_from_u64(seed), fault_count).await;
        Ok(result.map_err(|error| format!("SIMULATION_SEED={seed}: {error}"))?)
    });
}

impl Simulation {
    async fn run(&self, mut rng: StdRng, fault_count: usize) -> Outcome {
        for director in DIRECTORS {
            connect(&self.cluster, director, self.agents.len()).await?;
        }
        let client = AgentClient::new(self.fleet.connect_to_all(&self.cluster).await?);
        let streams = try_join_all(self.agents.iter().map(|name| client.numbers(name.clone(), STREAM_ID, 0))).await?;
        let readers = try_join_all(self.agents.iter().zip(streams).map(|(name, numbers)| self.read(name, numbers)));
        let client = client.with_timeout(CALL_TIMEOUT);
        let callers = self.agents.iter().map(|name| self.call(&client, name, StdRng::seed_from_u64(rng.random())));
        let callers = try_join_all(callers.collect::<Vec<_>>());
        let (_, ended, ()) = tokio::try_join!(readers, callers, self.cause_faults(rng, fault_count))?;

        for director in DIRECTORS {
            let node = self.cluster.node();
            let client = &AgentClient::connect(node.addr_of(director), node.client_config().build()?).await?;
            try_join_all(self.agents.iter().map(|name| async move {
                let reached = timeout(RECOVERY_TIME, until_reachable(client, name, name)).await;
                reached.map_err(|_| format!("{name} is unreachable through {director}"))
            }))
            .await?;
        }
        self.check(&ended.into_iter().flatten().collect::<Vec<_>>())
    }

    /// Causes the faults, and then repairs all hosts and links.
    async fn cause_faults(&self, mut rng: StdRng, count: usize) -> Outcome {
        let cluster = &self.cluster;
        let mut stopped = BTreeSet::new();
        for _ in 0..count {
            sleep(Duration::from_millis(rng.random_range(100..1500))).await;
            let director = DIRECTORS[rng.random_range(0..DIRECTORS.len())];
            // A fault hits a director, or a tenth of the agents.
            let victims: Vec<&str> = match rng.random_bool(0.5) {
                true => vec![director],
                false => (0..self.agents.len().div_ceil(10))
                    .map(|_| self.agents[rng.random_range(0..self.agents.len())].as_str())
                    .collect(),
            };
            match rng.random_range(0..7) {
                0 => {
                    for host in victims {
                        cluster.kill(host).await;
                        stopped.insert(host);
                    }
                }
                1 => {
                    for host in victims {
                        cluster.drain(host).await;
                        stopped.insert(host);
                    }
                }
                2 | 3 => {
                    for host in victims {
                        // An agent moves to this director.
                        self.fleet.ledger.lock().homes.insert(host.into(), director);
                        cluster.restart(host).await;
                        stopped.remove(host);
                    }
                }
                4 => cluster.partition(&victims).await,
                5 => cluster.partition(&self.with_its_agents(director)).await,
                _ => self.repair(&mut stopped).await,
            }
        }
        sleep(SECOND).await;
        self.repair(&mut stopped).await;
        self.have_faults_ended.set(true);
        Ok(())
    }

    fn with_its_agents(&self, director: &'static str) -> Vec<&str> {
        let ledger = self.fleet.ledger.lock();
        let agents = self.agents.iter().map(String::as_str).filter(|name| ledger.homes[*name] == director);
        agents.chain([director]).collect()
    }

    async fn repair(&self, stopped: &mut BTreeSet<&str>) {
        self.cluster.heal().await;
        while let Some(host) = stopped.pop_first() {
            self.cluster.restart(host).await;
        }
    }

    /// Reads a stream until it has delivered some items after the faults.
    async fn read(&self, name: &str, mut numbers: PlainResponseStream<u32>) -> Outcome {
        let (mut expected, mut items_left, mut time_left) = (0, 5, RECOVERY_TIME);
        while items_left > 0 {
            let has_ended = self.have_faults_ended.get();
            match timeout(SECOND, numbers.next()).await {
                Ok(Some(Ok(number))) if number == expected => {
                    expected += 1;
                    items_left -= u32::from(has_ended);
                }
                Ok(item) => return Err(format!("the stream of {name} has {item:?} instead of {expected}").into()),
                Err(_) if has_ended => {
                    time_left = time_left.checked_sub(SECOND).ok_or_else(|| format!("the stream of {name} hangs"))?;
                }
                Err(_) => {}
            }
        }
        Ok(())
    }

    /// Calls one agent until the faults end.
    async fn call(&self, client: &AgentClient<ClusterChannel>, name: &str, mut rng: StdRng) -> Outcome<Vec<Ended>> {
        let mut ended = Vec::new();
        while !self.have_faults_ended.get() {
            let id = self.last_id.get() + 1;
            self.last_id.set(id);
            let (shape, duration_ms) = (rng.random_range(0..3_u8), rng.random_range(0..400_u64));
            let is_idempotent = shape == 0;
            let call = async {
                match shape {
                    0 => client.query(name.into(), id, duration_ms).await.map(drop).map_err(|error| error.executed()),
                    1 => client.command(name.into(), id, duration_ms).await.map(drop).map_err(|error| error.executed()),
                    _ => {
                        let sum = client.sum(name.into(), id, stream::iter([1, 2, 3])).await;
                        sum.map(|sum| assert_eq!(sum, 6, "a truncated upload")).map_err(|error| error.executed())
                    }
                }
            };
            let result = timeout(CALL_TIMEOUT + SECOND, call).await.map_err(|_| format!("a call to {name} hangs"))?;
            ended.push(Ended { id, is_idempotent, result });
            sleep(Duration::from_millis(rng.random_range(10..200))).await;
        }
        Ok(ended)
    }

    fn check(&self, calls: &[Ended]) -> Outcome {
        let ledger = self.fleet.ledger.lock();
        let mut run_counts = vec![0_u32; self.last_id.get() as usize + 1];
        for run in &ledger.runs {
            if run.agent != run.intended {
                return Err(format!("a call for {} has run at {}", run.intended, run.agent).into());
            }
            run_counts[run.id as usize] += 1;
        }
        for call in calls {
            let most = if call.is_idempotent { u32::MAX } else { 1 };
            let allowed = match call.result {
                Ok(()) | Err(Executed::Yes) => 1..=most,
                Err(Executed::No) => 0..=0,
                Err(_) => 0..=most,
            };
            let runs = run_counts[call.id as usize];
            if !allowed.contains(&runs) {
                return Err(format!("{call:?} has run {runs} times").into());
            }
        }
        assert!(calls.iter().any(|call| call.result.is_ok()), "no call has succeeded");
        Ok(())
    }
}
