//! Parses the user's item into the model.
//!
//! It accepts Rust's full grammar instead of only valid services, so that `check` can report all errors with specific
//! messages.

use proc_macro2::{Ident, TokenStream};
use quote::{ToTokens, format_ident};
use syn::{
    AttrStyle, Attribute, FnArg, Item, ItemTrait, Pat, PatType, ReturnType, Signature, TraitItem, TraitItemFn,
    parse_quote, parse_quote_spanned, spanned::Spanned,
};

use crate::errors::Errors;
use crate::model::{
    Argument, AsyncTrait, Attributes, Constant, Method, Output, Requests, Responses, Service, StreamForm, future_output,
};
use crate::names::{located, mentions};
use crate::options::{MethodOptions, OnClient, ServiceOptions, is_rpc};
use crate::sent_error::{OpenError, SentError, may_be_opaque};
use crate::{block, borrowed, input, members, mock, recover, stream};

/// Parses `#[rpcnet::service(attribute)] item`. Only fails if the item is neither a trait nor the `impl` block of a
/// type. A syntax error in its body is a part of the result.
pub(crate) fn service(attribute: TokenStream, item: TokenStream, errors: &mut Errors) -> syn::Result<Service> {
    let mut options = ServiceOptions::read(attribute, errors);
    let (mut original, block, syntax_error) = if block::is_block(&item) {
        let (parsed, syntax_error) = members::parse_block(item.clone())?;
        let (original, block) = block::rewrite(item, &parsed, &mut options, errors)?;
        (original, Some(block), syntax_error)
    } else {
        let (original, syntax_error) = parse_trait(item)?;
        (original, None, syntax_error)
    };
    make_outer(&mut original.attrs);
    let async_trait = AsyncTrait::of(&original.attrs);
    let is_implemented = async_trait.is_used() || options.implement.is_some();
    let (mut local, mut methods): (Vec<_>, Vec<_>) =
        methods(&original, &options, errors).into_iter().partition(|method| is_local(method, is_implemented));
    let open_error =
        OpenError::find(&original, &methods).or(options.associated_error.clone().map(OpenError::Associated));
    for method in methods.iter_mut().chain(&mut local) {
        for Argument { original, name } in method.arguments.iter_mut().filter(|_| is_implemented) {
            if let Pat::Wild(_) = *original.pat {
                original.pat = parse_quote!(#name);
            }
        }
        if is_implemented && method.original.default.is_some() {
            method.alternative = OR_RUN_ON_CLIENT;
        }
        // Beside an open error, the errors of other methods stay as they are.
        let is_covered = open_error.as_ref().is_none_or(|open| open.is_error_of(&method.output));
        method.sent_error = match method.options.error.as_ref().or(options.error.as_ref().filter(|_| is_covered)) {
            Some(named) => SentError::Named(Box::new(named.clone())),
            // The option is missing, which is reported once.
            None if is_covered && open_error.is_some() => SentError::Named(parse_quote!(())),
            None if is_implemented || method.options.stream || method.output.results().any(may_be_opaque) => {
                SentError::Detected
            }
            None => SentError::Declared,
        };
    }
    let constants = constants(&original, errors);
    Ok(Service {
        original,
        block,
        options,
        async_trait,
        methods,
        local,
        constants,
        open_error,
        syntax_error,
        is_locked: false,
    })
}

const OR_SKIP: &str = "or leave the method out with `#[rpc(skip)]`";
const OR_RUN_ON_CLIENT: &str =
    "or write `#[rpc(on_client)]`, with which a client runs the default body and never the server's implementation";

/// Also returns the syntax error for which items were left out.
fn parse_trait(item: TokenStream) -> syn::Result<(ItemTrait, Option<syn::Error>)> {
    input::check_depth(item.clone())?;
    match syn::parse2(item.clone()) {
        Ok(Item::Trait(original)) => Ok((original, None)),
        Ok(other) => Err(not_a_trait(&other)),
        Err(error) => Ok((recover::complete(item).ok_or_else(|| error.clone())?, Some(error))),
    }
}

/// Returns whether a method is no part of the service. A synchronous one counts as a part if it is probably meant to be
/// remote, so that this is reported.
fn is_local(method: &Method, is_implemented: bool) -> bool {
    if let Some(on_client) = &method.options.on_client {
        let changes_argument = method
            .arguments
            .iter()
            .any(|argument| borrowed::leaves(&argument.original.ty).iter().any(borrowed::is_mutable));
        return method.options.skip || on_client.body.is_none() || !method.is_async() || changes_argument;
    }
    let output = method.output.whole().to_token_stream();
    let returns_future = ["Future", "BoxFuture"].iter().any(|name| mentions(&output, &format_ident!("{name}")));
    let is_helper = !method.is_async() && !returns_future && method.options.of_calls.is_empty();
    let may_lack_body = is_implemented && matches!(method.output, Output::Value(_));
    method.options.skip || (is_helper && (may_lack_body || method.original.default.is_some()))
}

/// Moves the inner attributes of an item in front of it, where the generated code repeats them.
fn make_outer(attributes: &mut [Attribute]) {
    for attribute in attributes {
        attribute.style = AttrStyle::Outer;
    }
}

fn not_a_trait(item: &Item) -> syn::Error {
    let (kind, tokens) = match item {
        Item::Struct(item) if mock::is_mock(item) => {
            let message = "`#[automock]` is above `#[rpcnet::service]`: write it below";
            return syn::Error::new_spanned(item.struct_token, message);
        }
        Item::Struct(item) => ("a struct", item.struct_token.to_token_stream()),
        Item::Enum(item) => ("an enum", item.enum_token.to_token_stream()),
        Item::Fn(item) => ("a function", item.sig.fn_token.to_token_stream()),
        Item::Mod(item) => ("a module", item.mod_token.to_token_stream()),
        other => ("this item", other.into_token_stream()),
    };
    let message =
        format!("a service cannot be {kind}: put `#[rpcnet::service]` on a trait, or on the `impl` block of a struct");
    syn::Error::new_spanned(tokens, message)
}

fn constants(original: &ItemTrait, errors: &mut Errors) -> Vec<Constant> {
    let constant = |item: &TraitItem| {
        let TraitItem::Const(item) = item else { return None };
        let on_client = OnClient::of_constant(&item.attrs, errors);
        Some(Constant { original: item.clone(), attributes: Attributes::sort(&item.attrs), on_client })
    };
    original.items.iter().filter_map(constant).collect()
}

fn methods(original: &ItemTrait, service: &ServiceOptions, errors: &mut Errors) -> Vec<Method> {
    let functions = original.items.iter().filter_map(|item| match item {
        TraitItem::Fn(function) => Some(function),
        _ => None,
    });
    functions.map(|function| method(function.clone(), service, errors)).collect()
}

fn method(mut original: TraitItemFn, service: &ServiceOptions, errors: &mut Errors) -> Method {
    make_outer(&mut original.attrs);
    let (rpc, _): (Vec<Attribute>, Vec<Attribute>) =
        original.attrs.iter().cloned().partition(|attribute| is_rpc(attribute.path()));
    let mut arguments = arguments(&original.sig);
    let requests = requests(&mut arguments);
    let options = MethodOptions::read(&rpc, errors);
    Method {
        attributes: Attributes::sort(&original.attrs),
        arguments,
        requests,
        output: output(&original.sig, &options, service),
        options,
        sent_error: SentError::Declared,
        alternative: OR_SKIP,
        original,
    }
}

fn arguments(signature: &Signature) -> Vec<Argument> {
    let typed = signature.inputs.iter().filter_map(|input| match input {
        FnArg::Typed(typed) => Some(typed),
        FnArg::Receiver(_) => None,
    });
    typed.enumerate().map(|(index, typed)| Argument { name: name(typed, index), original: typed.clone() }).collect()
}

/// Removes and returns the last argument if it is a stream of requests.
fn requests(arguments: &mut Vec<Argument>) -> Option<Requests> {
    let last = arguments.pop_if(|last| stream::requests(&last.original.ty).is_some())?;
    let item = stream::requests(&last.original.ty)?.clone();
    Some(Requests { argument: last, item })
}

fn output(signature: &Signature, options: &MethodOptions, service: &ServiceOptions) -> Output {
    let original = match &signature.output {
        ReturnType::Default => parse_quote!(()),
        ReturnType::Type(_, output) => future_output(signature).unwrap_or(output).clone(),
    };
    let value = stream::first_argument(&original);
    let (form, item, is_in_result) = match (stream::returned(&original), value.and_then(stream::returned)) {
        (Some((form, item)), _) => (form, item.clone(), false),
        (None, Some((form, item))) => (form, item.clone(), true),
        (None, None) if options.stream => {
            let value = value.filter(|_| stream::is_named_result(&original));
            let alias = borrowed::with_lifetime(value.unwrap_or(&original), "'static");
            let private = located(&service.private_path(), alias.span());
            (
                StreamForm::Pinned,
                parse_quote_spanned!(alias.span()=> <#alias as #private::Stream>::Item),
                value.is_some(),
            )
        }
        (None, None) => return Output::Value(Box::new(original)),
    };
    Output::Stream(Box::new(Responses { original, item, form, is_in_result }))
}

fn name(argument: &PatType, index: usize) -> Ident {
    match &*argument.pat {
        Pat::Ident(pattern) => pattern.ident.clone(),
        _ => format_ident!("argument{index}"),
    }
}
