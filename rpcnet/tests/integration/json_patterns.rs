//! Sends values of many serde patterns, as JSON and as MessagePack. The receiver gets the same value, or an error, but
//! never a different value.

use std::{
    borrow::Cow,
    collections::{BTreeMap, HashMap},
    fmt::Debug,
    net::{IpAddr, Ipv6Addr, SocketAddr},
    time::Duration,
};

use bigdecimal::BigDecimal;
use bytes::Bytes;
use rpcnet::{CallError, ErrorKind, InProcess, JsonClient};
use serde::{Deserialize, Deserializer, Serialize, de::DeserializeOwned};
use time::OffsetDateTime;
use uuid::Uuid;

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Flat {
    name: String,
    #[serde(flatten)]
    event: Event,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct FlatRest {
    name: String,
    #[serde(flatten)]
    settings: Settings,
    #[serde(flatten)]
    rest: BTreeMap<String, serde_json::Value>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Event {
    SignedIn { from: IpAddr, session: Uuid },
    SignedOut,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "kind", content = "data")]
enum Adjacent {
    Address(SocketAddr),
    Numbers(Vec<u8>),
    Nothing,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(untagged)]
enum Untagged {
    Flag(bool),
    Whole(i64),
    Real(f64),
    Id(Uuid),
    Text(String),
    Point { x: f32, y: Option<f32> },
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Shape {
    Empty,
    Circle(f64),
    Line((i32, i32), (i32, i32)),
    Named { name: String, parts: Vec<Shape> },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING-KEBAB-CASE")]
enum Color {
    DarkRed,
    LightBlue,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Times {
    #[serde(with = "time::serde::rfc3339")]
    at: OffsetDateTime,
    took: Duration,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Settings {
    user_name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    max_size: Option<u64>,
    #[serde(skip)]
    cached: u8,
    #[serde(alias = "colour")]
    color: Option<Color>,
}

/// `None` leaves a field as it is, and `Some(None)` clears it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Patch {
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "some")]
    phone: Option<Option<String>>,
}

fn some<'de, T: Deserialize<'de>, D: Deserializer<'de>>(deserializer: D) -> Result<Option<T>, D::Error> {
    T::deserialize(deserializer).map(Some)
}

/// Reads `null` as 0. JSON also writes NaN as `null`, so NaN would silently become 0. rpcnet must detect this change
/// and return an error. Comparing the lengths of the MessagePack encodings would not detect it, because NaN and 0 have
/// the same length.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Reading {
    #[serde(deserialize_with = "or_default")]
    value: f64,
}

fn or_default<'de, T: Deserialize<'de> + Default, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Meters(f64);

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Unit;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Json {
    /// JSON can represent the values.
    Same,
    /// JSON cannot represent the values, so the call fails.
    Error,
}

/// Generates a test for each pattern, and two services: `Put` describes the value that it receives, and `Get` returns a
/// value.
macro_rules! patterns {
    ($($name:ident: $type:ty, $json:ident, [$($value:expr),+ $(,)?];)*) => {
        #[rpcnet::service]
        trait Put {
            $(async fn $name(&self, value: $type) -> Result<String, String>;)*
        }

        #[rpcnet::service]
        trait Get {
            $(async fn $name(&self, index: u32) -> Result<$type, String>;)*
        }

        struct Handler;

        impl Put for Handler {
            $(async fn $name(&self, value: $type) -> Result<String, String> {
                Ok(format!("{value:?}"))
            })*
        }

        impl Get for Handler {
            $(async fn $name(&self, index: u32) -> Result<$type, String> {
                Ok(values::$name().swap_remove(index as usize))
            })*
        }

        mod values {
            use super::*;
            $(pub(super) fn $name() -> Vec<$type> { vec![$($value),+] })*
        }

        $(#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        async fn $name() {
            let [put, get] = [InProcess::new(PutServer::new(Handler)), InProcess::new(GetServer::new(Handler))];
            for (index, value) in (0..).zip(values::$name()) {
                let expected = format!("{value:?}");
                let text = arguments(&value);
                if let Some(text) = &text {
                    let name = concat!("Put.", stringify!($name));
                    let received = JsonClient::new(put.clone()).unary(name, text).await.expect("a valid value");
                    assert_eq!(serde_json::from_str::<String>(&received).expect("text"), expected, "{text}");
                }
                assert_eq!(text.is_some(), Json::$json == Json::Same, "{expected}");
                let received = PutClient::new(put.clone()).$name(value).await.expect("a valid value");
                assert_eq!(received, expected);

                let name = concat!("Get.", stringify!($name));
                let received = JsonClient::new(get.clone()).unary(name, format!(r#"{{"index":{index}}}"#)).await;
                check_json::<$type>(received, &expected, Json::$json);
                let received = GetClient::new(get.clone()).$name(index).await.expect("a valid value");
                assert_eq!(format!("{received:?}"), expected);
            }
        })*
    };
}

/// Returns the arguments for `Put` as JSON. `None` if JSON cannot represent the value.
fn arguments<T: Serialize + DeserializeOwned + Debug>(value: &T) -> Option<String> {
    let text = serde_json::to_string(value).ok()?;
    let same = serde_json::from_str::<T>(&text).is_ok_and(|read| format!("{read:?}") == format!("{value:?}"));
    same.then(|| format!(r#"{{"value":{text}}}"#))
}

fn check_json<T: DeserializeOwned + Debug>(received: Result<String, CallError<String>>, expected: &str, json: Json) {
    match (received, json) {
        (Ok(text), Json::Same) => {
            let value = serde_json::from_str::<T>(&text).expect("a valid value");
            assert_eq!(format!("{value:?}"), expected, "{text}");
        }
        (Err(CallError::Rpc(error)), Json::Error) => {
            assert_eq!(error.kind(), ErrorKind::Internal, "{error}");
            assert!(error.to_string().contains("JSON"), "{error}");
        }
        (received, _) => panic!("{received:?} instead of {expected}"),
    }
}

fn session() -> Uuid {
    Uuid::from_u128(7 << 100)
}

patterns! {
    flattened_enums: Flat, Same, [
        Flat { name: "a".into(), event: Event::SignedOut },
        Flat { name: "b".into(), event: Event::SignedIn { from: [10, 0, 0, 1].into(), session: session() } },
    ];
    flattened_structs_and_maps: FlatRest, Same, [
        FlatRest { name: "a".into(), settings: Settings::default(), rest: BTreeMap::new() },
        FlatRest {
            name: "b".into(),
            settings: Settings { user_name: "c".into(), max_size: Some(u64::MAX), cached: 0, color: None },
            rest: [("n".to_owned(), 1.5.into()), ("list".to_owned(), serde_json::json!([null, {"a": -1}]))].into(),
        },
    ];
    internally_tagged_enums: Event, Same, [
        Event::SignedIn { from: Ipv6Addr::LOCALHOST.into(), session: session() }, Event::SignedOut,
    ];
    adjacently_tagged_enums: Adjacent, Same, [
        Adjacent::Address(([10, 0, 0, 1], 80).into()), Adjacent::Numbers(vec![0, 200]), Adjacent::Nothing,
    ];
    untagged_enums: Untagged, Same, [
        Untagged::Flag(true), Untagged::Whole(i64::MIN), Untagged::Real(0.1), Untagged::Id(session()),
        Untagged::Text("10".into()), Untagged::Point { x: 0.1, y: None }, Untagged::Point { x: -1.0, y: Some(1e-30) },
    ];
    plain_enums: Shape, Same, [
        Shape::Empty, Shape::Circle(0.5), Shape::Line((0, -1), (i32::MIN, i32::MAX)),
        Shape::Named { name: "a\"\u{0}\u{1f600}".into(), parts: vec![Shape::Empty, Shape::Circle(1.0)] },
    ];
    uuids: Uuid, Same, [session(), Uuid::nil(), Uuid::max()];
    ip_addresses: (IpAddr, Option<SocketAddr>), Same, [
        ([255, 0, 0, 1].into(), None), (Ipv6Addr::LOCALHOST.into(), Some((Ipv6Addr::UNSPECIFIED, 1).into())),
    ];
    times: Times, Same, [
        Times { at: OffsetDateTime::UNIX_EPOCH, took: Duration::MAX },
        Times { at: OffsetDateTime::UNIX_EPOCH + Duration::from_nanos(1 << 60), took: Duration::from_nanos(1) },
    ];
    decimals: BigDecimal, Same, [BigDecimal::new((-150).into(), 2), BigDecimal::new(u128::MAX.into(), 40), 0.into()];
    numeric_map_keys: BTreeMap<i64, BTreeMap<u128, bool>>, Same, [
        [(i64::MIN, BTreeMap::new()), (70_000, [(u128::MAX, true), (0, false)].into())].into(),
    ];
    enum_map_keys: HashMap<Color, u8>, Same, [[(Color::DarkRed, 1)].into(), [(Color::LightBlue, 255)].into(), HashMap::new()];
    binary_data: (Bytes, Vec<u8>, [u8; 3]), Same, [
        (Bytes::new(), Vec::new(), [0; 3]), (vec![0xd4, 0, 0xc0].into(), vec![0xca, 0x7f, 0xff], [34, 200, 255]),
    ];
    nested_options: Option<Option<u8>>, Same, [None, Some(Some(0))];
    nested_options_that_are_none: Option<Option<u8>>, Error, [Some(None)];
    nested_options_with_their_own_decoder: Patch, Same, [
        Patch { phone: None }, Patch { phone: Some(None) }, Patch { phone: Some(Some("1".into())) },
    ];
    options_of_units: Vec<Option<()>>, Error, [vec![None, Some(())]];
    integers_of_64_bits: (u64, i64), Same, [(u64::MAX, i64::MIN), (0, i64::MAX), (1 << 53 | 1, -(1 << 53) - 1)];
    integers_of_128_bits: (u128, i128), Same, [(u128::MAX, i128::MIN), (0, i128::MAX), (1 << 64, -1)];
    characters: Vec<char>, Same, [vec!['a', '"', '\0', '\u{7f}', '\u{2028}', '\u{10ffff}']];
    tuples: (u8, (String, [i16; 2]), ()), Same, [(1, ("x".into(), [-1, i16::MAX]), ())];
    newtypes: (Meters, std::num::Wrapping<u8>), Same, [(Meters(1.0), std::num::Wrapping(3)), (Meters(-0.0), std::num::Wrapping(0))];
    renamed_and_defaulted_fields: Settings, Same, [
        Settings::default(),
        Settings { user_name: "a".into(), max_size: Some(1), cached: 0, color: Some(Color::DarkRed) },
    ];
    borrowed_text: Cow<'static, str>, Same, ["a".into(), "\\u0041\n".into(), "null".into()];
    floats_of_32_bits: Vec<f32>, Same, [vec![0.1, 16_777_217.0, f32::MAX, f32::MIN_POSITIVE, -0.0, 1e-45, 3.402_823_3e38]];
    floats_of_64_bits: Vec<f64>, Same, [vec![0.1, 2.638_344_616_030_823e-256, f64::MAX, f64::MIN_POSITIVE, 5e-324, 1e23]];
    infinity_and_nan: f32, Error, [f32::NAN, f32::INFINITY, f32::NEG_INFINITY];
    optional_infinity_and_nan: (Option<f64>, Option<f32>), Error, [(Some(f64::NAN), None), (None, Some(f32::NEG_INFINITY))];
    nan_that_is_read_as_the_default: Reading, Error, [Reading { value: f64::NAN }];
    units: (Unit, ()), Same, [(Unit, ())];
    untyped_values: serde_json::Value, Same, [
        serde_json::Value::Null, serde_json::json!({"b": [null, 1, -1, 0.1, u64::MAX], "a": {"": ""}}),
    ];
}
