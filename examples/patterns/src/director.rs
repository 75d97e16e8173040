//! Clients only know the director's address. The director forwards their tasks to the workers, which it discovers by
//! gossip.

use std::{collections::BTreeMap, time::Duration};

use rpcnet::{prelude::*, stream};
use rpcnet_cluster::{ClusterConfig, ClusterMembership, Profile};

use crate::node::{Outcome, client, node, say};

/// Computes tasks. The workers implement it, and the director forwards it.
#[rpcnet::service]
trait Compute {
    /// Returns the name of the worker that has computed the task.
    #[rpc(idempotent, timeout = "5s")]
    async fn process(&self, task: u32) -> String;
}

struct Worker(&'static str);

impl Compute for Worker {
    async fn process(&self, _task: u32) -> String {
        tokio::time::sleep(Duration::from_millis(5)).await;
        self.0.to_owned()
    }
}

pub(crate) async fn run() -> Outcome {
    say("\nA director and three workers")?;
    let config = ClusterConfig::builder().with_node_id("director").with_profile(Profile::Local).build()?;
    let cluster = ClusterMembership::new(config).await?;
    let mut workers = Vec::new();
    for name in ["worker-a", "worker-b", "worker-c"] {
        let worker = node(name, &[("role", "worker")], Some(&cluster))?.service(ComputeServer::new(Worker(name)));
        workers.push(worker.start().await?);
    }

    let channel = client(&cluster)?.channel("role=worker");
    channel.wait_for_workers(workers.len()).await?;
    let director =
        Server::builder(ServerConfig::development().build()?).service(ComputeServer::forward(channel)).start().await?;

    let client = ComputeClient::connect(director.local_addr(), ClientConfig::development().build()?).await?;
    let mut results = stream::iter(0..TASKS).map(|task| client.process(task)).buffer_unordered(8);
    let (mut completed, mut tasks_of) = (0, BTreeMap::<String, u32>::new());
    while let Some(worker) = results.next().await {
        *tasks_of.entry(worker?).or_default() += 1;
        completed += 1;
        if completed == TASKS / 3 {
            say("worker-a stops without completing its tasks")?;
            workers.remove(0).shutdown_now().await;
        }
    }
    say(format!("all {completed} tasks were computed: {tasks_of:?}"))?;
    if tasks_of.len() == 3 { Ok(()) } else { Err("not all workers were used".into()) }
}

const TASKS: u32 = 600;
