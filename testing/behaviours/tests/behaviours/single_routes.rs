//! A director for several models: its routes, and the limits of its queue.

use bytes::Bytes;
use futures::{Stream, StreamExt, future::try_join_all, stream, stream::FuturesUnordered};
use rpcnet::{
    CallError, Client, ClientConfigBuilder, ErrorKind, Executed, JsonClient, Metadata, RpcError, Server, Streaming,
    channels::RoutedCall,
};
use rpcnet_cluster::{ClusterChannel, ClusterClient, DialIn, DialInWorkers};

use crate::{columns::Start, rig::until, settings};

#[rpcnet::service]
trait Models {
    async fn run(&self, input: Bytes, model: String) -> Result<String, String>;
    async fn chat(&self, model: String, session: String) -> Result<impl Stream<Item = Result<String, String>>, String>;
    async fn upload(&self, parts: Streaming<u8>) -> Result<String, String>;
}

/// Answers with its name.
struct Worker(&'static str);

impl Models for Worker {
    async fn run(&self, _: Bytes, _: String) -> Result<String, String> {
        Ok(self.0.to_owned())
    }

    async fn chat(&self, _: String, _: String) -> Result<impl Stream<Item = Result<String, String>>, String> {
        Ok(stream::iter([Ok(self.0.to_owned())]))
    }

    async fn upload(&self, _: Streaming<u8>) -> Result<String, String> {
        Ok(self.0.to_owned())
    }
}

fn route(workers: &ClusterChannel, call: &RoutedCall<'_>) -> Result<ClusterChannel, RpcError> {
    let model = match call.metadata().get("model") {
        Some(model) => String::from_utf8_lossy(model).into_owned(),
        None => call.argument("model")?,
    };
    if model == "secret" {
        return Err(RpcError::permission_denied("this model is not offered"));
    }
    let workers = workers.with_tag("model", model);
    Ok(match call.argument::<Option<String>>("session")? {
        Some(session) => workers.with_affinity(session),
        None => workers,
    })
}

struct Director {
    server: Server,
    channel: ClusterChannel,
    workers: Vec<Server>,
}

/// The director's memory for messages, of which one client gets half.
const MEMORY_BYTES: usize = 1 << 20;
const MESSAGE_BYTES_MAX: usize = MEMORY_BYTES / 8;
/// Unread data counts as memory too. As with the defaults, a full window is well within a client's share.
const WINDOW_BYTES: u32 = MEMORY_BYTES as u32 / 8;

impl Director {
    async fn start(queue: impl FnOnce(ClientConfigBuilder) -> ClientConfigBuilder) -> Self {
        let workers = DialInWorkers::new(|worker| Ok(worker.tags.clone()));
        let config = settings::server(Start::Task)
            .with_calls_to_clients(true)
            .with_max_message_size(MESSAGE_BYTES_MAX)
            .with_connection_window_size(WINDOW_BYTES)
            .with_memory_budget(MEMORY_BYTES);
        let server = Server::builder(config.build().expect("valid settings")).service(workers.service());
        let config = queue(rpcnet::ClientConfig::development()).build().expect("valid settings");
        let channel = ClusterClient::new(workers, config).channel("");
        let server = server.service(ModelsServer::forward_with(channel.clone(), route));
        Self { server: server.start().await.expect("a director"), channel, workers: Vec::new() }
    }

    async fn add(&mut self, name: &'static str, model: &str) {
        let config = settings::server(Start::Task).build().expect("valid settings");
        let worker = Server::builder(config).service(ModelsServer::new(Worker(name))).slots(1, ["Models"]);
        let worker = worker.start().await.expect("a worker");
        let dial_in = DialIn::new(name, settings::client()).with_tag("model", model);
        dial_in.with_director(self.server.local_addr()).start(&worker).expect("valid settings");
        self.workers.push(worker);
        self.channel.wait_for_workers(self.workers.len()).await.expect("an open client");
    }

    async fn connect(&self) -> Client {
        Client::connect(self.server.local_addr(), settings::client()).await.expect("a connection")
    }
}

#[track_caller]
fn assert_refused(result: Result<String, CallError<String>>, kind: ErrorKind) {
    let error = result.expect_err("a refusal");
    assert_eq!(error.rpc_error().map(|error| (error.kind(), error.executed())), Some((kind, Executed::No)), "{error}");
}

#[tokio::test]
async fn arguments_and_metadata_choose_the_workers() {
    let mut director = Director::start(|config| config).await;
    director.add("small-1", "small").await;
    director.add("large-1", "large").await;
    director.add("large-2", "large").await;
    let client = ModelsClient::new(director.connect().await);
    assert_eq!(client.run(Bytes::new(), "small".into()).await.expect("a worker"), "small-1");
    let json = JsonClient::new(director.connect().await);
    let answer = json.unary("Models.run", r#"{"input": [1], "model": "small"}"#).await;
    assert_eq!(answer.expect("a worker"), r#""small-1""#);
    let mut metadata = Metadata::new();
    metadata.insert("model", "small").expect("a valid name");
    assert_eq!(client.with_metadata(metadata).upload(stream::iter([1])).await.expect("a worker"), "small-1");

    let chat = async |session: usize| {
        let items = client.chat("large".into(), session.to_string()).await.expect("a worker");
        items.map(|item| item.expect("an item")).collect::<String>().await
    };
    for session in 0..10 {
        let home = chat(session).await;
        assert!(home.starts_with("large"), "{home}");
        assert_eq!(chat(session).await, home);
    }

    assert_refused(client.upload(stream::iter([1])).await, ErrorKind::Serialization);
    assert_refused(client.run(Bytes::new(), "secret".into()).await, ErrorKind::PermissionDenied);
    for text_of_a_filter in ["small|large", "small,!other", " small", ""] {
        assert_refused(client.run(Bytes::new(), text_of_a_filter.into()).await, ErrorKind::NoWorker);
    }
}

#[tokio::test]
async fn model_without_workers_leaves_room_in_the_queue_for_another() {
    const LIMIT: usize = 20;
    let mut director = Director::start(|config| config.with_wait_for_ready(true).with_max_queued_calls(LIMIT)).await;
    director.add("warm-1", "warm").await;
    let client = ModelsClient::new(director.connect().await);
    let mut cold: FuturesUnordered<_> = (0..=LIMIT).map(|_| client.run(Bytes::new(), "cold".into())).collect();
    assert_refused(cold.next().await.expect("a call"), ErrorKind::Overloaded);
    try_join_all((0..LIMIT / 2).map(|_| client.run(Bytes::new(), "warm".into()))).await.expect("half of the queue");
    director.add("cold-1", "cold").await;
    let (served, displaced): (Vec<_>, Vec<_>) = cold.collect::<Vec<_>>().await.into_iter().partition(Result::is_ok);
    assert!(served.len() >= LIMIT / 2);
    displaced.into_iter().for_each(|result| assert_refused(result, ErrorKind::Overloaded));
}

#[tokio::test]
async fn queued_requests_beyond_the_budget_wait_for_a_worker() {
    const CALLS: usize = 20;
    // Requests on a lane, and on streams of their own.
    for size in [60_000, 100_000] {
        let limit = CALLS * size + size / 2;
        let mut director =
            Director::start(|config| config.with_wait_for_ready(true).with_max_queued_bytes(limit)).await;
        let client = ModelsClient::new(director.connect().await).with_timeout(settings::PATIENCE);
        let mut calls = Vec::new();
        for count in 1..=CALLS {
            let call = tokio::spawn(client.run(vec![0; size].into(), "cold".into()));
            until(|| call.is_finished() || director.server.monitor().load().calls_in_flight >= count).await;
            assert!(!call.is_finished(), "call {count} of {size} bytes: {:?}", call.await);
            calls.push(call);
        }
        director.add("cold-1", "cold").await;
        for call in calls {
            assert_eq!(call.await.expect("no panic").expect("room in the queue"), "cold-1");
        }
    }
}

#[tokio::test]
async fn burst_of_large_requests_waits_for_a_worker() {
    const CALLS: usize = 16;
    const SIZE: usize = 120_000;
    let mut director = Director::start(|config| config.with_wait_for_ready(true)).await;
    let client = ModelsClient::new(director.connect().await).with_timeout(settings::PATIENCE);
    let burst = tokio::spawn(try_join_all((0..CALLS).map(|_| client.run(vec![0; SIZE].into(), "cold".into()))));
    until(|| burst.is_finished() || director.server.monitor().load().calls_in_flight >= CALLS).await;
    director.add("cold-1", "cold").await;
    burst.await.expect("no panic").expect("room in the queue");
}
