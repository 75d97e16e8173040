use std::collections::BTreeMap;

use bytes::Bytes;
use proptest::prelude::*;
use rpcnet::reflection::describe;
use rpcnet_schema::{
    Value,
    walk::{self, Path, Visitor},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::*;

const DEPTH_MAX: u16 = 512;

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(tag = "type")]
enum Internal {
    Leaf { data: Bytes },
    Text { data: String },
    Branch { children: Vec<Internal> },
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(tag = "type", content = "content")]
enum Adjacent {
    Binary(Bytes),
    Text(String),
}

#[derive(Serialize, Deserialize, JsonSchema)]
enum External {
    Pair(String, Bytes),
    Named { data: Bytes },
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct Flat {
    #[serde(flatten)]
    external: External,
    #[serde(flatten)]
    rest: BTreeMap<String, BTreeMap<String, String>>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct Wrapper(Vec<u8>);

#[derive(Serialize, Deserialize, JsonSchema)]
struct Parts {
    texts: Vec<BTreeMap<String, String>>,
    list: Vec<Option<Wrapper>>,
    map: BTreeMap<String, (String, Bytes)>,
    internal: Internal,
    adjacent: Vec<Adjacent>,
    external: Vec<External>,
    flat: Flat,
}

#[rpcnet::service]
trait Files {
    async fn store(&self, _parts: Parts) {}
}

impl Files for () {}

/// Has a `?` in each place for binary data.
const REQUEST: &str = r#" { "_parts": {
    "texts": [{"data": "aGk=", "]\"}\\": "[{"}], "unknown": {"list": ["aGk="]}, "number": 1.10,
    "l\u0069st": [null, ? , [1, 2], ?], "map": {"a": ["aGk=", ?]},
    "internal": {"children": [{"data": ?, "type": "Leaf"}, {"type": "Text", "data": "aGk="}], "type": "Branch"},
    "adjacent": [{"content": ?, "type": "Binary"}, {"type": "Text", "content": "aGk="}],
    "external": [{"Pair": ["aGk=", ?]}, {"Named": {"data": ?}}],
    "flat": {"Pair": ["aGk=", ?], "Named": {"data": "aGk="}}
} } "#;

fn expanded(json: &str) -> Option<String> {
    let service = describe::<FilesServer<()>>();
    let result = expand(&service, &BinaryTypes::of(&service), &service.methods[0], json.as_bytes(), DEPTH_MAX);
    result.expect("valid base64").map(|json| String::from_utf8(json).expect("text"))
}

/// Returns the paths of the strings for binary data, and the number of bytes that were read to skip containers.
fn search(json: &str) -> Result<(Vec<String>, usize), Unreadable> {
    let service = describe::<FilesServer<()>>();
    let types = BinaryTypes::of(&service);
    let mut search = Search::new(&service, &types, &service.methods[0].arguments, json.as_bytes(), DEPTH_MAX);
    let mut paths = Vec::new();
    while search.next_string()?.is_some() {
        paths.push(search.path());
    }
    Ok((paths, search.cursor.scanned))
}

#[test]
fn only_strings_for_binary_data_change() {
    assert_eq!(expanded(&REQUEST.replace('?', r#""aGk=""#)), Some(REQUEST.replace('?', "[104,105]")));
    assert_eq!(expanded(&REQUEST.replace('?', r#""""#)), Some(REQUEST.replace('?', "[]")));
    assert_eq!(expanded(&REQUEST.replace('?', "[104,105]")), None);
}

#[test]
fn strings_have_the_same_paths_as_in_the_walk_over_values() {
    struct Paths(Vec<String>);
    impl Visitor for Paths {
        fn value(&mut self, ty: &Type, value: &mut Value, path: &Path) -> Result<(), String> {
            self.0.extend(value.text().filter(|_| is_binary(ty)).map(|_| path.to_string()));
            Ok(())
        }
    }
    let json = REQUEST.replace('?', r#""aGk=""#);
    let service = describe::<FilesServer<()>>();
    let mut value: Value = serde_json::from_str(&json).expect("JSON");
    let mut paths = Paths(Vec::new());
    walk::arguments(&service, &service.methods[0].arguments, &mut value, &mut paths).expect("no error");
    assert_eq!(search(&json).expect("JSON").0, paths.0);
}

#[test]
fn truncated_and_invalid_json_is_left_to_the_server() {
    let json =
        r#"{"_parts": {"texts": [{"\"": "\\"}], "list": ["aGk=", [1]], "internal": {"data": "", "type": "Leaf"}}}"#;
    for end in 0..json.len() {
        assert_eq!(expanded(&json[..end]), None, "{}", &json[..end]);
    }
    assert_eq!(expanded("{\"_parts\": {\"list\": [\"aG\nk=\"]}}"), None);
}

#[test]
fn late_tags_take_linear_work_up_to_the_maximum_depth() {
    let nested = |levels: usize| {
        let leaf = format!(r#"{{"data":[{}0],"type":"Leaf"}},{{"data":"","type":"Leaf"}}"#, "0,".repeat(50_000));
        let [start, end] = [r#"{"children":["#, r#"],"type":"Branch"}"#].map(|part| part.repeat(levels));
        format!(r#"{{"_parts":{{"internal":{start}{leaf}{end}}}}}"#)
    };
    let json = nested(200);
    let (paths, scanned) = search(&json).expect("few levels");
    assert_eq!(paths.len(), 1);
    assert!(scanned < 2 * json.len(), "{scanned} bytes");
    assert!(search(&nested(300)).is_err());
    assert!(search(&nested(10_000)).is_err());
}

#[test]
fn lists_of_numbers_are_written_like_those_of_serde_json() {
    let bytes: Vec<u8> = (0..=u8::MAX).collect();
    let mut list = Vec::new();
    append_list(&mut list, &bytes);
    assert_eq!(list, serde_json::to_vec(&bytes).expect("JSON"));
}

proptest! {
    #[test]
    fn skipping_ends_after_the_value(texts in prop::collection::vec(r#"[\[\]{}"\\,aü]{0,40}"#, 0..8)) {
        for value in [serde_json::json!([texts, {"a": texts}]), serde_json::json!({"a": {"b": texts}, "c": texts})] {
            let json = format!("{value}]}}");
            let mut cursor = cursor::Cursor::new(json.as_bytes());
            prop_assert!(cursor.skip_value().is_ok());
            prop_assert_eq!(&json[cursor.position..], "]}");
        }
    }
}
