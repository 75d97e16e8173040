//! A host with real plugins. The end of a plugin's standard error shows that its process has ended.

#[path = "../src/service.rs"]
mod service;

use std::{
    io::{self, PipeReader},
    process::{Command, Stdio},
    time::Duration,
};

use rpcnet::{Client, ClientConfig, ErrorKind, Executed, Server, ServerConfig, Target};
use service::{Host, HostServer, PluginClient};
use tokio::{io::AsyncReadExt, task::spawn_blocking, time::timeout};

/// Shorter than the silence timeout and the timeouts of the methods, so that neither can end a call.
const PATIENCE: Duration = Duration::from_secs(25);

fn command(mode: &str) -> (Command, PipeReader) {
    let (errors, stderr) = io::pipe().expect("a pipe");
    let mut command = Command::new(env!("CARGO_BIN_EXE_test-plugin"));
    command.arg(mode).stderr(stderr);
    (command, errors)
}

fn config() -> ClientConfig {
    ClientConfig::without_tls().with_connect_timeout(2 * PATIENCE).build().expect("valid")
}

async fn start(mode: &str) -> (PluginClient, PipeReader) {
    let (command, errors) = command(mode);
    (PluginClient::connect(Target::plugin(command), config()).await.expect("a plugin"), errors)
}

async fn soon<T>(future: impl Future<Output = T>) -> T {
    timeout(PATIENCE, future).await.expect("no hang")
}

async fn last_words(errors: PipeReader) -> String {
    soon(spawn_blocking(|| io::read_to_string(errors))).await.expect("no panic").expect("text")
}

async fn serving_host() -> Server {
    struct Editor;
    impl Host for Editor {
        async fn name(&self) -> String {
            "editor".to_owned()
        }
    }
    let host = Server::builder(ServerConfig::without_tls().build().expect("valid")).service(HostServer::new(Editor));
    host.start().await.expect("a server")
}

#[tokio::test]
async fn calls_work_in_both_directions() {
    let host = serving_host().await;
    let (command, errors) = command("");
    let plugin = PluginClient::new(host.connect(Target::plugin(command), config()).await.expect("a plugin"));
    assert_eq!(plugin.ask_host().await.expect("a response").as_deref(), Some("editor"));
    let large = "line\n".repeat(400_000);
    assert!(plugin.echo(large.clone()).await.expect("a response") == large);
    host.shutdown_now().await;
    last_words(errors).await;
}

#[tokio::test]
async fn crash_fails_calls_with_the_exit_status_and_restarts_nothing() {
    for leaves_child in [false, true] {
        let (plugin, _errors) = start("").await;
        let error = soon(plugin.exit(3, leaves_child)).await.expect_err("it has exited");
        assert_eq!((error.kind(), error.executed()), (ErrorKind::Connection, Executed::Maybe));
        assert!(error.to_string().ends_with(": 3)"), "{error}");
        let later = soon(plugin.echo(String::new())).await.expect_err("it is not restarted");
        assert_eq!(later.executed(), Executed::No);
        assert!(later.to_string().ends_with(": 3)"), "{later}");
    }
}

#[tokio::test]
async fn plugin_exits_after_a_panic_in_main() {
    let (plugin, errors) = start("").await;
    let error = soon(plugin.panic_in_main()).await.expect_err("it has exited");
    assert!(error.to_string().ends_with(": 101)"), "{error}");
    assert!(last_words(errors).await.contains("as requested"));
}

#[tokio::test]
async fn same_target_starts_another_process() {
    let target = Target::plugin(Command::new(env!("CARGO_BIN_EXE_test-plugin")));
    let first = PluginClient::connect(target.clone(), config()).await.expect("a plugin");
    soon(first.exit(1, false)).await.expect_err("it has exited");
    let second = PluginClient::connect(target, config()).await.expect("another plugin");
    assert_eq!(second.echo("abc".into()).await.expect("a response"), "abc");
}

#[tokio::test]
async fn stray_output_is_shown_and_ends_the_plugin() {
    for (text, shown) in [("compiling\n", r"`compiling\n`"), ("ok\n", r"`ok\n`"), ("\n", r"`\n`"), ("50%", "`50%`")] {
        let (plugin, errors) = start("").await;
        let error = soon(plugin.print(text.into())).await.expect_err("it has printed");
        assert!(error.to_string().contains(shown), "{error}");
        last_words(errors).await;
    }
    let error = soon(Client::connect(Target::plugin(command("chatty").0), config())).await.expect_err("it has printed");
    assert!(error.to_string().contains(r"`starting\n`"), "{error}");
}

#[tokio::test]
async fn missing_program_is_named_without_its_arguments() {
    let mut command = Command::new("no-such-plugin");
    command.arg("secret");
    let target = Target::plugin(command);
    let lazy = Client::connect_lazy(target.clone(), config()).expect("a valid target");
    let errors = [Client::connect(target, config()).await.map(drop), soon(lazy.call("echo", "")).await.map(drop)];
    for error in errors.map(|result| result.expect_err("it is missing").to_string()) {
        assert!(error.contains("no-such-plugin") && error.contains("cannot start"), "{error}");
        assert!(!error.contains("secret"), "{error}");
    }
}

#[tokio::test]
async fn dropped_client_leaves_no_process() {
    for mode in ["", "stubborn"] {
        let (plugin, errors) = start(mode).await;
        drop(plugin);
        last_words(errors).await;
    }
}

#[tokio::test]
async fn serving_host_leaves_no_plugin_that_hangs() {
    let host = serving_host().await;
    let (command, errors) = command("");
    let plugin = PluginClient::new(host.connect(Target::plugin(command), config()).await.expect("a plugin"));
    plugin.with_timeout(Duration::from_secs(1)).freeze().await.expect_err("it never responds");
    drop(plugin);
    last_words(errors).await;
}

#[test]
fn ended_runtime_leaves_no_process() {
    let runtime = || tokio::runtime::Runtime::new().expect("a runtime");
    let (_plugin, errors) = runtime().block_on(start("stubborn"));
    runtime().block_on(last_words(errors));
}

#[tokio::test]
async fn plugin_exits_when_its_host_is_killed() {
    let (command, errors) = command("host");
    let mut host = tokio::process::Command::from(command).stdout(Stdio::piped()).spawn().expect("a host");
    soon(host.stdout.as_mut().expect("a pipe").read_u8()).await.expect("it has started its plugin");
    host.kill().await.expect("it runs");
    assert_eq!(last_words(errors).await.trim(), "the host has gone");
}
