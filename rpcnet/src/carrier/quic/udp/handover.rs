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
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll},
};

use futures::task::AtomicWaker;
use parking_lot::Mutex;
use s2n_quic_core::{inet::datagram::Header, path::Tuple};
use tokio::sync::oneshot;

use super::{
    super::event_loop::Receive,
    receiver::Receiver,
    socket::{RawSocket, Socket},
    steering::Steering,
};
use crate::carrier::quic::connection_id::Tag;
use relay::RelayReceiver;

pub(crate) use relay::{Route, open_relay};

/// The hand-over settings of an endpoint.
pub(crate) struct HandoverSettings {
    /// The relays to the endpoints of other processes, which still have connections on the port.
    pub(crate) routes: Vec<Route>,
    /// Whether another process still reads the port. If so, the endpoint waits for [`ReadControl::read_port`].
    pub(crate) is_waiting: bool,
    pub(crate) control: ReadControl,
}

/// Controls where an endpoint reads packets from.
#[derive(Clone, Default)]
pub(crate) struct ReadControl(Arc<CommandSlot>);

/// The latest command. While there is no command, the endpoint only checks the flag `is_given`.
#[derive(Default)]
struct CommandSlot {
    is_given: AtomicBool,
    command: Mutex<Option<Command>>,
    endpoint: AtomicWaker,
}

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
        self.give(Command::ReadPort);
    }

    /// Makes the endpoint read `relay` instead of the port, until all copies of the relay's sending end are closed.
    /// Returns when the endpoint has stopped reading the port. The returned channel closes when the endpoint resumes
    /// reading the port.
    ///
    /// # Errors
    ///
    /// If the relay cannot be used, the endpoint continues to read the port.
    pub(crate) async fn read_relay(&self, relay: OwnedFd) -> io::Result<oneshot::Receiver<()>> {
        let ((done, is_done), (relieved, resumed)) = (oneshot::channel(), oneshot::channel());
        self.give(Command::ReadRelay { relay, done, relieved });
        is_done.await.map_err(|_| io::Error::other("the endpoint cannot stop reading the port"))?;
        Ok(resumed)
    }

    fn give(&self, command: Command) {
        *self.0.command.lock() = Some(command);
        self.0.is_given.store(true, Ordering::Release);
        self.0.endpoint.wake();
    }
}

/// Receives packets for an endpoint that supports hand-overs.
pub(super) struct SharedReceiver {
    commands: Arc<CommandSlot>,
    has_waker: bool,
    socket: Arc<RawSocket>,
    steering: Steering,
    source: Source,
    routes: Vec<Route>,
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
        let HandoverSettings { routes, is_waiting, control } = participation;
        let raw = Arc::clone(socket.raw());
        let receiver = Receiver::of_server(socket, steering.clone());
        let source = if is_waiting { Source::Waiting(receiver) } else { Source::Port(receiver) };
        Self { commands: control.0, has_waker: false, socket: raw, steering, source, routes, batches: 0 }
    }

    fn execute_command(&mut self) {
        let command = self.commands.command.lock().take();
        match (command, std::mem::replace(&mut self.source, Source::Resuming)) {
            (Some(Command::ReadPort), Source::Waiting(receiver)) => self.source = Source::Port(receiver),
            (Some(Command::ReadRelay { relay, done, relieved }), source) => match RelayReceiver::new(relay) {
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

    /// Removes relays whose endpoints have ended.
    fn check_routes(&mut self) {
        self.batches += 1;
        if self.batches >= BATCHES_BETWEEN_CHECKS {
            self.batches = 0;
            self.routes.retain(Route::is_open);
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
        // The waker is registered again only after a command, which consumes the registration. The task's waker itself
        // never changes.
        if !self.has_waker || self.commands.is_given.load(Ordering::Acquire) {
            self.commands.endpoint.register(cx.waker());
            self.has_waker = true;
            if self.commands.is_given.swap(false, Ordering::AcqRel) {
                self.execute_command();
            }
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
                self.check_routes();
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
