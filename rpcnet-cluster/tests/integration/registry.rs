//! Tests of the registries.

use rpcnet_cluster::{ClusterMembership, MemberState, NodeRegistry, SelectError, WorkerRegistry};

use crate::common::{self, all_alive, config, id, network, sees, start, within};

/// Starts a director with a registry, and two workers: `one` in the zone `eu`, `two` in the zone `us`.
async fn pool() -> (ClusterMembership, WorkerRegistry, [ClusterMembership; 2]) {
    let director = start(config("director").with_tag("role", "director")).await;
    let registry = WorkerRegistry::new(director.clone());
    let worker = async |name: &str, zone: &str| {
        let config = config(name).with_tag("role", "worker").with_tag("label", format!("worker {name}"));
        let node = start(config.with_tag("zone", zone).with_tag("capacity", "8")).await;
        within("the node to join", node.join([director.to_seed()])).await.expect("the director runs");
        node
    };
    let workers = [worker("one", "eu").await, worker("two", "us").await];
    all_alive(&director, 3).await;
    registered(&registry, |registry| registry.worker_count() == 2).await;
    (director, registry, workers)
}

/// Waits until the registry satisfies a condition.
async fn registered(registry: &WorkerRegistry, condition: impl Fn(&WorkerRegistry) -> bool) {
    common::until("the registry to update", || condition(registry)).await;
}

#[test]
fn selects_workers_by_tags() {
    network::run(async {
        let (director, registry, workers) = pool().await;
        let worker = registry.select_worker("zone=us").expect("there is one");
        assert_eq!((worker.id(), worker.label(), worker.relative_capacity()), (&id("two"), "worker two", 8));
        assert_eq!(worker.addr(), workers[1].view().local().addr());
        assert!(registry.select_worker(None).expect("any").label().starts_with("worker "));
        assert!(matches!(registry.select_worker("zone=mars"), Err(SelectError::NoMatch { workers: 2, .. })));
        assert!(matches!(registry.select_worker("zone="), Err(SelectError::Filter(_))));

        let nodes = NodeRegistry::new(director);
        assert_eq!((nodes.nodes().len(), nodes.node_count()), (3, 3));
        let directors = nodes.nodes_with_tag("role=director").expect("a valid filter");
        assert_eq!(directors.iter().map(|node| &node.id).collect::<Vec<_>>(), [&id("director")]);
    });
}

#[test]
fn prefers_healthy_workers_to_failing_or_degraded_ones() {
    network::run(async {
        let (_director, registry, workers) = pool().await;
        registry.report_failure(&id("one"));
        assert_eq!(registry.select_worker("role=worker").expect("the other").id(), &id("two"));
        assert_eq!((registry.worker_count(), registry.healthy_count()), (2, 1));
        workers[1].set_degraded(true);
        registered(&registry, |registry| registry.healthy_count() == 0).await;
        assert_eq!(registry.select_worker("role=worker").expect("the least unhealthy one").id(), &id("two"));
        // A failed call does not make a worker degraded.
        let degraded: Vec<_> = registry.all_workers().into_iter().filter(|worker| worker.is_degraded()).collect();
        assert_eq!(degraded.iter().map(|worker| worker.id()).collect::<Vec<_>>(), [&id("two")]);
    });
}

#[test]
fn failed_or_retagged_workers_leave_the_registry() {
    network::run(async {
        let (director, registry, workers) = pool().await;
        let [one, two] = workers;
        drop(one);
        sees(&director, &id("one"), MemberState::Failed).await;
        registered(&registry, |registry| registry.worker_count() == 1).await;
        two.set_tag("role", "retired").expect("a valid tag");
        registered(&registry, |registry| registry.worker_count() == 0).await;
        assert!(registry.select_worker(None).is_err());
    });
}

#[test]
fn counts_calls_in_flight() {
    network::run(async {
        let (_director, registry, _workers) = pool().await;
        let worker = registry.select_worker("zone=eu").expect("there is one");
        let calls = [worker.begin_call(), worker.begin_call()];
        let again = registry.select_worker("zone=eu").expect("there is one");
        assert_eq!(again.in_flight(), 2);
        drop(calls);
        assert_eq!(again.in_flight(), 0);
    });
}
