//! Limits the size of the generated code, which determines most of the compile time of a service.
//!
//! `cargo test -p rpcnet-codegen --test integration size:: -- --nocapture` prints the current size.

use proc_macro2::TokenStream;
use quote::ToTokens;

/// Expects that each method like `method` adds at most `lines_max` lines of formatted code.
#[expect(clippy::print_stderr, reason = "prints the current size")]
fn check(shape: &str, method: &str, lines_max: usize) {
    let lines = |count: usize| {
        let methods: String = (0..count).map(|index| method.replace("NAME", &format!("name_{index:03}"))).collect();
        let service = format!("pub trait Service {{ {methods} }}").parse().expect("tokens");
        let expansion = rpcnet_codegen::expand_service(TokenStream::new(), service, |_| None).expect("a service");
        let file = syn::parse2(expansion.into_token_stream()).expect("an expansion that is Rust");
        prettyplease::unparse(&file).lines().count()
    };
    let added = (lines(101) - lines(1)) as f64 / 100.0;
    eprintln!("{shape}: {added} lines a method");
    assert!(added <= lines_max as f64, "{shape}: {added} lines a method, {lines_max} are enough");
}

#[test]
fn the_generated_code_of_a_method_is_small() {
    check("one value each way", "async fn NAME(&self, a: A) -> Result<T, E>;", 37);
    check("three arguments", "#[rpc(idempotent, timeout = \"1s\")] async fn NAME(&self, a: A, b: B, c: C) -> R;", 45);
    check("responses", "async fn NAME(&self, a: A) -> Result<impl Stream<Item = Result<T, E>>, E>;", 50);
    check("requests", "async fn NAME(&self, a: A, b: Streaming<B>) -> Result<T, E>;", 50);
    check("both", "async fn NAME(&self, b: Streaming<B>) -> Result<impl Stream<Item = Result<T, E>>, E>;", 55);
}
