//! The store in a `TestCluster`, in virtual time.

use std::{cell::Cell, env, error::Error, rc::Rc, time::Duration};

use bytes::Bytes;
use replicated_store::{
    NODES,
    api::{ENTRY_BYTES_MAX, StoreError},
    client::Session,
    disk::Disks,
    node::{self, Setup},
};
use rpcnet::prelude::*;
use rpcnet_cluster::{NodeId, StaticWorkers, TestCluster, TestClusterBuilder, TestNode, TestResult, WorkerInfo};
use tokio::time::sleep;

use crate::history::{History, KEYS};

const SEEDS: u64 = 15;
const CLIENTS: [&str; 3] = ["client-1", "client-2", "client-3"];

fn nodes(host: &TestNode) -> StaticWorkers {
    StaticWorkers::new(NODES.map(|name| WorkerInfo::new(NodeId::new(name).expect("a name"), host.addr_of(name))))
}

fn session(host: &TestNode) -> Result<Session, Box<dyn Error>> {
    Ok(Session::new(nodes(host), host.client_config())?)
}

/// Returns a cluster of nodes whose disks outlast their restarts.
fn store() -> TestClusterBuilder {
    let mut cluster = TestCluster::builder().with_mutual_tls();
    for name in NODES {
        let disks = Disks::in_memory().expect("memory");
        cluster = cluster.with_node(name, async move |host| {
            let setup = Setup {
                name: name.to_owned(),
                nodes: nodes(&host),
                disks: disks.clone(),
                server: host.server_config(),
                client: host.client_config(),
            };
            host.serve(&node::start(setup).await?).await
        });
    }
    cluster
}

fn milliseconds(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// Writes, and returns the term of each node when it has applied that.
async fn terms(session: &mut Session) -> Result<Vec<u64>, Box<dyn Error>> {
    let index = session.put("round", Bytes::new()).await?;
    let mut terms = Vec::new();
    for name in NODES {
        terms.push(session.wait_for(name, |status| status.applied >= index).await.term);
    }
    Ok(terms)
}

#[test]
fn reboots_of_a_follower_cause_no_election() {
    store().run(async |cluster| {
        let mut session = session(cluster.node())?;
        sleep(Duration::from_secs(3)).await;
        let before = terms(&mut session).await?;
        let (_, followers) = session.roles().await?;
        for round in 0..20 {
            let follower = followers[round as usize % 2];
            // From 50 ms to 48 s: the leader's connection is ready, silent or closed.
            let outage = milliseconds(50 + round * round * round * 7);
            cluster.kill(follower).await;
            sleep(outage).await;
            cluster.restart(follower).await;
            sleep(Duration::from_secs(1)).await;
            assert_eq!(terms(&mut session).await?, before, "after an outage of {outage:?}");
        }
        Ok(())
    });
}

#[test]
fn followers_redirect_and_watches_outlast_their_node() {
    store().run(async |cluster| {
        let mut session = session(cluster.node())?;
        sleep(Duration::from_secs(3)).await;
        let (leader, [follower, _]) = session.roles().await?;
        let refusal = session.node(follower).put("key".into(), Bytes::new()).await.expect_err("no leader");
        assert_eq!(refusal.into_application(), Some(StoreError::NotLeader { leader: Some(leader.into()) }));
        let refusal = session.put("key", vec![0; ENTRY_BYTES_MAX].into()).await.expect_err("too large");
        assert_eq!(refusal.into_application(), Some(StoreError::TooLarge));

        let mut watch = session.watch("key").await?;
        for name in NODES {
            cluster.kill(name).await;
            sleep(Duration::from_secs(3)).await;
            session.put("key", name.into()).await?;
            assert_eq!(watch.next().await.expect("an item")?.value, name);
            cluster.restart(name).await;
            sleep(Duration::from_secs(3)).await;
        }
        Ok(())
    });
}

/// Adds clients that read and write until the test ends.
fn with_clients(
    mut cluster: TestClusterBuilder,
    seed: u64,
    history: &Rc<History>,
    phase: &Rc<Phases>,
) -> TestClusterBuilder {
    for (name, number) in CLIENTS.into_iter().zip(1..) {
        let history = Rc::clone(history);
        let phase = Rc::clone(phase);
        cluster = cluster.with_node(name, async move |host| {
            let mut random = fastrand::Rng::with_seed(seed + number * SEEDS);
            let mut session = session(&host)?;
            while !phase.is_ending.get() {
                let key = KEYS[random.usize(..KEYS.len())];
                match random.bool() {
                    true => history.write(&mut session, key).await,
                    false => history.read(key, session.get(key)).await,
                }
                sleep(milliseconds(random.u64(..100))).await;
            }
            phase.ended_clients.set(phase.ended_clients.get() + 1);
            Ok(())
        });
    }
    cluster
}

/// Ends the clients, so that the history has the result of every call.
#[derive(Default)]
struct Phases {
    is_ending: Cell<bool>,
    ended_clients: Cell<usize>,
}

async fn cause_faults(cluster: &TestCluster, seed: u64) -> TestResult {
    let mut random = fastrand::Rng::with_seed(seed);
    let session = session(cluster.node())?;
    for _ in 0..8 {
        sleep(milliseconds(random.u64(300..1000))).await;
        let victim = NODES[random.usize(..NODES.len())];
        let other = NODES[random.usize(..NODES.len())];
        let outage = milliseconds(random.u64(50..1500));
        match random.bool() {
            true => cluster.partition(&[victim, CLIENTS[random.usize(..CLIENTS.len())]]).await,
            false => cluster.kill(victim).await,
        }
        sleep(outage).await;
        // A victim that has missed entries may then need a snapshot. The call fails if it goes to the victim itself.
        let _ = session.node(other).with_timeout(milliseconds(200)).compact().await;
        cluster.heal().await;
        if random.bool() {
            cluster.restart(other).await;
        }
        if session.node(victim).with_timeout(milliseconds(200)).status().await.is_err() {
            cluster.restart(victim).await;
        }
    }
    Ok(())
}

#[test]
fn history_with_partitions_kills_and_restarts_is_linearizable() {
    let seed = env::var("STORE_SEED").map_or(0, |seed| seed.parse().expect("STORE_SEED must be a number"));
    check_histories([seed]);
}

#[test]
#[ignore = "takes 5 minutes"]
fn histories_of_15_seeds_are_linearizable() {
    check_histories(0..SEEDS);
}

fn check_histories(seeds: impl IntoIterator<Item = u64>) {
    for seed in seeds {
        let history = Rc::new(History::default());
        let phase = Rc::new(Phases::default());
        let recorded = Rc::clone(&history);
        with_clients(store(), seed, &history, &phase).with_seed(seed).run(async move |cluster| {
            cause_faults(&cluster, seed).await?;
            phase.is_ending.set(true);
            while phase.ended_clients.get() < CLIENTS.len() {
                sleep(milliseconds(100)).await;
            }
            let mut session = session(cluster.node())?;
            session.roles().await?;
            for key in KEYS {
                recorded.read(key, session.get(key)).await;
            }
            Ok(())
        });
        let (known, unknown) = history.counts();
        println!("STORE_SEED={seed}: {known} operations, and {unknown} writes with an unknown outcome");
        assert!(known >= 50, "STORE_SEED={seed} has too few operations");
        assert!(history.is_linearizable(), "STORE_SEED={seed} is not linearizable:\n{history}");
    }
}

#[test]
fn checker_reports_a_read_from_a_stale_follower() {
    const KEY: &str = KEYS[0];
    store().run(async |cluster| {
        let history = History::default();
        let mut session = session(cluster.node())?;
        sleep(Duration::from_secs(3)).await;
        history.write(&mut session, KEY).await;
        terms(&mut session).await?;
        let (leader, [stale, other]) = session.roles().await?;
        session.node(stale).compact().await?;
        cluster.kill(stale).await;
        history.write(&mut session, KEY).await;
        history.read(KEY, session.get(KEY)).await;
        assert!(history.is_linearizable());

        cluster.kill(leader).await;
        cluster.kill(other).await;
        cluster.restart(stale).await;
        session.wait_for(stale, |_| true).await;
        // Unlike `get`, a watch does not ask the other nodes.
        let mut watch = session.node(stale).watch(KEY.into(), 0).await?;
        history.read(KEY, async { watch.next().await.transpose() }).await;
        assert!(!history.is_linearizable());
        Ok(())
    });
}
