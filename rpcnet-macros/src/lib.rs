//! The attribute macro `#[rpcnet::service]`, implemented by `rpcnet-codegen`.
//!
//! Use the macro through the crate `rpcnet`, which re-exports and documents it: examples here could not depend on
//! `rpcnet`.

use std::{env, fs, path::Path};

use proc_macro::TokenStream;

#[expect(missing_docs, reason = "rpcnet documents the re-export")]
#[proc_macro_attribute]
pub fn service(attribute: TokenStream, item: TokenStream) -> TokenStream {
    let (attribute, item) = (attribute.into(), item.into());
    // rust-analyzer sets this variable when it expands macros.
    match env::var_os("RUST_ANALYZER_INTERNALS_DO_NOT_USE") {
        Some(_) => rpcnet_codegen::expand_in_editor(attribute, item).into(),
        None => rpcnet_codegen::expand_with_aliases(attribute, item, read_lock).into(),
    }
}

/// Returns the content of a lock file. `None` if it does not exist yet, or if `RPCNET_LOCK=write` is set, so that the
/// service's generated test can replace it.
fn read_lock(path: &str) -> Option<String> {
    if env::var_os("RPCNET_LOCK").is_some_and(|value| value == "write") {
        return None;
    }
    fs::read_to_string(Path::new(&env::var_os("CARGO_MANIFEST_DIR")?).join(path)).ok()
}
