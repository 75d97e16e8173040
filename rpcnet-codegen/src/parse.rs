//! Parses the user's item into the model.
//!
//! It accepts Rust's full grammar instead of only valid services, so that `check` can report all errors with specific
//! messages.

use proc_macro2::{Ident, TokenStream};
use quote::{ToTokens, format_ident};
use syn::{
    AttrStyle, Attribute, FnArg, Item, ItemTrait, Pat, PatType, ReturnType, Signature, TraitItem, TraitItemFn, Type,
    parse_quote,
};

use crate::errors::Errors;
use crate::model::{Argument, Attributes, Method, Output, Requests, Responses, Service};
use crate::options::{MethodOptions, ServiceOptions, is_rpc};
use crate::{input, mock, recover, stream};

/// Parses `#[rpcnet::service(attribute)] item`. Only fails if the item is not a trait. A syntax error in its body is
/// a part of the result.
pub(crate) fn service(attribute: TokenStream, item: TokenStream, errors: &mut Errors) -> syn::Result<Service> {
    input::check_depth(item.clone())?;
    let mut syntax_error = None;
    let mut original = match syn::parse2(item.clone()) {
        Ok(Item::Trait(original)) => original,
        Ok(other) => return Err(not_a_trait(&other)),
        Err(error) => {
            let complete = recover::complete(item).ok_or_else(|| error.clone())?;
            syntax_error = Some(error);
            complete
        }
    };
    make_outer(&mut original.attrs);
    let options = ServiceOptions::read(attribute, errors);
    let methods = methods(&original, errors);
    Ok(Service { original, options, methods, syntax_error, is_locked: false })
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
        Item::Impl(item) => ("an implementation", item.impl_token.to_token_stream()),
        Item::Mod(item) => ("a module", item.mod_token.to_token_stream()),
        other => ("this item", other.into_token_stream()),
    };
    let message =
        format!("a service must be a trait, not {kind}: put `#[rpcnet::service]` on a trait and implement the trait");
    syn::Error::new_spanned(tokens, message)
}

fn methods(original: &ItemTrait, errors: &mut Errors) -> Vec<Method> {
    let functions = original.items.iter().filter_map(|item| match item {
        TraitItem::Fn(function) => Some(function),
        _ => None,
    });
    functions.map(|function| method(function.clone(), errors)).collect()
}

fn method(mut original: TraitItemFn, errors: &mut Errors) -> Method {
    make_outer(&mut original.attrs);
    let (rpc, _): (Vec<Attribute>, Vec<Attribute>) =
        original.attrs.iter().cloned().partition(|attribute| is_rpc(attribute.path()));
    let mut arguments = arguments(&original.sig);
    let requests = requests(&mut arguments);
    Method {
        attributes: Attributes::sort(&original.attrs),
        options: MethodOptions::read(&rpc, errors),
        arguments,
        requests,
        output: output(&original.sig.output),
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

fn output(written: &ReturnType) -> Output {
    match written {
        ReturnType::Default => Output::Value(Box::new(parse_quote!(()))),
        ReturnType::Type(_, output) => match stream::responses(output) {
            Some((_, item)) => {
                Output::Stream(Box::new(Responses { item: item.clone(), original: Type::clone(output) }))
            }
            None => Output::Value(output.clone()),
        },
    }
}

fn name(argument: &PatType, index: usize) -> Ident {
    match &*argument.pat {
        Pat::Ident(pattern) => pattern.ident.clone(),
        _ => format_ident!("argument{index}"),
    }
}
