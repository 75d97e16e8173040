//! The state of a stream, and flow control.

use std::{collections::VecDeque, task::Waker};

use bytes::Bytes;

use super::{
    batch::Batch,
    frame::{Frame, Violation, stream_head_bytes},
    record::RECORD_BYTES,
};
use crate::wire::Spare;

/// A limit that the peer has granted, of bytes or of streams.
#[derive(Debug, Default)]
pub(super) struct FlowCredit {
    pub(super) used: u64,
    pub(super) limit: u64,
}

impl FlowCredit {
    pub(super) fn left(&self) -> usize {
        usize::try_from(self.limit - self.used).unwrap_or(usize::MAX)
    }

    /// Returns whether this has unblocked the sender.
    pub(super) fn raise(&mut self, limit: u64) -> bool {
        let was_blocked = self.left() == 0;
        self.limit = self.limit.max(limit);
        was_blocked && self.left() > 0
    }
}

/// A limit that this end grants, of bytes or of streams.
#[derive(Debug, Default)]
pub(super) struct ReceiveWindow {
    pub(super) used: u64,
    /// The limit that the peer knows.
    limit: u64,
    /// The amount that was released since `limit` was announced, and the amount at which another frame is due.
    released: u64,
    step: u64,
    size: u64,
}

impl ReceiveWindow {
    /// Creates a window that is moved in up to `steps` steps.
    pub(super) fn new(size: u64, steps: u64) -> Self {
        Self { used: 0, limit: size, released: 0, step: (size / steps).max(1), size }
    }

    /// Returns whether the limit permits the amount.
    pub(super) fn take(&mut self, amount: u64) -> bool {
        let fits = amount <= self.limit - self.used;
        self.used += if fits { amount } else { 0 };
        fits
    }

    /// Returns whether the peer should be told.
    pub(super) fn release(&mut self, amount: u64) -> bool {
        self.released += amount;
        self.released >= self.step
    }

    /// Increases the size to `size` if the window is about to move.
    fn grow_to(&mut self, size: u64) {
        if self.released >= self.step && size > self.size {
            self.released += size - std::mem::replace(&mut self.size, size);
        }
    }

    /// Moves the window if that is due, and returns the limit to announce.
    pub(super) fn advance(&mut self) -> Option<u64> {
        (self.released >= self.step).then(|| {
            self.limit += std::mem::take(&mut self.released);
            self.limit
        })
    }
}

/// How a direction of a stream ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    Finished,
    Reset,
}

/// Both directions of a stream. A direction that does not exist is `None`, like one that is completely over.
#[derive(Debug, Default)]
pub(super) struct Stream {
    pub(super) sending: Option<Sending>,
    pub(super) receiving: Option<Receiving>,
    /// Whether the stream waits for its turn to send frames.
    pub(super) is_scheduled: bool,
    /// Whether its data waits until the connection may send more.
    pub(super) is_blocked: bool,
}

#[derive(Debug, Default)]
pub(super) struct Sending {
    queue: VecDeque<Bytes>,
    pub(super) queued: usize,
    /// The number of this stream's bytes in the batch that is being written, if it has a frame there.
    pub(super) in_batch: Option<usize>,
    pub(super) credit: FlowCredit,
    pub(super) end: Option<End>,
    pub(super) is_end_sent: bool,
    pub(super) is_dropped: bool,
    pub(super) waker: Option<Waker>,
}

#[derive(Debug, Default)]
pub(super) struct Receiving {
    /// Copies of the data, so that a few unread bytes cannot keep a whole receive buffer allocated.
    chunks: VecDeque<Vec<u8>>,
    pub(super) window: ReceiveWindow,
    /// The offset by which the peer has probably sent everything.
    pub(super) expected_end: Option<u64>,
    pub(super) end: Option<End>,
    pub(super) is_dropped: bool,
    is_stop_sent: bool,
    pub(super) waker: Option<Waker>,
}

impl Stream {
    /// Forgets the directions that are over. Returns whether both are.
    pub(super) fn is_over(&mut self) -> bool {
        self.sending.take_if(|sending| sending.is_dropped && sending.is_end_sent);
        self.receiving.take_if(|receiving| receiving.is_dropped && receiving.end.is_some());
        self.sending.is_none() && self.receiving.is_none()
    }
}

impl Sending {
    pub(super) fn new(limit: u64) -> Self {
        Self { credit: FlowCredit { used: 0, limit }, ..Self::default() }
    }

    pub(super) fn push(&mut self, chunk: Bytes) {
        self.queued += chunk.len();
        self.queue.push_back(chunk);
    }

    /// Discards the unsent data. Does nothing if the peer has been told about the end.
    pub(super) fn reset(&mut self) {
        if !self.is_end_sent {
            self.queue = VecDeque::new();
            self.queued = 0;
            self.end = Some(End::Reset);
        }
    }

    /// Returns whether there is a frame to send, if the connection permits it.
    pub(super) fn has_frame(&self) -> bool {
        match self.queued {
            0 => self.end.is_some() && !self.is_end_sent,
            _ => self.credit.left() > 0,
        }
    }

    /// Writes the next frame, if [`Sending::has_frame`], with up to `length_max` bytes of data. Returns their number.
    pub(super) fn transmit(&mut self, id: u64, length_max: usize, batch: &mut Batch) -> usize {
        let offset = self.credit.used;
        if self.end == Some(End::Reset) {
            batch.put(Frame::Reset { id, final_size: offset });
            self.is_end_sent = true;
            return 0;
        }
        let room = batch.room() - stream_head_bytes(id, offset);
        let length = self.queued.min(room).min(self.credit.left()).min(length_max);
        self.queued -= length;
        self.credit.used += length as u64;
        self.is_end_sent = self.queued == 0 && self.end.is_some();
        batch.put_stream_head(id, offset, length, self.is_end_sent);
        let end = batch.len() + length;
        while let Some(chunk) = self.queue.front_mut() {
            batch.put_data(chunk, chunk.len().min(end - batch.len()));
            if !chunk.is_empty() {
                break;
            }
            self.queue.pop_front();
        }
        shrink_if_empty(&mut self.queue);
        length
    }
}

impl Receiving {
    pub(super) fn new(window: u64) -> Self {
        Self { window: ReceiveWindow::new(window, 4), ..Self::default() }
    }

    /// Records that the peer has sent everything up to `offset`, and perhaps the end.
    pub(super) fn extend_to(
        &mut self,
        offset: u64,
        end: Option<End>,
        connection: &mut ReceiveWindow,
    ) -> Result<(), Violation> {
        let more = offset.checked_sub(self.window.used).filter(|more| *more == 0 || self.end.is_none());
        let more = more.ok_or(Violation::FINAL_SIZE)?;
        self.end = self.end.or(end);
        if self.window.take(more) && connection.take(more) { Ok(()) } else { Err(Violation::FLOW_CONTROL) }
    }

    /// Returns `false` while the window covers the expected data. Each move of it costs both ends a system call.
    pub(super) fn may_need_window(&self) -> bool {
        let ReceiveWindow { used, limit, .. } = self.window;
        used == limit || self.expected_end.is_none_or(|end| !(used..=limit).contains(&end))
    }

    pub(super) fn push(&mut self, data: &[u8]) {
        match self.chunks.back_mut() {
            Some(last) if last.len() + data.len() <= RECORD_BYTES => last.extend_from_slice(data),
            _ if data.len() < BLOCK_DATA_BYTES_MIN => self.chunks.push_back(data.to_vec()),
            _ => {
                let mut block = BLOCKS.take(RECORD_BYTES).unwrap_or_else(|| Vec::with_capacity(RECORD_BYTES));
                block.extend_from_slice(data);
                self.chunks.push_back(block);
            }
        }
    }

    pub(super) fn pop(&mut self) -> Option<Bytes> {
        shrink_if_empty(&mut self.chunks);
        let chunk = self.chunks.pop_front()?;
        let is_block = chunk.capacity() == RECORD_BYTES;
        Some(if is_block { BLOCKS.lend(chunk) } else { chunk.into() })
    }

    /// Discards the unread data, and returns its size.
    pub(super) fn clear(&mut self) -> usize {
        std::mem::take(&mut self.chunks).iter().map(Vec::len).sum()
    }

    /// Returns the frame that tells the peer to send more or to stop, if one is due.
    pub(super) fn next_frame(&mut self, id: u64, grown_window: u64) -> Option<Frame<'static>> {
        self.window.grow_to(grown_window);
        match (self.end, self.is_dropped) {
            (Some(_), _) => None,
            (None, true) => (!std::mem::replace(&mut self.is_stop_sent, true)).then_some(Frame::Stop { id }),
            (None, false) => self.window.advance().map(|limit| Frame::MaxStreamData { id, limit }),
        }
    }
}

/// The buffers for the data of full records. A large message keeps its buffers until it is decoded, and the allocator
/// would then return them to the system.
static BLOCKS: Spare = Spare::new(4 << 20);

/// The smallest size of data that gets a buffer for a whole record.
const BLOCK_DATA_BYTES_MIN: usize = RECORD_BYTES - 512;

/// Frees the memory of a queue after a burst.
pub(super) fn shrink_if_empty<T>(queue: &mut VecDeque<T>) {
    if queue.is_empty() && queue.capacity() > 16 {
        *queue = VecDeque::new();
    }
}
