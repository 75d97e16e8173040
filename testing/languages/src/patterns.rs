//! One type for each way in which serde represents values, with known values of it.
//!
//! For each pattern `P`, `P(value)` returns its argument, `samples_P()` returns the known values, and `check_P(values)`
//! fails unless it receives them.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Debug,
    net::IpAddr,
    time::Duration,
};

use arbitrary::{Arbitrary, Unstructured};
use bytes::Bytes;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// Gives each type the same derives.
macro_rules! payloads {
    ($($item:item)*) => {$(
        #[derive(Debug, Serialize, Deserialize, JsonSchema, Arbitrary)]
        $item
    )*};
}
pub(crate) use payloads;

payloads! {
    pub(crate) struct Unsigned { u8: u8, u16: u16, u32: u32, u64: u64, u128: u128 }
    pub(crate) struct Signed { i8: i8, i16: i16, i32: i32, i64: i64, i128: i128 }
    pub(crate) struct Floats { single: f32, double: f64 }
    pub(crate) struct Texts { text: String, letter: char, address: IpAddr }
    pub(crate) struct Blobs { #[arbitrary(with = binary)] shared: Bytes, vector: Vec<u8>, array: [u8; 2] }
    pub(crate) struct NestedOptions { number: Option<Option<u32>>, unit: Option<()> }
    pub(crate) struct IntegerKeys { small: BTreeMap<i32, String>, large: BTreeMap<u64, bool> }
    pub(crate) struct OtherKeys { texts: BTreeMap<String, u8>, colors: BTreeMap<Color, u8>, flags: BTreeMap<bool, u8> }
    #[derive(PartialEq, Eq, PartialOrd, Ord)]
    pub(crate) enum Color { Red, Green }

    pub(crate) struct Unnamed { tuple: (u8, String), pair: Pair, id: Id, marker: Marker }
    pub(crate) struct Pair(i16, bool);
    pub(crate) struct Id(u64);
    pub(crate) struct Marker;
    pub(crate) struct Point { x: i32, y: i32 }

    pub(crate) enum External { Empty, Id(u64), Pair(u8, String), Moved { to: Point } }
    #[serde(tag = "type")]
    pub(crate) enum Internal {
        Empty,
        At(Point),
        Stored { id: u64, #[arbitrary(with = binary)] data: Bytes, note: Option<String> },
    }
    #[serde(tag = "kind", content = "data")]
    pub(crate) enum Adjacent { Empty, Id(u64), Pair(u8, String), Moved { to: Point } }
    #[serde(untagged)]
    pub(crate) enum Untagged { Whole(i64), Real(f64), Text(String), List(Vec<Point>), Named { name: String }, Nothing }
    #[serde(tag = "type", rename_all = "snake_case")]
    pub(crate) enum Open { Known { id: u32 }, #[serde(other)] Unknown }

    pub(crate) struct Flattened { id: u64, #[serde(flatten)] at: Point, #[serde(flatten)] rest: BTreeMap<String, u32> }
    pub(crate) struct FlattenedEnum { name: String, #[serde(flatten)] state: Internal }

    #[serde(rename_all = "camelCase", deny_unknown_fields)]
    pub(crate) struct Renamed {
        first_name: String,
        #[serde(rename = "2fa-code")]
        code: u32,
        #[serde(alias = "zip")]
        postal_code: String,
    }
    pub(crate) struct Defaults {
        #[serde(default = "three")]
        retries: u32,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        labels: Vec<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        note: Option<String>,
    }
    pub(crate) struct OneWay {
        #[serde(rename(serialize = "userName", deserialize = "user_name"))]
        name: String,
        #[serde(default, skip_serializing)]
        #[arbitrary(default)]
        #[expect(dead_code, reason = "only compared through `Debug`")]
        password: String,
    }

    pub(crate) struct Tree { value: u32, children: Vec<Tree>, next: Option<Box<Tree>> }
    pub(crate) struct Page<T> { items: Vec<T>, next: Option<u32> }
    #[serde(transparent)]
    pub(crate) struct Transparent { inner: String }
    pub(crate) struct Standard { time: Duration, result: Result<u32, String>, set: BTreeSet<u16> }

    /// Ends a comment with */ and a docstring with """, before a backslash: \
    pub(crate) struct Keywords {
        /// */ throw 1; /* """; raise SystemExit; """ \N \u
        class: u8,
        from: u8,
        #[serde(rename = "self")]
        own: u8,
        #[serde(rename = "None")]
        none: u8,
        int: u8,
        constructor: u8,
        #[serde(rename = "__proto__")]
        prototype: u8,
    }
    pub(crate) struct Größe { maß: u8, 名前: Grüße }
    pub(crate) enum Grüße { Früh, Spät }
}

fn binary(bytes: &mut Unstructured<'_>) -> arbitrary::Result<Bytes> {
    bytes.arbitrary::<Vec<u8>>().map(Bytes::from)
}

fn three() -> u32 {
    3
}

/// Defines the service. Each pattern has the names of its three methods, its type and its known values.
macro_rules! patterns {
    ($($mirror:ident $samples:ident $check:ident: $Type:ty = $values:expr;)*) => {
        /// Returns, shows and checks values of each pattern.
        #[rpcnet::service(accept_loss = "OneWay.password")]
        pub(crate) trait Patterns {
            $(
                async fn $mirror(&self, value: $Type) -> Result<$Type, String>;
                async fn $samples(&self) -> Result<Vec<$Type>, String>;
                async fn $check(&self, values: Vec<$Type>) -> Result<(), String>;
            )*
            /// Returns its arguments, whose names are keywords. The comment ends with */ and """.
            async fn import(&self, class: u8, from: u8, lambda: Option<u8>) -> Result<(u8, u8, Option<u8>), String>;
        }

        impl Patterns for Mirror {
            $(
                async fn $mirror(&self, value: $Type) -> Result<$Type, String> {
                    Ok(value)
                }

                async fn $samples(&self) -> Result<Vec<$Type>, String> {
                    Ok($values.into())
                }

                async fn $check(&self, values: Vec<$Type>) -> Result<(), String> {
                    compare(&values, &$values)
                }
            )*
            async fn import(&self, class: u8, from: u8, lambda: Option<u8>) -> Result<(u8, u8, Option<u8>), String> {
                Ok((class, from, lambda))
            }
        }
    };
}

pub(crate) struct Mirror;

/// Compares the `Debug` text, which also distinguishes 0.0 from -0.0.
pub(crate) fn compare<T: Debug>(actual: &[T], expected: &[T]) -> Result<(), String> {
    let (actual, expected) = (format!("{actual:?}"), format!("{expected:?}"));
    if actual == expected { Ok(()) } else { Err(format!("expected {expected}, got {actual}")) }
}

const POINT: Point = Point { x: 1, y: -2 };
const DATA: Bytes = Bytes::from_static(&[0, 104, 255]);

fn leaf(value: u32) -> Tree {
    Tree { value, children: Vec::new(), next: None }
}

patterns! {
    unsigned samples_unsigned check_unsigned: Unsigned = [
        Unsigned { u8: 0, u16: 1, u32: 2, u64: 3, u128: 4 },
        Unsigned { u8: u8::MAX, u16: u16::MAX, u32: u32::MAX, u64: u64::MAX, u128: u128::MAX },
    ];
    signed samples_signed check_signed: Signed = [
        Signed { i8: -1, i16: -200, i32: 0, i64: (1 << 53) + 1, i128: u64::MAX.into() },
        Signed { i8: i8::MIN, i16: i16::MIN, i32: i32::MIN, i64: i64::MIN, i128: i128::MIN },
        Signed { i8: i8::MAX, i16: i16::MAX, i32: i32::MAX, i64: i64::MAX, i128: i128::MAX },
    ];
    floats samples_floats check_floats: Floats = [
        Floats { single: 1.0, double: -0.0 },
        Floats { single: 0.1, double: 0.1 },
        Floats { single: f32::MAX, double: f64::MAX },
    ];
    texts samples_texts check_texts: Texts = [
        Texts { text: String::new(), letter: 'a', address: [127, 0, 0, 1].into() },
        Texts { text: "\u{feff}Grüße,\0 世界 🦀".repeat(20), letter: '🦀', address: [0, 0, 0, 0, 0, 0, 0, 1].into() },
    ];
    blobs samples_blobs check_blobs: Blobs = [
        Blobs { shared: Bytes::new(), vector: Vec::new(), array: [0, 0] },
        Blobs { shared: DATA, vector: DATA.into(), array: [1, 255] },
    ];
    nested_options samples_nested_options check_nested_options: NestedOptions = [
        NestedOptions { number: None, unit: None },
        NestedOptions { number: Some(None), unit: Some(()) },
        NestedOptions { number: Some(Some(0)), unit: None },
    ];
    integer_keys samples_integer_keys check_integer_keys: IntegerKeys = [IntegerKeys {
        small: [(-1, "a".into()), (300, "b".into())].into(),
        large: [(1, true), (u64::MAX, false)].into(),
    }];
    other_keys samples_other_keys check_other_keys: OtherKeys = [OtherKeys {
        texts: [("__proto__".into(), 1), ("constructor".into(), 2), ("7".into(), 3)].into(),
        colors: [(Color::Red, 1), (Color::Green, 2)].into(),
        flags: [(true, 1)].into(),
    }];
    unnamed samples_unnamed check_unnamed: Unnamed =
        [Unnamed { tuple: (1, "a".into()), pair: Pair(-1, true), id: Id(u64::MAX), marker: Marker }];
    external samples_external check_external: External =
        [External::Empty, External::Id(u64::MAX), External::Pair(1, "a".into()), External::Moved { to: POINT }];
    internal samples_internal check_internal: Internal = [
        Internal::Empty,
        Internal::At(POINT),
        Internal::Stored { id: u64::MAX, data: DATA, note: None },
        Internal::Stored { id: 1, data: Bytes::new(), note: Some("a".into()) },
    ];
    adjacent samples_adjacent check_adjacent: Adjacent =
        [Adjacent::Empty, Adjacent::Id(u64::MAX), Adjacent::Pair(1, "a".into()), Adjacent::Moved { to: POINT }];
    untagged samples_untagged check_untagged: Untagged = [
        Untagged::Whole(2),
        Untagged::Real(2.0),
        Untagged::Text("a".into()),
        Untagged::List(vec![POINT]),
        Untagged::Named { name: "a".into() },
        Untagged::Nothing,
    ];
    open samples_open check_open: Open = [Open::Known { id: 1 }, Open::Unknown];
    flattened samples_flattened check_flattened: Flattened = [
        Flattened { id: 1, at: POINT, rest: BTreeMap::new() },
        Flattened { id: u64::MAX, at: POINT, rest: [("rest".into(), 1), ("z".into(), 2)].into() },
    ];
    flattened_enum samples_flattened_enum check_flattened_enum: FlattenedEnum = [
        FlattenedEnum { name: "a".into(), state: Internal::Empty },
        FlattenedEnum { name: "b".into(), state: Internal::At(POINT) },
    ];
    renamed samples_renamed check_renamed: Renamed =
        [Renamed { first_name: "Ada".into(), code: 1, postal_code: "N1".into() }];
    defaults samples_defaults check_defaults: Defaults = [
        Defaults { retries: 0, labels: Vec::new(), note: None },
        Defaults { retries: 3, labels: vec!["a".into()], note: Some("b".into()) },
    ];
    one_way samples_one_way check_one_way: OneWay = [OneWay { name: "Ada".into(), password: String::new() }];
    recursive samples_recursive check_recursive: Tree =
        [Tree { value: 1, children: vec![leaf(2), leaf(3)], next: Some(Box::new(leaf(4))) }];
    generic samples_generic check_generic: Page<Page<Color>> =
        [Page { items: vec![Page { items: vec![Color::Green], next: None }], next: Some(2) }];
    transparent samples_transparent check_transparent: Transparent = [Transparent { inner: "a".into() }];
    standard samples_standard check_standard: Standard = [
        Standard { time: Duration::new(1, 2), result: Ok(1), set: [1, 300].into() },
        Standard { time: Duration::MAX, result: Err("a".into()), set: BTreeSet::new() },
    ];
    keywords samples_keywords check_keywords: Keywords =
        [Keywords { class: 1, from: 2, own: 3, none: 4, int: 5, constructor: 6, prototype: 7 }];
    größe samples_größe check_größe: Größe = [Größe { maß: 1, 名前: Grüße::Früh }, Größe { maß: 2, 名前: Grüße::Spät }];
    any samples_any check_any: Value =
        [json!(null), json!({"whole": 2, "real": 2.0, "large": u64::MAX, "list": ["a", true, -1]})];
}
