//! A UDP socket that sends and receives in batches, registered with tokio.

use std::{
    io::{self, IoSliceMut},
    net::{SocketAddr, UdpSocket},
    ops::Deref,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    task::{Context, Poll},
};

use quinn_udp::{BATCH_SIZE, Transmit, UdpSocketState};

use super::{
    super::workarounds::{reserved_addresses, system_ports},
    batch::Batch,
    receiver::Buffers,
    refusals::Peers,
    sender::may_be_its_size,
};
use crate::sys::{self, RECEIVES_BATCHES, Readiness, SENDS_BATCHES, SENDS_ECN};

/// A socket that is registered with tokio.
pub(super) struct Socket {
    pub(super) readiness: Readiness,
    socket: Arc<RawSocket>,
    /// The number of consecutive failures to receive.
    failures: AtomicU32,
}

/// A socket without its registration with tokio. It can send packets while another process receives the port's packets.
pub(super) struct RawSocket {
    pub(super) system: Arc<UdpSocket>,
    /// The socket features that the system supports.
    pub(super) state: UdpSocketState,
    local_addr: SocketAddr,
    /// The peers whose connections are notified of send errors.
    pub(super) peers: Peers,
    /// The index of the interface of the latest peer with a link-local address, or 0. s2n-quic's addresses have no
    /// zone, so a socket reaches such peers on one interface only.
    interface: AtomicU32,
}

impl Socket {
    pub(super) fn new(socket: UdpSocket) -> io::Result<Self> {
        let local_addr = socket.local_addr()?;
        let state = UdpSocketState::new((&socket).into())?;
        sys::disable_receive_times(&socket);
        Self::register(Arc::new(RawSocket {
            system: Arc::new(socket),
            state,
            local_addr,
            peers: Peers::default(),
            interface: AtomicU32::new(0),
        }))
    }

    /// Registers the socket with tokio until the returned value is dropped.
    pub(super) fn register(socket: Arc<RawSocket>) -> io::Result<Self> {
        Ok(Self { readiness: Readiness::for_reading(&socket.system)?, socket, failures: AtomicU32::new(0) })
    }

    pub(super) fn raw(&self) -> &Arc<RawSocket> {
        &self.socket
    }

    pub(super) fn poll_readable(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // `receive` clears the readiness.
        self.readiness.poll_readable(cx)
    }

    /// Receives up to `slots_max` packets into `buffers`. Returns their number, and whether there may be
    /// more.
    ///
    /// A call of `recvmmsg` that fills only some of its slots has emptied the socket, or was interrupted by a new error
    /// (it returns early for no other reason). So the readiness can be cleared without another call. No packet is
    /// missed, because `try_read` clears only the readiness from events before the `recvmmsg` call. Later packets and
    /// errors cause a new event, since epoll is edge-triggered.
    ///
    /// With `is_direct`, the socket is read regardless of its readiness, which stays unchanged. The watchdog uses this
    /// while the runtime's thread is blocked.
    pub(super) fn receive(&self, buffers: &mut Buffers, slots_max: usize, is_direct: bool) -> (usize, bool) {
        let mut slots = buffers.slots.as_chunks_mut::<SLOT_BYTES>().0.iter_mut().map(|slot| slot.as_mut_slice());
        let metas = &mut buffers.metas;
        let mut buffers: [_; SLOTS] = std::array::from_fn(|_| IoSliceMut::new(slots.next().unwrap_or_default()));
        let mut received = 0;
        let mut read = || {
            match self.state.recv((&*self.system).into(), &mut buffers[..slots_max], metas) {
                Ok(packets) => received = packets,
                // Another attempt would fail as well, so wait for the next event.
                Err(_) if self.failures.fetch_add(1, Ordering::Relaxed) >= FAILURES_IN_A_ROW_MAX => {
                    return Err(io::ErrorKind::WouldBlock.into());
                }
                Err(error) => return Err(error),
            }
            self.failures.store(0, Ordering::Relaxed);
            if RECEIVES_BATCHES && received < slots_max { Err(io::ErrorKind::WouldBlock.into()) } else { Ok(()) }
        };
        let result = if is_direct { read() } else { self.readiness.try_read(read) };
        metas[..received].iter().for_each(|meta| self.use_interface_of(meta.addr));
        // Errors other than `WouldBlock` usually concern a single packet, so there may be more packets to receive.
        (received, !matches!(result, Err(error) if error.kind() == io::ErrorKind::WouldBlock))
    }
}

impl Deref for Socket {
    type Target = RawSocket;

    fn deref(&self) -> &RawSocket {
        &self.socket
    }
}

impl RawSocket {
    /// Makes packets to link-local addresses leave through the interface that `peer` names, if it names one.
    #[inline]
    pub(super) fn use_interface_of(&self, peer: SocketAddr) {
        if let SocketAddr::V6(peer) = peer
            && peer.scope_id() != 0
        {
            self.interface.store(peer.scope_id(), Ordering::Relaxed);
        }
    }

    pub(super) fn local_addr(&self) -> SocketAddr {
        self.local_addr
    }

    /// Returns how many packets one system call can send.
    pub(super) fn segments_max(&self) -> usize {
        if SENDS_BATCHES { self.state.max_gso_segments() } else { 1 }
    }

    /// Sends `batch`, whose packets are in `bytes`.
    ///
    /// # Errors
    ///
    /// Returns `WouldBlock` if the send buffer is full. In that case, nothing was sent. After other errors, for example
    /// if the host is unreachable or a packet is too large, the packets are lost. Only connections that are being
    /// established are notified, through [`Refusals`](super::Refusals). Established connections wait until the route is
    /// available again.
    pub(super) fn send(&self, batch: &Batch, bytes: &[u8]) -> io::Result<()> {
        let local = SocketAddr::from(*batch.path.local_address);
        let local_ip = local.ip();
        let remote = reserved_addresses::reveal((*batch.path.remote_address).into());
        let mut destination = system_ports::reveal(remote, local);
        if let SocketAddr::V6(destination) = &mut destination
            && destination.ip().is_unicast_link_local()
        {
            destination.set_scope_id(self.interface.load(Ordering::Relaxed));
        }
        // A server that listens on all addresses must reply from the address to which the client sent its packet. Other
        // sockets must not name their address: macOS would bind them to all addresses from then on.
        let names_source = self.local_addr.ip().is_unspecified() && !local_ip.is_unspecified();
        let transmit = Transmit {
            destination,
            // On short paths, s2n-quic marks most packets after a pause as congested, to test the peer, which then
            // acknowledges at once. That costs paced calls 7%, but shortens the probe before a failover by 25 ms.
            ecn: quinn_udp::EcnCodepoint::from_bits(batch.ecn as u8).filter(|_| SENDS_ECN),
            contents: bytes,
            segment_size: (batch.segments > 1).then_some(batch.segment_bytes),
            src_ip: names_source.then_some(local_ip),
        };
        let sent = send_past_earlier_errors(|| {
            let sent = transmit.src_ip.and_then(|source| sys::send_from(source, &self.system, destination, bytes));
            sent.unwrap_or_else(|| self.state.try_send((&*self.system).into(), &transmit))
        });
        // Some errors are not reported to the peer's connections: the system may have rejected a batch only because it
        // does not support batches, and the sender then tries single packets. A refusal may concern another peer.
        if let Err(error) = &sent
            && (batch.segments == 1 || !may_be_its_size(error))
            && ![io::ErrorKind::WouldBlock, io::ErrorKind::ConnectionRefused].contains(&error.kind())
        {
            self.peers.report(transmit.destination, error);
        }
        sent
    }
}

/// Repeats `send` while its error may be that of an earlier packet, which the system reports to the next call. In that
/// case, nothing was sent.
#[inline]
pub(super) fn send_past_earlier_errors(mut send: impl FnMut() -> io::Result<()>) -> io::Result<()> {
    for _ in 0..ERRORS_BEFORE_MAX {
        match send() {
            Err(error) if BY_ICMP.contains(&error.kind()) || sys::is_other_icmp_error(&error) => {}
            sent => return sent,
        }
    }
    send()
}

/// The number of consecutive failures after which the receiver waits for the next event instead of trying again. An
/// error of a single packet is reported only once, but an error of the socket persists.
const FAILURES_IN_A_ROW_MAX: u32 = 64;

/// The errors by which the operating system reports ICMP messages about undelivered packets.
const BY_ICMP: [io::ErrorKind; 3] =
    [io::ErrorKind::ConnectionRefused, io::ErrorKind::HostUnreachable, io::ErrorKind::NetworkUnreachable];

/// The maximum number of times that a packet is sent again because the system reported the error of an earlier packet
/// instead of sending this one. An off-path attacker who forges more errors than this can block the path while the
/// attack lasts.
const ERRORS_BEFORE_MAX: usize = 2;

/// The maximum number of packets that one system call receives.
pub(super) const SLOTS: usize = if BATCH_SIZE < 16 { BATCH_SIZE } else { 16 };

/// The size of a receive buffer in bytes: that of the largest UDP packet, because the system may combine consecutive
/// packets of a peer into one.
pub(super) const SLOT_BYTES: usize = u16::MAX as usize;
