//! Runs `rpcnet call` against a server.

use std::{collections::BTreeMap, net::IpAddr, sync::mpsc, time::Duration};

use rpcnet::{
    Context, Server, ServerConfig, Streaming,
    interceptors::{CallEnd, ObserveCalls},
    prelude::*,
    stream,
};
use serde::{Deserialize, Serialize};

use crate::common::{TestResult, check, run, run_with_env, run_with_stdin};

/// Fields whose form in JSON may differ from their encoding on the wire.
#[derive(Debug, Serialize, Deserialize)]
struct Everything {
    zone: Option<String>,
    addresses: BTreeMap<u16, IpAddr>,
    data: Vec<u8>,
    price: f32,
    total: u128,
    shape: Shape,
    tagged: Tagged,
    pair: (i8, char),
    #[serde(default)]
    timeout: Duration,
}

#[derive(Debug, Serialize, Deserialize)]
enum Shape {
    Point,
    Circle(f64),
    Area { corners: BTreeMap<i64, Shape> },
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "type")]
enum Tagged {
    Number { value: u8 },
}

#[rpcnet::service]
trait Echo {
    async fn echo(&self, value: Everything) -> Result<Everything, String>;
    async fn fail(&self, error: Shape) -> Result<(), Shape>;
    async fn count(&self, to: u8) -> Result<impl Stream<Item = Result<u8, String>>, String>;
    async fn sum(&self, start: u8, shapes: Streaming<Shape>) -> Result<u8, String>;
    async fn double(&self, numbers: Streaming<u128>) -> Result<impl Stream<Item = Result<u128, String>>, String>;
    /// Returns the metadata of the call.
    async fn metadata(&self) -> Result<BTreeMap<String, String>, String>;
}

struct MyEcho;

impl Echo for MyEcho {
    async fn echo(&self, value: Everything) -> Result<Everything, String> {
        Ok(value)
    }

    async fn fail(&self, error: Shape) -> Result<(), Shape> {
        Err(error)
    }

    async fn count(&self, to: u8) -> Result<impl Stream<Item = Result<u8, String>>, String> {
        Ok(stream::iter((1..=to).map(Ok).chain([Err("too far".into())])))
    }

    async fn sum(&self, start: u8, mut shapes: Streaming<Shape>) -> Result<u8, String> {
        let mut sum = start;
        while let Some(shape) = shapes.next().await {
            sum += u8::from(matches!(shape.map_err(|error| error.to_string())?, Shape::Circle(_)));
        }
        Ok(sum)
    }

    async fn double(&self, numbers: Streaming<u128>) -> Result<impl Stream<Item = Result<u128, String>>, String> {
        Ok(numbers.map(|number| Ok(number.map_err(|error| error.to_string())? * 2)))
    }

    async fn metadata(&self) -> Result<BTreeMap<String, String>, String> {
        let context = Context::current().ok_or("no context")?;
        let entries = context.metadata().iter();
        Ok(entries.map(|(name, value)| (name.to_owned(), String::from_utf8_lossy(value).into_owned())).collect())
    }
}

async fn start() -> Result<Server, Box<dyn std::error::Error>> {
    let config = ServerConfig::development().build()?;
    Ok(Server::builder(config).reflection().service(EchoServer::new(MyEcho)).start().await?)
}

const EVERYTHING: &str = concat!(
    r#"{"zone":null,"addresses":{"80":"127.0.0.1","443":"::1"},"data":[1,200],"price":0.1,"total":7,"#,
    r#""shape":{"Area":{"corners":{"-1":{"Circle":2.5},"3":"Point"}}},"tagged":{"type":"Number","value":1},"#,
    r#""pair":[-5,"x"],"timeout":{"secs":1,"nanos":0}}"#
);

#[tokio::test(flavor = "multi_thread")]
async fn arguments_and_results_are_json() -> TestResult {
    let server = start().await?;
    let addr = server.local_addr().to_string();
    let (code, text) = run(&["call", &addr, "Echo.echo", &format!(r#"{{"value":{EVERYTHING}}}"#)])?;
    assert_eq!((code, text.trim()), (Some(0), EVERYTHING));
    let error = r#"{"error":{"Circle":1}}"#;
    check(&["call", &addr, "Echo.fail", error], 5, r#"the handler returned an error: {"Circle":1.0}"#)?;
    check(&["call", &addr, "Echo.count", r#"{"to":2}"#], 5, "1\n2\nError: the handler returned an error: \"too far\"")
}

#[tokio::test(flavor = "multi_thread")]
async fn successful_commands_leave_no_failed_call() -> TestResult {
    let (failed, failures) = mpsc::channel();
    let observe = ObserveCalls::new(move |end: &CallEnd<'_>| _ = end.error.map(|error| failed.send(error.to_string())));
    let server = Server::builder(ServerConfig::development().build()?).interceptor(observe);
    let server = server.reflection().service(EchoServer::new(MyEcho)).start().await?;
    let addr = server.local_addr().to_string();
    for (command, name) in [("call", "Echo.metadata"), ("describe", "Echo.metadata"), ("describe", "rpcnet.Reflection")]
    {
        assert_eq!(run(&[command, &addr, name])?.0, Some(0), "{command} {name}");
    }
    assert_eq!(failures.try_recv().ok(), None);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_login_names_the_variable_for_the_token() -> TestResult {
    let server = Server::builder(ServerConfig::development().build()?);
    let server = server.authenticate(|_| async { Err(RpcError::unauthenticated("unknown token")) });
    let server = server.reflection().service(EchoServer::new(MyEcho)).start().await?;
    check(&["call", &server.local_addr().to_string(), "Echo.metadata", "--token", "wrong"], 3, "check `RPCNET_TOKEN`")
}

#[tokio::test(flavor = "multi_thread")]
async fn explains_wrong_arguments() -> TestResult {
    let server = start().await?;
    let addr = server.local_addr().to_string();
    let check = |method: &str, arguments: &str, expected: &str| check(&["call", &addr, method, arguments], 1, expected);
    check("Echo.fail", r#"{"eror":"Point"}"#, "the method has no argument `eror`: expected `error`")?;
    let misspelled = r#"{"error":{"Area":{"corners":{"1":{"Area":{"corner":{}}}}}}}"#;
    check("Echo.fail", misspelled, r#"`error.Area.corners["1"].Area` has no field `corner`: expected `corners`"#)?;
    // Only the server notices this mistake.
    crate::common::check(&["call", &addr, "Echo.fail", "{}"], 3, "missing argument `error`")?;
    check("Echo.fail", "[]", "the arguments must be a JSON object with `error`")?;
    check("Echo.fail", "{", "the arguments are not valid JSON: ")?;
    check("Echo", "{}", "add the name of a method")
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_are_read_from_stdin() -> TestResult {
    let server = start().await?;
    let addr = server.local_addr().to_string();
    let sum = ["call", &addr, "Echo.sum", r#"{"start":3}"#];
    assert_eq!(run_with_stdin(&sum, "\"Point\"\n{\n  \"Circle\": 1\n}{\"Circle\":2}")?, (Some(0), "5\n".to_owned()));
    let (code, text) = run_with_stdin(&sum, "\"Point\"\n{\"Area\":{\"corner\":{}}}")?;
    // The handler may have started before the invalid request is read.
    assert!(matches!(code, Some(3..=5)), "{text}");
    assert!(text.contains("request 2: `request.Area` has no field `corner`: expected `corners`"), "{text}");
    let (code, text) = run_with_stdin(&sum, "x")?;
    assert!(matches!(code, Some(3..=5)) && text.contains("request 1: expected value"), "{text}");

    // Large numbers keep all digits.
    let half = u128::MAX / 2;
    let (code, text) = run_with_stdin(&["call", &addr, "Echo.double"], &format!("1\n{half}\n"))?;
    assert_eq!((code, text), (Some(0), format!("2\n{}\n", half * 2)));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn sends_metadata_and_tokens() -> TestResult {
    let server = start().await?;
    let addr = server.local_addr().to_string();
    let call = ["call", &addr, "Echo.metadata", "--metadata", "tenant=a=b", "--metadata", "x=1"];
    let expected = r#"{"authorization":"Bearer secret","tenant":"a=b","x":"1"}"#;
    let (code, text) = run_with_env(&call, &[("RPCNET_TOKEN", "secret")])?;
    assert_eq!((code, text.trim()), (Some(0), expected));
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(file.path(), "secret\n")?;
    let path = file.path().to_str().ok_or("a path")?;
    let (code, text) = run(&[&call[..], &["--token-file", path]].concat())?;
    assert_eq!((code, text.trim()), (Some(0), expected));
    check(&["call", &addr, "Echo.metadata", "--metadata", "tenant"], 2, "write a name and its value")?;
    check(&["call", &addr, "Echo.metadata", "--token-file", "missing"], 1, "cannot read missing")
}

#[tokio::test(flavor = "multi_thread")]
async fn token_is_also_sent_with_the_request_for_the_description() -> TestResult {
    let server = Server::builder(ServerConfig::development().build()?);
    let server = server.interceptor(rpcnet::interceptors::RequireBearerToken::one_of(["secret"]));
    let server = server.reflection().service(EchoServer::new(MyEcho)).start().await?;
    let addr = server.local_addr().to_string();
    let (code, text) = run_with_env(&["call", &addr, "Echo.metadata"], &[("RPCNET_TOKEN", "secret")])?;
    assert_eq!((code, text.trim()), (Some(0), r#"{"authorization":"Bearer secret"}"#));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn arguments_are_read_from_a_file() -> TestResult {
    let (server, folder) = (start().await?, tempfile::tempdir()?);
    let (addr, file) = (server.local_addr().to_string(), folder.path().join("arguments.json"));
    let sum = ["call", &addr, "Echo.sum", &format!("@{}", file.display())];
    check(&sum, 1, "arguments.json`: ")?;
    std::fs::write(&file, "\u{feff}{\"start\": 3}\r\n")?;
    assert_eq!(run_with_stdin(&sum, "\u{feff}{\"Circle\": 1}")?, (Some(0), "4\n".to_owned()));
    Ok(())
}

#[derive(Debug, Serialize, Deserialize)]
struct Busy;

impl rpcnet::ClassifiedError for Busy {
    fn class(&self) -> rpcnet::ErrorClass {
        rpcnet::ErrorClass::Unavailable
    }
}

#[rpcnet::service]
trait Feed {
    /// Counts up to 3, and is unavailable after each number.
    #[rpc(resume = from)]
    async fn count(&self, from: u32) -> Result<impl Stream<Item = Result<u32, Busy>>, Busy>;
}

struct MyFeed;

impl Feed for MyFeed {
    async fn count(&self, from: u32) -> Result<impl Stream<Item = Result<u32, Busy>>, Busy> {
        Ok(stream::iter([Ok(from)].into_iter().chain((from < 3).then_some(Err(Busy)))))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn resumable_streams_continue() -> TestResult {
    let server = Server::builder(ServerConfig::development().build()?).reflection().service(FeedServer::new(MyFeed));
    let server = server.start().await?;
    let output = run(&["call", &server.local_addr().to_string(), "Feed.count", r#"{"from":1}"#])?;
    assert_eq!(output, (Some(0), "1\n2\n3\n".to_owned()));
    Ok(())
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "type", rename = "job")]
struct Job {
    timeout: Duration,
    started: std::time::SystemTime,
    #[serde(skip_deserializing)]
    computed: u8,
}

#[rpcnet::service(accept_loss = "job.computed")]
trait Jobs {
    async fn echo(&self, job: Job) -> Result<Job, String>;
}

impl Jobs for () {
    async fn echo(&self, job: Job) -> Result<Job, String> {
        Ok(job)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn accepts_what_a_type_writes_and_refuses_other_fields() -> TestResult {
    let server = Server::builder(ServerConfig::development().build()?).service(JobsServer::new(())).reflection();
    let server = server.start().await?;
    let addr = server.local_addr().to_string();
    let job = Job { timeout: Duration::from_secs(5), started: std::time::SystemTime::now(), computed: 0 };
    let job = serde_json::to_string(&job)?;
    check(&["call", &addr, "Jobs.echo", &format!(r#"{{"job": {job}}}"#)], 0, &job)?;
    let misspelled = format!(r#"{{"job": {}}}"#, job.replace("computed", "compute"));
    check(&["call", &addr, "Jobs.echo", &misspelled], 1, "`job` has no field `compute`")
}
