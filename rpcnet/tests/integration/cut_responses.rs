//! Calls whose connection is lost after a part of the response has arrived.

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
};

use bytes::Bytes;
use rpcnet::{Client, ErrorKind, Executed, Server};
use tokio::{
    io::{self, AsyncReadExt},
    net::{TcpListener, TcpStream},
};

use crate::common::{development, network, rpc};

/// A request that travels on a lane, and one that has a stream of its own.
const REQUEST_BYTES: [usize; 2] = [64, 200_000];
const RESPONSE_BYTES: usize = 3_000_000;
const CUT_AFTER_BYTES: u64 = 2_500_000;

#[rpcnet::service]
trait Reports {
    #[rpc(idempotent)]
    async fn preview(&self, input: Bytes) -> Result<Bytes, String>;
    async fn publish(&self, input: Bytes) -> Result<Bytes, String>;
}

struct MyReports {
    runs: Arc<AtomicU32>,
}

impl Reports for MyReports {
    async fn preview(&self, _: Bytes) -> Result<Bytes, String> {
        self.runs.fetch_add(1, Ordering::SeqCst);
        Ok(vec![7; RESPONSE_BYTES].into())
    }

    async fn publish(&self, input: Bytes) -> Result<Bytes, String> {
        self.preview(input).await
    }
}

/// Forwards connections to `server`, and closes the first one after [`CUT_AFTER_BYTES`] from the server.
async fn relay(listener: TcpListener, server: SocketAddr) -> io::Result<()> {
    let mut limit = CUT_AFTER_BYTES;
    loop {
        let (mut from_client, mut to_client) = listener.accept().await?.0.into_split();
        let (from_server, mut to_server) = TcpStream::connect(server).await?.into_split();
        tokio::spawn(async move { io::copy(&mut from_client, &mut to_server).await });
        tokio::spawn(async move { io::copy(&mut from_server.take(limit), &mut to_client).await });
        limit = u64::MAX;
    }
}

/// Returns a server, a client that reaches it through a [`relay`], and the number of handlers that have run.
async fn start() -> (Server, ReportsClient, Arc<AtomicU32>) {
    let runs = Arc::new(AtomicU32::new(0));
    let config = development().with_tcp_fallback(true).build().expect("valid");
    let service = ReportsServer::new(MyReports { runs: Arc::clone(&runs) });
    let server = Server::builder(config).service(service).start().await.expect("started");

    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let target = format!("tcp://{}", listener.local_addr().expect("an address"));
    tokio::spawn(relay(listener, server.local_addr()));
    let client = Client::connect(target, network::client().build().expect("valid")).await.expect("connected");
    (server, ReportsClient::new(client), runs)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idempotent_call_is_retried() {
    for size in REQUEST_BYTES {
        let (_server, client, runs) = start().await;
        let report = client.preview(vec![1; size].into()).await.expect("a second attempt");
        assert_eq!(report.len(), RESPONSE_BYTES);
        assert_eq!(runs.load(Ordering::SeqCst), 2);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn other_call_fails_and_runs_once() {
    for size in REQUEST_BYTES {
        let (_server, client, runs) = start().await;
        let error = rpc(client.publish(vec![1; size].into()).await);
        assert_eq!(error.kind(), ErrorKind::Connection);
        assert_ne!(error.executed(), Executed::No);
        assert_eq!(runs.load(Ordering::SeqCst), 1);
    }
}
