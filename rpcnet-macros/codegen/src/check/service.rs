//! Rules for the trait as a whole.

use std::collections::HashMap;

use proc_macro2::TokenStream;
use quote::ToTokens;
use syn::{ItemTrait, TraitItem};

use crate::errors::Errors;
use crate::model::{Method, Service};
use crate::names::mentions;
use crate::options::{OnClient, ServiceOptions, is_rpc};
use crate::sent_error::OpenError;
use crate::stream;

pub(super) fn run(service: &Service, errors: &mut Errors) {
    unsafe_trait(&service.original, errors);
    if is_generic(service) {
        generic_trait(&service.original, errors);
    } else {
        open_error(service, errors);
    }
    rpc_on_trait(&service.original, errors);
    for item in &service.original.items {
        associated_item(service, item, errors);
        visible_method(item, errors);
    }
    if service.syntax_error.is_none() {
        empty_trait(service, errors);
    }
    block_option(service, errors);
    for method in service.methods.iter().chain(&service.local) {
        client_body(service, method.options.on_client.as_ref(), method.original.default.is_some(), errors);
    }
    for constant in service.constants.iter().filter(|_| service.is_implemented()) {
        client_body(service, constant.on_client.as_ref(), constant.original.default.is_some(), errors);
    }
    for method in &service.local {
        skipped_with_option(method, errors);
    }
    duplicate_method(&service.methods, errors);
    duplicate_wire_name(&service.methods, errors);
}

fn unsafe_trait(original: &ItemTrait, errors: &mut Errors) {
    if let Some(qualifier) = original.unsafety {
        errors.at(qualifier, "a service cannot be an unsafe trait: remove `unsafe`");
    }
    if let Some(qualifier) = original.modifiers.auto_token {
        errors.at(qualifier, "a service cannot be an auto trait: remove `auto`");
    }
}

/// Rejects generic traits, because the name on the wire does not tell which types a generic service would use.
fn generic_trait(original: &ItemTrait, errors: &mut Errors) {
    let message = "generic services are not supported: write one trait for each type, or use an enum of the types; \
         the handler can still be generic";
    errors.at(&original.generics.params, message);
}

/// Returns whether the trait has a parameter that is more than the error of its methods.
fn is_generic(service: &Service) -> bool {
    let Some(OpenError::Parameter(name)) = &service.open_error else {
        return !service.original.generics.params.is_empty();
    };
    service.methods.iter().any(|method| {
        let responded = method.output.responded();
        let value = stream::written_error(responded).and(stream::first_argument(responded)).unwrap_or(responded);
        mentions(&method.original.sig.inputs.to_token_stream(), name) || mentions(&value.to_token_stream(), name)
    })
}

fn open_error(service: &Service, errors: &mut Errors) {
    if let (Some(open), None) = (&service.open_error, &service.options.error) {
        let message = format!(
            "each implementation chooses `{}`, but clients need one type: name it with \
             `#[rpcnet::service(error = MyError)]`",
            open.name()
        );
        errors.at(open.name(), message);
    }
}

fn skipped_with_option(method: &Method, errors: &mut Errors) {
    if let Some(option) = method.options.of_calls.first() {
        let cause = if method.options.skip { "skip" } else { "on_client" };
        errors.at(option, format!("this method is never called remotely: remove `{cause}`, or its other options"));
    }
}

fn client_body(service: &Service, on_client: Option<&OnClient>, has_default: bool, errors: &mut Errors) {
    let Some(OnClient { key, body }) = on_client else { return };
    if !service.is_implemented() {
        errors.at(key, "the client does not implement the trait: write `#[rpcnet::service(implement)]`");
    } else if body.is_none() && !has_default {
        errors.at(key, "this item has no default for the client: write, for example, `on_client = false`");
    }
}

/// Rejects the options that only an `impl` block has.
fn block_option(service: &Service, errors: &mut Errors) {
    let ServiceOptions { api, visibility, .. } = &service.options;
    let given = [
        ("api", api.as_ref().map(ToTokens::to_token_stream)),
        ("visibility", visibility.as_ref().map(ToTokens::to_token_stream)),
    ];
    for (key, tokens) in given.into_iter().filter(|(_, tokens)| tokens.is_some() && service.block.is_none()) {
        errors.at(tokens, format!("`{key}` is only for an `impl` block: remove it, and change the trait itself"));
    }
    let methods = service.methods.iter().chain(&service.local).filter(|_| service.block.is_none());
    for key in methods.filter_map(|method| method.options.lazy.as_ref()) {
        errors.at(key, "`lazy` is only for an `impl` block: remove it");
    }
}

fn rpc_on_trait(original: &ItemTrait, errors: &mut Errors) {
    for attribute in original.attrs.iter().filter(|attribute| is_rpc(attribute.path())) {
        let message = "`#[rpc(..)]` is only for methods: move it to a method, or use the options of the service, \
             such as `#[rpcnet::service(name = \"wire.Name\")]`";
        errors.at(attribute, message);
    }
}

/// Returns the error of a trait whose futures are never `Send`. It does not apply in a browser, which has no server.
pub(crate) fn not_send(service: &Service) -> Option<syn::Error> {
    let uses = &service.async_trait;
    let message = "a server moves calls between threads: remove `(?Send)` here and from the implementations";
    let first = uses.not_send.first().filter(|_| uses.not_send.len() == uses.attributes.len());
    first.map(|meta| syn::Error::new_spanned(meta, message))
}

/// Returns whether an `#[async_trait]` above `#[rpcnet::service]` has rewritten the methods, and reports it. The caller
/// then skips all other rules, because their errors would refer to code that the user has not written.
pub(super) fn async_trait(service: &Service, errors: &mut Errors) -> bool {
    let methods = service.methods.iter().chain(&service.local);
    let lifetimes = methods.flat_map(|method| method.original.sig.generics.lifetimes());
    // `#[async_trait]` adds a lifetime with this name, whose span is that of the attribute.
    let generated = lifetimes.map(|parameter| &parameter.lifetime).find(|lifetime| lifetime.ident == "async_trait");
    if let Some(lifetime) = generated {
        errors.at(lifetime, "`#[async_trait]` is above `#[rpcnet::service]`: write it below");
    }
    generated.is_some()
}

fn associated_item(service: &Service, item: &TraitItem, errors: &mut Errors) {
    let (kind, token) = match item {
        TraitItem::Type(item) if service.is_open_error(&item.ident) => return,
        // Local methods may use them.
        TraitItem::Const(_) | TraitItem::Type(_) if service.is_implemented() => return,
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

/// Rejects a trait without remote methods, unless it combines its supertraits.
fn empty_trait(service: &Service, errors: &mut Errors) {
    let original = &service.original;
    let combines = service.is_implemented() && !service.supertraits().is_empty();
    if original.items.len() == service.local.len() && !combines {
        let message = if service.block.is_some() {
            "a service needs at least one `pub async fn` with `&self`: add one, or include further methods with \
             `#[rpcnet::service(visibility = \"pub(crate)\")]`"
        } else {
            "a service needs at least one async method, such as `async fn greet(&self, name: String) \
             -> Result<String, GreetError>;`"
        };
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
