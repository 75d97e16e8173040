//! Sends packets in the endpoint's task.

use std::{
    cell::Cell,
    collections::VecDeque,
    io, mem,
    task::{Context, Poll, ready},
};

use s2n_quic_core::{
    io::tx::{self, Queue as _},
    path::{MINIMUM_MAX_DATAGRAM_SIZE, Tuple},
};

use super::{
    super::event_loop::Transmit,
    batch::{BATCH_BYTES_MAX, Batch},
    packet_sink::PacketSink,
    poll_yield,
};

pub(super) struct Sender<O> {
    sink: O,
    /// The maximum size of a packet.
    packet_bytes_max: usize,
    /// The maximum number of packets per system call. This is 1 after the system has rejected a batch.
    segments_max: usize,
    /// The buffer of the open batch, while the endpoint is transmitting. Otherwise, it is empty.
    buffer: Box<[u8]>,
    /// The batch that the next packet may join.
    open: Option<Batch>,
    /// Batches that did not fit into the send buffer.
    unsent: VecDeque<(Batch, Box<[u8]>)>,
    /// The number of batches that may still be sent in this poll.
    sends_left: usize,
    /// The number of replies to new clients that may still be sent once `sends_left` is zero.
    extra_replies_left: usize,
    /// Whether the next poll yields to the runtime.
    must_yield: bool,
}

impl<O: PacketSink> Sender<O> {
    pub(super) fn new(sink: O, segments_max: usize, max_mtu: u16) -> Self {
        Self {
            segments_max,
            sink,
            packet_bytes_max: usize::from(max_mtu).min(BATCH_BYTES_MAX),
            buffer: Box::default(),
            open: None,
            unsent: VecDeque::new(),
            sends_left: SENDS_MAX,
            extra_replies_left: EXTRA_REPLIES_MAX,
            must_yield: false,
        }
    }

    /// Sends the packets of a rejected batch one by one, since some network devices do not support batches. The system
    /// may also have rejected the batch because the address is unreachable. In that case, the single packets fail as
    /// well, and later packets are still sent in batches.
    fn send_singly(&mut self, batch: &Batch) {
        for (single, bytes) in batch.singles(&self.buffer[..batch.bytes]) {
            match self.sink.send(&single, bytes) {
                Ok(()) => self.segments_max = 1,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    self.unsent.push_back((single, bytes.into()));
                }
                Err(_) => {}
            }
        }
    }
}

impl<O: PacketSink> Transmit for Sender<O> {
    fn renew(&mut self) -> bool {
        let was_cut_short = self.sends_left == 0 || !self.unsent.is_empty();
        for (batch, bytes) in self.unsent.drain(..) {
            // Without the runtime, a batch cannot wait for room. It is lost, so that it does not block later ones.
            let _ = self.sink.send(&batch, &bytes);
        }
        self.sink.stop_waiting();
        self.sends_left = SENDS_MAX;
        was_cut_short
    }

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if !self.unsent.is_empty() {
            while let Some((batch, bytes)) = self.unsent.front() {
                ready!(self.sink.poll_send(cx, batch, bytes));
                self.unsent.pop_front();
            }
            self.sink.stop_waiting();
        } else if self.sends_left == 0 {
            ready!(poll_yield(&mut self.must_yield, cx));
        } else {
            // `Ready` would mean that there is capacity again, but the sender had not run out of capacity.
            return Poll::Pending;
        }
        self.sends_left = SENDS_MAX;
        Poll::Ready(())
    }

    fn queue(&mut self, write: impl FnOnce(&mut Self)) {
        self.extra_replies_left = EXTRA_REPLIES_MAX;
        write(self);
        self.flush();
        if !self.buffer.is_empty() {
            BUFFER.set(Some(mem::take(&mut self.buffer)));
        }
    }
}

impl<O: PacketSink> tx::Queue for Sender<O> {
    type Handle = Tuple;

    const SUPPORTS_ECN: bool = true;

    fn push<M: tx::Message<Handle = Tuple>>(&mut self, mut message: M) -> Result<tx::Outcome, tx::Error> {
        if self.buffer.is_empty() {
            self.buffer = BUFFER.take().unwrap_or_else(|| vec![0; BATCH_BYTES_MAX].into());
        }
        if self.open.as_ref().is_some_and(|batch| !batch.takes(&mut message)) {
            self.flush();
        }
        let is_over_budget = self.open.is_none() && !self.has_capacity();
        if is_over_budget && belongs_to_connection(&message) {
            return Err(tx::Error::AtCapacity);
        }
        let (len, is_open) = match &mut self.open {
            Some(batch) => (batch.append(&mut message, &mut self.buffer)?, true),
            None => {
                let (batch, is_open) = Batch::start(&mut message, &mut self.buffer, self.packet_bytes_max)?;
                // Over budget, packets that belong to no connection are dropped, because s2n-quic 1.91 would queue any
                // number of them. For example, a flood of datagrams causes many stateless resets. Some replies to new
                // clients are sent nevertheless, because a client that receives none waits for a second.
                if is_over_budget {
                    if !self.unsent.is_empty() || self.extra_replies_left == 0 || !has_long_header(&self.buffer) {
                        return Ok(tx::Outcome { len: 0, index: 0 });
                    }
                    self.extra_replies_left -= 1;
                }
                self.open = Some(batch);
                (batch.bytes, is_open)
            }
        };
        if !is_open || self.open.is_some_and(|batch| !batch.has_room(self.segments_max)) {
            self.flush();
        }
        Ok(tx::Outcome { len, index: 0 })
    }

    /// Sends the open batch.
    fn flush(&mut self) {
        let Some(batch) = self.open.take() else {
            return;
        };
        self.sends_left = self.sends_left.saturating_sub(1);
        self.must_yield |= self.sends_left == 0;
        let bytes = &self.buffer[..batch.bytes];
        // Batches that are already waiting must be sent first.
        let sent =
            if self.unsent.is_empty() { self.sink.send(&batch, bytes) } else { Err(io::ErrorKind::WouldBlock.into()) };
        match sent {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => self.unsent.push_back((batch, bytes.into())),
            Err(error) if batch.segments > 1 && may_be_its_size(&error) => self.send_singly(&batch),
            // After other errors, the batch is lost, as in any network. QUIC detects that and recovers.
            Ok(()) | Err(_) => {}
        }
    }

    fn capacity(&self) -> usize {
        if self.unsent.is_empty() { self.sends_left } else { 0 }
    }
}

/// Returns whether a packet belongs to a connection. For such a packet, `can_gso` requires room for the maximum size on
/// its path, which is at least 1,200 bytes. For other packets, it requires room only for the actual size, which is
/// smaller.
fn belongs_to_connection<M: tx::Message<Handle = Tuple>>(message: &M) -> bool {
    !message.can_gso(usize::from(MINIMUM_MAX_DATAGRAM_SIZE) - 1, 0)
}

/// Returns whether a packet has a long header (RFC 9000, section 17.2). Of the packets that belong to no connection,
/// replies to new clients have one (Retry, Version Negotiation, and refusals), and stateless resets have none.
fn has_long_header(packet: &[u8]) -> bool {
    packet.first().is_some_and(|first| first & 0x80 != 0)
}

/// Returns whether the system may have rejected a batch because it does not support batches (EINVAL or EIO).
pub(super) fn may_be_its_size(error: &io::Error) -> bool {
    const EIO: i32 = 5;
    error.kind() == io::ErrorKind::InvalidInput || error.raw_os_error() == Some(EIO)
}

/// The maximum number of batches in one poll, for all connections together. This is 1 MiB if they have the maximum
/// size.
const SENDS_MAX: usize = 16;

/// The maximum number of replies to new clients that one iteration of the event loop may send although the limit of
/// `SENDS_MAX` batches is reached. Sending them takes about a millisecond.
const EXTRA_REPLIES_MAX: usize = 256;

thread_local! {
    /// The buffer in which batches are assembled, shared by all endpoints of a thread.
    static BUFFER: Cell<Option<Box<[u8]>>> = const { Cell::new(None) };
}

#[cfg(test)]
mod tests;
