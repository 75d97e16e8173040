//! The items of a worker's stream, and the arguments with which a resumable one continues.

use super::types::Advance;
use crate::{
    ErrorKind, Executed, Method, RpcError,
    channel::resume::{NextRequest, Position, is_renamed},
    wire::{self, Cursor, ReceivedLists, ResponseLimits},
};

/// An encoded item of a worker's stream.
pub(super) struct Item {
    message: Vec<u8>,
    /// The item without rows. `None` if it has none, or if its stream is neither resumable nor rewritten.
    plain: Option<Vec<u8>>,
}

impl Item {
    pub(super) fn unchanged(message: Cursor<'_>, _: &mut ReceivedLists, _: ResponseLimits) -> Result<Self, RpcError> {
        Ok(Self { message: message.into_vec(), plain: None })
    }

    pub(super) fn with_plain(
        message: Cursor<'_>,
        lists: &mut ReceivedLists,
        limits: ResponseLimits,
    ) -> Result<Self, RpcError> {
        let message = message.into_vec();
        Ok(Self { plain: wire::without_rows(&message, lists, limits)?, message })
    }

    /// Returns the message without rows. The item must come from [`Item::with_plain`].
    pub(super) fn into_plain(self) -> Vec<u8> {
        self.plain.unwrap_or(self.message)
    }

    /// Returns the message for the caller. Each resumption numbers its lists of field names anew, while the caller
    /// keeps the lists of the first call. So the caller gets rows only from that call.
    ///
    /// Returns `None` if the item fits into `bytes_max` only with rows. The caller must then resume the stream itself.
    pub(super) fn into_message(self, resumptions: u32, bytes_max: usize) -> Option<Vec<u8>> {
        match self.plain.filter(|_| resumptions > 0) {
            Some(plain) => (plain.len() <= bytes_max).then_some(plain),
            None => Some(self.message),
        }
    }
}

/// The arguments of a resumable stream, of which only the one with the position changes.
pub(super) struct ForwardedPosition {
    method: &'static Method,
    /// The arguments without rows, before the items that `count` or `last` stand for.
    arguments: Vec<u8>,
    count: u64,
    /// The last item, if the method has a cursor. Most streams never need its value.
    last: Option<Vec<u8>>,
    advance: Advance,
    limits: ResponseLimits,
}

impl ForwardedPosition {
    pub(super) fn new(method: &'static Method, arguments: Vec<u8>, advance: Advance, limits: ResponseLimits) -> Self {
        Self { method, arguments, count: 0, last: None, advance, limits }
    }

    /// Returns the arguments with the cursor of `item`.
    fn after(&self, item: &[u8]) -> Option<Vec<u8>> {
        let (argument, cursor) = (self.method.resume_argument()?, self.method.cursor_field()?);
        let field = wire::find_field(item, |name| name == cursor)
            .or_else(|| wire::find_field(item, |name| is_renamed(name, cursor)));
        let typed = (self.advance)(&self.arguments, item, self.limits);
        let value = match (field, typed.as_deref().and_then(|typed| wire::find_field(typed, |name| name == argument))) {
            // The director's type may lack some fields of the cursor.
            (Some(field), Some(typed)) if wire::extends(field, typed) => field,
            // Only the types know if serde gives the field another name, or another form than the argument.
            (field, typed) => typed.or(field)?,
        };
        wire::with_field(&self.arguments, argument, value)
    }

    /// Returns the arguments with the number of the next item.
    fn counted(&self) -> Option<Vec<u8>> {
        let argument = self.method.resume_argument()?;
        let first: i128 = wire::decode(wire::find_field(&self.arguments, |name| name == argument)?).ok()?;
        let mut next = Vec::new();
        wire::encode(&first.checked_add(self.count.into())?, &mut next).ok()?;
        wire::with_field(&self.arguments, argument, &next)
    }
}

impl Position<Item> for ForwardedPosition {
    fn advance(&mut self, item: &Item) -> bool {
        let item = item.plain.as_ref().unwrap_or(&item.message);
        if self.method.cursor_field().is_none() {
            self.count += 1;
        } else if item.len() <= KEPT_ITEM_BYTES_MAX {
            self.last.get_or_insert_default().clone_from(item);
        } else {
            let Some(arguments) = self.after(item) else { return false };
            (self.arguments, self.last) = (arguments, None);
        }
        true
    }
}

impl NextRequest for ForwardedPosition {
    fn request(&self) -> Result<Vec<u8>, RpcError> {
        let request = match &self.last {
            Some(item) => self.after(item),
            None if self.count > 0 => self.counted(),
            None => Some(self.arguments.clone()),
        };
        request.ok_or_else(|| RpcError::new(ErrorKind::Serialization, Executed::No, "the stream has no position"))
    }
}

/// The size of the largest item that an idle stream keeps. No budget counts it.
const KEPT_ITEM_BYTES_MAX: usize = 1024;
