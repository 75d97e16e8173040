//! Resolves the options of methods that stand in a `cfg_attr`.
//!
//! A macro cannot evaluate a condition. So it returns the service twice, with and without these options, and rustc
//! expands the copy whose `cfg` holds.

use proc_macro2::TokenStream;
use quote::{ToTokens, quote};
use syn::{Attribute, Meta, parse_quote};

use crate::attributes::conditional_metas;
use crate::errors::Errors;
use crate::members::replace_attributes;
use crate::options::{ServiceOptions, is_rpc};

/// Returns both copies of the service for its first condition, if it has one.
pub(crate) fn split(attribute: &TokenStream, item: &TokenStream) -> Option<TokenStream> {
    let (condition, _) = with_options(&first(item)?)?;
    let resolved = |holds: bool| {
        replace_attributes(item.clone(), "cfg_attr", |attribute| {
            let (own, metas) = with_options(&attribute)?;
            let kept = metas.iter().filter(|_| holds);
            (own.to_string() == condition.to_string()).then(|| quote!(#(#[#kept])*))
        })
    };
    let (with, without) = (resolved(true), resolved(false));
    let runtime = ServiceOptions::read(attribute.clone(), &mut Errors::default()).runtime_path();
    Some(quote! {
        #[cfg(#condition)]
        #[#runtime::service(#attribute)]
        #with

        #[cfg(not(#condition))]
        #[#runtime::service(#attribute)]
        #without
    })
}

/// Fails if the service has such a condition. Generated files have no second expansion.
pub(crate) fn refuse(item: &TokenStream) -> syn::Result<()> {
    let message = "generated files cannot have options in `cfg_attr`: write two methods with `#[cfg(..)]`";
    first(item).map_or(Ok(()), |attribute| Err(syn::Error::new_spanned(attribute.meta.to_token_stream(), message)))
}

/// Returns the first `cfg_attr` with options.
fn first(item: &TokenStream) -> Option<Attribute> {
    let mut first = None;
    replace_attributes(item.clone(), "cfg_attr", |attribute| {
        first = first.take().or_else(|| with_options(&attribute).map(|_| attribute));
        None
    });
    first
}

/// Returns the condition and the attributes of a `cfg_attr` that has options at any depth.
fn with_options(attribute: &Attribute) -> Option<(TokenStream, Vec<Meta>)> {
    let has_options = |meta: &Meta| is_rpc(meta.path()) || with_options(&parse_quote!(#[#meta])).is_some();
    conditional_metas(attribute).filter(|(_, metas)| metas.iter().any(has_options))
}
