//! The attribute macro `#[rpcnet::service]`, implemented by `rpcnet-codegen`.
//!
//! Use the macro through the crate `rpcnet`, which re-exports and documents it: examples here could not depend on
//! `rpcnet`.

use std::{env, io, path::Path};

use proc_macro::{Group, Span, TokenStream, TokenTree};

#[expect(missing_docs, reason = "rpcnet documents the re-export")]
#[proc_macro_attribute]
pub fn service(attribute: TokenStream, item: TokenStream) -> TokenStream {
    let attribute = attribute.into();
    let item = item.into();
    if is_in_editor() {
        rpcnet_codegen::expand_in_editor(attribute, item).into()
    } else {
        rpcnet_codegen::expand(attribute, item, read_lock).into()
    }
}

/// Returns whether rust-analyzer's macro server runs this macro. Any other program gets working code.
///
/// The server needs the variable, but a compiler can inherit it from a shell.
fn is_in_editor() -> bool {
    let is_server =
        |program: &Path| program.file_name().is_some_and(|name| name.to_string_lossy().contains("rust-analyzer"));
    env::var_os("RUST_ANALYZER_INTERNALS_DO_NOT_USE").is_some()
        && env::current_exe().is_ok_and(|program| is_server(&program))
}

/// Reads a lock file, whose path is relative to the root of the crate.
fn read_lock(path: &str) -> io::Result<Option<String>> {
    let Some(root) = env::var_os("CARGO_MANIFEST_DIR") else { return Ok(None) };
    rpcnet_codegen::input::read_lock(&Path::new(&root).join(path))
}

#[expect(missing_docs, reason = "rpcnet-grpc documents the re-export")]
#[proc_macro_attribute]
pub fn well_known_types(attribute: TokenStream, item: TokenStream) -> TokenStream {
    rpcnet_codegen::expand_well_known_types(attribute.into(), item.into()).into()
}

/// Marks an item in the files of `rpcnet-gen` as the output of a macro, which lints ignore. Unlike `#[allow]`, this is
/// no error under `#[forbid]`.
#[doc(hidden)]
#[proc_macro_attribute]
pub fn generated(_: TokenStream, item: TokenStream) -> TokenStream {
    marked(item)
}

/// Keeps the location of each token, for errors.
fn marked(tokens: TokenStream) -> TokenStream {
    let mark = |mut token: TokenTree| {
        let span = Span::call_site().located_at(token.span());
        if let TokenTree::Group(group) = &token {
            token = Group::new(group.delimiter(), marked(group.stream())).into();
        }
        token.set_span(span);
        token
    };
    tokens.into_iter().map(mark).collect()
}
