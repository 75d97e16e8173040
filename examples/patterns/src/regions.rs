//! Each region has its own director and workers. If the workers are overloaded or unavailable, the director asks
//! another region for help.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
    time::Duration,
};

use rpcnet::{ClassifiedError, ErrorClass, prelude::*, stream};
use rpcnet_cluster::{ClusterChannel, ClusterMembership, ClusterServer};
use serde::{Deserialize, Serialize};

use crate::node::{Outcome, client, node, say};

/// The error of a task that no worker has completed. Its class lets a cluster client try another director.
#[derive(Debug, Serialize, Deserialize)]
struct Unavailable;

impl ClassifiedError for Unavailable {
    fn class(&self) -> ErrorClass {
        ErrorClass::Unavailable
    }
}

/// Computes tasks. Implemented by workers and directors.
#[rpcnet::service]
trait Compute {
    /// Returns the region that has computed the task.
    #[rpc(idempotent, timeout = "5s")]
    async fn process(&self, task: u32) -> Result<String, Unavailable>;
}

/// Computes tasks for other regions. Implemented by directors.
#[rpcnet::service]
trait Neighbour {
    /// Computes a task in this region. Never forwards it to another region, so that tasks cannot loop between regions.
    #[rpc(idempotent, timeout = "5s")]
    async fn help(&self, task: u32) -> Result<String, Unavailable>;
}

struct Worker(String);

impl Compute for Worker {
    async fn process(&self, _task: u32) -> Result<String, Unavailable> {
        tokio::time::sleep(Duration::from_millis(5)).await;
        Ok(self.0.clone())
    }
}

/// Chooses between two services for each call, which `ComputeServer::forward` cannot do.
#[derive(Clone, Default)]
struct Director(Arc<OnceLock<(ComputeClient<ClusterChannel>, NeighbourClient<ClusterChannel>)>>);

impl Compute for Director {
    async fn process(&self, task: u32) -> Result<String, Unavailable> {
        let (workers, neighbours) = self.0.get().ok_or(Unavailable)?;
        match workers.process(task).await {
            // The call never ran, because the workers are overloaded or there are none.
            Err(CallError::Rpc(error)) if error.executed() == Executed::No => neighbours.help(task).await,
            result => result,
        }
        .map_err(|_| Unavailable)
    }
}

impl Neighbour for Director {
    async fn help(&self, task: u32) -> Result<String, Unavailable> {
        let (workers, _) = self.0.get().ok_or(Unavailable)?;
        workers.process(task).await.map_err(|_| Unavailable)
    }
}

/// Starts the director and the worker of a region.
async fn start(region: &str, seed: Option<&ClusterMembership>) -> Outcome<(ClusterServer, ClusterServer)> {
    let director = Director::default();
    let server = node(&format!("{region}-director"), &[("role", "director"), ("zone", region)], seed)?
        .service(ComputeServer::new(director.clone()))
        .service(NeighbourServer::new(director.clone()))
        .start()
        .await?;
    let cluster = client(server.cluster())?;
    let workers = cluster.channel(&*format!("role=worker, zone={region}"));
    let neighbours = cluster.channel(&*format!("role=director, zone!={region}"));

    let worker = node(&format!("{region}-worker"), &[("role", "worker"), ("zone", region)], Some(server.cluster()))?
        .service(ComputeServer::new(Worker(region.to_owned())))
        .start()
        .await?;
    workers.ready().await?;
    let _ = director.0.set((ComputeClient::new(workers), NeighbourClient::new(neighbours)));
    Ok((server, worker))
}

pub(crate) async fn run() -> Outcome {
    say("\nTwo regions")?;
    let (eu_director, eu_worker) = start("eu", None).await?;
    let (us_director, _us_worker) = start("us", Some(eu_director.cluster())).await?;
    for director in [&eu_director, &us_director] {
        director.cluster().wait_until(|view| view.member_count() == 4).await?;
    }

    let client = ComputeClient::connect(eu_director.local_addr(), ClientConfig::development().build()?).await?;
    let usual = process(&client).await?;
    say(format!("tasks of the region eu are computed in {usual:?}"))?;

    eu_worker.shutdown_now().await;
    let helped = process(&client).await?;
    say(format!("without a worker in eu, they are computed in {helped:?}"))?;
    let expected = [("eu", &usual), ("us", &helped)];
    let is_expected = expected.iter().all(|(region, tasks)| tasks.get(*region) == Some(&TASKS));
    if is_expected { Ok(()) } else { Err("tasks were computed in the wrong region".into()) }
}

/// Computes tasks, and returns how many were computed in each region.
async fn process(client: &ComputeClient) -> Outcome<BTreeMap<String, u32>> {
    let mut results = stream::iter(0..TASKS).map(|task| client.process(task)).buffer_unordered(8);
    let mut tasks_of = BTreeMap::new();
    while let Some(region) = results.next().await {
        *tasks_of.entry(region?).or_default() += 1;
    }
    Ok(tasks_of)
}

const TASKS: u32 = 200;
