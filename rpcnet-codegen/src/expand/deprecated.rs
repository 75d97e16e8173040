//! Generates the methods that clients had in the release 5fea051, as hidden aliases.
//!
//! Only the macro generates them. The output of `rpcnet-gen` must stay the same, because users check it with `--check`.

use proc_macro2::TokenStream;
use quote::{format_ident, quote};
use syn::ext::IdentExt;

use super::Context;
use super::modules::ItemModule;
use crate::model::Service;

/// Generates the aliases of the client of `service`, except those whose name is taken by a method of the service.
pub(crate) fn aliases(service: &Service) -> TokenStream {
    let context = Context::of(service);
    let Context { names, private, names_trait, .. } = &context;
    let client = ItemModule::of(&context, &names.client).path();
    let channel = &names.channel;
    let visibility = &service.original.vis;
    let aliases = [
        ("with_deadline", "with_timeout", quote!(timeout), quote!(#private::Duration)),
        ("with_answer_metadata", "with_response_metadata", quote!(metadata), quote!(&#private::CapturedMetadata)),
    ];
    let is_free = |name: &str| service.methods.iter().all(|method| method.ident().unraw() != name);
    let methods = aliases.into_iter().filter(|(old, ..)| is_free(old)).map(|(old, new, parameter, ty)| {
        let note = format!("use `{new}`");
        let old = format_ident!("{old}");
        let new = format_ident!("{new}");
        quote! {
            #[deprecated(note = #note)]
            #[doc(hidden)]
            #[must_use]
            #visibility fn #old(&self, #parameter: #ty) -> Self {
                Self::#new(self, #parameter)
            }
        }
    });
    quote! {
        #[allow(dead_code)]
        #names_trait
        impl<#channel: #private::Channel> #client<#channel> {
            #(#methods)*
        }
    }
}
