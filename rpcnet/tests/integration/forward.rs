//! Services that forward their calls. The simulation tests cover lost workers.

use std::{error::Error, fmt::Debug, time::Duration};

use futures::TryStreamExt;
use rpcnet::{
    CapturedMetadata, Channel, ErrorClass, JsonClient, Metadata, Service,
    interceptors::{Call, Interceptor, Next, Success},
    prelude::*,
    stream,
};
use serde::{Deserialize, Serialize};
use tokio::{sync::mpsc, time::sleep};

type Outcome = Result<(), Box<dyn Error>>;

const MINUTE: Duration = Duration::from_secs(60);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Point {
    x: u32,
}

#[rpcnet::service]
trait Model {
    #[cfg(any())]
    async fn absent(&self) -> Result<Absent, String>;
    /// Has the name of the constructor.
    async fn forward(&self, points: Vec<Point>) -> Result<Vec<Point>, String>;
    async fn list(&self, points: Vec<Point>) -> Result<impl Stream<Item = Result<Point, String>>, String>;
    async fn collect(&self, points: Streaming<Point>) -> Result<Vec<Point>, String>;
    async fn echo(&self, points: Streaming<Point>) -> Result<impl Stream<Item = Result<Point, String>>, String>;
    #[rpc(timeout = "1s")]
    async fn wait(&self, minutes: u32) -> Result<(), String>;
    #[rpc(allow = "admin.example")]
    async fn reload(&self) -> Result<(), String>;
}

/// Returns its input, but fails at the point 0.
struct Mirror;

fn checked(point: Point) -> Result<Point, String> {
    if point.x == 0 { Err("zero".into()) } else { Ok(point) }
}

impl Model for Mirror {
    async fn forward(&self, points: Vec<Point>) -> Result<Vec<Point>, String> {
        points.into_iter().map(checked).collect()
    }

    async fn list(&self, points: Vec<Point>) -> Result<impl Stream<Item = Result<Point, String>>, String> {
        Ok(stream::iter(points).map(checked))
    }

    async fn collect(&self, points: Streaming<Point>) -> Result<Vec<Point>, String> {
        self.echo(points).await?.try_collect().await
    }

    async fn echo(&self, points: Streaming<Point>) -> Result<impl Stream<Item = Result<Point, String>>, String> {
        Ok(points.map(|point| checked(point.map_err(|error| error.to_string())?)))
    }

    async fn wait(&self, minutes: u32) -> Result<(), String> {
        sleep(minutes * MINUTE).await;
        Ok(())
    }

    async fn reload(&self) -> Result<(), String> {
        Ok(())
    }
}

/// Returns the request's metadata, and gives errors a class that their type does not have.
struct Annotate;

impl Interceptor for Annotate {
    async fn intercept(&self, call: &mut Call, next: impl Next) -> Result<Success, RpcError> {
        let context = Context::current().expect("a handler");
        for (name, value) in context.metadata().iter() {
            context.insert_response_metadata(name, value.clone())?;
        }
        next.run(call).await.map_err(|error| error.with_class(ErrorClass::Conflict))
    }
}

struct Fail(RpcError);

impl Interceptor for Fail {
    async fn intercept(&self, _: &mut Call, _: impl Next) -> Result<Success, RpcError> {
        Err(self.0.clone())
    }
}

/// Holds the only permit of a channel while a handler runs.
struct Occupy(mpsc::Sender<()>);

impl Interceptor for Occupy {
    async fn intercept(&self, call: &mut Call, next: impl Next) -> Result<Success, RpcError> {
        let _permit = self.0.reserve().await;
        next.run(call).await
    }
}

fn worker() -> InProcess {
    InProcess::new(ModelServer::new(Mirror).with_interceptor(Annotate))
}

fn director(workers: impl Channel) -> InProcess {
    InProcess::new(ModelServer::forward(workers))
}

fn failure<T: Debug>(result: Result<T, CallError<String>>) -> RpcError {
    result.expect_err("a failure").rpc_error().expect("no decoded error").clone()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_kinds_of_calls_keep_values_and_propagated_metadata() -> Outcome {
    let server = Server::builder(ServerConfig::development().build()?);
    let server = server.service(ModelServer::forward(worker())).start().await?;
    let mut metadata = Metadata::new();
    metadata.insert("token", "secret")?;
    metadata.insert_propagated("trace", "7")?;
    let seen = CapturedMetadata::new();
    let model = ModelClient::connect(server.local_addr(), ClientConfig::development().build()?).await?;
    let model = model.with_metadata(metadata).with_response_metadata(&seen);
    let points = || (1..100).map(|x| Point { x }).collect::<Vec<_>>();
    let check = |returned: Vec<Point>| {
        assert_eq!(returned, points());
        assert_eq!((seen.get().text("trace"), seen.get().text("token")), (Some("7"), None));
    };
    check(model.forward(points()).await?);
    check(model.list(points()).await?.try_collect().await?);
    check(model.collect(stream::iter(points())).await?);
    check(model.echo(stream::iter(points())).await?.try_collect().await?);

    let error = model.forward(vec![Point { x: 0 }]).await.expect_err("an error");
    assert_eq!(error.into_application().as_deref(), Some("zero"));
    assert_eq!(seen.get().text("trace"), Some("7"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn errors_keep_the_class_that_the_worker_has_sent() -> Outcome {
    let json = JsonClient::new(director(worker())).with_raw_errors();
    let list = r#"{"points":[{"x":0}]}"#;
    let requests = || stream::iter([r#"{"x":0}"#.to_owned()]);
    for error in [
        failure(json.unary("Model.forward", list).await),
        failure(json.server_streaming("Model.list", list).await?.try_next().await),
        failure(json.client_streaming("Model.collect", "{}", requests()).await),
        failure(json.bidirectional("Model.echo", "{}", requests()).await?.try_next().await),
    ] {
        assert_eq!((error.class(), &error.body()[..]), (Some(ErrorClass::Conflict), &br#""zero""#[..]));
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn undecodable_request_does_not_complete_an_upload() {
    let requests = stream::iter([r#"{"x":1}"#, "true"].map(str::to_owned));
    let json = JsonClient::new(director(worker()));
    let error = failure(json.client_streaming("Model.collect", "{}", requests).await);
    assert_eq!(error.late_refusal(), Some(ErrorKind::Serialization), "{error}");
}

#[tokio::test(start_paused = true)]
async fn deadline_of_the_caller_replaces_other_timeouts() -> Outcome {
    let model = ModelClient::new(director(worker())).with_timeout(3 * MINUTE);
    model.wait(2).await?;
    let error = failure(model.wait(4).await);
    assert_eq!((error.kind(), error.executed()), (ErrorKind::DeadlineExceeded, Executed::Yes));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn cancellation_reaches_the_worker() {
    let (permits, _receiver) = mpsc::channel(1);
    let worker = InProcess::new(ModelServer::new(Mirror).with_interceptor(Occupy(permits.clone())));
    let model = ModelClient::new(director(worker)).with_timeout(60 * MINUTE);
    for call in
        [tokio::spawn(model.wait(30)).abort_handle(), tokio::spawn(model.collect(stream::pending())).abort_handle()]
    {
        sleep(MINUTE).await;
        assert_eq!(permits.capacity(), 0);
        call.abort();
    }
    sleep(MINUTE).await;
    assert_eq!(permits.capacity(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failures_tell_whether_the_handler_ran_and_hide_their_text() {
    use ErrorKind as Kind;
    let kept = [
        Kind::Overloaded,
        Kind::UnknownMethod,
        Kind::Unauthenticated,
        Kind::PermissionDenied,
        Kind::ResourceExhausted,
        Kind::MessageTooLarge,
        Kind::Serialization,
        Kind::DeadlineExceeded,
    ];
    let others = [Kind::NoWorker, Kind::Connection, Kind::Draining, Kind::Tls, Kind::Cancelled, Kind::Internal];
    for kind in kept.into_iter().chain(others) {
        for executed in [Executed::No, Executed::Maybe, Executed::Yes] {
            let workers = worker().with_interceptor(Fail(RpcError::of_channel(kind, executed, "gpu.internal")));
            let error = failure(ModelClient::new(director(workers)).forward(Vec::new()).await);
            assert!(!error.to_string().contains("gpu.internal"), "{error}");
            assert_eq!(error.executed() == Executed::No, executed == Executed::No, "{kind:?}: {error}");
            if executed == Executed::No {
                assert_eq!(error.kind(), if kept.contains(&kind) { kind } else { Kind::NoWorker });
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn director_enforces_allow() {
    let workers = worker().with_interceptor(Fail(RpcError::overloaded("the call was forwarded")));
    assert_eq!(failure(ModelClient::new(director(workers)).reload().await).kind(), ErrorKind::PermissionDenied);
}

#[cfg(feature = "reflection")]
#[test]
fn director_has_the_schema_of_its_service() {
    fn schema<S: Service>(_: S) -> *const rpcnet::__private::Schema {
        S::schema().expect("a schema")
    }
    assert_eq!(schema(ModelServer::forward(worker())), schema(ModelServer::new(Mirror)));
}

#[rpcnet::service]
trait Loading {
    async fn tokens(&self) -> Result<impl Stream<Item = Result<u32, String>>, String>;
}

struct LoadsForAMinute;

impl Loading for LoadsForAMinute {
    async fn tokens(&self) -> Result<impl Stream<Item = Result<u32, String>>, String> {
        sleep(MINUTE).await;
        Ok(stream::iter([Ok(1)]))
    }
}

#[tokio::test(start_paused = true)]
async fn stream_waits_as_long_as_its_caller_unless_the_director_sets_a_timeout() {
    let start = async |workers: InProcess| {
        let director = InProcess::new(LoadingServer::forward(workers)).with_timeout(2 * MINUTE);
        LoadingClient::new(director).tokens().await.map(drop)
    };
    let workers = InProcess::new(LoadingServer::new(LoadsForAMinute));
    start(workers.clone()).await.expect("the caller is patient");
    // This is also the default value.
    let result = start(workers.with_timeout(Duration::from_secs(30))).await;
    assert_eq!(failure(result).kind(), ErrorKind::DeadlineExceeded);
}
