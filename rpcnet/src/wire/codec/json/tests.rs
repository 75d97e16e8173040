//! Checks that JSON is read as it is written, also within serde's buffers.

use std::{collections::BTreeMap, fmt::Debug};

use bytes::Bytes;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

use crate::{
    RpcError,
    wire::codec::{DEPTH_DEFAULT, Payload},
};

fn read<T: DeserializeOwned>(text: &str) -> Result<T, RpcError> {
    super::decode(text.as_bytes(), DEPTH_DEFAULT)
}

#[track_caller]
fn round_trip<T: Serialize + DeserializeOwned + PartialEq + Debug>(value: T) {
    let text = serde_json::to_string(&value).expect("JSON");
    assert_eq!(read::<T>(&text).map_err(|error| error.to_string()), Ok(value));
}

macro_rules! types {
    ($($item:item)*) => {$(
        #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
        $item
    )*};
}

types! {
    #[serde(tag = "type")]
    enum Tagged<T> { Field { value: T } }
    #[serde(tag = "type")]
    enum Inline<T> { Entries(T) }
    #[serde(tag = "z", content = "c")]
    enum Adjacent<T> { Content(T) }
    #[serde(untagged)]
    enum Untagged<T> { Flag(bool), Known(T) }
    #[serde(untagged)]
    enum WithFallback<T> { Known(T), Other(Value) }
    struct Flat<T> { name: String, #[serde(flatten)] rest: T }
    struct Holder<T> { value: T }
    #[serde(tag = "type")]
    enum Event { ById { counts: BTreeMap<u32, u8> }, ByName { counts: BTreeMap<String, u8> } }
    #[derive(Eq, PartialOrd, Ord)]
    struct Id(u64);
    #[derive(Eq, PartialOrd, Ord)]
    #[serde(from = "f64", into = "f64")]
    struct Halves(i32);
    #[derive(Eq, PartialOrd, Ord)]
    #[serde(untagged)]
    enum Name { Number(u8), Text(String) }
    struct Numbered { #[serde(rename = "1")] one: u8, #[serde(rename = "0")] zero: u8 }
}

impl From<f64> for Halves {
    fn from(number: f64) -> Self {
        Self((number * 2.0) as i32)
    }
}

impl From<Halves> for f64 {
    fn from(halves: Halves) -> Self {
        f64::from(halves.0) / 2.0
    }
}

fn map<K: Ord>(keys: impl IntoIterator<Item = K>) -> BTreeMap<K, u8> {
    keys.into_iter().map(|key| (key, 1)).collect()
}

fn texts() -> BTreeMap<String, u8> {
    map(["7", "true", "a\"{"].map(String::from))
}

fn round_trip_in_buffers<T: Clone + Serialize + DeserializeOwned + PartialEq + Debug>(value: T) {
    round_trip(Tagged::Field { value: value.clone() });
    round_trip(Untagged::Known(value.clone()));
    round_trip(WithFallback::Known(value.clone()));
    round_trip(Flat { name: "7".into(), rest: Holder { value: value.clone() } });
    round_trip(Flat { name: "7".into(), rest: Some(Holder { value: value.clone() }) });
    // serde buffers the content only if it precedes the tag.
    let text = format!(r#"{{"c": {}, "z": "Content"}}"#, serde_json::to_string(&value).expect("JSON"));
    assert_eq!(read::<Adjacent<T>>(&text).expect("the content"), Adjacent::Content(value));
}

#[test]
fn keys_of_each_type_are_read_within_buffers() {
    round_trip_in_buffers(map([0_u32, 7]));
    round_trip_in_buffers(map([i64::MIN, -1, 1]));
    round_trip_in_buffers(map([Id(1), Id(u64::MAX)]));
    round_trip_in_buffers(map([false, true]));
    round_trip_in_buffers(map([Halves(-3), Halves(4)]));
    round_trip_in_buffers(map(['7', 'a']));
    round_trip_in_buffers(texts());
}

#[test]
fn keys_are_read_beside_a_tag_and_beside_fields() {
    round_trip(Inline::Entries(map([7_u32, 8])));
    round_trip(Flat { name: "a".into(), rest: map([-7_i8, 8]) });
    round_trip(Flat { name: "a".into(), rest: map([true]) });
}

#[test]
fn text_keys_stay_text_beside_converted_ones() {
    let numbered = Numbered { one: 1, zero: 0 };
    let nested = BTreeMap::from([(7_u8, texts())]);
    let bytes = Bytes::from_static(&[55, 255]);
    round_trip_in_buffers((texts(), map([7_u8]), json!({"7": "7"}), map([true]), numbered, nested, bytes));
}

#[test]
fn any_number_of_maps_is_read() {
    let events = [Event::ById { counts: map([7]) }, Event::ByName { counts: texts() }];
    let events: Vec<_> = events.into_iter().cycle().take(1000).collect();
    round_trip(events.clone());
    round_trip_in_buffers(events);
    let by_user: BTreeMap<_, _> = (0..1000).map(|user| (format!("user {user}"), map([user]))).collect();
    round_trip_in_buffers((by_user, texts()));
}

#[test]
fn keys_outside_of_buffers_are_read_by_their_own_type() {
    round_trip((map([Name::Text("7".into())]), map([u128::MAX]), Tagged::Field { value: map([7_u8]) }));
}

#[test]
fn the_error_is_about_the_wrong_part() {
    let error = |value: &str| {
        let text = format!(r#"{{"type": "Field", "value": {value}}}"#);
        read::<Tagged<BTreeMap<u8, u8>>>(&text).expect_err("an invalid value").to_string()
    };
    for (value, expected) in [
        (r#"{"7": "8"}"#, r#"string "8", expected u8"#),
        (r#"{"7": 1, "x": 1}"#, r#"string "x", expected u8"#),
        (r#"{"07": 1}"#, r#"string "07", expected u8"#),
        (r#"{"300": 1}"#, "integer `300`, expected u8"),
    ] {
        assert!(error(value).contains(expected), "{}", error(value));
    }
}

#[test]
fn string_does_not_become_buffered_bytes() {
    use crate::wire::codec::{Arguments, Encoding, ValueMemory};

    fn arguments<T: Payload>(value: Value) -> Result<(T, String), RpcError> {
        let message = Bytes::from(json!({ "file": value, "name": "hi" }).to_string()).into();
        Arguments::decode(&["file", "name"], &message, Encoding::Json, &ValueMemory::unlimited())
    }
    let tagged = |value| json!({ "type": "Field", "value": value });
    let error = arguments::<Tagged<Bytes>>(tagged(json!("aGk="))).expect_err("base64").to_string();
    assert!(error.contains("`file.value`: expected bytes") && !error.contains("aGk="), "{error}");
    assert!(arguments::<Vec<Tagged<Vec<Bytes>>>>(json!([tagged(json!([[1], "aGk="]))])).is_err());
    let (file, _) = arguments::<Tagged<Bytes>>(tagged(json!([104, 105]))).expect("a list");
    assert_eq!(file, Tagged::Field { value: "hi".into() });
    assert!(arguments::<Tagged<String>>(tagged(json!("aGk="))).is_ok());

    let item =
        |value| super::decode_item::<Tagged<Bytes>>(tagged(value).to_string().as_bytes(), &ValueMemory::unlimited());
    assert!(item(json!("aGk=")).is_err() && item(json!([104, 105])).is_ok());
}

#[test]
fn string_under_an_alias_does_not_become_buffered_bytes() {
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "type")]
    enum Operation {
        Put {
            #[serde(alias = "content", default)]
            data: Bytes,
            #[serde(alias = "chunks", default)]
            parts: Vec<Bytes>,
        },
    }
    let is_accepted = |name: &str, value: Value| {
        let text = json!({ "type": "Put", name: value, "comment": "no" }).to_string();
        super::decode_item::<Operation>(text.as_bytes(), &crate::wire::codec::ValueMemory::unlimited()).is_ok()
    };
    assert!(!is_accepted("content", json!("aGk=")) && !is_accepted("chunks", json!([[1], "aGk="])));
    assert!(is_accepted("content", json!([104, 105])) && is_accepted("chunks", json!([[104, 105]])));
}

fn written<T: Payload>(value: &T) -> Result<String, RpcError> {
    let mut out = Vec::new();
    super::encode(value, usize::MAX, &mut out).map(|()| String::from_utf8(out).expect("text"))
}

#[test]
fn finite_floats_beside_a_null_are_not_read_back() {
    #[derive(Serialize)]
    struct Unreadable(Option<u8>, f64);

    impl<'de> Deserialize<'de> for Unreadable {
        fn deserialize<D: serde::Deserializer<'de>>(_: D) -> Result<Self, D::Error> {
            Err(serde::de::Error::custom("the text was read back"))
        }
    }

    // The float contains the MessagePack of `Some(None)`.
    assert!(written(&Unreadable(None, f64::from_bits(0x3ff0_d400_c000_0000))).is_ok());
}

#[test]
fn a_false_null_is_refused_in_each_kind_of_container() {
    types! {
        struct Newtype<T>(T);
        struct Pair<T>(u8, T);
        enum Variant<T> { Newtype(T), Tuple(u8, T), Struct { value: T } }
    }

    #[track_caller]
    fn check<T: Payload + Clone>(value: T, is_refused: bool) {
        fn is_written<T: Payload>(value: T) -> bool {
            written(&value).inspect(|text| assert_eq!(*text, serde_json::to_string(&value).expect("JSON"))).is_ok()
        }
        let results = [
            is_written(vec![value.clone()]),
            is_written((1, value.clone())),
            is_written(Newtype(value.clone())),
            is_written(Pair(1, value.clone())),
            is_written(Some(Holder { value: value.clone() })),
            is_written(BTreeMap::from([(7, value.clone())])),
            is_written(Some(Variant::Newtype(value.clone()))),
            is_written(Variant::Tuple(1, value.clone())),
            is_written(Variant::Struct { value: value.clone() }),
            is_written(Flat { name: "a".into(), rest: Holder { value } }),
        ];
        assert_eq!(results, [!is_refused; 10]);
    }

    check(f64::NAN, true);
    check(Some(f32::INFINITY), true);
    check(Some(None::<u8>), true);
    check(Some(Some(None::<u8>)), true);
    check(Some(Newtype(())), true);
    check(None::<u8>, false);
    check(Some((None::<u8>, 1.5, u128::MAX, 'a', Bytes::from_static(b"null"))), false);
}

#[test]
fn invalid_utf8_is_refused_with_its_position() {
    let text = b"[\"a\", \"b\xff\"]";
    let expected = serde_json::from_slice::<Vec<String>>(text).expect_err("not UTF-8").to_string();
    let error = super::decode::<Vec<String>>(text, DEPTH_DEFAULT).expect_err("not UTF-8").to_string();
    assert!(error.contains(&expected), "{error}");
}
