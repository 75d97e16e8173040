//! Names a typed error without its fields, which may contain personal data.

use std::{any::Any, fmt};

use serde::{
    Serialize, Serializer,
    ser::{self, Impossible},
};

use super::{HandlerError, error_traits};
use crate::wire::{printable, printable_start};

/// Returns the text for logs that the error's type has chosen, or else the name of its type and variant. An error that
/// is a `String` or a `HandlerError` has its own message.
pub(crate) fn describe<E: Serialize + 'static>(error: &E) -> String {
    let any: &dyn Any = error;
    if let Some(text) = any.downcast_ref::<String>() {
        return printable(text);
    }
    if let Some(error) = any.downcast_ref::<HandlerError>() {
        return printable_start(error);
    }
    if let Some(text) = error_traits::log_text(error) {
        return printable(&text);
    }
    let Err(Name(name)) = error.serialize(Namer);
    name.unwrap_or_else(|| std::any::type_name::<E>().to_owned())
}

/// A serializer that stops at once, with the name of the value as its error.
struct Namer;

#[derive(Debug, thiserror::Error)]
#[error("the name of a value")]
struct Name(Option<String>);

impl ser::Error for Name {
    fn custom<T: fmt::Display>(_: T) -> Self {
        Self(None)
    }
}

fn variant<T>(name: &str, variant: &str) -> Result<T, Name> {
    Err(Name(Some(format!("{name}::{variant}"))))
}

type Never = std::convert::Infallible;
type Parts = Impossible<Never, Name>;

/// Implements the methods for values that have no variant.
macro_rules! unnamed {
    ($($method:ident $(<$value:ident>)? ($($argument:ty),*) -> $output:ty;)*) => {$(
        fn $method $(<$value: Serialize + ?Sized>)? (self, $(_: $argument),*) -> Result<$output, Name> {
            Err(Name(None))
        }
    )*};
}

impl Serializer for Namer {
    type Ok = Never;
    type Error = Name;
    type SerializeSeq = Parts;
    type SerializeTuple = Parts;
    type SerializeTupleStruct = Parts;
    type SerializeTupleVariant = Parts;
    type SerializeMap = Parts;
    type SerializeStruct = Parts;
    type SerializeStructVariant = Parts;

    unnamed! {
        serialize_bool(bool) -> Never;
        serialize_i8(i8) -> Never;
        serialize_i16(i16) -> Never;
        serialize_i32(i32) -> Never;
        serialize_i64(i64) -> Never;
        serialize_u8(u8) -> Never;
        serialize_u16(u16) -> Never;
        serialize_u32(u32) -> Never;
        serialize_u64(u64) -> Never;
        serialize_f32(f32) -> Never;
        serialize_f64(f64) -> Never;
        serialize_char(char) -> Never;
        serialize_str(&str) -> Never;
        serialize_bytes(&[u8]) -> Never;
        serialize_none() -> Never;
        serialize_some<T>(&T) -> Never;
        serialize_unit() -> Never;
        serialize_unit_struct(&'static str) -> Never;
        serialize_newtype_struct<T>(&'static str, &T) -> Never;
        serialize_seq(Option<usize>) -> Parts;
        serialize_tuple(usize) -> Parts;
        serialize_tuple_struct(&'static str, usize) -> Parts;
        serialize_map(Option<usize>) -> Parts;
        serialize_struct(&'static str, usize) -> Parts;
    }

    fn serialize_unit_variant(self, name: &'static str, _: u32, which: &'static str) -> Result<Never, Name> {
        variant(name, which)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        name: &'static str,
        _: u32,
        which: &'static str,
        _: &T,
    ) -> Result<Never, Name> {
        variant(name, which)
    }

    fn serialize_tuple_variant(self, name: &'static str, _: u32, which: &'static str, _: usize) -> Result<Parts, Name> {
        variant(name, which)
    }

    fn serialize_struct_variant(
        self,
        name: &'static str,
        _: u32,
        which: &'static str,
        _: usize,
    ) -> Result<Parts, Name> {
        variant(name, which)
    }
}
