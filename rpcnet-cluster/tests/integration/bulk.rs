//! Tests of the bulk exchange: joining through an RPC address, fetching state, and rejecting unauthenticated requests.

use rpcnet::{Client, ErrorKind};
use rpcnet_cluster::{ClusterConfig, ClusterMembership, Filter, Profile, ServerBuilderExt as _};

use crate::common::{all_alive, config, id, key, keyless, network, serve, start, until, within};

#[test]
fn node_joins_through_an_rpc_address() {
    network::run(async {
        let (seed, server, _bulk) = serve(config("seed")).await;
        assert_ne!(seed.gossip_addr().port(), server.local_addr().port() + 1, "the guess would be wrong");
        let node = start(config("node")).await;
        within("the node to join", node.join([server.local_addr()])).await.expect("the seed runs");
        all_alive(&node, 2).await;
        all_alive(&seed, 2).await;
    });
}

#[test]
fn large_tags_are_exchanged_over_quic() {
    network::run(async {
        let (seed, _server, _bulk) = serve(config("seed")).await;
        let (node, _node_server, _node_bulk) = serve(config("node").with_seeds([seed.to_seed().to_string()])).await;
        all_alive(&seed, 2).await;
        node.set_tag("large", &"x".repeat(5000)).expect("it is below the limit");
        let seen =
            seed.wait_until(|view| view.known_node(&id("node")).is_some_and(|node| node.tags.get("large").is_some()));
        within("the tag", seen).await.expect("the node runs");
    });
}

#[test]
fn node_whose_tags_have_not_arrived_matches_only_the_empty_filter() {
    network::run(async {
        // With a key and without a client, this node cannot fetch large tags.
        let seed =
            start(ClusterConfig::builder().with_node_id("seed").with_profile(Profile::Local).with_key(key(1))).await;
        let node = config("node").with_tag("zone", "us").with_tag("large", "x".repeat(600));
        let _node = start(node.with_seeds([seed.to_seed().to_string()])).await;
        all_alive(&seed, 2).await;
        let tags = seed.view().known_node(&id("node")).expect("a member").tags.clone();
        for (filter, matches) in [("", true), ("zone!=us", false), ("!zone", false), ("zone=us", false)] {
            assert_eq!(filter.parse::<Filter>().expect("valid").matches(&tags), matches, "{filter}");
        }
    });
}

#[test]
fn requests_without_the_cluster_key_are_rejected_and_counted() {
    network::run(async {
        let (seed, server, bulk) = serve(config("seed")).await;
        let client = Client::connect(server.local_addr(), network::client().build().expect("valid")).await;
        let client = client.expect("TLS lets everybody in");
        for message in [&b""[..], b"hello", &[0x19; 100], &[0x11; 100]] {
            let error = client.call("rpcnet.cluster.bulk", message).await.expect_err("a stranger");
            assert_eq!((error.kind(), &error.body()[..]), (ErrorKind::Application, &b"refused"[..]));
        }
        assert_eq!(bulk.rejected_count(), 4);
        let foreign = start(keyless("foreign").with_key(key(5)).with_seeds([server.local_addr().to_string()])).await;
        until("its hello is refused", || bulk.rejected_count() > 4).await;
        assert!(seed.view().known_node(&id("foreign")).is_none());
        assert_eq!(foreign.node_count(), 1);
    });
}

#[test]
fn service_without_a_node_rejects_requests() {
    network::run(async {
        let bulk = rpcnet_cluster::MembershipSyncService::new().expect("random bytes");
        let config = network::server().build().expect("valid");
        let server = rpcnet::Server::builder(config).with_membership_sync(&bulk).start().await.expect("a free port");
        let client = Client::connect(server.local_addr(), network::client().build().expect("valid")).await;
        let error = client.expect("the server runs").call("rpcnet.cluster.bulk", "x").await.expect_err("no node");
        assert_eq!(error.body(), "the server's cluster node has not started yet");
    });
}

#[test]
fn resync_fetches_the_state_from_a_member_with_an_rpc_server() {
    network::run(async {
        let (seed, server, _bulk) = serve(config("seed")).await;
        let node: ClusterMembership = start(config("node")).await;
        within("the node to join", node.join([server.local_addr()])).await.expect("the seed runs");
        all_alive(&seed, 2).await;
        within("a resync", node.resync()).await.expect("the seed serves");
        assert!(seed.resync().await.is_err(), "the other one serves no calls");
    });
}
