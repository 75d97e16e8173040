//! Workers that fail calls get few of them while a reliable one is idle.

use std::{
    sync::atomic::{AtomicU32, Ordering},
    time::Duration,
};

use rpcnet::{ErrorClass, HandlerError};
use rpcnet_cluster::TestCluster;
use tokio::time::sleep;

#[rpcnet::service]
trait Job {
    async fn run(&self) -> Result<(), HandlerError>;
}

struct Worker {
    /// The worker fails one in this many calls, or none if it is 0.
    fails_every: u32,
    calls: AtomicU32,
}

impl Job for Worker {
    async fn run(&self) -> Result<(), HandlerError> {
        sleep(Duration::from_millis(20)).await;
        match self.calls.fetch_add(1, Ordering::Relaxed).checked_rem(self.fails_every) {
            Some(0) => Err(HandlerError::new(ErrorClass::Internal, "the disk is faulty")),
            _ => Ok(()),
        }
    }
}

fn check(workers: &'static [u32], failures_max: usize) {
    const CALLS: usize = 500;
    let cluster = workers.iter().fold(TestCluster::builder(), |cluster, &fails_every| {
        let worker = move || JobServer::new(Worker { fails_every, calls: AtomicU32::new(0) });
        cluster.with_workers(1, move |server| server.service(worker()))
    });
    cluster.run(async move |cluster| {
        let channel = cluster.channel("role=worker");
        channel.wait_for_workers(workers.len()).await?;
        let client = JobClient::new(channel);
        let mut failures = 0;
        for _ in 0..CALLS {
            failures += usize::from(client.run().await.is_err());
        }
        assert!(failures <= failures_max, "{failures} of {CALLS} calls fail with {workers:?}");
        Ok(())
    });
}

#[test]
fn worker_that_fails_some_calls_gets_few() {
    check(&[5, 0, 0], 8);
}

#[test]
fn healthy_minority_gets_the_calls() {
    check(&[1, 1, 0], 15);
}
