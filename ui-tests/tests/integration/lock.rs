//! Checks that the macro, which sees only tokens, reports the same changed types as the complete comparison of schemas.

use rpcnet::reflection::ServiceDescription;

/// Types as they are written in Rust and in a lock file.
fn types() -> Vec<(String, String)> {
    const NUMBERS: [&str; 12] = ["i8", "i16", "i32", "i64", "i128", "u8", "u16", "u32", "u64", "u128", "f32", "f64"];
    let names = NUMBERS.into_iter().chain(["bool", "char"]).map(|name| (name, name));
    let names = names.chain([("String", "string"), ("()", "unit")]);
    let mut types: Vec<_> =
        names.map(|(name, locked)| (name.to_owned(), format!(r#"{{"primitive": "{locked}"}}"#))).collect();
    let mut inner: Vec<_> =
        types.iter().filter(|(name, _)| ["u8", "u64", "String", "()"].contains(&&**name)).cloned().collect();
    for _ in 0..2 {
        let around = |(name, locked): &(String, String)| {
            let optional = (format!("Option<{name}>"), format!(r#"{{"optional": {locked}}}"#));
            [optional, (format!("Vec<{name}>"), format!(r#"{{"list": {locked}}}"#))]
        };
        inner = inner.iter().flat_map(around).collect();
        types.extend(inner.iter().cloned());
    }
    types
}

/// Returns the content of a lock file whose only method has these types. The types are in JSON.
fn lock(argument: &str, response: &str) -> String {
    format!(
        r#"[{{"name": "Service", "types": {{}}, "methods": [{{"name": "call",
            "arguments": [{{"name": "value", "type": {argument}}}],
            "response": {response}, "error": {{"primitive": "unit"}}}}]}}]"#
    )
}

fn is_breaking(old: &str, new: &str) -> serde_json::Result<bool> {
    let (old, new): (Vec<ServiceDescription>, Vec<ServiceDescription>) =
        (serde_json::from_str(old)?, serde_json::from_str(new)?);
    Ok(!old[0].breaking_changes(&new[0]).is_empty())
}

/// Returns whether the macro reports an error for a method with these types, given the lock file `old`.
fn is_refused(old: &str, argument: &str, response: &str) -> bool {
    let service = format!("trait Service {{ async fn call(&self, value: {argument}) -> Result<{response}, ()>; }}");
    let attribute = r#"lock = "schema.lock""#.parse().expect("tokens");
    rpcnet_codegen::expand_service(attribute, service.parse().expect("tokens"), |_| Some(old.to_owned())).is_err()
}

#[test]
fn the_macro_agrees_with_the_comparison_of_schemas() -> serde_json::Result<()> {
    const UNIT: &str = r#"{"primitive": "unit"}"#;
    let types = types();
    for (old, old_locked) in &types {
        for (new, new_locked) in &types {
            let (from, to) = (lock(old_locked, UNIT), lock(new_locked, UNIT));
            assert_eq!(is_refused(&from, new, "()"), is_breaking(&from, &to)?, "argument: {old} -> {new}");
            let (from, to) = (lock(UNIT, old_locked), lock(UNIT, new_locked));
            assert_eq!(is_refused(&from, "()", new), is_breaking(&from, &to)?, "response: {old} -> {new}");
        }
    }
    Ok(())
}
