//! A relay with a bandwidth, a delay and faults, because turmoil simulates no bandwidth.

use std::{
    collections::{HashMap, hash_map::Entry},
    f64::consts::TAU,
    io,
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, sleep_until},
};
use turmoil::net::UdpSocket;

#[derive(Clone, Copy, Debug)]
pub(super) struct Speed {
    pub(super) bits_per_second: u64,
    pub(super) round_trip: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FaultKind {
    /// Packets wait.
    Pause,
    /// Packets are lost.
    Outage,
    /// Packets are lost, and the worker is a new process afterwards.
    Crash,
}

/// The current fault of a link.
pub(super) type Condition = watch::Sender<Option<FaultKind>>;

/// Forwards the datagrams that arrive at `port` to `upstream`, with a socket for each sender, like a NAT.
pub(super) async fn relay(port: u16, upstream: SocketAddr, speed: Speed, condition: Condition) -> io::Result<()> {
    let front = Arc::new(UdpSocket::bind((Ipv4Addr::UNSPECIFIED, port)).await?);
    let forward = Direction::new(speed, condition.clone());
    let back = Arc::new(Direction::new(speed, condition));
    let mut flows = HashMap::new();
    let mut buffer = [0; DATAGRAM_BYTES_MAX];
    loop {
        let (length, sender) = front.recv_from(&mut buffer).await?;
        let socket = match flows.entry(sender) {
            Entry::Occupied(flow) => flow.into_mut(),
            Entry::Vacant(flow) => {
                let socket = flow.insert(Arc::new(UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).await?));
                tokio::spawn(relay_back(Arc::clone(socket), Arc::clone(&back), Arc::clone(&front), sender));
                socket
            }
        };
        forward.send(&buffer[..length], socket, upstream);
    }
}

async fn relay_back(from: Arc<UdpSocket>, direction: Arc<Direction>, front: Arc<UdpSocket>, to: SocketAddr) {
    let mut buffer = vec![0; DATAGRAM_BYTES_MAX];
    while let Ok((length, _)) = from.recv_from(&mut buffer).await {
        direction.send(&buffer[..length], &front, to);
    }
}

struct Direction {
    speed: Speed,
    condition: Condition,
    /// When the link has sent all its queued datagrams.
    free_at: Mutex<Instant>,
    in_transit: mpsc::UnboundedSender<Datagram>,
}

struct Datagram {
    bytes: Vec<u8>,
    from: Arc<UdpSocket>,
    to: SocketAddr,
    arrives_at: Instant,
}

impl Direction {
    fn new(speed: Speed, condition: Condition) -> Self {
        let (in_transit, mut datagrams) = mpsc::unbounded_channel::<Datagram>();
        let mut fault = condition.subscribe();
        tokio::spawn(async move {
            while let Some(datagram) = datagrams.recv().await {
                sleep_until(datagram.arrives_at).await;
                let _ = fault.wait_for(|fault| *fault != Some(FaultKind::Pause)).await;
                let _ = datagram.from.send_to(&datagram.bytes, datagram.to).await;
            }
        });
        let free_at = Mutex::new(Instant::now());
        Self { speed, condition, free_at, in_transit }
    }

    fn send(&self, bytes: &[u8], from: &Arc<UdpSocket>, to: SocketAddr) {
        let now = Instant::now();
        let mut free_at = self.free_at.lock();
        let is_lost = matches!(*self.condition.borrow(), Some(FaultKind::Outage | FaultKind::Crash));
        if is_lost || *free_at > now + self.time_for(QUEUE_BYTES).max(QUEUE_TIME) {
            return;
        }
        *free_at = now.max(*free_at) + self.time_for(bytes.len() + HEADER_BYTES);
        let arrives_at = *free_at + self.speed.round_trip / 2;
        let _ = self.in_transit.send(Datagram { bytes: bytes.to_vec(), from: Arc::clone(from), to, arrives_at });
    }

    fn time_for(&self, bytes: usize) -> Duration {
        Duration::from_secs(8 * bytes as u64) / self.speed.bits_per_second as u32
    }
}

/// Returns a share between 0 and 1 that rises and falls irregularly, as the delay behind somebody else's queue does.
pub(super) fn wandering(time: Duration) -> f64 {
    let wave = |period: f64| (1.0 - (TAU * time.as_secs_f64() / period).cos()) / 2.0;
    let [slow, fast] = WAVE_SECONDS.map(wave);
    (3.0 * slow + fast) / 4.0
}

/// The periods of the two waves of [`wandering`].
const WAVE_SECONDS: [f64; 2] = [4.3, 1.1];

const DATAGRAM_BYTES_MAX: usize = 1500;
/// The size of the IP and UDP headers.
const HEADER_BYTES: usize = 28;
/// A link queues this many bytes, or the bytes of [`QUEUE_TIME`] if these are more.
const QUEUE_BYTES: usize = 10 * DATAGRAM_BYTES_MAX;
const QUEUE_TIME: Duration = Duration::from_millis(200);
