//! Calls with JSON: all kinds of methods, errors, limits, and hostile input.

use std::collections::HashMap;

use bytes::Bytes;
use rpcnet::{
    CallError, CapturedMetadata, Channel, Context, ErrorKind, Executed, InProcess, JsonClient, Metadata, Server,
    Service,
    interceptors::{Call, Interceptor, Next, Success},
    prelude::*,
    stream,
};
use serde::{Deserialize, Serialize};

use crate::common::{development, probe, raw_client, serve};

/// Recursive types, which hostile clients can nest deeply.
#[derive(Debug, Serialize, Deserialize)]
enum Tree {
    Leaf,
    Node(Vec<Tree>),
    Next(Box<Tree>),
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Known {}

/// Contains only itself, so decoding it never consumes any input.
#[derive(Debug, Serialize, Deserialize)]
struct Endless(Option<Box<Endless>>);

#[rpcnet::service]
trait Hostile {
    async fn endless(&self, endless: Vec<Endless>) -> Result<u32, String>;
    async fn nested_options(&self) -> Result<Option<Option<Option<u8>>>, String>;
    async fn tree(&self, tree: Tree) -> Result<u32, String>;
    async fn value(&self, value: serde_json::Value) -> Result<u32, String>;
    async fn ignored(&self, known: Known) -> Result<u32, String>;
    async fn option(&self, limit: Option<u32>) -> Result<Option<u32>, String>;
    async fn tenant(&self) -> Result<String, String>;
}

struct MyHostile;

impl Hostile for MyHostile {
    async fn endless(&self, _: Vec<Endless>) -> Result<u32, String> {
        Ok(0)
    }

    async fn nested_options(&self) -> Result<Option<Option<Option<u8>>>, String> {
        Ok(Some(Some(None)))
    }

    async fn tree(&self, _: Tree) -> Result<u32, String> {
        Ok(1)
    }

    async fn value(&self, _: serde_json::Value) -> Result<u32, String> {
        Ok(2)
    }

    async fn ignored(&self, _: Known) -> Result<u32, String> {
        Ok(3)
    }

    async fn option(&self, limit: Option<u32>) -> Result<Option<u32>, String> {
        Ok(limit)
    }

    async fn tenant(&self) -> Result<String, String> {
        let context = Context::current().ok_or("no context")?;
        context.insert_response_metadata("seen", "yes").map_err(|error| error.to_string())?;
        Ok(context.metadata().text("tenant").unwrap_or_default().to_owned())
    }
}

fn hostile() -> JsonClient<InProcess> {
    JsonClient::new(InProcess::new(HostileServer::new(MyHostile)))
}

fn rpc_error<T: std::fmt::Debug>(result: Result<T, CallError<String>>) -> rpcnet::RpcError {
    match result {
        Err(CallError::Rpc(error)) => error,
        other => panic!("{other:?} instead of a failed call"),
    }
}

async fn collect(mut items: rpcnet::channels::JsonStream) -> Result<Vec<String>, CallError<String>> {
    let mut collected = Vec::new();
    while let Some(item) = items.next().await {
        collected.push(item?);
    }
    Ok(collected)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_of_all_kinds_exchange_json() {
    let (server, observer, _client) = serve(development()).await;
    let client = JsonClient::new(raw_client(&server).await);
    observer.release(3);
    let numbers = || stream::iter(["1".to_owned(), " 2 ".to_owned()]);

    assert_eq!(client.unary("Probe.echo", r#"{"bytes":[1,200]}"#).await.expect("a response"), "[1,200]");
    let counted = client.server_streaming("Probe.count", r#"{"to":3}"#).await.expect("a stream");
    assert_eq!(collect(counted).await.expect("all items"), ["1", "2", "3"]);
    assert_eq!(client.client_streaming("Probe.sum", "{}", numbers()).await.expect("a response"), "3");
    let sums = client.bidirectional("Probe.sums", "{}", numbers()).await.expect("a stream");
    assert_eq!(collect(sums).await.expect("all items"), ["1", "3", "3"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_messages_use_their_own_streams() {
    let (server, _observer, _client) = serve(development()).await;
    let client = JsonClient::new(raw_client(&server).await);
    let bytes = serde_json::to_string(&vec![7; 300_000]).expect("JSON");
    let echoed = client.unary("Probe.echo", format!(r#"{{"bytes":{bytes}}}"#)).await.expect("a response");
    assert_eq!(echoed, bytes);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn errors_of_handlers_are_json() {
    let (server, _observer, _client) = serve(development()).await;
    let client = JsonClient::new(raw_client(&server).await);
    let error = client.unary("Probe.refuse", r#"{"reason":"no"}"#).await.expect_err("it refuses");
    assert_eq!(error.to_string(), r#"the handler returned an error: {"Refused":{"reason":"no"}}"#);
    assert_eq!(error.into_application().as_deref(), Some(r#"{"Refused":{"reason":"no"}}"#));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_arguments_are_refused_with_the_reason() {
    for (arguments, reason) in [
        ("", "EOF"),
        ("[]", "invalid type"),
        ("{} {}", "trailing"),
        (r#"{"limit":"1"}"#, "expected u32"),
        (r#"{"limit":1,"limit":2}"#, "duplicate"),
        (r#"{"limti":1}"#, r#"unknown argument `limti`: the method has the arguments ["limit"]"#),
    ] {
        let error = rpc_error(hostile().unary("Hostile.option", arguments).await);
        assert_eq!((error.kind(), error.executed()), (ErrorKind::Serialization, Executed::No), "{arguments}: {error}");
        assert!(error.to_string().contains(reason), "{arguments}: {error}");
    }
    assert_eq!(hostile().unary("Hostile.option", "{}").await.expect("it is optional"), "null");
    assert_eq!(rpc_error(hostile().unary("Hostile.other", "{}").await).kind(), ErrorKind::UnknownMethod);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_invalid_request_ends_its_stream() {
    let (service, observer) = probe();
    observer.release(1);
    let client = JsonClient::new(InProcess::new(service));
    let requests = stream::iter(["1".to_owned(), "x".to_owned()]);
    let error = rpc_error(client.client_streaming("Probe.sum", "{}", requests).await);
    assert_eq!(error.kind(), ErrorKind::Internal, "the handler of this test panics: {error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deeply_nested_input_is_refused() {
    let nested = |open: &str, close: &str, depth: usize| format!("{}1{}", open.repeat(depth), close.repeat(depth));
    for depth in [257, 1_000_000] {
        for (method, argument) in [
            ("Hostile.tree", format!(r#"{{"tree":{}}}"#, nested(r#"{"Node":["#, "]}", depth))),
            ("Hostile.tree", format!(r#"{{"tree":{}}}"#, nested(r#"{"Next":"#, "}", depth))),
            ("Hostile.value", format!(r#"{{"value":{}}}"#, nested("[", "]", depth))),
            ("Hostile.value", format!(r#"{{"value":{}}}"#, nested(r#"{"a":"#, "}", depth))),
        ] {
            let error = rpc_error(hostile().unary(method, argument).await);
            assert_eq!(error.kind(), ErrorKind::Serialization);
            assert!(error.to_string().contains("recursion limit"), "{error}");
        }
    }
    // Unknown fields are skipped without recursion.
    let ignored = format!(r#"{{"known":{{"unknown":{}}}}}"#, nested("[", "]", 1_000_000));
    assert_eq!(hostile().unary("Hostile.ignored", ignored).await.expect("it is ignored"), "3");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_are_limited_in_both_directions() {
    let (server, _observer, _client) = serve(development().with_max_message_size(100_000)).await;
    let client = JsonClient::new(raw_client(&server).await);
    let request = format!(r#"{{"reason":"{}"}}"#, "a".repeat(100_000));
    assert_eq!(rpc_error(client.unary("Probe.refuse", request).await).kind(), ErrorKind::MessageTooLarge);
    // In JSON, each byte of the response takes two characters.
    let error = rpc_error(client.unary("Probe.produce", r#"{"length":60000}"#).await);
    assert_eq!((error.kind(), error.executed()), (ErrorKind::MessageTooLarge, Executed::Yes));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metadata_is_sent_in_both_directions() {
    let (mut metadata, received) = (Metadata::default(), CapturedMetadata::default());
    metadata.insert("tenant", "a").expect("valid metadata");
    let client = hostile().with_metadata(metadata).with_response_metadata(&received);
    assert_eq!(client.unary("Hostile.tenant", "{}").await.expect("a response"), r#""a""#);
    assert_eq!(received.get().text("seen"), Some("yes"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn raw_methods_refuse_json() {
    let config = development().build().expect("a valid configuration");
    let server = Server::builder(config)
        .register("raw", |message: Bytes| async move { Ok(message) })
        .start()
        .await
        .expect("a free port");
    let error = rpc_error(JsonClient::new(raw_client(&server).await).unary("raw", "1").await);
    assert_eq!((error.kind(), error.executed()), (ErrorKind::Serialization, Executed::No));
    assert!(error.to_string().contains("raw methods do not accept JSON"), "{error}");
}

/// Returns its own value instead of calling the handler.
struct Cache;

impl Interceptor for Cache {
    async fn intercept(&self, _: &mut Call, _: impl Next) -> Result<Success, rpcnet::RpcError> {
        Success::value(&Some(("cached", 53)))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn values_returned_by_interceptors_are_converted_to_json() {
    let handler = || HostileServer::new(MyHostile);
    let expected = r#"["cached",53]"#;
    let on_server = JsonClient::new(InProcess::new(handler().with_interceptor(Cache)));
    assert_eq!(on_server.unary("Hostile.tenant", "{}").await.expect("a response"), expected);
    let on_client = JsonClient::new(InProcess::new(handler()).with_interceptor(Cache));
    assert_eq!(on_client.unary("Hostile.tenant", "{}").await.expect("a response"), expected);
    let on_attempt = JsonClient::new(InProcess::new(handler()).with_attempt_interceptor(Cache));
    assert_eq!(on_attempt.unary("Hostile.tenant", "{}").await.expect("a response"), expected);
}

/// Makes a JSON call that an interceptor answers with `value`.
async fn answered_with(value: impl Serialize + Send + Sync + 'static) -> Result<String, CallError<String>> {
    struct Answer<T>(T);

    impl<T: Serialize + Send + Sync + 'static> Interceptor for Answer<T> {
        async fn intercept(&self, _: &mut Call, _: impl Next) -> Result<Success, rpcnet::RpcError> {
            Success::value(&self.0)
        }
    }

    let server = HostileServer::new(MyHostile).with_interceptor(Answer(value));
    JsonClient::new(InProcess::new(server)).unary("Hostile.tenant", "{}").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn integers_are_not_mistaken_for_infinity_or_nan() {
    #[derive(Serialize)]
    struct Unsorted {
        b: u16,
        a: u8,
    }

    // In MessagePack, an infinite `f32` starts with the bytes `ca 7f 80`, and NaN can start with `ca 7f a1`. The first
    // value contains the former. The second one contains the latter, but only until its fields are sorted.
    assert_eq!(answered_with([13_270_912]).await.expect("a value"), "[13270912]");
    assert_eq!(answered_with(Unsorted { b: 0xca7f, a: 1 }).await.expect("a value"), r#"{"a":1,"b":51839}"#);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn interceptors_cannot_answer_json_calls_with_values_that_json_cannot_represent() {
    for error in [
        answered_with(f32::NAN).await,
        answered_with([("a", f64::INFINITY)]).await,
        answered_with(Some(None::<u8>)).await,
        answered_with(HashMap::from([("a", vec![None, Some(None::<u8>)])])).await,
    ] {
        let error = rpc_error(error);
        assert!(error.to_string().contains("JSON cannot represent"), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nested_options_that_json_cannot_represent_are_errors() {
    let error = rpc_error(hostile().unary("Hostile.nested_options", "{}").await);
    assert!(error.to_string().contains("JSON"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn interceptors_can_answer_json_calls_to_raw_handlers() {
    let server = Server::builder(development().build().expect("a valid configuration"))
        .interceptor(Cache)
        .register("raw", |message: Bytes| async move { Ok(message) })
        .start()
        .await
        .expect("a free port");
    let value = JsonClient::new(raw_client(&server).await).unary("raw", "1").await;
    assert_eq!(value.expect("a value"), r#"["cached",53]"#);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recursive_types_without_other_content_are_refused() {
    let error = rpc_error(hostile().unary("Hostile.endless", r#"{"endless": [null, 1]}"#).await);
    assert_eq!((error.kind(), error.executed()), (ErrorKind::Serialization, Executed::No));
}

#[derive(Serialize, Deserialize)]
struct File {
    parts: Vec<Option<Bytes>>,
}

#[rpcnet::service]
trait Files {
    async fn store(&self, data: Bytes, file: Option<File>) -> Result<Bytes, ()>;
}

struct MyFiles;

impl Files for MyFiles {
    async fn store(&self, data: Bytes, _: Option<File>) -> Result<Bytes, ()> {
        Ok(data)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn strings_are_refused_as_binary_data() {
    let client = JsonClient::new(InProcess::new(FilesServer::new(MyFiles)));
    assert_eq!(client.unary("Files.store", r#"{"data":[104,255]}"#).await.expect("a list"), "[104,255]");
    for arguments in [r#"{"data":"aGk="}"#, r#"{"data":""}"#, r#"{"data":[],"file":{"parts":["aGk=\n"]}}"#] {
        let error = client.unary("Files.store", arguments).await.expect_err(arguments);
        let error = error.rpc_error().expect("the handler has not run");
        assert_eq!((error.kind(), error.executed()), (ErrorKind::Serialization, Executed::No));
        assert!(error.to_string().contains("list of numbers") && !error.to_string().contains("aGk"), "{error}");
    }
}
