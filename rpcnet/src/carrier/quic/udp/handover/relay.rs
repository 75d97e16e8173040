//! Relays packets from the process that receives them to the endpoint of another process.

use std::{
    io::{self, IoSlice},
    mem,
    net::{IpAddr, Ipv6Addr, SocketAddr},
    os::{fd::OwnedFd, unix::net::UnixDatagram as StdUnixDatagram},
    sync::Arc,
    task::{Context, Poll, ready},
};

use rustix::{
    io::Errno,
    net::{
        AddressFamily, RecvFlags, SendAncillaryBuffer, SendFlags, SocketFlags, SocketType, recv, sendmsg, socketpair,
    },
};
use s2n_quic_core::{
    inet::{ExplicitCongestionNotification as Ecn, datagram::Header},
    path::Tuple,
};
use socket2::SockRef;
use tokio::net::UnixDatagram;

use super::super::{
    header, poll_yield,
    socket::{SLOT_BYTES, SLOTS},
};
use crate::carrier::quic::workarounds::reserved_addresses;
use crate::carrier::quic::{connection_id::Tag, settings::RECEIVE_BUFFER_BYTES};

/// A relay for packets whose connection ids start with `tag`.
#[derive(Clone)]
pub(crate) struct RelayRoute {
    pub(crate) tag: Tag,
    pub(crate) relay: Arc<OwnedFd>,
}

impl RelayRoute {
    pub(crate) fn new(tag: Tag, relay: OwnedFd) -> Self {
        Self { tag, relay: Arc::new(relay) }
    }

    /// Returns whether the endpoint still reads from the relay.
    pub(crate) fn is_open(&self) -> bool {
        // No data is sent in this direction, so the socket is either empty or closed.
        matches!(recv(&self.relay, &mut [0; 1], RecvFlags::PEEK | RecvFlags::DONTWAIT), Err(Errno::AGAIN))
    }

    /// Sends a packet to the endpoint. If the endpoint does not read fast enough, packets are lost, as in any network.
    pub(super) fn send(&self, header: &Header<Tuple>, packet: &[u8]) {
        let head = encode(header);
        let parts = [IoSlice::new(&head), IoSlice::new(packet)];
        let flags = SendFlags::DONTWAIT | SendFlags::NOSIGNAL;
        let _ = sendmsg(&self.relay, &parts, &mut SendAncillaryBuffer::default(), flags);
    }
}

/// Opens a relay. Returns the sending and the receiving end.
///
/// The receiving end closes when all copies of the sending end are closed, in all processes.
pub(crate) fn open_relay() -> io::Result<(OwnedFd, OwnedFd)> {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let (send, receive) = socketpair(AddressFamily::UNIX, SocketType::SEQPACKET, flags, None)?;
    // The buffer limits the packets in transit. The system may grant a smaller buffer.
    let _ = SockRef::from(&send).set_send_buffer_size(RECEIVE_BUFFER_BYTES);
    Ok((send, receive))
}

/// Receives packets that another process has read from the port and relayed.
pub(super) struct RelayReceiver {
    socket: UnixDatagram,
    buffer: Box<[u8]>,
    /// Whether the next poll yields to the runtime.
    must_yield: bool,
    /// Whether to read the next batch without checking that the socket is ready.
    is_direct: bool,
}

impl RelayReceiver {
    /// Registers the socket with the current runtime.
    pub(super) fn new(relay: OwnedFd) -> io::Result<Self> {
        let socket = UnixDatagram::from_std(StdUnixDatagram::from(relay))?;
        Ok(Self { socket, buffer: vec![0; HEAD_BYTES + SLOT_BYTES].into(), must_yield: false, is_direct: false })
    }

    pub(super) fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(poll_yield(&mut self.must_yield, cx));
        self.socket.poll_recv_ready(cx)
    }

    /// Calls `on_packet` for each packet of a batch. Returns `false` if no process is left that could send more.
    pub(super) fn for_each(&mut self, mut on_packet: impl FnMut(Header<Tuple>, &mut [u8])) -> bool {
        let is_direct = mem::take(&mut self.is_direct);
        for _ in 0..SLOTS {
            let received = match is_direct {
                true => recv(&self.socket, &mut *self.buffer, RecvFlags::DONTWAIT)
                    .map(|(length, _)| length)
                    .map_err(Into::into),
                false => self.socket.try_recv(&mut self.buffer),
            };
            match received {
                Ok(0) => return false,
                Ok(length) => {
                    if let Some((head, packet)) = self.buffer[..length].split_first_chunk_mut() {
                        on_packet(decode(head), packet);
                    }
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return true,
                Err(_) => return false,
            }
        }
        self.must_yield = true;
        true
    }

    /// See [`Receive::renew`](super::Receive::renew).
    pub(super) fn renew(&mut self) -> bool {
        self.is_direct = true;
        mem::take(&mut self.must_yield)
    }
}

/// Encodes the ECN bits, the client's address and the server's address.
fn encode(header: &Header<Tuple>) -> [u8; HEAD_BYTES] {
    let mut head = [0; HEAD_BYTES];
    head[0] = header.ecn as u8;
    let addrs = [
        reserved_addresses::reveal((*header.path.remote_address).into()),
        SocketAddr::from(*header.path.local_address),
    ];
    for (bytes, addr) in head[1..].as_chunks_mut::<ADDR_BYTES>().0.iter_mut().zip(addrs) {
        let ip = match addr.ip() {
            IpAddr::V4(ip) => ip.to_ipv6_mapped(),
            IpAddr::V6(ip) => ip,
        };
        bytes[0] = addr.is_ipv4().into();
        bytes[1..17].copy_from_slice(&ip.octets());
        bytes[17..].copy_from_slice(&addr.port().to_be_bytes());
    }
    head
}

fn decode(head: &[u8; HEAD_BYTES]) -> Header<Tuple> {
    let addr = |at: usize| {
        let bytes: [u8; ADDR_BYTES] = std::array::from_fn(|index| head[at + index]);
        let [is_ipv4, ip @ .., high, low] = bytes;
        let ip = match Ipv6Addr::from(ip) {
            ip if is_ipv4 == 1 => ip.to_canonical(),
            ip => ip.into(),
        };
        SocketAddr::new(ip, u16::from_be_bytes([high, low]))
    };
    let mut remote = addr(1);
    reserved_addresses::hide(&mut remote);
    header(remote, addr(1 + ADDR_BYTES), Ecn::new(head[0]))
}

/// The size of an encoded address: an IPv4 flag, the IP address in IPv6 format, and the port.
const ADDR_BYTES: usize = 1 + 16 + 2;

const HEAD_BYTES: usize = 1 + 2 * ADDR_BYTES;
