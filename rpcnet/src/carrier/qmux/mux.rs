//! The state of a connection, without IO: its streams, and the operations of the session on them.
//!
//! [`receive`] applies the peer's frames, and [`transmit`] chooses the frames to send. Due frames are not queued but
//! derived from the state, so a peer that does not read cannot make them accumulate.

mod receive;
mod transmit;

use std::{
    collections::{BTreeMap, VecDeque},
    mem,
    task::{Context, Poll, Waker},
};

use bytes::Bytes;

use super::{
    frame::{BIDIRECTIONAL, Close, Parameters, UNIDIRECTIONAL},
    record::Splitter,
    stream::{End, FlowCredit, ReceiveWindow, Receiving, Sending, Stream},
};
use crate::{RpcError, carrier::errors::stream_reset};

#[derive(Debug, Default)]
pub(super) struct Mux {
    is_server: bool,
    own: Parameters,
    pub(super) peer: Option<Parameters>,
    are_parameters_sent: bool,
    records: Splitter,
    streams: BTreeMap<u64, Stream>,
    /// The streams that may have frames to send, in the order of their turns.
    scheduled: VecDeque<u64>,
    /// The streams whose data waits for the connection's credit or for room on the link. Their turns come first.
    blocked: VecDeque<u64>,
    /// The streams with frames in the batch that is being written.
    in_batch: Vec<u64>,
    /// For each kind: this end's streams, the peer's streams, and the number of accepted streams.
    opened: [FlowCredit; 2],
    incoming: [ReceiveWindow; 2],
    accepted: [u64; 2],
    sent: FlowCredit,
    received: ReceiveWindow,
    unread: usize,
    /// The size to which the window of a stream grows when it first moves, or 0.
    grown_window: u64,
    /// The number of pings that were sent, and the number up to the latest one that was answered.
    pub(super) pings: u64,
    pub(super) pongs: u64,
    is_ping_due: bool,
    /// The peer's latest ping, if it was not answered. Earlier ones need no answer.
    pong_due: Option<u64>,
    /// The lowest sequence number that the peer's next ping may have.
    peers_next_ping: u64,
    /// The total size of the large records that have arrived, which indicate a queue at the peer.
    pub(super) peers_bulk: u64,
    /// Why the connection has ended, and the frame that tells the peer.
    pub(super) end: Option<RpcError>,
    farewell: Option<Close>,
    /// Whether there may be frames to send, and whether a batch is being written.
    has_work: bool,
    is_writing: bool,
    /// Whether a stream can be opened or accepted, a ping was answered, or the connection has ended.
    pub(super) has_changed: bool,
    /// The tasks to wake when the lock is released.
    pub(super) wakers: Vec<Waker>,
}

impl Mux {
    pub(super) fn new(is_server: bool, own: Parameters) -> Self {
        // A session expects up to a tenth of these limits to be withheld, as by QUIC.
        let received = ReceiveWindow::new(own.connection_window, 10);
        let incoming = own.streams_max.map(|max| ReceiveWindow::new(max, 10));
        let mut mux = Self { is_server, own, received, incoming, has_work: true, ..Self::default() };
        if !is_server {
            mux.opened[BIDIRECTIONAL].raise(1);
            mux.sent.raise(EARLY_BYTES);
        }
        mux
    }

    /// Gives all streams that are read the window of unidirectional ones.
    pub(super) fn widen_streams(&mut self) {
        self.grown_window = self.own.stream_windows[1 + UNIDIRECTIONAL];
    }

    /// Returns whether the connection's task has something to do.
    pub(super) fn needs_driver(&self) -> bool {
        self.has_work && !self.is_writing || self.end.is_some()
    }

    /// Returns the number of bytes that have arrived on all streams.
    pub(super) fn stream_bytes_received(&self) -> u64 {
        self.received.used
    }

    /// Returns the number of received bytes that wait in memory.
    pub(super) fn unread(&self) -> usize {
        self.unread + self.records.buffered()
    }

    /// Returns the memory of the unread bytes, and of the streams that wait to be accepted.
    pub(super) fn unread_memory(&self) -> usize {
        let unaccepted = self.incoming[BIDIRECTIONAL].used - self.accepted[BIDIRECTIONAL];
        self.unread() + unaccepted as usize * UNACCEPTED_STREAM_BYTES
    }

    pub(super) fn check_open(&self) -> Result<(), RpcError> {
        self.end.clone().map_or(Ok(()), Err)
    }

    /// Opens a stream, and returns its id. Returns `None` while the peer permits no more.
    pub(super) fn open(&mut self, kind: usize) -> Option<Result<u64, RpcError>> {
        if let Err(error) = self.check_open() {
            return Some(Err(error));
        }
        if self.opened[kind].left() == 0 {
            return None;
        }
        let id = stream_id(self.opened[kind].used, kind, self.is_server);
        self.opened[kind].used += 1;
        let sending = Some(Sending::new(self.peer.map_or(EARLY_BYTES, |peer| peer.stream_windows[1 + kind])));
        let receiving = (kind == BIDIRECTIONAL).then(|| Receiving::new(self.own.stream_windows[0]));
        self.streams.insert(id, Stream { sending, receiving, ..Stream::default() });
        Some(Ok(id))
    }

    /// Returns the id of the peer's next stream, if there is one. After the end of the connection, only unidirectional
    /// streams are still accepted, since they contain responses.
    pub(super) fn accept(&mut self, kind: usize) -> Option<Result<u64, RpcError>> {
        let number = self.accepted[kind];
        if number == self.incoming[kind].used || self.end.is_some() && kind != UNIDIRECTIONAL {
            return self.end.clone().map(Err);
        }
        self.accepted[kind] += 1;
        Some(Ok(stream_id(number, kind, !self.is_server)))
    }

    /// Requests a ping. Returns the value that [`Mux::pongs`] has once it is answered.
    pub(super) fn ping(&mut self) -> Result<u64, RpcError> {
        self.is_ping_due = true;
        self.has_work = true;
        self.check_open().map(|()| self.pings + 1)
    }

    /// Ends the connection, unless it has ended. Unsent data is discarded, so that it provably never leaves. Data that
    /// has arrived can still be read, unless there is a `farewell` to send.
    pub(super) fn close(&mut self, error: RpcError, farewell: Option<Close>) {
        if self.end.is_some() {
            return;
        }
        self.end = Some(error);
        self.farewell = farewell;
        self.has_changed = true;
        for stream in self.streams.values_mut() {
            if let Some(sending) = &mut stream.sending {
                sending.reset();
                self.wakers.extend(sending.waker.take());
            }
            if let Some(receiving) = &mut stream.receiving {
                self.wakers.extend(receiving.waker.take());
                if farewell.is_some() {
                    self.unread -= receiving.clear();
                    receiving.end = None;
                }
            }
        }
    }

    /// Returns the next data of a stream. The data before a reset or the end of the connection is delivered first.
    pub(super) fn poll_receive(&mut self, id: u64, cx: &Context<'_>) -> Poll<Result<Option<Bytes>, RpcError>> {
        let Some(receiving) = self.receiving(id) else { return Poll::Ready(Err(stream_reset())) };
        if let Some(chunk) = receiving.pop() {
            if receiving.window.release(chunk.len() as u64) && receiving.may_need_window() {
                self.schedule(id);
            }
            self.release(chunk.len());
            return Poll::Ready(Ok(Some(chunk)));
        }
        if receiving.end == Some(End::Finished) {
            return Poll::Ready(Ok(None));
        }
        self.poll_failure(id, cx).map(Err)
    }

    pub(super) fn expect_end_within(&mut self, id: u64, bytes: usize) {
        if let Some(receiving) = self.receiving(id) {
            receiving.expected_end = Some(receiving.window.used + bytes as u64);
        }
    }

    pub(super) fn poll_failure(&mut self, id: u64, cx: &Context<'_>) -> Poll<RpcError> {
        match self.receiving(id).filter(|receiving| receiving.end != Some(End::Reset)) {
            Some(receiving) => register(&mut receiving.waker, cx),
            None => return Poll::Ready(stream_reset()),
        }
        self.end.clone().map_or(Poll::Pending, Poll::Ready)
    }

    pub(super) fn drop_receiving(&mut self, id: u64) {
        let Some(receiving) = self.receiving(id) else { return };
        receiving.is_dropped = true;
        let has_ended = receiving.end.is_some();
        let bytes = receiving.clear();
        self.release(bytes);
        if has_ended { self.retire_if_over(id) } else { self.schedule(id) }
    }

    /// Takes all of `chunks`, unless the stream has too much unsent data.
    pub(super) fn poll_send(&mut self, id: u64, chunks: &mut [Bytes], cx: &Context<'_>) -> Poll<Result<(), RpcError>> {
        let sending = self.open_sending(id)?;
        if sending.queued >= QUEUED_BYTES_MAX {
            register(&mut sending.waker, cx);
            return Poll::Pending;
        }
        chunks.iter_mut().filter(|chunk| !chunk.is_empty()).for_each(|chunk| sending.push(mem::take(chunk)));
        self.schedule(id);
        Poll::Ready(Ok(()))
    }

    pub(super) fn finish(&mut self, id: u64) -> Result<(), RpcError> {
        self.open_sending(id)?.end = Some(End::Finished);
        self.schedule(id);
        Ok(())
    }

    /// Returns the number of bytes that the socket has not taken yet.
    pub(super) fn unwritten(&mut self, id: u64) -> usize {
        self.open_sending(id).map_or(0, |sending| sending.queued + sending.in_batch.unwrap_or(0))
    }

    /// Returns `Ready` when the socket has taken all data, and the end if there is one, or the stream has failed.
    pub(super) fn poll_written(&mut self, id: u64, cx: &Context<'_>) -> Poll<()> {
        match self.open_sending(id) {
            Ok(sending)
                if sending.queued > 0 || sending.in_batch.is_some() || sending.end.is_some() != sending.is_end_sent =>
            {
                register(&mut sending.waker, cx);
                Poll::Pending
            }
            _ => Poll::Ready(()),
        }
    }

    pub(super) fn drop_sending(&mut self, id: u64) {
        let Some(sending) = self.sending(id) else { return };
        sending.is_dropped = true;
        if sending.end.is_none() {
            sending.reset();
        }
        if sending.is_end_sent { self.retire_if_over(id) } else { self.schedule(id) }
    }

    fn sending(&mut self, id: u64) -> Option<&mut Sending> {
        self.streams.get_mut(&id)?.sending.as_mut()
    }

    /// Returns the sending half of a stream, or the reason why it has failed.
    fn open_sending(&mut self, id: u64) -> Result<&mut Sending, RpcError> {
        self.check_open()?;
        self.sending(id).filter(|sending| sending.end != Some(End::Reset)).ok_or_else(stream_reset)
    }

    fn receiving(&mut self, id: u64) -> Option<&mut Receiving> {
        self.streams.get_mut(&id)?.receiving.as_mut()
    }

    /// Records that buffered bytes were read or discarded.
    fn release(&mut self, bytes: usize) {
        self.unread -= bytes;
        self.has_work |= self.received.release(bytes as u64);
    }

    /// Gives a stream a turn to send its frames.
    fn schedule(&mut self, id: u64) {
        if let Some(stream) = self.streams.get_mut(&id)
            && !mem::replace(&mut stream.is_scheduled, true)
        {
            self.scheduled.push_back(id);
            self.has_work = true;
        }
    }

    /// Forgets a stream that is over, so that the peer may open another one.
    fn retire_if_over(&mut self, id: u64) {
        if self.streams.get_mut(&id).is_some_and(Stream::is_over) {
            if self.streams.remove(&id).is_some_and(|stream| stream.is_blocked) {
                self.blocked.retain(|blocked| *blocked != id);
            }
            if !self.is_own(id) {
                self.has_work |= self.incoming[kind_of(id)].release(1);
            }
        }
    }

    fn is_own(&self, id: u64) -> bool {
        id & 1 == u64::from(self.is_server)
    }
}

/// Returns the id of a stream (RFC 9000, section 2.1).
fn stream_id(number: u64, kind: usize, is_servers: bool) -> u64 {
    number << 2 | (kind as u64) << 1 | u64::from(is_servers)
}

fn kind_of(id: u64) -> usize {
    (id >> 1 & 1) as usize
}

pub(super) fn register(slot: &mut Option<Waker>, cx: &Context<'_>) {
    if !slot.as_ref().is_some_and(|waker| waker.will_wake(cx.waker())) {
        *slot = Some(cx.waker().clone());
    }
}

/// The data that a client may send on its first stream before it knows the server's windows. The hello fits, which
/// saves a round trip.
const EARLY_BYTES: u64 = 1024;

/// The number of unsent bytes at which the sender of a stream waits. It is more than a batch.
const QUEUED_BYTES_MAX: usize = 256 * 1024;

/// The memory of a stream without data, with its share of the map's nodes.
const UNACCEPTED_STREAM_BYTES: usize = 2 * size_of::<Stream>();
