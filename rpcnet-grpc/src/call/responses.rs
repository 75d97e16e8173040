//! Writes the ready items of a stream as envelopes, and ends the stream with its trailers.

use std::{mem, task::Poll};

use bytes::Bytes;
use connectrpc::ConnectError;
use futures::{StreamExt, stream};
use hyper::HeaderMap;
use rpcnet::Channel;
use rpcnet_gateway::Charge;

use super::Call;
use crate::{
    batch::{Batch, Items},
    exchange::{EXCHANGE_BYTES, counted},
    items::Responses,
    metadata::ResponseFields,
};

/// The size from which the ready messages are written. A message that needs memory of its own exceeds it, and so is the
/// last one of its write.
const WRITE_BYTES: usize = 12 * 1024;
const _: () = assert!(WRITE_BYTES <= EXCHANGE_BYTES);

/// The position in a stream of responses.
enum Progress {
    InBatch(Batch),
    BetweenBatches,
    /// The end is returned after the messages before it.
    Ended(Result<(), ConnectError>),
}

impl<C: Channel> Call<C> {
    /// Returns the items in envelopes. They end with `trailers`, and with the metadata that the handler has added later.
    pub(super) fn responses(self, mut items: Items, mut trailers: HeaderMap) -> Responses<Bytes> {
        let mut progress = Progress::BetweenBatches;
        Box::pin(stream::poll_fn(move |cx| {
            let mut envelopes = Vec::new();
            let mut memory = None;
            while envelopes.len() < WRITE_BYTES {
                match &mut progress {
                    Progress::InBatch(batch) => match self.append_envelope(batch, &mut envelopes) {
                        Ok(charge) => {
                            memory = charge;
                            if batch.is_empty() {
                                progress = Progress::BetweenBatches;
                            }
                        }
                        Err(error) => progress = Progress::Ended(Err(error)),
                    },
                    Progress::BetweenBatches => match items.poll_next_unpin(cx) {
                        Poll::Ready(Some(Ok(batch))) => progress = Progress::InBatch(batch),
                        Poll::Ready(Some(Err(error))) => progress = Progress::Ended(Err(self.status(&error))),
                        Poll::Ready(None) => progress = Progress::Ended(Ok(())),
                        Poll::Pending => break,
                    },
                    Progress::Ended(_) => break,
                }
            }
            if !envelopes.is_empty() {
                return Poll::Ready(Some(Ok(counted(envelopes, memory))));
            }
            let Progress::Ended(end) = &mut progress else { return Poll::Pending };
            Poll::Ready(self.finish(mem::replace(end, Ok(())), mem::take(&mut trailers)).err().map(Err))
        }))
    }

    /// Appends the next item of a batch, and returns the memory for it. After an error, `out` has the earlier items.
    #[inline]
    fn append_envelope(&self, batch: &mut Batch, out: &mut Vec<u8>) -> Result<Option<Charge>, ConnectError> {
        let start = out.len();
        let appended = batch.append_envelope(&self.method, self.format, out);
        let memory = appended.map_err(|error| self.invalid_response(&error)).and_then(|bytes| self.reserve(bytes));
        if memory.is_err() {
            out.truncate(start);
            out.shrink_to_fit();
        }
        memory
    }

    /// Gives the end of a stream its trailers.
    fn finish(&self, end: Result<(), ConnectError>, mut trailers: HeaderMap) -> Result<(), ConnectError> {
        trailers.extend(ResponseFields::of(&self.response_metadata.at_end()).into_trailers());
        if let Err(error) = end {
            return Err(self.with_trailers(error, trailers));
        }
        if !trailers.is_empty() {
            self.exchange.trailers.get_or_init(|| trailers);
        }
        Ok(())
    }
}
