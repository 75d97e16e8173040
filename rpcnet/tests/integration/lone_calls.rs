//! A lone caller writes its request itself, and a handler that waits gets its task when it is woken.

use std::{
    future::{pending, poll_fn, ready},
    io,
    pin::{Pin, pin},
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    task::{Context, Poll, Waker},
    time::Duration,
};

use futures::poll;
use rpcnet::{ErrorKind, Executed, Target, prelude::*};
use tokio::{
    io::{AsyncRead, AsyncWrite, DuplexStream, ReadBuf},
    runtime::{Builder, Handle, Id},
    sync::{Notify, mpsc},
};

use crate::common::{carriers::streams::pipe, silence_panics};

#[rpcnet::service]
trait Desk {
    async fn answer(&self) -> u8 {
        7
    }

    #[rpc(timeout = "2s")]
    async fn wait(&self, panics: bool);

    #[rpc(no_cancel)]
    async fn finish(&self);
}

#[derive(Debug, PartialEq)]
enum Event {
    Polled,
    Dropped,
}

struct Clerk {
    events: mpsc::UnboundedSender<Event>,
    released: Notify,
    /// The waker of the last poll. The handler's destructor needs this lock.
    waker: Mutex<Option<Waker>>,
}

struct Working<'a>(&'a Clerk);

impl Drop for Working<'_> {
    fn drop(&mut self) {
        // Waiting for the lock would hang the test if the handler were dropped within its waker.
        let _unlocked = self.0.waker.try_lock().expect("the handler is not dropped by its waker");
        let _ = self.0.events.send(Event::Dropped);
    }
}

impl Desk for Clerk {
    async fn wait(&self, panics: bool) {
        let _working = Working(self);
        let mut released = pin!(self.released.notified());
        let recorded = poll_fn(|cx| {
            *self.waker.lock().expect("no panic") = Some(cx.waker().clone());
            // A release that follows the event must not complete this same poll.
            let polled = released.as_mut().poll(cx);
            let _ = self.events.send(Event::Polled);
            polled
        });
        recorded.await;
        assert!(!panics, "the caller has asked for a panic");
    }

    async fn finish(&self) {
        self.wait(false).await;
    }
}

/// A server, and the events of its handlers.
struct Office {
    server: Arc<Server>,
    clerk: Arc<Clerk>,
    events: mpsc::UnboundedReceiver<Event>,
}

impl Office {
    async fn open() -> Self {
        let (sender, events) = mpsc::unbounded_channel();
        let clerk = Arc::new(Clerk { events: sender, released: Notify::new(), waker: Mutex::default() });
        let server = Server::builder(ServerConfig::without_port().build().expect("valid"));
        let server = server.service(DeskServer::from_arc(Arc::clone(&clerk))).start().await.expect("started");
        Self { server: Arc::new(server), clerk, events }
    }

    /// Returns a client with a connection, and the runtimes on which its stream is written.
    async fn connect(&self) -> (DeskClient, Arc<Writes>) {
        let (server, writes) = (Arc::downgrade(&self.server), Arc::<Writes>::default());
        let seen = Arc::clone(&writes);
        let open = move || ready(pipe(&server).map(|stream| Watched(stream, Arc::clone(&seen))));
        let config = ClientConfig::without_tls().build().expect("valid");
        (DeskClient::connect(Target::from_streams("pipe", open), config).await.expect("connected"), writes)
    }

    /// Returns a client with a connection and one without.
    async fn clients(&self) -> [DeskClient<rpcnet::AnyChannel>; 2] {
        let server = Arc::downgrade(&self.server);
        let target = Target::from_streams("pipe", move || ready(pipe(&server)));
        let client = Client::connect(target, ClientConfig::without_tls().build().expect("valid")).await;
        [rpcnet::AnyChannel::new(client.expect("connected")), rpcnet::AnyChannel::new(self.server.channel())]
            .map(DeskClient::new)
    }

    async fn expect(&mut self, event: Event) {
        assert_eq!(self.events.recv().await, Some(event));
    }
}

#[derive(Default)]
struct Writes {
    count: AtomicUsize,
    runtimes: Mutex<Vec<Id>>,
}

struct Watched(DuplexStream, Arc<Writes>);

impl AsyncRead for Watched {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Watched {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.1.count.fetch_add(1, SeqCst);
        self.1.runtimes.lock().expect("no panic").extend(Handle::try_current().map(|runtime| runtime.id()));
        Pin::new(&mut self.0).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}

#[tokio::test(flavor = "current_thread")]
async fn lone_request_is_written_within_its_first_poll() {
    let office = Office::open().await;
    let (client, writes) = office.connect().await;
    client.answer().await.expect("a response");
    let before = writes.count.load(SeqCst);
    let (mut first, mut second) = (pin!(client.answer()), pin!(client.answer()));
    assert!(poll!(&mut first).is_pending() && poll!(&mut second).is_pending());
    assert_eq!(writes.count.load(SeqCst), before + 1, "the second request waits for a batch");
    assert_eq!((first.await.expect("a response"), second.await.expect("a response")), (7, 7));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn caller_on_another_runtime_does_not_poll_the_stream() {
    let office = Office::open().await;
    let (client, writes) = office.connect().await;
    let calls = tokio::task::spawn_blocking(move || {
        let runtime = Builder::new_current_thread().enable_all().build().expect("a runtime");
        (0..20).for_each(|_| assert_eq!(runtime.block_on(client.answer()).expect("a response"), 7));
    });
    calls.await.expect("no panic");
    let runtimes = writes.runtimes.lock().expect("no panic");
    assert!(runtimes.len() >= 20 && runtimes.iter().all(|id| *id == Handle::current().id()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiting_handler_is_polled_again_only_when_it_is_woken() {
    let mut office = Office::open().await;
    for client in office.clients().await {
        let call = tokio::spawn(client.wait(false));
        office.expect(Event::Polled).await;
        // This call takes its turn after any task that the first one has made ready.
        client.answer().await.expect("a response");
        office.clerk.released.notify_waiters();
        call.await.expect("no panic").expect("a response");
        office.expect(Event::Polled).await;
        office.expect(Event::Dropped).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiting_handler_ends_at_a_cancellation_a_deadline_and_a_panic() {
    silence_panics();
    let mut office = Office::open().await;
    for client in office.clients().await {
        let call = tokio::spawn(client.with_timeout(Duration::from_secs(3600)).wait(false));
        office.expect(Event::Polled).await;
        call.abort();
        office.expect(Event::Dropped).await;

        let error = client.with_timeout(Duration::from_millis(500)).wait(false).await.expect_err("no response");
        assert_eq!(error.kind(), ErrorKind::DeadlineExceeded);
        office.expect(Event::Polled).await;
        office.expect(Event::Dropped).await;

        let call = tokio::spawn(client.wait(true));
        office.expect(Event::Polled).await;
        office.clerk.released.notify_waiters();
        let error = call.await.expect("no panic").expect_err("no response");
        assert_eq!((error.kind(), error.executed()), (ErrorKind::Internal, Executed::Yes));
        while office.events.try_recv().is_ok() {}
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiting_handler_without_cancellation_outlasts_its_caller() {
    let mut office = Office::open().await;
    for client in office.clients().await {
        let call = tokio::spawn(client.finish());
        office.expect(Event::Polled).await;
        call.abort();
        assert!(call.await.is_err());
        drop(client);
        office.clerk.released.notify_waiters();
        office.expect(Event::Polled).await;
        office.expect(Event::Dropped).await;
    }
}

/// Wakes the handler under its lock, as a connection of another library does when it is dropped.
struct WakesWhenDropped(Arc<Clerk>);

impl Drop for WakesWhenDropped {
    fn drop(&mut self) {
        self.0.waker.lock().expect("no panic").iter().for_each(Waker::wake_by_ref);
    }
}

#[test]
fn waiting_handler_is_dropped_with_its_runtime_and_not_by_its_waker() {
    // One worker drops the tasks one after another, in either order.
    for tasks_before in 0..8 {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a runtime");
        let mut office = runtime.block_on(async {
            let mut office = Office::open().await;
            let [_, client] = office.clients().await;
            let call = tokio::spawn(client.finish());
            office.expect(Event::Polled).await;
            call.abort();
            (0..tasks_before).for_each(|_| drop(tokio::spawn(async {})));
            let wakes = WakesWhenDropped(Arc::clone(&office.clerk));
            tokio::spawn(async move {
                let _wakes = wakes;
                pending::<()>().await;
            });
            office
        });
        drop(runtime);
        assert_eq!(office.events.try_recv(), Ok(Event::Dropped));
    }
}
