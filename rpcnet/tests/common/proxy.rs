//! A UDP proxy between client and server that can drop, delay and reroute packets.

use std::{
    collections::{HashMap, hash_map::Entry},
    io,
    net::SocketAddr,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use tokio::{
    net::UdpSocket,
    sync::mpsc,
    task::JoinSet,
    time::{Instant, sleep_until},
};

/// The settings and the state of the simulated network path.
struct Path {
    /// The server for new flows. Existing flows keep their server.
    upstream: Mutex<SocketAddr>,
    drops_all: AtomicBool,
    /// The number of packets that were delivered to clients.
    answers: AtomicU64,
    /// The number of calls of [`Proxy::cut`]. All packets of flows that started before the last call are dropped.
    cuts: AtomicU64,
    /// The value of `cuts` at the last [`Proxy::rebind`]. Flows that started with a lower value get a new port.
    rebound: AtomicU64,
    /// The number of lost packets per million.
    loss_ppm: u64,
    /// The delay in each direction.
    delay: Duration,
    /// The state of the random number generator for losses.
    random: AtomicU64,
}

/// A running proxy, which stops when it is dropped. Outside of simulations, it has its own thread, so that a busy test
/// does not delay packets.
pub struct Proxy {
    addr: SocketAddr,
    path: Arc<Path>,
    _stop: mpsc::Sender<()>,
}

impl Proxy {
    /// Starts a proxy that neither loses nor delays packets.
    pub fn to(upstream: SocketAddr) -> Self {
        Self::lossy(upstream, 0.0, Duration::ZERO)
    }

    /// Starts a proxy that loses the fraction `loss` of all packets, and delays packets in each direction by `delay`.
    pub fn lossy(upstream: SocketAddr, loss: f64, delay: Duration) -> Self {
        Self::start(([127, 0, 0, 1], 0).into(), upstream, loss, delay)
    }

    /// Like [`Proxy::to`], at a given address.
    pub fn at(addr: SocketAddr, upstream: SocketAddr) -> Self {
        Self::start(addr, upstream, 0.0, Duration::ZERO)
    }

    fn start(addr: SocketAddr, upstream: SocketAddr, loss: f64, delay: Duration) -> Self {
        let path = Arc::new(Path {
            upstream: Mutex::new(upstream),
            drops_all: AtomicBool::new(false),
            answers: AtomicU64::new(0),
            cuts: AtomicU64::new(0),
            rebound: AtomicU64::new(0),
            loss_ppm: (loss * 1e6) as u64,
            delay,
            random: AtomicU64::new(0x9e37_79b9_7f4a_7c15),
        });
        let (stop, stopped) = mpsc::channel(1);
        #[cfg(feature = "simulation")]
        if turmoil::in_simulation() {
            let bound = futures::FutureExt::now_or_never(turmoil::net::UdpSocket::bind(addr));
            let socket = bound.expect("turmoil binds without waiting").expect("a free port");
            let addr = socket.local_addr().expect("bound");
            tokio::spawn(run(Socket::Simulated(socket), Arc::clone(&path), stopped));
            return Self { addr, path, _stop: stop };
        }
        let socket = std::net::UdpSocket::bind(addr).expect("a free port");
        socket.set_nonblocking(true).expect("a socket");
        let addr = socket.local_addr().expect("bound");
        let for_thread = Arc::clone(&path);
        std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
            let _context = runtime.enter();
            let socket = Socket::System(UdpSocket::from_std(socket).expect("a socket"));
            runtime.block_on(run(socket, for_thread, stopped));
        });
        Self { addr, path, _stop: stop }
    }

    pub fn addr(&self) -> SocketAddr {
        self.addr
    }

    /// Starts or stops dropping all packets.
    pub fn swallow(&self, all: bool) {
        self.path.drops_all.store(all, Ordering::SeqCst);
    }

    /// Returns the number of packets that were delivered to clients.
    pub fn delivered_packets(&self) -> u64 {
        self.path.answers.load(Ordering::SeqCst)
    }

    /// Drops all packets of existing flows. New flows are not affected.
    pub fn cut(&self) {
        self.path.cuts.fetch_add(1, Ordering::SeqCst);
    }

    /// Gives all clients new ports, like a NAT that has lost its state.
    pub fn rebind(&self) {
        self.cut();
        self.path.rebound.store(self.path.cuts.load(Ordering::SeqCst), Ordering::SeqCst);
    }

    /// Sends new flows to another server.
    pub fn reroute(&self, upstream: SocketAddr) {
        *self.path.upstream.lock().expect("no panic in here") = upstream;
    }
}

impl Path {
    /// Returns whether the next packet of a flow is lost. `cuts` is the value of [`Path::cuts`] when the flow started.
    fn loses(&self, cuts: u64) -> bool {
        if self.drops_all.load(Ordering::SeqCst) || self.cuts.load(Ordering::SeqCst) > cuts {
            return true;
        }
        // The random numbers come from xorshift64, so that the losses are reproducible.
        let mut random = self.random.load(Ordering::Relaxed);
        random ^= random << 13;
        random ^= random >> 7;
        random ^= random << 17;
        self.random.store(random, Ordering::Relaxed);
        random % 1_000_000 < self.loss_ppm
    }
}

enum Socket {
    System(UdpSocket),
    #[cfg(feature = "simulation")]
    Simulated(turmoil::net::UdpSocket),
}

impl Socket {
    /// Binds a free port on the network of this socket.
    async fn bind_another(&self) -> io::Result<Self> {
        let addr = SocketAddr::from(([127, 0, 0, 1], 0));
        match self {
            Self::System(_) => UdpSocket::bind(addr).await.map(Self::System),
            #[cfg(feature = "simulation")]
            Self::Simulated(_) => turmoil::net::UdpSocket::bind(addr).await.map(Self::Simulated),
        }
    }

    async fn recv_from(&self, packet: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        match self {
            Self::System(socket) => socket.recv_from(packet).await,
            #[cfg(feature = "simulation")]
            Self::Simulated(socket) => socket.recv_from(packet).await,
        }
    }

    async fn send_to(&self, packet: &[u8], to: SocketAddr) -> io::Result<usize> {
        match self {
            Self::System(socket) => socket.send_to(packet, to).await,
            #[cfg(feature = "simulation")]
            Self::Simulated(socket) => socket.send_to(packet, to).await,
        }
    }
}

async fn run(socket: Socket, path: Arc<Path>, mut stopped: mpsc::Receiver<()>) {
    let front = Arc::new(socket);
    let mut tasks = JoinSet::new();
    let mut flows: HashMap<_, Flow> = HashMap::new();
    let mut packet = vec![0; 65_536];
    loop {
        let (length, client) = tokio::select! {
            biased;
            _ = stopped.recv() => return,
            received = front.recv_from(&mut packet) => match received {
                Ok(received) => received,
                // The socket reports an ICMP error if a packet was sent to a closed port.
                Err(_) => continue,
            },
        };
        let to_server = match flows.entry(client) {
            Entry::Occupied(mut entry) => {
                if entry.get().cuts < path.rebound.load(Ordering::SeqCst) {
                    entry.insert(flow(&front, client, &path, &mut tasks).await);
                }
                entry.into_mut()
            }
            Entry::Vacant(place) => place.insert(flow(&front, client, &path, &mut tasks).await),
        };
        if !path.loses(to_server.cuts) {
            // If the receiving task has ended, the packet is lost.
            let _ = to_server.packets.send((Instant::now() + path.delay, packet[..length].to_vec()));
        }
    }
}

type Delayed = (Instant, Vec<u8>);

/// The flow of one client.
struct Flow {
    packets: mpsc::UnboundedSender<Delayed>,
    /// The value of [`Path::cuts`] when the flow started.
    cuts: u64,
}

/// Starts a flow to the current server.
async fn flow(front: &Arc<Socket>, client: SocketAddr, path: &Arc<Path>, tasks: &mut JoinSet<()>) -> Flow {
    let back = Arc::new(front.bind_another().await.expect("a free port"));
    let upstream = *path.upstream.lock().expect("no panic in here");
    let cuts = path.cuts.load(Ordering::SeqCst);
    let (packets, for_server) = mpsc::unbounded_channel();
    let (to_client, for_client) = mpsc::unbounded_channel();
    tasks.spawn(deliver(for_server, Arc::clone(&back), upstream));
    tasks.spawn(deliver(for_client, Arc::clone(front), client));
    let path = Arc::clone(path);
    tasks.spawn(async move {
        let mut packet = vec![0; 65_536];
        loop {
            let Ok((length, _)) = back.recv_from(&mut packet).await else {
                continue;
            };
            if path.loses(cuts) {
                continue;
            }
            path.answers.fetch_add(1, Ordering::SeqCst);
            if to_client.send((Instant::now() + path.delay, packet[..length].to_vec())).is_err() {
                return;
            }
        }
    });
    Flow { packets, cuts }
}

async fn deliver(mut packets: mpsc::UnboundedReceiver<Delayed>, socket: Arc<Socket>, to: SocketAddr) {
    while let Some((due, packet)) = packets.recv().await {
        if due > Instant::now() {
            sleep_until(due).await;
        }
        let _ = socket.send_to(&packet, to).await;
    }
}
