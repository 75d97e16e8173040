//! Detects whether a value serializes as a `u8`.

use std::fmt::{self, Display};

use serde::{Serialize, Serializer, ser};

/// A serializer that accepts a `u8` and fails for all other types.
pub(super) struct ByteSerializer;

/// The error for a value that does not serialize as a `u8`. It has no content, so creating it costs nothing.
type NotAByte = fmt::Error;

macro_rules! refuse {
    ($($method:ident$(<$T:ident: $Bound:ident>)?($($Argument:ty),*) -> $Output:ident;)*) => {$(
        fn $method$(<$T: $Bound + ?Sized>)?(self, $(_: $Argument),*) -> Result<Self::$Output, NotAByte> {
            Err(fmt::Error)
        }
    )*};
}

impl Serializer for ByteSerializer {
    type Ok = u8;
    type Error = NotAByte;
    type SerializeSeq = ser::Impossible<u8, NotAByte>;
    type SerializeTuple = ser::Impossible<u8, NotAByte>;
    type SerializeTupleStruct = ser::Impossible<u8, NotAByte>;
    type SerializeTupleVariant = ser::Impossible<u8, NotAByte>;
    type SerializeMap = ser::Impossible<u8, NotAByte>;
    type SerializeStruct = ser::Impossible<u8, NotAByte>;
    type SerializeStructVariant = ser::Impossible<u8, NotAByte>;

    #[inline]
    fn serialize_u8(self, value: u8) -> Result<u8, NotAByte> {
        Ok(value)
    }

    refuse! {
        serialize_bool(bool) -> Ok;
        serialize_i8(i8) -> Ok;
        serialize_i16(i16) -> Ok;
        serialize_i32(i32) -> Ok;
        serialize_i64(i64) -> Ok;
        serialize_u16(u16) -> Ok;
        serialize_u32(u32) -> Ok;
        serialize_u64(u64) -> Ok;
        serialize_f32(f32) -> Ok;
        serialize_f64(f64) -> Ok;
        serialize_char(char) -> Ok;
        serialize_str(&str) -> Ok;
        serialize_bytes(&[u8]) -> Ok;
        serialize_none() -> Ok;
        serialize_unit() -> Ok;
        serialize_unit_struct(&'static str) -> Ok;
        serialize_unit_variant(&'static str, u32, &'static str) -> Ok;
        serialize_some<T: Serialize>(&T) -> Ok;
        serialize_newtype_struct<T: Serialize>(&'static str, &T) -> Ok;
        serialize_newtype_variant<T: Serialize>(&'static str, u32, &'static str, &T) -> Ok;
        collect_str<T: Display>(&T) -> Ok;
        serialize_seq(Option<usize>) -> SerializeSeq;
        serialize_tuple(usize) -> SerializeTuple;
        serialize_tuple_struct(&'static str, usize) -> SerializeTupleStruct;
        serialize_tuple_variant(&'static str, u32, &'static str, usize) -> SerializeTupleVariant;
        serialize_map(Option<usize>) -> SerializeMap;
        serialize_struct(&'static str, usize) -> SerializeStruct;
        serialize_struct_variant(&'static str, u32, &'static str, usize) -> SerializeStructVariant;
    }
}
