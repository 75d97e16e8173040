//! An endpoint whose port can be handed over to another process while its connections stay open.
//!
//! The processes share the port's sockets. Only the latest process reads the port, which means that it receives the
//! packets that arrive there. If a packet belongs to a connection of another process, the latest process relays it to
//! that process ([`relay`]). All processes send packets directly.

mod relay;
#[cfg(test)]
mod tests;

use std::{
    io,
    os::fd::OwnedFd,
    sync::Arc,
    task::{Context, Poll},
};

use s2n_quic_core::{inet::datagram::Header, path::Tuple};
use tokio::sync::{mpsc, oneshot};

use super::{
    super::event_loop::Receive,
    receiver::Receiver,
    socket::{RawSocket, Socket},
    steering::Steering,
};
use crate::carrier::quic::connection_id::Tag;
use relay::RelayReceiver;

pub(crate) use relay::{RelayRoute, open_relay};

/// The hand-over settings of an endpoint.
pub(crate) struct HandoverSettings {
    /// The relays to the endpoints of other processes, which still have connections on the port.
    routes: Vec<RelayRoute>,
    /// Whether another process still reads the port. If so, the endpoint waits for [`ReadControl::read_port`].
    is_waiting: bool,
    commands: mpsc::UnboundedReceiver<Command>,
}

impl HandoverSettings {
    pub(crate) fn new(routes: Vec<RelayRoute>, is_waiting: bool) -> (Self, ReadControl) {
        let (control, commands) = mpsc::unbounded_channel();
        (Self { routes, is_waiting, commands }, ReadControl(control))
    }
}

/// Controls where an endpoint reads packets from. Commands to an endpoint that has ended are dropped.
pub(crate) struct ReadControl(mpsc::UnboundedSender<Command>);

enum Command {
    ReadPort,
    ReadRelay {
        relay: OwnedFd,
        /// Notified when the endpoint no longer reads the port.
        done: oneshot::Sender<()>,
        /// Dropped when the endpoint resumes reading the port, which notifies the receiving end.
        relieved: oneshot::Sender<()>,
    },
}

impl ReadControl {
    /// Makes a waiting endpoint start reading the port.
    pub(crate) fn read_port(&self) {
        let _ = self.0.send(Command::ReadPort);
    }

    /// Makes the endpoint read `relay` instead of the port, until all copies of the relay's sending end are closed.
    /// Returns when the endpoint has stopped reading the port. The returned channel closes when the endpoint resumes
    /// reading the port.
    ///
    /// # Errors
    ///
    /// If the relay cannot be used, the endpoint continues to read the port.
    pub(crate) async fn read_relay(&self, relay: OwnedFd) -> io::Result<oneshot::Receiver<()>> {
        let (done, is_done) = oneshot::channel();
        let (relieved, resumed) = oneshot::channel();
        let _ = self.0.send(Command::ReadRelay { relay, done, relieved });
        is_done.await.map_err(|_| io::Error::other("the endpoint cannot stop reading the port"))?;
        Ok(resumed)
    }
}

/// Receives packets for an endpoint that supports hand-overs.
pub(super) struct SharedReceiver {
    commands: mpsc::UnboundedReceiver<Command>,
    socket: Arc<RawSocket>,
    steering: Steering,
    source: Source,
    routes: Vec<RelayRoute>,
    /// The number of batches received since the relays were last checked.
    batches: u32,
}

enum Source {
    /// Another process reads the port.
    Waiting(Receiver),
    Port(Receiver),
    Relay {
        relay: RelayReceiver,
        /// Dropped together with the relay, to notify the server that the endpoint resumes reading the port.
        _relieved: oneshot::Sender<()>,
    },
    /// The processes that took over the port have ended, so this process must read it again.
    Resuming,
}

impl SharedReceiver {
    pub(super) fn new(socket: Arc<Socket>, participation: HandoverSettings, steering: Steering) -> Self {
        let HandoverSettings { routes, is_waiting, commands } = participation;
        let raw = Arc::clone(socket.raw());
        let receiver = Receiver::of_server(socket, steering.clone());
        let source = if is_waiting { Source::Waiting(receiver) } else { Source::Port(receiver) };
        Self { commands, socket: raw, steering, source, routes, batches: 0 }
    }

    fn execute(&mut self, command: Command) {
        match (command, std::mem::replace(&mut self.source, Source::Resuming)) {
            (Command::ReadPort, Source::Waiting(receiver)) => self.source = Source::Port(receiver),
            (Command::ReadRelay { relay, done, relieved }, source) => match RelayReceiver::new(relay) {
                Ok(relay) => {
                    // Unread packets stay in the socket for the next process. If this endpoint is overloaded, packets
                    // in its backlog are lost, as in any network. The registration is dropped, so that packets for the
                    // next process do not wake this one.
                    drop(source);
                    self.source = Source::Relay { relay, _relieved: relieved };
                    let _ = done.send(());
                }
                Err(_) => self.source = source,
            },
            (_, source) => self.source = source,
        }
    }
}

impl Receive for SharedReceiver {
    fn renew(&mut self) -> bool {
        match &mut self.source {
            Source::Port(receiver) => receiver.renew(),
            Source::Relay { relay, .. } => relay.renew(),
            Source::Waiting(_) | Source::Resuming => false,
        }
    }

    fn is_readable(&self) -> Option<bool> {
        if let Source::Port(receiver) = &self.source { receiver.is_readable() } else { None }
    }

    fn has_received(&self) -> bool {
        if let Source::Port(receiver) = &self.source { receiver.has_received() } else { true }
    }

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while let Poll::Ready(Some(command)) = self.commands.poll_recv(cx) {
            self.execute(command);
        }
        if let Source::Resuming = self.source {
            let socket = Arc::new(Socket::register(Arc::clone(&self.socket))?);
            self.source = Source::Port(Receiver::of_server(socket, self.steering.clone()));
        }
        match &mut self.source {
            Source::Port(receiver) => receiver.poll_ready(cx),
            Source::Relay { relay, .. } => relay.poll_ready(cx),
            Source::Waiting(_) | Source::Resuming => Poll::Pending,
        }
    }

    fn for_each(&mut self, mut on_packet: impl FnMut(Header<Tuple>, &mut [u8])) {
        match &mut self.source {
            Source::Port(receiver) if self.routes.is_empty() => receiver.for_each(on_packet),
            Source::Port(receiver) => {
                let routes = &self.routes;
                receiver.for_each(|header, packet| {
                    let tag = Tag::of_destination(packet);
                    match routes.iter().find(|route| Some(route.tag) == tag) {
                        Some(route) => route.send(&header, packet),
                        None => on_packet(header, packet),
                    }
                });
                self.batches = (self.batches + 1) % BATCHES_BETWEEN_CHECKS;
                if self.batches == 0 {
                    // Removes relays whose endpoints have ended.
                    self.routes.retain(RelayRoute::is_open);
                }
            }
            Source::Relay { relay, .. } => {
                if !relay.for_each(on_packet) {
                    self.source = Source::Resuming;
                }
            }
            Source::Waiting(_) | Source::Resuming => {}
        }
    }
}

/// The number of batches between two checks of the relays. Each check takes a system call per relay.
const BATCHES_BETWEEN_CHECKS: u32 = 1024;
