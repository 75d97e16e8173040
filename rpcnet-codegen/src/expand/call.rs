//! Generates a method of a client.

use proc_macro2::{Ident, TokenStream};
use quote::{ToTokens, quote, quote_spanned};
use syn::spanned::Spanned;

use super::returned::ReturnType;
use super::{Context, Reader, allows_for_users};
use crate::model::{Argument, Method, Output, Shape};
use crate::names::{SHADOWED, generated_at, located};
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

pub(super) fn expand(context: &Context<'_>, method: &Method, style: Style) -> TokenStream {
    let Context { names, private, visibility, .. } = context;
    let attributes = &method.attributes;
    let cfgs = &attributes.cfgs;
    let deprecated = &attributes.deprecated;
    let allows = allows_for_users(attributes);
    let documentation = documentation(context, method);
    let ident = context.namesake(method);
    let parameters = method.arguments.iter().map(|argument| {
        let name = variable(context, argument);
        let ty = &argument.original.ty;
        quote!(#name: #ty)
    });
    // clippy reports this lint in the trait, and would report it here too, despite the spans.
    let many =
        (method.original.sig.inputs.len() > MANY_ARGUMENTS).then(|| quote!(#[allow(clippy::too_many_arguments)]));
    let mut generics = None;
    let mut last = None;
    if let Some(requests) = &method.requests {
        let parameter = &names.requests;
        let bound = if style == Style::Async { quote!(Requests) } else { quote!(BlockingRequests) };
        let name = variable(context, &requests.argument);
        let item = &requests.item;
        generics = Some(quote!(<#parameter: #private::#bound<#item>>));
        last = Some(quote!(#name: #parameter,));
    }
    let returned = match style {
        Style::Async => future(context, method),
        Style::Blocking => output(context, method, style),
    };
    let body = match (&context.reader, style) {
        (Reader::Editor, Style::Async) => quote!(#private::pending()),
        (Reader::Editor, Style::Blocking) => quote!(loop {}),
        (Reader::Compiler | Reader::Reviewer(_), _) => body(context, method, style),
    };
    let receiver = if takes_self(method) { quote!(self) } else { quote!(&self) };
    quote! {
        #documentation
        #(#cfgs)*
        #(#deprecated)*
        #(#allows)*
        #many
        #visibility fn #ident #generics(
            #receiver,
            #(#parameters,)*
            #last
        ) -> #returned {
            #body
        }
    }
}

fn takes_self(method: &Method) -> bool {
    SHADOWED.iter().any(|name| method.ident() == name)
}

/// Returns the name of the variable that holds an argument.
pub(super) fn variable(context: &Context<'_>, argument: &Argument) -> Ident {
    let mut name = argument.name.clone();
    name.set_span(context.span_for(name.span()));
    name
}

/// Generates the body of a client's method, which makes the call and converts its result.
fn body(context: &Context<'_>, method: &Method, style: Style) -> TokenStream {
    let private = &context.private;
    let return_type = ReturnType::of(context, method);
    let call = invocation(context, method, style);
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
fn invocation(context: &Context<'_>, method: &Method, style: Style) -> TokenStream {
    let ty = context.type_of(method);
    let call = entry(method.shape());
    let arguments = method.arguments.iter().map(|argument| variable(context, argument));
    let arguments = quote!((#(#arguments,)*));
    let requests = method.requests.as_ref().map(|requests| variable(context, &requests.argument));
    match (requests, advance(context, method)) {
        (Some(name), _) if style == Style::Async => quote!(#call::<#ty, _, _>(#arguments, #name)),
        (Some(name), _) => quote!(#call::<#ty, _, _>(#arguments, self.inner.requests(#name))),
        (None, Some(advance)) => quote!(resumable::<#ty, _>(#arguments, #advance)),
        (None, None) => quote!(#call::<#ty, _>(#arguments)),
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
fn future(context: &Context<'_>, method: &Method) -> TokenStream {
    let Context { names, private, .. } = context;
    let channel = &names.channel;
    let requests = method.requests.as_ref().map(|_| &names.requests).into_iter();
    let output = output(context, method, Style::Async);
    let captures = (!takes_self(method)).then(|| quote!(+ use<#channel #(, #requests)*>));
    quote!(impl #private::Future<Output = #output> + #private::Send #captures)
}

/// Returns the type of a call's result. It appears in the documentation, so it consists of public names.
fn output(context: &Context<'_>, method: &Method, style: Style) -> TokenStream {
    let private = &context.private;
    let return_type = ReturnType::of(context, method);
    let responded = method.output.responded();
    // The result of a call with one response, with a stream, and with the responses of a blocking client.
    let [single, stream, iterator] = match (return_type.returned, return_type.may_be_infallible()) {
        (Returned::Unknown, true) => {
            [quote!(__Value), quote!(__Stream), quote!(__Iterator)].map(|name| return_type.documented(&name))
        }
        (Returned::Unknown, false) => results_of_alias(private, &return_type.documented(&quote!(__ItemOf))),
        (Returned::Result, _) if result_types(responded).is_none() => results_of_alias(private, responded),
        (Returned::Plain, true) => {
            let stream = quote!(#private::PlainResponseStream<#responded>);
            let iterator = quote!(#private::PlainBlockingResponses<#responded>);
            [quote!(#responded), stream, iterator].map(|value| quote!(#private::Result<#value, #private::RpcError>))
        }
        (Returned::Result | Returned::Plain, _) => {
            let [value, error] = return_type.parts();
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
