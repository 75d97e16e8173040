//! Sends and receives the critical frames of a connection that has one call at a time.

use std::collections::{BTreeMap, VecDeque};

use bytes::BytesMut;
use s2n_quic::{
    Connection,
    stream::{BidirectionalStream, ReceiveStream, SendStream},
};
use tokio::sync::mpsc;

use crate::{
    Outcome,
    frame::{Event, Frame, LANE, StreamName},
};

/// A frame with the QUIC id and the kind of its stream.
type Arrival = (u64, u8, Frame);

/// Hides the lane and the call id that a client chooses: an event has the first lane, and the call id 0.
pub(crate) struct Link {
    connection: Connection,
    senders: BTreeMap<u64, SendStream>,
    /// The QUIC id that each name stands for. For lanes, it is the one with the last frame.
    ids: BTreeMap<StreamName, u64>,
    last_call_id: [u8; 4],
    arrivals: (mpsc::UnboundedSender<Arrival>, mpsc::UnboundedReceiver<Arrival>),
    /// Events that have arrived while another stream was awaited.
    postponed: VecDeque<Event>,
}

impl Link {
    pub(crate) fn new(connection: Connection) -> Self {
        Self {
            connection,
            senders: BTreeMap::new(),
            ids: BTreeMap::new(),
            last_call_id: [0; 4],
            arrivals: mpsc::unbounded_channel(),
            postponed: VecDeque::new(),
        }
    }

    /// Sends a frame, and first opens its stream if that is new.
    pub(crate) async fn send(&mut self, event: &Event) -> Outcome {
        let mut frame = event.frame.clone();
        if let Some(id) = frame.call_id() {
            id.copy_from_slice(&self.last_call_id);
        }
        if !self.ids.contains_key(&event.stream) {
            let mut stream = self.connection.open_bidirectional_stream().await?;
            stream.send(vec![event.stream.kind].into()).await?;
            self.ids.insert(event.stream, stream.id());
            self.add(stream, Some(event.stream.kind));
        }
        let sender = self.senders.get_mut(&self.ids[&event.stream]).ok_or("unknown stream")?;
        // A peer stops reading when it has the result of the call. Any other failure shows as a missing frame.
        let _ = sender.send(frame.0.into()).await;
        Ok(())
    }

    /// Returns the next frame, or `None` if the connection has ended. It is cancel safe.
    pub(crate) async fn next(&mut self) -> Option<Event> {
        loop {
            tokio::select! {
                biased;
                Some(arrival) = self.arrivals.1.recv() => return Some(self.name(arrival)),
                stream = self.connection.accept_bidirectional_stream() => self.add(stream.ok()??, None),
            }
        }
    }

    pub(crate) async fn next_on(&mut self, stream: StreamName) -> Option<Event> {
        loop {
            if let Some(position) = self.postponed.iter().position(|event| event.stream == stream) {
                return self.postponed.remove(position);
            }
            let event = self.next().await?;
            self.postponed.push_back(event);
        }
    }

    fn add(&mut self, stream: BidirectionalStream, kind: Option<u8>) {
        let (receive, send) = stream.split();
        self.senders.insert(send.id(), send);
        tokio::spawn(read(receive, kind, self.arrivals.0.clone()));
    }

    fn name(&mut self, (id, kind, mut frame): Arrival) -> Event {
        let earlier = self.ids.iter().filter(|&(name, &other)| name.kind == kind && other < id);
        let stream = StreamName { kind, number: if kind == LANE { 0 } else { earlier.count() } };
        self.ids.insert(stream, id);
        if let Some(call_id) = frame.call_id() {
            self.last_call_id.copy_from_slice(call_id);
            call_id.fill(0);
        }
        Event { stream, frame }
    }
}

/// Reads a stream to its end. If the peer has opened it, the first byte is its kind.
async fn read(mut stream: ReceiveStream, mut kind: Option<u8>, arrivals: mpsc::UnboundedSender<Arrival>) -> Option<()> {
    let mut bytes = BytesMut::new();
    loop {
        bytes.extend(stream.receive().await.ok()??);
        let kind = *kind.get_or_insert_with(|| bytes.split_to(1)[0]);
        for frame in std::iter::from_fn(|| Frame::take(&mut bytes)).filter(Frame::is_critical) {
            arrivals.send((stream.id(), kind, frame)).ok()?;
        }
    }
}
