//! Counts the memory of decoded requests towards the memory budget of their client.

use std::{
    cell::{Cell, RefCell},
    sync::{Arc, Weak},
};

use super::{ByteBudget, Context};
use crate::{RpcError, codec::ValueMemory};

/// The memory budget that all calls of a client share.
pub(crate) trait ClientMemory: Send + Sync {
    /// Creates an empty reservation for a decoded request.
    fn reserve(self: Arc<Self>) -> Box<dyn ByteBudget>;

    /// Lets the client use further `bytes` until the guard is dropped, because another limit covers them.
    fn credit(self: Arc<Self>, bytes: usize) -> Box<dyn Send + Sync>;

    /// Counts a request for whose `bytes` there is no room, and returns its error.
    fn refuse(&self, bytes: usize) -> RpcError;
}

/// The memory that is reserved for a decoded request. `None` if the request is small or was made in process.
pub(crate) type ReservedMemory = Option<Box<dyn ByteBudget>>;

/// Decodes a request, and reserves the memory of its value. The memory counts towards the budget of `client`. If
/// `client` is `None`, it counts towards the budget of the client whose call the current handler serves.
///
/// # Errors
///
/// Returns `Overloaded` if the client's memory budget is used up, and `MessageTooLarge` if the value and its message of
/// `message_bytes` exceed the whole budget.
pub(crate) fn decode_counted<T>(
    client: Option<&Weak<dyn ClientMemory>>,
    message_bytes: impl FnOnce() -> usize,
    decode: impl FnOnce(&ValueMemory<'_>) -> Result<T, RpcError>,
) -> Result<(T, ReservedMemory), RpcError> {
    let client = || client.cloned().or_else(Context::client_memory).and_then(|client| client.upgrade());
    let reserved = RefCell::new(None);
    let refused_bytes = Cell::new(0);
    let resize = |bytes| {
        let mut reserved = reserved.borrow_mut();
        if reserved.is_none() {
            *reserved = client().map(|client| client.reserve());
        }
        let has_room = reserved.as_mut().is_none_or(|reserved| reserved.resize(bytes));
        refused_bytes.set(if has_room { 0 } else { bytes });
        has_room
    };
    let decoded = decode(&ValueMemory::new(&resize));
    // The reservation keeps the client's state alive.
    if refused_bytes.get() > 0
        && let Some(client) = client()
    {
        return Err(client.refuse(refused_bytes.get() + message_bytes()));
    }
    Ok((decoded?, reserved.into_inner()))
}
