//! A message that can be converted outside of a call.

use std::fmt;

use crate::{
    TranscodeError,
    decode::decode,
    encode::encode,
    limits::Depth,
    plan::{Message, MessageId},
};

/// A message of a `.proto` file, together with its Rust type. The Rust side of each conversion is MessagePack without
/// rows.
pub struct BoundMessage {
    pub(crate) plan: Vec<Message>,
    pub(crate) decoded: MessageId,
    pub(crate) encoded: MessageId,
}

/// More than prost decodes, and as many as rpcnet decodes if each message is in a list or a oneof.
const DEPTH_MAX: u16 = 128;

/// The names of fields and their zeros may make a message this many times as large, or as large as the minimum.
const GROWTH_MAX: usize = 64;
const GROWN_BYTES_MIN: usize = 256 << 20;

impl BoundMessage {
    /// Converts the message to its value.
    ///
    /// # Errors
    ///
    /// Fails if the message is invalid, or is nested or grows too much.
    pub fn decode(&self, message: &[u8]) -> Result<Vec<u8>, TranscodeError> {
        let bytes_max = message.len().saturating_mul(GROWTH_MAX).max(GROWN_BYTES_MIN);
        decode(&self.plan, self.decoded, message, bytes_max, Depth::up_to(DEPTH_MAX))
    }

    /// Converts a value to the message.
    ///
    /// # Errors
    ///
    /// Fails if the message cannot represent the value.
    pub fn encode(&self, value: &[u8]) -> Result<Vec<u8>, TranscodeError> {
        encode(&self.plan, self.encoded, value, Depth::up_to(DEPTH_MAX))
    }
}

impl fmt::Debug for BoundMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BoundMessage").field("name", &self.plan[self.decoded].full_name).finish_non_exhaustive()
    }
}
