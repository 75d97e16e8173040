//! Generates the typed client, and the one that needs no runtime.

use proc_macro2::{Ident, TokenStream};
use quote::quote;
use syn::ext::IdentExt;

use super::call::{self, Style};
use super::{Context, Reader, implementation};
use crate::names::{CONNECT, Names};

pub(super) fn expand(context: &Context<'_>) -> TokenStream {
    let mut clients = client(context, &context.names.client, Style::Async);
    clients.extend(context.names.blocking.iter().map(|name| client(context, name, Style::Blocking)));
    clients.extend(implementation::expand(context));
    clients
}

fn client(context: &Context<'_>, name: &Ident, style: Style) -> TokenStream {
    let Context { service, names, private, allows, .. } = context;
    let (define, connect) = match style {
        Style::Async => (defining_macro(context), quote!(connect)),
        Style::Blocking => (quote!(blocking_client), quote!(blocking_connect)),
    };
    let definition = context.definition(name, &documentation(context, style));
    let path = Names::path_of(name);
    let can_connect = service.methods.iter().all(|method| method.ident().unraw() != CONNECT);
    // A web page cannot block.
    let target = (style == Style::Blocking).then(|| quote!(#[cfg(not(target_family = "wasm"))]));
    let connect = can_connect.then(|| quote!(#target #private::#connect! { #(#allows)* impl #path {} }));
    let channel = &names.channel;
    let methods = service.methods.iter().map(|method| call::expand(context, method, style));
    quote! {
        #target
        #private::#define! { #definition }

        #connect

        #target
        #(#allows)*
        impl<#channel: #private::Channel> #path<#channel> {
            #(#methods)*
        }
    }
}

/// Returns a name of rpcnet's `client!`. rustc prints it if the client does not implement a trait. The trait cannot have
/// a message of its own, because `#[diagnostic]` does not exist under `#![no_implicit_prelude]`.
fn defining_macro(context: &Context<'_>) -> TokenStream {
    let service = context.service;
    match context.reader {
        Reader::Compiler if !service.is_implemented() => quote!(client_without_the_option_implement),
        Reader::Compiler if !service.supertraits().is_empty() => quote!(client_that_needs_Remote_for_supertraits),
        Reader::Compiler | Reader::Editor | Reader::Reviewer(_) => quote!(client),
    }
}

fn documentation(context: &Context<'_>, style: Style) -> String {
    let link = context.names.link_from_module();
    match style {
        Style::Async => format!(" A client of {link}."),
        Style::Blocking => {
            format!(" A client of {link} for programs without an async runtime. Its methods panic in async code.")
        }
    }
}
