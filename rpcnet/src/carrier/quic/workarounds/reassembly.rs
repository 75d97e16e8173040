//! Limits the cost of stream data that arrives with gaps, and of missing acknowledgements.
//!
//! - Data behind a gap takes memory, and the server cannot read it. One byte in each memory page is enough to make QUIC
//!   allocate memory for a whole flow-control window. [`Received::unread`] returns how much QUIC buffers.
//! - s2n-quic 1.91 keeps the fragments of a stream in a list, and searches it from the end for the position of each
//!   frame. With 100,000 fragments, which fit into a megabyte, processing one packet takes 20 ms. So small frames that
//!   arrive out of order are counted, and too many of them close the connection. Normal packet loss and reordering
//!   cause far fewer of them.
//! - s2n-quic 1.91 also keeps a list of retired connection ids. An id stays there for three round-trip times, which a
//!   client can inflate to half a minute by delaying its acknowledgements. So the frames that retire ids are counted as
//!   well.
//! - For each stream with unacknowledged data, s2n-quic 1.91 keeps a table that grows with the number of packets sent
//!   since then. A peer can provoke any number of small packets by sending pings, and acknowledge none. So small
//!   packets are counted until they are acknowledged. The congestion window limits the number of large ones.
//!
//! Also makes room for resets. If s2n-quic 1.91 resets a stream that is blocked at its flow-control limit, the final
//! size exceeds the limit by up to one packet, and the receiver may close the connection. So each side announces a
//! lower limit than its QUIC library enforces.

#[cfg(any(test, feature = "fuzzing"))]
pub(super) mod fuzzing;

use std::{
    collections::{BTreeMap, VecDeque},
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering},
    },
};

use parking_lot::Mutex;
use s2n_quic::{
    connection::Handle,
    provider::{
        event::{ConnectionInfo, ConnectionMeta, Subscriber, events},
        packet_interceptor::PacketInterceptor,
    },
};
use s2n_quic_core::{
    crypto::scatter,
    event::api::Subject,
    frame::FrameMut,
    packet::interceptor::{DecoderBufferMut, Packet},
};
use tokio::sync::Notify;

use super::{
    new_streams::{NewStreams, StreamIds, opens_forbidden, stream_type},
    reserved_addresses,
};
use crate::{carrier::flow_control::Windows, limits::Accounts};

/// Observes the frames of each connection.
pub(crate) struct FrameObserver {
    windows: Windows,
    /// Each connection holds a clone, so the reference count shows the number of connections.
    connections: Arc<()>,
    state: Arc<FilterState>,
    /// `None` on a client.
    accounts: Option<Arc<Accounts>>,
}

/// Removes the contents of received packets if their connection has exceeded a limit of this module. An empty packet is
/// a protocol violation, so s2n-quic closes the connection. Also lowers the limits in MAX_STREAM_DATA frames that are
/// sent.
pub(crate) struct PacketFilter {
    state: Arc<FilterState>,
    /// `None` on a client.
    accounts: Option<Arc<Accounts>>,
    /// The number of bytes by which the announced limit of a stream is lower than the enforced one.
    reserve: u32,
}

/// The state that [`FrameObserver`] sets for [`PacketFilter`]. Both run in the endpoint's task.
#[derive(Default)]
struct FilterState {
    /// The id of the connection to close. Set when a connection that has exceeded a limit receives another packet.
    refused: AtomicU64,
    /// Whether the packet that is being written has a MAX_STREAM_DATA frame. Other packets need not be decoded.
    has_limit: AtomicBool,
    /// The number of bytes by which the limits of that packet's bidirectional streams are lowered in addition.
    narrowing: AtomicU32,
    /// Whether `forbidden` applies to the packet that is being read.
    is_restricted: AtomicBool,
    /// The streams that this packet must not open, and the address of its connection.
    forbidden: Mutex<Option<(StreamIds, SocketAddr)>>,
}

/// Returns the observer and the filter for an endpoint. A server has `accounts`.
pub(in super::super) fn observe(windows: Windows, accounts: Option<Arc<Accounts>>) -> (FrameObserver, PacketFilter) {
    let state = Arc::new(FilterState { refused: AtomicU64::new(u64::MAX), ..FilterState::default() });
    // With small windows, a larger reserve could prevent the peer from sending.
    let reserve = (windows.stream / 2).min(RESET_RESERVE_BYTES) as u32;
    let filter = PacketFilter { state: Arc::clone(&state), accounts: accounts.clone(), reserve };
    (FrameObserver { windows, connections: Arc::default(), state, accounts }, filter)
}

// The methods are inlined, so that the compiler omits the parts of the events that they do not read.
impl Subscriber for FrameObserver {
    type ConnectionContext = Received;

    fn create_connection_context(&mut self, _: &ConnectionMeta, _: &ConnectionInfo<'_>) -> Received {
        Received::new(self.windows, Arc::clone(&self.connections))
    }

    fn on_connection_started(
        &mut self,
        received: &mut Received,
        _: &ConnectionMeta,
        started: &events::ConnectionStarted<'_>,
    ) {
        let addr = reserved_addresses::reveal(started.path.remote_addr.clone().into());
        received.new_streams =
            self.accounts.as_ref().map(|accounts| (NewStreams::new(accounts.count_streams(addr.into())), addr));
    }

    #[inline]
    fn on_packet_received(&mut self, received: &mut Received, meta: &ConnectionMeta, _: &events::PacketReceived) {
        received.add_packet();
        let forbidden =
            received.new_streams.as_ref().and_then(|(new, addr)| Some((new.forbidden(&received.next_ids)?, *addr)));
        self.state.is_restricted.store(forbidden.is_some(), Ordering::Relaxed);
        if forbidden.is_some() {
            *self.state.forbidden.lock() = forbidden;
        }
        if received.is_refused {
            self.state.refused.store(meta.id, Ordering::Relaxed);
        }
    }

    #[inline]
    fn on_packet_sent(&mut self, received: &mut Received, _: &ConnectionMeta, packet: &events::PacketSent) {
        if let events::PacketHeader::OneRtt { number, .. } = packet.packet_header {
            received.on_sent(number, packet.packet_len);
        }
    }

    #[inline]
    fn on_frame_sent(&mut self, received: &mut Received, _: &ConnectionMeta, sent: &events::FrameSent) {
        if let events::Frame::MaxStreamData { .. } = sent.frame {
            let narrowing = if received.is_wide { 0 } else { self.windows.stream_max - self.windows.stream };
            self.state.has_limit.store(true, Ordering::Relaxed);
            self.state.narrowing.store(narrowing as u32, Ordering::Relaxed);
        }
    }

    fn on_packet_skipped(&mut self, received: &mut Received, _: &ConnectionMeta, skipped: &events::PacketSkipped) {
        if let events::KeySpace::OneRtt { .. } = skipped.space {
            received.on_skipped(skipped.number);
        }
    }

    #[inline]
    fn on_ack_range_received(
        &mut self,
        received: &mut Received,
        _: &ConnectionMeta,
        ack: &events::AckRangeReceived<'_>,
    ) {
        received.on_acknowledged(*ack.ack_range.end());
    }

    #[inline]
    fn on_frame_received(&mut self, received: &mut Received, _: &ConnectionMeta, frame: &events::FrameReceived<'_>) {
        if let Some((new, _)) = &mut received.new_streams {
            new.on_frame(&frame.frame, &received.next_ids);
        }
        match frame.frame {
            events::Frame::Stream { id, offset, len, .. } => {
                received.add_stream_frame(id, offset, len.into());
            }
            events::Frame::Crypto { .. } | events::Frame::RetireConnectionId { .. } => received.add_rare_frame(),
            _ => {}
        }
    }

    #[inline]
    fn on_rx_stream_progress(
        &mut self,
        received: &mut Received,
        _: &ConnectionMeta,
        progress: &events::RxStreamProgress,
    ) {
        received.add_progress(progress.bytes);
    }
}

impl PacketInterceptor for PacketFilter {
    /// Called for each packet after [`FrameObserver::on_packet_received`], and before its frames are processed.
    #[inline]
    fn intercept_rx_payload<'a>(
        &mut self,
        subject: &Subject,
        _: &Packet,
        payload: DecoderBufferMut<'a>,
    ) -> DecoderBufferMut<'a> {
        match subject {
            Subject::Connection { id, .. } if *id == self.state.refused.load(Ordering::Relaxed) => {
                DecoderBufferMut::new(&mut [])
            }
            _ if self.state.is_restricted.load(Ordering::Relaxed) => self.unless_flooding(payload),
            _ => payload,
        }
    }

    #[inline]
    fn intercept_tx_payload(&mut self, _: &Subject, _: &Packet, payload: &mut scatter::Buffer<'_>) {
        if self.state.has_limit.load(Ordering::Relaxed) {
            self.state.has_limit.store(false, Ordering::Relaxed);
            // The data of the last STREAM frame may be stored separately. No frame follows it.
            lower_limits(
                payload.inner_mut().0.as_mut_slice(),
                self.reserve,
                self.state.narrowing.load(Ordering::Relaxed),
            );
        }
    }
}

impl PacketFilter {
    /// Removes the contents of a packet that opens too many streams.
    #[cold]
    fn unless_flooding<'a>(&self, payload: DecoderBufferMut<'a>) -> DecoderBufferMut<'a> {
        let frames = payload.into_less_safe_slice();
        let forbidden = self.state.forbidden.lock().take();
        match (forbidden, &self.accounts) {
            (Some((ids, addr)), Some(accounts)) if opens_forbidden(frames, &ids) => {
                accounts.log(addr, "client disconnected: its address opens too many streams at once", "");
                DecoderBufferMut::new(&mut [])
            }
            _ => DecoderBufferMut::new(frames),
        }
    }
}

/// Reduces the limits in all MAX_STREAM_DATA frames of a packet by `reserve` bytes. The limit of a bidirectional
/// stream is also reduced by `narrowing`.
#[cold]
fn lower_limits(frames: &mut [u8], reserve: u32, narrowing: u32) {
    let mut end = 0;
    while let Ok((frame, rest)) = DecoderBufferMut::new(&mut frames[end..]).decode::<FrameMut<'_>>() {
        let reserve = match frame {
            FrameMut::MaxStreamData(frame) if is_bidirectional(frame.stream_id.as_u64()) => Some(reserve + narrowing),
            FrameMut::MaxStreamData(_) => Some(reserve),
            _ => None,
        };
        let rest = rest.len();
        end = frames.len() - rest;
        // The frame ends with the limit. It takes at least four bytes, because windows have at least 16 KiB. If it
        // takes eight, its lower half may be smaller than the reserve, which is rare.
        if let Some(reserve) = reserve
            && let Some(limit) = frames[..end].last_chunk_mut::<4>()
        {
            *limit = u32::from_be_bytes(*limit).saturating_sub(reserve).to_be_bytes();
        }
    }
}

/// See RFC 9000, section 2.1.
fn is_bidirectional(stream: u64) -> bool {
    stream & 2 == 0
}

/// The read offset of a stream. After this value is dropped, the stream counts as not being read.
///
/// The lowest bit tells whether the reader waits for data at this offset. The other bits contain the offset.
#[derive(Debug, Default)]
pub(super) struct ReadOffset(Arc<AtomicU64>);

impl ReadOffset {
    /// Starts counting the unread bytes of a stream.
    pub(super) fn begin(connection: &mut Handle, stream: u64) -> Self {
        let position = Self::default();
        let read = Arc::clone(&position.0);
        // This fails if the connection is closed, and then there is nothing to count.
        let _ = connection.query_event_context_mut(|received: &mut Received| received.begin_reading(stream, read));
        position
    }

    /// Advances the read offset by `bytes`. May only be called by the stream's reader.
    pub(super) fn advance(&self, bytes: usize) {
        let offset = self.0.load(Ordering::Relaxed) >> 1;
        self.0.store((offset + bytes as u64) << 1, Ordering::Relaxed);
    }

    /// Records that the reader waits for data. May only be called by the stream's reader.
    pub(super) fn wait(&self) {
        self.0.store(self.0.load(Ordering::Relaxed) | 1, Ordering::Relaxed);
    }
}

/// Records how much data of each stream a connection has received.
#[derive(Debug, Default)]
pub(crate) struct Received {
    windows: Windows,
    /// All connections of the endpoint hold a clone, so the reference count shows their number.
    connections: Arc<()>,
    streams: BTreeMap<u64, ReceivedStream>,
    /// For each of QUIC's four types of streams, the lowest id that has not been accepted or opened.
    next_ids: StreamIds,
    /// The client's streams and its address. `None` on a client.
    new_streams: Option<(NewStreams, SocketAddr)>,
    /// The number of entries in `streams` at which some of them are removed.
    streams_max: usize,
    /// The number of stream bytes received since the unread bytes were last counted.
    progress: usize,
    /// Notified when there may be a significant amount of unread data.
    pub(crate) grown: Arc<Notify>,
    /// The number of small frames that arrived out of order on all streams. Each packet reduces it by
    /// [`OUT_OF_ORDER_PER_PACKET`].
    out_of_order: u32,
    /// The number of CRYPTO and RETIRE_CONNECTION_ID frames.
    rare_frames: u32,
    /// The number of the last packet in each group of [`GROUP_PACKETS`] small packets that the peer has not
    /// acknowledged.
    unacknowledged: VecDeque<u64>,
    /// The packet numbers after the last acknowledged one that QUIC has skipped.
    skipped: Vec<u64>,
    /// The number of small packets sent since the last group was complete.
    small_packets_sent: usize,
    /// The number of packets received since then.
    packets_received: usize,
    /// Whether bidirectional streams get the whole window that QUIC enforces.
    pub(crate) is_wide: bool,
    is_refused: bool,
}

#[derive(Debug, Default)]
struct ReceivedStream {
    /// The largest received offset.
    end: u64,
    /// The read offset, once the stream is being read.
    read: Option<Arc<AtomicU64>>,
    /// The value of `end` when `out_of_order` was last reset. The count is reset when everything before this offset has
    /// been read. This is certain when data arrives more than a flow-control window beyond it.
    counted_from: u64,
    /// The number of small frames that arrived out of order since the last reset.
    out_of_order: u32,
    /// The gap that the reader waited for at the first check after its last progress.
    gap: Option<Gap>,
}

/// Missing data that the reader of a stream waits for, although later data has arrived.
#[derive(Debug)]
struct Gap {
    offset: u64,
    /// The number of bytes from `offset` to the largest received offset.
    bytes: u64,
    /// The number of checks since the reader last made progress.
    checks: u32,
}

impl Received {
    fn new(windows: Windows, connections: Arc<()>) -> Self {
        Self { windows, connections, streams_max: STREAMS_MAX, ..Self::default() }
    }

    /// Returns the record of a stream. Creates it if there is none.
    fn stream(&mut self, id: u64) -> &mut ReceivedStream {
        if self.streams.len() >= self.streams_max {
            self.forget_streams();
        }
        self.streams.entry(id).or_default()
    }

    /// Starts counting the unread bytes of a stream. `read` contains its read offset.
    fn begin_reading(&mut self, id: u64, read: Arc<AtomicU64>) {
        let window = self.windows.stream_max;
        let stream = self.stream(id);
        stream.read = Some(read);
        let unread = stream.end.min(window);
        let next_id = &mut self.next_ids[stream_type(id)];
        *next_id = (*next_id).max(id + 4);
        if let Some((new, _)) = &mut self.new_streams {
            new.count(&self.next_ids);
        }
        self.add_progress(unread as usize);
    }

    fn add_packet(&mut self) {
        self.out_of_order = self.out_of_order.saturating_sub(OUT_OF_ORDER_PER_PACKET);
        self.packets_received += 1;
    }

    fn add_stream_frame(&mut self, id: u64, offset: u64, len: u64) {
        let window = self.windows.stream_max;
        let stream = self.stream(id);
        let is_in_order = offset == stream.end;
        stream.end = stream.end.max(offset + len);
        if is_in_order || len >= SMALL_BYTES {
            return;
        }
        let read = stream.position().map_or(0, |(offset, _)| offset);
        if read > stream.counted_from || stream.end - stream.counted_from > window {
            stream.counted_from = stream.end;
            stream.out_of_order = 0;
        }
        stream.out_of_order += 1;
        let is_stream_refused = stream.out_of_order > OUT_OF_ORDER_MAX;
        self.out_of_order += 1;
        self.is_refused |= is_stream_refused || self.out_of_order > OUT_OF_ORDER_TOTAL_MAX;
    }

    fn on_sent(&mut self, packet: u64, bytes: usize) {
        self.small_packets_sent += usize::from(bytes < SMALL_PACKET_BYTES);
        // Both numbers count, because a peer that was only unreachable has sent nothing.
        if self.small_packets_sent.min(self.packets_received) >= GROUP_PACKETS {
            self.small_packets_sent = 0;
            self.packets_received = 0;
            self.unacknowledged.push_back(packet);
            self.is_refused |= self.unacknowledged.len() > SMALL_PACKETS_MAX / GROUP_PACKETS;
        }
    }

    fn on_skipped(&mut self, packet: u64) {
        self.skipped.push(packet);
        self.is_refused |= self.skipped.len() > SKIPPED_MAX;
    }

    /// Records the acknowledgement of a packet. QUIC soon considers all earlier packets acknowledged or lost.
    fn on_acknowledged(&mut self, packet: u64) {
        // s2n-quic 1.91 accepts most acknowledgements of skipped numbers, but they acknowledge nothing.
        if self.skipped.contains(&packet) {
            return;
        }
        self.skipped.retain(|skipped| *skipped > packet);
        while self.unacknowledged.front().is_some_and(|last| *last <= packet) {
            self.unacknowledged.pop_front();
        }
    }

    fn add_rare_frame(&mut self) {
        self.rare_frames = self.rare_frames.saturating_add(1);
        self.is_refused |= self.rare_frames > RARE_FRAMES_MAX;
    }

    fn add_progress(&mut self, bytes: usize) {
        self.progress += bytes;
        if self.progress >= self.uncounted_bytes() {
            self.progress = 0;
            if self.unread() > 0 {
                self.grown.notify_one();
            }
        }
    }

    /// Returns the number of bytes that QUIC buffers until they are read, or 0 if it is small. Gaps count as well,
    /// because QUIC may allocate memory for them.
    pub(crate) fn unread(&self) -> usize {
        // The numbers of bytes are limited to the window sizes. If a frame exceeds a window, QUIC ignores its data and
        // closes the connection.
        let stream_bytes = |(id, stream): (&u64, &ReceivedStream)| {
            stream.unread(*id, &self.next_ids).unwrap_or(0).min(self.windows.stream_max)
        };
        let bytes = self.streams.iter().map(stream_bytes).sum::<u64>().min(self.windows.connection);
        let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
        if bytes < self.uncounted_bytes() { 0 } else { bytes }
    }

    /// Returns the number of unread bytes below which a connection counts as having none.
    fn uncounted_bytes(&self) -> usize {
        if Arc::strong_count(&self.connections) > MANY_CONNECTIONS { FEW_BYTES / 8 } else { FEW_BYTES }
    }

    pub(crate) fn has_old_gap(&mut self, progress_min: u64, checks: u32) -> bool {
        let mut is_old = false;
        for stream in self.streams.values_mut() {
            let now = stream.gap();
            match (&mut stream.gap, &now) {
                (Some(last), Some(now)) if now.offset - last.offset < progress_min.min(last.bytes) => {
                    last.checks += 1;
                    is_old |= last.checks >= checks;
                }
                _ => stream.gap = now,
            }
        }
        is_old
    }

    /// Removes at least half of the records of streams that are no longer being read, since nearly all of these streams
    /// have ended. Keeps the records with the most frames out of order, because they matter most for the limit.
    fn forget_streams(&mut self) {
        let next_ids = &self.next_ids;
        let others = self.streams.iter().filter(|(id, stream)| stream.unread(**id, next_ids).is_none());
        let mut counts: Vec<u32> = others.map(|(_, stream)| stream.out_of_order).collect();
        let middle = counts.len() / 2;
        if middle > 0 {
            let (_, median, _) = counts.select_nth_unstable(middle);
            self.streams.retain(|id, stream| stream.unread(*id, next_ids).is_some() || stream.out_of_order > *median);
        }
        self.streams_max = STREAMS_MAX.max(2 * self.streams.len());
    }
}

impl ReceivedStream {
    /// Returns the number of bytes between the read offset and the largest received offset. `None` if the stream is no
    /// longer being read.
    fn unread(&self, id: u64, next_ids: &StreamIds) -> Option<u64> {
        match self.position() {
            Some((offset, _)) => Some(self.end.saturating_sub(offset)),
            // Streams are accepted in the order of their ids. QUIC limits the number of streams that wait for this.
            None => (id >= next_ids[stream_type(id)]).then_some(self.end),
        }
    }

    /// Returns the gap that the reader waits for.
    fn gap(&self) -> Option<Gap> {
        let (offset, is_waiting) = self.position()?;
        (is_waiting && self.end > offset).then(|| Gap { offset, bytes: self.end - offset, checks: 0 })
    }

    /// Returns the read offset, and whether the reader waits for data.
    fn position(&self) -> Option<(u64, bool)> {
        let read = self.read.as_ref().filter(|read| Arc::strong_count(read) > 1)?.load(Ordering::Relaxed);
        Some((read >> 1, read & 1 == 1))
    }
}

/// The part of a stream's flow-control window that is reserved for resets: the size of the largest packet, unless
/// `with_max_mtu` permits larger ones.
const RESET_RESERVE_BYTES: u64 = 16_000;

/// The size in bytes below which a STREAM frame is small. Only small frames are counted, because a flow-control window
/// has room for few large ones.
const SMALL_BYTES: u64 = 1024;

/// The maximum number of small frames that arrive out of order within one window of a stream. Finding the
/// position of a frame among so many takes a few microseconds.
const OUT_OF_ORDER_MAX: u32 = 2000;

/// The maximum number of small frames that arrive out of order on all streams together. Each packet reduces the count
/// by [`OUT_OF_ORDER_PER_PACKET`]. Processing this many frames takes up to 16 ms.
const OUT_OF_ORDER_TOTAL_MAX: u32 = 16_000;

/// The number of small frames per packet that may arrive out of order, on average. A packet has room for more than 100
/// frames. A lost packet causes up to two out-of-order frames for each of its streams: 120 if a client puts data of 60
/// streams into each packet. Even such a client can lose 16/120 = 13% of its packets.
const OUT_OF_ORDER_PER_PACKET: u32 = 16;

/// The maximum number of CRYPTO and RETIRE_CONNECTION_ID frames that a connection may receive. A client sends about ten
/// in a handshake, one for each change of its address, and a few more for each packet loss.
const RARE_FRAMES_MAX: u32 = 1000;

/// Packets that only acknowledge others are smaller than this.
const SMALL_PACKET_BYTES: usize = 256;

/// The maximum number of small packets that a peer may provoke without acknowledging them. An honest peer acknowledges
/// them within a round trip, because at least every fifth of them contains a PING frame. In this time, 4,096 calls in
/// flight can cause about 4,500 small packets. The data of a full flow-control window of 64 MiB can cause 5,600
/// acknowledgements, one for every tenth packet.
const SMALL_PACKETS_MAX: usize = 6144;

/// The number of small packets that are counted together. So a connection stores at most 25 packet numbers.
const GROUP_PACKETS: usize = 256;

/// The maximum number of packet numbers that QUIC skips until the peer acknowledges a later packet. Two are skipped for
/// each probe timeout (RFC 9002, section 6.2.4), and each timeout is twice as long as the one before. So an honest peer
/// never causes that many.
const SKIPPED_MAX: usize = 64;

/// The maximum number of streams whose records are kept although they are no longer being read. These records take
/// about 5 KB.
const STREAMS_MAX: usize = 128;

/// The number of connections above which smaller amounts of unread data are counted, too. With fewer connections, the
/// uncounted bytes take at most 64 MiB.
const MANY_CONNECTIONS: usize = 1024;

/// The number of unread bytes below which a connection counts as having none, unless there are more than
/// [`MANY_CONNECTIONS`].
const FEW_BYTES: usize = 64 * 1024;

#[cfg(test)]
mod tests {
    use super::*;

    const WINDOWS: Windows = Windows { connection: 17 << 20, stream: 1 << 20, stream_max: 1 << 20 };

    /// Returns the records of a connection that has accepted all its streams.
    fn received() -> Received {
        Received { next_ids: [u64::MAX; 4], ..Received::new(WINDOWS, Arc::default()) }
    }

    fn is_refused(frames: impl IntoIterator<Item = (u64, u64, u64)>) -> bool {
        let mut received = received();
        for (id, offset, len) in frames {
            received.add_stream_frame(id, offset, len);
        }
        assert!(received.streams.len() <= STREAMS_MAX);
        received.is_refused
    }

    #[test]
    fn refuses_streams_of_tiny_fragments_with_gaps() {
        assert!(is_refused((0..10_000).map(|part| (0, 2 * part + 1, 1))), "from front to back");
        assert!(is_refused((0..10_000).map(|part| (0, 20_000 - 2 * part, 1))), "from back to front");
        assert!(is_refused((0..8000).map(|part| (0, 129 * part + 1, 128))), "parts that fill a window");
        assert!(is_refused((0..10_000).map(|_| (0, 2, 1))), "a repeated part");
        let beside_others = (0..1_000_000).map(|frame| match frame % 2 {
            0 => (0, frame + 1, 1),
            _ => (4 * frame, 0, 1),
        });
        assert!(is_refused(beside_others), "with many other streams");
    }

    #[test]
    fn accepts_small_frames_with_occasional_reordering() {
        assert!(!is_refused((0..1_000_000).map(|frame| (0, 10 * frame, 10))));
        // Swaps every twentieth frame with the next one.
        let reordered = (0..100_000).map(|frame| match frame % 20 {
            18 => frame + 1,
            19 => frame - 1,
            _ => frame,
        });
        assert!(!is_refused(reordered.map(|frame| (0, 100 * frame, 100))));
    }

    #[test]
    fn refuses_gaps_that_are_spread_over_many_streams() {
        assert!(is_refused((0..100).flat_map(|id| (0..1000).map(move |part| (4 * id, 2000 - 2 * part, 1)))));
    }

    #[test]
    fn accepts_packets_with_many_streams_and_occasional_reordering() {
        let mut received = received();
        for packet in 0..5000 {
            // Swaps every tenth packet with the next one.
            let sent = match packet % 10 {
                8 => packet + 1,
                9 => packet - 1,
                _ => packet,
            };
            received.add_packet();
            (0..60).for_each(|id| received.add_stream_frame(4 * id, 20 * sent, 20));
        }
        assert!(!received.is_refused);
    }

    #[test]
    fn accepts_small_frames_of_a_thousand_streams() {
        let mut received = received();
        let readers: Vec<_> = (0..1000).map(|_| ReadOffset::default()).collect();
        (0..).zip(&readers).for_each(|(id, reader)| received.begin_reading(4 * id, Arc::clone(&reader.0)));
        for frame in 0..100_000 {
            if frame % 60 == 0 {
                received.add_packet();
            }
            received.add_stream_frame(4 * (frame % 1000), 20 * (frame / 1000), 20);
        }
        assert!(!received.is_refused);
    }

    #[test]
    fn accepts_large_fragments_in_any_order() {
        assert!(!is_refused((0..800).rev().map(|part| (0, 1200 * part, 1200)).cycle().take(10_000)));
    }

    #[test]
    fn data_behind_a_gap_counts_as_unread() {
        let mut received = received();
        let position = ReadOffset::default();
        received.streams.entry(0).or_default().read = Some(Arc::clone(&position.0));
        received.add_stream_frame(0, 0, 1000);
        position.advance(1000);
        received.add_stream_frame(0, 500_000, 1);
        assert_eq!(received.unread(), 499_001);
        (1..1000).for_each(|id| received.add_stream_frame(4 * id, 0, 1));
        assert_eq!(received.unread(), 499_001, "streams that are not read are removed first");
        position.advance(499_000);
        assert_eq!(received.unread(), 0);
        received.add_stream_frame(0, 1 << 62, 1);
        assert_eq!(received.unread(), 1 << 20, "at most one window");
        drop(position);
        assert_eq!(received.unread(), 0);
    }

    #[test]
    fn data_of_streams_that_wait_to_be_accepted_counts_as_unread() {
        let mut received = Received::new(WINDOWS, Arc::default());
        (0..1000).for_each(|id| received.add_stream_frame(4 * id, 9999, 1));
        assert_eq!(received.unread(), 1000 * 10_000);
        // These streams are accepted and dropped.
        (0..900).for_each(|id| received.begin_reading(4 * id, Arc::default()));
        assert_eq!(received.unread(), 100 * 10_000);
    }

    #[test]
    fn ended_streams_without_data_are_forgotten() {
        let mut received = received();
        (0..10_000).for_each(|id| received.begin_reading(4 * id, Arc::default()));
        assert!(received.streams.len() <= STREAMS_MAX);
    }

    #[test]
    fn gap_is_old_if_its_reader_waits_without_progress() {
        let mut received = received();
        let position = ReadOffset::default();
        received.streams.entry(0).or_default().read = Some(Arc::clone(&position.0));
        received.add_stream_frame(0, 1000, 9000);
        let mut is_old = || received.has_old_gap(500, 2);
        assert!(!is_old() && !is_old() && !is_old(), "the reader is busy");
        position.wait();
        assert!(!is_old() && !is_old(), "a new gap");
        position.advance(500);
        position.wait();
        assert!(!is_old() && !is_old(), "progress");
        assert!(is_old());
        position.advance(9500);
        position.wait();
        assert!(!is_old() && !is_old() && !is_old(), "no gap");
    }

    #[test]
    fn announces_lower_limits_for_streams() {
        // PING, MAX_STREAM_DATA with a limit of 1 MiB, MAX_DATA, and a STREAM frame whose data is stored separately.
        let mut frames = *b"\x01\x11\x04\x80\x10\x00\x00\x10\x80\x10\x00\x00\x0a\x04\x05";
        lower_limits(&mut frames, 0x1000, 0);
        assert_eq!(frames, *b"\x01\x11\x04\x80\x0f\xf0\x00\x10\x80\x10\x00\x00\x0a\x04\x05");
    }

    /// Returns whether a peer is refused that receives one packet for each one that it sends. `bytes` returns the size
    /// of a packet, and `acknowledged` returns the last packet that the peer has acknowledged by then.
    fn is_refused_after(bytes: impl Fn(u64) -> usize, acknowledged: impl Fn(u64) -> u64) -> bool {
        let mut received = received();
        for packet in 0..200_000 {
            received.add_packet();
            received.on_acknowledged(acknowledged(packet));
            received.on_sent(packet, bytes(packet));
        }
        received.is_refused
    }

    #[test]
    fn refuses_peers_that_leave_small_packets_unacknowledged() {
        assert!(is_refused_after(|_| 40, |_| 7), "one repeated acknowledgement");
        assert!(is_refused_after(|_| 40, |packet| packet / 10), "acknowledgements of old packets");
    }

    #[test]
    fn refuses_peers_that_acknowledge_only_skipped_packet_numbers() {
        let mut received = received();
        for packet in 0..20_000 {
            received.add_packet();
            if packet % 5000 == 0 {
                received.on_skipped(packet);
                received.on_acknowledged(packet);
            } else {
                received.on_sent(packet, 40);
            }
        }
        assert!(received.is_refused);
    }

    #[test]
    fn accepts_peers_that_acknowledge_packets_within_a_round_trip() {
        assert!(!is_refused_after(|_| 40, |packet| packet.saturating_sub(6000)));
        // Every tenth packet is small.
        let bytes = |packet: u64| if packet.is_multiple_of(10) { 40 } else { 1200 };
        assert!(!is_refused_after(bytes, |packet| packet.saturating_sub(50_000)), "many large packets in transit");
    }

    #[test]
    fn accepts_peers_that_were_unreachable() {
        let mut received = received();
        (0..100_000).for_each(|packet| received.on_sent(packet, 40));
        for packet in 100_000..101_000 {
            received.add_packet();
            received.on_sent(packet, 40);
        }
        assert!(!received.is_refused);
    }

    #[test]
    fn refuses_too_many_crypto_and_retire_connection_id_frames() {
        let mut received = received();
        (0..RARE_FRAMES_MAX).for_each(|_| received.add_rare_frame());
        assert!(!received.is_refused);
        received.add_rare_frame();
        assert!(received.is_refused);
    }

    #[test]
    fn narrows_only_bidirectional_streams() {
        let mut frames = [0x11, 4, 0x80, 0x50, 0, 1, 0x11, 3, 0x80, 0x50, 0, 1];
        lower_limits(&mut frames, 1, 3 << 20);
        assert_eq!(frames, [0x11, 4, 0x80, 0x20, 0, 0, 0x11, 3, 0x80, 0x50, 0, 0]);
    }
}
