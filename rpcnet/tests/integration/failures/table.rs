//! Functions shared by all modules: starting the service, making calls, and checking results.

use std::{future::poll_fn, pin::pin, sync::Arc, task::Poll, time::Duration};

use rpcnet::{
    CallError, Channel, Client, ClientConfig, ClientConfigBuilder, ErrorKind, Executed, Identity, InProcess,
    ResponseStream, Server, ServerConfig, ServerConfigBuilder, Target, prelude::*, stream,
};
use tokio::{
    runtime::Handle,
    sync::{mpsc, oneshot},
    task::JoinHandle,
};

use super::service::{EndsClient, Event, How, ITEMS, Item, Observed, Refusal, ends, item};
use crate::common::{
    carriers::{BlackHole, Way},
    network, until,
};

/// A service and its client.
pub struct Table<C> {
    pub client: EndsClient<C>,
    pub observed: Observed,
    /// The server that is called over the network. `None` for in-process calls.
    pub server: Option<(Arc<Server>, Way)>,
    pub identity: Identity,
    /// In the reverse direction, the server that calls, and the client with which `server` has connected to it.
    _reverse: Option<(Arc<Server>, Client)>,
}

/// The result of a call, as seen by its caller.
pub struct Ended {
    /// The numbers of the received items.
    pub items: Vec<u32>,
    pub error: Option<CallError<Refusal>>,
}

pub async fn connected() -> Table<Client> {
    served(|config| config, |config| config).await
}

pub async fn in_process() -> Table<InProcess> {
    let (service, observed) = ends();
    let client = EndsClient::new(InProcess::new(service));
    let identity = Identity::self_signed(["localhost"]).expect("a name");
    Table { client, observed, server: None, identity, _reverse: None }
}

/// Starts a server and a client with custom configurations.
pub async fn served(
    server: impl Fn(ServerConfigBuilder) -> ServerConfigBuilder,
    client: impl FnOnce(ClientConfigBuilder) -> ClientConfigBuilder,
) -> Table<Client> {
    let started = start(Way::new(), server, true).await;
    let target = started.way.target(&started.listener);
    started.connect(target, client(ClientConfig::development())).await
}

/// Connects to a server that lacks the service.
pub async fn without_service() -> Table<Client> {
    let started = start(Way::new(), |config| config, false).await;
    let target = started.way.target(&started.listener);
    started.connect(target, network::client()).await
}

/// Connects through a proxy. Both sides use the idle timeout `idle`.
pub async fn over_proxy(idle: Duration) -> (Table<Client>, BlackHole) {
    let started = start(Way::new(), |config| config.with_idle_timeout(idle), true).await;
    let (target, proxy) = started.way.target_with_black_hole(&started.listener).await;
    (started.connect(target, ClientConfig::development().with_idle_timeout(idle)).await, proxy)
}

/// Starts a server with an IO thread, whose handlers run on a different runtime than the client.
pub async fn served_on(handlers: &tokio::runtime::Runtime) -> Table<Client> {
    let started = start_on(handlers.handle(), Way::new(), |config| config.with_io_threads(1), true).await;
    let target = started.way.target(&started.listener);
    started.connect(target, ClientConfig::development()).await
}

/// A server without a client.
struct Started {
    server: Arc<Server>,
    /// The server that accepts the connection. It is `server`, except in the reverse direction.
    listener: Arc<Server>,
    way: Way,
    observed: Observed,
    identity: Identity,
}

async fn start(way: Way, configure: impl Fn(ServerConfigBuilder) -> ServerConfigBuilder, has_service: bool) -> Started {
    start_on(&Handle::current(), way, configure, has_service).await
}

/// Starts the called server on the runtime `handlers`, and a calling one on the current runtime.
async fn start_on(
    handlers: &Handle,
    way: Way,
    configure: impl Fn(ServerConfigBuilder) -> ServerConfigBuilder,
    has_service: bool,
) -> Started {
    let identity = Identity::self_signed(["localhost"]).expect("a name");
    let listening =
        way.configure(ServerConfig::builder().with_bind_addr("127.0.0.1:0").with_identity(identity.clone()));
    let builder = |config| Server::builder(configure(config).build().expect("a valid configuration"));
    let (config, calling) = match way.is_reverse {
        true => (ServerConfig::without_port(), Some(builder(listening.with_calls_to_clients(true)))),
        false => (listening, None),
    };
    let ((service, observed), server) = (ends(), builder(config.with_max_message_size(100_000)));
    let server = if has_service { server.service(service) } else { server.service(crate::common::probe().0) };
    let server = Arc::new(handlers.spawn(server.start()).await.expect("no panic").expect("a free port"));
    let listener = match calling {
        Some(calling) => Arc::new(calling.start().await.expect("a free port")),
        None => Arc::clone(&server),
    };
    Started { server, listener, way, observed, identity }
}

impl Started {
    async fn connect(self, target: Target, config: ClientConfigBuilder) -> Table<Client> {
        let Self { server, listener, way, observed, identity } = self;
        let config = config.build().expect("a valid configuration");
        let (client, reverse) = if way.is_reverse {
            let dialed = server.connect(target, config).await.expect("the server is there");
            let peer = listener.wait_for_peer(|_| true).await.expect("the server runs");
            (peer.client, Some((Arc::clone(&listener), dialed)))
        } else {
            (Client::connect(target, config).await.expect("the server is there"), None)
        };
        assert!(listener.monitor().connections().iter().any(|connection| connection.carrier == way.carrier));
        Table { client: EndsClient::new(client), observed, server: Some((server, way)), identity, _reverse: reverse }
    }
}

impl<C: Channel> Table<C> {
    /// Returns the next event. Panics if there is none in time.
    pub async fn next(&mut self) -> Event {
        let event = tokio::time::timeout(Duration::from_secs(60), self.observed.events.recv()).await;
        event.expect("an event").expect("the service lives")
    }

    pub async fn expect(&mut self, events: impl IntoIterator<Item = Event>) {
        for event in events {
            assert_eq!(self.next().await, event);
        }
    }

    /// Waits until the handler has started and read `ITEMS` requests.
    pub async fn expect_first_requests(&mut self) {
        self.expect([Event::Started]).await;
        self.expect((0..ITEMS).map(Event::Request)).await;
    }

    /// Waits until the handler of a [`call`] has started and read the caller's requests.
    pub async fn expect_running(&mut self, shape: Shape) {
        match shape.has_requests() {
            true => self.expect_first_requests().await,
            false => self.expect([Event::Started]).await,
        }
    }

    /// Starts a [`call`], and waits until its handler runs and, if the method streams responses, the caller has
    /// received `ITEMS` items.
    pub async fn running(&mut self, shape: Shape, no_cancel: bool) -> JoinHandle<Ended> {
        let (tell, mut told) = mpsc::unbounded_channel();
        let caller = tokio::spawn(call_telling(self.client.clone(), shape, no_cancel, tell));
        self.expect_running(shape).await;
        for _ in 0..if shape.has_answers() { ITEMS } else { 0 } {
            told.recv().await.expect("an item");
        }
        caller
    }

    /// Waits until the handler is dropped. Before that, it may have read an error of the given `kind` from its stream
    /// of requests.
    pub async fn expect_dropped_for(&mut self, kind: ErrorKind) {
        let mut event = self.next().await;
        if event == Event::RequestsFailed(kind) {
            event = self.next().await;
        }
        assert_eq!(event, Event::Dropped);
        self.expect_all_released().await;
    }

    /// Waits until a `no_cancel` handler has completed. A handler with a stream of requests must first read an error of
    /// the given `kind` from the stream. A handler without such a stream is released by this method.
    pub async fn expect_no_cancel_end(&mut self, shape: Shape, kind: ErrorKind) {
        match shape.has_requests() {
            true => self.expect([Event::RequestsFailed(kind)]).await,
            false => self.release(),
        }
        self.expect([Event::Finished]).await;
        self.expect_all_released().await;
    }

    /// Checks that no handler has run.
    pub async fn expect_nothing_ran(&mut self) {
        self.expect_all_released().await;
        assert!(self.observed.events.try_recv().is_err());
    }

    /// Waits until all resources of the calls are released.
    pub async fn expect_all_released(&self) {
        if let Some((server, _)) = &self.server {
            until("no call is in flight", || server.calls_in_flight() == 0).await;
        }
        until("no handler is left", || self.handlers() == 0).await;
    }

    /// Releases one waiting handler.
    pub fn release(&self) {
        self.observed.release.add_permits(1);
    }

    fn handlers(&self) -> usize {
        Arc::strong_count(&self.observed.alive).saturating_sub(2)
    }
}

impl Table<Client> {
    pub fn server(&self) -> &Server {
        &self.server.as_ref().expect("there is one over a carrier").0
    }
}

impl Ended {
    /// Checks that the caller received exactly `ITEMS` items, followed by the given error.
    #[track_caller]
    pub fn after_the_items(&self, kind: ErrorKind, executed: Executed) {
        assert_eq!(self.items, first_numbers(), "no item is lost, and none is made up");
        self.with(kind, executed);
    }

    /// Checks that the call failed with the given error and, if the method streams responses, that the caller received
    /// `ITEMS` items before.
    #[track_caller]
    pub fn of(&self, shape: Shape, kind: ErrorKind, executed: Executed) {
        match shape.has_answers() {
            true => self.after_the_items(kind, executed),
            false => self.with(kind, executed),
        }
    }

    /// Checks that the call failed with the given error.
    #[track_caller]
    pub fn with(&self, kind: ErrorKind, executed: Executed) {
        let error = self.error.as_ref().and_then(CallError::rpc_error).expect("a failure");
        assert_eq!((error.kind(), error.executed()), (kind, executed), "{error}");
    }
}

pub fn first_numbers() -> Vec<u32> {
    (0..ITEMS).collect()
}

/// Returns the kind of a call's error, and whether the handler ran.
#[track_caller]
pub fn failure<T>(result: Result<T, CallError<Refusal>>) -> (ErrorKind, Executed) {
    let error = result.err().expect("a failure");
    let error = error.rpc_error().expect("no application error");
    (error.kind(), error.executed())
}

/// Returns the application error of a failed call.
#[track_caller]
pub fn refusal<T>(result: Result<T, CallError<Refusal>>) -> Refusal {
    result.err().expect("a failure").into_application().expect("the handler's own error")
}

/// Reads a response stream to its end, and checks that nothing follows the end.
pub async fn read(answer: Answer) -> Ended {
    read_telling(answer, mpsc::unbounded_channel().0).await
}

type Answer = Result<ResponseStream<Item, Refusal>, CallError<Refusal>>;

async fn read_telling(answer: Answer, tell: mpsc::UnboundedSender<u32>) -> Ended {
    let mut answer = match answer {
        Ok(answer) => answer,
        Err(error) => return Ended { items: Vec::new(), error: Some(error) },
    };
    let mut items = Vec::new();
    let error = loop {
        match answer.next().await {
            Some(Ok(Item { number, .. })) => {
                items.push(number.0);
                // Sending fails in tests that only check the result.
                let _ = tell.send(number.0);
            }
            Some(Err(error)) => break Some(error),
            None => break None,
        }
    };
    assert!(answer.next().await.is_none(), "an end is the end");
    Ended { items, error }
}

/// Returns a stream that ends after `ITEMS` requests.
pub fn requests() -> impl Stream<Item = Item> + Send + use<> {
    stream::iter((0..ITEMS).map(item))
}

/// Returns a stream that stays open after `ITEMS` requests, and a notice that reports when it is dropped.
pub fn endless_requests() -> (impl Stream<Item = Item> + Send + use<>, DropNotice) {
    let (guard, dropped) = oneshot::channel::<()>();
    let wait = stream::once(async move {
        let _guard = guard;
        std::future::pending::<Item>().await
    });
    (requests().chain(wait), DropNotice(dropped))
}

/// Reports when a caller's stream of requests is dropped.
pub struct DropNotice(oneshot::Receiver<()>);

impl DropNotice {
    /// Waits until the stream is dropped, unless the call has no stream of requests.
    pub async fn expect_if(self, has_requests: bool) {
        if has_requests {
            self.expect().await;
        }
    }

    pub async fn expect(self) {
        let dropped = tokio::time::timeout(Duration::from_secs(60), self.0).await;
        dropped.expect("in time").expect_err("nothing is ever sent");
    }
}

/// The four kinds of calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    Unary,
    ServerStreaming,
    ClientStreaming,
    Bidirectional,
}

/// Makes a call that does not end by itself.
pub async fn call<C: Channel>(client: EndsClient<C>, shape: Shape, no_cancel: bool) -> Ended {
    call_telling(client, shape, no_cancel, mpsc::unbounded_channel().0).await
}

/// Like [`call`], and reports each received item to `tell`.
async fn call_telling<C: Channel>(
    client: EndsClient<C>,
    shape: Shape,
    no_cancel: bool,
    tell: mpsc::UnboundedSender<u32>,
) -> Ended {
    let (requests, _let_go) = endless_requests();
    let answer = match (shape, no_cancel) {
        (Shape::Unary, false) => client.unary(How::Wait).await,
        (Shape::Unary, true) => client.no_cancel_unary().await,
        (Shape::ClientStreaming, false) => client.client_streaming(How::Wait, requests).await,
        (Shape::ClientStreaming, true) => client.no_cancel_client_streaming(requests).await,
        (Shape::ServerStreaming, false) => return read_telling(client.server_streaming(How::Wait).await, tell).await,
        (Shape::ServerStreaming, true) => return read_telling(client.no_cancel_server_streaming().await, tell).await,
        (Shape::Bidirectional, false) => {
            return read_telling(client.bidirectional(How::Wait, requests).await, tell).await;
        }
        (Shape::Bidirectional, true) => {
            return read_telling(client.no_cancel_bidirectional(requests).await, tell).await;
        }
    };
    Ended { items: Vec::new(), error: Some(answer.expect_err("it waits")) }
}

impl Shape {
    pub fn has_requests(self) -> bool {
        matches!(self, Self::ClientStreaming | Self::Bidirectional)
    }

    pub fn has_answers(self) -> bool {
        matches!(self, Self::ServerStreaming | Self::Bidirectional)
    }
}

/// Polls a call until `ready` completes, and then drops it.
pub async fn drop_when<T>(call: impl Future<Output = T>, ready: impl Future<Output = ()>) {
    let mut call = pin!(call);
    let mut ready = pin!(ready);
    poll_fn(|cx| {
        assert!(call.as_mut().poll(cx).is_pending(), "the call has an end of its own");
        if ready.as_mut().poll(cx).is_ready() { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
}
