//! Tests settings from a file and from environment variables in a separate process.

use std::{env, fs, process::Command};

use rpcnet::{Client, ClientConfig, Server, ServerConfig};

const FILE: &str =
    "[server]\ndevelopment = true\nmax_connections = 7\nmax_concurrent_calls = 70\n[client]\ndevelopment = true";

/// Loads the settings. Does nothing unless `settings_apply_to_a_server_and_a_client` has started this process.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "the other test starts it"]
async fn process_with_settings() {
    if env::var_os("RPCNET_CONFIG").is_none() {
        return;
    }
    let config = ServerConfig::from_env().and_then(|builder| builder.build()).expect("valid settings");
    let server = Server::builder(config).start().await.expect("a free port");
    let load = server.monitor().load();
    assert_eq!((load.max_connections, load.max_calls), (7, 700));
    let config = ClientConfig::from_env().and_then(|builder| builder.build()).expect("valid settings");
    Client::connect(server.local_addr(), config).await.expect("a connection");
}

#[test]
fn settings_apply_to_a_server_and_a_client() {
    let file = env::temp_dir().join(format!("rpcnet-settings-{}.toml", std::process::id()));
    fs::write(&file, FILE).expect("written");
    let run = |variable: &str| {
        let mut process = Command::new(env::current_exe().expect("a program"));
        process
            .args(["--ignored", "--exact", "config::process_with_settings"])
            .env("RPCNET_CONFIG", &file)
            .env(variable, "700");
        process.output().expect("it has run")
    };
    let [valid, unknown] = ["RPCNET_SERVER_MAX_CONCURRENT_CALLS", "RPCNET_SERVER_MAX_CALLS"].map(run);
    fs::remove_file(&file).expect("removed");
    assert!(valid.status.success(), "{}", String::from_utf8_lossy(&valid.stdout));
    let output = String::from_utf8_lossy(&unknown.stdout);
    assert!(!unknown.status.success() && output.contains("RPCNET_SERVER_MAX_CALLS"), "{output}");
}
