//! Generates the server, which decodes calls and passes them to the handler.

use proc_macro2::{Literal, Span, TokenStream};
use quote::{quote, quote_spanned};
use syn::spanned::Spanned;

use super::modules::ItemModule;
use super::returned::ReturnType;
use super::{Context, client};
use crate::model::{Method, Output, Shape};
use crate::names::{Names, generated, generated_at, located};

pub(super) fn expand(context: &Context<'_>) -> TokenStream {
    let Context { names, private, deprecated, .. } = context;
    let place = ItemModule::of(context, &names.server);
    let implementor = &names.implementor;
    let documentation =
        format!(" The service {}. Add it to a server, or call [`serve`](Self::serve) to run it alone.", place.link());
    let attributes = quote! {
        #[doc = #documentation]
        #(#deprecated)*
        #[derive(#private::Debug)]
        #[allow(dead_code)]
    };
    let item = place.item(&attributes, &quote!(<#implementor>), &quote!(handler: #private::Arc<#implementor>,));
    let server = place.path();
    let constructors = constructors(context, &server);
    let dispatch = dispatch(context, &server);
    let forward = forward(context, &server);
    quote! {
        #item

        #constructors

        #dispatch

        #forward
    }
}

fn constructors(context: &Context<'_>, server: &TokenStream) -> TokenStream {
    let Context { service, names, private, names_trait, .. } = context;
    let visibility = &service.original.vis;
    let name = &names.service;
    let implementor = &names.implementor;
    quote! {
        #[allow(dead_code)]
        #names_trait
        impl<#implementor: #name> #server<#implementor> {
            /// Creates a service whose calls are handled by `handler`.
            #[must_use]
            #visibility fn new(handler: #implementor) -> Self {
                Self::from_arc(#private::Arc::new(handler))
            }

            /// Creates a service whose calls are handled by a shared `handler`.
            #[must_use]
            #visibility fn from_arc(handler: #private::Arc<#implementor>) -> Self {
                Self { handler }
            }

            /// Runs a server with only this service.
            ///
            /// Logs the server's address at the level `info`. Returns only after another process has taken over the
            /// port (see `ServerConfigBuilder::with_handover_socket`) and the calls in flight have ended. Streaming
            /// calls are cancelled after the server's maximum timeout.
            ///
            /// # Errors
            ///
            /// Returns an error if the server cannot be started.
            #visibility fn serve(
                self,
                config: #private::ServerConfig,
            ) -> impl #private::Future<Output = #private::Result<(), #private::RpcError>> + #private::Send {
                #private::serve(self, config)
            }
        }

        #names_trait
        impl<#implementor> #private::Clone for #server<#implementor> {
            fn clone(&self) -> Self {
                Self { handler: #private::Arc::clone(&self.handler) }
            }
        }
    }
}

/// Generates the constructor of a service without a handler, and the table of its methods.
fn forward(context: &Context<'_>, server: &TokenStream) -> TokenStream {
    let Context { service, names, private, names_trait, names_methods, .. } = context;
    let visibility = &service.original.vis;
    let table = &names.methods;
    let types = &names.types;
    let methods = service.methods.iter().enumerate().map(|(place, method)| {
        let cfgs = &method.attributes.cfgs;
        let allows = &method.attributes.allows;
        let place = Literal::usize_unsuffixed(place);
        let kind = match client::advance(context, method) {
            Some(advance) => quote!(resumable(#advance)),
            None => client::entry(method.shape()),
        };
        quote!(#(#cfgs)* #(#allows)* #place #kind)
    });
    quote! {
        #[allow(dead_code)]
        #names_trait
        impl #server<()> {
            /// Creates a service that passes all calls on to `channel`, with their streams, deadlines and errors.
            #[must_use]
            #visibility fn forward(channel: impl #private::Channel) -> impl #private::Service {
                #private::forward_to::<#types>(channel)
            }

            /// Creates a service that passes each call on to the channel that `route(&channel, &call)` returns.
            #[must_use]
            #visibility fn forward_with<C: #private::Channel, D: #private::Channel>(
                channel: C,
                route: impl #private::Route<C, D>,
            ) -> impl #private::Service {
                #private::forward_with::<#types, C, D>(channel, route)
            }
        }

        #private::forward!(#names_methods #types, #table: #(#methods),*);
    }
}

fn dispatch(context: &Context<'_>, server: &TokenStream) -> TokenStream {
    let Context { service, names, private, names_methods, .. } = context;
    let name = &names.service;
    let implementor = &names.implementor;
    let table = &names.methods;
    let types = &names.types;
    let arms = service.methods.iter().enumerate().map(|(place, method)| arm(context, place, method));
    quote! {
        #names_methods
        impl<#implementor: #name> #private::Service for #server<#implementor> {
            const DESCRIPTOR: &'static #private::ServiceDescriptor = &#table::SERVICE;

            #private::describe!(#types);

            async fn call(self, call: #private::EncodedCall) -> #private::Reply {
                #(#arms)*
                call.unknown_method()
            }
        }
    }
}

fn arm(context: &Context<'_>, place: usize, method: &Method) -> TokenStream {
    let Names { service, methods, types, implementor, .. } = &context.names;
    let cfgs = &method.attributes.cfgs;
    let allows = &method.attributes.allows;
    let return_type = ReturnType::of(context, place, method);
    let place = Literal::usize_unsuffixed(place);
    let ident = generated(method.ident());
    let arguments: Vec<_> = method.arguments.iter().map(|argument| &argument.name).collect();
    let requests: Vec<_> = method.requests.iter().map(|requests| &requests.argument.name).collect();
    let call = match method.shape() {
        Shape::Unary => quote!(unary::<#types, #place, _, _>),
        Shape::ServerStreaming => quote!(server_streaming::<#types, #place, _, _, _>),
        Shape::ClientStreaming => quote!(client_streaming::<#types, #place, _, _>),
        Shape::Bidirectional => quote!(bidirectional::<#types, #place, _, _, _>),
    };
    // If the error types of the method and its stream differ, rustc reports it at the return type.
    let span = match &method.output {
        Output::Value(_) => Span::call_site(),
        Output::Stream(responses) => generated_at(responses.original.span()),
    };
    let call = located(&call, span);
    let answer = quote_spanned!(span=> return call.#call(handle).await;);
    let handler = quote!(<#implementor as #service>::#ident(&self.handler, #(#arguments,)* #(#requests)*));
    let handler = return_type.convert_handler(handler);
    quote! {
        #(#cfgs)*
        #(#allows)*
        if call.is(&#methods::#ident) {
            let handle = |(#(#arguments,)*) #(, #requests)*| #handler;
            #answer
        }
    }
}
