//! Generates the methods that clients had in the release 5fea051, as hidden aliases.
//!
//! Only the macro generates them, because the files that `rpcnet-gen` wrote in that release contain their own.

use proc_macro2::TokenStream;
use quote::{format_ident, quote};
use syn::ext::IdentExt;

use super::{Context, Reader};
use crate::model::Service;
use crate::names::Names;

/// Generates the aliases of the client of `service`, except those whose name is taken by a method of the service.
pub(crate) fn aliases(service: &Service) -> TokenStream {
    let context = Context::of(service, Reader::Compiler);
    let Context { names, private, visibility, allows, .. } = &context;
    let client = Names::path_of(&names.client);
    let channel = &names.channel;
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
        #(#allows)*
        impl<#channel: #private::Channel> #client<#channel> {
            #(#methods)*
        }
    }
}
