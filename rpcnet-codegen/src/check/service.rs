//! Rules for the trait as a whole.

use std::collections::HashMap;

use proc_macro2::TokenStream;
use quote::ToTokens;
use syn::{Attribute, ItemTrait, TraitItem};

use crate::errors::Errors;
use crate::model::{Method, Service};
use crate::options::is_rpc;
use crate::stream;

pub(super) fn run(service: &Service, errors: &mut Errors) {
    unsafe_trait(&service.original, errors);
    generic_trait(&service.original, errors);
    rpc_on_trait(&service.original, errors);
    async_trait(&service.original, errors);
    for item in &service.original.items {
        associated_item(item, errors);
        visible_method(item, errors);
    }
    if service.syntax_error.is_none() {
        empty_trait(&service.original, errors);
    }
    duplicate_method(&service.methods, errors);
    duplicate_wire_name(&service.methods, errors);
}

fn unsafe_trait(original: &ItemTrait, errors: &mut Errors) {
    if let Some(qualifier) = original.unsafety {
        errors.at(qualifier, "a service cannot be an unsafe trait: remove `unsafe`");
    }
    if let Some(qualifier) = original.auto_token {
        errors.at(qualifier, "a service cannot be an auto trait: remove `auto`");
    }
}

/// Rejects generic traits, because the name on the wire does not tell which types a generic service would use.
fn generic_trait(original: &ItemTrait, errors: &mut Errors) {
    if !original.generics.params.is_empty() {
        let message = "generic services are not supported: write one trait for each type, or use an enum of the types; \
             the handler can still be generic";
        errors.at(&original.generics.params, message);
    }
}

fn rpc_on_trait(original: &ItemTrait, errors: &mut Errors) {
    for attribute in original.attrs.iter().filter(|attribute| is_rpc(attribute.path())) {
        let message = "`#[rpc(..)]` is only for methods: move it to a method, or use the options of the service, \
             such as `#[rpcnet::service(name = \"wire.Name\")]`";
        errors.at(attribute, message);
    }
}

const WITHOUT_ASYNC_TRAIT: &str =
    "a service supports `async fn` without `#[async_trait]`: remove it here and from the `impl`";

fn async_trait(original: &ItemTrait, errors: &mut Errors) {
    let is_async_trait =
        |attribute: &&Attribute| attribute.path().segments.last().is_some_and(|last| last.ident == "async_trait");
    for attribute in original.attrs.iter().filter(is_async_trait) {
        errors.at(attribute, WITHOUT_ASYNC_TRAIT);
    }
}

/// Returns whether an `#[async_trait]` above `#[rpcnet::service]` has rewritten the methods, and reports it. The caller
/// then skips all other rules, because their errors would refer to code that the user has not written.
pub(super) fn rewritten_by_async_trait(service: &Service, errors: &mut Errors) -> bool {
    let lifetimes = service.methods.iter().flat_map(|method| method.original.sig.generics.lifetimes());
    // `#[async_trait]` adds a lifetime with this name, whose span is that of the attribute.
    let generated = lifetimes.map(|parameter| &parameter.lifetime).find(|lifetime| lifetime.ident == "async_trait");
    if let Some(lifetime) = generated {
        errors.at(lifetime, WITHOUT_ASYNC_TRAIT);
    }
    generated.is_some()
}

fn associated_item(item: &TraitItem, errors: &mut Errors) {
    let (kind, token) = match item {
        TraitItem::Const(item) => ("constants", item.const_token.to_token_stream()),
        TraitItem::Type(item) => ("types", item.type_token.to_token_stream()),
        TraitItem::Macro(item) => ("macro calls", item.mac.path.to_token_stream()),
        _ => return,
    };
    if is_stream(item) {
        let message = "a service cannot have associated types: remove it, and write the stream in the method, such as \
             `-> Result<impl Stream<Item = Result<T, E>>, E>`";
        return errors.at(token, message);
    }
    let message = format!("a service can only have methods: move {kind} out of the trait, or to a supertrait");
    errors.at(token, message);
}

/// Returns whether `item` is an associated type for a stream, as in the services of tonic.
fn is_stream(item: &TraitItem) -> bool {
    matches!(item, TraitItem::Type(item) if stream::is_stream(&item.bounds))
}

fn visible_method(item: &TraitItem, errors: &mut Errors) {
    let TraitItem::Verbatim(tokens) = item else { return };
    let is_attribute = |token: &TokenStream| token.to_string() == "#";
    // syn returns a method with a qualifier such as `pub` as unparsed tokens. The qualifier follows the attributes.
    let mut rest = tokens.clone().into_iter().peekable();
    while rest.peek().is_some_and(|token| is_attribute(&token.to_token_stream())) {
        rest.nth(1);
    }
    let qualifier: TokenStream = rest.next().into_iter().collect();
    let message = format!("methods have the visibility of their trait: remove `{qualifier}`");
    errors.at(qualifier, message);
}

fn empty_trait(original: &ItemTrait, errors: &mut Errors) {
    if original.items.is_empty() {
        let message = "a service needs at least one method, such as `async fn greet(&self, name: String) \
             -> Result<String, GreetError>;`";
        errors.at(&original.ident, message);
    }
}

/// Rejects methods with the same name, unless `cfg` selects one of them.
fn duplicate_method(methods: &[Method], errors: &mut Errors) {
    let mut by_name = HashMap::<_, Vec<&Method>>::new();
    for method in methods {
        let name = method.ident();
        let namesakes = by_name.entry(name.to_string()).or_default();
        if namesakes.iter().any(|earlier| coexist(earlier, method)) {
            errors.at(name, format!("duplicate method `{name}`: rename one of them"));
        }
        namesakes.push(method);
    }
}

fn duplicate_wire_name(methods: &[Method], errors: &mut Errors) {
    let mut by_name = HashMap::<_, Vec<&Method>>::new();
    for method in methods {
        let name = method.wire_name();
        let namesakes = by_name.entry(name.clone()).or_default();
        let is_same = |earlier: &&Method| earlier.ident() != method.ident() && coexist(earlier, method);
        let earlier = namesakes.iter().copied().find(is_same);
        namesakes.push(method);
        let Some(earlier) = earlier else { continue };
        let tokens = match &method.options.rename {
            Some(rename) => rename.to_token_stream(),
            None => method.ident().to_token_stream(),
        };
        let earlier = earlier.ident();
        let message = format!(
            "`{earlier}` has the same name on the wire, `{name}`: rename one of them, \
             for example by `#[rpc(rename = \"{name}2\")]`"
        );
        errors.at(tokens, message);
    }
}

/// Returns whether both methods may be compiled at the same time. If both have a `cfg`, this function assumes that the
/// conditions exclude each other.
fn coexist(one: &Method, other: &Method) -> bool {
    one.attributes.cfgs.is_empty() || other.attributes.cfgs.is_empty()
}
