//! Counts the memory of decoded requests towards the memory budget of their client.

use std::{
    cell::{Cell, RefCell},
    sync::{Arc, Weak},
    task::{self, Poll},
};

use super::{ByteBudget, Context, WindowMemory};
use crate::{
    RpcError,
    wire::{DEPTH_DEFAULT, ValueMemory},
};

/// The memory budget that all calls of a client share.
pub(crate) trait ClientMemory: Send + Sync {
    /// Creates an empty reservation for a decoded request.
    fn reserve(self: Arc<Self>) -> Box<dyn ByteBudget>;

    /// Creates an empty reservation for a response that the client sends.
    fn reserve_response(self: Arc<Self>) -> Box<dyn ByteBudget>;

    /// Creates an empty reservation for the window of a stream of responses that the client sends.
    fn reserve_window(self: Arc<Self>) -> Box<dyn WindowMemory>;

    /// Lets a client that cannot wait use further `bytes` until the guard is dropped, because another limit covers them.
    fn exempt(self: Arc<Self>, bytes: usize) -> Box<dyn Send + Sync>;

    /// Returns whether the workers of a director should hold large responses back until there is memory for them.
    fn paces_responses(&self) -> bool;

    /// Counts a request for whose `bytes` there is no room, and returns its error.
    fn refuse(&self, bytes: usize) -> RpcError;

    /// Begins to wait for the memory of a stream's decoded value, and counts `kept_bytes` of its message meanwhile.
    /// Returns `None` if the server has no room for the message.
    fn wait_to_decode(self: Arc<Self>, kept_bytes: usize) -> Option<Box<dyn DecodingWait>>;

    /// Returns how deeply the values of a request may be nested.
    fn depth_max(&self) -> u16;
}

/// The wait of a message whose decoded value has found no room. A unary call is repeated by its client instead, which a
/// stream of requests cannot be.
pub(crate) trait DecodingWait: Send + Sync {
    /// Returns `true` when the next attempt is due, and `false` if the wait has stalled.
    fn poll_attempt(&mut self, cx: &mut task::Context<'_>) -> Poll<bool>;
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
#[inline]
pub(crate) fn decode_counted<T>(
    client: Option<&Weak<dyn ClientMemory>>,
    message_bytes: impl Fn() -> usize,
    decode: impl FnOnce(&ValueMemory<'_>) -> Result<T, RpcError>,
) -> Result<(T, ReservedMemory), RpcError> {
    let reservation = Reservation { client, reserved: RefCell::new(None), refused_bytes: Cell::new(0) };
    let decoded = decode(&ValueMemory::new(&reservation.resizer()).with_depth_max(&reservation.depth_max()));
    if reservation.refused_bytes.get() > 0 {
        reservation.refuse(&message_bytes)?;
    }
    Ok((decoded?, reservation.reserved.into_inner()))
}

/// Returns how deeply the values of the current call may be nested.
#[cfg(feature = "json")]
pub(crate) fn depth_max() -> u16 {
    Context::client_memory().and_then(|client| client.upgrade()).map_or(DEPTH_DEFAULT, |client| client.depth_max())
}

/// The memory of a request while it is decoded.
struct Reservation<'a> {
    client: Option<&'a Weak<dyn ClientMemory>>,
    reserved: RefCell<ReservedMemory>,
    /// The size of the last resizing, if there was no room for it.
    refused_bytes: Cell<usize>,
}

impl Reservation<'_> {
    fn client(&self) -> Option<Arc<dyn ClientMemory>> {
        self.client.cloned().or_else(Context::client_memory)?.upgrade()
    }

    /// Returns the functions for a [`ValueMemory`]. They are defined here, so that they are not compiled for each type.
    #[inline]
    fn resizer(&self) -> impl Fn(usize) -> bool {
        |bytes| self.resize(bytes)
    }

    #[inline]
    fn depth_max(&self) -> impl Fn() -> u16 {
        || self.client().map_or(DEPTH_DEFAULT, |client| client.depth_max())
    }

    fn resize(&self, bytes: usize) -> bool {
        let mut reserved = self.reserved.borrow_mut();
        if reserved.is_none() {
            *reserved = self.client().map(|client| client.reserve());
        }
        let has_room = reserved.as_mut().is_none_or(|reserved| reserved.resize(bytes));
        self.refused_bytes.set(if has_room { 0 } else { bytes });
        has_room
    }

    /// Returns the error of a request without room. The reservation keeps the client's state alive.
    #[cold]
    fn refuse(&self, message_bytes: &dyn Fn() -> usize) -> Result<(), RpcError> {
        self.client().map_or(Ok(()), |client| Err(client.refuse(self.refused_bytes.get() + message_bytes())))
    }
}
