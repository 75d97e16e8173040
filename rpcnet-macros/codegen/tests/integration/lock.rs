//! Compares traits with a lock file that contains timeouts and the types that earlier versions cannot read.

const LOCK: &str = r#"[{
    "name": "Store",
    "methods": [{
        "name": "find",
        "arguments": [{"name": "id", "type": {"named": "Id"}}, {"name": "limit", "type": {"primitive": "u16"}}],
        "response": {"primitive": "string"},
        "error": {"primitive": "string"},
        "timeout": {"secs": 7, "nanos": 0}
    }],
    "types": {"Id": {"struct": {"newtype": {"opaque": {"name": "Id"}}}}},
    "complete_types": {"Id": {"enum": {"tagging": "untagged", "variants": [
        {"name": "Number", "fields": {"newtype": {"primitive": "u64"}}}
    ]}}}
}]"#;

fn errors(arguments: &str) -> Result<Vec<String>, proc_macro2::LexError> {
    let item = format!("trait Store {{ async fn find(&self, {arguments}) -> Result<String, String>; }}").parse()?;
    let expanded = rpcnet_codegen::expand_service("lock = \"schema.lock\"".parse()?, item, |_| Some(LOCK.to_owned()));
    Ok(expanded.err().into_iter().flatten().map(|error| error.to_string()).collect())
}

#[test]
fn leaves_untagged_enums_and_timeouts_to_the_generated_test() -> Result<(), proc_macro2::LexError> {
    assert_eq!(errors("id: Id, limit: u16")?, [""; 0]);
    assert_eq!(errors("id: u64, limit: u16")?, [""; 0]);
    let errors = errors("id: Id, limit: u8")?;
    assert!(matches!(&*errors, [error] if error.contains("send values of type `u16`")), "{errors:?}");
    Ok(())
}
