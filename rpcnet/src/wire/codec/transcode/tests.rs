use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{from_json, has_other_keys, to_json};
use crate::{
    RpcError, Tensor,
    wire::{DEPTH_DEFAULT, Payload, ResponseLimits, ValueMemory, decode, decode_json, encode, encode_json},
};

fn message(value: &impl Serialize) -> Vec<u8> {
    let mut out = Vec::new();
    encode(value, &mut out).expect("a value that can be encoded");
    out
}

fn text(value: &impl Payload) -> String {
    let mut out = Vec::new();
    encode_json(value, usize::MAX, &mut out).expect("a value that JSON can represent");
    String::from_utf8(out).expect("text")
}

/// Converts a text with the help of the type `G`.
fn read<G: Payload>(text: &str) -> Result<Vec<u8>, RpcError> {
    let guide = decode_json::<G>(text.as_bytes(), DEPTH_DEFAULT).ok().map(|value| message(&value));
    from_json(text.as_bytes(), guide.as_deref(), &ValueMemory::unlimited())
}

fn written<G: Payload>(value: &impl Serialize) -> Result<String, RpcError> {
    let (message, mut out) = (message(value), Vec::new());
    let guide = decode::<G>(&*message).ok().map(|value| text(&value));
    to_json(&message, guide.as_deref().map(str::as_bytes), ResponseLimits::DEFAULT, &mut out)?;
    Ok(String::from_utf8(out).expect("text"))
}

#[derive(Serialize, Deserialize)]
struct Old {
    names: BTreeMap<i32, String>,
    image: Bytes,
    tensor: Tensor<f32>,
    ratio: f32,
    state: OldState,
}

#[derive(Serialize, Deserialize)]
enum OldState {
    Open,
    #[serde(other)]
    Other,
}

#[derive(Serialize, Deserialize)]
struct New {
    names: BTreeMap<i32, String>,
    image: Bytes,
    tensor: Tensor<f32>,
    ratio: f64,
    state: NewState,
    added: (u128, i128, f64, Option<bool>, String, Vec<Vec<u16>>),
}

#[derive(Serialize, Deserialize)]
enum NewState {
    Archived,
}

fn new() -> New {
    New {
        names: BTreeMap::from([(-1, "a".into())]),
        image: Bytes::from_static(&[0, 200]),
        tensor: serde_json::from_str(r#"{"shape":[2],"values":[0.1,2]}"#).expect("a tensor"),
        ratio: 0.1,
        state: NewState::Archived,
        added: (u128::MAX, i128::MIN, -0.0, None, "\"]\\ \u{e9}".into(), vec![vec![300; 20], Vec::new()]),
    }
}

#[test]
fn unknown_parts_survive_beside_those_that_need_types() -> Result<(), RpcError> {
    let pretty = serde_json::to_string_pretty(&new()).expect("text");
    assert_eq!(message(&decode::<New>(&*read::<Old>(&pretty)?)?), message(&new()));
    assert_eq!(written::<Old>(&new())?, text(&new()));
    Ok(())
}

#[test]
fn defaults_are_added_only_to_values_without_unknown_parts() -> Result<(), RpcError> {
    #[derive(Serialize, Deserialize)]
    struct Page {
        from: u8,
        #[serde(default, alias = "count")]
        limit: u8,
    }
    let fields = |entries: &[(&'static str, u8)]| entries.iter().copied().collect::<BTreeMap<_, _>>();
    assert_eq!(read::<Page>(r#"{"from":1}"#)?, message(&Page { from: 1, limit: 0 }));
    assert_eq!(read::<Page>(r#"{"count":2,"from":1}"#)?, message(&fields(&[("count", 2), ("from", 1)])));
    assert_eq!(written::<Page>(&fields(&[("from", 1)]))?, r#"{"from":1,"limit":0}"#);
    assert_eq!(written::<Page>(&fields(&[("from", 1), ("to", 2)]))?, r#"{"from":1,"to":2}"#);
    Ok(())
}

#[test]
fn a_guide_in_another_order_changes_no_value() -> Result<(), RpcError> {
    type Set = BTreeSet<Option<u8>>;
    assert_eq!(read::<Set>("[2,null,1]")?, message(&(2, (), 1)));
    assert_eq!(written::<Set>(&(2, (), 1))?, "[2,null,1]");
    Ok(())
}

/// A list that its type reorders, like a set.
#[derive(Serialize, Deserialize)]
#[serde(from = "Vec<T>")]
struct Reversed<T>(Vec<T>);

impl<T> From<Vec<T>> for Reversed<T> {
    fn from(list: Vec<T>) -> Self {
        Self(list.into_iter().rev().collect())
    }
}

#[test]
fn elements_of_a_set_get_their_own_keys_bytes_and_defaults() -> Result<(), RpcError> {
    #[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
    struct Rule {
        id: u32,
        ports: BTreeMap<u16, Bytes>,
        #[serde(default)]
        inner: BTreeSet<Rule>,
    }
    let (one, two) = (r#"{"id":1,"ports":{"22":[1]}}"#, r#"{"ports":{"80":[2,3]},"id":2}"#);
    let nested = format!(r#"{{"id":3,"ports":{{}},"inner":[{two},{one}]}}"#);
    let newer = r#"{"id":4,"ports":{"443":[]},"added":true}"#;
    for text in [format!("[{two},{one}]"), format!("[{nested},{two},{one}]"), format!("[{newer},{two},{one},{two}]")] {
        let expected: BTreeSet<Rule> = decode_json(text.as_bytes(), DEPTH_DEFAULT)?;
        assert_eq!(decode::<BTreeSet<Rule>>(&*read::<BTreeSet<Rule>>(&text)?)?, expected);
    }
    Ok(())
}

#[test]
fn elements_of_a_set_keep_their_tensors() -> Result<(), RpcError> {
    #[derive(Serialize, Deserialize)]
    struct Row {
        id: i32,
        tokens: Tensor<i32>,
    }
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct NewRow {
        id: i32,
        tokens: Tensor<i32>,
        added: i32,
    }
    // With equal ids, only the unknown field distinguishes the rows.
    for step in [1, 0] {
        let rows: Vec<_> = (1..=4).map(|n| NewRow { id: n * step, tokens: vec![n].into(), added: n }).collect();
        assert_eq!(decode::<Vec<NewRow>>(&*read::<Reversed<Row>>(&text(&rows))?)?, rows);
        assert_eq!(written::<Reversed<Row>>(&rows)?, text(&rows));
    }
    Ok(())
}

#[test]
fn only_a_large_list_of_f32_is_rounded_to_save_space() -> Result<(), RpcError> {
    let list = |count: usize| format!("[{}0.123456789012]", "0.12,".repeat(count));
    assert_eq!(read::<Vec<f32>>(&list(1))?, message(&[0.12, 0.123_456_789_012]));
    let large = read::<Vec<f32>>(&list(120_000))?;
    assert!(large.len() <= list(120_000).len());
    assert!(large.ends_with(&[message(&0.12_f32), message(&0.123_456_789_012)].concat()));
    Ok(())
}

#[test]
fn values_keep_their_forms_below_an_alias_or_a_normalized_key() -> Result<(), RpcError> {
    type Quotas = BTreeMap<u32, u8>;
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Holder {
        #[serde(alias = "quotas")]
        limits: Quotas,
        #[serde(alias = "history")]
        past: Vec<Quotas>,
        by_user: BTreeMap<uuid::Uuid, Quotas>,
    }
    let user = "AAAAAAAA-0000-0000-0000-000000000000";
    let text =
        format!(r#"{{"history":[{{"3":4}}],"added":{{"1":2}},"by_user":{{"{user}":{{"5":6}}}},"quotas":{{"7":8}}}}"#);
    assert_eq!(decode::<Holder>(&*read::<Holder>(&text)?)?, decode_json(text.as_bytes(), DEPTH_DEFAULT)?);
    Ok(())
}

#[test]
fn values_without_a_certain_form_in_json_are_errors() {
    assert!(written::<bool>(&f64::NAN).is_err());
    assert!(written::<bool>(&Some(None::<u8>)).is_err());
    assert!(written::<bool>(&BTreeMap::from([((1, 2), 3)])).is_err());
    assert!(written::<bool>(&new().tensor).expect_err("no type").to_string().contains("update the director"));
}

#[test]
fn invalid_and_deep_messages_are_errors() {
    let nested = |levels| format!("{}{}", "[".repeat(levels), "]".repeat(levels));
    assert!(read::<bool>(&nested(250)).is_ok());
    for text in ["", "[1", "{\"a\"}", "1 2", &nested(100_000)] {
        assert!(read::<bool>(text).is_err());
    }
    for message in [vec![0x92, 1], vec![0x91; 100_000], vec![0xc1, 0]] {
        assert!(to_json(&message, None, ResponseLimits::DEFAULT, &mut Vec::new()).is_err());
    }
}

#[test]
fn only_keys_of_the_outermost_object_are_compared() {
    assert!(!has_other_keys(br#" {"a": {"b": "}"}, "\u0063": 1}"#, &["a", "c"]));
    assert!(has_other_keys(br#"{"a": [], "b": null}"#, &["a"]));
}
