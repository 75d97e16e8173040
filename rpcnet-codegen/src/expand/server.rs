//! Generates the server, which decodes calls and passes them to the handler.

use proc_macro2::{Span, TokenStream};
use quote::{ToTokens, quote, quote_spanned};
use syn::spanned::Spanned;

use super::returned::ReturnType;
use super::{Context, allows_for_users, call};
use crate::model::{Method, Output, Shape};
use crate::names::{Names, at_attribute, generated, generated_at, located, unused};

pub(super) fn expand(context: &Context<'_>) -> TokenStream {
    let Context { names, private, allows, .. } = context;
    let Names { service, methods: table, types, implementor, .. } = names;
    let link = names.link_from_module();
    let documentation =
        format!(" The service {link}. Add it to a server, or call [`serve`](Self::serve) to run it alone.");
    let definition = context.definition(&names.server, &documentation);
    let entries = context.compiled_methods().iter().map(|method| entry(context, method));
    let functions = context.compiled_methods().iter().map(|method| serve(context, method));
    let service = at_attribute(service);
    let module = Names::module_of(&names.server);
    quote! {
        #private::server! {
            #definition
            type Methods = #table;
            enum #types<#implementor: #service> {
                #(#entries,)*
            }
        }

        #(#allows)*
        impl<'a, #implementor: #service> #module::__Call<'a, #implementor> {
            #(#functions)*
        }
    }
}

/// Generates the entry of a method in the input of `server!`, which says how its calls are forwarded.
fn entry(context: &Context<'_>, method: &Method) -> TokenStream {
    let cfgs = &method.attributes.cfgs;
    let ident = generated(method.ident());
    match call::advance(context, method) {
        Some(advance) => {
            let allows = allows_for_users(&method.attributes);
            quote!(#(#cfgs)* #(#allows)* #ident = resumable(#advance))
        }
        None => {
            let kind = call::entry(method.shape());
            quote!(#(#cfgs)* #ident = #kind)
        }
    }
}

/// Generates the function that passes a call of `method` to the handler.
fn serve(context: &Context<'_>, method: &Method) -> TokenStream {
    let Context { names, private, .. } = context;
    let Names { service, implementor, .. } = names;
    let cfgs = &method.attributes.cfgs;
    let allows = allows_for_users(&method.attributes);
    let ident = generated(method.ident());
    let arguments: Vec<_> = method.arguments.iter().map(|argument| call::variable(context, argument)).collect();
    let requests: Vec<_> = method.requests.iter().map(|requests| call::variable(context, &requests.argument)).collect();
    let handler = unused("handler", &method.original.sig.inputs.to_token_stream());
    let handled = quote!(<#implementor as #service>::#ident(#handler, #(#arguments,)* #(#requests)*));
    let handled = ReturnType::of(context, method).convert_handler(handled);
    let ty = context.type_of(method);
    let function = match method.shape() {
        Shape::Unary => quote!(unary::<#ty, _, _, _>),
        Shape::ServerStreaming => quote!(server_streaming::<#ty, _, _, _, _>),
        Shape::ClientStreaming => quote!(client_streaming::<#ty, _, _, _>),
        Shape::Bidirectional => quote!(bidirectional::<#ty, _, _, _, _>),
    };
    // If the error types of the method and its stream differ, rustc reports it at the return type. It does so
    // for the call and for the future, and merges two errors with one span.
    let span = match &method.output {
        Output::Value(_) => Span::call_site(),
        Output::Stream(responses) => generated_at(responses.original.span()),
    };
    let function = located(&function, span);
    let future = located(&quote!(impl #private::Serving + 'a), span);
    let reply = quote_spanned!(span=> call.#function(handle));
    quote! {
        #(#cfgs)*
        #(#allows)*
        fn #ident(Self(#handler, call): Self) -> #future {
            let handle = move |(#(#arguments,)*) #(, #requests)*| #handled;
            #reply
        }
    }
}
