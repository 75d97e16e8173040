//! The ordinary service on bare QUIC streams. Messages are bincode, in the frames of a [lane](super::lane).

use anyhow::Result;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use futures::StreamExt;
use s2n_quic::stream::{ReceiveStream, SendStream};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::lane::HEADER_BYTES;
use crate::service::{self, Pace};

/// Answers the queries of a lane one after the other, since each connection has only one call in flight.
pub(super) async fn answer_queries(mut queries: Frames, mut answers: SendStream) -> Result<()> {
    while let Some((slot, query)) = queries.next().await? {
        answers.send(frame(slot, &service::find(query).await)?).await?;
    }
    Ok(())
}

pub(super) async fn send_tokens(pace: Pace, answers: &mut SendStream) -> Result<()> {
    let mut tokens = service::tokens(pace);
    while let Some(token) = tokens.next().await {
        answers.send(frame(0, &token)?).await?;
    }
    Ok(())
}

fn frame(slot: u32, message: &impl Serialize) -> Result<Bytes> {
    let length = u32::try_from(bincode::serialized_size(message)?)?;
    let mut frame = Vec::with_capacity(HEADER_BYTES + length as usize);
    frame.put_u32_le(length);
    frame.put_u32_le(slot);
    bincode::serialize_into(&mut frame, message)?;
    Ok(frame.into())
}

/// The frames of a stream.
pub(super) struct Frames {
    stream: ReceiveStream,
    arrived: BytesMut,
}

impl Frames {
    pub(super) fn new(stream: ReceiveStream) -> Self {
        Self { stream, arrived: BytesMut::new() }
    }

    /// Returns the next message with its slot, or `None` at the end of the stream.
    pub(super) async fn next<T: DeserializeOwned>(&mut self) -> Result<Option<(u32, T)>> {
        loop {
            if let Some((mut header, rest)) = self.arrived.split_at_checked(HEADER_BYTES)
                && let Some(message) = rest.get(..header.get_u32_le() as usize)
            {
                let frame = (header.get_u32_le(), bincode::deserialize(message)?);
                self.arrived.advance(HEADER_BYTES + message.len());
                return Ok(Some(frame));
            }
            let Some(chunk) = self.stream.receive().await? else { return Ok(None) };
            self.arrived.extend_from_slice(&chunk);
        }
    }
}
