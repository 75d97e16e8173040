//! `clients/typescript/test` compiles and runs generated code. These tests cover refusals and text.

use serde_json::{Value, json};

use super::*;

/// Generates a service whose method returns the type `Item`.
fn module(method: &Value, item: &Value) -> Result<String, String> {
    let mut full = json!({"name": "get", "arguments": [], "response": {"named": "Item"}, "error": "binary"});
    full.as_object_mut().expect("an object").extend(method.as_object().expect("an object").clone());
    let service = json!({"name": "Shop", "methods": [full], "types": {"Item": item}});
    generate(&Input::new(vec![serde_json::from_value(service).expect("a description")])?)
}

fn record(fields: &Value) -> Value {
    json!({"struct": {"named": fields}})
}

fn untagged(first: &Value, second: &Value) -> Value {
    let variants = json!([{"name": "First", "fields": first}, {"name": "Second", "fields": second}]);
    json!({"enum": {"tagging": "untagged", "variants": variants}})
}

#[test]
fn documentation_cannot_end_its_comment() {
    let method = json!({"documentation": "*/ throw 1; /*\u{2028}\n@ts-expect-error"});
    let code = module(&method, &json!({"struct": "unit"})).expect("a module");
    assert!(code.contains("  /**\n   * *\\/ throw 1; /*\n   * \\@ts-expect-error\n   */\n  get("), "{code}");
}

#[test]
fn methods_get_distinct_names_in_camel_case_and_their_ids() {
    let code = module(&json!({"name": "constructor"}), &json!({"struct": "unit"})).expect("a module");
    assert!(code.contains("this.$client.call(Shop.constructor_, args, options)"), "{code}");
    let id = rpcnet::__internal::encoding::method_id("Shop.constructor");
    assert!(code.contains(&format!("id: {id:#018x}n")), "{code}");
    assert_eq!(["samples_größe", "_", "a__b"].map(syntax::camel_case), ["samplesGröße", "_", "aB"]);
}

#[test]
fn untagged_variants_that_differ_only_in_a_format_are_refused() {
    let address = json!({"text": "IpAddr"});
    let text = json!({"primitive": "string"});
    let number = json!({"primitive": "u8"});
    let newtype = |ty: &Value| json!({"newtype": ty});
    let named = |name: &str, ty: &Value| json!({"named": [{"name": name, "type": ty}]});
    for (first, second, is_refused) in [
        (newtype(&address), newtype(&text), true),
        (newtype(&json!({"list": address})), newtype(&json!({"list": text})), true),
        (newtype(&json!({"opaque": {"name": "Secret"}})), json!("unit"), true),
        (named("host", &address), named("host", &text), true),
        (json!({"named": [{"name": "ip", "aliases": ["host"], "type": address}]}), named("host", &text), true),
        (newtype(&address), newtype(&number), false),
        (newtype(&text), newtype(&address), false),
        (named("address", &address), named("name", &text), false),
    ] {
        let error = module(&json!({}), &untagged(&first, &second)).err();
        assert_eq!(error.is_some_and(|error| error.contains("`First` and `Second`")), is_refused, "{first} {second}");
    }
}

#[test]
fn fields_that_would_share_entries_are_refused() {
    let map = |name| json!({"name": name, "type": {"map": [{"primitive": "string"}, "binary"]}, "flattened": true});
    for (fields, problem) in [
        (json!([map("first"), map("second")]), "two flattened maps"),
        (json!([map("rest"), {"name": "rest", "type": "binary"}]), "two fields have the name `rest`"),
    ] {
        let error = module(&json!({}), &record(&fields)).expect_err("a refusal");
        assert!(error.starts_with("cannot generate `Item`") && error.contains(problem), "{error}");
    }
}

#[test]
fn a_cursor_must_be_a_described_field() {
    let after = json!({"name": "after", "type": {"optional": "binary"}, "optional": true});
    let method = json!({"arguments": [after], "streams_responses": true, "resume": "after", "cursor": "event_id"});
    let code = module(&method, &record(&json!([{"name": "eventId", "type": "binary"}]))).expect("a module");
    assert!(code.contains(r#"({ ...args, ["after"]: item["eventId"] })"#), "{code}");
    let error = module(&method, &record(&json!([{"name": "other", "type": "binary"}]))).expect_err("a refusal");
    assert!(error.contains("`Shop.get`") && error.contains("`event_id`"), "{error}");
}

#[test]
fn only_types_with_a_time_have_a_parameter_for_its_form() {
    let method = json!({"arguments": [{"name": "items", "type": {"list": {"named": "Item"}}}]});
    let code = module(&method, &record(&json!([{"name": "day", "type": {"text": "NaiveDate"}}]))).expect("a module");
    for part in [
        "interface Item<_Times extends rpcnet.Times = rpcnet.TimeTexts> {\n  day: _Times[\"date\"];",
        "items: Item<rpcnet.Times>[];\n  }, options?: rpcnet.CallOptions): Promise<Item>",
        "items: Item[];\n  }, context: rpcnet.Context): Item<rpcnet.Times> |",
    ] {
        assert!(code.contains(part), "{part} in {code}");
    }
    let code = module(&method, &record(&json!([{"name": "id", "type": {"text": "Uuid"}}]))).expect("a module");
    assert!(!code.contains("Times"), "{code}");
}
