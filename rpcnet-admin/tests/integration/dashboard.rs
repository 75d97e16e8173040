//! Opens the dashboard in a headless Chromium. Run these tests with `--ignored`.

use std::{error::Error, process::Command};

use rpcnet::{Client, ClientConfig, Server, ServerConfig, metrics::CallMetrics};
use rpcnet_admin::{Admin, Metrics};

#[rpcnet::service]
trait Greeting {
    async fn greet(&self, name: String) -> Result<String, String>;
}

struct MyGreeting;

impl Greeting for MyGreeting {
    async fn greet(&self, name: String) -> Result<String, String> {
        Ok(format!("Hello, {name}!"))
    }
}

/// Opens `url`, and expects that its scripts log no errors and that the page then contains all `expected` texts.
async fn check_page(url: String, dark_mode: bool, expected: &[&str]) -> Result<(), Box<dyn Error>> {
    let mut browser = Command::new("chromium");
    // Disables Chromium's sandbox, which does not work in containers. This is safe, because the page is our own.
    browser.args(["--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--enable-logging=stderr"]);
    browser.args(["--virtual-time-budget=5000", "--dump-dom"]);
    if dark_mode {
        browser.arg(DARK_MODE);
    }
    browser.arg(url);
    let output = tokio::task::spawn_blocking(move || browser.output()).await?;
    let output = output.map_err(|error| format!("cannot run `chromium`: {error}"))?;
    let [page, log] = [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    let messages: Vec<_> = log.lines().filter(|line| line.contains("CONSOLE")).collect();
    assert_eq!(messages, [""; 0]);
    for text in expected {
        assert!(page.contains(text), "no `{text}` in {page}\n{log}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the program `chromium`"]
async fn dashboard_shows_methods_without_errors() -> Result<(), Box<dyn Error>> {
    let server = Server::builder(ServerConfig::development().build()?)
        .interceptor(CallMetrics::server())
        .service(GreetingServer::new(MyGreeting));
    let metrics = Metrics::install()?;
    let server = server.start().await?;
    let client = Client::connect(server.local_addr(), ClientConfig::development().build()?).await?;
    GreetingClient::new(client).greet("Ada".into()).await?;
    let admin = Admin::builder().with_metrics(metrics).with_server(server.monitor());
    let admin = admin.with_bind_addr(([127, 0, 0, 1], 0)).start().await?;
    check_page(format!("http://{}/", admin.local_addr()), false, &["Greeting.greet", "of 10,000"]).await?;
    check_page(format!("http://{}/", admin.local_addr()), true, &["Greeting.greet", "of 10,000"]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the program `chromium`"]
async fn chromium_option_enables_dark_mode() -> Result<(), Box<dyn Error>> {
    let script = "document.write('dark: ' + matchMedia('(prefers-color-scheme: dark)').matches)";
    check_page(format!("data:text/html,<script>{script}</script>"), true, &["dark: true"]).await
}

#[cfg(feature = "cluster")]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the program `chromium`"]
async fn dashboard_shows_the_members_of_a_cluster_without_errors() -> Result<(), Box<dyn Error>> {
    use rpcnet_cluster::{ClusterConfig, ClusterKey, ClusterMembership};
    let key = ClusterKey::generate()?;
    let config =
        |name: &str| ClusterConfig::builder().with_key(key.clone()).with_node_id(name).with_tag("role", "worker");
    let first = ClusterMembership::new(config("first").build()?).await?;
    let second = ClusterMembership::new(config("second").with_gossip_port(0).build()?).await?;
    second.join([first.to_seed()]).await?;
    let admin = Admin::builder().with_cluster(second).with_bind_addr(([127, 0, 0, 1], 0)).start().await?;
    let expected = ["2 members", "<strong>first</strong>", "<strong>second</strong>", "this node"];
    check_page(format!("http://{}/", admin.local_addr()), false, &expected).await
}

/// The option of Chromium that makes pages use their dark colours.
const DARK_MODE: &str = "--force-dark-mode";
