//! Calls to the owners of keys and to given nodes, and quorums, while nodes come and go.

use std::{cell::RefCell, collections::BTreeMap, rc::Rc, time::Duration};

use futures::future::join_all;
use rpcnet::{ErrorKind, Executed, Server};
use rpcnet_cluster::{
    __internal::membership::random::Random, ClusterChannel, ClusterClient, ClusterConfig, ClusterEvent, ClusterKey,
    ClusterMembership, NodeId, Quorum, ServerBuilderExt, TestCluster, TestClusterBuilder, Voters, key_owners,
};
use tokio::time::{Instant, sleep};

#[rpcnet::service]
trait Cache {
    /// Returns the node's name after a pause.
    #[rpc(idempotent, timeout = "60s")]
    async fn get(&self, pause: Duration) -> String;
    #[rpc(timeout = "60s")]
    async fn append(&self, pause: Duration) -> String;
}

struct Shard(String);

impl Cache for Shard {
    async fn get(&self, pause: Duration) -> String {
        sleep(pause).await;
        self.0.clone()
    }

    async fn append(&self, pause: Duration) -> String {
        self.get(pause).await
    }
}

const NAMES: [&str; 4] = ["a", "b", "c", "d"];
const KEY: &str = "user/42";
const SECOND: Duration = Duration::from_secs(1);
const AT_ONCE: Duration = Duration::ZERO;

/// Returns a cluster of shards. Each runs one `append` at a time.
fn shards() -> TestClusterBuilder {
    NAMES.into_iter().fold(TestCluster::builder().with_seed(1), |builder, name| {
        builder.with_node(name, async |node| {
            let server = Server::builder(node.server_config().build()?);
            let server = server.service(CacheServer::new(Shard(node.name().to_owned()))).slots(1, ["Cache.append"]);
            let config = node.cluster_config().with_tag("role", "shard").build()?;
            let server = server.enable_cluster(config).start().await?;
            node.serve(&server).await
        })
    })
}

/// Returns the names of the first two owners of `key`.
fn owners(key: &str) -> [String; 2] {
    let ids = NAMES.map(|name| NodeId::new(name).expect("a name"));
    let owners = key_owners(key, &ids, 2);
    [owners[0].to_string(), owners[1].to_string()]
}

async fn connected(channel: ClusterChannel) -> ClusterChannel {
    channel.wait_for_workers(NAMES.len()).await.expect("the client is open");
    sleep(2 * SECOND).await;
    channel
}

async fn verdict(cluster: &TestCluster, node: &str) -> Instant {
    cluster.membership().wait_for_departure(&NodeId::new(node).expect("a name")).await.expect("the node runs");
    Instant::now()
}

#[test]
fn calls_reach_the_owner_of_their_key_through_a_rolling_restart() {
    shards().run(async |cluster| {
        let shards = connected(cluster.channel("role=shard")).await;
        for key in (0..50).map(|number| number.to_string()) {
            assert_eq!(CacheClient::new(shards.to_owner_of(&key)).get(AT_ONCE).await?, owners(&key)[0]);
        }
        let calls = async {
            let mut calls = Vec::new();
            for key in 0..600_u32 {
                calls.push(tokio::spawn(CacheClient::new(shards.to_owner_of(key.to_le_bytes())).get(key % 4 * SECOND)));
                sleep(SECOND / 20).await;
            }
            join_all(calls).await
        };
        let restarts = async {
            for name in NAMES {
                cluster.drain(name).await;
                verdict(&cluster, name).await;
                cluster.restart(name).await;
                sleep(3 * SECOND).await;
            }
        };
        for result in tokio::join!(calls, restarts).0 {
            result??;
        }
        Ok(())
    });
}

#[test]
fn only_safe_calls_move_to_the_next_owner_and_only_after_the_verdict() {
    shards().run(async |cluster| {
        let [owner, next] = owners(KEY);
        let cache = CacheClient::new(connected(cluster.channel("role=shard")).await.to_owner_of(KEY));
        let read = tokio::spawn(cache.get(SECOND / 10));
        let running = tokio::spawn(cache.append(10 * SECOND));
        sleep(SECOND / 20).await;
        let queued = tokio::spawn(cache.append(AT_ONCE));
        cluster.kill(&owner).await;
        sleep(2 * SECOND).await;
        let unsent = tokio::spawn(cache.append(AT_ONCE));
        assert!(!read.is_finished() && !queued.is_finished(), "a silent owner keeps its key");

        let failed = verdict(&cluster, &owner).await;
        for call in [read, queued, unsent] {
            assert_eq!(call.await??, next);
        }
        assert!(failed.elapsed() < SECOND, "{:?}", failed.elapsed());
        assert_eq!(running.await?.expect_err("it is not repeated").executed(), Executed::Maybe);
        Ok(())
    });
}

#[test]
fn busy_or_restarted_owner_keeps_its_key() {
    shards().run(async |cluster| {
        let [owner, _] = owners(KEY);
        let cache = CacheClient::new(connected(cluster.channel("role=shard")).await.to_owner_of(KEY));
        for result in join_all((0..5).map(|_| cache.append(SECOND))).await {
            assert_eq!(result?, owner);
        }
        let read = tokio::spawn(cache.get(SECOND));
        sleep(SECOND / 2).await;
        cluster.restart(&owner).await;
        assert_eq!(read.await??, owner);
        Ok(())
    });
}

#[test]
fn queued_calls_leave_a_draining_owner() {
    shards().run(async |cluster| {
        let [owner, next] = owners(KEY);
        let cache = CacheClient::new(connected(cluster.channel("role=shard")).await.to_owner_of(KEY));
        let running = tokio::spawn(cache.append(10 * SECOND));
        sleep(SECOND).await;
        let queued = tokio::spawn(cache.append(AT_ONCE));
        sleep(SECOND).await;
        cluster.drain(&owner).await;
        assert_eq!(queued.await??, next);
        assert!(!running.is_finished());
        assert_eq!(running.await??, owner);
        Ok(())
    });
}

#[test]
fn verdict_ends_calls_in_flight_only_if_the_caller_has_chosen_that() {
    shards().run(async |cluster| {
        let client = |aborts| {
            let config = cluster.node().client_config().with_fail_fast(true).build().expect("valid");
            let builder = ClusterClient::builder(cluster.membership().clone(), config);
            CacheClient::new(builder.with_abort_on_node_failure(aborts).start().channel_to("a"))
        };
        connected(cluster.channel("role=shard")).await;
        let [aborted, patient] = [true, false].map(|aborts| tokio::spawn(client(aborts).get(2 * SECOND)));
        sleep(SECOND).await;
        cluster.pause("a").await;
        let failed = verdict(&cluster, "a").await;
        let error = aborted.await?.expect_err("aborted");
        assert_eq!((error.kind(), error.executed()), (ErrorKind::Connection, Executed::Maybe), "{error}");
        assert!(failed.elapsed() < SECOND / 10);
        cluster.resume("a").await;
        assert_eq!(patient.await??, "a");
        Ok(())
    });
}

#[test]
fn announced_node_can_be_called_at_once() {
    shards().run(async |cluster| {
        let client = ClusterClient::new(cluster.membership().clone(), cluster.node().client_config().build()?);
        let shards = connected(client.channel("role=shard")).await;
        let [owner, _] = owners(KEY);
        let direct = CacheClient::new(client.channel_to(&owner));
        for round in 0..12 {
            let mut events = cluster.membership().subscribe();
            if round % 2 == 0 {
                cluster.drain(&owner).await;
                verdict(&cluster, &owner).await;
                sleep(SECOND).await;
            }
            cluster.restart(&owner).await;
            while !matches!(events.recv().await, Some(ClusterEvent::NodeJoined(_))) {}
            match round / 2 % 3 {
                0 => assert_eq!(direct.append(AT_ONCE).await?, owner),
                1 => assert_eq!(CacheClient::new(shards.to_owner_of(KEY)).append(AT_ONCE).await?, owner),
                _ => assert_eq!(shards.broadcast(|it| CacheClient::new(it).get(AT_ONCE)).await?.len(), NAMES.len()),
            }
            sleep(12 * SECOND).await;
        }
        Ok(())
    });
}

#[test]
fn connections_to_nodes_outlast_any_number_of_other_channels() {
    shards().run(async |cluster| {
        cluster.membership().wait_until(|view| view.member_count() == NAMES.len() + 1).await?;
        let client = ClusterClient::new(cluster.membership().clone(), cluster.node().client_config().build()?);
        CacheClient::new(client.channel_to("a")).get(AT_ONCE).await?;
        (0..1000).for_each(|number| drop(client.channel_to(format!("unknown-{number}"))));
        sleep(SECOND).await;
        assert_eq!(client.channel_to("a").connected_count(), 1);
        Ok(())
    });
}

type Members = Rc<RefCell<BTreeMap<String, ClusterMembership>>>;

const STORES: [&str; 5] = ["store-0", "store-1", "store-2", "store-3", "store-4"];
const OTHERS: [&str; 4] = ["director-0", "director-1", "client-0", "client-1"];

/// Returns a cluster of stores, directors and clients, in which the test's host is no member. With `has_roles`, the
/// nodes have the tag `role`.
fn mixed_cluster(seed: u64, has_roles: bool, members: &Members) -> TestClusterBuilder {
    STORES.into_iter().chain(OTHERS).fold(TestCluster::builder().with_seed(seed), |builder, name| {
        let members = Rc::clone(members);
        builder.with_node(name, async move |node| {
            let role = name.split('-').next().unwrap_or(name);
            let config = ClusterConfig::builder().with_node_id(name).with_key(ClusterKey::from_bytes([1; 32]));
            let config = config
                .with_seeds([node.addr_of(STORES[0]).to_string()])
                .with_membership_sync_client(node.client_config().build()?);
            let config = if has_roles { config.with_tag("role", role) } else { config };
            // Without roles, nothing would tell a director with a server from a store.
            if role == "client" || role == "director" && !has_roles {
                let config = config.with_server_addr((node.addr_of(name).ip(), 0)).with_gossip_port(9000);
                let _member = ClusterMembership::new(config.build()?).await?;
                return std::future::pending().await;
            }
            let config = config.with_advertise_server_addr(node.addr_of(name)).build()?;
            let server = Server::builder(node.server_config().build()?).enable_cluster(config).start().await?;
            members.borrow_mut().insert(name.to_owned(), server.cluster().clone());
            node.serve(&server).await
        })
    })
}

async fn until_formed(members: &Members) {
    sleep(SECOND).await;
    for store in STORES {
        let member = members.borrow()[store].clone();
        member.wait_until(|view| view.member_count() == STORES.len() + OTHERS.len()).await.expect("it runs");
    }
}

#[test]
fn only_the_side_with_most_voters_has_a_quorum() {
    for seed in simulation_tests::seeds_or(0..4) {
        let members = Members::default();
        mixed_cluster(seed, seed % 2 == 0, &members).run(async move |cluster| {
            until_formed(&members).await;
            sleep(3 * SECOND).await;
            let mut random = Random::new(seed);
            let side: Vec<_> = STORES.into_iter().chain(OTHERS).filter(|_| random.chance(0.5)).collect();
            cluster.partition(&side).await;
            sleep(30 * SECOND).await;
            let has_majority = STORES.iter().filter(|store| side.contains(store)).count() > STORES.len() / 2;
            for store in STORES {
                let member = &members.borrow()[store];
                let expected = side.contains(&store) == has_majority;
                assert_eq!(member.has_majority(&Voters::new(STORES)), expected, "{store} with {side:?} cut off");
                assert_eq!(member.has_quorum(Quorum::majority_of(5)), expected, "{store} with {side:?} cut off");
            }
            Ok(())
        });
    }
}

#[test]
fn member_without_a_server_votes_if_it_is_one_of_the_expected_nodes() {
    shards().run(async |cluster| {
        connected(cluster.channel("role=shard")).await;
        for name in ["a", "b"] {
            cluster.kill(name).await;
            verdict(&cluster, name).await;
        }
        let member = cluster.membership();
        assert!(member.has_quorum(Quorum::majority_of(5)) && member.has_quorum(Quorum::at_least(3)));
        assert!(!member.has_quorum(Quorum::majority_of(4)) && !member.has_majority(&Voters::new(NAMES)));
        Ok(())
    });
}

#[test]
fn client_does_not_vote_in_place_of_a_voter_that_has_left() {
    let members = Members::default();
    mixed_cluster(1, true, &members).run(async move |cluster| {
        until_formed(&members).await;
        sleep(3 * SECOND).await;
        for node in ["store-4", "director-0", "director-1"] {
            cluster.drain(node).await;
        }
        sleep(5 * SECOND).await;
        cluster.partition(&["store-0", "store-1", "client-0"]).await;
        sleep(30 * SECOND).await;
        assert!(STORES[..4].iter().all(|store| !members.borrow()[*store].has_quorum(Quorum::majority_of(5))));
        Ok(())
    });
}
