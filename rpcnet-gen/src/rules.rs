//! Refuses code that would have a different meaning in the generated files.
//!
//! Each rule reports its error at the token that must be changed, with a suggestion.

use proc_macro2::{Delimiter, Ident, Span, TokenStream, TokenTree};
use quote::ToTokens;
use syn::{Error, FnArg, Item, ItemTrait, TraitItem, Visibility};

/// Checks an item against the rules that apply to every kind of item.
pub(crate) fn item(item: &Item, errors: &mut Vec<Error>) {
    leaving_path(item.to_token_stream(), 0, errors);
    module_file(item, errors);
    part_name(item, errors);
}

/// Checks a service against the rules for services. `private` contains the names of the definition's private types.
pub(crate) fn service(service: &ItemTrait, private: &[Ident], errors: &mut Vec<Error>) {
    private_service(service, errors);
    conditional_service(service, errors);
    for item in &service.items {
        if let TraitItem::Fn(method) = item {
            let inputs = method.sig.inputs.iter().filter_map(|input| match input {
                FnArg::Typed(typed) => Some(typed.ty.to_token_stream()),
                FnArg::Receiver(_) => None,
            });
            inputs.chain([method.sig.output.to_token_stream()]).for_each(|ty| private_type(ty, private, errors));
        }
    }
}

/// Rejects `super::` paths that leave the file, because the generated files are in a different module.
fn leaving_path(tokens: TokenStream, depth: usize, errors: &mut Vec<Error>) {
    let mut climbed = 0;
    let mut first: Option<Span> = None;
    let mut in_module = false;
    for token in tokens {
        match &token {
            TokenTree::Ident(ident) if ident == "super" => {
                climbed += 1;
                let start = *first.get_or_insert(ident.span());
                if climbed == depth + 1 {
                    let message = "this path leaves the file, and the generated code is in a different module: \
                         write `crate::`, or `pub(crate)`";
                    errors.push(Error::new(start, message));
                }
            }
            TokenTree::Punct(punct) if punct.as_char() == ':' => {}
            TokenTree::Group(group) => {
                let deeper = usize::from(in_module && group.delimiter() == Delimiter::Brace);
                leaving_path(group.stream(), depth + deeper, errors);
                climbed = 0;
                first = None;
                in_module = false;
            }
            TokenTree::Ident(ident) => {
                in_module = ident == "mod" || in_module;
                climbed = 0;
                first = None;
            }
            TokenTree::Punct(_) | TokenTree::Literal(_) => (climbed, first, in_module) = (0, None, false),
        }
    }
}

/// Rejects `mod file;`, because rustc would search for the file next to the generated code.
fn module_file(item: &Item, errors: &mut Vec<Error>) {
    if let Item::Mod(module) = item
        && module.content.is_none()
    {
        let message = "rustc would search for this file next to the generated code: declare the module elsewhere, \
             and import its items with `use crate::..`";
        errors.push(Error::new(module.ident.span(), message));
    }
}

/// Rejects modules that have the same name as a generated module.
fn part_name(item: &Item, errors: &mut Vec<Error>) {
    if let Item::Mod(module) = item
        && ["client", "server", "types"].iter().any(|part| module.ident == part)
    {
        errors.push(Error::new(module.ident.span(), "a generated module has the same name: rename this one"));
    }
}

fn private_service(service: &ItemTrait, errors: &mut Vec<Error>) {
    if let Visibility::Inherited = service.vis {
        let message = "the generated code is in a separate module, where a private trait would not be visible: \
             write `pub trait`, or `pub(crate) trait`";
        errors.push(Error::new(service.trait_token.span, message));
    }
}

fn conditional_service(service: &ItemTrait, errors: &mut Vec<Error>) {
    for attribute in &service.attrs {
        if attribute.path().is_ident("cfg") || attribute.path().is_ident("cfg_attr") {
            let message = "the condition must apply to all generated files: put it on the `mod` item of the \
                 generated module";
            errors.push(Error::new_spanned(attribute, message));
        }
    }
}

/// Refuses private types in signatures. They would be private to `types.rs`, but `client.rs` and `server.rs` use them.
fn private_type(tokens: TokenStream, private: &[Ident], errors: &mut Vec<Error>) {
    let mut is_first = true;
    for token in tokens {
        match &token {
            TokenTree::Ident(ident) if is_first && private.contains(ident) => {
                let message = format!(
                    "`{ident}` would be private to the generated `types.rs`, but client and server use it: make it \
                     `pub` or `pub(crate)`"
                );
                errors.push(Error::new(ident.span(), &message));
            }
            TokenTree::Group(group) => private_type(group.stream(), private, errors),
            _ => {}
        }
        // `self::Name` is the private type, but `other::Name` is a different one.
        is_first = match token {
            TokenTree::Punct(punct) => punct.as_char() != ':' || is_first,
            TokenTree::Ident(ident) => ident == "self",
            TokenTree::Group(_) | TokenTree::Literal(_) => true,
        };
    }
}
