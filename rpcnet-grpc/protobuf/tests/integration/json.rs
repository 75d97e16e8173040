//! The JSON form keeps each value or refuses it.

use rpcnet_protobuf::Format;

use crate::common::{BYTES_MAX, Echo, TestResult, fails, file, pack, shop, types, unpack};

types! {
    struct Values { big: i64, wide: u64, single: f32, real: f64, colour: Colour, raw: i32, list: Vec<f32> }
    enum Colour { Red, #[serde(other)] Unspecified }
    struct Arguments { value: Values }
}

/// Returns the response of a handler that returns its argument.
fn echo(json: &str) -> TestResult<String> {
    let proto = file(
        "enum C { C_UNSPECIFIED = 0; C_RED = 1; } enum R { R_A = 0; }
         message M { int64 big = 1; uint64 wide = 2; float single = 3; double real = 4; C colour = 5; R raw = 6;
                     repeated float list = 7; }",
    )?;
    let method = Echo::new(&proto, &shop!(Values))?.method;
    let value = unpack::<Arguments>(&method.arguments(json.as_bytes(), Format::Json, BYTES_MAX)?).value;
    Ok(String::from_utf8(method.response(&pack(&value), Format::Json)?)?)
}

#[test]
fn numbers_are_exact_or_refused() -> TestResult {
    for json in [r#"{"real":-0.0}"#, r#"{"single":-0.0}"#, r#"{"big":"-9223372036854775808"}"#, r#"{"real":"NaN"}"#] {
        assert_eq!(echo(json)?, json);
    }
    assert_eq!(echo(r#"{"wide":9007199254740993.0}"#)?, r#"{"wide":"9007199254740993"}"#);
    let largest = echo(r#"{"single":3.4028234663852886e38}"#)?;
    assert_eq!(echo(&largest)?, largest);
    for (field, number) in [("wide", "18446744073709551616"), ("big", "-9223372036854775809"), ("single", "\"1e39\"")] {
        fails(echo(&format!(r#"{{"{field}":{number}}}"#)), &[field]);
    }
    fails(echo(r#"{"big":1,"big":2}"#), &["already has a value"]);
    Ok(())
}

#[test]
fn an_unknown_name_reaches_a_fallback_but_no_integer() -> TestResult {
    assert_eq!(echo(r#"{"colour":"C_BLUE"}"#)?, "{}");
    fails(echo(r#"{"raw":"R_B"}"#), &["`raw`", "does not know"]);
    Ok(())
}

#[test]
fn long_lists_need_no_more_room_than_their_values() -> TestResult {
    let json = format!(r#"{{"list":[{}0.5]}}"#, "0.5,".repeat(400_000));
    assert_eq!(echo(&json)?.len(), json.len());
    Ok(())
}
