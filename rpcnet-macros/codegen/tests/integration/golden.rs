//! Compares the generated code of the services in `golden/` with the expected code.
//!
//! `golden/<name>.in.rs` contains a service, and `golden/<name>.rs` its generated code. `BLESS=1 cargo test -p
//! rpcnet-codegen` updates the expected code.

use std::fs;
use std::path::{Path, PathBuf};

use proc_macro2::TokenStream;
use quote::ToTokens;
use syn::{Item, Meta};

fn check(name: &str) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden");
    let service = read(&folder.join(format!("{name}.in.rs")));
    let expansion = format!("//! Generated from `{name}.in.rs`.\n\n{}", expansion(&service));
    let golden = folder.join(format!("{name}.rs"));
    if std::env::var_os("BLESS").is_some() {
        fs::write(&golden, &expansion).expect("a golden file that can be written");
    }
    assert!(
        read(&golden) == expansion,
        "the generated code of `{name}` has changed: run with BLESS=1 and review `git diff`"
    );
}

fn read(path: &PathBuf) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Expands all services in the file.
fn expansion(file: &str) -> String {
    let file = syn::parse_file(file).expect("a golden input that is Rust");
    let expanded: TokenStream = file.items.into_iter().map(expanded).collect();
    prettyplease::unparse(&syn::parse2(expanded).expect("an expansion that is Rust"))
}

fn expanded(mut item: Item) -> TokenStream {
    let Item::Trait(service) = &mut item else { return item.into_token_stream() };
    let position = service.attrs.iter().position(|attribute| attribute.path().segments.len() == 2);
    let attribute = service.attrs.remove(position.expect("a trait under the attribute"));
    let options = match attribute.meta {
        Meta::List(list) => list.tokens,
        Meta::Path(_) | Meta::NameValue(_) => TokenStream::new(),
    };
    let expansion = rpcnet_codegen::expand_service(options, item.into_token_stream(), |_| None);
    expansion.unwrap_or_else(|error| panic!("{error}")).into_token_stream()
}

#[test]
fn service_with_one_method() {
    check("greeting");
}

#[test]
fn options_and_attributes() {
    check("options");
}

#[test]
fn renamed_crate() {
    check("renamed_crate");
}

#[test]
fn conflicting_names() {
    check("names");
}

#[test]
fn streaming_methods() {
    check("streaming");
}

#[test]
fn plain() {
    check("plain");
}

#[test]
fn existing_trait() {
    check("existing");
}
