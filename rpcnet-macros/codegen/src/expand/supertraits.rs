//! Generates the items with which a service finds and serves the services among its supertraits.

use proc_macro2::TokenStream;
use quote::quote;
use syn::Path;

use super::{Context, Reader};
use crate::names::{Names, at_attribute};

/// Generates the function by which subtraits recognize the service. It has the trait's name, so imports include it.
pub(super) fn marker(context: &Context<'_>) -> Option<TokenStream> {
    let Context { service, names, private, visibility, .. } = context;
    let name = at_attribute(&names.service);
    let table = &names.methods;
    (service.is_implemented() && context.reader != Reader::Editor).then(|| {
        quote! {
            #[doc(hidden)]
            #[must_use]
            #visibility const fn #name() -> #private::ServiceTrait<#table> {
                #private::ServiceTrait::NEW
            }
        }
    })
}

/// Generates the part of the input of `server!` that lists the supertraits.
pub(super) fn list(context: &Context<'_>) -> Option<TokenStream> {
    let service = context.service;
    let paths = service.supertraits();
    let allow = &service.options.allow;
    // In any other service, this would expose methods that the user has not asked to serve.
    let served = paths.iter().filter(|_| service.is_implemented());
    // Each service in generated files has a module of its own.
    let neighbours = paths.iter().filter(|_| context.reader == Reader::Compiler);
    let modules = neighbours.filter_map(Path::get_ident).map(Names::module_of);
    let entries = quote!(#(use #served;)* #(mod #modules;)*);
    (!entries.is_empty() && context.reader != Reader::Editor).then(|| {
        quote! {
            mod supertraits {
                const ALLOW: &[&str] = &[#(#allow),*];
                #entries
            }
        }
    })
}
