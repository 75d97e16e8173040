//! Uses every alias, so that none can be removed unnoticed.

use std::{error::Error, net::SocketAddr, sync::Arc, time::Duration};

use rpcnet::{ClientConfig, Server, ServerConfig};
use tokio::{sync::mpsc, time::Instant};

use crate::{
    balance::{
        CandidateOptions, Candidates, Hedging, Outcome, OutlierDetector, PickRequest, Roster, Shedding, Subset, Tried,
    },
    membership::Time,
    *,
};

type TestResult = Result<(), Box<dyn Error>>;

const NOW: Time = Time::from_micros(60_000_000);
const SECOND: Duration = Duration::from_secs(1);

fn addr(port: u16) -> SocketAddr {
    ([127, 0, 0, 1], port).into()
}

fn workers(count: u16) -> Arc<[Worker]> {
    let mut roster = Roster::new(7);
    let workers = roster.update(Time::ZERO, (1..=count).map(|port| WorkerInfo::at(addr(port))));
    roster.tick(NOW);
    workers
}

fn end_calls(worker: &Worker, count: usize, outcome: Outcome) {
    (0..count).for_each(|_| worker.begin_timed_call(NOW).end(NOW, outcome));
}

fn config(name: &str) -> ClusterConfigBuilder {
    ClusterConfig::builder().with_node_id(name).with_gossip_port(0).with_bind_addr(addr(1))
}

fn names<'a>(nodes: impl IntoIterator<Item = &'a Arc<Node>>) -> Vec<&'a str> {
    nodes.into_iter().map(|node| node.id.as_str()).collect()
}

#[test]
fn variants_can_be_matched() {
    assert!(matches!(LoadBalancingStrategy::LeastRequest, LoadBalancingStrategy::LeastConnections));
    assert!(matches!(LoadBalancingStrategy::default(), LoadBalancingStrategy::PowerOfTwo));
    assert!(matches!(Profile::PauseTolerant, Profile::Tolerant));
}

#[test]
fn values_are_kept() {
    assert_eq!((Quorum::of(3).nodes(), Subset::WORKERS_MIN), (3, 100));
    assert_eq!(Seed::gossip(addr(1)), Seed::from_gossip_addr(addr(1)));
    assert_eq!(PickRequest::new(NOW).with_key(9).without_probe().key(), Some(9));
    assert!(Shedding::new(7).admit(NOW) && Tried::default().is_empty());
}

#[test]
fn cluster_error_wraps_every_error() {
    fn wraps<E: Into<ClusterError>>() {}
    wraps::<ConfigError>();
    wraps::<StartError>();
    wraps::<JoinError>();
    wraps::<TagError>();
    wraps::<ResyncError>();
    wraps::<SelectError>();
    let error = ClusterError::from(LeftError);
    assert!(matches!(error, ClusterError::Left(_)));
    assert_eq!(error.to_string(), LeftError.to_string());
}

#[test]
fn node_settings_are_applied() -> TestResult {
    let health = HealthCheckConfig::default().with_interval(2 * SECOND).with_phi_threshold_for("link", "slow", 12.0);
    let builder = ClusterConfig::builder()
        .with_bind_addr(Address::from("127.0.0.1:7000"))
        .with_advertise_addr("127.0.0.1:8000")
        .with_suspicion_timeout(20 * SECOND)
        .with_health_check(health)
        .with_expected_size(5)
        .with_client_config(ClientConfig::development().build()?)
        .with_events_max(32);
    let config = builder.clone().build()?;
    let settings = config.settings();
    let timing = &config.settings().timing;
    assert_eq!((settings.gossip_bind, settings.rpc_addr), (addr(7001), addr(8000)));
    assert_eq!((timing.suspicion_timeout, timing.partition_majority_of), (Some(20 * SECOND), Some(5)));
    assert_eq!((settings.client.is_some(), settings.events_max, timing.health.interval), (true, 32, Some(2 * SECOND)));

    // These two setters keep the other settings of the failure detector.
    let config = builder.with_health_check_interval(3 * SECOND).with_phi_threshold(9.0).build()?;
    let health = &config.settings().timing.health;
    assert_eq!((health.interval, health.phi_threshold), (Some(3 * SECOND), 9.0));
    assert_eq!(health.tag_thresholds, [("link".to_owned(), "slow".to_owned(), 12.0)]);
    Ok(())
}

#[test]
fn a_hedge_share_enables_hedging() -> TestResult {
    let builder = ClusterClient::builder(StaticWorkers::new([]), ClientConfig::development().build()?);
    let settings = format!("{:?}", builder.with_hedge_share(0.25).with_attempts_max(5).with_shedding(false));
    for expected in ["hedging: true", "hedge_share: 0.25", "attempts_max: 5", "shedding: false"] {
        assert!(settings.contains(expected), "{settings}");
    }
    Ok(())
}

#[test]
fn slow_calls_are_hedged() {
    let hedging = Hedging::new(1.0);
    assert_eq!(hedging.delay(), None);
    for _ in 0..1000 {
        hedging.on_call(NOW);
        hedging.on_answer(NOW, SECOND);
    }
    let delay = hedging.delay().expect("enough samples");
    assert_eq!(hedging.next_look(Duration::ZERO, 60 * SECOND), delay);
    assert!(hedging.try_hedge(NOW, delay, 60 * SECOND));
}

#[test]
fn workers_count_calls_and_failures() {
    let worker = &workers(1)[0];
    let call = worker.begin_timed_call(NOW);
    assert_eq!((call.began(), worker.active_connections()), (NOW, 1));
    worker.on_response(NOW, Some(4));
    assert_eq!((worker.calls_of_others(), worker.capacity()), (4, 1));
    worker.report_failure(NOW);
    assert!(!worker.is_healthy());
    worker.forgive();
    assert!(worker.is_healthy());
}

#[test]
fn candidates_panic_if_most_workers_have_failed() {
    use Outcome::Failure;
    let workers = workers(3);
    let is_panicking = || {
        let candidates = Candidates::matching(&workers, &Filter::default(), &CandidateOptions::default());
        assert_eq!(candidates.workers().len(), 3);
        assert!(candidates.pick(&LoadBalancingStrategy::Random, &PickRequest::new(NOW)).is_some());
        candidates.is_panicking()
    };
    end_calls(&workers[0], 100, Failure);
    assert!(!is_panicking());
    end_calls(&workers[1], 100, Failure);
    assert!(is_panicking());
}

#[test]
fn a_sweep_returns_the_workers_that_it_ejects() {
    let workers = workers(10);
    let detector = OutlierDetector::default();
    for (index, worker) in workers.iter().enumerate() {
        end_calls(worker, 200, if index == 3 { Outcome::Failure } else { Outcome::Success });
    }
    let ejected: Vec<_> = detector.sweep(NOW, &workers).iter().map(Worker::addr).collect();
    assert_eq!(ejected, [workers[3].addr()]);
    assert!(detector.sweep(NOW + 10 * SECOND, &workers).is_empty(), "the worker is already ejected");
}

#[tokio::test]
async fn a_client_connects_to_the_workers_of_a_source() -> TestResult {
    struct Source(SocketAddr);

    impl WorkerSource for Source {
        async fn run(self, workers: WorkerUpdates) {
            workers.set([WorkerInfo::at(self.0)]);
            std::future::pending().await
        }
    }

    struct Notifier(mpsc::UnboundedSender<()>);

    impl Observer for Notifier {
        fn on_worker(&self, _: &WorkerEvent<'_>) {
            let _ = self.0.send(());
        }
    }

    let server = Server::builder(ServerConfig::development().build()?).start().await?;
    let (notify, mut notified) = mpsc::unbounded_channel();
    let builder = ClusterClient::builder(Source(server.local_addr()), ClientConfig::development().build()?);
    let client = builder.with_observer(Notifier(notify)).start();
    let channel = client.channel(Filter::default());
    channel.ready_with(1).await?;
    assert_eq!((channel.connected(), client.workers().len(), notified.recv().await), (1, 1, Some(())));
    Ok(())
}

#[tokio::test]
async fn a_node_sees_another_one_join_and_leave() -> TestResult {
    let bulk = BulkService::new()?;
    let server = Server::builder(ServerConfig::development().build()?).cluster(&bulk).start().await?;
    let first = ClusterMembership::with_server(config("a").with_bind_addr(server.local_addr()).build()?, &bulk).await?;
    let workers = WorkerRegistry::with_workers(first.clone(), "gpu".parse()?);
    workers.start();
    NodeRegistry::new(first.clone()).start().await;
    let mut events = workers.subscribe();

    let second = ClusterMembership::new(config("b").with_tag("gpu", "yes").build()?).await?;
    let id = second.local_node_id().clone();
    second.join([first.seed()]).await?;
    while !matches!(events.recv().await.ok_or("no more events")?, ClusterEvent::NodeJoined(_)) {}
    let view = first.wait_until(|view| view.get(&id).is_some_and(|node| node.is_visible())).await?;
    assert_eq!((names(view.live()), view.live_count()), (vec!["a", "b"], 2));
    assert_eq!((second.get_tag("gpu").as_deref(), workers.workers().len(), bulk.refused()), (Some("yes"), 1, 0));

    second.leave().await?;
    let left = first.wait_for_failure(&id).await?;
    assert!(!left.is_live() && !left.is_visible() && !left.is_degraded());
    assert_eq!(names(first.view().nodes()), ["a", "b"]);
    assert_eq!((names(&first.members()), names(&first.visible_nodes())), (vec!["a"], vec!["a"]));
    Ok(())
}

#[tokio::test]
async fn an_unwell_part_degrades_the_node() -> TestResult {
    let cluster = ClusterMembership::new(config("a").build()?).await?;
    let health = HealthChecker::new(cluster.clone());
    let id = cluster.local_node_id();
    health.start().await;
    assert!(!cluster.view().local().is_degraded());
    health.report("disk", false);
    assert_eq!(health.unwell(), ["disk"]);
    let view = cluster.wait_until(|view| view.local().degraded).await?;
    assert!(view.local().is_degraded());
    assert!(view.local().with_state(MemberState::Suspect).is_degraded());
    assert!(health.check(id).await.is_some());
    assert!(health.watched().await.is_empty() && cluster.heartbeat_history(id).await.is_empty());
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_waits_for_the_drain_notice() -> TestResult {
    let builder = Server::builder(ServerConfig::development().build()?).enable_cluster(config("a").build()?);
    let server = builder.with_drain_notice(100 * SECOND).start().await?;
    let cluster = server.cluster();
    let start = Instant::now();
    let during_notice = async {
        cluster.wait_until(|view| view.local().draining).await.expect("a member");
        tokio::time::advance(50 * SECOND).await;
        server.monitor().load().draining
    };
    let (_, refused_calls) = tokio::join!(server.shutdown(1000 * SECOND), during_notice);
    assert!(!refused_calls && start.elapsed() >= 100 * SECOND);
    Ok(())
}

#[test]
fn load_reports_can_be_disabled() -> TestResult {
    let builder = Server::builder(ServerConfig::development().build()?).enable_cluster(config("a").build()?);
    assert!(builder.reports_load);
    assert!(!builder.with_load_reports(false).reports_load);
    Ok(())
}
