//! Chooses the frames to send.
//!
//! Frames are chosen only when the socket has taken the previous batch, and the streams take turns with one record
//! each. So a small call waits for one batch, and not for a large message.

use std::mem;

use super::Mux;
use crate::carrier::qmux::{batch::Batch, frame::Frame, in_flight::Budget, stream::shrink_if_empty};

impl Mux {
    /// Returns whether [`Mux::transmit`] may have something to write.
    pub(in crate::carrier::qmux) fn may_transmit(&self) -> bool {
        (self.has_work || !self.blocked.is_empty()) && self.end.is_none()
    }

    /// Writes records to the empty `batch`. Returns the size of their stream data.
    /// If there are any records, [`Mux::written`] must follow before the next batch.
    pub(in crate::carrier::qmux) fn transmit(&mut self, batch: &mut Batch, budget: Budget) -> usize {
        if !self.may_transmit() {
            return 0;
        }
        if !mem::replace(&mut self.are_parameters_sent, true) {
            batch.put(Frame::Parameters(self.own));
        }
        if let Some(sequence) = self.pong_due.take() {
            batch.put(Frame::Pong(sequence));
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
        let permitted = self.sent.left().min(budget.stream_bytes);
        let mut stream_bytes = 0;
        while !batch.is_full(budget.batch_bytes)
            && let Some(id) = self.next_turn(stream_bytes < permitted)
        {
            let room = budget.batch_bytes - batch.len();
            stream_bytes += self.take_turn(id, room.min(permitted - stream_bytes), batch);
        }
        self.sent.used += stream_bytes as u64;
        // The ping comes last, so that its answer confirms the whole batch.
        if mem::take(&mut self.is_ping_due) || stream_bytes >= budget.ping_after {
            batch.put(Frame::Ping(self.pings));
            self.pings += 1;
        }
        shrink_if_empty(&mut self.scheduled);
        shrink_if_empty(&mut self.blocked);
        self.has_work |= !self.scheduled.is_empty() || !self.blocked.is_empty() && stream_bytes < permitted;
        self.is_writing = !batch.is_empty();
        batch.finish();
        stream_bytes
    }

    /// Returns the stream whose turn it is.
    fn next_turn(&mut self, may_send_data: bool) -> Option<u64> {
        let blocked = if may_send_data { self.blocked.pop_front() } else { None };
        let id = blocked.or_else(|| self.scheduled.pop_front())?;
        match self.streams.get_mut(&id) {
            Some(stream) if blocked.is_some() => stream.is_blocked = false,
            Some(stream) => stream.is_scheduled = false,
            None => {}
        }
        Some(id)
    }

    /// Writes the due frames of a stream, with up to `length_max` bytes of data. Returns their number.
    fn take_turn(&mut self, id: u64, length_max: usize, batch: &mut Batch) -> usize {
        let Some(stream) = self.streams.get_mut(&id) else { return 0 };
        if let Some(frame) = stream.receiving.as_mut().and_then(|receiving| receiving.next_frame(id, self.grown_window))
        {
            batch.put(frame);
        }
        let Some(sending) = stream.sending.as_mut().filter(|sending| sending.has_frame()) else { return 0 };
        if sending.queued > 0 && length_max == 0 {
            if !mem::replace(&mut stream.is_blocked, true) {
                self.blocked.push_back(id);
            }
            return 0;
        }
        let bytes = sending.transmit(id, length_max, batch);
        if sending.in_batch.is_none() {
            self.in_batch.push(id);
        }
        *sending.in_batch.get_or_insert(0) += bytes;
        if sending.is_end_sent {
            self.retire_if_over(id);
        } else if sending.has_frame() && !mem::replace(&mut stream.is_scheduled, true) {
            self.scheduled.push_back(id);
        }
        bytes
    }

    /// Returns the record with the close frame, which is empty if the peer gets none.
    pub(in crate::carrier::qmux) fn last_record(&mut self) -> Vec<u8> {
        let mut batch = Batch::default();
        if let Some(farewell) = self.farewell {
            if !self.are_parameters_sent {
                batch.put(Frame::Parameters(self.own));
            }
            batch.put(Frame::Close(farewell));
            batch.finish();
        }
        batch.into_buffer()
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
