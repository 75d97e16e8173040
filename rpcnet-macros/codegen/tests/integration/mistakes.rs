//! Tests the errors for invalid traits. `ui-tests` contains the output of rustc for each rule.

use proc_macro2::TokenStream;
use quote::ToTokens;

/// Expects these errors for `item`, in this order. Each message must contain the given text.
fn check(item: &str, expected: &[&str]) {
    let actual = messages(item);
    let is_expected =
        actual.len() == expected.len() && actual.iter().zip(expected).all(|(actual, text)| actual.contains(text));
    assert!(is_expected, "expected {expected:#?}\nactual {actual:#?}");
}

fn messages(item: &str) -> Vec<String> {
    match rpcnet_codegen::expand_service("".parse().expect("nothing"), item.parse().expect("tokens"), |_| None) {
        Ok(_) => Vec::new(),
        Err(error) => error.into_iter().map(|error| error.to_string()).collect(),
    }
}

#[test]
fn reports_all_errors_of_a_trait_without_duplicates() {
    check(
        "trait T<X> {
            const A: u8;
            #[rpc(timeout = \"5x\", retry)]
            fn f(self, a: &'static str, a: u8);
            async fn new(&self) -> Box<dyn Error> { body }
            async fn new(&self, _: fn()) -> Result<Self, &'static str>;
        }",
        &[
            "unknown option",
            "`x` is not a unit of time",
            "generic services",
            "move constants out",
            "duplicate method `new`",
            "must be async",
            "write `&self`",
            "cannot be borrowed",
            "duplicate argument `a`",
            "the name `new` is reserved",
            "trait objects",
            "the name `new` is reserved",
            "a name instead of a pattern",
            "pointers and functions",
            "`Self` is the type of the handler",
            "write `String`",
        ],
    );
}

#[test]
fn self_in_a_block_is_answered_with_the_name_of_the_struct() {
    check("trait T { async fn copy(&self) -> Option<Self>; }", &["in an `impl` block can be the struct's own"]);
}

#[test]
fn one_mistake_leads_to_one_error() {
    check("trait T { async fn f(&self, a: &dyn Error) -> Result<(), E>; }", &["trait objects"]);
    check("trait T { async fn f(&self) -> &dyn Error; }", &["trait objects"]);
    check("trait T { async fn f(&self) -> Pin<Box<dyn Stream<Item = R>>>; }", &["may not be pinned and `Send`"]);
    check(
        "trait T { async fn f(&self, a: Streaming<R>, b: Streaming<R>, c: u8) -> R; }",
        &["last argument", "only one stream"],
    );
    check("trait T { async fn f(&self, a: Streaming<&[u8]>) -> R; }", &["write `Vec<u8>`"]);
    check(
        "trait T { async fn f(&self, (a, b): (u8, u8), (c, d): (u8, u8)) -> R; }",
        &["instead of a pattern", "instead of a pattern"],
    );
    check(
        "trait T { #[rpc(rename = \"f f\")] async fn f(&self) -> R; #[rpc(rename)] async fn g(&self) -> R; }",
        &["invalid name", "needs a string"],
    );
}

#[test]
fn synchronous_method_that_returns_a_boxed_future_or_stream_is_not_silently_local() {
    check("#[async_trait] trait T { fn f(&self) -> BoxFuture<'static, R> { body } }", &["must be async"]);
    check("#[async_trait] trait T { fn f(&self) -> BoxFuture<'_, R>; }", &["must be async"]);
    check("#[async_trait] trait T { fn f(&self) -> BoxStream<'_, R>; }", &["must be async"]);
}

#[test]
fn unusual_but_valid_traits_are_accepted() {
    check("trait T { async fn f(&self) -> R; }", &[]);
    check("trait T { async fn f(&self) -> impl Stream<Item = u8>; }", &[]);
    check("trait T { async fn f(&self) -> Result<impl Stream<Item = u8>, F>; }", &[]);
    check("trait T { async fn f(&self,) -> (Result<Cow<'static, str>, [u8; 4]>); }", &[]);
    check(
        "trait T: Debug + 'static where Self: Sized { async fn f(&self, r#type: m::T<U, 3>) -> m::Result<()>; }",
        &[],
    );
    check("trait T { async fn f(&self, a: Streaming<Result<A, B>>) -> R<impl Stream<Item = R> + Unpin>; }", &[]);
    check("trait T { #[cfg(a)] async fn f(&self) -> R; #[cfg(not(a))] async fn f(&self, a: u8) -> R; }", &[]);
    check(
        "trait T { #[rpc()] async fn f(&self) -> R; #[rpc(rename = \"f2\",)] async fn g(&self) -> my_type!(); }",
        &[],
    );
}

#[test]
fn method_may_require_only_the_bounds_that_each_handler_has() {
    check("trait T { async fn f<'a>(&'a self) -> R where Self: Send + marker::Sync + 'a; }", &[]);
    check("trait T { async fn f(&self) -> R where Self: Sync + Clone; }", &["generic methods"]);
    check("trait T { async fn f(&self) -> R where Self: Sync, R: Sync; }", &["generic methods"]);
}

#[test]
fn the_expansion_of_an_invalid_service_defines_all_names() {
    let service = "pub(crate) trait Greeting {}";
    let skeleton = rpcnet_codegen::expand("".parse().expect("nothing"), service.parse().expect("tokens"), |_| Ok(None));
    let file: syn::File = syn::parse2(skeleton).expect("a skeleton that is Rust");
    let [errors, names] = &*file.items else { panic!("one module of errors and one import") };
    assert!(errors.to_token_stream().to_string().contains("compile_error"));
    assert_eq!(
        names.to_token_stream().to_string(),
        "pub (crate) use __Greeting_refused :: \
         { Greeting , GreetingHandler , GreetingMethods , GreetingClient , GreetingServer , } ;"
    );
}

#[test]
fn refused_trait_keeps_its_associated_error_for_implementations() {
    let service = "#[async_trait] trait T { type E; #[rpc(idempotent)] async fn f(&self) -> Result<u8, Self::E>; }";
    let skeleton = rpcnet_codegen::expand(TokenStream::new(), service.parse().expect("tokens"), |_| Ok(None));
    let file: syn::File = syn::parse2(skeleton).expect("a skeleton that is Rust");
    let [definition, _errors, names] = &*file.items else { panic!("the trait, its errors and one import") };
    assert_eq!(definition, &syn::parse_str(&service.replace("#[rpc(idempotent)]", "")).expect("a trait"));
    assert_eq!(names, &syn::parse_quote! { use __T_refused::{THandler, TMethods, TClient, TServer,}; });
}

#[test]
fn expansion_in_an_editor_includes_the_valid_methods_of_an_incomplete_trait() {
    let check = |half: &str| {
        let service = format!(
            "pub trait Greeting {{ /// Greets. \nasync fn greet(&self) -> R; {half}\n async fn leave(&self, a: A) -> R; }}"
        );
        let tokens = rpcnet_codegen::expand_in_editor(TokenStream::new(), service.parse().expect("tokens"));
        let text = tokens.to_string();
        assert!(text.contains("compile_error"), "{half}: {text}");
        assert!(text.contains("fn greet"), "{half}: {text}");
        assert!(text.contains("pub fn leave (& self , a : A ,)"), "{half}: {text}");
        syn::parse2::<syn::File>(tokens).unwrap_or_else(|error| panic!("{half}: {error}"));
    };
    for half in ["async", "async fn", "async fn wave", "async fn wave()", "async fn wave(&self, name)"] {
        check(half);
    }
    for half in ["async fn wave(&self) ->", "async fn wave(&self) -> Result<", "#[rpc]", "fn wave(&self);"] {
        check(half);
    }
}

#[test]
fn automock_above_the_service_is_reported_once() {
    let expand = |item: &str| {
        rpcnet_codegen::expand(TokenStream::new(), item.parse().expect("tokens"), |_| Ok(None)).to_string()
    };
    let mock = expand("struct MockGreeting { Greeting_expectations: MockGreeting_Greeting }");
    assert!(mock.contains("`#[automock]` is above `#[rpcnet::service]`"), "{mock}");
    for part in ["mod __mock_MockGreeting_Greeting { }", "self . Greeting_expectations . checkpoint () ;"] {
        assert_eq!(expand(part), part);
    }
}

#[test]
fn an_item_that_is_not_a_trait_is_unchanged() {
    let item = "struct Greeting ;";
    let tokens = rpcnet_codegen::expand("".parse().expect("nothing"), item.parse().expect("tokens"), |_| Ok(None));
    assert!(tokens.to_string().ends_with(item), "{tokens}");
}

/// Checks that a new version of a service, with the given `methods`, causes the errors `expected`. The locked version
/// has the idempotent method `greet(name: String, note: Option<u8>)` and the method `leave()`.
fn check_lock(methods: &str, expected: &[&str]) {
    const LOCK: &str = r#"[{"name": "Other"}, {"name": "T", "methods": [
        {"name": "greet", "requests": null, "streams_responses": false, "idempotent": true, "arguments": [
            {"name": "name", "type": {"primitive": "string"}, "optional": false},
            {"name": "note", "type": {"optional": {"primitive": "u8"}}, "optional": true}
        ]},
        {"name": "leave", "requests": null, "streams_responses": false, "idempotent": false, "arguments": []}
    ]}]"#;
    let item = format!("trait T {{ {methods} }}").parse().expect("tokens");
    let attribute = "lock = \"schema.lock\"".parse().expect("tokens");
    let expansion =
        rpcnet_codegen::expand(attribute, item, |path| Ok((path == "schema.lock").then(|| LOCK.to_owned())));
    let expansion = expansion.to_string();
    assert_eq!(expansion.matches("compile_error").count(), expected.len(), "{expansion}");
    for text in expected {
        assert!(expansion.contains(text), "expected {text}: {expansion}");
    }
}

#[test]
fn changes_that_break_clients_of_the_locked_version_are_errors() {
    const LEAVE: &str = "async fn leave(&self) -> Result<(), E>;";
    let greet = |arguments: &str, expected: &[&str]| {
        let greet = format!("#[rpc(idempotent)] async fn greet(&self, {arguments}) -> Result<(), E>;");
        check_lock(&format!("{greet} {LEAVE}"), expected);
    };
    greet("name: String, note: Option<u8>", &[]);
    greet("note: Option<u8>, name: Name, added: Option<Vec<u8>>", &[]);
    greet("name: String", &[]);
    greet("name: &str, note: Option<&u8>", &[]);
    greet("name: &[u8], note: &Option<u8>", &["clients send values of type `String`"]);
    greet("name: String, note: Option<u8>, count: u8", &["do not send `count`", "write `count: Option<u8>`"][..1]);
    greet("name: String, remark: Option<u8>", &["clients still send `note`, and its value would be lost"]);
    greet("name: u64, note: Option<u8>", &["clients send values of type `String`"]);
    check_lock("#[rpc(idempotent)] async fn greet(&self, name: String) -> Result<(), E>;", &["call `leave`"]);
    let renamed = "async fn greet(&self, name: String) -> Result<(), E>; async fn go(&self) -> Result<(), E>;";
    check_lock(renamed, &["because the method was `idempotent`", "`#[rpc(rename = \\\"leave\\\")]`"]);
    let stream = "async fn greet(&self) -> Result<impl Stream<Item = Result<(), E>>, E>;";
    check_lock(&format!("{stream} {LEAVE}"), &["changed to or from a stream"]);
}

#[test]
fn one_of_the_cfg_variants_of_a_method_must_match_the_locked_version() {
    let check = |first: &str, second: &str, expected: &[&str]| {
        let leave = |cfg: &str, argument: &str| format!("#[cfg({cfg})] async fn leave(&self, {argument}) -> R;");
        let greet = "#[rpc(idempotent)] async fn greet(&self, name: String, note: Option<u8>) -> R;";
        check_lock(&format!("{greet} {} {}", leave("a", first), leave("not(a)", second)), expected);
    };
    check("", "added: u8", &[]);
    check("added: u8", "", &[]);
    check("added: u8", "other: u8", &["do not send `added`"]);
}

#[test]
fn resumable_method_matches_its_locked_version_which_is_idempotent() {
    let lock = r#"[{"name": "T", "methods": [{"name": "f", "streams_responses": true, "idempotent": true,
        "arguments": [{"name": "from", "type": {"primitive": "u64"}}]}]}]"#;
    let is_accepted = |option: &str| {
        let method = "async fn f(&self, from: u64) -> Result<impl Stream<Item = Result<A, E>>, E>";
        let item = format!("trait T {{ {option} {method}; }}");
        let attribute = "lock = \"schema.lock\"".parse().expect("tokens");
        rpcnet_codegen::expand_service(attribute, item.parse().expect("tokens"), |_| Some(lock.to_owned())).is_ok()
    };
    assert!(is_accepted("#[rpc(resume = from)]"));
    assert!(!is_accepted(""));
}

/// Checks that changing a method to `new` causes the errors `expected`. In the locked version, the argument, the
/// response, the error and the streamed requests all have the type `old`, in the JSON format of the lock file.
fn check_types(old: &str, new: &str, expected: &[&str]) {
    let requests = if new.contains("Streaming") { old } else { "null" };
    let is_stream = new.contains("impl Stream");
    let lock = format!(
        r#"[{{"name": "T", "types": {{"Id": {{"struct": {{"newtype": {{"primitive": "u32"}}}}}}, "Order": {{"enum": {{}}}}}},
            "methods": [{{"name": "f", "arguments": [{{"name": "value", "type": {old}}}], "requests": {requests},
                "streams_responses": {is_stream}, "response": {old}, "error": {old}}}]}}]"#
    );
    let item = format!("trait T {{ async fn f({new}; }}").parse().expect("tokens");
    let attribute = "lock = \"schema.lock\"".parse().expect("tokens");
    let expansion = rpcnet_codegen::expand_service(attribute, item, |_| Some(lock.clone()));
    let actual: Vec<_> = expansion.err().into_iter().flatten().map(|error| error.to_string()).collect();
    assert_eq!(actual.len(), expected.len(), "{old}, {new}: {actual:?}");
    for (actual, expected) in actual.iter().zip(expected) {
        assert!(actual.contains(expected), "expected {expected}: {actual}");
    }
}

#[test]
fn type_changes_that_certainly_break_clients_are_errors() {
    const SENT: &str = "existing clients send values of type `u64`";
    const EXPECTED: &str = "existing clients expect values of type `u64`";
    let number = r#"{"primitive": "u64"}"#;
    let argument = |ty: &str| format!("&self, value: {ty}) -> Result<A, E>");
    for ty in ["u64", "usize", "u128", "Option<u64>", "Id", "my::Option<u8>"] {
        check_types(number, &argument(ty), &[]);
    }
    for ty in ["u32", "f64", "String", "Option<u32>", "std::vec::Vec<u64>", "(u64, u64)"] {
        check_types(number, &argument(ty), &[SENT]);
    }
    check_types(number, "&self, value: V, all: Streaming<u32>) -> Result<A, E>", &[SENT]);
    check_types(number, "&self, value: V) -> Result<u32, u64>", &[]);
    check_types(number, "&self, value: V) -> Result<u128, String>", &[EXPECTED, EXPECTED]);
    check_types(number, "&self, value: V) -> Result<Option<u64>, E>", &["do not expect `None`"]);
    let stream = "&self, value: V) -> Result<impl Stream<Item = Result<String, E>>, E>";
    check_types(number, stream, &[EXPECTED]);

    let text = r#"{"optional": {"primitive": "string"}}"#;
    check_types(text, &argument("Option<String>"), &[]);
    check_types(text, &argument("Note"), &[]);
    check_types(text, &argument("String"), &["may send `None`: write `Option<String>`"]);
    check_types(text, "&self, value: V) -> Result<String, ()>", &[]);

    check_types(r#"{"named": "Id"}"#, &argument("u32"), &[]);
    check_types(r#"{"named": "Id"}"#, &argument("u16"), &["values of type `u32`"]);
    for ty in [r#"{"named": "Order"}"#, r#"{"text": "IpAddr"}"#, "\"binary\""] {
        check_types(ty, "&self, value: String) -> Result<Order, Vec<u8>>", &[]);
        check_types(ty, "&self, value: V) -> Result<Option<Order>, E>", &["do not expect `None`"]);
    }
}

#[test]
fn fn_of_a_block_needs_lazy_unless_its_body_is_one_async_block() {
    let block =
        |option, body| format!("impl S {{ {option} pub fn f(&self) -> impl Future<Output = u8> {{ {body} }} }}");
    for body in [
        "async { 1 }",
        "async move { self.start(); 1 }",
        "Box::pin(async move { 1 },)",
        "::std::boxed::Box::pin(async { 1 })",
        "async { 1 }.boxed()",
        "return { async { 1 } };",
    ] {
        check(&block("", body), &[]);
    }
    for body in [
        "self.start(); async { 1 }",
        "self.start(); Box::pin(async { 1 })",
        "self.start(); async { 1 }.boxed()",
        "ready(self.start())",
        "spawn(async { 1 })",
        "Box::pin(self.start())",
        "async { 1 }.then(self.start())",
    ] {
        check(&block("", body), &["`f` starts when it is called"]);
        check(&block("#[rpc(on_client = 0)]", body), &["`f` starts when it is called"]);
        check(&block("#[rpc(lazy)]", body), &[]);
    }
    check("trait T { #[rpc(lazy)] async fn f(&self); }", &["`lazy` is only for an `impl` block"]);
}

#[test]
fn constant_has_only_the_option_on_client() {
    let service = |constant| format!("#[async_trait] trait T {{ {constant} async fn f(&self); }}");
    check(&service("#[rpc(skip)] const A: u8 = 1;"), &["unknown option"]);
    check(&service("#[rpc(on_client)] const A: u8;"), &["no default for the client"]);
}
