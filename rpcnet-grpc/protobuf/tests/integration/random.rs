//! Compares seeded random values with prost, prost-reflect and serde.

use std::collections::BTreeMap;

use proptest::{
    collection::{btree_map, vec},
    option,
    prelude::*,
};
use prost::Message;
use prost_reflect::DynamicMessage;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::common::{Echo, TestResult, file, runner, shop, types};

const DECLARATIONS: &str = "
    enum Color { RED = 0; GREEN = 1; }
    message M {
        int32 a = 1; sint64 b = 2; fixed32 c = 3; sfixed64 d = 4; optional uint64 e = 5; double f = 6; string g = 7;
        bytes h = 8; repeated sint32 i = 9; map<int64, string> j = 10; Color k = 11; M next = 12; repeated M all = 700;
        oneof choice { bool flag = 20; M inner = 21; }
    }";

/// The type that prost generates for `DECLARATIONS`.
#[derive(Clone, PartialEq, Message, Serialize, Deserialize)]
struct Generated {
    #[prost(int32, tag = "1")]
    a: i32,
    #[prost(sint64, tag = "2")]
    b: i64,
    #[prost(fixed32, tag = "3")]
    c: u32,
    #[prost(sfixed64, tag = "4")]
    d: i64,
    #[prost(uint64, optional, tag = "5")]
    e: Option<u64>,
    #[prost(double, tag = "6")]
    f: f64,
    #[prost(string, tag = "7")]
    g: String,
    #[prost(bytes = "vec", tag = "8")]
    h: Vec<u8>,
    #[prost(sint32, repeated, tag = "9")]
    i: Vec<i32>,
    #[prost(btree_map = "int64, string", tag = "10")]
    j: BTreeMap<i64, String>,
    #[prost(int32, tag = "11")]
    k: i32,
    #[prost(message, optional, boxed, tag = "12")]
    next: Option<Box<Generated>>,
    #[prost(message, repeated, tag = "700")]
    all: Vec<Generated>,
    #[prost(oneof = "Choice", tags = "20, 21")]
    choice: Option<Choice>,
}

#[derive(Clone, PartialEq, prost::Oneof, Serialize, Deserialize)]
enum Choice {
    #[prost(bool, tag = "20")]
    Flag(bool),
    #[prost(message, tag = "21")]
    Inner(Box<Generated>),
}

/// Returns integers of all lengths.
fn integer() -> impl Strategy<Value = i64> {
    (any::<i64>(), 0..i64::BITS).prop_map(|(number, shift)| number >> shift)
}

fn text() -> impl Strategy<Value = String> {
    vec(any::<char>(), 0..20).prop_map(String::from_iter)
}

fn leaf() -> impl Strategy<Value = Generated> {
    let numbers = (integer(), integer(), any::<u32>(), integer(), any::<Option<u64>>(), any::<f64>(), -1..3);
    let others = (text(), vec(any::<u8>(), 0..20), vec(any::<i32>(), 0..20), btree_map(-1..2_i64, text(), 0..3));
    (numbers, others).prop_map(|((a, b, c, d, e, f, k), (g, h, i, j))| Generated {
        a: a as i32,
        b,
        c,
        d,
        e,
        f,
        g,
        h,
        i,
        j,
        k,
        ..Generated::default()
    })
}

fn generated() -> impl Strategy<Value = Generated> {
    leaf().prop_recursive(2, 16, 2, |inner| {
        let boxed = inner.clone().prop_map(Box::new);
        let choice = prop_oneof![any::<bool>().prop_map(Choice::Flag), boxed.clone().prop_map(Choice::Inner)];
        (leaf(), option::of(boxed), vec(inner, 0..2), option::of(choice))
            .prop_map(|(leaf, next, all, choice)| Generated { next, all, choice, ..leaf })
    })
}

#[test]
fn concatenated_messages_have_the_value_that_prost_reads() -> TestResult {
    let echo = Echo::new(&file(DECLARATIONS)?, &shop!(Generated))?;
    Ok(runner().run(&vec(generated(), 0..4), |parts| {
        let message: Vec<_> = parts.iter().flat_map(Message::encode_to_vec).collect();
        let expected = Generated::decode(&*message)?;
        prop_assert_eq!(&echo.read::<Generated>(&message)?, &expected);
        prop_assert_eq!(Generated::decode(&*echo.write(&expected)?)?, expected);
        Ok(())
    })?)
}

types! {
    enum Tree { Leaf, Pair(i64, char), Lists(Vec<Vec<Option<i8>>>), Tagged(Box<Internal>), Any { json: Value } }
    #[serde(tag = "type")]
    enum Internal { Empty, Flat(Flat), Other { adjacent: Adjacent } }
    #[serde(tag = "t", content = "c")]
    enum Adjacent { Empty, Loose(Vec<Untagged>) }
    #[serde(untagged)]
    enum Untagged { Number(i64), Text(String), Nested { tree: Tree } }
    struct Flat { tree: Option<Tree>, #[serde(flatten)] rest: BTreeMap<String, i64> }
}

fn tree() -> impl Strategy<Value = Tree> {
    let leaf = prop_oneof![
        Just(Tree::Leaf),
        (integer(), any::<char>()).prop_map(|(number, letter)| Tree::Pair(number, letter)),
        vec(vec(any::<Option<i8>>(), 0..3), 0..3).prop_map(Tree::Lists),
        (text(), any::<(u64, f64)>()).prop_map(|(key, numbers)| Tree::Any { json: json!({key: numbers}) }),
    ];
    leaf.prop_recursive(4, 64, 2, |tree| {
        let nested = tree.clone().prop_map(|tree| Untagged::Nested { tree });
        let untagged = prop_oneof![integer().prop_map(Untagged::Number), text().prop_map(Untagged::Text), nested];
        let adjacent = prop_oneof![Just(Adjacent::Empty), vec(untagged, 0..4).prop_map(Adjacent::Loose)];
        let flat = (option::of(tree), btree_map(text(), integer(), 0..20)).prop_map(|(tree, rest)| Flat { tree, rest });
        let other = adjacent.prop_map(|adjacent| Internal::Other { adjacent });
        prop_oneof![Just(Internal::Empty), flat.prop_map(Internal::Flat), other].prop_map(|it| Tree::Tagged(it.into()))
    })
}

#[test]
fn serde_values_survive_a_dynamic_message_in_any_order_of_their_keys() -> TestResult {
    let echo = Echo::generated(&shop!(Tree))?;
    Ok(runner().run(&tree(), |tree| {
        // A JSON value sorts the keys, so that tags come last.
        for response in [echo.write(&tree)?, echo.write(&serde_json::to_value(&tree)?)?] {
            let message = DynamicMessage::decode(echo.descriptor.output(), &*response)?;
            prop_assert_eq!(&echo.read::<Tree>(&message.encode_to_vec())?, &tree);
        }
        Ok(())
    })?)
}
