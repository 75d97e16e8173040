//! Gives serde access to the items of an array.
//!
//! Floats are read from a window, which is a copy of the decoder's position, and their memory is counted afterwards. The
//! loop over a list of floats then keeps its state in registers, which halves its instructions.

use std::{any::type_name, mem};

use serde::de::{Deserialize, DeserializeSeed, IntoDeserializer, SeqAccess};

use super::{DecodeError, Decoder, access::size_hint};
use crate::wire::codec::{
    cursor::Cursor,
    marker::{F32, F64},
};

/// The remaining items of an array.
pub(super) struct Items<'a, 'de> {
    decoder: &'a mut Decoder<'de>,
    position: Position<'de>,
}

#[derive(Clone, Copy)]
struct Position<'de> {
    items_left: u32,
    /// The unread bytes of the window. Empty if there is none.
    unread: &'de [u8],
    /// Exists if the last item was a float.
    window: Option<FloatWindow>,
}

/// The state at the start of a window.
#[derive(Clone, Copy)]
struct FloatWindow {
    bytes: u16,
    /// The size of a decoded float.
    float_bytes: u8,
    items_left: u32,
}

impl<'a, 'de> Items<'a, 'de> {
    #[inline(always)]
    pub(super) fn new(decoder: &'a mut Decoder<'de>, length: u32) -> Self {
        Self { decoder, position: Position { items_left: length, unread: &[], window: None } }
    }

    /// Moves the decoder past the items that were read, and returns the number of the others.
    #[inline(always)]
    pub(super) fn finish(mut self) -> Result<u32, DecodeError> {
        self.position.close_window(self.decoder)?;
        Ok(self.position.items_left)
    }
}

impl<'de> SeqAccess<'de> for &mut Items<'_, 'de> {
    type Error = DecodeError;

    #[inline]
    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, DecodeError> {
        if self.position.items_left == 0 {
            return Ok(None);
        }
        let left = self.position.begin_item(self.decoder)?;
        self.decoder.memory.add_buffered::<S::Value>(self.decoder.depth)?;
        seed.deserialize(&mut *self.decoder).map(Some).map_err(|error| error.in_element(left))
    }

    #[inline(always)]
    fn next_element<T: Deserialize<'de>>(&mut self) -> Result<Option<T>, DecodeError> {
        if self.position.items_left == 0 {
            return Ok(None);
        }
        // The constant keeps this from being compiled for most other types.
        if const { matches!(size_of::<T>(), 4 | 8) }
            && let Some(marker) = float_marker::<T>()
        {
            if let Some(item) = self.position.read_from_window(marker) {
                return Ok(Some(item));
            }
            // Python and JavaScript send an `f32` with 64 bits, for which a window would not help.
            let has_marker = self.decoder.cursor.buffered().first() == Some(&marker);
            if has_marker && self.position.items_left >= WINDOW_ITEMS_MIN {
                // A reference to the position itself would keep it in memory.
                let mut position = self.position;
                let item = position.read_and_open_window(self.decoder);
                self.position = position;
                return item.map(Some);
            }
        }
        self.position.read(self.decoder).map(Some)
    }

    fn size_hint(&self) -> Option<usize> {
        size_hint(self.position.items_left)
    }
}

/// The methods that read an item require that one is left.
impl<'de> Position<'de> {
    #[inline(always)]
    fn read<T: Deserialize<'de>>(&mut self, decoder: &mut Decoder<'de>) -> Result<T, DecodeError> {
        let left = self.begin_item(decoder)?;
        decoder.memory.add_value::<T>()?;
        decoder.typed().map_err(|error| error.in_element(left))
    }

    /// Prepares the decoder for the next item, and returns the number of the items after it.
    #[inline(always)]
    fn begin_item(&mut self, decoder: &mut Decoder<'_>) -> Result<u32, DecodeError> {
        self.close_window(decoder)?;
        self.items_left -= 1;
        Ok(self.items_left)
    }

    #[inline(always)]
    fn read_from_window<T: Deserialize<'de>>(&mut self, marker: u8) -> Option<T> {
        let mut cursor = Cursor::from(self.unread);
        let item = read_float(&mut cursor, marker)?;
        self.unread = cursor.buffered();
        self.items_left -= 1;
        Some(item)
    }

    #[cold]
    #[inline(never)]
    fn read_and_open_window<T: Deserialize<'de>>(&mut self, decoder: &mut Decoder<'de>) -> Result<T, DecodeError> {
        let item = self.read(decoder)?;
        let buffered = decoder.cursor.buffered();
        let bytes = buffered.len().min(WINDOW_BYTES_MAX.into());
        self.unread = &buffered[..bytes];
        self.window =
            Some(FloatWindow { bytes: bytes as u16, float_bytes: size_of::<T>() as u8, items_left: self.items_left });
        Ok(item)
    }

    #[inline(always)]
    fn close_window(&mut self, decoder: &mut Decoder<'_>) -> Result<(), DecodeError> {
        match self.window.take() {
            Some(window) => window.close(decoder, mem::take(&mut self.unread).len(), self.items_left),
            None => Ok(()),
        }
    }
}

impl FloatWindow {
    /// Moves the decoder to the unread bytes, and counts the memory of the floats before them.
    #[inline(never)]
    fn close(self, decoder: &mut Decoder<'_>, unread_bytes: usize, items_left: u32) -> Result<(), DecodeError> {
        decoder.cursor.skip(usize::from(self.bytes) - unread_bytes)?;
        let floats = (self.items_left - items_left) as usize;
        Ok(decoder.memory.add(floats * usize::from(self.float_bytes))?)
    }
}

/// Returns the marker of `T` if it is a float.
///
/// serde's types need not be `'static`, so only their name identifies them. Another name is only slower.
#[inline(always)]
fn float_marker<T>() -> Option<u8> {
    match type_name::<T>() {
        "f32" => Some(F32),
        "f64" => Some(F64),
        _ => None,
    }
}

/// Reads the next value if it has the `marker` of the float `T`.
#[inline(always)]
fn read_float<'de, T: Deserialize<'de>>(cursor: &mut Cursor<'_>, marker: u8) -> Option<T> {
    let float: Result<T, DecodeError> = match marker {
        F32 => T::deserialize(f32::from_be_bytes(cursor.after_marker(F32)?).into_deserializer()),
        _ => T::deserialize(f64::from_be_bytes(cursor.after_marker(F64)?).into_deserializer()),
    };
    float.ok()
}

/// Shorter lists, such as coordinates, are read without a window.
const WINDOW_ITEMS_MIN: u32 = 8;

/// The size of a window, which bounds the memory that is not counted yet.
const WINDOW_BYTES_MAX: u16 = 16 * 1024;
