//! Converts the messages of a JSON caller, because not every worker accepts JSON.

use bytes::Bytes;

use super::types::unless_newer;
use crate::{
    Reply, RpcError,
    call::WireOutcome,
    wire::{self, Encoding, Payload, ReceivedLists, ResponseLimits, Status, ValueMemory},
};

/// Converts an item of the caller's stream to MessagePack.
pub(super) fn item<T: Payload>(
    text: &Bytes,
    lists: &mut ReceivedLists,
    memory: &ValueMemory<'_>,
) -> Result<Bytes, RpcError> {
    let item = unless_newer(wire::item_decoder::<T>(Encoding::Json)(text, lists, memory))?;
    request(text, item.as_ref().map(|item| |out: &mut _| wire::encode(item, out)), memory)
}

/// Converts a request to MessagePack. `encode` appends the value that the director's types have read, if they could.
pub(super) fn request(
    text: &[u8],
    encode: Option<impl FnOnce(&mut Vec<u8>) -> Result<(), RpcError>>,
    memory: &ValueMemory<'_>,
) -> Result<Bytes, RpcError> {
    let mut guide = Vec::new();
    let is_typed = encode.map(|encode| encode(&mut guide)).transpose()?.is_some();
    wire::from_json(text, is_typed.then_some(&guide[..]), memory).map(Bytes::from)
}

/// Converts a worker's value or item to JSON.
pub(super) fn value<R: WireOutcome>(message: &[u8], limits: ResponseLimits) -> Reply {
    let value = R::decode_value(message.into(), &mut ReceivedLists::default(), limits).ok();
    reply(Status::Ok, message, value.map(|value| R::from_value(value).into_reply(Encoding::Json)), limits)
}

/// Returns the JSON reply for a worker's message, of which the director's types have made `typed`.
pub(super) fn reply(status: Status, message: &[u8], typed: Option<Reply>, limits: ResponseLimits) -> Reply {
    let guide = match typed {
        Some(failure) if !failure.is_from_handler() => return failure,
        typed => typed.map(|typed| typed.message.into_bytes()),
    };
    Reply::encode_with(status, &|out| wire::to_json(message, guide.as_deref(), limits, out))
}
