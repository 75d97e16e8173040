//! Applies the peer's frames.

use std::mem;

use super::{Mux, kind_of, stream_id};
use crate::{
    ErrorKind, Executed, RpcError,
    carrier::{
        errors::{closed, closed_by_peer, lost},
        qmux::{
            frame::{BIDIRECTIONAL, Close, Frame, Parameters, Violation},
            in_flight::STEP_BYTES_MIN,
            stream::{End, Receiving, Sending, Stream},
        },
    },
};

impl Mux {
    /// Processes the next bytes of the connection. A violation of the protocol closes it.
    pub(in crate::carrier::qmux) fn receive(&mut self, bytes: &[u8]) {
        let mut records = mem::take(&mut self.records);
        let received = records.split(bytes, |mut frames| {
            if frames.len() as u64 >= STEP_BYTES_MIN {
                self.peers_bulk += frames.len() as u64;
            }
            while !frames.is_empty() && self.end.is_none() {
                self.apply(Frame::read(&mut frames)?)?;
            }
            Ok(())
        });
        match received {
            Ok(()) => self.records = records,
            Err(Violation(code, what)) => {
                let message = match self.peer {
                    Some(_) => format!("the peer violated the QMux protocol: {what}"),
                    None => format!("the peer does not speak rpcnet ({what}): check the address and its scheme"),
                };
                self.close(RpcError::new(ErrorKind::Protocol, Executed::Maybe, message), Some(Close::Transport(code)));
            }
        }
    }

    fn apply(&mut self, frame: Frame<'_>) -> Result<(), Violation> {
        if matches!(frame, Frame::Parameters(_)) == self.peer.is_some() {
            return Err(Violation::FIRST_FRAME);
        }
        match frame {
            Frame::Parameters(peer) => self.start(peer),
            Frame::Stream { id, offset, data, is_last } => {
                self.extend(id, offset, data, is_last.then_some(End::Finished))?;
            }
            Frame::Reset { id, final_size } => self.extend(id, final_size, &[], Some(End::Reset))?,
            Frame::Stop { id } => {
                self.admit(id, true)?;
                if let Some(sending) = self.sending(id).filter(|sending| !sending.is_end_sent) {
                    sending.reset();
                    let waker = sending.waker.take();
                    self.wakers.extend(waker);
                    self.schedule(id);
                }
            }
            Frame::MaxStreamData { id, limit } => {
                self.admit(id, true)?;
                if self.sending(id).is_some_and(|sending| sending.credit.raise(limit)) {
                    self.schedule(id);
                }
            }
            Frame::MaxData(limit) => self.has_work |= self.sent.raise(limit),
            Frame::MaxStreams { kind, limit } => self.has_changed |= self.opened[kind].raise(limit),
            Frame::Ping(sequence) if sequence < self.peers_next_ping => return Err(Violation::PING_NUMBER),
            Frame::Ping(sequence) => {
                self.peers_next_ping = sequence + 1;
                self.pong_due = Some(sequence);
                self.has_work = true;
            }
            Frame::Pong(sequence) if sequence >= self.pings => return Err(Violation::PONG_NUMBER),
            Frame::Pong(sequence) => {
                self.pongs = self.pongs.max(sequence + 1);
                self.has_changed = true;
            }
            Frame::Close(Close::Application(code)) => self.close(closed_by_peer(code), None),
            Frame::Close(Close::Transport(0)) => self.close(closed().by_refusal(), None),
            Frame::Close(Close::Transport(code)) => {
                self.close(lost(format!("the peer closed the connection with the QMux error {code:#x}")), None);
            }
            Frame::Ignored => {}
        }
        Ok(())
    }

    fn start(&mut self, peer: Parameters) {
        self.sent.raise(peer.connection_window);
        for (opened, limit) in self.opened.iter_mut().zip(peer.streams_max) {
            opened.raise(limit);
        }
        let first = stream_id(0, BIDIRECTIONAL, self.is_server);
        if let Some(sending) = self.sending(first) {
            sending.credit.raise(peer.stream_windows[1 + BIDIRECTIONAL]);
            self.schedule(first);
        }
        self.peer = Some(peer);
        self.has_changed = true;
    }

    /// Adds `data` at `offset` to a stream. For a reset, `offset` is the final size, which may include unsent data.
    fn extend(&mut self, id: u64, offset: u64, data: &[u8], end: Option<End>) -> Result<(), Violation> {
        self.admit(id, false)?;
        let Some(receiving) = self.streams.get_mut(&id).and_then(|stream| stream.receiving.as_mut()) else {
            // A reset may follow the end of a stream that is over.
            return if data.is_empty() { Ok(()) } else { Err(Violation::FINAL_SIZE) };
        };
        let before = receiving.window.used;
        if offset != before && end != Some(End::Reset) {
            return Err(Violation::GAP);
        }
        receiving.extend_to(offset + data.len() as u64, end, &mut self.received)?;
        let kept = if receiving.is_dropped { 0 } else { data.len() };
        if kept > 0 {
            receiving.push(data);
        }
        self.unread += kept;
        self.has_work |= self.received.release(receiving.window.used - before - kept as u64);
        self.wakers.extend(receiving.waker.take());
        if end.is_some() {
            self.retire_if_over(id);
        }
        Ok(())
    }

    /// Checks a frame about the direction in which this end `sends`, or about the other one. If the stream is new, it
    /// is created together with the peer's streams before it (RFC 9000, section 3.2).
    fn admit(&mut self, id: u64, sends: bool) -> Result<(), Violation> {
        let number = id >> 2;
        let kind = kind_of(id);
        let is_own = self.is_own(id);
        if kind != BIDIRECTIONAL && sends != is_own || is_own && number >= self.opened[kind].used {
            return Err(Violation::STREAM_STATE);
        }
        let first_new = self.incoming[kind].used;
        if is_own || number < first_new {
            return Ok(());
        }
        if !self.incoming[kind].take(number + 1 - first_new) {
            return Err(Violation::STREAM_LIMIT);
        }
        let limit = self.peer.unwrap_or_default().stream_windows[0];
        for number in first_new..=number {
            let sending = (kind == BIDIRECTIONAL).then(|| Sending::new(limit));
            let receiving = Some(Receiving::new(self.own.stream_windows[1 + kind]));
            let stream = Stream { sending, receiving, ..Stream::default() };
            self.streams.insert(stream_id(number, kind, !self.is_server), stream);
        }
        self.has_changed = true;
        Ok(())
    }
}
