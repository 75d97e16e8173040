//! Converts the ready items of a stream together, so that a small item needs no allocation of its own.

use std::task::{Poll, ready};

use connectrpc::envelope::{HEADER_SIZE, flags};
use futures::{
    StreamExt,
    stream::{self, BoxStream},
};
use rpcnet::{__internal::dynamic::EncodedStream, CallError, RpcError};
use rpcnet_protobuf::{BoundMethod, Format, TranscodeError};

/// The encoded items of a handler.
pub(crate) type Items = BoxStream<'static, Result<Batch, RpcError>>;

/// One or more items in one buffer.
pub(crate) struct Batch {
    bytes: Vec<u8>,
    /// The starts of all items but the first.
    splits: Vec<usize>,
    /// The number of items that were converted.
    taken: usize,
    /// Whether the stream is known to end without an error after this batch.
    pub(crate) is_last: bool,
}

impl Batch {
    pub(crate) fn is_empty(&self) -> bool {
        self.taken > self.splits.len()
    }

    /// Converts the next item, and appends its message in an envelope, which all three protocols share. Returns the
    /// size of the message. After an error, `out` may end with a part of it.
    #[inline]
    pub(crate) fn append_envelope(
        &mut self,
        method: &BoundMethod,
        format: Format,
        out: &mut Vec<u8>,
    ) -> Result<usize, TranscodeError> {
        let start = self.taken.checked_sub(1).map_or(0, |previous| self.splits[previous]);
        let end = self.splits.get(self.taken).copied().unwrap_or(self.bytes.len());
        self.taken += 1;
        let later_items_bytes = self.bytes.len() - end;
        out.reserve(later_items_bytes);
        let header = out.len();
        out.extend_from_slice(&[flags::DATA; HEADER_SIZE]);
        method.append_response(&self.bytes[start..end], format, out)?;
        let message = header + HEADER_SIZE;
        let message_bytes = out.len() - message;
        // A longer message exceeds any budget of memory, and is never sent.
        let length = u32::try_from(message_bytes).unwrap_or(u32::MAX);
        out[header + 1..message].copy_from_slice(&length.to_be_bytes());
        Ok(message_bytes)
    }

    fn push(&mut self, item: &[u8]) {
        if self.splits.is_empty() {
            self.bytes.reserve(BATCH_BYTES);
        }
        self.splits.push(self.bytes.len());
        self.bytes.extend_from_slice(item);
    }

    fn is_full(&self) -> bool {
        self.bytes.len() + size_of_val(&self.splits[..]) >= BATCH_BYTES
    }
}

/// Combines the items that are ready at the same time. A batch does not wait for later items.
pub(crate) fn collect(mut items: EncodedStream) -> Items {
    // A large item or the end of the stream, while the batch before it is returned.
    let mut ahead = None;
    let batches = stream::poll_fn(move |cx| {
        let first = match ahead.take() {
            Some(next) => next,
            None => ready!(items.poll_next_unpin(cx)),
        };
        let mut batch = match first {
            Some(Ok(bytes)) => Batch { bytes, splits: Vec::new(), taken: 0, is_last: false },
            Some(Err(CallError::Rpc(error))) => return Poll::Ready(Some(Err(error))),
            None => return Poll::Ready(None),
        };
        while !batch.is_full() && ahead.is_none() {
            if items.next_in_place(|item| batch.push(item)).is_some() {
                continue;
            }
            match items.poll_next_unpin(cx) {
                Poll::Ready(Some(Ok(item))) if item.len() < BATCH_BYTES => batch.push(&item),
                Poll::Ready(other) => ahead = Some(other),
                Poll::Pending => break,
            }
        }
        batch.is_last = matches!(ahead, Some(None));
        Poll::Ready(Some(Ok(batch)))
    });
    batches.boxed()
}

/// The size at which a batch is complete.
const BATCH_BYTES: usize = 8 * 1024;
