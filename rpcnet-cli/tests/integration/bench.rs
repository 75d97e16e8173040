//! Runs `rpcnet bench` against a server.

use rpcnet::{Server, ServerConfig};

use crate::common::{self, TestResult, check, run};

#[rpcnet::service]
trait Greeting {
    async fn greet(&self, name: String) -> Result<String, String>;
}

struct MyGreeting;

impl Greeting for MyGreeting {
    async fn greet(&self, name: String) -> Result<String, String> {
        if name.is_empty() { Err("no name".into()) } else { Ok(format!("Hello, {name}!")) }
    }
}

/// Only calls that end during the measurement count. With these options, some do so even on a busy machine.
const DURATION: &str = "--duration=2s";
const CONCURRENCY: &str = "--concurrency=4";

#[tokio::test(flavor = "multi_thread")]
async fn measures_calls_and_counts_failures() -> TestResult {
    let server = Server::builder(ServerConfig::development().build()?).service(GreetingServer::new(MyGreeting));
    let server = server.reflection().start().await?;
    let addr = server.local_addr().to_string();
    let (code, text) = run(&["bench", &addr, "Greeting.greet", r#"{"name":"Ada"}"#, DURATION, CONCURRENCY])?;
    assert_eq!(code, Some(0), "{text}");
    let result: serde_json::Value = serde_json::from_str(&text)?;
    assert!(result["calls"].as_u64() > Some(0) && result["failed"] == 0, "{text}");
    let failing = ["bench", &addr, "Greeting.greet", r#"{"name":""}"#, DURATION, CONCURRENCY, "--connections", "2"];
    check(&failing, 0, r#""first_error":"Greeting.greet: "#)?;
    check(&["bench", &addr, "Greeting.greet", r#"{"title":""}"#], 1, "Error: ")
}

#[tokio::test(flavor = "multi_thread")]
async fn measures_calls_that_need_a_token() -> TestResult {
    let server = Server::builder(ServerConfig::development().build()?)
        .interceptor(rpcnet::interceptors::RequireBearerToken::one_of(["secret"]));
    let server = server.service(GreetingServer::new(MyGreeting)).reflection().start().await?;
    let addr = server.local_addr().to_string();
    let bench = ["bench", &addr, "Greeting.greet", r#"{"name":"Ada"}"#, DURATION, CONCURRENCY];
    let (code, text) = common::run_with_env(&bench, &[("RPCNET_TOKEN", "secret")])?;
    assert!(code == Some(0) && text.contains(r#""failed":0"#), "{text}");
    Ok(())
}
