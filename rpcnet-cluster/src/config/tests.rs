//! Tests of validation and its error messages.

use super::*;

fn key() -> ClusterKey {
    ClusterKey::from_bytes([1; 32])
}

fn check_error(builder: ClusterConfigBuilder, expected: &str) {
    let error = builder.build().expect_err(expected).to_string();
    assert!(error.starts_with(expected), "{error}");
    assert!(error.contains(": ") && error.rsplit(": ").next().is_some_and(|remedy| remedy.len() > 5), "{error}");
}

fn builder() -> ClusterConfigBuilder {
    ClusterConfig::builder()
}

#[test]
fn default_cluster_is_limited_to_this_machine() {
    let config = builder().build().expect("valid");
    assert_eq!(config.settings().gossip_bind, "127.0.0.1:0".parse().expect("an address"));
    assert!(config.settings().keyring.is_none());
}

#[test]
fn gossip_uses_the_port_after_the_rpc_port() {
    let port = |builder: ClusterConfigBuilder| builder.build().expect("valid").settings().gossip_bind.port();
    assert_eq!(port(builder().with_server_addr("127.0.0.1:7946")), 7947);
    assert_eq!(port(builder().with_server_addr("127.0.0.1:7946").with_gossip_port(9000)), 9000);
    assert_eq!(port(builder().with_server_addr("[::1]:0")), 0);
    check_error(
        builder().with_server_addr("127.0.0.1:65535"),
        "with_gossip_port: the default is the RPC port plus one",
    );
    check_error(
        builder().with_server_addr("127.0.0.1:7946").with_gossip_port(7946),
        "with_gossip_port: gossip can't share",
    );
}

#[test]
fn identity_keys_need_a_name_and_a_long_secret() {
    let secret = "5a".repeat(32) + "\n";
    check_error(builder().with_identity_key(&secret), "with_identity_key: protects the name of a node");
    let named = || builder().with_node_id("worker-7");
    check_error(named().with_identity_key("too short"), "with_identity_key: the secret must have at least 32 bytes");
    let key = |secret: &str| {
        let config = named().with_identity_key(secret).build().expect("valid");
        config.settings().identity_key.map(|key| key.0)
    };
    assert!(key(&secret).is_some_and(|first| Some(first) == key(secret.trim())));
}

#[test]
fn rejects_unreachable_addresses() {
    let keyed = || builder().with_key(key());
    check_error(keyed().with_server_addr("0.0.0.0:7946"), "with_server_addr: 0.0.0.0:7946 is not reachable from");
    check_error(keyed().with_advertise_server_addr("10.0.0.1:0"), "with_advertise_server_addr: 10.0.0.1:0 has port 0");
    check_error(
        keyed().with_advertise_server_addr("[2001:db8::1]:7946"),
        "with_advertise_server_addr: [2001:db8::1]:7946 is an IPv6",
    );
    check_error(
        keyed().with_server_addr("example.com:7946"),
        "with_server_addr: `example.com:7946` is not a socket address",
    );
    let config =
        keyed().with_server_addr("[::]:7946").with_advertise_server_addr("10.0.0.1:17946").build().expect("valid");
    assert_eq!(config.settings().gossip_advertise.map(|(_, port)| port), Some(7947));
}

#[test]
fn requires_a_key_if_other_machines_can_connect() {
    check_error(builder().with_server_addr("10.0.0.1:7946"), "with_server_addr: 10.0.0.1:7946 is reachable from other");
    check_error(
        builder().with_advertise_server_addr("10.0.0.1:7946"),
        "with_advertise_server_addr: 10.0.0.1:7946 is reachable",
    );
    builder().with_server_addr("10.0.0.1:7946").with_key(key()).build().expect("valid");
}

#[test]
fn rejects_values_that_are_out_of_range() {
    let zero = Duration::ZERO;
    let hour = Duration::from_secs(3600);
    check_error(builder().with_gossip_interval(zero), "with_gossip_interval: 0ns is out of range");
    check_error(builder().with_probe_timeout(hour), "with_probe_timeout: 3600s is out of range");
    check_error(builder().with_max_suspicion_timeout(hour), "with_max_suspicion_timeout: 3600s is out of range");
    check_error(builder().with_indirect_probes(4), "with_indirect_probes: 4 is out of range");
    check_error(builder().with_fanout(0), "with_fanout: 0 is out of range");
    check_error(builder().with_partition_majority_of(0), "with_partition_majority_of: 0 is out of range");
    check_error(builder().with_max_buffered_events(1), "with_max_buffered_events: 1 is out of range");
    let health = FailureDetectorConfig::default();
    check_error(
        builder().with_failure_detector(health.clone().with_phi_threshold(f64::NAN)),
        "with_phi_threshold: NaN is out of range",
    );
    check_error(builder().with_failure_detector(health.clone().with_history_size(1)), "with_history_size: 1 is out");
    check_error(
        builder().with_failure_detector(health.clone().with_heartbeat_interval(zero)),
        "with_heartbeat_interval: 0ns is out",
    );
    check_error(
        builder().with_failure_detector(health.clone().with_min_std_deviation(zero)),
        "with_min_std_deviation: 0ns",
    );
    let slow = health.with_phi_threshold_for_tag("zone", "far", 0.0);
    check_error(builder().with_failure_detector(slow), "with_phi_threshold_for_tag: 0.0 is");
}

#[test]
fn rejects_contradictory_settings() {
    let long = Duration::from_secs(2);
    let short = Duration::from_secs(1);
    let builder = builder().with_probe_timeout(long).with_max_suspicion_timeout(short);
    check_error(builder, "with_max_suspicion_timeout: 1s is shorter than the probe timeout of 2s");
}

#[test]
fn rejects_invalid_names_seeds_and_tags() {
    check_error(builder().with_node_id(""), "with_node_id: `` has 0 bytes");
    check_error(builder().with_node_id("a\nb"), "with_node_id: `a\\nb` has control characters");
    check_error(builder().with_seeds(["director"]), "with_seeds: `director` has no port");
    check_error(builder().with_tag("", "x"), "with_tag: ``: a tag's name has 1 to 255 bytes");
    check_error(builder().with_tag("big", "x".repeat(9000)), "with_tag: `big`: the node's tags would take 9006 bytes");
}
