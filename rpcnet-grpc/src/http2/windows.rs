//! Sizes the receive windows of a connection, so that unread uploads do not block its other requests.
//!
//! - The connection's window grows by the unread bytes, as far as a budget allows. Beyond it, the client waits.
//! - While much is unread, the windows of the streams are narrow. So even the maximum number of calls fits the budget.
//! - If the connection's window stays full while a request needs data, the uploads that have waited longest are evicted.

#[cfg(test)]
mod tests;

use std::{
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use futures::{FutureExt, StreamExt, stream::FuturesUnordered};
use h2::{
    RecvStream,
    server::{Builder, Connection},
};
use hyper::HeaderMap;
use rpcnet_gateway::{Account, Charge};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    time::{Instant, Sleep, sleep},
};

use super::{
    single::{SingleBody, Singles},
    upload::{Eviction, Upload, UploadBody},
};
use crate::errors;

/// The bodies of a connection's requests, and the windows that they occupy.
pub(super) struct Windows {
    uploads: FuturesUnordered<Upload>,
    singles: Singles,
    /// The bytes that the uploads hold. Only the connection's task changes them, so h2 never grants uncounted room.
    unread: Arc<AtomicUsize>,
    /// The bytes by which the connection's window has grown, and their charge.
    growth: usize,
    memory: Charge,
    stream_window: u32,
    /// How long the connection's window may stay full.
    patience: Duration,
    /// Runs while that window is full.
    full: Option<Pin<Box<Sleep>>>,
    evicted_at: Option<Instant>,
}

impl Windows {
    /// Returns a builder for a connection with the initial windows.
    pub(super) fn builder() -> Builder {
        let mut builder = Builder::new();
        builder.initial_window_size(WIDE_STREAM_BYTES).initial_connection_window_size(CONNECTION_BYTES as u32);
        builder
    }

    pub(super) fn new(memory: &Arc<Account>, stall_timeout: Duration) -> Self {
        Self {
            uploads: FuturesUnordered::new(),
            singles: Singles::default(),
            unread: Arc::default(),
            growth: 0,
            memory: Charge::empty(memory),
            stream_window: WIDE_STREAM_BYTES,
            patience: stall_timeout / PATIENCE_DIVISOR,
            full: None,
            evicted_at: None,
        }
    }

    pub(super) fn add_upload(&mut self, stream: RecvStream) -> (UploadBody, Eviction) {
        let (upload, body, eviction) = Upload::new(stream, &self.unread);
        self.uploads.push(upload);
        (body, eviction)
    }

    pub(super) fn add_single(&self, stream: RecvStream, headers: &HeaderMap) -> SingleBody {
        self.singles.add(stream, headers)
    }

    /// Buffers the data that has arrived, and sets the windows. It must precede each poll of the connection.
    pub(super) fn adjust<S: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        connection: &mut Connection<S, Bytes>,
        cx: &mut Context<'_>,
    ) {
        while let Poll::Ready(Some(())) = self.uploads.poll_next_unpin(cx) {}
        let growth = self.growth;
        self.charge();
        if self.is_stalled(cx) {
            self.evict_longest_unread();
        }
        if self.growth != growth {
            connection.set_target_window_size((CONNECTION_BYTES + self.growth) as u32);
        }
        let wanted = self.wanted_stream_window();
        // It fails until the client has confirmed the previous settings, so a later poll repeats it.
        if wanted != self.stream_window && connection.set_initial_window_size(wanted).is_ok() {
            self.stream_window = wanted;
        }
    }

    fn unread(&self) -> usize {
        self.unread.load(Ordering::Relaxed)
    }

    /// Lets the growth follow the unread bytes, unless the budget is exhausted.
    fn charge(&mut self) {
        let wanted = self.unread().min(GROWTH_BYTES_MAX);
        self.memory.shrink_to(wanted);
        if self.memory.grow_to(wanted).is_ok() {
            self.growth = wanted;
        }
    }

    fn wanted_stream_window(&self) -> u32 {
        match self.unread() {
            ..WIDEN_BELOW_BYTES => WIDE_STREAM_BYTES,
            NARROW_FROM_BYTES.. => NARROW_STREAM_BYTES,
            _ => self.stream_window,
        }
    }

    /// Returns whether the connection's window has been full for too long, and keeps data from a request.
    fn is_stalled(&mut self, cx: &mut Context<'_>) -> bool {
        if self.unread() < CONNECTION_BYTES + self.growth {
            self.full = None;
            return false;
        }
        let is_overdue = self.full.get_or_insert_with(|| Box::pin(sleep(self.patience))).poll_unpin(cx).is_ready();
        // Other waiting uploads take the room that an eviction frees, which must not start the wait again.
        let is_refilled = self.evicted_at.is_some_and(|time| time.elapsed() < self.patience);
        (is_overdue || is_refilled) && (!self.singles.is_empty() || self.uploads.iter().any(Upload::awaits_data))
    }

    /// Evicts one upload, unless all of them have been read recently.
    fn evict_longest_unread(&mut self) {
        let waiting = self.uploads.iter_mut().filter_map(|upload| Some((upload.unread_since()?, upload)));
        let longest = waiting.min_by_key(|(since, _)| *since).filter(|(since, _)| since.elapsed() >= self.patience);
        let Some((_, upload)) = longest else { return };
        upload.evict();
        errors::log_eviction();
        self.evicted_at = Some(Instant::now());
        self.full = None;
        self.charge();
    }
}

/// The data that a client may send beyond the charged bytes.
const CONNECTION_BYTES: usize = 4 << 20;

/// HTTP/2 allows no larger window than `i32::MAX`.
const GROWTH_BYTES_MAX: usize = i32::MAX as usize - CONNECTION_BYTES;

/// The unread data of a stream. The wide window serves long round trips, and 1,024 narrow ones take 64 MiB.
const WIDE_STREAM_BYTES: u32 = 1 << 20;
const NARROW_STREAM_BYTES: u32 = 64 * 1024;

/// The unread data of a connection at which the windows of its streams change.
const NARROW_FROM_BYTES: usize = 16 << 20;
const WIDEN_BELOW_BYTES: usize = NARROW_FROM_BYTES / 2;

/// Evictions start after this fraction of the stall timeout, so that a blocked request does not reach that timeout.
const PATIENCE_DIVISOR: u32 = 3;
