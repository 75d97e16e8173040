//! Generates files, and generates them again after changes.

use std::{collections::BTreeMap, net::IpAddr};

use rpcnet_protobuf::{Proto, bind, generate};
use rpcnet_schema::ServiceDescription;

use crate::common::{TestResult, fails, shop, types};

/// Generates a file that has all `parts`, regardless of line breaks, and that another run leaves unchanged.
#[track_caller]
fn generates(services: &[ServiceDescription], previous: Option<&str>, parts: &[&str]) -> TestResult<String> {
    let text = generate(services, None, previous)?;
    let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    for part in parts {
        assert!(line.contains(part), "no {part:?} in:\n{text}");
    }
    assert_eq!(generate(services, None, Some(&format!("\u{feff}{}", text.replace('\n', "\r\n"))))?, text);
    Ok(text)
}

types! {
    struct Order { id: u32, tags: Vec<String>, state: State, home: Place, work: Place }
    enum State { Open, Paid }
    struct Place { x: i32, y: i32 }
}

fn first() -> TestResult<String> {
    generates(&shop!(Order), None, &["package shop.v1;", "rpc Echo(EchoRequest) returns (EchoResponse);"])
}

#[test]
fn removed_numbers_are_never_used_again() -> TestResult {
    let second = {
        types! {
            struct Order { note: Option<String>, state: State, id: u32 }
            enum State { Sent, Open }
        }
        let order = r#"{ reserved 2, 4, 5; reserved "home", "tags", "work"; uint32 id = 1; State state = 3; optional"#;
        let state = r#"reserved 2; reserved "STATE_PAID"; STATE_UNSPECIFIED = 0; STATE_OPEN = 1; STATE_SENT = 3;"#;
        generates(&shop!(Order), Some(&first()?), &[order, "note = 6;", state])?
    };
    let services = shop!(Order);
    fails(generate(&services, None, Some(&second)), &["loses `note` and gains the required", "alias", "reserved 6;"]);
    let second = second.replace("optional string note = 6;", "reserved 6;");
    generates(&services, Some(&second), &["reserved 2, 4, 5, 6; uint32", "tags = 7", "PAID = 4"])?;
    Ok(())
}

#[test]
fn renames_defaults_and_narrower_integers_leave_the_file_unchanged() -> TestResult {
    types! {
        struct Purchase {
            work: Spot, home: Spot, state: Phase, #[serde(default)] tags: Vec<String>,
            #[serde(default, alias = "id")] number: u16,
        }
        enum Phase { Paid, Open }
        struct Spot { y: i32, x: i32 }
    }
    assert_eq!(generates(&shop!(Purchase), Some(&first()?), &[])?, first()?);
    Ok(())
}

#[test]
fn types_keep_their_numbers_when_they_are_split_or_their_name_is_reused() -> TestResult {
    types! {
        struct Order { fresh: State, earlier: Phase, state: Phase, home: Home, work: Place, id: u32, tags: Vec<String> }
        enum Phase { Paid, Open }
        enum State { Ohio }
        struct Home { floor: u8, y: i32, x: i32 }
    }
    let home = "message Home { int32 x = 1; int32 y = 2; uint32 floor = 3; }";
    let fields = "State state = 3; Home home = 4; Place work = 5; State2 fresh = 6; State earlier = 7;";
    generates(&shop!(Order), Some(&first()?), &[home, fields, "STATE_PAID = 2"])?;
    Ok(())
}

#[test]
fn changes_that_break_the_wire_are_refused_together() -> TestResult {
    types! {
        struct Order { id: Option<u32>, tags: String, state: State, home: (i32, i32), work: Place }
        enum State { Open, Paid(u8) }
        struct Place { x: f32, y: i32 }
    }
    let mut services = shop!(Order);
    services[0].methods[0].streams_responses = true;
    let expected = [
        "`shop.v1.Order.id` would change from `uint32` to `optional uint32`",
        "from `repeated string` to `string`",
        "`shop.v1.Order.state` would change",
        "would be replaced",
        "from `int32` to `float`",
        "gain or lose a stream",
    ];
    fails(generate(&services, None, Some(&first()?)), &expected);
    fails(generate(&services, Some("shop.v2"), Some(&first()?)), &["would break the clients of `shop.v1`"]);
    fails(generate(&services, Some("a; b"), None), &["not a package"]);
    fails(generate(&services, None, Some("<<<<<<< HEAD")), &["repair the existing file"]);
    let floats = generate(&shop!(rpcnet::Tensor<f32>), None, None)?;
    fails(generate(&shop!(rpcnet::Tensor<i32>), None, Some(&floats)), &["to `TensorI32`"]);
    Ok(())
}

#[test]
fn options_survive() -> TestResult {
    let mut services = shop!(bool);
    services[0].methods[0].idempotent = true;
    let options =
        [r#"option go_package = "a/b;\"c";"#, "option java_multiple_files = false;", "option optimize_for = SPEED;"];
    let edited = generate(&services, None, None)?.replace("IDEMPOTENT", "NO_SIDE_EFFECTS") + &options.concat();
    let text = generates(&services, Some(&edited), &options)?;
    assert!(bind(&Proto::parse(&text)?, &services)?[0].has_no_side_effects());
    Ok(())
}

#[test]
fn documentation_stays_a_comment() -> TestResult {
    let mut services = shop!(bool);
    services[0].methods[0].documentation = "Ends */\0\r}\nmessage A {}\nError detail: Lost".into();
    generates(&services, None, &["// Ends */ } // message A {} // > Error detail: Lost rpc Echo"])?;
    Ok(())
}

#[test]
fn a_struct_with_the_name_of_a_request_is_the_request() -> TestResult {
    types! {
        struct EchoRequest { name: String }
        struct Renamed { name: String }
    }
    let text = generates(&shop!(EchoRequest), None, &["message EchoRequest { string name = 1; }"])?;
    assert_eq!(generates(&shop!(Renamed), Some(&text), &[])?, text);
    Ok(())
}

#[test]
fn awkward_names_and_recursive_containers_get_valid_declarations() -> TestResult {
    types! {
        struct Echo { log: BTreeMap<String, LogEntry>, lists: Lists, own: StringList, optional: Option<Vec<String>> }
        enum LogEntry { Kind(Language), Message(ShopService), Reserved(Lists) }
        enum Language { Unspecified, C, #[serde(rename = "C++")] Cpp, #[serde(rename = "4D")] FourD }
        struct Lists(Vec<Lists>);
        struct StringList { value: Option<Box<StringList>> }
        struct ShopService {}
    }
    let parts = ["map<string, .shop.v1.LogEntry> log", "oneof kind_oneof", "StringList2 optional", "LANGUAGE_4D = 3"];
    generates(&shop!(Echo), None, &parts)?;
    Ok(())
}

#[test]
fn types_that_protobuf_cannot_represent_are_refused() {
    types! {
        struct Clash { user_id: u8, #[serde(rename = "userId")] other: u8, host: Host }
        #[serde(untagged)]
        enum Host { Address(IpAddr), Name(String) }
    }
    #[derive(serde::Serialize, serde::Deserialize)]
    #[serde(untagged)]
    enum Hidden {
        Number(u8),
    }
    fails(generate(&shop!(Clash), None, None), &["`user_id` and `userId`", "give the enum a tag"]);
    fails(generate(&shop!(Hidden), None, None), &["`Hidden` is not described", "derive(schemars::JsonSchema)"]);
}
