//! Tests the descriptions of types that use common serde patterns.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    fmt,
    net::{IpAddr, SocketAddr},
    num::NonZeroU16,
    time::{Duration, SystemTime},
};

use serde::{
    Deserialize, Deserializer,
    de::{self, DeserializeOwned, Visitor},
};

use super::TypeTable;
use crate::{Fields, ServiceDescription, TypeDefinition};

/// Describes `T`, and compares the resulting type and definitions with the expected Rust code.
#[track_caller]
fn check<T: DeserializeOwned>(ty: &str, definitions: &str) {
    let mut table = TypeTable::default();
    assert_eq!(table.describe::<T>().to_string(), ty);
    let mut service = ServiceDescription::new("", "");
    table.finish(&mut service);
    let text = format!("{service:#}");
    let text = text.strip_prefix("trait  {\n}").expect("an empty trait").trim();
    assert_eq!(text, definitions.trim());
}

#[test]
fn describes_std_types() {
    check::<(bool, char, i8, u128, f32, ())>("(bool, char, i8, u128, f32, ())", "");
    check::<Option<Vec<Box<str>>>>("Option<Vec<String>>", "");
    check::<HashMap<u32, BTreeSet<String>>>("Map<u32, Set<String>>", "");
    check::<[u8; 32]>("[u8; 32]", "");
    check::<(NonZeroU16, std::path::PathBuf)>("(u16, PathBuf)", "");
    check::<bytes::Bytes>("Bytes", "");
    check::<Box<Duration>>("Duration", "struct Duration {\n    secs: u64,\n    nanos: u32,\n}");
    check::<Result<u8, ()>>("Result<u8, ()>", "enum Result<u8, ()> {\n    Ok(u8),\n    Err(()),\n}");
}

#[test]
fn describes_types_that_are_encoded_as_text() {
    check::<IpAddr>("IpAddr", "");
    // The type of the map's values can be found only after a valid key was deserialized.
    check::<BTreeMap<SocketAddr, (IpAddr, Id, bool)>>("Map<SocketAddr, (IpAddr, Id, bool)>", "");
}

/// An id that is text in JSON, like `uuid::Uuid`.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Id;

impl<'de> Deserialize<'de> for Id {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Text;
        impl Visitor<'_> for Text {
            type Value = Id;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a UUID string")
            }
            fn visit_str<E: de::Error>(self, text: &str) -> Result<Id, E> {
                if text.len() == 36 { Ok(Id) } else { Err(E::custom("invalid length")) }
            }
        }
        assert!(deserializer.is_human_readable());
        deserializer.deserialize_str(Text)
    }
}

#[derive(Deserialize)]
#[allow(dead_code)]
struct Order {
    id: Id,
    #[serde(rename = "lines", alias = "items")]
    items: Vec<Item<u32>>,
    note: Option<String>,
    #[serde(default)]
    priority: u8,
    #[serde(skip)]
    cached: bool,
    customer: Customer,
}

#[derive(Deserialize)]
#[allow(dead_code)]
struct Item<T> {
    price: T,
    discounts: BTreeMap<String, Item<String>>,
}

#[derive(Deserialize)]
#[allow(dead_code)]
struct Customer(u64);

#[test]
fn describes_structs() {
    let definitions = "
struct Customer(u64);

struct Item<String> {
    price: String,
    discounts: Map<String, Item<String>>,
}

struct Item<u32> {
    price: u32,
    discounts: Map<String, Item<String>>,
}

struct Order {
    id: Id,
    lines: Vec<Item<u32>>,
    note: Option<String>,
    #[serde(default)]
    priority: u8,
    customer: Customer,
}";
    check::<Order>("Order", definitions);
}

#[derive(Deserialize)]
#[allow(dead_code)]
enum Expression {
    Negated(Box<Expression>),
    Sum(Box<Expression>, Box<Expression>),
    Call {
        name: String,
        arguments: Vec<Expression>,
    },
    #[serde(rename = "number")]
    Number(f64),
    Nothing,
}

#[test]
fn describes_recursive_enums() {
    let definitions = "
enum Expression {
    Negated(Expression),
    Sum(Expression, Expression),
    Call {
        name: String,
        arguments: Vec<Expression>,
    },
    number(f64),
    Nothing,
}";
    check::<Expression>("Expression", definitions);
    // The type of the second element can be found only after a finite value of the first one was deserialized.
    check::<(Expression, u8)>("(Expression, u8)", definitions);
}

#[derive(Deserialize)]
#[serde(tag = "type")]
#[allow(dead_code)]
enum Internal {
    Login { from: IpAddr },
    Order(Order),
    Ping,
}

#[derive(Deserialize)]
#[serde(tag = "t", content = "c")]
#[allow(dead_code)]
enum Adjacent {
    Login { from: IpAddr },
    Pair(u8, String),
    Tuple((u8, String)),
    Address(IpAddr),
    Ping,
}

#[derive(Deserialize)]
#[serde(untagged)]
#[allow(dead_code)]
enum Untagged {
    Number(u64),
    Text(String),
}

#[test]
fn describes_tagged_enums() {
    let definitions = "
#[serde(tag = \"type\")]
enum Internal {
    Login { /* unknown */ },
    Order { /* unknown */ },
    Ping { /* unknown */ },
}";
    check::<Option<Internal>>("Option<Internal>", definitions);
    let definitions = "
#[serde(tag = \"t\", content = \"c\")]
enum Adjacent {
    Login { /* unknown */ },
    Pair(u8, String),
    Tuple((u8, String)),
    Address(IpAddr),
    Ping,
}";
    check::<Vec<Adjacent>>("Vec<Adjacent>", definitions);
}

#[derive(Deserialize)]
#[allow(dead_code)]
struct Flattened {
    id: u8,
    #[serde(flatten)]
    customer: BTreeMap<String, String>,
}

#[derive(Deserialize)]
#[allow(dead_code)]
struct Hidden {
    untagged: Vec<Untagged>,
    flattened: Option<Flattened>,
    json: serde_json::Value,
    last: bool,
}

#[test]
fn tells_why_a_type_is_opaque() {
    let definitions = "
struct Hidden {
    untagged: Vec<Untagged /* it may be an untagged enum */>,
    flattened: Option<Flattened /* it uses `#[serde(flatten)]` */>,
    json: Value /* it accepts any valid JSON value */,
    last: bool,
}";
    check::<Hidden>("Hidden", definitions);
}

#[derive(Deserialize)]
#[allow(dead_code)]
enum External {
    Known,
    #[serde(other)]
    Unknown,
}

#[derive(Deserialize)]
#[serde(tag = "t", content = "c")]
#[allow(dead_code)]
enum AdjacentWithOther {
    Known(u8),
    #[serde(other)]
    Unknown,
}

#[test]
fn an_underscore_stands_for_unknown_variants() {
    check::<External>("External", "enum External {\n    Known,\n    Unknown,\n    _,\n}");
    let definition =
        "#[serde(tag = \"t\", content = \"c\")]\nenum AdjacentWithOther {\n    Known(u8),\n    Unknown,\n    _,\n}";
    check::<AdjacentWithOther>("AdjacentWithOther", definition);
}

#[test]
fn aliases_are_recorded_only_for_their_own_field() {
    let mut table = TypeTable::default();
    table.describe::<Order>();
    let mut service = ServiceDescription::new("", "");
    table.finish(&mut service);
    let definitions = service.types;
    let Some(TypeDefinition::Struct(Fields::Named(fields))) = definitions.get("Order") else {
        panic!("a struct with fields: {definitions:?}");
    };
    let aliases: Vec<_> = fields.iter().map(|field| (field.name.as_str(), &*field.aliases)).collect();
    assert_eq!(aliases[1], ("lines", &["items".to_owned()][..]));
    assert!(aliases.iter().filter(|(_, aliases)| !aliases.is_empty()).count() == 1, "{aliases:?}");
}

mod other {
    #[derive(serde::Deserialize)]
    #[allow(dead_code)]
    pub(super) struct Customer {
        pub(super) name: String,
    }
}

#[test]
fn distinguishes_types_of_the_same_name() {
    let definitions = "
struct Customer(u64);

struct rpcnet_schema::trace::tests::other::Customer {
    name: String,
}";
    check::<(Customer, other::Customer)>("(Customer, rpcnet_schema::trace::tests::other::Customer)", definitions);
}

#[derive(Deserialize)]
#[serde(try_from = "u8")]
struct Even;

impl TryFrom<u8> for Even {
    type Error = String;

    fn try_from(number: u8) -> Result<Self, String> {
        if number.is_multiple_of(2) { Ok(Self) } else { Err("odd".into()) }
    }
}

#[derive(Deserialize)]
#[serde(transparent)]
#[allow(dead_code)]
struct Endless(Vec<Endless>);

/// A sequence that skips invalid items.
struct Lenient;

impl<'de> Deserialize<'de> for Lenient {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Items;
        impl<'de> Visitor<'de> for Items {
            type Value = Lenient;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a sequence")
            }
            fn visit_seq<A: de::SeqAccess<'de>>(self, mut items: A) -> Result<Lenient, A::Error> {
                while !matches!(items.next_element::<u8>(), Ok(None)) {}
                Ok(Lenient)
            }
        }
        deserializer.deserialize_seq(Items)
    }
}

#[derive(Deserialize)]
#[allow(dead_code)]
struct Wide<T>(Box<T>, Box<T>, Box<T>, Box<T>, Box<T>, Box<T>, Box<T>, Box<T>);

#[test]
fn does_not_hang_if_a_visitor_ignores_errors_or_a_value_is_large() {
    check::<(Lenient, u8)>("(Vec<u8>, u8)", "");
    type Large = Wide<Wide<Wide<Wide<Wide<Wide<Wide<Wide<u8>>>>>>>>;
    let large = TypeTable::default().describe::<(Large, u8)>().to_string();
    assert!(large.contains("/* it can't be reached: the value is too large */"), "{large}");
}

#[test]
fn unknown_element_types_are_described_with_the_reason() {
    check::<(Even, bool)>("(u8, ? /* it can't be reached: odd */)", "");
    let endless = TypeTable::default().describe::<Endless>().to_string();
    assert!(endless.contains("/* it is nested too deeply */"), "{endless}");
}

#[test]
fn types_whose_visitors_create_the_same_type_stay_apart() {
    let definitions = "
struct Duration {
    secs: u64,
    nanos: u32,
}

struct SystemTime {
    secs_since_epoch: u64,
    nanos_since_epoch: u32,
}";
    check::<(Duration, SystemTime)>("(Duration, SystemTime)", definitions);
    check::<(SystemTime, Duration)>("(SystemTime, Duration)", definitions);
}

#[test]
fn expecting_does_not_change_a_description() {
    #[derive(Deserialize)]
    #[serde(tag = "type", expecting = "an event")]
    #[allow(dead_code)]
    enum Event {
        Login { from: IpAddr },
        Ping,
    }
    #[derive(Deserialize)]
    #[serde(tag = "t", content = "c", expecting = "a change")]
    #[allow(dead_code)]
    enum Change {
        Moved { to: u8 },
        Set(u8),
        Cleared,
    }
    #[derive(Deserialize)]
    #[serde(expecting = "labels")]
    #[allow(dead_code)]
    struct Labelled {
        #[serde(flatten)]
        labels: BTreeMap<String, String>,
    }
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "a number")]
    #[allow(dead_code)]
    enum Number {
        Whole(u8),
    }
    #[derive(Deserialize)]
    #[serde(expecting = "adjacently tagged enum Pair")]
    #[allow(dead_code)]
    struct Pair {
        kind: External,
        count: u8,
    }
    let event = "#[serde(tag = \"type\")]\nenum Event {\n    Login { /* unknown */ },\n    Ping { /* unknown */ },\n}";
    check::<Event>("Event", event);
    let variants = "    Moved { /* unknown */ },\n    Set(u8),\n    Cleared,";
    check::<Change>("Change", &format!("#[serde(tag = \"t\", content = \"c\")]\nenum Change {{\n{variants}\n}}"));
    check::<Labelled>("Labelled /* it uses `#[serde(flatten)]` */", "");
    check::<Number>("Number /* it may be an untagged enum */", "");
    let external = "enum External {\n    Known,\n    Unknown,\n    _,\n}";
    check::<Pair>("Pair", &format!("{external}\n\nstruct Pair {{\n    kind: External,\n    count: u8,\n}}"));
}
