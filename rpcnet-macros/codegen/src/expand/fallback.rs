//! Defines the names that the items of an invalid service would have, so that rustc reports no further errors.
//!
//! Without the items, rustc would report an error at each use of `GreetingClient`. With empty items, it would report an
//! error at each use of their methods. Therefore, the names are imported from a module that contains only the service's
//! errors. The names do not exist there, but rustc does not report errors that follow from an import from a module with
//! errors.

use proc_macro2::{Ident, TokenStream};
use quote::{format_ident, quote, quote_spanned};
use syn::ext::IdentExt;

use super::handler::without_options;
use crate::model::Service;
use crate::names::Names;

/// Returns code that reports `error` and defines the names of all items of the service.
pub(crate) fn skeleton(service: &Service, error: &syn::Error) -> TokenStream {
    let Names { service: name, handler, methods, client, blocking, server, .. } = Names::of(service);
    // Without the trait, rustc would report each `Self::Error` in its implementations as ambiguous.
    let keeps_trait = service.async_trait.is_used() && service.open_error.is_some();
    let definition = keeps_trait.then(|| without_options(service));
    let name = (!keeps_trait).then_some(name);
    let names: Vec<_> = name.into_iter().chain([handler, methods, client, server]).chain(blocking).collect();
    let refused = refused(service, error, &names, &None);
    let block = service.written_block();
    quote!(#block #definition #refused)
}

/// Returns code that reports `error` and defines `names`, with the attribute `cfg` on both.
pub(super) fn refused(
    service: &Service,
    error: &syn::Error,
    names: &[Ident],
    cfg: &Option<TokenStream>,
) -> TokenStream {
    let visibility = &service.original.vis;
    let refused = format_ident!("__{}_refused", service.original.ident.unraw());
    let errors = error.to_compile_error();
    quote! {
        #cfg
        #[allow(non_snake_case)]
        mod #refused { #errors }
        #cfg
        #visibility use #refused::{#(#names,)*};
    }
}

/// Returns code that reports a syntax error only if rustc has not done so before it called the macro.
///
/// rustc may know syntax that this crate does not. The code triggers a denied lint, and lints run only if there is no
/// other error.
pub(crate) fn unless_reported(error: &syn::Error) -> TokenStream {
    let reason = format!("`#[rpcnet::service]` cannot parse this: {error}");
    quote_spanned! {error.span()=>
        #[deny(unused_must_use)]
        const _: () = {
            #[must_use = #reason]
            const fn unknown_syntax() -> bool {
                true
            }
            unknown_syntax();
        };
    }
}
