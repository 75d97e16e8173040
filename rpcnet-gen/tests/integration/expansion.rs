//! Compares the generated files with the code of the macro.

use std::fs;
use std::path::Path;

use proc_macro2::{Group, Literal, Punct, Spacing, TokenStream, TokenTree};
use quote::ToTokens;
use rpcnet_gen::Builder;
use syn::{File, Item, LitStr, Meta};

const SHOP: &str = "tests/definitions/shop.rpc.rs";

#[test]
fn the_files_contain_the_same_items_as_the_macro_generates() {
    let output = tempfile::tempdir().expect("a folder");
    let report = Builder::new().input(SHOP).output(output.path()).write().expect("a definition");
    let mut generated = Vec::new();
    for file in report.services.iter().flat_map(|service| &service.files) {
        let text = fs::read_to_string(&file.path).expect("a generated file").replace("rpc::", "::rpcnet::__private::");
        generated.extend(items(syn::parse_file(&text).expect("a file that is Rust")));
    }
    let expanded = items(expanded(parse(Path::new(SHOP))));
    // This attribute belongs to imports, which are not compared. Only the macro names `client!` for rustc's errors,
    // and has hints for the optimizer.
    let plain = |item: &String| {
        let item = item.replace("# ! [allow (clippy : : pub_use)] ", "").replace("# [inline] pub fn", "pub fn");
        item.replace("client_without_the_option_implement", "client")
    };
    let mut expanded: Vec<_> = expanded.iter().map(plain).collect();
    generated.sort();
    expanded.sort();
    assert!(expanded.len() > 30, "too few items: {}", expanded.len());
    for (generated, expanded) in generated.iter().zip(&expanded) {
        assert_eq!(generated, expanded);
    }
    assert_eq!(generated.len(), expanded.len());
}

#[test]
fn a_new_method_only_adds_lines() {
    let methods = [
        "async fn a(&self, id: u64) -> Result<User, String>;",
        "/// Watches.\n#[rpc(resume = from)] async fn b(&self, from: u64) -> impl Stream<Item = User>;",
        "#[deprecated] async fn c(&self, users: Streaming<User>) -> Outcome<impl Stream<Item = User>>;",
        "#[cfg(unix)] #[allow(clippy::all)] async fn d(&self) -> Result<(), String>;",
        "async fn e(&self) {}",
    ];
    let folder = tempfile::tempdir().expect("a folder");
    let generate = |methods: &[&str]| {
        let definition = folder.path().join("users.rpc.rs");
        let service =
            format!("#[rpcnet::service(blocking, lock = \"new.lock\")] pub trait Users {{ {} }}", methods.join("\n"));
        fs::write(&definition, service).expect("a file");
        let report = Builder::new().input(definition).output(folder.path()).write().expect("a definition");
        let files = report.services.iter().flat_map(|service| &service.files);
        files.map(|file| fs::read_to_string(&file.path).expect("a file")).collect::<String>()
    };
    let all = generate(&methods);
    for index in 0..methods.len() {
        let fewer = generate(&[&methods[..index], &methods[index + 1..]].concat());
        let mut lines = all.lines();
        for line in fewer.lines() {
            assert!(lines.any(|other| other == line), "`{}` changes `{line}`", methods[index]);
        }
    }
}

#[test]
fn long_documentation_keeps_its_lines_and_its_text() {
    let text = "It's a \"line\" with \\n.\n\n    An indented line.\n\tA tab, and ü.\n".repeat(95) + "The end.";
    let documentation: String = text.lines().map(|line| format!("/// {line}\n")).collect();
    let methods: String = (0..95).map(|index| format!("async fn method_{index}(&self) -> User;")).collect();
    let folder = tempfile::tempdir().expect("a folder");
    let definition = folder.path().join("users.rpc.rs");
    let service =
        format!("{documentation}#[rpcnet::service(blocking)] pub trait Users {{ {documentation} {methods} }}");
    fs::write(&definition, service).expect("a file");
    let report = Builder::new().input(&definition).output(folder.path()).write().expect("a definition");
    for file in report.services.iter().flat_map(|service| &service.files) {
        let text = fs::read_to_string(&file.path).expect("a file");
        let longest = text.lines().map(str::len).max().unwrap_or_default();
        assert!(longest <= 140, "{} has a line of {longest} characters", file.path.display());
    }
    let module = tokens(parse(&folder.path().join("users/mod.rs")).into_token_stream()).to_string();
    assert_eq!(module.matches(&Literal::string(&text).to_string()).count(), 2);
}

#[test]
fn blocking_clients_are_left_out_in_a_browser() {
    let folder = tempfile::tempdir().expect("a folder");
    let definition = folder.path().join("users.rpc.rs");
    fs::write(&definition, "#[rpcnet::service(blocking)] pub trait Users { async fn f(&self); }").expect("a file");
    Builder::new().input(definition).output(folder.path()).write().expect("a definition");
    let client = fs::read_to_string(folder.path().join("users/client.rs")).expect("a file");
    for name in ["blocking_client", "blocking_connect"] {
        assert!(client.contains(&format!("#[cfg(not(target_family = \"wasm\"))]\nrpc::{name}!")), "{client}");
    }
}

#[test]
fn keeps_the_imports_and_comments_of_the_definition() {
    let output = tempfile::tempdir().expect("a folder");
    Builder::new().input(SHOP).output(output.path()).write().expect("a definition");
    let read = |name: &str| fs::read_to_string(output.path().join(name)).expect("a generated file");
    let types = read("shop/types.rs");
    assert!(types.contains("// Comments are copied to the types.\nuse std::collections::BTreeMap;\n"), "{types}");
    assert!(types.contains("    pub name: String, // as on the shelf\n"), "{types}");
    assert!(!types.contains("trait Shop"), "{types}");
    let module = read("shop/mod.rs");
    assert!(module.contains("//! A shop with methods of all shapes and with all options.\n"), "{module}");
    assert!(module.contains("#![allow(clippy::upper_case_acronyms)]\n"), "{module}");
    assert!(module.contains("use std::collections::BTreeMap;\n"), "{module}");
    // The second service re-exports the types of the first one.
    assert!(read("shop_audit/types.rs").ends_with("pub use super::super::shop::types::*;\n"));
}

#[test]
fn the_output_does_not_depend_on_paths_and_line_endings() {
    let [first, second] = [(); 2].map(|()| {
        let folder = tempfile::tempdir().expect("a folder");
        let definition = folder.path().join("shop.rpc.rs");
        // The line endings of a checkout on Windows.
        let text = fs::read_to_string(SHOP).expect("a definition").replace('\n', "\r\n");
        fs::write(&definition, text).expect("a file");
        let report = Builder::new().input(definition).output(folder.path().join("out")).write().expect("a definition");
        let files = report.services.iter().flat_map(|service| &service.files);
        files.map(|file| fs::read_to_string(&file.path).expect("a file")).collect::<Vec<_>>()
    });
    assert_eq!(first, second);
}

/// Expands the services of the definition in the same way as the macro.
fn expanded(file: File) -> File {
    let tokens: TokenStream = file.items.into_iter().map(expanded_item).collect();
    syn::parse2(tokens).expect("an expansion that is Rust")
}

fn expanded_item(mut item: Item) -> TokenStream {
    let Item::Trait(service) = &mut item else { return item.into_token_stream() };
    let is_service = |attribute: &syn::Attribute| attribute.path().segments.len() == 2;
    let position = service.attrs.iter().position(is_service).expect("a service");
    let options = match service.attrs.remove(position).meta {
        Meta::List(list) => list.tokens,
        _ => TokenStream::new(),
    };
    rpcnet_codegen::expand(options, item.into_token_stream(), |_| Ok(None))
}

/// Returns all items except imports and module declarations.
fn items(file: File) -> Vec<String> {
    let is_link = |item: &Item| match item {
        Item::Use(_) => true,
        Item::Macro(call) => call.mac.path.segments.last().is_some_and(|last| last.ident == "alias"),
        Item::Mod(module) => module.content.is_none(),
        _ => false,
    };
    file.items.iter().filter(|item| !is_link(item)).map(|item| tokens(item.to_token_stream()).to_string()).collect()
}

/// Normalizes trailing commas, raw string literals and the spaces between punctuation, because formatting can change them.
fn tokens(stream: TokenStream) -> TokenStream {
    let is = |token: &TokenTree, wanted| matches!(token, TokenTree::Punct(punct) if punct.as_char() == wanted);
    let mut tokens = stream.into_iter().peekable();
    let mut kept = Vec::new();
    while let Some(token) = tokens.next() {
        if is(&token, ',') && tokens.peek().is_none_or(|next| is(next, '>')) {
            continue;
        }
        kept.push(match token {
            TokenTree::Group(group) => Group::new(group.delimiter(), self::tokens(group.stream())).into(),
            TokenTree::Literal(literal) => match syn::parse_str::<LitStr>(&literal.to_string()) {
                Ok(text) => Literal::string(&text.value()).into(),
                Err(_) => literal.into(),
            },
            TokenTree::Punct(punct) => Punct::new(punct.as_char(), Spacing::Alone).into(),
            TokenTree::Ident(_) => token,
        });
    }
    kept.into_iter().collect()
}

fn parse(path: &Path) -> File {
    let text = fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    syn::parse_file(&text).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}
