//! Chooses the frames to send.
//!
//! Frames are chosen only when the socket has taken the previous batch, and the streams take turns with one record
//! each. So a small call waits for one batch, and not for a large message.

use std::mem;

use super::Mux;
use crate::carrier::qmux::{frame::Frame, record::Batch, stream::shrink_if_empty};

impl Mux {
    /// Writes up to `bytes_max` bytes of records to the empty `out`. Returns the size of their stream data.
    /// If there are any records, [`Mux::written`] must follow before the next batch.
    pub(in crate::carrier::qmux) fn transmit(&mut self, out: &mut Vec<u8>, bytes_max: usize) -> usize {
        if !self.has_work || self.end.is_some() {
            return 0;
        }
        let (mut batch, mut stream_bytes) = (Batch(out), 0);
        if !mem::replace(&mut self.are_parameters_sent, true) {
            batch.put(Frame::Parameters(self.own));
        }
        if let Some(sequence) = self.pong_due.take() {
            batch.put(Frame::Pong(sequence));
        }
        if mem::take(&mut self.is_ping_due) {
            batch.put(Frame::Ping(self.pings));
            self.pings += 1;
        }
        if let Some(limit) = self.received.advance() {
            batch.put(Frame::MaxData(limit));
        }
        for (kind, incoming) in self.incoming.iter_mut().enumerate() {
            if let Some(limit) = incoming.advance() {
                batch.put(Frame::MaxStreams { kind, limit });
            }
        }
        self.has_work = false;
        while !batch.is_full(bytes_max)
            && let Some(id) = self.scheduled.pop_front()
        {
            stream_bytes += self.take_turn(id, &mut batch);
        }
        shrink_if_empty(&mut self.scheduled);
        self.has_work |= !self.scheduled.is_empty();
        self.is_writing = !batch.0.is_empty();
        batch.finish();
        stream_bytes
    }

    /// Writes the due frames of a stream. Returns the number of bytes of data in them.
    fn take_turn(&mut self, id: u64, batch: &mut Batch<'_>) -> usize {
        let Some(stream) = self.streams.get_mut(&id) else { return 0 };
        if let Some(frame) = stream.receiving.as_mut().and_then(|receiving| receiving.next_frame(id)) {
            batch.put(frame);
        }
        stream.is_scheduled = false;
        let Some(sending) = stream.sending.as_mut().filter(|sending| sending.can_send(&self.sent)) else { return 0 };
        let bytes = sending.transmit(id, &mut self.sent, batch);
        if sending.in_batch.is_none() {
            self.in_batch.push(id);
        }
        *sending.in_batch.get_or_insert(0) += bytes;
        if sending.can_send(&self.sent) {
            stream.is_scheduled = true;
            self.scheduled.push_back(id);
        } else if sending.is_end_sent {
            self.retire_if_over(id);
        }
        bytes
    }

    /// Returns the record with the close frame, which is empty if the peer gets none.
    pub(in crate::carrier::qmux) fn last_record(&mut self) -> Vec<u8> {
        let mut record = Vec::new();
        if let Some(farewell) = self.farewell {
            let mut batch = Batch(&mut record);
            if !self.are_parameters_sent {
                batch.put(Frame::Parameters(self.own));
            }
            batch.put(Frame::Close(farewell));
            batch.finish();
        }
        record
    }

    /// Records that the socket has taken the whole batch.
    pub(in crate::carrier::qmux) fn written(&mut self) {
        self.is_writing = false;
        for id in self.in_batch.drain(..) {
            if let Some(sending) = self.streams.get_mut(&id).and_then(|stream| stream.sending.as_mut()) {
                sending.in_batch = None;
                self.wakers.extend(sending.waker.take());
            }
        }
    }
}
