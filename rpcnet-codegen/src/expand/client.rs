//! Generates the typed client.

use proc_macro2::{Literal, TokenStream};
use quote::{ToTokens, quote, quote_spanned};
use syn::spanned::Spanned;

use super::Context;
use super::modules::ItemModule;
use super::returned::ReturnType;
use crate::model::{Argument, Method, Output, Requests, Shape};
use crate::names::{SHADOWED, generated, generated_at, located};
use crate::returned::Returned;
use crate::stream::result_types;

/// The default limit of clippy's lint `too_many_arguments`.
const MANY_ARGUMENTS: usize = 7;

/// The two kinds of clients.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Style {
    Async,
    Blocking,
}

pub(super) fn expand(context: &Context<'_>) -> TokenStream {
    let Context { service, names, runtime, private, deprecated, names_methods, .. } = context;
    let place = ItemModule::of(context, &names.client);
    let channel = &names.channel;
    let documentation = format!(
        " A client of {}. Create one with [`connect`](Self::connect), or with [`new`](Self::new) for an existing channel.",
        place.link(),
    );
    let attributes = quote! {
        #[doc = #documentation]
        #(#deprecated)*
        #[derive(#private::Clone, #private::Debug)]
        #[allow(dead_code)]
    };
    let parameters = quote!(<#channel = #runtime::Client>);
    let item = place.item(&attributes, &parameters, &quote!(caller: #private::Caller<#channel>,));
    let client = place.path();
    let connect = connect(context, &client);
    let constructors = constructors(context);
    let methods = service.methods.iter().enumerate().map(|(place, method)| call(context, place, method, Style::Async));
    quote! {
        #item

        #connect

        // If a type is less visible than the trait, rustc already warns at the trait. Without `private_interfaces`, it
        // would warn here, too.
        #[allow(dead_code, private_interfaces)]
        #names_methods
        impl<#channel: #private::Channel> #client<#channel> {
            #constructors
            #(#methods)*
        }
    }
}

fn connect(context: &Context<'_>, client: &TokenStream) -> TokenStream {
    let Context { service, private, names_trait, .. } = context;
    let visibility = &service.original.vis;
    quote! {
        #[allow(dead_code)]
        #names_trait
        impl #client {
            /// Connects to a server.
            ///
            /// # Errors
            ///
            /// Returns an error if the connection cannot be established.
            ///
            /// # Panics
            ///
            /// Panics if it is called outside of a tokio runtime.
            ///
            /// # Cancel safety
            ///
            /// Dropping the future cancels the attempt to connect.
            #visibility fn connect(
                target: impl #private::Into<#private::Target>,
                config: #private::ClientConfig,
            ) -> impl #private::Future<Output = #private::Result<Self, #private::RpcError>> + #private::Send {
                let target: #private::Target = #private::Into::into(target);
                async move {
                    #private::Result::map(#private::Client::connect(target, config).await, Self::new)
                }
            }
        }
    }
}

fn constructors(context: &Context<'_>) -> TokenStream {
    let Context { service, names, private, .. } = context;
    let visibility = &service.original.vis;
    let channel = &names.channel;
    quote! {
        /// Creates a client that sends its calls over `channel`.
        #[must_use]
        #visibility fn new(channel: #channel) -> Self {
            Self { caller: #private::Caller::new(channel) }
        }

        /// Returns a client whose calls have this timeout, which is capped at 30 days.
        #[must_use]
        #visibility fn with_timeout(&self, timeout: #private::Duration) -> Self {
            Self { caller: #private::Caller::with_timeout(&self.caller, timeout) }
        }

        /// Returns a client that sends `metadata` with each call. Replaces metadata that was set before.
        #[must_use]
        #visibility fn with_metadata(&self, metadata: #private::Metadata) -> Self {
            Self { caller: #private::Caller::with_metadata(&self.caller, metadata) }
        }

        /// Returns a client that stores the metadata of each response in `metadata`.
        #[must_use]
        #visibility fn with_response_metadata(&self, metadata: &#private::CapturedMetadata) -> Self {
            Self { caller: #private::Caller::with_response_metadata(&self.caller, metadata) }
        }
    }
}

/// Generates the client's method for `method`, which has the index `place`.
pub(super) fn call(context: &Context<'_>, place: usize, method: &Method, style: Style) -> TokenStream {
    let Context { service, names, private, .. } = context;
    let visibility = &service.original.vis;
    let attributes = &method.attributes;
    let cfgs = &attributes.cfgs;
    let deprecated = &attributes.deprecated;
    let allows = &attributes.allows;
    let documentation = documentation(context, method);
    let ident = generated(method.ident());
    let parameters = method.arguments.iter().map(|argument| {
        let name = &argument.name;
        let ty = &argument.original.ty;
        quote!(#name: #ty)
    });

    // If a method has too many arguments, clippy already reports it in the trait. Without this attribute, it would
    // report the client's method, too.
    let many =
        (method.original.sig.inputs.len() > MANY_ARGUMENTS).then(|| quote!(#[allow(clippy::too_many_arguments)]));
    let mut generics = None;
    let mut requests = None;
    if let Some(Requests { argument: Argument { name, .. }, item }) = &method.requests {
        let parameter = &names.requests;
        let bound = if style == Style::Async { quote!(Requests) } else { quote!(BlockingRequests) };
        generics = Some(quote!(<#parameter: #private::#bound<#item>>));
        requests = Some(quote!(#name: #parameter,));
    }
    let returned = match style {
        Style::Async => future(context, place, method),
        Style::Blocking => output(context, place, method, style),
    };
    let body = body(context, place, method, style);
    let receiver = if SHADOWED.iter().any(|name| ident == name) { quote!(self) } else { quote!(&self) };
    quote! {
        #documentation
        #(#cfgs)*
        #(#deprecated)*
        #(#allows)*
        #many
        #visibility fn #ident #generics(
            #receiver,
            #(#parameters,)*
            #requests
        ) -> #returned {
            #body
        }
    }
}

/// Generates the body of a client's method, which makes the call and converts its result.
fn body(context: &Context<'_>, place: usize, method: &Method, style: Style) -> TokenStream {
    let private = &context.private;
    let return_type = ReturnType::of(context, place, method);
    let call = invocation(context, &Literal::usize_unsuffixed(place), method, style);
    let (result, conversion) = match (style, &method.output) {
        (Style::Async, Output::Value(_)) => (quote!(self.caller.#call), quote!(value)),
        (Style::Async, Output::Stream(_)) => (quote!(self.caller.#call), quote!(stream)),
        (Style::Blocking, Output::Value(_)) => (quote!(self.inner.wait(self.inner.caller.#call)), quote!(value)),
        (Style::Blocking, Output::Stream(_)) => {
            (quote!(self.inner.wait_for_stream(self.inner.caller.#call)), quote!(iterator))
        }
    };
    if !return_type.may_be_infallible() {
        return result;
    }
    let declared = return_type.declared();
    match style {
        Style::Async => quote! {
            let call = #result;
            #private::received::#conversion::<#declared, _>(call)
        },
        Style::Blocking => quote!(<#declared as #private::received::Received>::#conversion(#result)),
    }
}

/// Generates the call of a method of rpcnet's `Caller`.
fn invocation(context: &Context<'_>, place: &Literal, method: &Method, style: Style) -> TokenStream {
    let types = &context.names.types;
    let parameter = &context.names.requests;
    let call = entry(method.shape());
    let arguments = method.arguments.iter().map(|argument| &argument.name);
    let arguments = quote!((#(#arguments,)*));
    match (method.requests.as_ref().map(|requests| &requests.argument.name), advance(context, method)) {
        (Some(name), _) if style == Style::Async => quote!(#call::<#types, #place, #parameter>(#arguments, #name)),
        (Some(name), _) => quote!(#call::<#types, #place, _>(#arguments, self.inner.requests(#name))),
        (None, Some(advance)) => quote!(resumable::<#types, #place>(#arguments, #advance)),
        (None, None) => quote!(#call::<#types, #place>(#arguments)),
    }
}

/// Generates the function that updates the arguments of a resumable stream for an item. If the argument's type does not
/// fit, rustc reports it there.
pub(super) fn advance(context: &Context<'_>, method: &Method) -> Option<TokenStream> {
    let (index, argument) = method.resumed_argument()?;
    let span = generated_at(argument.original.ty.span());
    let private = located(&context.private, span);
    let ty = &argument.original.ty;
    let index = syn::Index { span, ..index.into() };
    Some(match &method.options.cursor {
        None => quote_spanned!(span=> |arguments, _| <#ty as #private::ResumePosition>::advance(&mut arguments.#index)),
        Some(field) => quote_spanned! {span=>
            |arguments, item| #private::ResumeCursor::set(&item.#field, &mut arguments.#index)
        },
    })
}

/// Returns the type of a client method's future. It borrows nothing, so that it can be spawned.
fn future(context: &Context<'_>, place: usize, method: &Method) -> TokenStream {
    let Context { names, private, .. } = context;
    let channel = &names.channel;
    let requests = method.requests.as_ref().map(|_| &names.requests).into_iter();
    let output = output(context, place, method, Style::Async);
    quote! {
        impl #private::Future<Output = #output> + #private::Send + use<#channel #(, #requests)*>
    }
}

/// Returns the type of a call's result. Aliases are avoided where possible, since the type appears in the
/// documentation.
fn output(context: &Context<'_>, place: usize, method: &Method, style: Style) -> TokenStream {
    let private = &context.private;
    let return_type = ReturnType::of(context, place, method);
    let responded = method.output.responded();
    let declared = return_type.declared();
    let [value, error] = return_type.parts();
    // The result of a call with one response, with a stream, and with the responses of a blocking client.
    let [single, stream, iterator] = match (return_type.returned, return_type.may_be_infallible()) {
        (Returned::Unknown, true) => {
            [quote!(Value), quote!(Stream), quote!(Iterator)].map(|name| quote!(#private::received::#name<#declared>))
        }
        (Returned::Unknown, false) => results_of_alias(private, &quote!(<#declared as #private::Declared>::Result)),
        (Returned::Result, _) if result_types(responded).is_none() => results_of_alias(private, responded),
        (Returned::Plain, true) => {
            let stream = quote!(#private::PlainResponseStream<#value>);
            let iterator = quote!(#private::PlainBlockingResponses<#value>);
            [value, stream, iterator].map(|value| quote!(#private::Result<#value, #private::RpcError>))
        }
        (Returned::Result | Returned::Plain, _) => {
            let stream = quote!(#private::ResponseStream<#value, #error>);
            let iterator = quote!(#private::BlockingResponses<#value, #error>);
            [value, stream, iterator].map(|value| quote!(#private::Result<#value, #private::CallError<#error>>))
        }
    };
    match (&method.output, style) {
        (Output::Value(_), _) => single,
        (Output::Stream(_), Style::Async) => stream,
        (Output::Stream(_), Style::Blocking) => iterator,
    }
}

/// Returns the three kinds of results of a method that returns `alias`, an alias of `Result`.
fn results_of_alias(private: &TokenStream, alias: &dyn ToTokens) -> [TokenStream; 3] {
    [quote!(CallResult), quote!(StreamingCallResult), quote!(BlockingCallResult)]
        .map(|name| quote!(#private::#name<#alias>))
}

/// Returns the function of rpcnet's `Caller` for methods of this shape.
pub(super) fn entry(shape: Shape) -> TokenStream {
    match shape {
        Shape::Unary => quote!(unary),
        Shape::ServerStreaming => quote!(server_streaming),
        Shape::ClientStreaming => quote!(client_streaming),
        Shape::Bidirectional => quote!(bidirectional),
    }
}

/// Returns the user's documentation. Adds a generated line if there is none, or if all of it is in a `cfg_attr`, which
/// may not apply.
fn documentation(context: &Context<'_>, method: &Method) -> TokenStream {
    let docs = &method.attributes.docs;
    let is_documented = docs.iter().any(|attribute| attribute.path().is_ident("doc"));
    let line = (!is_documented).then(|| {
        let line = format!(" Calls `{}.{}`.", context.service.wire_name(), method.wire_name());
        quote!(#[doc = #line])
    });
    quote!(#line #(#docs)*)
}
