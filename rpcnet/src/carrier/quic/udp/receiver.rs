//! Receives packets in the endpoint's task.

use std::{
    cell::Cell,
    io, mem,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::Arc,
    task::{Context, Poll, ready},
    time::Instant,
};

use quinn_udp::RecvMeta;
use s2n_quic_core::{
    inet::{ExplicitCongestionNotification as Ecn, datagram::Header},
    path::Tuple,
};

use super::{
    super::{
        event_loop::Receive,
        workarounds::{reserved_addresses, system_ports},
    },
    header, poll_yield,
    socket::{SLOT_BYTES, SLOTS, Socket},
    steering::Steering,
};
use crate::{
    limits::{BURST_TIME_MAX, Scheduler},
    sys,
};

pub(super) struct Receiver {
    socket: Arc<Socket>,
    /// The maximum number of packets to receive with the next system call. Each one needs a buffer slot that takes some
    /// time to prepare, even if fewer packets arrive.
    slots_max: usize,
    /// Whether the next poll yields to the runtime.
    must_yield: bool,
    /// Whether to read the next batch without checking that the socket is ready.
    is_direct: bool,
    /// Whether the last batch contained packets.
    has_received: bool,
    /// The packets that wait while the endpoint is overloaded. `None` on clients.
    backlog: Option<Scheduler<Header<Tuple>>>,
    /// `None` unless the server has several endpoints.
    steering: Option<Steering>,
    is_server: bool,
}

impl Receiver {
    pub(super) fn new(socket: Arc<Socket>) -> Self {
        Self {
            socket,
            slots_max: SLOTS_AT_REST,
            must_yield: false,
            is_direct: false,
            has_received: false,
            backlog: None,
            steering: None,
            is_server: false,
        }
    }

    /// Creates a server's receiver. The senders of packets take turns while the endpoint is overloaded, except on
    /// systems that receive one packet at a time, because an overload is detected by full batches.
    pub(super) fn of_server(socket: Arc<Socket>, steering: Steering) -> Self {
        let backlog = (SLOTS > 1).then(|| Scheduler::new(&steering.budget));
        let steering = (!steering.is_alone()).then_some(steering);
        Self { backlog, steering, is_server: true, ..Self::new(socket) }
    }

    /// Returns the index of the queue in which the packets from `addr` would wait.
    #[cfg(test)]
    pub(super) fn queue_of(&self, addr: SocketAddr) -> Option<usize> {
        self.backlog.as_ref().map(|backlog| backlog.index_of(addr.into()))
    }

    /// Calls `on_packet` for each packet of a batch from the socket or the backlog.
    fn receive(&mut self, on_packet: &mut dyn FnMut(Header<Tuple>, &mut [u8])) {
        let mut buffers = BUFFERS.take().unwrap_or_default();
        let end = (self.socket.local_addr(), self.is_server);
        let is_direct = mem::take(&mut self.is_direct);
        let (received, mut may_have_more) = self.socket.receive(&mut buffers, self.slots_max, is_direct);
        self.has_received = received > 0 || self.has_backlog();
        match &mut self.backlog {
            Some(backlog) if received == SLOTS || !backlog.is_empty() => {
                buffers.for_each(received, end, &mut |header, packet| defer(backlog, header, packet));
                for _ in 1..BATCHES_MAX {
                    if !may_have_more {
                        break;
                    }
                    let received;
                    (received, may_have_more) = self.socket.receive(&mut buffers, SLOTS, is_direct);
                    buffers.for_each(received, end, &mut |header, packet| defer(backlog, header, packet));
                }
                backlog.process(on_packet);
            }
            // A single packet needs no time limit, which saves reading the clock.
            Some(backlog) if buffers.has_several_packets(received) => {
                let until = Instant::now() + BURST_TIME_MAX;
                buffers.for_each(received, end, &mut |header, packet| match Instant::now() > until {
                    true => defer(backlog, header, packet),
                    false => on_packet(header, packet),
                });
            }
            _ => buffers.for_each(received, end, on_packet),
        }
        BUFFERS.set(Some(buffers));
        self.slots_max = if received < SLOTS_AT_REST { SLOTS_AT_REST } else { SLOTS };
        self.must_yield |= may_have_more || self.has_backlog();
    }

    fn has_backlog(&self) -> bool {
        self.backlog.as_ref().is_some_and(|backlog| !backlog.is_empty())
    }
}

impl Receive for Receiver {
    fn renew(&mut self) -> bool {
        self.is_direct = true;
        mem::take(&mut self.must_yield)
    }

    fn is_readable(&self) -> Option<bool> {
        Some(self.has_backlog() || sys::has_packets(&self.socket.system))
    }

    fn has_received(&self) -> bool {
        self.has_received
    }

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(poll_yield(&mut self.must_yield, cx));
        let has_passed = self.steering.as_ref().is_some_and(|steering| steering.poll_packets(cx.waker()));
        if has_passed || self.has_backlog() { Poll::Ready(Ok(())) } else { self.socket.poll_readable(cx) }
    }

    fn for_each(&mut self, mut on_packet: impl FnMut(Header<Tuple>, &mut [u8])) {
        let Some(steering) = self.steering.take() else { return self.receive(&mut on_packet) };
        let passed = steering.take_packets();
        let has_passed = !passed.is_empty();
        for (header, mut packet) in passed {
            match &mut self.backlog {
                // These packets take turns with the others, because a client can choose to send them this way.
                Some(backlog) => defer(backlog, header, &packet),
                None => on_packet(header, &mut packet),
            }
        }
        self.receive(&mut |header, packet| {
            if !steering.pass_on(header, packet) {
                on_packet(header, packet);
            }
        });
        self.has_received |= has_passed;
        self.steering = Some(steering);
    }
}

fn defer(backlog: &mut Scheduler<Header<Tuple>>, header: Header<Tuple>, packet: &[u8]) {
    backlog.push(SocketAddr::from(*header.path.remote_address).into(), header, packet);
}

/// Returns whether the packet's sender can receive a reply. Packets with source port 0 or a multicast or broadcast
/// destination are ignored.
fn can_be_answered(meta: &RecvMeta) -> bool {
    let is_everybodys = |ip: IpAddr| ip.is_multicast() || ip == IpAddr::V4(Ipv4Addr::BROADCAST);
    meta.addr.port() != 0 && !meta.dst_ip.is_some_and(is_everybodys)
}

/// The buffers for a batch of packets and their metadata.
pub(super) struct Buffers {
    pub(super) slots: Box<[u8]>,
    pub(super) metas: [RecvMeta; SLOTS],
}

impl Buffers {
    /// Returns whether the first `received` slots contain more than one packet.
    fn has_several_packets(&self, received: usize) -> bool {
        match &self.metas[..received] {
            [] => false,
            [only] => only.len > only.stride,
            _ => true,
        }
    }

    /// Calls `on_packet` for each packet in the first `received` slots, which came from the socket with `local_addr`.
    fn for_each(
        &mut self,
        received: usize,
        (local_addr, is_server): (SocketAddr, bool),
        on_packet: &mut dyn FnMut(Header<Tuple>, &mut [u8]),
    ) {
        for (slot, meta) in self.slots.as_chunks_mut::<SLOT_BYTES>().0.iter_mut().zip(&self.metas[..received]) {
            if !can_be_answered(meta) {
                continue;
            }
            let mut remote = meta.addr;
            let mut local = local_addr;
            // A client leaves its source address to the system, so that its connections follow it to a new one.
            if is_server {
                system_ports::hide(&mut remote, &mut local);
                reserved_addresses::hide(&mut remote);
                local.set_ip(meta.dst_ip.unwrap_or(local.ip()));
            }
            let header = header(remote, local, Ecn::new(meta.ecn.map_or(0, |codepoint| codepoint as u8)));
            // All packets have the same size, except for the last one. The minimum of 1 is for empty packets, since
            // `chunks_mut` panics if the size is zero.
            for packet in slot[..meta.len].chunks_mut(meta.stride.max(1)) {
                on_packet(header, packet);
            }
        }
    }
}

impl Default for Buffers {
    fn default() -> Self {
        Self { slots: vec![0; SLOTS * SLOT_BYTES].into(), metas: [RecvMeta::default(); SLOTS] }
    }
}

thread_local! {
    /// The receive buffers, which all endpoints of a thread share, because packets are processed before the task
    /// returns. The system allocates memory only for the pages that packets have used.
    static BUFFERS: Cell<Option<Box<Buffers>>> = const { Cell::new(None) };
}

/// The value of `slots_max` when few packets arrive. It is enough for sequential calls.
const SLOTS_AT_REST: usize = if SLOTS < 4 { SLOTS } else { 4 };

/// The maximum number of batches that an overloaded endpoint receives before it processes packets. Usually fewer are
/// waiting.
const BATCHES_MAX: usize = 32;
