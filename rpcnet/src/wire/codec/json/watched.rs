//! Writes JSON text up to a size limit, and notices the values that serde_json writes as `null` although they are
//! something else.

use std::{cell::Cell, fmt::Display, io};

use serde::ser::{self, Serialize, Serializer};

use crate::wire::codec::size_limit;

/// The observations of one writing.
pub(super) struct Watch {
    /// The number of bytes after which writing stops.
    room: Cell<usize>,
    pub(super) is_too_large: Cell<bool>,
    /// Whether the value contains `Some(None)`, infinity or NaN.
    pub(super) has_false_null: Cell<bool>,
}

impl Watch {
    #[inline]
    pub(super) fn new(bytes_max: usize) -> Self {
        Self { room: size_limit::room(bytes_max).into(), is_too_large: false.into(), has_false_null: false.into() }
    }

    /// Appends the JSON text of `value` to `out`.
    pub(super) fn write<T: Serialize>(&self, value: &T, out: &mut Vec<u8>) -> serde_json::Result<()> {
        serde_json::to_writer(Writer { out, watch: self }, &self.wrap(value))
    }

    /// Returns the room after `bytes` more bytes. Returns `None` if the text is then too large.
    #[inline]
    fn room_after(&self, bytes: usize) -> Option<usize> {
        let room = self.room.get().checked_sub(bytes);
        if room.is_none() {
            self.is_too_large.set(true);
        }
        room
    }

    #[inline]
    fn wrap<T>(&self, inner: T) -> Watched<'_, T> {
        Watched { inner, watch: self, is_in_some: false }
    }

    #[inline]
    fn note_false_null(&self, is_false_null: bool) {
        if is_false_null {
            self.has_false_null.set(true);
        }
    }
}

/// Appends text to a buffer while the [`Watch`] has room.
struct Writer<'a> {
    out: &'a mut Vec<u8>,
    watch: &'a Watch,
}

impl io::Write for Writer<'_> {
    #[inline]
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_all(bytes).map(|()| bytes.len())
    }

    #[inline]
    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.watch.room.set(self.watch.room_after(bytes.len()).ok_or(io::ErrorKind::StorageFull)?);
        self.out.extend_from_slice(bytes);
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Wraps values, serializers and their containers, to pass the [`Watch`] on to nested values.
struct Watched<'w, T> {
    inner: T,
    watch: &'w Watch,
    /// Whether the value is the content of a `Some`, possibly within newtypes.
    is_in_some: bool,
}

impl<T: Serialize + ?Sized> Serialize for Watched<'_, &T> {
    #[inline]
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.inner.serialize(Watched { inner: serializer, watch: self.watch, is_in_some: self.is_in_some })
    }
}

type Name = &'static str;

macro_rules! scalars {
    ($($method:ident($($argument:ident: $Type:ty),*);)*) => {$(
        #[inline]
        fn $method(self, $($argument: $Type),*) -> Result<S::Ok, S::Error> {
            self.inner.$method($($argument),*)
        }
    )*};
}

macro_rules! floats {
    ($($method:ident($Type:ty);)*) => {$(
        #[inline]
        fn $method(self, value: $Type) -> Result<S::Ok, S::Error> {
            self.watch.note_false_null(!value.is_finite());
            self.inner.$method(value)
        }
    )*};
}

macro_rules! nulls {
    ($($method:ident($($argument:ident: $Type:ty)?);)*) => {$(
        #[inline]
        fn $method(self, $($argument: $Type)?) -> Result<S::Ok, S::Error> {
            self.watch.note_false_null(self.is_in_some);
            self.inner.$method($($argument)?)
        }
    )*};
}

macro_rules! containers {
    ($($method:ident($($argument:ident: $Type:ty),*) -> $Container:ident;)*) => {$(
        type $Container = Watched<'w, S::$Container>;

        #[inline]
        fn $method(self, $($argument: $Type),*) -> Result<Self::$Container, S::Error> {
            Ok(self.watch.wrap(self.inner.$method($($argument),*)?))
        }
    )*};
}

impl<'w, S: Serializer> Serializer for Watched<'w, S> {
    type Ok = S::Ok;
    type Error = S::Error;

    scalars! {
        serialize_bool(value: bool);
        serialize_i8(value: i8);
        serialize_i16(value: i16);
        serialize_i32(value: i32);
        serialize_i64(value: i64);
        serialize_i128(value: i128);
        serialize_u8(value: u8);
        serialize_u16(value: u16);
        serialize_u32(value: u32);
        serialize_u64(value: u64);
        serialize_u128(value: u128);
        serialize_char(value: char);
        serialize_bytes(value: &[u8]);
        serialize_unit_variant(name: Name, index: u32, variant: Name);
    }

    floats! {
        serialize_f32(f32);
        serialize_f64(f64);
    }

    nulls! {
        serialize_none();
        serialize_unit();
        serialize_unit_struct(name: Name);
    }

    containers! {
        serialize_seq(length: Option<usize>) -> SerializeSeq;
        serialize_tuple(length: usize) -> SerializeTuple;
        serialize_tuple_struct(name: Name, length: usize) -> SerializeTupleStruct;
        serialize_tuple_variant(name: Name, index: u32, variant: Name, length: usize) -> SerializeTupleVariant;
        serialize_map(length: Option<usize>) -> SerializeMap;
        serialize_struct(name: Name, length: usize) -> SerializeStruct;
        serialize_struct_variant(name: Name, index: u32, variant: Name, length: usize) -> SerializeStructVariant;
    }

    /// Checks the length first, because serde_json searches the whole string for escapes before it writes.
    #[inline]
    fn serialize_str(self, value: &str) -> Result<S::Ok, S::Error> {
        match self.watch.room_after(value.len()) {
            Some(_) => self.inner.serialize_str(value),
            None => Err(ser::Error::custom(size_limit::EXCEEDED)),
        }
    }

    #[inline]
    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<S::Ok, S::Error> {
        self.inner.serialize_some(&Watched { inner: value, watch: self.watch, is_in_some: true })
    }

    #[inline]
    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: Name, value: &T) -> Result<S::Ok, S::Error> {
        let value = Watched { inner: value, watch: self.watch, is_in_some: self.is_in_some };
        self.inner.serialize_newtype_struct(name, &value)
    }

    #[inline]
    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        name: Name,
        index: u32,
        variant: Name,
        value: &T,
    ) -> Result<S::Ok, S::Error> {
        self.inner.serialize_newtype_variant(name, index, variant, &self.watch.wrap(value))
    }

    #[inline]
    fn collect_str<T: Display + ?Sized>(self, value: &T) -> Result<S::Ok, S::Error> {
        self.inner.collect_str(value)
    }
}

macro_rules! elements {
    ($($Trait:ident { $($method:ident($($name:ident)?))* })*) => {$(
        impl<C: ser::$Trait> ser::$Trait for Watched<'_, C> {
            type Ok = C::Ok;
            type Error = C::Error;

            $(
                #[inline]
                fn $method<T: Serialize + ?Sized>(&mut self, $($name: Name,)? value: &T) -> Result<(), C::Error> {
                    self.inner.$method($($name,)? &self.watch.wrap(value))
                }
            )*

            #[inline]
            fn end(self) -> Result<C::Ok, C::Error> {
                self.inner.end()
            }
        }
    )*};
}

elements! {
    SerializeSeq { serialize_element() }
    SerializeTuple { serialize_element() }
    SerializeTupleStruct { serialize_field() }
    SerializeTupleVariant { serialize_field() }
    SerializeMap { serialize_key() serialize_value() }
    SerializeStruct { serialize_field(name) }
    SerializeStructVariant { serialize_field(name) }
}
