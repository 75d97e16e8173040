//! The cases in which Protobuf and serde differ.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, SystemTime},
};

use bytes::Bytes;
use rpcnet::Tensor;
use rpcnet_protobuf::Format;
use rpcnet_schema::Type;
use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};

use crate::common::{BYTES_MAX, Echo, TestResult, fails, file, record, shop, types};

fn three() -> u8 {
    3
}

fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Option<u8>>, D::Error> {
    Option::deserialize(deserializer).map(Some)
}

types! {
    struct Job { #[serde(default = "three")] retries: u8, name: String, ids: BTreeSet<u8> }
}

const JOB: &str = "message M { int32 retries = 1; string name = 2; repeated uint32 ids = 3; }";

#[test]
fn zero_stays_zero_beside_a_default() -> TestResult {
    let services = shop!(Job);
    let generated = Echo::generated(&services)?;
    assert_eq!(generated.read::<Job>(b"")?.retries, 3);
    assert_eq!(generated.read_json::<Job>(json!({"value": {"retries": 0}}))?.retries, 0);
    assert_eq!(Echo::new(&file(JOB)?, &services)?.read::<Job>(b"")?.retries, 0);
    Ok(())
}

#[test]
fn requests_may_scatter_and_repeat_their_fields_but_must_be_valid() -> TestResult {
    let echo = Echo::new(&file(JOB)?, &shop!(Job))?;
    // The fields 9 and 10, a group, are unknown.
    let scattered = b"\x18\x01\x08\x05\x1a\x02\x02\x03\x48\x01\x53\x08\x09\x54\x08\x06\x18\x04";
    assert_eq!(echo.read::<Job>(scattered)?, Job { retries: 6, name: String::new(), ids: [1, 2, 3, 4].into() });
    fails(echo.read::<Job>(b"\x08\x80\x02"), &["field `retries`: expected an integer from 0 to 255"]);
    fails(echo.read::<Job>(b"\x12\x01\xff"), &["field `name`: expected UTF-8"]);
    fails(echo.read::<Job>(b"\x10\x01"), &["field `name`", "wire type"]);
    for malformed in [&b"\x12\x05a"[..], b"\x00\x00", b"\x08", b"\x1a\x01\x80", b"\x54", b"\x53\x5c", b"\x0e"] {
        fails(echo.read::<Job>(malformed), &["not Protobuf"]);
    }
    let json = |text: &str| echo.method.arguments(text.as_bytes(), Format::Json, BYTES_MAX);
    assert_eq!(json(r#"{"removed": [{}], "name": "a"}"#)?, json(r#"{"name": "a"}"#)?);
    assert!(!json(r#"{"ids": "secret"}"#).expect_err("not a list").to_string().contains("secret"));
    Ok(())
}

#[test]
fn workers_may_reorder_omit_and_add_fields() -> TestResult {
    let echo = Echo::new(&file(JOB)?, &shop!(Job))?;
    assert_eq!(echo.write_json(&json!({"added": [{}], "ids": [1], "name": "a"}))?, json!({"ids": [1], "name": "a"}));
    assert_eq!(echo.method.response(b"\x82\xd9\x04name\xa0\xa3ids\xc4\x01\x07", Format::Binary)?, b"\x1a\x01\x07");
    fails(echo.write(&json!({"ids": []})), &["field `name`: the value lacks it"]);
    fails(echo.write(&json!({"ids": [], "name": 1})), &["field `name`"]);
    Ok(())
}

#[test]
fn a_strict_struct_refuses_unknown_fields_in_both_formats() -> TestResult {
    types! { #[serde(deny_unknown_fields)] struct Strict { id: u8 } }
    let echo = Echo::generated(&shop!(Strict))?;
    fails(echo.method.arguments(br#"{"a": 1, "value": {"b": 1}}"#, Format::Json, BYTES_MAX), &["'b'"]);
    fails(echo.read::<Strict>(&record(1, b"\x10\x01")), &["number 2 is unknown"]);
    Ok(())
}

#[test]
fn an_unknown_enum_number_is_never_the_first_variant() -> TestResult {
    types! {
        enum Closed { First }
        enum Open { First, #[serde(other)] Other }
    }
    let (closed, open) = (Echo::generated(&shop!(Closed))?, Echo::generated(&shop!(Open))?);
    fails(closed.read::<Closed>(b""), &["unspecified"]);
    fails(closed.read::<Closed>(b"\x08\x09"), &["does not know"]);
    fails(closed.write(&"Newer"), &["lacks this variant"]);
    assert_eq!([open.read::<Open>(b"")?, open.read(b"\x08\x09")?], [Open::Other, Open::Other]);
    assert_eq!(open.write(&"Newer")?, b"");
    Ok(())
}

#[test]
fn double_options_have_three_states() -> TestResult {
    types! {
        struct Update {
            #[serde(default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
            age: Option<Option<u8>>,
        }
    }
    let echo = Echo::generated(&shop!(Update))?;
    echo.check(&Update { age: None }, json!({"value": {}}))?;
    echo.check(&Update { age: Some(None) }, json!({"value": {"age": {}}}))?;
    let cleared_by_rpcnet = echo.method.response(b"\x81\xa3age\xd4\x00\xc0", Format::Binary)?;
    assert_eq!(cleared_by_rpcnet, echo.write(&Update { age: Some(None) })?);
    echo.check(&Update { age: Some(Some(0)) }, json!({"value": {"age": {"value": 0}}}))
}

#[test]
fn extensions_of_messagepack_are_read_and_written() -> TestResult {
    let method = Echo::generated(&shop!((Option<Option<u8>>, u128)))?.method;
    let value = [&b"\x92\xd4\x00\xc0\xd8\x01"[..], &[0xff; 16]].concat();
    let message = record(1, &[record(1, b""), record(2, u128::MAX.to_string().as_bytes())].concat());
    assert_eq!(method.response(&value, Format::Binary)?, message);
    assert!(method.arguments(&message, Format::Binary, BYTES_MAX)?.ends_with(&value));
    Ok(())
}

#[test]
fn an_untagged_value_gets_the_variant_with_all_its_fields() -> TestResult {
    types! { #[serde(untagged)] enum Point { Line { x: u8 }, Plane { x: u8, y: u8 } } }
    let mut services = shop!(Point);
    fails(Echo::generated(&services), &["`Plane` of `Point` as `Line`, which drops fields"]);
    services[0].methods[0].arguments.clear();
    let written = Echo::generated(&services)?.write_json(&Point::Plane { x: 1, y: 2 })?;
    assert_eq!(written, json!({"value": {"plane": {"x": 1, "y": 2}}}));
    Ok(())
}

#[test]
fn a_flattened_map_cannot_set_other_fields() -> TestResult {
    types! { struct User { #[serde(default)] admin: bool, #[serde(flatten)] extra: BTreeMap<String, bool> } }
    let proto = file("message M { map<string, bool> extra = 1; }")?.exclude("shop.M.admin");
    let echo = Echo::new(&proto, &shop!(User))?;
    echo.check(&User { admin: false, extra: [("a".into(), true)].into() }, json!({"extra": {"a": true}}))?;
    fails(echo.read_json::<User>(json!({"extra": {"admin": true}})), &["name of another field"]);
    Ok(())
}

#[test]
fn a_tensor_has_its_shape_and_its_bytes() -> TestResult {
    let tensor = Tensor::new([1, 2], [1_u16, 2])?;
    Echo::generated(&shop!(Tensor<u16>))?.check(&tensor, json!({"value": {"shape": ["1", "2"], "data": "AQACAA=="}}))
}

#[test]
fn well_known_types_bind_to_rust_types() -> TestResult {
    types! {
        struct Known {
            at: SystemTime, wait: Duration, count: Option<i32>, nothing: (), object: Value, list: Value, json: Value,
            mask: FieldMask, any: Any,
        }
        struct FieldMask { paths: Vec<String> }
        struct Any { type_url: String, value: Bytes }
    }
    let files = ["timestamp", "duration", "wrappers", "empty", "struct", "field_mask", "any"];
    let imports = files.map(|name| format!("import 'google/protobuf/{name}.proto';")).concat();
    let message = "message M { $Timestamp at = 1; $Duration wait = 2; $Int32Value count = 3; $Empty nothing = 4;
        $Struct object = 5; $ListValue list = 6; $Value json = 7; $FieldMask mask = 8; $Any any = 9; }";
    let echo = Echo::new(&file(&(imports + &message.replace('$', "google.protobuf.")))?, &shop!(Known))?;
    let wait = Duration::from_millis(1500);
    let known = Known {
        at: SystemTime::UNIX_EPOCH + wait,
        wait,
        count: Some(0),
        nothing: (),
        object: json!({"a": [null, 2]}),
        list: json!([1.5, "b", {}]),
        json: json!(false),
        mask: FieldMask { paths: vec!["a".into(), "b".into()] },
        any: Any { type_url: "type.googleapis.com/shop.M".into(), value: Bytes::new() },
    };
    let expected = json!({
        "at": "1970-01-01T00:00:01.500Z", "wait": "1.500s", "count": 0, "nothing": {}, "object": {"a": [null, 2.0]},
        "list": [1.5, "b", {}], "json": false, "mask": "a,b", "any": {"@type": "type.googleapis.com/shop.M"},
    });
    echo.check(&known, expected)?;
    fails(echo.read_json::<Known>(json!({"wait": "-1s"})), &["field `wait`"]);
    fails(echo.read_json::<Known>(json!({"at": "1969-01-01T00:00:00Z"})), &["field `at`"]);
    fails(echo.write(&Known { json: json!(u64::MAX), ..known }), &["field `json.number_value`", "exactly"]);
    Ok(())
}

#[test]
fn a_timestamp_binds_to_rfc_3339_text() -> TestResult {
    let mut services = shop!(String);
    services[0].change_types(|ty| *ty = Type::Text("DateTime<Utc>".into()));
    let proto = file("import 'google/protobuf/timestamp.proto'; message M { google.protobuf.Timestamp value = 1; }")?;
    let echo = Echo::new(&proto, &services)?;
    echo.check(&"1901-02-03T04:05:06.700Z".to_owned(), json!({"value": "1901-02-03T04:05:06.700Z"}))?;
    assert_eq!(echo.write(&"1970-01-01T02:00:01+02:00")?, record(1, b"\x08\x01"));
    Ok(())
}
