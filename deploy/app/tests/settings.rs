//! Starts a worker with the settings that `deploy/` contains for systemd and Kubernetes.

// The settings are for Linux, and `create-secrets` needs its tools.
#![cfg(target_os = "linux")]

use std::{
    error::Error,
    fs,
    io::{BufRead, BufReader},
    path::Path,
    process::{Command, Stdio},
};

const KIT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

#[test]
fn worker_starts_with_the_settings_for_systemd() -> Result<(), Box<dyn Error>> {
    start("systemd/environment", "=", "/etc/rpcnet")
}

#[test]
fn worker_starts_with_the_settings_for_kubernetes() -> Result<(), Box<dyn Error>> {
    start("kubernetes/settings.yaml", ": ", "/run/secrets/rpcnet")
}

/// Starts a worker with the variables in a file, but with other addresses, and with secrets from a temporary folder.
fn start(settings: &str, separator: &str, secrets: &str) -> Result<(), Box<dyn Error>> {
    let folder = tempfile::tempdir()?;
    assert!(Command::new(format!("{KIT}/create-secrets")).arg(folder.path()).status()?.success());
    let settings = fs::read_to_string(Path::new(KIT).join(settings))?;
    let settings = settings.replace(secrets, &folder.path().to_string_lossy());
    let variables = settings.lines().filter_map(|line| line.trim().split_once(separator));
    let mut worker = Command::new(env!("CARGO_BIN_EXE_rpcnet-deploy"))
        .arg("worker")
        .envs(variables.filter(|(name, _)| name.starts_with("RPCNET_")))
        .env("RPCNET_SERVER_BIND_ADDR", "127.0.0.1:0")
        .env("RPCNET_CLUSTER_ADVERTISE_SERVER_ADDR", "127.0.0.1:7443")
        .env("RPCNET_CLUSTER_GOSSIP_PORT", "0")
        .env("RPCNET_CLUSTER_SEEDS", "127.0.0.1:9")
        .env("ADMIN_ADDR", "127.0.0.1:0")
        .stdout(Stdio::piped())
        .spawn()?;
    let output = worker.stdout.take().ok_or("no output")?;
    let is_started = BufReader::new(output).lines().map_while(Result::ok).any(|line| line.contains(r#""started""#));
    worker.kill()?;
    worker.wait()?;
    assert!(is_started, "the worker has exited");
    Ok(())
}
