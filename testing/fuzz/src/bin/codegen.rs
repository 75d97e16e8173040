//! Expands a service, and compares it with its lock file. A zero byte separates the trait from the file.
#![no_main]

#[path = "../../../../rpcnet-macros/codegen/src/lock/json.rs"]
#[expect(dead_code, reason = "only the comparison reads fields")]
mod json;

use proc_macro2::TokenStream;

/// syn and the compiler recurse for each level of a type, and have no limit.
const SOURCE_BYTES_MAX: usize = 1024;

libfuzzer_sys::fuzz_target!(|text: &str| {
    let Some((source, lock)) = text.split_once('\0') else { return };
    if serde_json::from_str::<serde_json::Value>(lock).is_ok() {
        assert!(json::Value::parse(lock).is_some(), "the macro reads each file that the generated test reads");
    }
    // Only the lexer of proc-macro2 accepts the reserved prefix `k#`. The compiler refuses it before the macro runs.
    if source.len() <= SOURCE_BYTES_MAX
        && !source.contains("k#")
        && let Ok(item) = source.parse::<TokenStream>()
    {
        let options: TokenStream = r#"lock = "schema.lock""#.parse().expect("valid tokens");
        let _ = rpcnet_codegen::expand(options.clone(), item.clone(), |_| Ok(Some(lock.to_owned())));
        let _ = rpcnet_codegen::expand_in_editor(options, item);
    }
    // The library keeps the text of all parsed tokens.
    proc_macro2::extra::invalidate_current_thread_spans();
});
