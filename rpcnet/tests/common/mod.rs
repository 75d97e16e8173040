//! A service that reports the events of its handlers, and functions for starting it.
#![allow(dead_code, unreachable_pub, reason = "each test file uses its own part")]

pub mod application;
pub mod carriers;
pub mod executor;
pub mod frozen;
pub mod network;
pub mod proxy;
#[cfg(feature = "tcp")]
pub mod qmux_peer;
pub mod wire;

use std::{
    future::pending,
    io::Write,
    net::{IpAddr, SocketAddr, TcpListener, UdpSocket},
    sync::{
        Arc, Mutex,
        atomic::{AtomicU16, Ordering},
    },
    time::{Duration, Instant},
};

use bytes::Bytes;
use rpcnet::{Client, Context, Server, ServerConfigBuilder, prelude::*, stream};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProbeError {
    Refused { reason: String },
}

#[rpcnet::service]
pub trait Probe {
    async fn echo(&self, bytes: Bytes) -> Result<Bytes, ProbeError>;
    async fn refuse(&self, reason: String) -> Result<(), ProbeError>;
    /// Returns `length` bytes.
    async fn produce(&self, length: u32) -> Result<Bytes, ProbeError>;
    /// Never completes.
    async fn wait(&self) -> Result<(), ProbeError>;
    /// Completes when the test releases it. Cannot be cancelled.
    #[rpc(no_cancel)]
    async fn wait_without_cancel(&self) -> Result<(), ProbeError>;
    /// Completes when the test releases it.
    #[rpc(idempotent)]
    async fn wait_idempotent(&self) -> Result<(), ProbeError>;
    /// Streams one number once the test releases the handler.
    #[rpc(idempotent)]
    async fn count_late(&self) -> Result<impl Stream<Item = Result<u32, ProbeError>>, ProbeError>;
    /// Computes until the call is cancelled.
    async fn compute(&self) -> Result<(), ProbeError>;
    async fn panic(&self) -> Result<(), ProbeError>;
    async fn panic_after_waiting(&self) -> Result<(), ProbeError>;
    async fn time_left(&self) -> Result<Option<Duration>, ProbeError>;
    #[rpc(timeout = "7s")]
    async fn time_left_by_trait(&self) -> Result<Option<Duration>, ProbeError>;
    /// Returns the name of the thread that runs a task spawned by the handler.
    async fn spawned_on(&self) -> Result<String, ProbeError>;
    /// Streams the numbers from 1 to `to`. Sends the last one once the test releases the handler.
    async fn count(&self, to: u32) -> Result<impl Stream<Item = Result<u32, ProbeError>>, ProbeError>;
    /// Returns the sum once the test releases the handler.
    async fn sum(&self, numbers: Streaming<u32>) -> Result<u32, ProbeError>;
    /// Streams the intermediate sums. Repeats the last one once the test releases the handler.
    async fn sums(&self, numbers: Streaming<u32>) -> Result<impl Stream<Item = Result<u32, ProbeError>>, ProbeError>;
}

/// An event that a handler reports to the test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    Started,
    Finished,
    Dropped,
}

/// The implementation of the service. Each handler that still exists holds a reference to `alive`.
pub struct MyProbe {
    events: mpsc::UnboundedSender<Event>,
    alive: Arc<()>,
    release: Arc<tokio::sync::Semaphore>,
}

/// Observes and controls the handlers.
pub struct Observer {
    events: mpsc::UnboundedReceiver<Event>,
    alive: Arc<()>,
    release: Arc<tokio::sync::Semaphore>,
}

/// Reports the end of a handler.
struct Guard {
    events: mpsc::UnboundedSender<Event>,
    finished: bool,
    _alive: Arc<()>,
}

pub fn probe() -> (ProbeServer<MyProbe>, Observer) {
    let (events, seen) = mpsc::unbounded_channel();
    let (alive, release) = (Arc::new(()), Arc::new(tokio::sync::Semaphore::new(0)));
    let handler = MyProbe { events, alive: Arc::clone(&alive), release: Arc::clone(&release) };
    (ProbeServer::new(handler), Observer { events: seen, alive, release })
}

/// Starts a server on a free port. Returns it with its observer and a client.
pub async fn serve(config: ServerConfigBuilder) -> (Server, Observer, ProbeClient) {
    let (service, observer) = probe();
    let config = config.build().expect("a valid configuration");
    let server = Server::builder(config).service(service).start().await.expect("a free port");
    let client = connect(&server).await;
    (server, observer, client)
}

pub async fn connect(server: &Server) -> ProbeClient {
    ProbeClient::new(raw_client(server).await)
}

pub async fn raw_client(server: &Server) -> Client {
    let config = network::client().build().expect("a valid configuration");
    Client::connect(server.local_addr(), config).await.expect("the server is there")
}

/// The timeout of a call that must expire at a certain step. Even a busy machine reaches that step in this time.
pub const SHORT_TIMEOUT: Duration = Duration::from_secs(1);

/// The time limit for events that must occur.
pub const TEST_TIMEOUT: Duration = Duration::from_secs(60);

/// The time limit for work that takes seconds of CPU time, such as a call that waits behind thousands of others.
pub const BULK_TIMEOUT: Duration = Duration::from_secs(300);

/// Returns an address that no other test uses, even while its server is stopped: the system does not assign its port,
/// and its host is derived from the process id. macOS and Wine have only 127.0.0.1, so there, used ports are skipped.
pub fn own_addr() -> SocketAddr {
    static PORT: AtomicU16 = AtomicU16::new(7_910);
    if network::is_simulated() {
        return network::simulated_addr();
    }
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    let host = if cfg!(linux) { [127, high | 0x80, middle, low] } else { [127, 0, 0, 1] };
    let mut addrs = std::iter::repeat_with(|| SocketAddr::from((host, PORT.fetch_add(1, Ordering::Relaxed))));
    let is_free = |addr: &SocketAddr| UdpSocket::bind(addr).is_ok() && TcpListener::bind(addr).is_ok();
    addrs.find(|addr| cfg!(linux) || is_free(addr)).expect("endless")
}

/// Returns whether this machine has the address. Some machines have no IPv6, and some have only one loopback address.
/// Prints a missing address, because the caller skips the checks that need it.
pub fn has_addr(ip: IpAddr) -> bool {
    let exists = UdpSocket::bind((ip, 0)).is_ok();
    if !exists {
        // The test harness hides the output of `eprintln!`.
        writeln!(std::io::stderr(), "skipped a check: this machine has no address {ip}").expect("printed");
    }
    exists
}

pub fn development() -> ServerConfigBuilder {
    network::server()
}

impl Observer {
    /// Returns the next event. Panics if there is none in time.
    pub async fn next(&mut self) -> Event {
        let event = tokio::time::timeout(TEST_TIMEOUT, self.events.recv()).await;
        event.expect("an event").expect("the handler lives")
    }

    pub async fn expect(&mut self, event: Event) {
        assert_eq!(self.next().await, event);
    }

    /// Waits for `count` events of one kind, and ignores others.
    pub async fn count(&mut self, event: Event, count: usize) {
        let mut seen = 0;
        while seen < count {
            seen += usize::from(self.next().await == event);
        }
    }

    /// Returns the number of calls whose handlers still exist.
    pub fn alive(&self) -> usize {
        // The observer and the service hold one reference each, which does not belong to a call.
        Arc::strong_count(&self.alive) - 2
    }

    /// Releases `calls` waiting calls.
    pub fn release(&self, calls: usize) {
        self.release.add_permits(calls);
    }
}

impl MyProbe {
    fn begin(&self) -> Guard {
        let events = self.events.clone();
        // Sending fails if the test has ended.
        let _ = events.send(Event::Started);
        Guard { events, finished: false, _alive: Arc::clone(&self.alive) }
    }

    /// Waits until the call is released.
    async fn finish_when_released(&self, guard: Guard) {
        self.release.acquire().await.expect("never closed").forget();
        guard.finish();
    }
}

impl Guard {
    fn finish(mut self) {
        self.finished = true;
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        let _ = self.events.send(if self.finished { Event::Finished } else { Event::Dropped });
    }
}

impl Probe for MyProbe {
    async fn echo(&self, bytes: Bytes) -> Result<Bytes, ProbeError> {
        Ok(bytes)
    }

    async fn refuse(&self, reason: String) -> Result<(), ProbeError> {
        Err(ProbeError::Refused { reason })
    }

    async fn produce(&self, length: u32) -> Result<Bytes, ProbeError> {
        Ok(vec![9; length as usize].into())
    }

    async fn wait(&self) -> Result<(), ProbeError> {
        let _guard = self.begin();
        pending().await
    }

    async fn wait_without_cancel(&self) -> Result<(), ProbeError> {
        self.finish_when_released(self.begin()).await;
        Ok(())
    }

    async fn wait_idempotent(&self) -> Result<(), ProbeError> {
        self.wait_without_cancel().await
    }

    async fn count_late(&self) -> Result<impl Stream<Item = Result<u32, ProbeError>>, ProbeError> {
        self.wait_without_cancel().await?;
        Ok(stream::iter([Ok(1)]))
    }

    async fn compute(&self) -> Result<(), ProbeError> {
        let guard = self.begin();
        let context = Context::current().expect("a handler has a context");
        while !context.is_cancelled() {
            std::hint::spin_loop();
        }
        guard.finish();
        Ok(())
    }

    async fn panic(&self) -> Result<(), ProbeError> {
        panic!("the handler was told to panic")
    }

    async fn panic_after_waiting(&self) -> Result<(), ProbeError> {
        tokio::task::yield_now().await;
        panic!("the handler was told to panic")
    }

    async fn time_left(&self) -> Result<Option<Duration>, ProbeError> {
        Ok(Context::current().and_then(|context| context.time_left()))
    }

    async fn time_left_by_trait(&self) -> Result<Option<Duration>, ProbeError> {
        self.time_left().await
    }

    async fn count(&self, to: u32) -> Result<impl Stream<Item = Result<u32, ProbeError>>, ProbeError> {
        let guard = self.begin();
        let last = stream::once(async move {
            self.finish_when_released(guard).await;
            Ok(to)
        });
        Ok(stream::iter((1..to).map(Ok)).chain(last))
    }

    async fn sum(&self, mut numbers: Streaming<u32>) -> Result<u32, ProbeError> {
        let guard = self.begin();
        let mut sum = 0;
        while let Some(number) = numbers.next().await {
            sum += number.expect("the caller sends all numbers");
        }
        self.finish_when_released(guard).await;
        Ok(sum)
    }

    async fn sums(&self, numbers: Streaming<u32>) -> Result<impl Stream<Item = Result<u32, ProbeError>>, ProbeError> {
        let sums = stream::unfold((Some(self.begin()), numbers, 0), async |(guard, mut numbers, sum)| {
            let guard = guard?;
            match numbers.next().await {
                Some(number) => {
                    let sum = sum + number.expect("the caller sends all numbers");
                    Some((Ok(sum), (Some(guard), numbers, sum)))
                }
                None => {
                    self.finish_when_released(guard).await;
                    Some((Ok(sum), (None, numbers, sum)))
                }
            }
        });
        Ok(sums)
    }

    async fn spawned_on(&self) -> Result<String, ProbeError> {
        let name = tokio::spawn(async { std::thread::current().name().unwrap_or_default().to_owned() });
        Ok(name.await.expect("it does not panic"))
    }
}

/// Connects through a proxy.
pub async fn raw_client_over(proxy: &proxy::Proxy, config: rpcnet::ClientConfigBuilder) -> Client {
    let config = config.build().expect("a valid configuration");
    Client::connect(proxy.addr(), config).await.expect("the server is there")
}

/// Returns a call's error, which must not be an application error.
pub fn rpc<T, E: std::fmt::Debug>(result: Result<T, rpcnet::CallError<E>>) -> rpcnet::RpcError {
    result.err().expect("a failure").rpc_error().expect("no application error").clone()
}

/// Polls `condition` until it is true. Panics if that takes too long.
pub async fn until(what: &str, condition: impl Fn() -> bool) {
    let start = Instant::now();
    while !condition() {
        assert!(start.elapsed() < TEST_TIMEOUT, "timed out: {what}");
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

/// Hides the messages of intentional panics, so that real failures are visible.
pub fn silence_panics() {
    static ONCE: Mutex<bool> = Mutex::new(false);
    let mut silenced = ONCE.lock().expect("no panic in here");
    if !std::mem::replace(&mut *silenced, true) {
        let default = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |info| {
            if info.payload_as_str() != Some("the handler was told to panic") {
                default(info);
            }
        }));
    }
}
