//! Uses every alias, so that none can be removed unnoticed.
#![expect(dead_code, unreachable_pub, reason = "lints apply to the macros of `generated` within their own crate")]

use std::{error::Error, future::pending, io, time::Duration};

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};

use crate::{
    AnswerMetadata, BindAddr, CallError, Client, ClientConfig, Context, ErrorKind, Fallible, InProcess, IncomingCall,
    Metadata, Method, Outcome, Reply, RpcError, Scoped, Server, ServerConfig, Service, Shape, Shutdown, StreamResult,
    Streaming, fallible, stream,
};

type TestResult = Result<(), Box<dyn Error>>;

const SECOND: Duration = Duration::from_secs(1);

#[crate::service(crate = "crate")]
trait Clock {
    /// Returns the seconds that are left for the call.
    #[rpc(deadline = "500s")]
    async fn budget(&self) -> Result<u64, String>;
    async fn default_budget(&self) -> Result<u64, String>;
    async fn ticks(&self) -> Result<impl stream::Stream<Item = Result<u8, String>>, String>;
    async fn upload(&self, items: Streaming<u8>) -> Result<(), String>;
}

/// A service whose method takes the name of an alias.
#[crate::service(crate = "crate")]
trait Planner {
    async fn with_deadline(&self, day: u8) -> Result<u8, String>;
}

struct Handler;

impl Clock for Handler {
    async fn budget(&self) -> Result<u64, String> {
        let context = Context::current().ok_or("no context")?;
        context.answer_with("unit", "seconds").map_err(|error| error.to_string())?;
        let detached: Scoped<_> = Context::detached(async { Context::current().is_none() });
        assert!(detached.await);
        Ok(context.time_left().ok_or("no deadline")?.as_secs())
    }

    async fn default_budget(&self) -> Result<u64, String> {
        self.budget().await
    }

    async fn ticks(&self) -> Result<impl stream::Stream<Item = Result<u8, String>>, String> {
        Err::<stream::Empty<_>, _>("stopped".to_owned())
    }

    async fn upload(&self, _items: Streaming<u8>) -> Result<(), String> {
        pending().await
    }
}

impl Planner for Handler {
    async fn with_deadline(&self, day: u8) -> Result<u8, String> {
        Ok(day + 1)
    }
}

#[tokio::test]
async fn deadlines_are_timeouts() -> TestResult {
    let client = ClockClient::new(InProcess::new(ClockServer::new(Handler)).with_deadline(300 * SECOND));
    assert!((200..=300).contains(&client.default_budget().await?));
    assert!((400..=500).contains(&client.budget().await?));
    assert!((1..=100).contains(&client.with_deadline(100 * SECOND).budget().await?));
    Ok(())
}

#[tokio::test]
async fn answer_metadata_is_response_metadata() -> TestResult {
    let client = ClockClient::new(InProcess::new(ClockServer::new(Handler)));
    let answered = AnswerMetadata::new();
    client.with_answer_metadata(&answered).budget().await?;
    assert_eq!(answered.get().text("unit"), Some("seconds"));
    assert_eq!(Metadata::BYTES_MAX, 8 * 1024);
    Ok(())
}

#[tokio::test]
async fn a_method_of_the_service_replaces_the_alias_with_its_name() -> TestResult {
    assert_eq!(PlannerClient::new(InProcess::new(PlannerServer::new(Handler))).with_deadline(1).await?, 2);
    Ok(())
}

#[tokio::test]
async fn errors_of_handlers_and_of_calls_are_told_apart() {
    let client = ClockClient::new(InProcess::new(ClockServer::new(Handler)));
    let ticks: StreamResult<Result<u8, String>> = client.ticks().await;
    assert_eq!(ticks.err().and_then(CallError::application).as_deref(), Some("stopped"));

    let requests: Fallible<_> = fallible(stream::iter([Ok(1), Err(io::Error::other("the disk failed"))]));
    let error = client.upload(requests).await.expect_err("the requests fail");
    assert_eq!(error.rpc().map(|error| (error.kind(), error.peer())), Some((ErrorKind::Cancelled, None)));
    assert_eq!(Outcome::into_result(Ok::<u8, ()>(1)), Ok(1));
}

#[test]
fn methods_are_described() {
    use Shape::Unary;
    const METHOD: Method = Method::new("Clock.budget", &[]).deadline(SECOND);
    assert_eq!((METHOD.name(), METHOD.shape(), METHOD.default_deadline()), ("Clock.budget", Unary, Some(SECOND)));
}

#[tokio::test]
async fn a_service_can_wrap_another() -> TestResult {
    #[derive(Clone)]
    struct Wrapper(PlannerServer<Handler>);

    impl Service for Wrapper {
        const DESCRIPTOR: &'static crate::ServiceDescriptor = PlannerServer::<Handler>::DESCRIPTOR;

        async fn call(self, call: IncomingCall) -> Reply {
            self.0.call(call).await
        }
    }

    assert_eq!(PlannerClient::new(InProcess::new(Wrapper(PlannerServer::new(Handler)))).with_deadline(2).await?, 3);
    Ok(())
}

#[test]
fn client_settings_are_applied() -> TestResult {
    let builder = ClientConfig::development()
        .with_deadline(7 * SECOND)
        .with_wait_for_ready(true)
        .with_message_bytes_max(1000)
        .with_probe_interval(3 * SECOND)
        .with_lanes(5)
        .with_connection_window_bytes(1 << 22)
        .with_stream_window_bytes(1 << 21);
    let config = builder.clone().build()?;
    let settings = config.settings();
    let connection = &config.settings().connection;
    assert_eq!((config.deadline(), config.waits_for_ready()), (7 * SECOND, true));
    assert_eq!(settings.message_bytes_max, 1000);
    assert_eq!(settings.probing, crate::config::Probing::Strict { interval: Some(3 * SECOND) });
    assert_eq!((connection.connection_window_bytes, connection.stream_window_bytes), (Some(1 << 22), Some(1 << 21)));
    assert_eq!(settings.lanes, Some(5));
    assert_eq!(builder.with_lanes(None).build()?.settings().lanes, None);
    Ok(())
}

#[test]
fn server_settings_are_applied() -> TestResult {
    let config = ServerConfig::development()
        .with_bind_addr(BindAddr::from("127.0.0.1:7443"))
        .with_message_bytes_max(1000)
        .with_calls_per_connection_max(11)
        .with_calls_max(12)
        .with_connections_max(13)
        .with_buffer_bytes_per_connection_max(4000)
        .with_buffer_bytes_max(5000)
        .with_connection_window_bytes(1 << 22)
        .with_stream_window_bytes(1 << 21)
        .build()?;
    let limits = &config.settings().limits;
    let connection = &config.settings().connection;
    assert_eq!((config.settings().bind_addr.port(), limits.message_bytes_max()), (7443, 1000));
    assert_eq!((limits.calls_per_connection_max, limits.max_calls(), limits.max_connections), (11, 12, 13));
    assert_eq!((limits.buffer_bytes_per_connection_max(), limits.buffer_bytes_max()), (4000, 5000));
    assert_eq!((connection.connection_window_bytes, connection.stream_window_bytes), (Some(1 << 22), Some(1 << 21)));
    Ok(())
}

#[test]
fn the_limit_of_handshakes_is_for_each_io_thread() -> TestResult {
    let builder = ServerConfig::development().with_handshakes_in_flight_max(10).with_io_threads(4);
    assert_eq!(builder.clone().build()?.settings().limits.handshakes_in_flight_max, 40);
    assert_eq!(builder.with_max_concurrent_handshakes(8).build()?.settings().limits.handshakes_in_flight_max, 8);
    Ok(())
}

#[tokio::test]
async fn closed_tells_why_a_reconnecting_client_has_no_connection() -> TestResult {
    let server = Server::builder(ServerConfig::development().build()?).start().await?;
    let client = Client::connect(server.local_addr(), ClientConfig::development().build()?).await?;
    let mut watch = client.watch_connection();
    assert!(watch.connected().await);
    assert_eq!(client.remote_addr(), server.local_addr());
    assert!(client.closed().is_none());

    server.stop().await;
    while watch.state().is_connected() {
        watch.changed().await;
    }
    assert!(client.closed().is_some());
    assert!(client.permanent_close_reason().is_none());
    Ok(())
}

#[tokio::test]
async fn the_request_of_a_running_call_is_buffered() -> TestResult {
    const REQUEST_BYTES: usize = 100_000;
    let (started, mut budgets) = mpsc::unbounded_channel();
    let hold = move |request: Bytes| {
        let _ = started.send(Context::current().and_then(|context| context.time_left()));
        async move {
            pending::<()>().await;
            Ok::<_, RpcError>(request)
        }
    };
    let server = Server::builder(ServerConfig::development().build()?).register("hold", hold).start().await?;
    let client = Client::connect(server.local_addr(), ClientConfig::development().build()?).await?;
    assert_eq!(server.buffered_bytes(), 0);
    tokio::select! {
        result = client.call_within("hold", vec![0; REQUEST_BYTES], 500 * SECOND) => panic!("ended: {result:?}"),
        budget = budgets.recv() => {
            assert!(budget.flatten() > Some(400 * SECOND));
            assert!(server.buffered_bytes() >= REQUEST_BYTES);
        }
    }
    Ok(())
}

#[tokio::test]
async fn a_server_drains_and_stops() -> TestResult {
    let server = Server::builder(ServerConfig::development().build()?).start().await?;
    let (stop, stopped) = oneshot::channel();
    server.on_stop(move || async move { stop.send(()).expect("the test waits") });
    server.ready_when("disk", || Err("full".to_owned()));
    assert_eq!(server.readiness().expect_err("not ready").reasons, [("disk".to_owned(), "full".to_owned())]);
    assert!(server.monitor().queue_delay().await < 60 * SECOND);

    server.stop_accepting();
    assert!(server.monitor().load().draining);
    assert_eq!(server.shutdown(60 * SECOND).await, Shutdown::Complete);
    Ok(stopped.await?)
}
