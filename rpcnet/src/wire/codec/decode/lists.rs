//! Stores the lists of field names that a message or a stream defines.

use std::{
    ops::Range,
    sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
};

use super::DecodeError;
use crate::wire::codec::{cursor::Cursor, marker::*, value_memory::ValueMemory};

/// The lists of field names that the receiver of a message or a stream knows.
#[doc(hidden)]
#[derive(Debug, Default)]
pub struct ReceivedLists(Option<Box<Known>>);

/// The content of [`ReceivedLists`], which most messages do not need.
#[derive(Debug, Default)]
struct Known {
    lists: Vec<List>,
    /// The encoded names of all lists.
    names: Vec<u8>,
}

#[derive(Debug)]
struct List {
    length: u32,
    /// The position in [`Known::names`].
    names: Range<usize>,
    /// Identifies the type of the last call of [`Row::is_in_order_for`]. The atomics keep streams `Sync`.
    compared_with: [AtomicUsize; 2],
    /// The result of that call.
    is_in_order: AtomicBool,
}

/// The names of a row's fields.
#[derive(Clone, Copy)]
pub(in crate::wire::codec) struct Row<'a> {
    list: &'a List,
    all_names: &'a [u8],
}

impl ReceivedLists {
    /// Reads the lists at the start of a message.
    #[inline(always)]
    pub(in crate::wire::codec) fn read(
        &mut self,
        cursor: &mut Cursor<'_>,
        memory: &ValueMemory<'_>,
    ) -> Result<(), DecodeError> {
        match cursor.buffered().first() {
            None | Some(&ROW) => self.read_all(cursor, memory),
            Some(_) => Ok(()),
        }
    }

    #[inline]
    fn read_all(&mut self, cursor: &mut Cursor<'_>, memory: &ValueMemory<'_>) -> Result<(), DecodeError> {
        while cursor.peek().ok() == Some(ROW) && cursor.second() == Some(LIST[1]) {
            // A stream ends after an error, and its lists no longer count towards the memory limit.
            self.0.get_or_insert_default().read_list(cursor, memory).inspect_err(|_| *self = Self::default())?;
        }
        Ok(())
    }

    /// Ends a message. Forgets all lists if they are too large to keep, as the sender does.
    #[inline]
    pub(in crate::wire::codec) fn end_message(&mut self) {
        self.0.take_if(|known| known.names.len() > KEPT_LIST_BYTES_MAX);
    }

    /// Returns the names for a row that refers to the list with this number.
    #[inline]
    pub(in crate::wire::codec) fn row(&self, number: u8) -> Option<Row<'_>> {
        let known = self.0.as_ref()?;
        known.lists.get(usize::from(number)).map(|list| Row { list, all_names: &known.names })
    }

    #[inline]
    pub(crate) fn count(&self) -> usize {
        self.0.as_ref().map_or(0, |known| known.lists.len())
    }

    /// Keeps only the first `count` lists, and frees the memory of the others.
    #[cold]
    pub(crate) fn truncate(&mut self, count: usize) {
        let Some(known) = &mut self.0 else { return };
        known.lists.truncate(count);
        known.names.truncate(known.lists.last().map_or(0, |list| list.names.end));
        known.lists.shrink_to_fit();
        known.names.shrink_to_fit();
    }

    /// Returns the memory of the lists in bytes.
    #[inline]
    pub(crate) fn bytes(&self) -> usize {
        self.0.as_ref().map_or(0, |known| known.names.capacity() + known.lists.capacity() * size_of::<List>())
    }
}

impl Known {
    #[inline(never)]
    fn read_list(&mut self, cursor: &mut Cursor<'_>, memory: &ValueMemory<'_>) -> Result<(), DecodeError> {
        if self.lists.len() == usize::from(LISTS_MAX) {
            return Err(DecodeError::TooManyLists);
        }
        cursor.skip(LIST.len())?;
        let length = match cursor.byte()? {
            marker @ 0x90..=0x9f => u32::from(marker & 0x0f),
            marker @ (ARRAY_16 | ARRAY_32) => cursor.length(marker - ARRAY_16 + 1)?,
            marker => return Err(DecodeError::Marker(marker)),
        };
        let mut names = cursor.clone();
        let mut bytes = 0;
        for _ in 0..length {
            let (header, text) = match cursor.byte()? {
                marker @ 0xa0..=0xbf => (1, u32::from(marker & 0x1f)),
                STR_8 if usize::from(cursor.peek()?) <= NAME_BYTES_MAX => (2, cursor.byte()?.into()),
                marker => return Err(DecodeError::Marker(marker)),
            };
            cursor.skip(text as usize)?;
            bytes += header + text as usize;
        }
        memory.add(bytes)?;
        let start = self.names.len();
        self.names.extend_from_slice(&names.take(bytes)?);
        let (compared_with, is_in_order) = Default::default();
        self.lists.push(List { length, names: start..start + bytes, compared_with, is_in_order });
        Ok(())
    }
}

impl<'a> Row<'a> {
    /// Returns the number of fields.
    #[inline]
    pub(in crate::wire::codec) fn len(self) -> u32 {
        self.list.length
    }

    /// Returns the encoded names.
    #[inline]
    pub(in crate::wire::codec) fn names(self) -> &'a [u8] {
        &self.all_names[self.list.names.clone()]
    }

    /// Returns the first byte of the map that the row stands for.
    pub(super) fn map_marker(self) -> u8 {
        match self.len() {
            length @ 0..0x10 => EMPTY_MAP | length as u8,
            0x10..0x1_0000 => MAP_16,
            _ => MAP_32,
        }
    }

    /// Returns whether the visitor with this type name can read the values without their names: the row has exactly the
    /// visitor's `fields`, in their order, and serde has derived the visitor.
    ///
    /// A hand-written visitor may accept only maps, or read a sequence in another order. serde does not mark derived
    /// visitors, except by their name. If that name changes, they get maps too, which is only slower.
    #[inline]
    pub(super) fn is_in_order_for(self, visitor: &'static str, fields: &'static [&'static str]) -> bool {
        if self.len() as usize != fields.len() {
            return false;
        }
        let [last_visitor, last_fields] = &self.list.compared_with;
        if last_visitor.load(Relaxed) != visitor.as_ptr().addr() || last_fields.load(Relaxed) != fields.as_ptr().addr()
        {
            self.compare(visitor, fields);
        }
        self.list.is_in_order.load(Relaxed)
    }

    #[inline(never)]
    fn compare(self, visitor: &'static str, fields: &'static [&'static str]) {
        let mut names = Cursor::from(self.names());
        let is_in_order = fields.iter().all(|field| names.skip_string(field)) && is_derived(visitor);
        self.list.is_in_order.store(is_in_order, Relaxed);
        self.list.compared_with[0].store(visitor.as_ptr().addr(), Relaxed);
        self.list.compared_with[1].store(fields.as_ptr().addr(), Relaxed);
    }
}

/// Returns whether a type is named `__Visitor`, apart from its path and its type arguments.
fn is_derived(name: &str) -> bool {
    let mut depth = 0;
    let mut is_outside_of_arguments = |byte: u8| {
        depth += i32::from(byte == b'>');
        let is_outside = depth == 0;
        depth -= i32::from(byte == b'<');
        is_outside
    };
    let last = name.bytes().rposition(&mut is_outside_of_arguments);
    last.is_some_and(|last| name.as_bytes()[..=last].ends_with(b"::__Visitor"))
}

#[cfg(test)]
mod tests {
    use std::{any::type_name, time::Duration};

    use serde::{
        Deserialize, Deserializer,
        de::{Error, Visitor, value},
    };

    use super::is_derived;

    /// A deserializer whose error is the name of its visitor.
    struct VisitorName;

    impl<'de> Deserializer<'de> for VisitorName {
        type Error = value::Error;

        fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Self::Error> {
            Err(Error::custom(type_name::<V>()))
        }

        serde::forward_to_deserialize_any! {
            bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct
            newtype_struct seq tuple tuple_struct map struct enum identifier ignored_any
        }
    }

    fn visitor_of<T: Deserialize<'static>>() -> String {
        T::deserialize(VisitorName).err().expect("a name").to_string()
    }

    #[test]
    fn derived_visitors_are_recognized_by_their_own_name() {
        #[derive(Deserialize)]
        struct Order {
            _id: u64,
        }

        #[derive(Deserialize)]
        struct Page<T> {
            _items: T,
        }

        assert!(is_derived(&visitor_of::<Order>()));
        assert!(is_derived(&visitor_of::<Page<Vec<u8>>>()));
        assert!(!is_derived(&visitor_of::<Duration>()));
        assert!(!is_derived("a::Wrapper<a::_::<impl Deserialize for a::Order>::deserialize::__Visitor>"));
        assert!(!is_derived("a::deserialize::OrderVisitor"));
    }
}
