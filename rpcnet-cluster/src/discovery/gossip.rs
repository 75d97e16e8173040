//! Finds workers through gossip membership.

use std::time::Duration;

use rpcnet::__internal::timing::RateLimiter;
use tokio::time::sleep_until;

use super::{WorkerSink, WorkerSource};
use crate::{ClusterMembership, Filter, LoadBalancingStrategy, WorkerRegistry, balance::WorkerInfo};

impl WorkerSource for ClusterMembership {
    /// Reports every member that has a server, including this node. The filter of each channel selects its workers.
    async fn run(self, workers: WorkerSink) {
        follow(&self, &Filter::any(), &workers).await;
    }
}

impl WorkerSource for WorkerRegistry {
    /// Reports the registry's workers.
    async fn run(self, workers: WorkerSink) {
        follow(self.cluster(), self.workers_filter(), &workers).await;
    }

    fn chosen_strategy(&self) -> Option<LoadBalancingStrategy> {
        Some(self.strategy()).filter(|strategy| *strategy != LoadBalancingStrategy::default())
    }
}

async fn follow(cluster: &ClusterMembership, filter: &Filter, workers: &WorkerSink) {
    let _following = workers.follow(cluster);
    let mut seen = None;
    // A hostile member can change its record hundreds of times per second, and the client checks all workers after each
    // report.
    let mut limiter = RateLimiter::new(REPORT_INTERVAL, REPORT_BURST);
    // The loop ends when the node has left its cluster. The last known workers remain.
    while let Ok(view) = cluster.wait_until(|view| seen != Some(view.version())).await {
        seen = Some(view.version());
        let serving = view.members().filter(|node| node.has_server() && filter.matches(&node.tags));
        let serving: Vec<_> = serving.map(|node| WorkerInfo::from(&**node)).collect();
        match (serving.len(), view.member_count()) {
            (0, 0 | 1) => workers.set_empty("this node knows no other member: check its seeds and its cluster key"),
            (0, members) if *filter == Filter::any() => {
                workers.set_empty(format_args!("none of the cluster's {members} members has a server"));
            }
            (0, members) => workers
                .set_empty(format_args!("none of the cluster's {members} members has a server and matches `{filter}`")),
            _ => workers.set(serving),
        }
        workers.set_view_version(view.version());
        limiter.record();
        if let Some(next) = limiter.next_permitted() {
            sleep_until(next).await;
        }
    }
}

/// The average interval between reports while there are many changes.
const REPORT_INTERVAL: Duration = Duration::from_millis(50);
/// The number of reports that can be made without delay before the rate is limited.
const REPORT_BURST: u32 = 10;

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;
    use crate::ClusterConfig;

    #[tokio::test]
    async fn frequent_changes_are_reported_together() {
        let config = ClusterConfig::builder().with_node_id("worker").with_server_addr(([127, 0, 0, 1], 9));
        let config = config.with_gossip_port(0).build().expect("a valid configuration");
        let cluster = ClusterMembership::new(config).await.expect("a free port");
        let (updates, mut known) = WorkerSink::channel();
        let source = tokio::spawn(WorkerSource::run(cluster.clone(), updates));
        let began = Instant::now();
        for change in 0..14 {
            cluster.set_tag("change", &change.to_string()).expect("a valid tag");
            known.changed().await.expect("the source runs");
        }
        assert!(began.elapsed() >= 3 * REPORT_INTERVAL);
        source.abort();
    }
}
