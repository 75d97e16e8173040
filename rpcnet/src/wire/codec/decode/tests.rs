//! Compares the decoder with the decoder of rmp-serde.

use std::{collections::BTreeMap, fmt::Debug};

use bytes::Bytes;
use proptest::{
    prelude::*,
    test_runner::{RngSeed, TestCaseResult},
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::*;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Everything {
    whole: (u8, u16, u32, u64, i8, i16, i32, i64),
    real: (f32, f64),
    flag: bool,
    letter: char,
    text: String,
    bytes: Bytes,
    numbers: Vec<u8>,
    optional: Option<Box<Everything>>,
    list: Vec<Variants>,
    map: BTreeMap<String, i32>,
    unit: (),
    marker: Marker,
    wrapped: Wrapped,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Marker;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Wrapped(u32);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Variants {
    Plain,
    One(String),
    Two(u8, Option<u8>),
    Named { a: u64, b: Bytes },
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Nested {
    Deeper(Box<Nested>),
    End,
}

fn variants() -> impl Strategy<Value = Variants> {
    prop_oneof![
        Just(Variants::Plain),
        any::<String>().prop_map(Variants::One),
        any::<(u8, Option<u8>)>().prop_map(|(a, b)| Variants::Two(a, b)),
        (any::<u64>(), any::<Vec<u8>>()).prop_map(|(a, b)| Variants::Named { a, b: b.into() }),
    ]
}

fn flat() -> impl Strategy<Value = Everything> {
    let numbers = (any::<(u8, u16, u32, u64, i8, i16, i32, i64)>(), any::<(i32, i32)>());
    let texts = (any::<char>(), ".{0,40}", any::<Vec<u8>>(), any::<Vec<u8>>());
    let containers = (
        prop::collection::vec(variants(), 0..20),
        prop::collection::btree_map(".{0,40}", any::<i32>(), 0..20),
        any::<(bool, u32)>(),
    );
    (numbers, texts, containers).prop_map(|(numbers, texts, (list, map, (flag, wrapped)))| {
        let (letter, text, bytes, numbers_of_bytes) = texts;
        Everything {
            whole: numbers.0,
            real: (numbers.1.0 as f32, f64::from(numbers.1.1)),
            flag,
            letter,
            text,
            bytes: bytes.into(),
            numbers: numbers_of_bytes,
            optional: None,
            list,
            map,
            unit: (),
            marker: Marker,
            wrapped: Wrapped(wrapped),
        }
    })
}

fn everything() -> impl Strategy<Value = Everything> {
    (flat(), prop::option::of(flat())).prop_map(|(outer, inner)| Everything { optional: inner.map(Box::new), ..outer })
}

fn decoded<T: DeserializeOwned>(message: &[u8]) -> Result<T, DecodeError> {
    read(
        Cursor::new(message, &[]),
        &mut ReceivedLists::default(),
        &ValueMemory::unlimited(),
        |decoder| decoder.typed(),
        write_nothing,
    )
}

/// Decodes a message from several buffers, split at `cuts`.
fn decoded_in_pieces<T: DeserializeOwned>(message: &[u8], cuts: &[usize]) -> Result<T, DecodeError> {
    let mut rest = Bytes::copy_from_slice(message);
    let mut pieces: Vec<Bytes> = cuts.iter().map(|cut| rest.split_to((*cut).min(rest.len()))).collect();
    pieces.push(rest);
    read(
        Cursor::new(&[], &pieces),
        &mut ReceivedLists::default(),
        &ValueMemory::unlimited(),
        |decoder| decoder.typed(),
        write_nothing,
    )
}

fn check_round_trip<T: Serialize + DeserializeOwned + PartialEq + Debug>(
    value: &T,
    cuts: &[usize],
) -> Result<(), TestCaseError> {
    let mut named = Vec::new();
    crate::wire::codec::encode(value, &mut named).expect("a value that can be encoded");
    let positional = rmp_serde::to_vec(value).expect("a value that can be encoded");
    for message in [named, positional] {
        prop_assert_eq!(&decoded::<T>(&message).expect("a valid message"), value);
        prop_assert_eq!(&decoded_in_pieces::<T>(&message, cuts).expect("a valid message"), value);
        for end in 0..message.len().min(300) {
            prop_assert!(decoded::<T>(&message[..end]).is_err(), "decoded a truncated value");
            prop_assert!(
                decoded_in_pieces::<T>(&message[..end], cuts).is_err(),
                "decoded a truncated value from several buffers"
            );
        }
    }
    Ok(())
}

proptest! {
    #[test]
    fn messages_of_rmp_serde_are_decoded(
        value in everything(),
        cuts in prop::collection::vec(0_usize..60, 0..20),
    ) {
        check_round_trip(&value, &cuts)?;
    }

    #[test]
    fn arbitrary_bytes_are_decoded_like_in_rmp_serde(
        message in prop::collection::vec(any::<u8>(), 0..60),
        cuts in prop::collection::vec(0_usize..10, 0..10),
    ) {
        // rmp-serde has no encoding for `Some(None)`.
        prop_assume!(!message.windows(SOME_NIL.len()).any(|bytes| bytes == SOME_NIL));
        fn compare<T: DeserializeOwned + PartialEq + Debug>(
            message: &[u8],
            cuts: &[usize],
            expected: Option<T>,
        ) -> Result<(), TestCaseError> {
            prop_assert_eq!(&decoded::<T>(message).ok(), &expected);
            prop_assert_eq!(&decoded_in_pieces::<T>(message, cuts).ok(), &expected);
            Ok(())
        }
        fn rmp<T: DeserializeOwned>(message: &[u8]) -> Option<T> {
            rmp_serde::from_slice(message).ok()
        }
        // rmp-serde decodes bytes as a list of numbers, but not as a list of optional numbers.
        let optional = match message.first() {
            Some(0xc4..=0xc6) => rmp::<Vec<u64>>(&message).map(|list| list.into_iter().map(Some).collect()),
            _ => rmp(&message),
        };
        compare::<Vec<Option<u64>>>(&message, &cuts, optional)?;
        compare::<BTreeMap<u8, Bytes>>(&message, &cuts, rmp(&message))?;
        compare::<(i64, String)>(&message, &cuts, rmp(&message))?;
        compare::<Vec<u8>>(&message, &cuts, rmp(&message))?;
        compare::<(u64, i32, bool, f64)>(&message, &cuts, rmp(&message))?;
        let _ = decoded::<Everything>(&message);
        let _ = decoded::<de::IgnoredAny>(&message);
    }

    #[test]
    fn fields_are_decoded_in_any_order_and_duplicates_are_refused(
        fields in prop::collection::vec((prop::sample::select(vec!["a", "bb", "c", "x", ""]), any::<u8>()), 0..6),
        cuts in prop::collection::vec(0_usize..4, 0..10),
    ) {
        #[derive(Debug, PartialEq, Deserialize)]
        struct Fields {
            a: u8,
            bb: u8,
            c: Option<u8>,
        }
        let mut message = vec![0x80 | fields.len() as u8];
        for (name, value) in fields {
            crate::wire::codec::encode(&name, &mut message).expect("a string");
            crate::wire::codec::encode(&value, &mut message).expect("a number");
        }
        let own = decoded::<Fields>(&message).ok();
        prop_assert_eq!(&own, &rmp_serde::from_slice::<Fields>(&message).ok());
        prop_assert_eq!(&own, &decoded_in_pieces::<Fields>(&message, &cuts).ok());
    }

    #[test]
    fn ignored_values_are_skipped(
        value in everything(),
        cuts in prop::collection::vec(0_usize..60, 0..20),
    ) {
        let mut message = Vec::new();
        crate::wire::codec::encode(&(value, 7_u8), &mut message).expect("a value that can be encoded");
        let pair = decoded::<(de::IgnoredAny, u8)>(&message).expect("the second is known");
        prop_assert_eq!(pair.1, 7);
        let pair = decoded_in_pieces::<(de::IgnoredAny, u8)>(&message, &cuts).expect("the second is known");
        prop_assert_eq!(pair.1, 7);
    }
}

#[test]
fn numbers_of_128_bits_are_decoded_from_several_buffers_and_not_truncated() {
    for value in [(u128::MAX, i128::MIN), (1 << 64, -1), (7, 1 << 100)] {
        let mut message = Vec::new();
        crate::wire::codec::encode(&value, &mut message).expect("numbers");
        assert_eq!(decoded_in_pieces::<(u128, i128)>(&message, &[1; 20]).expect("a valid message"), value);
        assert!(decoded::<(u128, i128)>(&message[..message.len() - 1]).is_err());
        assert!(decoded::<de::IgnoredAny>(&message).is_ok());
    }
}

#[test]
fn numbers_of_128_bits_from_rmp_serde_are_decoded() {
    for value in [(u128::MAX, i128::MIN), (0, -1), (7, 1 << 100)] {
        let message = rmp_serde::to_vec(&value).expect("numbers");
        assert_eq!(decoded::<(u128, i128)>(&message).expect("a valid message"), value);
        assert_eq!(decoded_in_pieces::<(u128, i128)>(&message, &[1; 20]).expect("a valid message"), value);
    }
    assert!(decoded::<u128>(&[0xc4, 1, 7]).is_err());
}

#[test]
fn extension_types_of_rmp_serde_are_encoded_as_ordinary_newtypes() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    #[serde(rename = "_ExtStruct")]
    struct Timestamp((i8, Bytes));
    for length in [1, 2, 3, 4, 8, 16, 17, 300, 70_000] {
        let value = Timestamp((-1, vec![5; length].into()));
        let mut message = Vec::new();
        crate::wire::codec::encode(&value, &mut message).expect("a value that can be encoded");
        assert_eq!(decoded::<Timestamp>(&message).expect("a valid message"), value);
        assert_eq!(decoded_in_pieces::<Timestamp>(&message, &[1, 1, 1, 1]).expect("a valid message"), value);
        assert!(decoded::<Timestamp>(&message[..message.len() - 1]).is_err());
    }
}

#[test]
fn unknown_extensions_are_skipped_in_ignored_values_and_refused_elsewhere() {
    for message in
        [&[0xd4, 5, 1][..], &[0xd8, 9, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16], &[0xc7, 1, 0, 7]]
    {
        assert!(decoded::<de::IgnoredAny>(message).is_ok());
        assert!(decoded::<Option<u64>>(message).is_err());
        assert!(decoded::<u128>(message).is_err());
    }
}

#[test]
fn a_large_payload_in_several_buffers_is_decoded() {
    let payload = Bytes::from(vec![7; 200_000]);
    let mut message = Vec::new();
    crate::wire::codec::encode(&(3_u64, &payload), &mut message).expect("a value that can be encoded");
    let (number, read) = decoded_in_pieces::<(u64, Bytes)>(&message, &[1_000; 150]).expect("a valid message");
    assert_eq!((number, read), (3, payload));
}

#[test]
fn deeply_nested_values_are_refused_without_overflowing_the_stack() {
    const DEEP: usize = 1_000_000;
    let enums = [0x81, 0xa6, b'D', b'e', b'e', b'p', b'e', b'r'].repeat(DEEP);
    assert!(matches!(decoded::<Nested>(&enums), Err(DecodeError::TooDeep(_))));
    #[derive(Debug, Deserialize)]
    struct List(#[allow(dead_code, reason = "only decoded, never read")] Vec<List>);
    assert!(matches!(decoded::<List>(&[0x91].repeat(DEEP)), Err(DecodeError::TooDeep(_))));
    // Ignored values are skipped without recursion, so their depth is not limited.
    let ignored = [[0x91].repeat(DEEP), vec![0xc0]].concat();
    assert!(decoded::<de::IgnoredAny>(&ignored).is_ok());
}

#[test]
fn types_that_only_contain_themselves_are_refused_without_overflowing_the_stack() {
    #[derive(Debug, Deserialize)]
    struct Endless(#[allow(dead_code, reason = "only decoded, never read")] Option<Box<Endless>>);
    assert!(matches!(decoded::<Endless>(&[7]), Err(DecodeError::TooDeep(_))));
    assert!(decoded::<Endless>(&[0xc0]).is_ok(), "nothing is a value of it");
}

#[test]
fn options_do_not_reduce_the_maximum_depth() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Link(Option<Box<List>>);
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct List {
        rest: Link,
    }
    let mut value = List { rest: Link(None) };
    for _ in 1..crate::wire::codec::DEPTH_DEFAULT {
        value = List { rest: Link(Some(Box::new(value))) };
    }
    let mut message = Vec::new();
    crate::wire::codec::encode(&value, &mut message).expect("a value that can be encoded");
    assert_eq!(decoded::<List>(&message).expect("just deep enough"), value);
}

#[test]
fn values_of_the_maximum_depth_are_decoded() {
    let mut value = Nested::End;
    for _ in 0..crate::wire::codec::DEPTH_DEFAULT {
        value = Nested::Deeper(Box::new(value));
    }
    let mut message = Vec::new();
    crate::wire::codec::encode(&value, &mut message).expect("a value that can be encoded");
    assert_eq!(decoded::<Nested>(&message).expect("just deep enough"), value);
}

#[test]
fn a_length_beyond_the_message_is_refused() {
    for marker in [0xc6, 0xdb, 0xdd, 0xdf] {
        let message = [marker, 0xff, 0xff, 0xff, 0xff];
        assert!(decoded::<Vec<u64>>(&message).is_err());
        assert!(decoded::<Bytes>(&message).is_err());
        assert!(decoded_in_pieces::<Bytes>(&message, &[2, 1]).is_err());
    }
}

#[test]
fn an_error_names_the_unexpected_byte_or_type() {
    let missing = decoded::<Wrapped>(&[0xc1]).expect_err("0xc1 is never used in MessagePack");
    assert!(missing.to_string().contains("0xc1"), "{missing}");
    let wrong = decoded::<u8>(&[0xa1, b'x']).expect_err("a string is no number");
    assert_eq!(wrong.to_string(), "invalid type: string, expected u8");
}

#[test]
fn tagged_enums_and_flattened_fields_are_decoded() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    #[serde(tag = "kind")]
    enum Tagged {
        Point { x: u8 },
    }
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Inner {
        inner: String,
    }
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Flat {
        tagged: Tagged,
        #[serde(flatten)]
        known: Inner,
        #[serde(flatten)]
        others: BTreeMap<String, u8>,
    }
    let others = BTreeMap::from([("other".to_owned(), 2)]);
    let flat = Flat { tagged: Tagged::Point { x: 1 }, known: Inner { inner: "in".to_owned() }, others };
    let mut message = Vec::new();
    crate::wire::codec::encode(&flat, &mut message).expect("a value that can be encoded");
    assert_eq!(decoded::<Flat>(&message).expect("a valid message"), flat);
    assert_eq!(decoded_in_pieces::<Flat>(&message, &[1; 40]).expect("a valid message"), flat);
}

#[test]
fn rmp_serde_reads_binary_data_in_a_tagged_enum_only_as_bytes() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    #[serde(tag = "type")]
    enum Tagged<T> {
        File { content: T },
    }
    let mut message = Vec::new();
    crate::wire::codec::encode(&Tagged::File { content: vec![1_u8, 2] }, &mut message)
        .expect("a value that can be encoded");
    assert_eq!(rmp_serde::from_slice(&message).ok(), Some(Tagged::File { content: Bytes::from_static(&[1, 2]) }));
    assert!(rmp_serde::from_slice::<Tagged<Vec<u8>>>(&message).is_err());
}

/// The result of a hand-written visitor, which asks for a struct or for an identifier but accepts other values.
#[derive(Debug, PartialEq)]
enum Lenient<const IS_STRUCT: bool> {
    Unsigned(u128),
    Signed(i128),
    Items(usize),
    Entries(usize),
}

impl<'de, const IS_STRUCT: bool> Deserialize<'de> for Lenient<IS_STRUCT> {
    fn deserialize<D: de::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct LenientVisitor<const IS_STRUCT: bool>;

        impl<'de, const IS_STRUCT: bool> Visitor<'de> for LenientVisitor<IS_STRUCT> {
            type Value = Lenient<IS_STRUCT>;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("a wide number or a container")
            }

            fn visit_u128<E>(self, number: u128) -> Result<Self::Value, E> {
                Ok(Lenient::Unsigned(number))
            }

            fn visit_i128<E>(self, number: i128) -> Result<Self::Value, E> {
                Ok(Lenient::Signed(number))
            }

            fn visit_seq<A: de::SeqAccess<'de>>(self, items: A) -> Result<Self::Value, A::Error> {
                let items = Vec::<Option<[u64; 32]>>::deserialize(de::value::SeqAccessDeserializer::new(items))?;
                Ok(Lenient::Items(items.len()))
            }

            fn visit_map<A: de::MapAccess<'de>>(self, entries: A) -> Result<Self::Value, A::Error> {
                let entries = BTreeMap::<u8, u8>::deserialize(de::value::MapAccessDeserializer::new(entries))?;
                Ok(Lenient::Entries(entries.len()))
            }
        }

        match IS_STRUCT {
            true => deserializer.deserialize_struct("Lenient", &["first", "second"], LenientVisitor),
            false => deserializer.deserialize_identifier(LenientVisitor),
        }
    }
}

#[test]
fn hand_written_visitors_of_structs_and_identifiers_get_any_value() {
    fn check<const IS_STRUCT: bool>() {
        fn converted<const IS_STRUCT: bool>(value: impl Serialize) -> Lenient<IS_STRUCT> {
            let mut message = Vec::new();
            crate::wire::codec::encode(&value, &mut message).expect("a value that can be encoded");
            decoded(&message).expect("the visitor accepts it")
        }
        assert_eq!(converted::<IS_STRUCT>(u128::MAX), Lenient::Unsigned(u128::MAX));
        assert_eq!(converted::<IS_STRUCT>(i128::MIN), Lenient::Signed(i128::MIN));
        assert_eq!(converted::<IS_STRUCT>([(); 3]), Lenient::Items(3));
        assert_eq!(converted::<IS_STRUCT>(BTreeMap::from([(1, 2)])), Lenient::Entries(1));
    }
    check::<true>();
    check::<false>();
}

#[test]
fn visitor_that_asks_for_a_string_can_borrow_it() {
    struct Borrowing;

    impl<'de> Visitor<'de> for Borrowing {
        type Value = &'de str;

        fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("borrowed text")
        }

        fn visit_borrowed_str<E>(self, text: &'de str) -> Result<&'de str, E> {
            Ok(text)
        }
    }

    let (mut lists, memory) = (ReceivedLists::default(), ValueMemory::unlimited());
    let text = read(
        Cursor::new(b"\xa3abc", &[]),
        &mut lists,
        &memory,
        |decoder| de::Deserializer::deserialize_string(decoder, Borrowing).map(str::to_owned),
        write_nothing,
    );
    assert_eq!(text.expect("the message is in one buffer"), "abc");
}

#[test]
fn memory_of_the_items_that_a_struct_visitor_takes_is_counted() {
    const ITEMS: usize = 1000;
    let message = rmp_serde::to_vec(&vec![(); ITEMS]).expect("a value that can be encoded");
    let fits_in = |bytes_max: usize| {
        let (resize, mut lists) = (|bytes| bytes <= bytes_max, ReceivedLists::default());
        let memory = ValueMemory::new(&resize);
        read(Cursor::new(&message, &[]), &mut lists, &memory, |decoder| decoder.typed::<Lenient<true>>(), write_nothing)
            .is_ok()
    };
    let bytes = ITEMS * size_of::<Option<[u64; 32]>>();
    assert!(fits_in(3 * bytes));
    assert!(!fits_in(bytes / 2));
}

/// A number of any type, as other languages put them into one list.
#[derive(Clone, Copy, Debug, Serialize)]
#[serde(untagged)]
enum AnyNumber {
    Byte(u8),
    Unsigned(u64),
    Signed(i64),
    F32(f32),
    F64(f64),
}

/// Returns runs of equal numbers, some of which are longer than a window.
fn runs_of_numbers() -> impl Strategy<Value = Vec<AnyNumber>> {
    let number = prop_oneof![
        any::<u8>().prop_map(AnyNumber::Byte),
        (0..64_u32).prop_map(|bits| AnyNumber::Unsigned(1 << bits)),
        (-300..300_i64).prop_map(AnyNumber::Signed),
        (-1e6..1e6_f32).prop_map(AnyNumber::F32),
        (-1e6..1e6_f64).prop_map(AnyNumber::F64),
    ];
    let runs = prop::collection::vec((number, prop_oneof![1..4_usize, 1800..4000_usize]), 1..4);
    runs.prop_map(|runs| runs.into_iter().flat_map(|(number, count)| vec![number; count]).collect())
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::with_cases(32) })]

    #[test]
    fn lists_of_mixed_numbers_are_encoded_and_decoded_like_in_rmp_serde(
        numbers in runs_of_numbers(),
        cuts in prop::collection::vec(0_usize..20_000, 0..4),
    ) {
        fn compare<T: DeserializeOwned + PartialEq + Debug>(message: &[u8], cuts: &[usize]) -> TestCaseResult {
            let expected = rmp_serde::from_slice::<(T, bool)>(message).ok();
            prop_assert_eq!(decoded_in_pieces::<(T, bool)>(message, cuts).ok(), expected);
            Ok(())
        }
        let mut message = Vec::new();
        crate::wire::codec::encode(&(&numbers, true), &mut message).expect("a value that can be encoded");
        if !numbers.iter().all(|number| matches!(number, AnyNumber::Byte(_))) {
            prop_assert_eq!(&message, &rmp_serde::to_vec(&(&numbers, true)).expect("a value that can be encoded"));
        }
        compare::<Vec<f32>>(&message, &cuts)?;
        compare::<Vec<f64>>(&message, &cuts)?;
        compare::<Vec<u64>>(&message, &cuts)?;
        compare::<(f32, f64, u32)>(&message, &cuts)?;
    }
}

#[test]
fn an_error_in_a_list_of_floats_names_the_index() {
    let mut numbers = vec![Some(1.5_f32); 6000];
    numbers[5000] = None;
    let message = rmp_serde::to_vec(&numbers).expect("a value that can be encoded");
    let error = decoded::<Vec<f32>>(&message).expect_err("an item is nil").to_string();
    assert!(error.contains("[5000]"), "{error}");
}

#[test]
fn a_wrong_type_names_both_types() {
    fn error<T: DeserializeOwned>(message: &[u8]) -> Option<String> {
        decoded::<T>(message).err().map(|error| error.to_string())
    }
    let long = [&[0xd9, 42][..], &b"secret".repeat(7)].concat();
    let wide = [&U128[..], &[0xff; 16]].concat();
    let others: [(&[u8], &str); 7] = [
        (b"\xa6secret", "string"),
        (&long, "string"),
        (b"\xc4\x06secret", "byte array"),
        (b"\x91\x01", "sequence"),
        (b"\x81\xa1a\x01", "map"),
        (b"\xc1\xff\x91\xa1a\xc1\x00\x01", "map"),
        (&wide, "128-bit integer"),
    ];
    macro_rules! scalars {
        ($($Type:ty: $expected:literal),*) => {$(
            for (message, found) in others {
                assert_eq!(error::<$Type>(message), Some(format!("invalid type: {found}, expected {}", $expected)));
            }
        )*};
    }
    scalars!(u8: "u8", u16: "u16", u32: "u32", u64: "u64", i8: "i8", i16: "i16", i32: "i32", i64: "i64");
    scalars!(f32: "f32", f64: "f64", bool: "a boolean", Option<u64>: "u64", Wrapped: "u32");

    let cases = [
        (error::<Variants>(b"\x91\x01"), "sequence, expected enum Variants"),
        (error::<Variants>(b"\x80"), "map, expected enum Variants"),
        (error::<Variants>(b"\x81\xa5Plain\x01"), "variant with data, expected unit variant"),
        (error::<Vec<u64>>(b"\x92\x01\xa15"), "string, expected u64"),
        (error::<Vec<u8>>(b"\x92\x01\xa15"), "string, expected u8"),
        (error::<Vec<f32>>(b"\x91\x90"), "sequence, expected f32"),
        (error::<BTreeMap<u8, u8>>(b"\x81\xa15\x01"), "string, expected u8"),
        (error::<Vec<u64>>(b"\x80"), "map, expected a sequence"),
        (error::<BTreeMap<u8, u8>>(b"\x90"), "sequence, expected a map"),
        (error::<(u8, u8)>(b"\xc3"), "boolean `true`, expected a tuple of size 2"),
        (error::<Everything>(b"\x05"), "integer `5`, expected struct Everything"),
        (error::<String>(b"\x05"), "integer `5`, expected a string"),
        (error::<char>(b"\x90"), "sequence, expected a character"),
        (error::<u128>(b"\x90"), "sequence, expected u128"),
        (error::<()>(b"\x90"), "sequence, expected unit"),
    ];
    for (error, end) in cases {
        assert!(error.as_ref().is_some_and(|text| text.ends_with(&format!("invalid type: {end}"))), "{error:?}");
    }
}
