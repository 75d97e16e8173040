//! Takes the place of a connection in the limits of a server: closing it cancels the caller's calls.

use std::{
    mem,
    net::SocketAddr,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering},
    },
};

use parking_lot::Mutex;
use tokio::runtime::Handle;

use super::{LocalSession, Served};
use crate::{
    Carrier, Context, ErrorKind, Executed, RpcError,
    call::{CancelHandle, Link, PeerKey},
    channel::{LocalStream, StreamMeter},
    dispatch::Host,
    limits::{MemoryReservation, Share, Use},
    sys::spawn_on,
    wire::{CloseCode, Status},
};

pub(super) struct LocalLink {
    addr: SocketAddr,
    runtime: Handle,
    is_closed: AtomicBool,
    /// The calls that have not completed at their first poll, with their streams.
    calls: Mutex<Vec<(CancelHandle, Weak<LocalStream>)>>,
}

impl LocalLink {
    pub(super) fn new(addr: SocketAddr, runtime: Handle) -> Self {
        Self { addr, runtime, is_closed: AtomicBool::new(false), calls: Mutex::default() }
    }

    /// Returns whether the caller was evicted.
    pub(super) fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::SeqCst)
    }

    /// Adds a call. Cancels it if the other calls were cancelled since its admission.
    pub(super) fn track(&self, context: &Context, stream: Weak<LocalStream>) {
        let mut calls = self.calls.lock();
        if calls.len() == calls.capacity() {
            calls.retain(|(call, _)| call.is_alive());
            // Without this room, a nearly full list would be searched for each call.
            let alive = calls.len();
            calls.reserve(alive);
        }
        calls.push((context.cancel_handle(), stream));
        drop(calls);
        if self.is_closed() {
            self.close(CloseCode::Stalled);
        } else if context.has_server_stopped() {
            self.stop();
        }
    }

    /// Cancels all calls, because the server has stopped. Their queued responses can still be read.
    pub(super) fn stop(&self) {
        let calls = mem::take(&mut *self.calls.lock());
        for (call, stream) in calls {
            call.cancel();
            if let Some(stream) = stream.upgrade() {
                stream.handler.requests.end(Err(RpcError::from_status(Status::Stopped, Default::default())));
            }
        }
    }
}

impl Link for LocalLink {
    fn peer_addr(&self) -> SocketAddr {
        self.addr
    }

    fn carrier(&self) -> Carrier {
        Carrier::Stream
    }

    fn peer_key(&self) -> PeerKey {
        self.addr.into()
    }

    fn close(&self, _: CloseCode) {
        self.is_closed.store(true, Ordering::SeqCst);
        let calls = mem::take(&mut *self.calls.lock());
        // An eviction can start under the lock of a queue, so a task cancels the streams.
        spawn_on(&self.runtime, async move {
            for (call, stream) in calls {
                let Some(stream) = stream.upgrade() else {
                    call.cancel();
                    continue;
                };
                // This precedes the response of the cancelled handler, which would not tell the reason.
                stream.handler.responses.end(Err(evicted()));
                stream.handler.cancel(evicted());
            }
        });
    }

    fn unread_bytes(&self) -> usize {
        0
    }
}

pub(super) fn evicted() -> RpcError {
    let message = "call cancelled: the server is at its limit of calls or memory, and this client uses the most";
    RpcError::new(ErrorKind::Overloaded, Executed::Maybe, message)
}

/// A guard that counts a streaming call and its messages. It keeps the session open, so that the server can stop it.
pub(super) struct MeteredStream {
    session: Arc<LocalSession>,
    host: Arc<Host>,
    share: Arc<Share>,
}

impl MeteredStream {
    pub(super) fn new(session: &Arc<LocalSession>, server: &Served) -> Self {
        server.host.streams.fetch_add(1, Ordering::SeqCst);
        Self { session: Arc::clone(session), host: Arc::clone(&server.host), share: Arc::clone(&server.share) }
    }
}

impl StreamMeter for MeteredStream {
    fn admit_request(&self, bytes: usize, queued: usize) -> Result<Box<dyn Send>, RpcError> {
        let bytes_max = self.session.gate.request_bytes_max;
        if bytes > bytes_max {
            return Err(RpcError::request_too_large(bytes, bytes_max));
        }
        let memory = MemoryReservation::of_server(&self.share, Use::Ahead, bytes + queued);
        self.session.count_bytes(bytes, 0);
        Ok(Box::new(memory))
    }

    fn has_room_ahead(&self) -> bool {
        self.share.has_room_for_local_items()
    }

    fn count_responses(&self, bytes: usize) {
        self.session.count_bytes(0, bytes);
    }
}

impl Drop for MeteredStream {
    fn drop(&mut self) {
        self.host.streams.fetch_sub(1, Ordering::SeqCst);
    }
}
