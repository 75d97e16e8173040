//! A TOML file must have the same effect as the builder's methods.

use std::{fmt::Debug, path::PathBuf, time::Duration};

use rpcnet::{
    ClientConfig, ServerConfig,
    transport::{CipherSuite, CongestionController},
};
use rpcnet_cluster::{
    ClusterClient, ClusterConfig, FailureDetectorConfig, Keyring, LoadBalancingStrategy, Profile, StaticWorkers,
    balance::Subset,
};

use crate::{TestResult, path, read};

const MIB: usize = 1024 * 1024;

fn file(name: &str) -> PathBuf {
    path("642d6944").join(name)
}

/// Compares two builders, except for their last field, which contains the lines that set the values.
#[track_caller]
fn assert_same(loaded: &impl Debug, expected: &impl Debug) {
    let values = |text: String| text.split(" places: ").next().map(str::to_owned);
    assert_eq!(values(format!("{loaded:?}")), values(format!("{expected:?}")));
}

#[test]
fn every_key_of_a_server_is_loaded() -> TestResult {
    let expected = ServerConfig::builder()
        .with_bind_addr("127.0.0.1:7443")
        .with_cert_and_key(file("../5fea051/server.pem"), file("../5fea051/server-key.pem"))
        .with_client_ca_cert(file("client.pem"))
        .with_client_ca_cert(file("../5fea051/ca.pem"))
        .with_allowed_clients(["spiffe://test/client", "billing.example"])
        .with_io_threads(2)
        .with_handover_socket(file("handover.sock"))
        .with_handshake_timeout(Duration::from_secs(11))
        .with_max_unary_timeout(Duration::from_hours(2))
        .with_max_message_size(5 * MIB)
        .with_max_unary_calls_per_connection(4000)
        .with_max_concurrent_calls(60_000)
        .with_max_connections(9000)
        .with_max_concurrent_handshakes(900)
        .with_memory_budget(1024 * MIB)
        .with_idle_timeout(Duration::from_secs(40))
        .with_keep_alive_interval(Duration::from_secs(12))
        .with_max_mtu(1400)
        .with_busy_polling(Duration::from_micros(50))
        .with_congestion_controller(CongestionController::Bbr)
        .with_connection_window_size(20 << 20)
        .with_stream_window_size(2_000_000)
        .with_max_streaming_calls_per_connection(500)
        .with_cipher_suites([CipherSuite::Aes256Gcm, CipherSuite::ChaCha20Poly1305])
        .with_max_connection_age(Duration::from_hours(3))
        .with_certificate_reload_interval(Duration::from_mins(2))
        .with_mutual_compression(true);
    let development = ServerConfig::development()
        .with_client_ca_cert(file("client.pem"))
        .with_client_auth_optional(true)
        .with_max_connection_age(None);
    for (name, expected) in [("rpcnet.toml", expected), ("development.toml", development)] {
        let loaded = ServerConfig::from_file(file(name))?;
        assert_same(&loaded, &expected);
        loaded.build()?;
    }
    Ok(())
}

#[test]
fn every_key_of_a_client_is_loaded() -> TestResult {
    let expected = ClientConfig::builder()
        .with_ca_cert(file("../5fea051/ca.pem"))
        .with_cert_and_key(file("client.pem"), file("client-key.pem"))
        .with_server_name("localhost")
        .with_bind_addr("127.0.0.1:7000")
        .with_timeout(Duration::from_secs(90))
        .with_connect_timeout(Duration::from_secs(4))
        .with_max_message_size(6 * MIB)
        .with_reconnect_backoff(Duration::from_millis(30), Duration::from_secs(5))
        .with_wait_for_ready(true)
        .with_in_flight_probe_interval(Duration::from_millis(250))
        .with_unary_stream_count(3)
        .with_idle_timeout(Duration::from_secs(50))
        .with_keep_alive_interval(Duration::from_secs(13))
        .with_max_mtu(1300)
        .with_busy_polling(Duration::from_micros(60))
        .with_congestion_controller(CongestionController::Bbr)
        .with_connection_window_size(30 << 20)
        .with_stream_window_size(512 << 10)
        .with_max_streaming_calls_per_connection(600)
        .with_cipher_suites([CipherSuite::Aes128Gcm])
        .with_max_connection_age(Duration::from_hours(4))
        .with_certificate_reload_interval(Duration::from_mins(3))
        .with_mutual_compression(true);
    let development = ClientConfig::development().with_keep_alive_interval(None).with_in_flight_probe_interval(None);
    for (name, expected) in [("rpcnet.toml", expected), ("development.toml", development)] {
        let loaded = ClientConfig::from_file(file(name))?;
        assert_same(&loaded, &expected);
        loaded.build()?;
    }
    Ok(())
}

#[test]
fn every_key_that_a9b6a053_has_added_to_servers_is_loaded() -> TestResult {
    let directory = path("a9b6a053");
    let with_tls = ServerConfig::development()
        .with_tcp_fallback(true)
        .with_client_trust_domain("prod", directory.join("../5fea051/ca.pem"))
        .with_calls_to_clients(true);
    let without_tls = ServerConfig::without_tls()
        .with_unix_socket(directory.join("rpc.sock"))
        .with_plaintext_websocket("127.0.0.1:8080")
        .with_trusted_proxies(["127.0.0.2", "10.0.0.0/8"])
        .with_allowed_origins(["https://app.example"]);
    for (name, expected) in [("rpcnet.toml", with_tls), ("without-tls.toml", without_tls)] {
        assert_same(&ServerConfig::from_file(directory.join(name))?, &expected);
    }
    Ok(())
}

#[test]
fn every_key_that_a9b6a053_has_added_to_clients_is_loaded() -> TestResult {
    let directory = path("a9b6a053");
    let with_tls = ClientConfig::builder()
        .with_tcp_fallback(false)
        .with_trust_domain("prod", directory.join("../5fea051/ca.pem"))
        .with_system_roots(true);
    for (name, expected) in [("rpcnet.toml", with_tls), ("without-tls.toml", ClientConfig::without_tls())] {
        assert_same(&ClientConfig::from_file(directory.join(name))?, &expected);
    }
    Ok(())
}

#[test]
fn every_key_that_2a1e2e93_has_added_is_loaded() -> TestResult {
    let file = path("2a1e2e93/rpcnet.toml");
    let server = ServerConfig::development().with_silence_timeout(Duration::from_secs(45));
    assert_same(&ServerConfig::from_file(&file)?, &server);
    let client = ClientConfig::development()
        .with_silence_timeout(Duration::from_secs(50))
        .with_websocket_header("x-api-key", "k-123")
        .with_websocket_proxy(Some("http://127.0.0.1:3128"))
        .with_websocket_tls12(true)
        .with_max_queued_calls(500)
        .with_max_queued_bytes(8 * MIB);
    assert_same(&ClientConfig::from_file(&file)?, &client);
    Ok(())
}

#[test]
fn every_key_that_a0e7e6cb_has_added_is_loaded() -> TestResult {
    let server = ServerConfig::development().with_inline_handlers(false);
    assert_same(&ServerConfig::from_file(path("a0e7e6cb/rpcnet.toml"))?, &server);
    Ok(())
}

#[test]
fn every_key_that_0e9b6484_has_added_is_loaded() -> TestResult {
    let file = path("0e9b6484/rpcnet.toml");
    let server = ServerConfig::development()
        .with_max_depth(100)
        .with_shared_reset_secret(true)
        .with_stuck_after(Duration::from_secs(45));
    assert_same(&ServerConfig::from_file(&file)?, &server);
    let client = ClientConfig::development().with_fail_fast(true).with_max_depth(90);
    assert_same(&ClientConfig::from_file(&file)?, &client);
    Ok(())
}

#[test]
fn every_key_that_97f005a3_has_added_is_loaded() -> TestResult {
    let file = path("97f005a3/rpcnet.toml");
    let server = ServerConfig::development()
        .with_memory_budget(200 * MIB)
        .with_probe_addr("127.0.0.1:7481")
        .with_tcp_only(true)
        .with_unix_socket_mode(0o660);
    assert_same(&ServerConfig::from_file(&file)?, &server);
    let config = ClientConfig::development().build()?;
    let client = ClusterClient::builder(StaticWorkers::new([]), config.clone()).with_abort_on_node_failure(true);
    assert_same(&ClusterClient::from_file(StaticWorkers::new([]), config, file)?, &client);
    Ok(())
}

#[test]
fn every_key_that_94b79367_has_added_is_loaded_beside_the_tables_of_the_application() -> TestResult {
    let file = path("94b79367/rpcnet.toml");
    let server =
        ServerConfig::development().with_proxy_protocol_from(["127.0.0.2", "10.0.0.0/24"]).with_stream_dismissal(true);
    assert_same(&ServerConfig::from_file(&file)?, &server);
    assert_same(&ClientConfig::from_file(&file)?, &ClientConfig::development());
    Ok(())
}

#[test]
fn omitted_keys_have_their_released_defaults() -> TestResult {
    let file = path("97f005a3/defaults.toml");
    // These two have an effect by being set. A unit test of the limits has their defaults.
    let server = ServerConfig::builder().with_max_message_size(4 * MIB).with_max_concurrent_calls(65_536);
    assert_same(&ServerConfig::from_file(&file)?, &server);
    assert_same(&ClientConfig::from_file(&file)?, &ClientConfig::builder());
    assert_eq!(ClientConfig::development().build()?.timeout(), Duration::from_secs(30));
    Ok(())
}

#[test]
fn every_key_of_a_node_is_loaded() -> TestResult {
    let mut keyring = Keyring::new(read("642d6944/cluster.key")?.parse()?);
    keyring.install(read("5fea051/cluster.key")?.parse()?)?;
    let failure_detector = FailureDetectorConfig::default()
        .with_heartbeat_interval(Duration::from_secs(2))
        .with_phi_threshold(9.5)
        .with_phi_threshold_for_tag("network", "slow", 12.0)
        .with_history_size(150)
        .with_min_std_deviation(Duration::from_millis(70));
    let expected = ClusterConfig::builder()
        .with_node_id("worker-7")
        .with_server_addr("127.0.0.1:7443")
        .with_gossip_port(7500)
        .with_advertise_server_addr("127.0.0.2:8443")
        .with_advertise_gossip_addr("127.0.0.2:8500")
        .with_keyring(keyring)
        .with_identity_key(read("642d6944/identity.key")?)
        .with_seeds(["127.0.0.1:7001", "localhost:7002"])
        .with_tag("role", "worker")
        .with_tag("zone", "eu")
        .with_profile(Profile::PauseTolerant)
        .with_partition_majority_of(5)
        .with_max_buffered_events(2000)
        .with_gossip_interval(Duration::from_millis(300))
        .with_fanout(4)
        .with_probe_timeout(Duration::from_millis(700))
        .with_indirect_probes(2)
        .with_max_suspicion_timeout(Duration::from_secs(20))
        .with_failure_detector(failure_detector);
    let development =
        ClusterConfig::builder().with_key(read("5fea051/cluster.key")?.parse()?).with_profile(Profile::Wan);
    for (name, expected) in [("rpcnet.toml", expected), ("development.toml", development)] {
        let loaded = ClusterConfig::from_file(file(name))?;
        assert_same(&loaded, &expected);
        loaded.build()?;
    }
    Ok(())
}

#[test]
fn every_key_of_a_cluster_client_is_loaded() -> TestResult {
    let config = ClientConfig::development().build()?;
    let expected = ClusterClient::builder(StaticWorkers::new([]), config.clone())
        .with_strategy(LoadBalancingStrategy::LeastRequest)
        .with_zone("eu")
        .with_subset(Subset::new("frontend-3", 20))
        .with_max_attempts(5)
        .with_retry_budget(0.25, 7)
        .with_hedging(true)
        .with_max_hedge_ratio(0.05)
        .with_load_shedding(false)
        .with_connect_timeout(Duration::from_secs(3));
    assert_same(&ClusterClient::from_file(StaticWorkers::new([]), config, file("rpcnet.toml"))?, &expected);
    Ok(())
}
