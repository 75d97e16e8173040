//! Server processes that hand their port over to each other while clients make calls.
//!
//! To print measurements for 20 hand-overs between processes that alternately have one and two IO threads:
//!
//! ```text
//! HANDOVERS=20 IO_THREADS=1,2 cargo test -p rpcnet --test integration handover:: -- --nocapture
//! ```

use std::{
    env,
    io::{BufRead, BufReader, Read, Write},
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::{Child, ChildStdout, Command, Stdio},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use futures::channel::mpsc;
use rpcnet::{ShutdownOutcome, prelude::*};
use tokio::{sync::Semaphore, task::JoinSet, time::timeout};

use crate::common::{self, TEST_TIMEOUT, development, own_addr};

/// All methods return the id of the process that served the call.
#[rpcnet::service]
trait Process {
    async fn id(&self) -> Result<u32, String>;
    /// Completes when a call of `converse` has ended.
    #[rpc(timeout = "10m")]
    async fn wait(&self) -> Result<u32, String>;
    /// Responds to each message.
    async fn converse(&self, messages: Streaming<u32>) -> Result<impl Stream<Item = Result<u32, String>>, String>;
}

struct ThisProcess {
    conversations: Arc<Semaphore>,
}

impl Process for ThisProcess {
    async fn id(&self) -> Result<u32, String> {
        Ok(std::process::id())
    }

    async fn wait(&self) -> Result<u32, String> {
        self.conversations.acquire().await.map_err(|error| error.to_string())?.forget();
        self.id().await
    }

    async fn converse(&self, messages: Streaming<u32>) -> Result<impl Stream<Item = Result<u32, String>>, String> {
        let conversations = Arc::clone(&self.conversations);
        let answers = messages.map(|_| Ok(std::process::id()));
        Ok(answers.chain(rpcnet::stream::once(async move {
            conversations.add_permits(1);
            Ok(0)
        })))
    }
}

/// The environment variable with the arguments of a server process: its Unix socket, address and number of IO threads.
const SERVER: &str = "RPCNET_HANDOVER_SERVER";

#[test]
#[ignore = "the other tests start it"]
fn runs_the_server_for_other_tests() {
    let Ok(arguments) = env::var(SERVER) else {
        return;
    };
    let [path, addr, io_threads] = arguments.split(' ').collect::<Vec<_>>()[..] else {
        panic!("`{arguments}` are no arguments");
    };
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("threads");
    runtime.block_on(async {
        let config = development()
            .with_bind_addr(addr)
            .with_io_threads(io_threads.parse().expect("a number"))
            .with_handover_socket(path);
        let service = ProcessServer::new(ThisProcess { conversations: Arc::new(Semaphore::new(0)) });
        let server = rpcnet::Server::builder(config.build().expect("valid")).service(service).start().await;
        let server = server.expect("the port");
        say("serving");
        server.port_handed_over().await;
        say("relieved");
        // The first process serves calls until the last hand-over, which can take a long time on a busy machine.
        assert_eq!(server.shutdown(10 * TEST_TIMEOUT).await, ShutdownOutcome::Complete);
        say("complete");
    });
}

fn say(line: &str) {
    writeln!(std::io::stdout(), "{line}").expect("the test reads it");
}

/// A server in a separate process.
struct ServerProcess {
    process: Child,
    output: BufReader<ChildStdout>,
}

impl ServerProcess {
    /// Starts a server process, and returns when the server is running.
    fn start(path: &Path, addr: &str, io_threads: usize) -> Self {
        let mut process = Command::new(env::current_exe().expect("a program"))
            .args(["--ignored", "--exact", "handover::runs_the_server_for_other_tests", "--nocapture"])
            .env(SERVER, format!("{} {addr} {io_threads}", path.display()))
            .stdout(Stdio::piped())
            .spawn()
            .expect("a process");
        let output = BufReader::new(process.stdout.take().expect("piped"));
        let mut server = Self { process, output };
        server.wait_for("serving");
        server
    }

    fn wait_for(&mut self, expected: &str) {
        let said = self.output.by_ref().lines().any(|line| line.expect("text").ends_with(expected));
        assert!(said, "the server ended before it was {expected}");
    }
}

impl Drop for ServerProcess {
    fn drop(&mut self) {
        // The process may have ended already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Returns a path that no other test uses.
fn socket_path() -> PathBuf {
    env::temp_dir().join(format!("rpcnet-handover-{}", own_addr().to_string().replace(['.', ':'], "-")))
}

async fn connect(addr: &str) -> ProcessClient {
    let config = ClientConfig::development().build().expect("valid");
    ProcessClient::connect(addr, config).await.expect("a server is there")
}

/// Statistics about the calls in one phase. The phase before the first hand-over shows how busy the machine is.
#[derive(Clone, Debug, Default)]
struct Noticed {
    calls: usize,
    slow: usize,
    longest: Duration,
}

/// Makes calls without a pause until the last phase ends. Returns a result for each phase.
async fn call_on(client: ProcessClient, phase: Arc<AtomicUsize>) -> [Noticed; 2] {
    let mut noticed = [Noticed::default(), Noticed::default()];
    while let Some(noticed) = noticed.get_mut(phase.load(Ordering::Relaxed)) {
        let start = Instant::now();
        client.id().await.expect("no call fails");
        let took = start.elapsed();
        noticed.calls += 1;
        noticed.slow += usize::from(took > Duration::from_millis(100));
        noticed.longest = noticed.longest.max(took);
    }
    noticed
}

fn sum(noticed: impl Iterator<Item = Noticed>) -> Noticed {
    noticed.fold(Noticed::default(), |sum, one| Noticed {
        calls: sum.calls + one.calls,
        slow: sum.slow + one.slow,
        longest: sum.longest.max(one.longest),
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_call_fails_during_hand_overs() {
    let handovers = env::var("HANDOVERS").map_or(5, |number| number.parse().expect("a number"));
    let io_threads = env::var("IO_THREADS").unwrap_or("1,2".into());
    let io_threads: Vec<usize> = io_threads.split(',').map(|number| number.parse().expect("a number")).collect();
    let (path, addr) = (socket_path(), own_addr().to_string());
    let start = |number: usize| {
        let (path, addr, io_threads) = (path.clone(), addr.clone(), io_threads[number % io_threads.len()]);
        tokio::task::spawn_blocking(move || ServerProcess::start(&path, &addr, io_threads))
    };
    let mut first = start(0).await.expect("it serves");

    let client = connect(&addr).await;
    let first_id = client.id().await.expect("a response");
    let (ask, questions) = mpsc::unbounded();
    let mut answers = client.converse(questions).await.expect("a stream");
    let waiting = tokio::spawn({
        let client = client.clone();
        async move { client.wait().await }
    });
    let phase = Arc::new(AtomicUsize::new(0));
    let mut callers = JoinSet::new();
    for _ in 0..8 {
        let client = connect(&addr).await;
        for _ in 0..8 {
            callers.spawn(call_on(client.clone(), Arc::clone(&phase)));
        }
    }

    tokio::time::sleep(Duration::from_millis(500)).await;
    phase.store(1, Ordering::Relaxed);
    let mut latest = None::<ServerProcess>;
    for number in 1..=handovers {
        let next = start(number).await.expect("it serves");
        let relieved = latest.replace(next);
        ask.unbounded_send(1).expect("the conversation goes on");
        assert_eq!(answers.next().await.expect("a response").expect("no failure"), first_id);
        if let Some(mut relieved) = relieved {
            let complete = tokio::task::spawn_blocking(move || relieved.wait_for("complete"));
            timeout(TEST_TIMEOUT, complete).await.expect("it ends by itself").expect("every client has left");
        }
    }

    drop(ask);
    assert_eq!(answers.next().await.expect("the last answer").expect("no failure"), 0);
    assert!(answers.next().await.is_none());
    assert_eq!(waiting.await.expect("no panic").expect("a response"), first_id);
    let complete = tokio::task::spawn_blocking(move || first.wait_for("complete"));
    timeout(TEST_TIMEOUT, complete).await.expect("it ends by itself").expect("every client has left");
    let latest_id = latest.as_ref().map(|server| server.process.id());
    assert_eq!(Some(client.id().await.expect("a response")), latest_id);

    phase.store(2, Ordering::Relaxed);
    let noticed = callers.join_all().await;
    let [before, since] = [0, 1].map(|phase| sum(noticed.iter().map(|noticed| noticed[phase].clone())));
    let figures = format!("{handovers} hand-overs, IO threads {io_threads:?}\n before {before:?}\n since  {since:?}");
    writeln!(std::io::stderr(), "{figures}").expect("printed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 8)]
async fn streams_survive_hand_overs_between_different_numbers_of_endpoints() {
    let (path, addr) = (socket_path(), own_addr().to_string());
    let (mut servers, mut conversations) = (Vec::new(), Vec::new());
    let one_thread = || development().with_io_threads(1);
    for config in [one_thread(), development(), one_thread(), development().with_io_threads(9), development()] {
        let config = config.with_bind_addr(addr.as_str()).with_handover_socket(&path).build().expect("valid");
        let service = ProcessServer::new(ThisProcess { conversations: Arc::new(Semaphore::new(0)) });
        let server = Server::builder(config).service(service).start().await.expect("it takes over");
        for _ in 0..8 {
            let (ask, questions) = mpsc::unbounded();
            conversations.push((ask, connect(&addr).await.converse(questions).await.expect("a stream")));
        }
        for (ask, answers) in &mut conversations {
            ask.unbounded_send(1).expect("the conversation goes on");
            answers.next().await.expect("a response").expect("no failure");
        }
        assert!(server.monitor().load().connections >= 8, "the latest server has the new clients");
        servers.push(server);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_resumes_after_its_successor_is_killed() {
    let (path, addr) = (socket_path(), own_addr().to_string());
    let start = || {
        let (path, addr) = (path.clone(), addr.clone());
        tokio::task::spawn_blocking(move || ServerProcess::start(&path, &addr, 1))
    };
    let mut first = start().await.expect("it serves");
    let (ask, questions) = mpsc::unbounded();
    let mut answers = connect(&addr).await.converse(questions).await.expect("a stream");
    for _ in 0..2 {
        let successor = start().await.expect("it serves");
        let id = connect(&addr).await.id().await.expect("a response");
        assert_eq!(id, successor.process.id());
        drop(successor);
        ask.unbounded_send(1).expect("the conversation goes on");
        assert_eq!(answers.next().await.expect("a response").expect("no failure"), first.process.id());
    }
    drop(ask);
    assert_eq!(answers.next().await.expect("the last answer").expect("no failure"), 0);
    drop(answers);
    tokio::task::spawn_blocking(move || first.wait_for("complete")).await.expect("it ends by itself");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn serve_returns_after_the_port_was_handed_over() {
    let (path, addr) = (socket_path(), own_addr());
    let config = || development().with_bind_addr(addr).with_handover_socket(&path).build().expect("valid");
    let (service, mut observer) = common::probe();
    let mut serving = tokio::spawn(service.serve(config()));
    let client_config = ClientConfig::development().build().expect("valid");
    let client = loop {
        if let Ok(client) = common::ProbeClient::connect(addr, client_config.clone()).await {
            break client;
        }
    };
    let call = tokio::spawn(client.wait_without_cancel());
    observer.expect(common::Event::Started).await;
    let _successor = Server::builder(config()).service(common::probe().0).start().await.expect("it takes over");
    client.echo("hello".into()).await.expect("from the successor");
    assert!(futures::poll!(&mut serving).is_pending(), "a call is in flight");
    observer.release(1);
    call.await.expect("no panic").expect("from the first server");
    let served = timeout(TEST_TIMEOUT, serving).await.expect("it ends by itself");
    served.expect("no panic").expect("no failure");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn drain_hooks_can_recognize_a_hand_over() {
    for is_handed_over in [true, false] {
        let path = socket_path();
        let (server, ..) = common::serve(development().with_handover_socket(&path)).await;
        let (told, mut heard) = mpsc::unbounded();
        let monitor = server.monitor();
        server.on_drain(async move || told.unbounded_send(monitor.is_port_handed_over()).expect("the test listens"));
        if is_handed_over {
            let config = development().with_bind_addr(server.local_addr()).with_handover_socket(&path).build();
            Server::builder(config.expect("valid")).start().await.expect("it takes over").shutdown_now().await;
        } else {
            server.shutdown(TEST_TIMEOUT).await;
        }
        assert_eq!(heard.next().await, Some(is_handed_over));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hand_over_fails_for_another_address() {
    let path = socket_path();
    let (server, _observer, client) = common::serve(development().with_handover_socket(&path)).await;
    let other = development().with_bind_addr(own_addr()).with_handover_socket(&path).build().expect("valid");
    let error = Server::builder(other).start().await.expect_err("it has another address");
    assert!(error.to_string().contains(&format!("listens on {}", server.local_addr())), "{error}");
    client.echo("hello".into()).await.expect("the first server still accepts calls");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_waits_for_its_predecessor_to_close_the_port() {
    let before = std::net::UdpSocket::bind(own_addr()).expect("a free port");
    let addr = before.local_addr().expect("bound");
    let config = development().with_bind_addr(addr).with_handover_socket(socket_path()).build().expect("valid");
    let starting = Server::builder(config).start();
    tokio::pin!(starting);
    assert!(futures::poll!(&mut starting).is_pending());
    // The server must wait for the port and then start, even if it has already tried to bind the port and failed.
    tokio::time::sleep(Duration::from_millis(50)).await;
    assert!(futures::poll!(&mut starting).is_pending());
    drop(before);
    starting.await.expect("the port is free").shutdown_now().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replaces_stale_sockets_but_no_other_files() {
    let path = socket_path();
    let config = development().with_handover_socket(&path).build().expect("valid");
    drop(std::os::unix::net::UnixListener::bind(&path).expect("a free name"));
    let server = Server::builder(config.clone()).start().await.expect("a stale file does no harm");
    let mode = std::fs::metadata(&path).expect("it is there").permissions().mode();
    assert_eq!(mode & 0o777, 0o600, "other users may not connect");
    server.shutdown_now().await;
    std::fs::remove_file(&path).expect("the server has not removed its socket");
    std::fs::write(&path, "precious").expect("a file");
    let error = Server::builder(config).start().await.expect_err("no socket is there");
    assert!(error.to_string().contains("not a socket"), "{error}");
    assert_eq!(std::fs::read(&path).expect("a file"), b"precious");
    std::fs::remove_file(&path).expect("it is there");
}
