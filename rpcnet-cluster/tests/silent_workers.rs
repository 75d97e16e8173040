//! Counts the sockets of a client whose workers do not answer. A program of its own, because it counts all open files.
//! On other systems than Linux, each socket has two files.
#![cfg(target_os = "linux")]

use std::{
    fs,
    net::{SocketAddr, TcpListener},
    time::Duration,
};

use rpcnet::{ClientConfig, Server, ServerConfig};
use rpcnet_cluster::{ClusterClient, StaticWorkers};
use tokio::{
    net::UdpSocket,
    runtime::Builder,
    sync::watch,
    time::{self, Instant},
};

const WORKERS: usize = 40;

/// The limit that the book states.
const SOCKETS_MAX: usize = 2 * WORKERS + 24;

/// Long enough for a keep-alive, the silence timeout, and a further connect timeout.
const OUTAGE: Duration = Duration::from_secs(55);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(5);
const TIME_LIMIT: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Silent {
    FromTheStart,
    AfterConnecting,
}

#[test]
fn client_keeps_two_sockets_for_each_silent_worker() {
    let counts = [Silent::FromTheStart, Silent::AfterConnecting].map(|silent| {
        let runtime = Builder::new_current_thread().enable_all().build().expect("a runtime");
        (silent, runtime.block_on(most_sockets(silent)))
    });
    assert!(counts.iter().all(|(_, sockets)| (WORKERS..=SOCKETS_MAX).contains(sockets)), "{counts:?}");
}

async fn most_sockets(silent: Silent) -> usize {
    let config = ServerConfig::development().build().expect("valid");
    let server = Server::builder(config).health("1").start().await.expect("a free port");
    let forwards = watch::Sender::new(silent == Silent::AfterConnecting);
    let mut addrs = Vec::new();
    for _ in 0..WORKERS {
        addrs.push(start_relay(server.local_addr(), forwards.subscribe()).await);
    }
    let other_files = open_files();
    let workers: StaticWorkers = addrs.into_iter().collect();
    let channel = ClusterClient::new(workers, ClientConfig::development().build().expect("valid")).channel("");
    if silent == Silent::AfterConnecting {
        time::timeout(TIME_LIMIT, channel.wait_for_workers(WORKERS)).await.expect("in time").expect("workers");
    }
    forwards.send_replace(false);

    time::pause();
    let end = Instant::now() + OUTAGE;
    let mut most = 0;
    while Instant::now() < end {
        time::sleep(SAMPLE_INTERVAL).await;
        most = most.max(open_files());
    }
    time::resume();
    server.shutdown_now().await;
    most - other_files
}

/// Returns an address that never answers over TCP, and that passes UDP on to `server` while `forwards` is set.
async fn start_relay(server: SocketAddr, forwards: watch::Receiver<bool>) -> SocketAddr {
    let (addr, listener, socket) = loop {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let addr = listener.local_addr().expect("bound");
        match UdpSocket::bind(addr).await {
            Err(error) if error.kind() == std::io::ErrorKind::AddrInUse => {}
            bound => break (addr, listener, bound.expect("a socket")),
        }
    };
    tokio::spawn(async move {
        let _listener = listener;
        let mut packet = vec![0; u16::MAX.into()];
        let mut clients = Vec::new();
        loop {
            let (length, from) = socket.recv_from(&mut packet).await.expect("a packet");
            if !*forwards.borrow() {
                continue;
            }
            if from != server && !clients.contains(&from) {
                clients.push(from);
            }
            // Each attempt ignores the packets for the others.
            let receivers = if from == server { clients.clone() } else { vec![server] };
            for to in receivers {
                socket.send_to(&packet[..length], to).await.expect("sent");
            }
        }
    });
    addr
}

fn open_files() -> usize {
    fs::read_dir("/dev/fd").expect("a list of the open files").count()
}
