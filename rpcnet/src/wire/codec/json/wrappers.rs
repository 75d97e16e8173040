//! Limits the memory and the depth of decoded values. Records the elements in which an error occurs, and
//! applies the [`Conversions`].

use std::{any::type_name, cell::RefCell, fmt, marker::PhantomData};

use serde::de::{
    self, Deserialize, DeserializeSeed, Deserializer, EnumAccess, Error, MapAccess, SeqAccess, VariantAccess, Visitor,
};

use super::{
    conversions::{Conversions, is_number},
    refusals::Recorded,
};
use crate::wire::codec::ValueMemory;

/// Wraps serde's deserializers, visitors and access types, to pass the limits on to nested values.
pub(in crate::wire::codec) struct Limited<'m, T> {
    inner: T,
    limits: Limits<'m>,
    /// The index of the next element of a list or a map.
    index: usize,
}

impl<'m, T> Limited<'m, T> {
    pub(super) fn new(
        inner: T,
        memory: &'m ValueMemory<'m>,
        failed: &'m RefCell<Vec<usize>>,
        conversions: &'m Conversions,
    ) -> Self {
        Limits { wrappers: 0, depth: 0, variants: 0, memory, failed, conversions, is_typed_key: false }.wrap(inner)
    }

    /// Decodes the next element of a list, or value of a map.
    #[inline]
    fn element<V, E>(&mut self, decode: impl FnOnce(&mut T, Limits<'m>) -> Result<V, E>) -> Result<V, Recorded<E>> {
        let index = self.index;
        self.index += 1;
        decode(&mut self.inner, self.limits).inspect_err(|_| self.limits.failed_in(index)).map_err(Recorded)
    }
}

#[derive(Clone, Copy)]
struct Limits<'m> {
    /// The number of newtypes and options around the value.
    wrappers: u16,
    /// The number of lists, maps and enums around the value.
    depth: u16,
    /// How many of them hold the fields of a variant.
    variants: u16,
    memory: &'m ValueMemory<'m>,
    /// The index of the failed element in each container, from the innermost one.
    failed: &'m RefCell<Vec<usize>>,
    conversions: &'m Conversions,
    /// Whether the value is a key that its own type reads, instead of a buffer.
    is_typed_key: bool,
}

impl<'m> Limits<'m> {
    fn wrap<T>(self, inner: T) -> Limited<'m, T> {
        Limited { inner, limits: self, index: 0 }
    }

    #[cold]
    fn failed_in(self, index: usize) {
        self.failed.borrow_mut().push(index);
    }

    /// Enters a newtype or an option.
    fn enter<T, E: de::Error>(self, inner: T) -> Result<Limited<'m, T>, E> {
        self.memory.depth.enter_wrapper(self.wrappers).map_err(E::custom)?;
        Ok(Self { wrappers: self.wrappers + 1, ..self }.wrap(inner))
    }

    /// Enters a list, a map or an enum.
    fn deeper<T, E: de::Error>(self, inner: T) -> Result<Limited<'m, T>, E> {
        self.memory.depth.enter_container(self.depth, self.variants).map_err(E::custom)?;
        Ok(Self { depth: self.depth + 1, ..self }.wrap(inner))
    }

    /// Wraps the visitor for the fields of a variant, which are on the level of its enum.
    fn fields_of_variant<V>(self, visitor: V) -> Limited<'m, V> {
        Self { variants: self.variants + 1, ..self }.wrap(visitor)
    }
}

macro_rules! deserialize {
    ($($method:ident($($argument:ident: $Type:ty),*);)*) => {$(
        fn $method<V: Visitor<'de>>(self, $($argument: $Type,)* visitor: V) -> Result<V::Value, Self::Error> {
            self.inner.$method($($argument,)* self.limits.wrap(visitor)).map_err(Recorded)
        }
    )*};
}

impl<'de, D: Deserializer<'de>> Deserializer<'de> for Limited<'_, D> {
    type Error = Recorded<D::Error>;

    deserialize! {
        deserialize_bool();
        deserialize_i8();
        deserialize_i16();
        deserialize_i32();
        deserialize_i64();
        deserialize_i128();
        deserialize_u8();
        deserialize_u16();
        deserialize_u32();
        deserialize_u64();
        deserialize_u128();
        deserialize_f32();
        deserialize_f64();
        deserialize_char();
        deserialize_str();
        deserialize_string();
        deserialize_option();
        deserialize_unit();
        deserialize_unit_struct(name: &'static str);
        deserialize_newtype_struct(name: &'static str);
        deserialize_seq();
        deserialize_tuple(length: usize);
        deserialize_tuple_struct(name: &'static str, length: usize);
        deserialize_map();
        deserialize_struct(name: &'static str, fields: &'static [&'static str]);
        deserialize_enum(name: &'static str, variants: &'static [&'static str]);
        deserialize_identifier();
        deserialize_ignored_any();
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Self::Error> {
        // A `serde_json::Value` has no binary data.
        if !type_name::<V::Value>().starts_with("serde_json::") {
            self.limits.conversions.has_buffer.set(true);
        }
        self.inner.deserialize_any(self.limits.wrap(visitor)).map_err(Recorded)
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Self::Error> {
        self.inner.deserialize_any(ByteList(self.limits.wrap(visitor))).map_err(Recorded)
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Self::Error> {
        self.deserialize_bytes(visitor)
    }
}

macro_rules! visit {
    ($($method:ident($($value:ident: $Type:ty)?);)*) => {$(
        fn $method<E: de::Error>(self, $($value: $Type)?) -> Result<V::Value, E> {
            self.inner.$method($($value)?)
        }
    )*};
}

impl<'de, V: Visitor<'de>> Visitor<'de> for Limited<'_, V> {
    type Value = V::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.expecting(f)
    }

    visit! {
        visit_bool(value: bool);
        visit_i8(value: i8);
        visit_i16(value: i16);
        visit_i32(value: i32);
        visit_i64(value: i64);
        visit_i128(value: i128);
        visit_u8(value: u8);
        visit_u16(value: u16);
        visit_u32(value: u32);
        visit_u64(value: u64);
        visit_u128(value: u128);
        visit_f32(value: f32);
        visit_f64(value: f64);
        visit_char(value: char);
        visit_str(value: &str);
        visit_string(value: String);
        visit_bytes(value: &[u8]);
        visit_borrowed_bytes(value: &'de [u8]);
        visit_byte_buf(value: Vec<u8>);
        visit_none();
        visit_unit();
    }

    fn visit_borrowed_str<E: de::Error>(self, value: &'de str) -> Result<V::Value, E> {
        match self.limits.conversions.key(value) {
            Some(key) if !self.limits.is_typed_key => key.visit(self.inner),
            _ => self.inner.visit_borrowed_str(value),
        }
    }

    fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<V::Value, D::Error> {
        self.inner.visit_some(self.limits.enter(deserializer)?).map_err(Recorded::into_inner)
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, deserializer: D) -> Result<V::Value, D::Error> {
        self.inner.visit_newtype_struct(self.limits.enter(deserializer)?).map_err(Recorded::into_inner)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, access: A) -> Result<V::Value, A::Error> {
        self.inner.visit_seq(self.limits.deeper(access)?).map_err(Recorded::into_inner)
    }

    fn visit_map<A: MapAccess<'de>>(self, access: A) -> Result<V::Value, A::Error> {
        if is_number::<A>() {
            return self.limits.conversions.visit_number(access, self.inner);
        }
        self.inner.visit_map(self.limits.deeper(access)?).map_err(Recorded::into_inner)
    }

    fn visit_enum<A: EnumAccess<'de>>(self, access: A) -> Result<V::Value, A::Error> {
        self.inner.visit_enum(self.limits.deeper(access)?).map_err(Recorded::into_inner)
    }
}

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for Limited<'_, S> {
    type Value = S::Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<S::Value, D::Error> {
        self.inner.deserialize(self.limits.wrap(deserializer)).map_err(Recorded::into_inner)
    }
}

impl<'de, A: SeqAccess<'de>> SeqAccess<'de> for Limited<'_, A> {
    type Error = Recorded<A::Error>;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Self::Error> {
        self.limits.memory.add_buffered::<S::Value>(self.limits.depth).map_err(de::Error::custom)?;
        self.element(|inner, limits| inner.next_element_seed(limits.wrap(seed)))
    }

    fn next_element<T: Deserialize<'de>>(&mut self) -> Result<Option<T>, Self::Error> {
        self.limits.memory.add_value::<T>().map_err(de::Error::custom)?;
        self.element(|inner, limits| inner.next_element_seed(limits.wrap(PhantomData::<T>)))
    }

    fn size_hint(&self) -> Option<usize> {
        self.inner.size_hint()
    }
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for Limited<'_, A> {
    type Error = Recorded<A::Error>;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Self::Error> {
        self.limits.memory.add_key::<S::Value>().map_err(de::Error::custom)?;
        self.inner.next_key_seed(self.limits.wrap(seed)).map_err(Recorded)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Self::Error> {
        self.limits.memory.add_buffered::<S::Value>(self.limits.depth).map_err(de::Error::custom)?;
        self.element(|inner, limits| inner.next_value_seed(limits.wrap(seed)))
    }

    fn next_value<T: Deserialize<'de>>(&mut self) -> Result<T, Self::Error> {
        self.limits.memory.add_value::<T>().map_err(de::Error::custom)?;
        self.element(|inner, limits| inner.next_value_seed(limits.wrap(PhantomData::<T>)))
    }

    fn next_entry<K: Deserialize<'de>, V: Deserialize<'de>>(&mut self) -> Result<Option<(K, V)>, Self::Error> {
        self.limits.memory.add_key::<K>().map_err(de::Error::custom)?;
        let seed = Limits { is_typed_key: true, ..self.limits }.wrap(PhantomData::<K>);
        let Some(key) = self.inner.next_key_seed(seed).map_err(Recorded)? else { return Ok(None) };
        if self.index == 0 {
            self.limits.memory.add_unused_slots::<V>().map_err(de::Error::custom)?;
        }
        Ok(Some((key, self.next_value()?)))
    }

    fn size_hint(&self) -> Option<usize> {
        self.inner.size_hint()
    }
}

impl<'de, 'm, A: EnumAccess<'de>> EnumAccess<'de> for Limited<'m, A> {
    type Error = Recorded<A::Error>;
    type Variant = Limited<'m, A::Variant>;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self::Variant), Self::Error> {
        let (value, variant) = self.inner.variant_seed(self.limits.wrap(seed)).map_err(Recorded)?;
        Ok((value, self.limits.wrap(variant)))
    }
}

impl<'de, A: VariantAccess<'de>> VariantAccess<'de> for Limited<'_, A> {
    type Error = Recorded<A::Error>;

    fn unit_variant(self) -> Result<(), Self::Error> {
        self.inner.unit_variant().map_err(Recorded)
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Self::Error> {
        self.inner
            .newtype_variant_seed(self.limits.wrap(seed))
            .inspect_err(|_| self.limits.failed_in(0))
            .map_err(Recorded)
    }

    fn tuple_variant<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, Self::Error> {
        let visitor = self.limits.fields_of_variant(visitor);
        self.inner.tuple_variant(length, visitor).inspect_err(|_| self.limits.failed_in(0)).map_err(Recorded)
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Self::Error> {
        let visitor = self.limits.fields_of_variant(visitor);
        self.inner.struct_variant(fields, visitor).inspect_err(|_| self.limits.failed_in(0)).map_err(Recorded)
    }
}

/// Wraps a visitor for binary data.
///
/// Accepts binary data only as a list of numbers.
///
/// serde_json also accepts a string, and returns its UTF-8. A caller that sends base64 would get no error, and the
/// handler would receive other bytes.
pub(super) struct ByteList<V>(pub(super) V);

impl<'de, V: Visitor<'de>> Visitor<'de> for ByteList<V> {
    type Value = V::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("bytes as a list of numbers, such as [104, 105]")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, bytes: A) -> Result<V::Value, A::Error> {
        self.0.visit_seq(bytes)
    }

    /// Fails without quoting the text, which can be large or secret.
    fn visit_str<E: Error>(self, _: &str) -> Result<V::Value, E> {
        Err(E::invalid_type(serde::de::Unexpected::Other("string"), &self))
    }
}
