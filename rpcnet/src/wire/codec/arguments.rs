//! Encodes the arguments of a method as one message: a map from their names to their values.
//!
//! Generated code passes the arguments as a tuple, and their names separately. A generated struct with serde's derives
//! would take far longer to compile.

use std::{fmt, marker::PhantomData, mem, ptr};

use serde::{
    Deserialize, Serialize,
    de::{self, DeserializeOwned, DeserializeSeed, Deserializer, IgnoredAny, MapAccess, Visitor},
    forward_to_deserialize_any,
};

#[cfg(feature = "json")]
use super::json;
use super::{
    Body, Payload, ReceivedLists, ValueMemory, decode,
    encode::{self, EncodeError},
    size_limit,
    validation::Undecodable,
};
use crate::{
    ErrorKind, Executed, RpcError,
    wire::{peer_text::printable, proto::Encoding},
};

/// The arguments of a call. Implemented for tuples of up to 16 elements.
#[diagnostic::on_unimplemented(
    message = "these arguments cannot be serialized",
    note = "every argument's type must derive `serde::Serialize` and `serde::Deserialize`; at most 16 arguments are supported"
)]
pub trait Arguments: StandsFor<Self> + Sized {
    /// Decodes the arguments from a map with `names` as its keys.
    #[doc(hidden)]
    fn decode(
        names: &'static [&'static str],
        message: &Body,
        encoding: Encoding,
        memory: &ValueMemory<'_>,
    ) -> Result<Self, RpcError>;
}

/// The arguments as a caller passes them, which may be references.
pub trait SentArguments: Send {
    /// Encodes the arguments as a map with `names` as its keys, and appends it to `out`.
    #[doc(hidden)]
    fn encode(&self, names: &[&'static str], encoding: Encoding, out: &mut Vec<u8>) -> Result<(), RpcError> {
        self.encode_within(names, encoding, usize::MAX, out)
    }

    /// Encodes the arguments, but stops with [`ErrorKind::MessageTooLarge`] soon after `bytes_max` bytes.
    #[doc(hidden)]
    fn encode_within(
        &self,
        names: &[&'static str],
        encoding: Encoding,
        bytes_max: usize,
        out: &mut Vec<u8>,
    ) -> Result<(), RpcError>;
}

/// Arguments that encode like `Owned`. If those cannot be sent, rustc has reported that, and does not check this bound.
pub trait StandsFor<Owned>: SentArguments {}

macro_rules! tuples {
    ($(($($T:ident $value:ident $index:tt),*))*) => {$(
        impl<$($T: Serialize + Send),*> SentArguments for ($($T,)*) {
            fn encode_within(
                &self,
                names: &[&'static str],
                encoding: Encoding,
                bytes_max: usize,
                out: &mut Vec<u8>,
            ) -> Result<(), RpcError> {
                encode::write_single(out, encoding, bytes_max, |encoder| {
                    encoder.map_header(names.len()).map_err(not_encoded)?;
                    $(
                        let name = names[$index];
                        if let Err(error) = name.serialize(&mut *encoder).and_then(|()| self.$index.serialize(&mut *encoder)) {
                            return Err(argument_not_encoded(name, error, bytes_max));
                        }
                    )*
                    Ok(())
                })
            }
        }

        impl<Sent: SentArguments, $($T),*> StandsFor<($($T,)*)> for Sent {}

        impl<$($T: Payload),*> Arguments for ($($T,)*) {
            fn decode(
                names: &'static [&'static str],
                message: &Body,
                encoding: Encoding,
                memory: &ValueMemory<'_>,
            ) -> Result<Self, RpcError> {
                struct Map<$($T),*>(Names, PhantomData<($($T,)*)>);

                impl<'de, $($T: Deserialize<'de>),*> Visitor<'de> for Map<$($T),*> {
                    type Value = ($($T,)*);

                    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                        de::Expected::fmt(&self.0, f)
                    }

                    #[allow(unused_mut)]
                    fn visit_map<Access: MapAccess<'de>>(self, mut map: Access) -> Result<Self::Value, Access::Error> {
                        $(let mut $value: Option<$T> = None;)*
                        let mut unknown = Unknown::default();
                        while let Some(index) = map.next_key_seed(Name(self.0, &mut unknown))? {
                            match index {
                                $(Some($index) if $value.is_none() => $value = Some(map.next_value()?),)*
                                Some(index) => return Err(de::Error::duplicate_field(self.0.known[usize::from(index)])),
                                None => unknown.keep_if_set(map.next_value()?),
                            }
                        }
                        Ok(($(match $value { Some(value) => value, None => missing(self.0.known[$index], &unknown)? },)*))
                    }
                }

                match encoding {
                    Encoding::MessagePack | Encoding::Rows => {
                        let names = Names { known: names, accepts_unknown: true };
                        decode::read(
                            message.into(),
                            &mut ReceivedLists::default(),
                            memory,
                            |decoder| decoder.only_map(names.known, &names, Map(names, PhantomData)),
                            |values: &Self, out| values.encode(names.known, Encoding::MessagePack, out).is_ok(),
                        )
                        .map_err(not_decoded)
                    }
                    #[cfg(feature = "json")]
                    Encoding::Json => {
                        use serde::ser::{SerializeMap, Serializer as _};
                        let names = Names { known: names, accepts_unknown: false };
                        let text = message.clone().into_bytes();
                        #[allow(unused_mut, unused_variables)]
                        let write = |values: &Self, out: &mut json::Rewriter<'_>| {
                            let mut map = out.serialize_map(None)?;
                            $(map.serialize_entry(names.known[$index], &values.$index)?;)*
                            SerializeMap::end(map)
                        };
                        json::read_exactly(&text, memory, |decoder| decoder.deserialize_map(Map(names, PhantomData)), write)
                            .map_err(not_decoded)
                    }
                }
            }
        }
    )*};
}

tuples! {
    ()
    (A a 0)
    (A a 0, B b 1)
    (A a 0, B b 1, C c 2)
    (A a 0, B b 1, C c 2, D d 3)
    (A a 0, B b 1, C c 2, D d 3, E e 4)
    (A a 0, B b 1, C c 2, D d 3, E e 4, F f 5)
    (A a 0, B b 1, C c 2, D d 3, E e 4, F f 5, G g 6)
    (A a 0, B b 1, C c 2, D d 3, E e 4, F f 5, G g 6, H h 7)
    (A a 0, B b 1, C c 2, D d 3, E e 4, F f 5, G g 6, H h 7, I i 8)
    (A a 0, B b 1, C c 2, D d 3, E e 4, F f 5, G g 6, H h 7, I i 8, J j 9)
    (A a 0, B b 1, C c 2, D d 3, E e 4, F f 5, G g 6, H h 7, I i 8, J j 9, K k 10)
    (A a 0, B b 1, C c 2, D d 3, E e 4, F f 5, G g 6, H h 7, I i 8, J j 9, K k 10, L l 11)
    (A a 0, B b 1, C c 2, D d 3, E e 4, F f 5, G g 6, H h 7, I i 8, J j 9, K k 10, L l 11, M m 12)
    (A a 0, B b 1, C c 2, D d 3, E e 4, F f 5, G g 6, H h 7, I i 8, J j 9, K k 10, L l 11, M m 12, N n 13)
    (A a 0, B b 1, C c 2, D d 3, E e 4, F f 5, G g 6, H h 7, I i 8, J j 9, K k 10, L l 11, M m 12, N n 13, O o 14)
    (A a 0, B b 1, C c 2, D d 3, E e 4, F f 5, G g 6, H h 7, I i 8, J j 9, K k 10, L l 11, M m 12, N n 13, O o 14,
        P p 15)
}

/// The arguments that the caller has sent, but that the method does not have.
#[derive(Default)]
pub(super) struct Unknown {
    /// The name of the last unknown argument.
    last: String,
    /// The name of an unknown argument with a value other than `None`.
    ignored: Option<String>,
}

impl Unknown {
    #[cold]
    fn record(&mut self, name: &[u8]) {
        self.last = printable(&String::from_utf8_lossy(name));
    }

    /// Remembers the last unknown argument, unless its `value` is `None`.
    fn keep_if_set(&mut self, value: Option<IgnoredAny>) {
        if value.is_some() {
            self.ignored = Some(mem::take(&mut self.last));
        }
    }
}

/// The names of a method's arguments.
#[derive(Clone, Copy)]
struct Names {
    known: &'static [&'static str],
    /// Whether unknown arguments are ignored. Otherwise, they are errors.
    ///
    /// They are ignored in MessagePack, because clients with a newer version of the trait send them. In JSON, they are
    /// usually misspelled names. If they were ignored, a misspelled optional argument would silently be `None`.
    accepts_unknown: bool,
}

impl de::Expected for Names {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a map with the arguments {:?}", self.known)
    }
}

impl Names {
    #[inline]
    fn position<E: de::Error>(self, name: &[u8]) -> Result<Option<u8>, E> {
        // The decoder passes the known name itself if a key has it.
        match self.known.iter().position(|known| ptr::eq(known.as_bytes(), name)) {
            Some(position) => Ok(Some(position as u8)),
            None => self.search(name),
        }
    }

    #[inline(never)]
    fn search<E: de::Error>(self, name: &[u8]) -> Result<Option<u8>, E> {
        let found = (0..).zip(self.known).find(|(_, known)| known.as_bytes() == name);
        let position = found.map(|(position, _)| position);
        if position.is_some() || self.accepts_unknown {
            return Ok(position);
        }
        let name = String::from_utf8_lossy(name);
        let known = self.known;
        Err(de::Error::custom(format_args!("unknown argument `{name}`: the method has the arguments {known:?}")))
    }
}

/// Decodes the name of an argument to its index in [`Names`], or to `None` if the name is unknown. The index has a
/// small type, because [`ValueMemory`] counts the memory of each decoded key.
struct Name<'a>(Names, &'a mut Unknown);

impl<'de> DeserializeSeed<'de> for Name<'_> {
    type Value = Option<u8>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_identifier(self)
    }
}

impl Visitor<'_> for Name<'_> {
    type Value = Option<u8>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the name of an argument")
    }

    #[inline]
    fn visit_str<E: de::Error>(self, name: &str) -> Result<Self::Value, E> {
        self.visit_bytes(name.as_bytes())
    }

    #[inline]
    fn visit_bytes<E: de::Error>(self, name: &[u8]) -> Result<Self::Value, E> {
        let position = self.0.position(name)?;
        if position.is_none() {
            self.1.record(name);
        }
        Ok(position)
    }
}

/// Returns the value of an argument that the caller did not send: `None` if it is an `Option`, and an error otherwise.
/// serde's derive does the same for a missing field.
///
/// A missing `Option` is also an error if the caller has sent a value for an unknown argument. The argument may have
/// been renamed, and `None` would discard its value.
pub(super) fn missing<'de, T: Deserialize<'de>, E: de::Error>(name: &'static str, unknown: &Unknown) -> Result<T, E> {
    struct Missing<'a, E>(&'static str, Option<&'a str>, PhantomData<E>);

    impl<'de, E: de::Error> Deserializer<'de> for Missing<'_, E> {
        type Error = E;

        fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, E> {
            Err(de::Error::custom(format_args!("missing argument `{}`", self.0)))
        }

        fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, E> {
            match self.1 {
                None => visitor.visit_none(),
                Some(unknown) => Err(de::Error::custom(format_args!(
                    "the value of the argument `{unknown}` would be lost, because the server has `{}` instead",
                    self.0
                ))),
            }
        }

        forward_to_deserialize_any! {
            bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit unit_struct
            newtype_struct seq tuple tuple_struct map struct enum identifier ignored_any
        }
    }

    T::deserialize(Missing(name, unknown.ignored.as_deref(), PhantomData))
}

fn not_encoded(error: EncodeError) -> RpcError {
    RpcError::new(ErrorKind::Serialization, Executed::No, "cannot encode the arguments").with_source(error)
}

fn argument_not_encoded(name: &str, error: EncodeError, bytes_max: usize) -> RpcError {
    if error.is_too_large() {
        return size_limit::exceeded(bytes_max);
    }
    let message = format!("cannot encode the argument `{name}`");
    RpcError::new(ErrorKind::Serialization, Executed::No, message).with_source(error)
}

#[cold]
pub(super) fn not_decoded(error: impl Undecodable) -> RpcError {
    if let Some(invalid) = error.invalid_argument() {
        return RpcError::of_invalid_argument(invalid);
    }
    let message = format!("cannot decode the arguments: {error}{}", error.advice());
    RpcError::new(ErrorKind::Serialization, Executed::No, message)
}

/// Decodes the argument `name`. If it is missing, an `Option` is `None`, and other types fail.
pub(crate) fn decode_argument<T: DeserializeOwned>(
    name: &'static str,
    message: &Body,
    encoding: Encoding,
    memory: &ValueMemory<'_>,
) -> Result<T, RpcError> {
    let find = || Find(name, PhantomData);
    match encoding {
        Encoding::MessagePack | Encoding::Rows => {
            let lists = &mut ReceivedLists::default();
            decode::read(
                message.into(),
                lists,
                memory,
                |decoder| decoder.deserialize_map(find()),
                decode::write_nothing,
            )
            .map_err(not_decoded)
        }
        #[cfg(feature = "json")]
        Encoding::Json => {
            let text = message.clone().into_bytes();
            super::json::read(&text, memory, |decoder| decoder.deserialize_map(find())).map_err(not_decoded)
        }
    }
}

struct Find<T>(&'static str, PhantomData<T>);

impl<'de, T: DeserializeOwned> Visitor<'de> for Find<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map of arguments")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<T, A::Error> {
        let mut found = None;
        while let Some(name) = map.next_key::<String>()? {
            if name == self.0 {
                found = Some(map.next_value()?);
            } else {
                map.next_value::<IgnoredAny>()?;
            }
        }
        found.map_or_else(|| missing(self.0, &Unknown::default()), Ok)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encoded<A: Arguments>(names: &'static [&'static str], arguments: &A) -> Vec<u8> {
        let mut out = Vec::new();
        arguments.encode(names, Encoding::MessagePack, &mut out).expect("arguments that can be encoded");
        out
    }

    fn body<A: Arguments>(names: &'static [&'static str], arguments: &A) -> Body {
        encoded(names, arguments).into()
    }

    fn decode<A: Arguments>(names: &'static [&'static str], message: &Body) -> Result<A, RpcError> {
        A::decode(names, message, Encoding::MessagePack, &ValueMemory::unlimited())
    }

    #[test]
    fn arguments_are_encoded_as_a_map_from_their_names() {
        assert_eq!(encoded(&["a", "b"], &(1_u8, "x".to_owned())), [0x82, 0xa1, b'a', 1, 0xa1, b'b', 0xa1, b'x']);
        assert_eq!(encoded(&[], &()), [0x80]);
    }

    #[test]
    fn arguments_are_found_by_name_in_any_order() {
        let body = body(&["b", "later", "a"], &(2_u8, "skipped".to_owned(), 1_u8));
        assert_eq!(decode::<(u8, u8)>(&["a", "b"], &body).expect("both are there"), (1, 2));
    }

    #[test]
    fn a_missing_argument_is_none_if_it_is_an_option_and_an_error_otherwise() {
        let body = body(&["a"], &(1_u8,));
        assert_eq!(decode::<(u8, Option<u8>)>(&["a", "b"], &body).expect("b is optional"), (1, None));
        let error = decode::<(u8, u8)>(&["a", "b"], &body).expect_err("b is missing");
        assert!(error.to_string().contains("missing argument `b`"), "{error}");
    }

    #[test]
    fn a_renamed_optional_argument_is_an_error_unless_its_value_is_none() {
        let renamed =
            |value: Option<u8>| decode::<(u8, Option<u8>)>(&["a", "new"], &body(&["a", "old"], &(1_u8, value)));
        assert_eq!(renamed(None).expect("nothing is lost"), (1, None));
        let error = renamed(Some(2)).expect_err("the value would be lost").to_string();
        assert!(error.contains("`old` would be lost, because the server has `new` instead"), "{error}");
        // Arguments that were only added or removed are ignored.
        let removed = decode::<(u8,)>(&["a"], &body(&["a", "old"], &(1_u8, Some(2_u8))));
        assert_eq!(removed.expect("`old` was removed"), (1,));
    }

    #[test]
    fn invalid_messages_and_duplicate_arguments_are_errors() {
        assert!(decode::<(u8,)>(&["a"], &Body::from(vec![0xc1])).is_err());
        assert!(decode::<(u8,)>(&["a"], &Body::default()).is_err());
        let twice = [0x82, 0xa1, b'a', 1, 0xa1, b'a', 2];
        assert!(decode::<(u8,)>(&["a"], &twice.to_vec().into()).expect_err("twice").to_string().contains("duplicate"));
    }
}
