//! QUIC over a UDP socket of the operating system.
//!
//! Replaces s2n-quic's provider `io::tokio` (s2n-quic-platform 0.91), which uses three tasks and two ring buffers for
//! each endpoint. Here, the endpoint's task reads and writes the socket itself. A small call takes three system calls
//! on each side instead of five, and no wakeups between tasks. An idle connection needs no buffers.

mod backlog;
mod batch;
mod error_queue;
#[cfg(any(target_os = "linux", target_os = "android"))]
mod handover;
mod packet_sink;
mod receiver;
mod refusals;
mod sender;
mod socket;
mod steering;
pub(super) mod system_ports;
#[cfg(test)]
mod tests;
mod yield_budget;

use std::{
    io,
    net::{SocketAddr, UdpSocket},
    sync::{Arc, OnceLock, Weak},
    time::Duration,
};

use s2n_quic::{
    connection::Handle,
    provider::{io as quic_io, mtu},
};
use s2n_quic_core::{endpoint::Endpoint, inet::SocketAddress, path::Tuple};
use socket2::SockRef;
use tokio::task::{AbortHandle, unconstrained};

use super::event_loop::{EventLoop, OpenConnections, Receive, Transmit, Watched};
#[cfg(any(target_os = "linux", target_os = "android"))]
use handover::SharedReceiver;
use packet_sink::SocketSink;
use receiver::Receiver;
use sender::Sender;
use socket::Socket;

#[cfg(any(target_os = "linux", target_os = "android"))]
pub(crate) use handover::{HandoverSettings, ReadControl, Route, open_relay};
pub(crate) use refusals::Refusals;
pub(crate) use steering::Steering;

/// Runs an endpoint as a task of the current runtime.
pub(super) struct Provider {
    socket: Arc<Socket>,
    /// The maximum packet size in bytes, including the headers of IP and UDP.
    max_mtu: u16,
    connections: OpenConnections,
    /// The endpoint's task, once it has started.
    task: Arc<OnceLock<AbortHandle>>,
    busy_polling: Duration,
    steering: Option<Steering>,
    #[cfg(any(target_os = "linux", target_os = "android"))]
    handover: Option<HandoverSettings>,
}

impl Provider {
    /// Registers the socket with the current runtime.
    pub(super) fn new(socket: UdpSocket, max_mtu: u16) -> io::Result<Self> {
        Ok(Self {
            socket: Arc::new(Socket::new(socket)?),
            max_mtu,
            connections: OpenConnections::default(),
            task: Arc::default(),
            busy_polling: Duration::ZERO,
            steering: None,
            #[cfg(any(target_os = "linux", target_os = "android"))]
            handover: None,
        })
    }

    /// Makes the endpoint wait for replies without sleeping, for up to `duration` at a time.
    pub(super) fn with_busy_polling(mut self, duration: Duration) -> Self {
        self.busy_polling = duration;
        self
    }

    /// Makes the endpoint one of several of a server.
    pub(super) fn with_steering(mut self, steering: Steering) -> Self {
        self.steering = Some(steering);
        self
    }

    /// Allows the port to be handed over to another process.
    #[cfg(any(target_os = "linux", target_os = "android"))]
    pub(super) fn with_handover(mut self, participation: HandoverSettings) -> Self {
        self.handover = Some(participation);
        self
    }

    /// Returns the size of the socket's receive buffer as the system reports it.
    pub(super) fn receive_buffer_bytes(&self) -> io::Result<usize> {
        SockRef::from(self.socket.system()).recv_buffer_size()
    }

    pub(super) fn socket(&self) -> SocketHandle {
        SocketHandle {
            socket: Arc::downgrade(&self.socket),
            connections: self.connections.clone(),
            task: Arc::clone(&self.task),
        }
    }
}

/// A weak reference to the socket of an endpoint.
#[derive(Clone, Debug)]
pub(crate) struct SocketHandle {
    socket: Weak<Socket>,
    connections: OpenConnections,
    /// The endpoint's task, once it has started.
    task: Arc<OnceLock<AbortHandle>>,
}

impl SocketHandle {
    /// Ends the endpoint's task, which closes the socket.
    pub(super) fn end(&self) {
        if let Some(task) = self.task.get() {
            task.abort();
        }
    }

    pub(super) fn is_open(&self) -> bool {
        self.socket.strong_count() > 0
    }

    /// Returns a handle for receiving the errors that the system reports for packets to `peer` from now on.
    pub(super) fn refusals(&self, peer: SocketAddr) -> Refusals {
        self.socket.upgrade().map(|socket| Refusals::about(peer, &socket)).unwrap_or_default()
    }

    /// Makes packets to link-local addresses leave through the interface that `peer` names.
    pub(super) fn use_interface_of(&self, peer: SocketAddr) {
        if let Some(socket) = self.socket.upgrade() {
            socket.use_interface_of(peer);
        }
    }

    pub(super) fn close_with_runtime(&self, connection: Handle) -> Arc<Handle> {
        self.connections.add(connection)
    }
}

impl quic_io::Provider for Provider {
    type PathHandle = Tuple;
    type Error = io::Error;

    fn start<E: Endpoint<PathHandle = Tuple>>(self, mut endpoint: E) -> io::Result<SocketAddress> {
        let Self { socket, max_mtu, connections, busy_polling, task, steering, .. } = self;
        let local_addr = socket.local_addr();
        // The MTU of a path can only be discovered with unfragmented packets (RFC 9000, section 14).
        let max_mtu = if socket.may_fragment() { MTU_MIN } else { max_mtu };
        endpoint.set_mtu_config(mtu_config(max_mtu)?);
        let sender = Sender::new(SocketSink::new(Arc::clone(socket.raw())), max_mtu);
        #[cfg(any(target_os = "linux", target_os = "android"))]
        if let Some(participation) = self.handover {
            let receiver = SharedReceiver::new(socket, participation, steering);
            run(EventLoop::new(endpoint, receiver, sender).closing(connections).with_busy_polling(busy_polling));
            return Ok(SocketAddress::from(local_addr));
        }
        let receiver = if E::ENDPOINT_TYPE.is_server() {
            Receiver::new(socket).with_turns().with_steering(steering)
        } else {
            Receiver::new(socket)
        };
        let event_loop = EventLoop::new(endpoint, receiver, sender);
        // The task is set only here.
        let _ = task.set(run(event_loop.closing(connections).with_busy_polling(busy_polling)));
        Ok(SocketAddress::from(local_addr))
    }
}

/// Starts the task of an endpoint. It is not subject to tokio's cooperative budget, because the event loop limits its
/// own work per poll.
fn run<E, R, T>(event_loop: EventLoop<E, R, T>) -> AbortHandle
where
    E: Endpoint,
    R: Receive<E> + Send + 'static,
    T: Transmit<E> + Send + 'static,
{
    if E::ENDPOINT_TYPE.is_server() {
        tokio::spawn(unconstrained(Watched::new(event_loop))).abort_handle()
    } else {
        tokio::spawn(unconstrained(event_loop)).abort_handle()
    }
}

pub(super) fn mtu_config(max_mtu: u16) -> io::Result<mtu::Config> {
    let config = mtu::Config::builder().with_max_mtu(max_mtu).and_then(mtu::Builder::build);
    config.map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error.to_string()))
}

/// The minimum MTU for QUIC (RFC 9000, section 14): 1,200 bytes, plus 28 bytes of IP and UDP headers. s2n-quic starts
/// with this MTU.
const MTU_MIN: u16 = 1228;
