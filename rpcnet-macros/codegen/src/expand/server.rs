//! Generates the server, which decodes calls and passes them to the handler.

use proc_macro2::{Span, TokenStream};
use quote::{ToTokens, quote, quote_spanned};
use syn::spanned::Spanned;

use super::returned::ReturnType;
use super::sent::Replaceable;
use super::{Context, Reader, allows_for_users, call, fallback, lending, supertraits};
use crate::check;
use crate::model::{Method, Output, Shape};
use crate::names::{Names, at_attribute, generated, generated_at, located, unused};
use crate::sent_error::OpenError;

pub(super) fn expand(context: &Context<'_>) -> TokenStream {
    let Context { service, names, private, allows, .. } = context;
    // A trait for browsers has `?Send` only there, where it needs no server.
    let target = (!service.async_trait.not_send.is_empty()).then(|| quote!(#[cfg(not(target_family = "wasm"))]));
    if let Some(error) = check::not_send(service) {
        return fallback::refused(service, &error, std::slice::from_ref(&names.server), &target);
    }
    let Names { methods: table, types, implementor, .. } = names;
    let link = names.link_from_module();
    let documentation =
        format!(" The service {link}. Add it to a server, or call [`serve`](Self::serve) to run it alone.");
    let definition = context.definition(&names.server, &documentation);
    let entries = context.compiled_methods().iter().map(|method| entry(context, method));
    let functions = context.compiled_methods().iter().map(|method| serve(context, method));
    let bound = bound(context);
    let module = Names::module_of(&names.server);
    let server = Names::path_of(&names.server);
    let supertraits = supertraits::list(context);
    let clause = service.is_implemented().then(|| quote!(where #implementor: ?Sized + #private::Shared));
    let shared = service.is_implemented().then(|| quote!(+ #private::Shared + ?#private::Sized));
    let for_subtraits = (service.is_implemented() && context.reader != Reader::Editor).then(|| {
        quote! {
            #target
            #(#allows)*
            #[doc(hidden)]
            impl<#implementor: #bound #shared> #private::Serve<#implementor> for #table {
                fn server(handler: #private::Arc<#implementor>) -> impl #private::Service {
                    #server::from_arc(handler)
                }
            }
        }
    });
    quote! {
        #target
        #private::server! {
            #definition
            type Methods = #table;
            enum #types<#implementor: #bound> #clause {
                #(#entries,)*
            }
            #supertraits
        }

        #for_subtraits

        #target
        #(#allows)*
        impl<'a, #implementor: #bound #shared> #module::__Call<'a, #implementor> {
            #(#functions)*
        }
    }
}

/// Returns the trait as the bound of a handler.
pub(super) fn bound(context: &Context<'_>) -> TokenStream {
    let Context { service, names, private, .. } = context;
    let name = at_attribute(&names.service);
    let sent = service.sent_for_open_error();
    match &service.open_error {
        None => quote!(#name),
        Some(OpenError::Parameter(_)) => quote!(#name<#sent>),
        Some(OpenError::Associated(error)) => {
            let error = at_attribute(error);
            quote!(#name<#error: #private::Into<#sent>>)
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
    let inferred = (!context.service.original.generics.params.is_empty()).then(|| quote!(<_>));
    let handled = quote!(<#implementor as #service #inferred>::#ident(#handler, #(#arguments,)* #(#requests)*));
    let handled = with_sent_errors(context, method, with_lent_arguments(context, method, handled));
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
    let handle = quote!(move |(#(#arguments,)*) #(, #requests)*| #handled);
    let body = if method.borrows() {
        // The code that lends the arguments needs their types, which a closure knows only as an argument.
        quote_spanned!(span=> call.#function(#handle))
    } else {
        let reply = quote_spanned!(span=> call.#function(handle));
        quote!(let handle = #handle; #reply)
    };
    quote! {
        #(#cfgs)*
        #(#allows)*
        fn #ident(Self(#handler, call): Self) -> #future {
            #body
        }
    }
}

/// Wraps the call of a handler in a future that owns the arguments which it borrows.
fn with_lent_arguments(context: &Context<'_>, method: &Method, handled: TokenStream) -> TokenStream {
    let lend = |argument| lending::lend(&context.private, &call::variable(context, argument), &argument.original.ty);
    let statements: TokenStream = method.arguments.iter().map(lend).collect();
    if statements.is_empty() { handled } else { quote!(async move { #statements #handled.await }) }
}

/// Converts the output of a handler's future to the types that are sent.
fn with_sent_errors(context: &Context<'_>, method: &Method, handled: TokenStream) -> TokenStream {
    let mut future = ReturnType::of(context, method).convert_handler(handled);
    if let Some(start) = Replaceable::start(context, method) {
        future = start.convert(&future, false);
    }
    if let Some(response) = Replaceable::response(context, method) {
        future = response.convert(&future, matches!(method.output, Output::Stream(_)));
    }
    future
}
