//! Reads the map that stands for a number such as `19.90`, whose text serde_json's feature `arbitrary_precision` keeps.

use serde::de::Visitor;

use super::{DecodeError, Decoder, Start, scalar::Scalar};
use crate::wire::codec::{
    cursor::Cursor,
    marker::{ONE_ENTRY, ROW, STR_8},
    number_text::{NUMBER_NAME, Number},
};

/// Returns whether the visitor with this name belongs to serde_json, or fills a buffer of serde for any type.
pub(super) fn may_keep_text(visitor: &str) -> bool {
    visitor.trim_start_matches('<').starts_with("serde_json::") || visitor.contains("::ContentVisitor")
}

impl<'de> Decoder<'de> {
    /// Decodes such a map, or else a number, a boolean or nil.
    #[inline(never)]
    pub(super) fn next_number<V: Visitor<'de>>(&mut self, visitor: V) -> Result<V::Value, DecodeError> {
        let marker = self.cursor.byte()?;
        if marker == ONE_ENTRY
            && let Some(number) = self.number_map(marker)
        {
            return number.visit(visitor);
        }
        self.scalar(marker, visitor)
    }

    /// Reads such a map or row, whose marker has already been read. Leaves it unread if it is another one, or if its
    /// number has more digits than a scalar.
    #[inline(never)]
    pub(super) fn number_map(&mut self, marker: u8) -> Option<Scalar> {
        let mut rest = self.clone();
        let has_name = match marker {
            ROW => rest.row().is_ok_and(|row| row.len() == 1 && skip_name(&mut row.names().into())),
            _ => skip_name(&mut rest.cursor),
        };
        if !has_name || !matches!(rest.cursor.peek(), Ok(0xa0..=0xbf | STR_8)) {
            return None;
        }
        let Ok(Start::Text(text)) = rest.start() else { return None };
        let number = Number::exact(&text)?;
        self.cursor = rest.cursor;
        Some(match number {
            Number::Unsigned(number) => Scalar::U64(number),
            Number::Negative(number) => Scalar::I64(number),
            Number::Float(number) => Scalar::F64(number),
        })
    }
}

/// Reads the next string if it has the length of the name, and returns whether it is the name. It may span buffers.
fn skip_name(cursor: &mut Cursor<'_>) -> bool {
    cursor.byte().is_ok_and(|marker| usize::from(marker) == 0xa0 + NUMBER_NAME.len())
        && cursor.take(NUMBER_NAME.len()).is_ok_and(|name| *name == *NUMBER_NAME.as_bytes())
}
