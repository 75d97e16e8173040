//! Runs a test on each carrier that the features provide.

use std::{
    cell::Cell,
    sync::{Arc, Mutex, PoisonError},
    thread,
};

use futures::future::LocalBoxFuture;
use rpcnet::{Server, ServerConfigBuilder, Target, transport::Carrier};
use tokio::runtime::{Builder, Runtime};

use super::proxy::Proxy;

const ALL: &[Carrier] = &[
    Carrier::Quic,
    #[cfg(feature = "tcp")]
    Carrier::Tcp,
    #[cfg(feature = "websocket")]
    Carrier::WebSocket,
    #[cfg(all(feature = "tcp", unix))]
    Carrier::Unix,
    #[cfg(feature = "tcp")]
    Carrier::Stream,
];

thread_local!(static CURRENT: Cell<Option<(Carrier, bool)>> = const { Cell::new(None) });

/// Runs `test` for all carriers at once, each on a thread that has the name of its carrier. Runs it on both kinds of
/// runtime, because a server has an IO thread only on a single-threaded one.
pub fn on_each<F: Future<Output = ()>>(test: impl Fn() -> F + Sync) {
    run_on_each(false, &|| Box::pin(test()));
}

/// Like [`on_each`], and then again with [`Way::is_reverse`].
pub fn in_both_directions<F: Future<Output = ()>>(test: impl Fn() -> F + Sync) {
    for is_reverse in [false, true] {
        run_on_each(is_reverse, &|| Box::pin(test()));
    }
}

/// Is not generic, so that the threads and runtimes are compiled once instead of once for each test.
fn run_on_each<'a>(is_reverse: bool, test: &(dyn Fn() -> LocalBoxFuture<'a, ()> + Sync)) {
    // A run opens up to 100 files, and macOS permits a process 256.
    static TURN: Mutex<()> = Mutex::new(());
    let _turn = cfg!(macos).then(|| TURN.lock().unwrap_or_else(PoisonError::into_inner));
    for workers in [None, Some(2)] {
        thread::scope(|scope| {
            for &carrier in ALL {
                let run = move || {
                    CURRENT.set(Some((carrier, is_reverse)));
                    runtime(workers).block_on(test());
                };
                let name = format!("{carrier}{}, {workers:?} workers", if is_reverse { ", reverse" } else { "" });
                thread::Builder::new().name(name).spawn_scoped(scope, run).expect("a thread");
            }
        });
    }
}

fn runtime(workers: Option<usize>) -> Runtime {
    let runtime = match workers {
        None => Builder::new_current_thread().enable_all().build(),
        Some(workers) => Builder::new_multi_thread().worker_threads(workers).enable_all().build(),
    };
    runtime.expect("a runtime")
}

/// The way to one server over the carrier of the test.
pub struct Way {
    pub carrier: Carrier,
    /// Whether the called side opens the connection.
    pub is_reverse: bool,
    directory: tempfile::TempDir,
}

/// A path to a server that can start to drop everything.
pub enum BlackHole {
    Packets(Proxy),
    Bytes(tokio::sync::watch::Sender<bool>),
}

impl BlackHole {
    pub fn swallow(&self) {
        match self {
            Self::Packets(proxy) => proxy.swallow(true),
            Self::Bytes(swallows) => drop(swallows.send_replace(true)),
        }
    }
}

impl Way {
    pub fn new() -> Self {
        let (carrier, is_reverse) = CURRENT.get().expect("called by `on_each`");
        Self { carrier, is_reverse, directory: tempfile::tempdir().expect("a directory") }
    }

    pub fn unix_socket(&self) -> std::path::PathBuf {
        self.directory.path().join("server")
    }

    pub fn configure(&self, config: ServerConfigBuilder) -> ServerConfigBuilder {
        match self.carrier {
            #[cfg(feature = "tcp")]
            Carrier::Tcp | Carrier::WebSocket => config.with_tcp_fallback(true),
            #[cfg(feature = "tcp")]
            Carrier::Unix => config.with_unix_socket(self.unix_socket()),
            _ => config,
        }
    }

    pub fn target(&self, server: &Arc<Server>) -> Target {
        match self.carrier {
            #[cfg(feature = "tcp")]
            Carrier::Unix => Target::unix(self.unix_socket()),
            #[cfg(feature = "tcp")]
            Carrier::Stream => {
                let server = Arc::downgrade(server);
                Target::from_streams("pipe", move || std::future::ready(streams::pipe(&server)))
            }
            _ => self.target_at(server.local_addr()),
        }
    }

    pub fn target_at(&self, addr: std::net::SocketAddr) -> Target {
        match self.carrier {
            Carrier::Tcp => format!("tcp://{addr}").into(),
            Carrier::WebSocket => format!("wss://{addr}/rpc").into(),
            _ => addr.into(),
        }
    }

    /// Returns a target whose first connection passes a [`BlackHole`].
    pub async fn target_with_black_hole(&self, server: &Arc<Server>) -> (Target, BlackHole) {
        #[cfg(feature = "tcp")]
        if self.carrier != Carrier::Quic {
            return self.relayed(server).await;
        }
        let proxy = Proxy::to(server.local_addr());
        (proxy.addr().into(), BlackHole::Packets(proxy))
    }
}

#[cfg(feature = "tcp")]
pub mod streams {
    use std::{future::pending, io, sync::Weak};

    use tokio::{
        io::{AsyncRead, AsyncWrite, DuplexStream, copy_bidirectional, duplex},
        net::{TcpListener, TcpStream},
        sync::watch,
    };

    use super::*;

    pub trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}

    impl<S: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for S {}

    pub fn pipe(server: &Weak<Server>) -> io::Result<DuplexStream> {
        let (near, far) = duplex(64 * 1024);
        server.upgrade().ok_or(io::ErrorKind::NotFound)?.serve_stream(far, None, None).map_err(io::Error::other)?;
        Ok(near)
    }

    impl Way {
        /// Opens a byte stream to the server, without any handshake.
        pub async fn open(&self, server: &Arc<Server>) -> Box<dyn ByteStream> {
            match self.carrier {
                #[cfg(unix)]
                Carrier::Unix => Box::new(tokio::net::UnixStream::connect(self.unix_socket()).await.expect("a server")),
                Carrier::Stream => Box::new(pipe(&Arc::downgrade(server)).expect("a server")),
                _ => {
                    let stream = TcpStream::connect(server.local_addr()).await.expect("a server");
                    stream.set_nodelay(true).expect("open");
                    Box::new(stream)
                }
            }
        }

        pub(super) async fn relayed(&self, server: &Arc<Server>) -> (Target, BlackHole) {
            let (mut back, (swallows, mut swallowing)) = (self.open(server).await, watch::channel(false));
            let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
            let addr = listener.local_addr().expect("bound");
            tokio::spawn(async move {
                let (mut front, _) = listener.accept().await.expect("a client");
                front.set_nodelay(true).expect("open");
                tokio::select! {
                    biased;
                    _ = swallowing.wait_for(|swallows| *swallows) => {}
                    _ = copy_bidirectional(&mut front, &mut back) => {}
                }
                // The sockets stay open.
                pending::<()>().await;
            });
            let target = match self.carrier {
                Carrier::Tcp | Carrier::WebSocket => self.target_at(addr),
                _ => Target::from_streams("relay", move || TcpStream::connect(addr)),
            };
            (target, BlackHole::Bytes(swallows))
        }
    }
}
