//! Checks that a row is decoded like the map that it stands for: to the same value, or with the same error.

use std::{
    collections::BTreeMap,
    fmt::{self, Debug},
};

use bytes::Bytes;
use proptest::{prelude::*, test_runner::RngSeed};
use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{DeserializeOwned, IgnoredAny, MapAccess, SeqAccess, Visitor},
    ser::SerializeStruct,
};

use super::{
    Cursor, ReceivedLists, ResponseLimits, SentLists, ValueMemory, decode, decode::write_nothing, decode_response,
    decode_within, encode_as, encode_item, read_limited,
};
use crate::wire::proto::Encoding;

/// A value of any version of any type.
#[derive(Clone, Debug)]
enum Sent {
    Number(u16),
    Text(&'static str),
    Nested(Option<Option<u8>>),
    List(Vec<Sent>),
    Struct(Vec<(&'static str, Sent)>),
}

impl Serialize for Sent {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Number(number) => number.serialize(serializer),
            Self::Text(text) => text.serialize(serializer),
            Self::Nested(option) => option.serialize(serializer),
            Self::List(items) => items.serialize(serializer),
            Self::Struct(fields) => {
                let mut out = serializer.serialize_struct("Sent", fields.len())?;
                fields.iter().try_for_each(|(name, value)| out.serialize_field(name, value))?;
                out.end()
            }
        }
    }
}

const NAMES: [&str; 6] = ["a", "b", "c", "old", "", "a_name_that_is_longer_than_31_bytes"];

/// Generates structs. Most of them have the fields `a`, `b` and `c` of the types below, or some of them.
fn structs(value: impl Strategy<Value = Sent> + 'static) -> impl Strategy<Value = Sent> {
    let names = prop_oneof![
        3 => Just(NAMES[..3].to_vec()),
        2 => prop::sample::subsequence(NAMES.to_vec(), 0..=4),
        1 => prop::collection::vec(prop::sample::select(NAMES.to_vec()), 0..18),
    ];
    let value = value.boxed();
    names
        .prop_flat_map(move |names| names.into_iter().map(|name| (Just(name), value.clone())).collect::<Vec<_>>())
        .prop_map(Sent::Struct)
}

fn sent() -> impl Strategy<Value = Sent> {
    let leaf = prop_oneof![
        6 => (0..400_u16).prop_map(Sent::Number),
        1 => prop::sample::select(NAMES.to_vec()).prop_map(Sent::Text),
        1 => any::<Option<Option<u8>>>().prop_map(Sent::Nested),
    ];
    let inner = structs(leaf.clone()).boxed();
    let list = prop::collection::vec(inner.clone(), 0..3).prop_map(Sent::List);
    structs(prop_oneof![8 => leaf, 1 => inner, 1 => list])
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Same {
    a: u16,
    b: u16,
    c: Option<u16>,
}

/// Types that are only compared by their `Debug` output.
#[expect(dead_code)]
mod receivers {
    use super::*;

    #[derive(Debug, Deserialize)]
    pub(super) struct Reordered {
        c: Option<Option<u8>>,
        a: u16,
        #[serde(default)]
        added: bool,
    }

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub(super) struct Renamed {
        a: u16,
        #[serde(alias = "old")]
        b: u16,
        added: Option<u8>,
    }

    /// Its list of fields and aliases equals the fields of [`Same`].
    #[derive(Debug, Deserialize)]
    pub(super) struct Merged {
        a: IgnoredAny,
        #[serde(alias = "c")]
        b: IgnoredAny,
    }

    #[derive(Debug, Deserialize)]
    pub(super) struct Flattened {
        a: u16,
        #[serde(flatten)]
        rest: BTreeMap<String, serde_json::Value>,
    }

    #[derive(Debug, Deserialize)]
    #[serde(untagged)]
    pub(super) enum Untagged {
        Same(Same),
        Other { b: Option<u16> },
    }

    #[derive(Debug, Deserialize)]
    #[serde(tag = "a", rename_all = "lowercase")]
    pub(super) enum Tagged {
        A { b: u16 },
        B,
        C(BTreeMap<String, IgnoredAny>),
    }

    #[derive(Debug, Deserialize)]
    #[serde(rename_all = "lowercase")]
    pub(super) enum Variants {
        A(u16),
        B {
            a: u16,
        },
        #[serde(other)]
        Other,
    }

    #[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
    pub(super) struct Key(Option<String>);

    /// A hand-written visitor that would read a sequence differently than a map.
    #[derive(Debug)]
    pub(super) struct ByHand(Vec<(String, u16)>);

    impl<'de> Deserialize<'de> for ByHand {
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            deserializer.deserialize_struct("ByHand", &["a", "b", "c"], Self(Vec::new()))
        }
    }

    impl<'de> Visitor<'de> for ByHand {
        type Value = Self;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("entries")
        }

        fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
            while let Some(entry) = map.next_entry()? {
                self.0.push(entry);
            }
            Ok(self)
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self, A::Error> {
            while items.next_element::<IgnoredAny>()?.is_some() {}
            Ok(self)
        }
    }
}

fn encoded(value: &impl Serialize, encoding: Encoding) -> Vec<u8> {
    let mut message = Vec::new();
    encode_as(value, encoding, &mut message).expect("a value that can be encoded");
    message
}

fn encoded_items(items: &[Sent]) -> Vec<Vec<u8>> {
    let mut lists = SentLists::new(Encoding::Rows);
    let encode = |item| {
        let mut message = Vec::new();
        encode_item(item, &mut lists, &mut message).map(|()| message).expect("a value that can be encoded")
    };
    items.iter().map(encode).collect()
}

/// Decodes a message from buffers of `piece_bytes` bytes, and describes the value or the error.
fn outcome<T: DeserializeOwned + Debug>(message: &[u8], piece_bytes: usize, lists: &mut ReceivedLists) -> String {
    let pieces: Vec<_> = message.chunks(piece_bytes).map(Bytes::copy_from_slice).collect();
    match read_limited::<T>(Cursor::new(&[], &pieces), lists, ResponseLimits::DEFAULT, write_nothing) {
        Ok(value) => format!("{value:?}"),
        Err(error) => error.to_string(),
    }
}

/// Checks the items as a stream, and as one list.
fn check<T: DeserializeOwned + Debug>(items: &[Sent], piece_bytes: usize) {
    let plain = |value: &Sent| encoded(value, Encoding::MessagePack);
    let mut lists = ReceivedLists::default();
    for (item, message) in items.iter().zip(encoded_items(items)) {
        let expected = outcome::<T>(&plain(item), usize::MAX, &mut ReceivedLists::default());
        assert_eq!(outcome::<T>(&message, piece_bytes, &mut lists), expected, "{item:?}");
    }
    let list = Sent::List(items.to_vec());
    let [rows, expected] = [encoded(&list, Encoding::Rows), plain(&list)]
        .map(|message| outcome::<Vec<T>>(&message, piece_bytes, &mut ReceivedLists::default()));
    assert_eq!(rows, expected);
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn rows_give_the_same_values_and_errors_as_maps(
        items in prop::collection::vec(sent(), 1..5),
        piece_bytes in prop_oneof![Just(usize::MAX), 1..9_usize],
    ) {
        use receivers::*;
        macro_rules! check {
            ($($receiver:ty),*) => { $(check::<$receiver>(&items, piece_bytes);)* };
        }
        check!(Same, Option<Same>, Reordered, Renamed, Flattened, Untagged, Tagged, Variants, ByHand);
        check!(serde_json::Value, BTreeMap<Key, IgnoredAny>, IgnoredAny, u16, String, (u16, u16, u16), ());
    }

    #[test]
    fn corrupt_rows_are_decoded_alike_from_one_and_from_several_buffers(
        items in prop::collection::vec(sent(), 2..5),
        changes in prop::collection::vec((any::<prop::sample::Index>(), prop_oneof![any::<u8>(), Just(0xc1)]), 1..4),
        piece_bytes in 1..9_usize,
    ) {
        let mut message = encoded(&items, Encoding::Rows);
        for (place, byte) in changes {
            *place.get_mut(&mut message) = byte;
        }
        fn compare<T: DeserializeOwned + Debug>(message: &[u8], piece_bytes: usize) {
            let decode = |piece_bytes| outcome::<T>(message, piece_bytes, &mut ReceivedLists::default());
            assert_eq!(decode(piece_bytes), decode(usize::MAX));
        }
        compare::<Vec<Same>>(&message, piece_bytes);
        compare::<serde_json::Value>(&message, piece_bytes);
        compare::<IgnoredAny>(&message, piece_bytes);
    }
}

/// Returns structs with different names, each of `name_bytes` bytes.
fn different_structs(count: u16, name_bytes: usize) -> Vec<Sent> {
    let fields = |number| vec![(&*format!("{number:0name_bytes$}").leak(), Sent::Number(number))];
    (0..count).map(fields).map(Sent::Struct).collect()
}

#[test]
fn structs_beyond_the_number_of_lists_are_maps() {
    let items = different_structs(300, 3);
    let messages = encoded_items(&items);
    assert_eq!((messages[254][0], messages[255][0]), (0xc1, 0x81));
    check::<BTreeMap<String, u16>>(&[&items[..], &items].concat(), usize::MAX);
    // The outer struct gets its number after the inner ones.
    check::<serde_json::Value>(&[Sent::Struct(vec![("outer", Sent::List(items))])], usize::MAX);
}

#[test]
fn both_ends_of_a_stream_forget_large_lists_at_the_same_item() {
    // With their headers, 128 of these names have exactly the size that a stream keeps.
    let items = different_structs(129, 62);
    let items = [&items[..128], &items[..], &items[..]].concat();
    let defines_a_list: Vec<_> = encoded_items(&items).iter().map(|message| message[1] == 0xff).collect();
    assert_eq!(defines_a_list, [&[true; 128][..], &[false; 128], &[true; 130]].concat());
    check::<BTreeMap<String, u16>>(&items, usize::MAX);
}

/// The error may differ from that for the map: this is the only such case.
#[test]
fn a_row_with_both_a_field_and_its_alias_is_refused() {
    let value = [1, 2].map(|a| Same { a, b: 2, c: Some(3) }).into_iter().collect::<Vec<_>>();
    for encoding in [Encoding::MessagePack, Encoding::Rows] {
        assert!(decode::<Vec<receivers::Merged>>(&*encoded(&value, encoding)).is_err());
    }
}

#[test]
fn only_repeated_structs_are_rows() {
    let same = || Same { a: 1, b: 2, c: None };
    let value = (vec![1_u16, 2], same(), vec![same()]);
    assert_eq!(encoded(&value, Encoding::Rows), encoded(&value, Encoding::MessagePack));
    let list: Vec<_> = (0..100).map(|_| same()).collect();
    assert_eq!(encoded(&list, Encoding::Rows).len(), 9 + 3 + 100 * 5);
}

#[test]
fn invalid_lists_are_refused() {
    let error = |message: &[u8]| decode::<IgnoredAny>(message).expect_err("invalid").to_string();
    assert!(error(&[0xc1, 0, 1]).contains("0xc1"), "the list is not defined");
    assert!(error(&[0x91, 0xc1, 0xff, 0x90]).contains("0xc1"), "a list is defined inside of a value");
    assert!(error(&[0xc1, 0xff, 0x91, 0xc1, 0, 0xc0]).contains("0xc1"), "a name is not a string");
    assert!(error(&[0xc1, 0xff, 0xdd, 0xff, 0xff, 0xff, 0xff]).contains("ends in the middle"));
    let lists = |count| [[0xc1, 0xff, 0x90].repeat(count), vec![0xc0]].concat();
    assert!(decode::<()>(&*lists(255)).is_ok());
    assert!(error(&lists(256)).contains("more than 255 lists"));
}

#[test]
fn structs_with_long_names_are_maps() {
    let items = [different_structs(2, 64), different_structs(2, 65), different_structs(2, 64)].concat();
    let first_bytes: Vec<_> = encoded_items(&items).iter().map(|message| message[0]).collect();
    assert_eq!(first_bytes, [0xc1, 0xc1, 0x81, 0x81, 0x81, 0x81]);
    check::<BTreeMap<String, u16>>(&items, usize::MAX);
    let list =
        |name_bytes: u8| [&[0xc1, 0xff, 0x91, 0xd9, name_bytes][..], &vec![b'a'; name_bytes.into()], &[0xc0]].concat();
    assert!(decode::<()>(&*list(64)).is_ok());
    assert!(decode::<()>(&*list(65)).is_err());
}

#[test]
fn large_lists_are_not_kept_after_an_error() {
    let list = [&[0xc1, 0xff, 0xdc, 0x40, 0][..], &[0xa0; 0x4000]].concat();
    for rest in [&[][..], &[0xc1, 0xff], &[0xc1, 7]] {
        let mut lists = ReceivedLists::default();
        assert!(
            decode_response::<()>((&*[&list[..], rest].concat()).into(), &mut lists, ResponseLimits::DEFAULT).is_err()
        );
        assert_eq!(lists.bytes(), 0);
    }
}

#[test]
fn names_count_towards_the_memory_limit_for_each_row() {
    let reserved = |name_bytes| {
        let message = encoded(&vec![different_structs(1, name_bytes).remove(0); 100_000], Encoding::Rows);
        let reserved = std::cell::Cell::new(0);
        let has_room = |bytes| reserved.replace(bytes) < bytes;
        let mut lists = ReceivedLists::default();
        let memory = ValueMemory::new(&has_room);
        decode_within::<Vec<BTreeMap<String, u16>>>((&*message).into(), &mut lists, &memory, write_nothing)
            .expect("valid");
        reserved.get()
    };
    assert!(reserved(64) > reserved(1) + 5_000_000);
}

/// Fails if serde renames its visitors. Rows would then be decoded more slowly.
#[test]
fn a_derived_struct_with_the_same_fields_does_not_read_the_names() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Generic<T> {
        a_name_of_thirty_bytes_or_less: T,
    }
    let list: Vec<_> = (0..100).map(|_| Generic { a_name_of_thirty_bytes_or_less: 1_u8 }).collect();
    // With its names, the list would need a reservation.
    let mut lists = ReceivedLists::default();
    let memory = ValueMemory::new(&|_| false);
    let decoded = decode_within::<Vec<Generic<u8>>>(
        (&*encoded(&list, Encoding::Rows)).into(),
        &mut lists,
        &memory,
        write_nothing,
    );
    assert_eq!(decoded.expect("the names are not counted"), list);
}
