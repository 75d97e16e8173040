//! Typed calls: values, errors, sizes and panics.

use std::{error::Error, fmt, time::Duration};

use bytes::Bytes;
use rpcnet::{
    CallError, ClientConfig, ErrorKind, Executed, InProcess, Server, ShutdownOutcome,
    prelude::{Stream, StreamExt},
    stream,
};
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;

use crate::common::{self, ProbeClient, connect, development, serve, silence_panics};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn echoes_values_of_any_size() {
    let (_server, _observer, client) = serve(development()).await;
    for length in [0u32, 1, 1000, 65_000, 65_536, 70_000, 1 << 20, (4 << 20) - 100] {
        let bytes = Bytes::from(vec![7; length as usize]);
        assert_eq!(client.echo(bytes.clone()).await.expect("a response"), bytes);
        assert_eq!(client.produce(length).await.expect("a response").len(), length as usize);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn busy_polling_completes_sequential_and_concurrent_calls() {
    const BUSY: Duration = Duration::from_micros(200);
    let (server, _observer, _) = serve(development().with_busy_polling(BUSY)).await;
    let config = ClientConfig::development().with_busy_polling(BUSY).build().expect("a valid configuration");
    let client = ProbeClient::connect(server.local_addr(), config).await.expect("the server is there");
    for _ in 0..1000 {
        client.echo("one at a time".into()).await.expect("a response");
    }
    let mut calls: JoinSet<_> = (0..100).map(|_| client.echo(vec![7; 10_000].into())).collect();
    while let Some(call) = calls.join_next().await {
        assert_eq!(call.expect("no panic").expect("a response").len(), 10_000);
    }
    drop(client);
    assert_eq!(server.shutdown(Duration::from_secs(30)).await, ShutdownOutcome::Complete);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn panic_affects_only_its_own_call() {
    silence_panics();
    let (_server, _observer, client) = serve(development()).await;
    // After some calls, the server runs the handler inline instead of in a separate task.
    for _ in 0..100 {
        for result in [client.panic().await, client.panic_after_waiting().await] {
            let Err(CallError::Rpc(error)) = result else { panic!("{result:?}") };
            assert_eq!((error.kind(), error.executed()), (ErrorKind::Internal, Executed::Yes));
            assert!(!error.to_string().contains("told to"), "a panic's text stays on the server: {error}");
        }
        client.echo("still here".into()).await.expect("a response");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn responses_arrive_in_any_order() {
    let (_server, observer, client) = serve(development()).await;
    // On a busy machine, a thousand calls can take longer than the default timeout.
    let slow = tokio::spawn(client.with_timeout(Duration::from_secs(3600)).wait_without_cancel());
    for _ in 0..1000 {
        client.echo("meanwhile".into()).await.expect("a response");
    }
    observer.release(1);
    slow.await.expect("no panic").expect("a response");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn serves_many_clients_with_many_calls() {
    let (server, _observer, _client) = serve(development()).await;
    let mut calls = JoinSet::new();
    for connection in 0..20_u8 {
        let client = connect(&server).await.with_timeout(crate::common::BULK_TIMEOUT);
        for call in 0..200_u8 {
            let bytes = Bytes::from(vec![connection, call]);
            let answer = client.echo(bytes.clone());
            calls.spawn(async move { (bytes, answer.await) });
        }
    }
    while let Some(call) = calls.join_next().await {
        let (sent, answer) = call.expect("no panic");
        assert_eq!(answer.expect("a response"), sent);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn spawned_tasks_run_on_the_application_runtime() {
    let (_server, _observer, client) = serve(development()).await;
    for _ in 0..100 {
        let thread = client.spawned_on().await.expect("a response");
        assert!(!thread.starts_with("rpcnet-io"), "{thread}");
    }
}

#[test]
fn response_is_sent_while_all_threads_are_busy() {
    // This runtime has only one thread for handlers, which is busy once the first call has been served.
    let handlers =
        tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a thread");
    let (service, _observer) = common::probe();
    let config = development().build().expect("a valid configuration");
    let server = handlers.block_on(Server::builder(config).service(service).start()).expect("a free port");
    let callers = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    callers.block_on(async {
        let client = connect(&server).await;
        let first = tokio::spawn(client.with_timeout(Duration::from_secs(30)).echo("first".into()));
        let mut computing = JoinSet::new();
        for _ in 0..20 {
            computing.spawn(client.compute());
        }
        first.await.expect("no panic").expect("a response");
        computing.shutdown().await;
    });
    handlers.shutdown_background();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cpu_bound_handler_does_not_delay_other_calls() {
    let (_server, mut observer, client) = serve(development()).await;
    let computing = tokio::spawn(client.compute());
    observer.expect(common::Event::Started).await;
    // The handler computes until it is cancelled, so these calls would never complete if they had to wait for it.
    for _ in 0..100 {
        client.echo("meanwhile".into()).await.expect("a response");
    }
    computing.abort();
    observer.expect(common::Event::Finished).await;
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum PlainError {
    SoldOut,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct ShownError {
    left: Option<Option<u32>>,
    cause: Cause,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Cause;

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the oven is cold")
    }
}

impl Error for Cause {}

impl fmt::Display for ShownError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} are left", self.left)
    }
}

impl Error for ShownError {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        Some(&self.cause)
    }
}

type ShopResult<T> = Result<T, ShownError>;

#[rpcnet::service]
trait Shop {
    async fn plain(&self) -> Result<(), PlainError>;
    async fn shown(&self) -> ShopResult<()>;
    async fn text(&self) -> Result<(), String>;
    async fn streamed(&self) -> Result<impl Stream<Item = Result<u8, fmt_error::StreamError>>, fmt_error::StreamError>;
}

mod fmt_error {
    use super::*;

    #[derive(Debug, Serialize, Deserialize)]
    pub(super) struct StreamError;

    impl fmt::Display for StreamError {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("the shop closes")
        }
    }
}

struct MyShop;

impl Shop for MyShop {
    async fn plain(&self) -> Result<(), PlainError> {
        Err(PlainError::SoldOut)
    }

    async fn shown(&self) -> ShopResult<()> {
        Err(ShownError { left: Some(None), cause: Cause })
    }

    async fn text(&self) -> Result<(), String> {
        Err("no bread".to_owned())
    }

    async fn streamed(&self) -> Result<impl Stream<Item = Result<u8, fmt_error::StreamError>>, fmt_error::StreamError> {
        Ok(stream::iter([Err(fmt_error::StreamError)]))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn call_errors_use_the_display_and_source_of_application_errors() {
    let client = ShopClient::new(InProcess::new(ShopServer::new(MyShop)));

    let plain = client.plain().await.expect_err("sold out");
    assert_eq!(plain.to_string(), "the handler returned an error: SoldOut");
    assert!(plain.source().is_none());
    assert!(matches!(plain, CallError::Application(PlainError::SoldOut)));

    let shown = client.shown().await.expect_err("few are left");
    assert_eq!(shown.to_string(), "the handler returned an error: Some(None) are left");
    assert_eq!(shown.source().and_then(|source| source.downcast_ref()), Some(&Cause));
    assert_eq!(shown.into_application(), Some(ShownError { left: Some(None), cause: Cause }));

    let text = client.text().await.expect_err("no bread");
    assert_eq!(text.to_string(), "the handler returned an error: no bread");

    let mut items = client.streamed().await.expect("a stream");
    let item = items.next().await.expect("an item").expect_err("the shop closes");
    assert_eq!(item.to_string(), "the handler returned an error: the shop closes");
}
