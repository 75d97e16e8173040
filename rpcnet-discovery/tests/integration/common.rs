//! Processes of real servers, and observers of sources.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
    process::{Child, Command, Stdio},
    sync::atomic::{AtomicU16, Ordering},
    time::Duration,
};

use rpcnet::{ClientConfig, ErrorKind};
use rpcnet_cluster::{ClusterClient, WorkerInfo, WorkerSink, WorkerSource};
use tempfile::TempDir;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    sync::watch,
    time::{sleep, timeout},
};

/// The workers that a source reports.
pub(crate) struct Workers(pub(crate) watch::Receiver<Option<Vec<WorkerInfo>>>);

impl Workers {
    pub(crate) fn of(source: impl WorkerSource) -> Self {
        let (updates, known) = WorkerSink::channel();
        tokio::spawn(source.run(updates));
        Self(known)
    }

    /// Waits for a change, and returns the name and address of each worker.
    pub(crate) async fn next(&mut self) -> Vec<String> {
        within(self.0.changed()).await.expect("the source runs");
        let workers = self.0.borrow_and_update();
        workers.iter().flatten().map(|worker| format!("{} {}", worker.id, worker.addr)).collect()
    }
}

/// Returns the message of a call's error with a source that has no workers.
pub(crate) async fn no_worker_error(source: impl WorkerSource) -> String {
    let cluster = ClusterClient::new(source, ClientConfig::development().build().expect("a valid configuration"));
    let error = cluster.call_worker("echo", "", "").await.expect_err("there is no worker");
    assert_eq!(error.kind(), ErrorKind::NoWorker, "{error}");
    error.to_string()
}

pub(crate) async fn within<T>(future: impl Future<Output = T>) -> T {
    timeout(Duration::from_secs(60), future).await.expect("it takes too long")
}

/// Repeats a request until a server has started.
pub(crate) async fn until_ok<T>(request: impl AsyncFn() -> io::Result<T>) {
    within(async {
        while request().await.is_err() {
            sleep(Duration::from_millis(50)).await;
        }
    })
    .await;
}

/// Sends a request with a JSON body. `request` is the method and the path.
pub(crate) async fn http(server: SocketAddr, request: &str, body: &str) -> io::Result<()> {
    let mut stream = TcpStream::connect(server).await?;
    let kind = if request.starts_with("PATCH") { "merge-patch+json" } else { "json" };
    let headers = format!("host: localhost\r\nconnection: close\r\ncontent-type: application/{kind}");
    let request = format!("{request} HTTP/1.1\r\n{headers}\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    stream.write_all(request.as_bytes()).await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    if response.starts_with("HTTP/1.1 20") { Ok(()) } else { Err(io::Error::other(response)) }
}

/// A process that is killed when it is dropped.
pub(crate) struct Process(Child);

impl Process {
    pub(crate) fn start(command: &mut Command) -> Self {
        let started = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        Self(started.unwrap_or_else(|error| panic!("cannot run {:?}: {error}", command.get_program())))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // The process may have ended already.
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// A process of etcd with a temporary directory.
pub(crate) struct EtcdServer {
    pub(crate) client: SocketAddr,
    pub(crate) command: Command,
    process: Option<Process>,
    pub(crate) data: TempDir,
}

impl EtcdServer {
    pub(crate) fn start() -> Self {
        Self::start_at(reserved_addr(), "http", &[])
    }

    pub(crate) fn start_at(client: SocketAddr, scheme: &str, args: &[&str]) -> Self {
        let data = TempDir::new().expect("space for a directory");
        let (url, peer) = (format!("{scheme}://{client}"), format!("http://{}", reserved_addr()));
        let mut command = Command::new("etcd");
        command.arg("--data-dir").arg(data.path()).args(args);
        command.args(["--listen-client-urls", &url, "--advertise-client-urls", &url]);
        command.args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
        command.args(["--initial-cluster", &format!("default={peer}")]);
        let process = Some(Process::start(&mut command));
        Self { client, command, process, data }
    }

    pub(crate) fn kill(&mut self) {
        self.process = None;
    }

    /// Starts the killed server again, with its data.
    pub(crate) fn run(&mut self) {
        self.process = Some(Process::start(&mut self.command));
    }

    /// Sends a request to the JSON interface.
    pub(crate) async fn request(&self, path: &str, body: &str) -> io::Result<()> {
        http(self.client, &format!("POST /v3/{path}"), body).await
    }
}

/// Returns an address that stays free while a server restarts: no other process uses its IP address, and the system
/// does not assign its port.
pub(crate) fn reserved_addr() -> SocketAddr {
    static GIVEN: AtomicU16 = AtomicU16::new(0);
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    // On Linux, all of 127.0.0.0/8 is the loopback interface. Elsewhere, only the port is reserved.
    let ip = if cfg!(target_os = "linux") { Ipv4Addr::new(127, high | 0x80, middle, low) } else { Ipv4Addr::LOCALHOST };
    (ip, 7_900 + GIVEN.fetch_add(1, Ordering::Relaxed)).into()
}
