//! Rules for the qualifiers, receiver, name and attributes of a method.

use quote::{ToTokens, format_ident};
use syn::ext::IdentExt;
use syn::punctuated::Punctuated;
use syn::{
    Attribute, FnArg, GenericParam, Meta, Receiver, ReceiverKind, Signature, Token, TypeParamBound, WherePredicate,
};

use super::to_source;
use crate::errors::Errors;
use crate::model::Method;
use crate::names::{Names, RESERVED_BY_CLIENT, TABLE, mentions};
use crate::options::METHOD_OPTIONS;
use crate::stream;

pub(super) fn run(names: &Names, method: &Method, errors: &mut Errors) {
    let signature = &method.original.sig;
    option_outside_rpc(method, errors);
    foreign_attribute(method, errors);
    qualified_method(signature, errors);
    not_async(method, errors);
    reserved_name(names, method, errors);
    generic_method(method, errors);
    missing_receiver(method, errors);
    receiver_by_value(signature, errors);
}

fn option_outside_rpc(method: &Method, errors: &mut Errors) {
    for attribute in &method.attributes.kept {
        // `#[allow(..)]` without `#[rpc(..)]` is a lint attribute, not the option `allow` of `#[rpc(..)]`.
        let mut options = METHOD_OPTIONS.iter().filter(|option| **option != "allow");
        let Some(option) = options.find(|option| attribute.path().is_ident(option)) else {
            continue;
        };
        let value = match *option {
            "timeout" => " = \"250ms\"",
            "rename" => " = \"wireName\"",
            "resume" => " = from",
            "cursor" => " = id",
            "error" => " = MyError",
            _ => "",
        };
        errors.at(attribute, format!("`{option}` is an option of `rpc`: write `#[rpc({option}{value})]`"));
    }
}

/// Rejects some attributes of other crates. Without this check, rustc or the other crate's macro would report errors
/// that refer to generated code.
fn foreign_attribute(method: &Method, errors: &mut Errors) {
    for attribute in &method.attributes.kept {
        let Some(name) = attribute.path().segments.last().map(|last| last.ident.to_string()) else { continue };
        let message = match &*name {
            "instrument" if method.original.default.is_some() => continue,
            "instrument" => "`#[instrument]` needs a method with a body: move it to the `impl`".to_owned(),
            "method" => match wire_name(attribute) {
                Some(wire_name) => {
                    format!("`method` is not an attribute of rpcnet: write `#[rpc(rename = {wire_name})]`")
                }
                None => continue,
            },
            "subscription" => "`subscription` is not an attribute of rpcnet: remove it, and return \
                 `Result<impl Stream<Item = Result<T, E>>, E>`"
                .to_owned(),
            _ => continue,
        };
        errors.at(attribute, message);
    }
}

/// Returns the name in jsonrpsee's `#[method(name = "..")]`.
fn wire_name(attribute: &Attribute) -> Option<String> {
    let metas = attribute.parse_args_with(Punctuated::<Meta, Token![,]>::parse_terminated).ok()?;
    metas.iter().find_map(|meta| match meta {
        Meta::NameValue(pair) if pair.path.is_ident("name") => Some(to_source(&pair.value)),
        _ => None,
    })
}

fn qualified_method(signature: &Signature, errors: &mut Errors) {
    let qualifiers = [
        signature.constness.map(ToTokens::into_token_stream),
        Some(signature.safety.to_token_stream()).filter(|safety| !safety.is_empty()),
        signature.abi.as_ref().map(ToTokens::to_token_stream),
    ];
    for qualifier in qualifiers.into_iter().flatten() {
        let message = format!("methods of a service cannot be `{qualifier}`: remove it");
        errors.at(qualifier, message);
    }
    if let Some(variadic) = &signature.variadic {
        errors.at(variadic, "variadic arguments are not supported: use a `Vec`, such as `items: Vec<Item>`");
    }
}

fn not_async(method: &Method, errors: &mut Errors) {
    let signature = &method.original.sig;
    if !method.is_async() {
        let message =
            format!("methods of a service must be async: write `async fn {}`, {}", signature.ident, method.alternative);
        errors.at(signature.fn_token, message);
    }
}

fn reserved_name(names: &Names, method: &Method, errors: &mut Errors) {
    let name = &method.ident().unraw();
    let owner = if RESERVED_BY_CLIENT.iter().any(|reserved| name == reserved) {
        &names.client
    } else if name == TABLE {
        &names.methods
    } else {
        return;
    };
    let message = format!(
        "the name `{name}` is reserved for the generated `{owner}`: rename the method; \
         `#[rpc(rename = \"{name}\")]` keeps its name on the wire"
    );
    errors.at(name, message);
}

fn generic_method(method: &Method, errors: &mut Errors) {
    let generics = &method.original.sig.generics;
    let message = format!(
        "generic methods are not supported: write one method for each type, without type parameters and `where`, {}",
        method.alternative
    );
    if generics.params.iter().any(|parameter| !matches!(parameter, GenericParam::Lifetime(_))) {
        errors.at(&generics.params, message);
    } else if let Some(clause) =
        generics.where_clause.as_ref().filter(|clause| !clause.predicates.iter().all(always_holds))
    {
        errors.at(clause, message);
    }
}

/// Returns whether a predicate holds for each call of a handler, which is `Send + Sync + 'static`.
fn always_holds(predicate: &WherePredicate) -> bool {
    let is_implied = |bound: &TypeParamBound| match bound {
        TypeParamBound::Trait(bound) => {
            bound.path.segments.last().is_some_and(|last| last.ident == "Send" || last.ident == "Sync")
        }
        other => matches!(other, TypeParamBound::Lifetime(_)),
    };
    match predicate {
        WherePredicate::Type(of) => {
            stream::last_segment(&of.bounded_ty).is_some_and(|last| last.ident == "Self")
                && of.bounds.iter().all(is_implied)
        }
        other => matches!(other, WherePredicate::Lifetime(_)),
    }
}

fn missing_receiver(method: &Method, errors: &mut Errors) {
    let signature = &method.original.sig;
    if signature.receiver().is_none() {
        let comma = if signature.inputs.is_empty() { "" } else { ", .." };
        let name = &signature.ident;
        let is_constructor = mentions(&signature.output.to_token_stream(), &format_ident!("Self"));
        let or_skip = if is_constructor { format!(", {}", method.alternative) } else { String::new() };
        let message = format!("methods of a service need `&self`: write `fn {name}(&self{comma})`{or_skip}");
        errors.at(name, message);
    }
}

/// Rejects `self`, `&mut self` and `self: Type`, because concurrent calls share one handler.
fn receiver_by_value(signature: &Signature, errors: &mut Errors) {
    let Some(FnArg::Receiver(receiver)) = signature.inputs.first() else { return };
    if !is_shared_reference(receiver) {
        let message =
            "concurrent calls share the handler: write `&self`, and use a `Mutex` or an atomic for mutable state";
        errors.at(receiver, message);
    } else if let ReceiverKind::Reference(_, Some(lifetime), _) = &receiver.kind
        && lifetime.ident == "static"
    {
        errors.at(lifetime, "a call borrows the handler only until it ends: write `&self`");
    }
}

fn is_shared_reference(receiver: &Receiver) -> bool {
    matches!(receiver.kind, ReceiverKind::Reference(_, _, None))
}
