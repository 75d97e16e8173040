//! Encodes and decodes the frames of the wire protocol.

use anyhow::{Context, Result};

use super::RecvStream;

/// The first byte of a stream, which identifies its kind.
pub(crate) const CONTROL: u8 = 0x01;
pub(crate) const LANE: u8 = 0x02;
pub(crate) const CALL: u8 = 0x03;
pub(crate) const STREAMING: u8 = 0x05;

/// Types of frames.
pub(crate) mod kind {
    pub(crate) const HELLO: u8 = 0x81;
    pub(crate) const PING: u8 = 0x02;
    pub(crate) const CREDIT: u8 = 0x0b;
    pub(crate) const UNUSED: u8 = 0x0d;
    pub(crate) const REQUEST: u8 = 0x90;
    pub(crate) const RESPONSE: u8 = 0x91;
    pub(crate) const CANCEL: u8 = 0x12;
    pub(crate) const GO_AWAY: u8 = 0x84;
    pub(crate) const VOID: u8 = 0x13;
    pub(crate) const FRAGMENT: u8 = 0xa0;
    pub(crate) const MESSAGE: u8 = 0xa1;
    pub(crate) const CONTINUE: u8 = 0xa5;
}

/// Tags of fields.
pub(crate) mod field {
    pub(crate) const METADATA: u8 = 0x01;
    pub(crate) const WAITING: u8 = 0x0c;
    pub(crate) const CREDIT: u8 = 0x0d;
    pub(crate) const DEPTH: u8 = 0x0e;
    pub(crate) const PACED: u8 = 0x0f;
}

/// The feature of a hello with which a client promises to obey credit.
pub(crate) const OBEYS_CREDIT: u32 = 1 << 9;

/// Encodes a frame.
pub(crate) fn frame(kind: u8, payload: &[u8]) -> Vec<u8> {
    let length = (payload.len() as u32).to_le_bytes();
    [&[kind, length[0], length[1], length[2]], payload].concat()
}

/// Reads a frame: its type and payload.
pub(crate) async fn read_frame(stream: &mut RecvStream) -> Result<(u8, Vec<u8>)> {
    let mut header = [0; 4];
    stream.read_exact(&mut header).await?;
    let mut payload = vec![0; u32::from_le_bytes([header[1], header[2], header[3], 0]) as usize];
    stream.read_exact(&mut payload).await?;
    Ok((header[0], payload))
}

/// Returns the call id and the status from the payload of a response.
pub(crate) fn status(response: &[u8]) -> Result<(u32, u8)> {
    let head = response.first_chunk::<5>().context("a response is too short")?;
    Ok((u32::from_le_bytes([head[0], head[1], head[2], head[3]]), head[4]))
}

/// Encodes a hello frame for protocol version 1 with large limits.
pub(crate) fn hello() -> Vec<u8> {
    let mut payload = b"rpcn".to_vec();
    payload.extend_from_slice(&1_u16.to_le_bytes());
    payload.extend_from_slice(&1_u16.to_le_bytes());
    payload.extend_from_slice(&u32::MAX.to_le_bytes());
    payload.extend_from_slice(&u64::MAX.to_le_bytes());
    payload.extend_from_slice(&OBEYS_CREDIT.to_le_bytes());
    frame(kind::HELLO, &payload)
}

/// A request without a deadline.
pub(crate) struct Request<'a> {
    /// The name of the method to call.
    pub(crate) method: &'a str,
    pub(crate) call_id: u32,
    /// The encoded metadata entries. May be empty.
    pub(crate) metadata: &'a [u8],
    /// The tags and the values of other fields.
    pub(crate) fields: Vec<(u8, u32)>,
    /// The encoded arguments. Empty if they are sent in separate frames.
    pub(crate) message: &'a [u8],
}

impl<'a> Request<'a> {
    pub(crate) fn new(method: &'a str, message: &'a [u8]) -> Self {
        Self { method, call_id: 0, metadata: &[], fields: Vec::new(), message }
    }

    pub(crate) fn with_id(self, call_id: u32) -> Self {
        Self { call_id, ..self }
    }

    pub(crate) fn with_field(mut self, tag: u8, value: u32) -> Self {
        self.fields.push((tag, value));
        self
    }

    /// Encodes the request's frame.
    pub(crate) fn frame(&self) -> Vec<u8> {
        let mut payload = self.call_id.to_le_bytes().to_vec();
        payload.extend_from_slice(&0_u32.to_le_bytes());
        payload.extend_from_slice(&method_id(self.method).to_le_bytes());
        let encode = |tag: u8, value: &[u8]| [&[tag], &(value.len() as u16).to_le_bytes()[..], value].concat();
        let mut fields = if self.metadata.is_empty() { Vec::new() } else { encode(field::METADATA, self.metadata) };
        fields.extend(self.fields.iter().flat_map(|(tag, value)| encode(*tag, &value.to_le_bytes())));
        payload.push(u8::from(!fields.is_empty()));
        if !fields.is_empty() {
            payload.extend_from_slice(&(fields.len() as u16).to_le_bytes());
            payload.extend_from_slice(&fields);
        }
        payload.extend_from_slice(self.message);
        frame(kind::REQUEST, &payload)
    }
}

/// Returns the id of a method: the 64-bit FNV-1a hash of `Victim.` and the method's name.
fn method_id(method: &str) -> u64 {
    let fold = |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3);
    b"Victim.".iter().chain(method.as_bytes()).copied().fold(0xcbf2_9ce4_8422_2325, fold)
}
