//! The data that a byte stream has accepted, and that its call has not taken yet.
//!
//! tokio's pipes would copy the data once more, and their `flush` does not wait for the reader.

use std::{
    collections::VecDeque,
    io,
    pin::Pin,
    sync::Arc,
    task::{self, Poll, Wake},
};

use bytes::Bytes;
use futures::{Stream, task::AtomicWaker};
use parking_lot::Mutex;

use crate::call::debug_fields;

/// The state that a byte stream shares with its call. As a waker, it wakes the reader and the writer.
#[derive(Default)]
pub(super) struct Shared {
    pub(super) unsent: Mutex<Unsent>,
    pub(super) reader: AtomicWaker,
    pub(super) writer: AtomicWaker,
    /// The task that polls [`WrittenBytes`].
    sender: AtomicWaker,
}

#[derive(Default)]
pub(super) struct Unsent {
    /// No item is empty.
    items: VecDeque<Vec<u8>>,
    pub(super) marker: Marker,
    /// Whether the call has stopped taking items before the marker.
    pub(super) is_stopped: bool,
    /// Whether a handler has dropped its end.
    is_released: bool,
}

/// The state of the empty item that closes the direction.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Marker {
    #[default]
    Absent,
    Queued,
    Sent,
}

impl Unsent {
    pub(super) fn has_data(&self) -> bool {
        !self.items.is_empty()
    }

    /// Appends the start of `data`, and returns its length. Returns `None` if there is no room.
    fn append(&mut self, data: &[u8]) -> Option<usize> {
        if let Some(last) = self.items.back_mut().filter(|last| last.len() < ITEM_BYTES_MAX) {
            let room = ITEM_BYTES_MAX - last.len();
            let bytes = data.len().min(room);
            last.reserve_exact(room);
            last.extend_from_slice(&data[..bytes]);
            return Some(bytes);
        }
        if self.items.len() == ITEMS_MAX {
            return None;
        }
        let bytes = data.len().min(ITEM_BYTES_MAX);
        // A single small write, such as a keystroke, needs no large buffer.
        let mut item = Vec::with_capacity(if self.has_data() { ITEM_BYTES_MAX } else { bytes });
        item.extend_from_slice(&data[..bytes]);
        self.items.push_back(item);
        Some(bytes)
    }
}

impl Shared {
    /// Queues the start of `data`, which must not be empty. Returns `None` if the queue is full or the call has
    /// stopped.
    pub(super) fn write(&self, data: &[u8]) -> io::Result<Option<usize>> {
        let mut unsent = self.unsent.lock();
        if unsent.marker != Marker::Absent {
            return Err(io::Error::new(io::ErrorKind::BrokenPipe, "cannot write to the byte stream: it was shut down"));
        }
        let is_first = !unsent.has_data();
        let written = if unsent.is_stopped { None } else { unsent.append(data) };
        drop(unsent);
        if is_first {
            self.sender.wake();
        }
        Ok(written)
    }

    pub(super) fn shut_down(&self) {
        let mut unsent = self.unsent.lock();
        if unsent.marker == Marker::Absent {
            unsent.marker = Marker::Queued;
            drop(unsent);
            self.sender.wake();
        }
    }

    pub(super) fn is_shut_down(&self) -> bool {
        self.unsent.lock().marker != Marker::Absent
    }

    /// Records that a handler has dropped its end.
    pub(super) fn release(&self) {
        self.unsent.lock().is_released = true;
        self.sender.wake();
    }

    pub(super) fn is_released(&self) -> bool {
        self.unsent.lock().is_released
    }
}

impl Wake for Shared {
    fn wake(self: Arc<Self>) {
        self.reader.wake();
        self.writer.wake();
    }
}

/// The data that is written to a [`ByteStream`](super::ByteStream), as the stream of items that its call sends.
pub struct WrittenBytes(Arc<Shared>);

debug_fields!(WrittenBytes {});

impl WrittenBytes {
    pub(super) fn new(shared: &Arc<Shared>) -> Self {
        Self(Arc::clone(shared))
    }

    pub(super) fn is_released(&self) -> bool {
        self.0.is_released()
    }
}

impl Stream for WrittenBytes {
    type Item = Bytes;

    fn poll_next(self: Pin<&mut Self>, cx: &mut task::Context<'_>) -> Poll<Option<Bytes>> {
        // A handler's task must also be woken after the last item, because its call lasts until the release.
        self.0.sender.register(cx.waker());
        let mut unsent = self.0.unsent.lock();
        let item = match unsent.items.pop_front() {
            Some(item) => item,
            None if unsent.marker == Marker::Queued => {
                unsent.marker = Marker::Sent;
                Vec::new()
            }
            None if unsent.marker == Marker::Sent || unsent.is_released => return Poll::Ready(None),
            None => return Poll::Pending,
        };
        let is_last = !unsent.has_data();
        drop(unsent);
        if is_last {
            self.0.writer.wake();
        }
        Poll::Ready(Some(item.into()))
    }
}

impl Drop for WrittenBytes {
    fn drop(&mut self) {
        let mut unsent = self.0.unsent.lock();
        unsent.is_stopped = unsent.marker != Marker::Sent;
        drop(unsent);
        self.0.writer.wake();
    }
}

/// With its header, an item fits into a message of 64 KiB.
const ITEM_BYTES_MAX: usize = 63 * 1024;

/// The writer and the sender take turns after this many items, instead of after each one.
const ITEMS_MAX: usize = 4;
