//! Checks the decisions of the generator. `clients/python/test` runs the code that it writes.

use serde_json::{Value, json};

use super::{generate, text};
use crate::generate::input::Input;

/// Generates a service whose method `get` has the extra `settings`, and returns the type `Item`.
fn module(item: Value, settings: Value) -> Result<String, String> {
    let mut method = json!({"name": "get", "arguments": [], "response": {"named": "Item"}, "error": "binary"});
    settings.as_object().into_iter().flatten().for_each(|(name, value)| method[name] = value.clone());
    let service = json!({"name": "Shop", "methods": [method], "types": {"Item": item}});
    generate(&Input::new(vec![serde_json::from_value(service).expect("a description")])?)
}

fn with_field(name: &str, ty: Value) -> Value {
    json!({"struct": {"named": [{"name": name, "type": ty}]}})
}

fn primitive(name: &str) -> Value {
    json!({"primitive": name})
}

#[test]
fn types_get_annotations_that_keep_their_values_apart() {
    for (ty, annotation) in [
        (json!({"optional": {"optional": primitive("u8")}}), "rpcnet.Some[int | None] | None"),
        (json!({"optional": primitive("unit")}), "rpcnet.Some[None] | None"),
        (json!({"optional": {"opaque": {"name": "Value"}}}), "object"),
        (json!({"map": [{"tuple": [primitive("i8"), "binary"]}, "binary"]}), "dict[tuple[int, bytes], bytes]"),
        (json!({"map": [{"named": "Item"}, "binary"]}), "list[tuple[Item, bytes]]"),
        (json!({"map": [primitive("f64"), "binary"]}), "list[tuple[float, bytes]]"),
    ] {
        let code = module(with_field("field", ty), Value::Null).expect("code");
        assert!(code.contains(&format!("    field: {annotation}\n")), "{code}");
    }
}

#[test]
fn members_hide_no_name_that_annotations_use() {
    for (name, line) in [("int", "int: builtins.int"), ("Item", "Item_: int"), ("rpcnet", "rpcnet_: int")] {
        let code = module(with_field(name, primitive("u8")), Value::Null).expect("code");
        assert!(code.contains(&format!("    {line}\n")), "{code}");
    }
}

#[test]
fn text_cannot_end_its_literal() {
    assert_eq!(text::docstring("a \"\"\" b \\"), "\"\"\"a \\\"\\\"\\\" b \\\\\"\"\"\n");
    assert_eq!(text::literal("ß'\n\u{202e}"), "\"ß'\\U0000000a\\U0000202e\"");
}

#[test]
fn untagged_variants_that_only_rust_can_tell_apart_are_refused() {
    let untagged = |second: Value| {
        let address = json!({"name": "Address", "fields": {"newtype": {"text": "IpAddr"}}});
        let variants = json!([address, {"name": "Other", "fields": {"newtype": second}}]);
        module(json!({"enum": {"tagging": "untagged", "variants": variants}}), Value::Null)
    };
    assert!(untagged(primitive("u16")).is_ok());
    let error = untagged(primitive("string")).expect_err("an ambiguous enum");
    assert!(error.contains("the untagged variants `Address` and `Other`"), "{error}");
}

#[test]
fn cursor_must_be_a_field_of_the_items() {
    let arguments = json!([{"name": "after", "type": primitive("u64")}]);
    let settings = json!({"arguments": arguments, "streams_responses": true, "resume": "after", "cursor": "event_id"});
    let code = module(with_field("eventId", primitive("u64")), settings.clone()).expect("code");
    assert!(code.contains("cursor=\"eventId\""), "{code}");
    let error = module(with_field("position", primitive("u64")), settings).expect_err("a renamed cursor");
    assert!(error.contains("`Shop.get`: its items have no field `event_id`"), "{error}");
}

#[test]
fn member_for_a_symbol_keeps_its_name_when_the_enum_grows() {
    for names in [&["<", ">"][..], &["<", "<=", ">"], &[">", "<"]] {
        let variants: Vec<_> = names.iter().map(|name| json!({"name": name, "fields": "unit"})).collect();
        let code = module(json!({"enum": {"tagging": "external", "variants": variants}}), Value::Null).expect("code");
        assert!(code.contains("    LT = \"<\"\n") && code.contains("    GT = \">\"\n"), "{code}");
    }
}

#[test]
fn exception_for_an_integer_enum_has_the_name_of_the_enum() {
    let method = json!({"name": "get", "arguments": [], "response": "binary", "error": {"named": "Code"}});
    let types = json!({"Code": {"struct": {"newtype": primitive("u8")}}});
    let details = json!({"Code": {"values": [1, 2]}});
    let service = json!({"name": "Shop", "methods": [method], "types": types, "type_details": details});
    let input = Input::new(vec![serde_json::from_value(service).expect("a description")]);
    let code = generate(&input.expect("valid")).expect("code");
    assert!(code.contains("class CodeException("), "{code}");
}

#[test]
fn only_a_module_with_a_tensor_imports_numpy() {
    let documented = json!({"documentation": "Call to_numpy."});
    let code = module(with_field("field", json!({"list": primitive("f32")})), documented).expect("code");
    assert!(code.contains("field: _NumpyArray | list[float]") && !code.contains("import numpy"), "{code}");
    let code = module(with_field("field", json!({"named": "rpcnet::Tensor<u16>"})), Value::Null).expect("code");
    assert!(code.contains("field: _NDArray[_numpy.uint16]\n") && code.contains("import numpy"), "{code}");
}
