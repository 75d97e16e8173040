//! Tests that a seed repeats the events of a run, and their virtual times.

use std::{
    cell::RefCell,
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
    rc::Rc,
    thread,
    time::Duration,
};

use futures::StreamExt;
use rpcnet_cluster::TestCluster;
use simulation_tests::{first_seed, ordinary, seeds_or};
use tokio::{task::spawn_local, time::sleep};

use crate::tokens::{TokensClient, workers};

#[test]
fn seed_repeats_an_ordinary_application() {
    for seed in seeds_or([BURST_SEED]) {
        assert_repeats("ordinary", seed, |seed| ordinary::events(&ordinary::Plan::new(seed)).expect("no host fails"));
    }
}

#[test]
fn seed_repeats_a_failover() {
    for seed in seeds_or([0]) {
        assert_repeats("failover", seed, failover);
    }
}

#[test]
fn another_seed_gives_another_failover() {
    assert_ne!(failover(first_seed()), failover(first_seed() + 1));
}

/// Runs a seed on two threads, which compete for the state of the process.
#[expect(clippy::print_stdout, reason = "the digests compare the runs of different processes")]
fn assert_repeats(name: &str, seed: u64, run: fn(u64) -> Vec<String>) {
    let other = thread::spawn(move || run(seed));
    let events = run(seed);
    let repeated = other.join().expect("no panic");
    assert!(events.len() >= EVENTS_MIN, "{events:?}");
    for (event, repeated) in events.iter().zip(&repeated) {
        assert_eq!(event, repeated, "SIMULATION_SEED={seed}; if RUSTFLAGS is set, it needs `--cfg tokio_unstable`");
    }
    assert_eq!(events.len(), repeated.len(), "SIMULATION_SEED={seed}");
    let digest = BuildHasherDefault::<DefaultHasher>::default().hash_one(&events);
    println!("{name}, seed {seed}: {} events, digest {digest:016x}", events.len());
}

/// Returns the responses, items and changes of membership that a client sees while its workers fail.
fn failover(seed: u64) -> Vec<String> {
    let events = Events::default();
    let recorded = events.clone();
    workers(3).with_mutual_tls().with_seed(seed).run(async move |cluster| {
        cluster.channel("").wait_for_workers(3).await?;
        observe(&cluster, &recorded);
        cluster.kill("a").await;
        cluster.membership().wait_until(|view| view.member_count() == 3).await?;
        cluster.restart("a").await;
        cluster.partition(&["b"]).await;
        sleep(FAULT_LENGTH).await;
        cluster.heal().await;
        cluster.drain("c").await;
        sleep(FAULT_LENGTH).await;
        Ok(())
    });
    events.0.take()
}

fn observe(cluster: &TestCluster, events: &Events) {
    let client = TokensClient::new(cluster.channel(""));
    let mut changes = cluster.membership().subscribe();
    let events = events.clone();
    spawn_local(async move {
        let mut tokens = client.count(None, 0).await.expect("two workers run");
        let calls = async {
            loop {
                events.record(format!("{:?}", client.name().await));
                sleep(CALL_PAUSE).await;
            }
        };
        let items = async {
            while let Some(token) = tokens.next().await {
                events.record(format!("{token:?}"));
            }
        };
        let membership = async {
            while let Some(change) = changes.recv().await {
                events.record(format!("{change:?}"));
            }
        };
        tokio::join!(calls, items, membership)
    });
}

#[derive(Clone, Default)]
struct Events(Rc<RefCell<Vec<String>>>);

impl Events {
    fn record(&self, event: String) {
        self.0.borrow_mut().push(format!("{:?}: {event}", turmoil::elapsed()));
    }
}

/// A burst whose queue amplifies any difference between two runs.
const BURST_SEED: u64 = 10;
const EVENTS_MIN: usize = 100;
const FAULT_LENGTH: Duration = Duration::from_secs(1);
const CALL_PAUSE: Duration = Duration::from_millis(20);
