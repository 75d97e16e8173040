//! Tests how a client and a server compare their versions of a service.

use std::{
    error::Error,
    fmt::{self, Debug},
    sync::{
        Arc, LazyLock, Mutex,
        atomic::{AtomicU32, Ordering},
        mpsc,
    },
    time::Duration,
};

use rpcnet::{CallError, Channel, ErrorKind, Executed, RpcError, Server, ServerConfig, interceptors::Call};
use tracing::{
    Level, Subscriber,
    field::{Field, Visit},
};
use tracing_subscriber::{
    Layer,
    layer::{Context, SubscriberExt},
};

use super::connect;

/// Defines two versions of a service. Their requests have fields with different names or types.
macro_rules! versions {
    ($module:ident, $name:literal, $($old:ident: $old_type:ty)?, $new:ident: $new_type:ty) => {
        #[allow(dead_code)]
        mod $module {
            pub(super) mod old {
                #[derive(Default, serde::Serialize, serde::Deserialize)]
                pub(crate) struct Order {
                    $(pub(crate) $old: $old_type,)?
                }

                #[rpcnet::service(name = $name)]
                pub(crate) trait Shop {
                    async fn order(&self, order: Order) -> Result<(), String>;
                }
            }

            pub(super) mod new {
                #[derive(Default, serde::Serialize, serde::Deserialize)]
                pub(crate) struct Order {
                    pub(crate) $new: $new_type,
                }

                #[rpcnet::service(name = $name)]
                pub(crate) trait Shop {
                    async fn order(&self, order: Order) -> Result<(), String>;
                }

                impl Shop for () {
                    async fn order(&self, _: Order) -> Result<(), String> {
                        Ok(())
                    }
                }
            }
        }
    };
}

versions!(renamed, "Renamed", note: Option<u8>, remark: Option<u8>);
versions!(extended, "Extended", , added: Option<u8>);
versions!(separate, "Separate", note: Option<u8>, remark: Option<u8>);
versions!(separate_compatible, "Separate", , remark: Option<u8>);

/// Collects the messages of warnings from all threads.
#[derive(Clone, Default)]
struct Warnings(Arc<Mutex<Vec<String>>>);

impl Visit for Warnings {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        if field.name() == "message" {
            self.0.lock().expect("no panic").push(format!("{value:?}"));
        }
    }
}

impl<S: Subscriber> Layer<S> for Warnings {
    fn on_event(&self, event: &tracing::Event<'_>, _: Context<'_, S>) {
        if *event.metadata().level() == Level::WARN {
            event.record(&mut self.clone());
        }
    }
}

/// The warnings of all tests.
static WARNINGS: LazyLock<Warnings> = LazyLock::new(|| {
    let warnings = Warnings::default();
    let subscriber = tracing_subscriber::registry().with(warnings.clone());
    tracing::subscriber::set_global_default(subscriber).expect("the only subscriber");
    warnings
});

/// Returns the warnings about a service.
fn warnings_about(service: &str) -> Vec<String> {
    let warnings = WARNINGS.0.lock().expect("no panic");
    warnings.iter().filter(|warning| warning.contains(service)).cloned().collect()
}

fn config() -> ServerConfig {
    ServerConfig::development().build().expect("a valid configuration")
}

/// Returns the error of a call that is refused because the server would ignore a field of the request.
fn refusal<T: Debug, E: Debug>(result: Result<T, CallError<E>>) -> RpcError {
    match result {
        Err(CallError::Rpc(error)) if error.kind() == ErrorKind::UnknownMethod => error,
        other => panic!("not refused: {other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_that_would_lose_data_are_refused_and_logged_once() -> Result<(), Box<dyn Error>> {
    LazyLock::force(&WARNINGS);
    let server = Server::builder(config()).service(renamed::new::ShopServer::new(())).start().await?;
    for _ in 0..2 {
        let client = renamed::old::ShopClient::new(connect(&server).await?);
        let error = refusal(client.order(renamed::old::Order::default()).await);
        assert_eq!(error.executed(), Executed::No);
        assert!(error.to_string().contains("`order.order.note` would be lost"), "{error}");
        assert!(!error.to_string().contains("remark"), "the server keeps its names private: {error}");
    }
    let warnings = warnings_about("`Renamed`");
    assert_eq!(warnings.len(), 2, "one of each side: {warnings:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_calls_wait_for_the_first_version_comparison() -> Result<(), Box<dyn Error>> {
    // The comparison takes the connection's only call permit, which the calls also need.
    let config = ServerConfig::development().with_max_unary_calls_per_connection(1).build()?;
    let server = Server::builder(config).service(separate::new::ShopServer::new(())).start().await?;
    let client = separate::old::ShopClient::new(connect(&server).await?);
    let call = || client.order(separate::old::Order::default());
    let (first, second, third) = tokio::join!(call(), call(), call());
    for result in [first, second, third] {
        assert_eq!(refusal(result).executed(), Executed::No);
    }
    Ok(())
}

#[test]
fn calls_wait_for_a_slow_version_comparison_until_their_deadline() -> Result<(), Box<dyn Error>> {
    let new_runtime = || tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
    let (application, callers) = (new_runtime()?, new_runtime()?);
    let config = ServerConfig::development().with_io_threads(1).build()?;
    let server = application.block_on(Server::builder(config).service(separate::new::ShopServer::new(())).start())?;
    // The only thread that could compare the versions is busy until the first call has ended.
    let (release, is_released) = mpsc::channel();
    let (started, has_started) = mpsc::channel();
    application.spawn(async move { started.send(()).map(|()| is_released.recv()) });
    has_started.recv()?;
    let sent = Arc::new(AtomicU32::new(0));
    let counter = Arc::clone(&sent);
    let count = move |_: &mut Call| {
        counter.fetch_add(1, Ordering::Relaxed);
        Ok::<_, RpcError>(())
    };
    callers.block_on(async {
        let client = separate::old::ShopClient::new(connect(&server).await?.with_attempt_interceptor(count));
        let hurried = client.clone().with_timeout(Duration::from_millis(100));
        let error = hurried.order(separate::old::Order::default()).await.expect_err("no comparison yet");
        let outcome = error.rpc_error().map(|error| (error.kind(), error.executed()));
        assert_eq!(outcome, Some((ErrorKind::DeadlineExceeded, Executed::No)), "{error}");
        release.send(())?;
        refusal(client.order(separate::old::Order::default()).await);
        assert_eq!(sent.load(Ordering::Relaxed), 0);
        Ok(())
    })
}

#[test]
fn calls_time_out_if_the_runtime_that_compares_versions_is_not_running() -> Result<(), Box<dyn Error>> {
    let callers = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let undriven = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let server = callers.block_on(Server::builder(config()).service(separate::new::ShopServer::new(())).start())?;
    let client = separate::old::ShopClient::new(undriven.block_on(connect(&server))?);
    let call = client.with_timeout(Duration::from_millis(50)).order(separate::old::Order::default());
    let ended = callers.block_on(async { tokio::time::timeout(Duration::from_secs(60), call).await })?;
    let error = ended.expect_err("no response");
    assert_eq!(error.rpc_error().map(RpcError::kind), Some(ErrorKind::DeadlineExceeded), "{error}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_succeed_if_an_interceptor_refuses_the_version_comparison() -> Result<(), Box<dyn Error>> {
    let refuse = |call: &mut Call| match call.method().full_name() {
        "Extended.order" => Ok(()),
        _ => Err(RpcError::unauthenticated("a token is missing")),
    };
    let server =
        Server::builder(config()).interceptor(refuse).service(extended::new::ShopServer::new(())).start().await?;
    let client = extended::old::ShopClient::new(connect(&server).await?);
    for _ in 0..10 {
        client.order(extended::old::Order::default()).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_versions_on_one_connection_are_compared_separately() -> Result<(), Box<dyn Error>> {
    let server = Server::builder(config()).service(separate::new::ShopServer::new(())).start().await?;
    let connection = connect(&server).await?;
    let old = separate::old::ShopClient::new(connection.clone());
    let compatible = separate_compatible::old::ShopClient::new(connection);
    for _ in 0..2 {
        refusal(old.order(separate::old::Order::default()).await);
        compatible.order(separate_compatible::old::Order::default()).await?;
    }
    Ok(())
}

/// A type that reflection cannot describe. Reflection deserializes types from sample values, and this one panics for an
/// empty string.
#[derive(serde::Serialize)]
struct Fragile(String);

impl<'de> serde::Deserialize<'de> for Fragile {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        assert_eq!(&text[..1], "x");
        Ok(Self(text))
    }
}

#[rpcnet::service]
trait Breakable {
    async fn send(&self, value: Fragile) -> Result<String, String>;
}

impl Breakable for () {
    async fn send(&self, value: Fragile) -> Result<String, String> {
        Ok(value.0)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_service_that_cannot_be_described_still_works() -> Result<(), Box<dyn Error>> {
    let server = Server::builder(config()).service(BreakableServer::new(())).start().await?;
    let client = BreakableClient::new(connect(&server).await?);
    assert_eq!(client.send(Fragile("xyz".into())).await?, "xyz");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn compatible_differences_are_not_logged() -> Result<(), Box<dyn Error>> {
    LazyLock::force(&WARNINGS);
    let server = Server::builder(config()).service(extended::new::ShopServer::new(())).start().await?;
    let client = extended::old::ShopClient::new(connect(&server).await?);
    for _ in 0..100 {
        client.order(extended::old::Order::default()).await?;
    }
    assert_eq!(warnings_about("`Extended`"), [""; 0]);
    Ok(())
}
