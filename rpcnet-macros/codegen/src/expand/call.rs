//! Generates a method of a client.

use proc_macro2::{Ident, TokenStream};
use quote::{ToTokens, format_ident, quote, quote_spanned};
use syn::spanned::Spanned;

use super::returned::ReturnType;
use super::sent::Place;
use super::{Context, Reader, allows_for_users, lending};
use crate::borrowed;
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
        let ty = borrowed::with_lifetime(&argument.original.ty, "'a");
        quote!(#name: #ty)
    });
    // clippy reports this lint in the trait, and would report it here too, despite the spans.
    let many =
        (method.original.sig.inputs.len() > MANY_ARGUMENTS).then(|| quote!(#[allow(clippy::too_many_arguments)]));
    let mut generics = Vec::from_iter(method.borrows().then(|| quote!('a)));
    let mut last = None;
    if let Some(requests) = &method.requests {
        let parameter = &names.requests;
        let bound = if style == Style::Async { quote!(Requests) } else { quote!(BlockingRequests) };
        let name = variable(context, &requests.argument);
        let item = &requests.item;
        generics.push(quote!(#parameter: #private::#bound<#item>));
        last = Some(quote!(#name: #parameter,));
    }
    let generics = (!generics.is_empty()).then(|| quote!(<#(#generics),*>));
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
    // Otherwise a caller in another codegen unit copies the large future twice.
    let inline = (matches!(context.reader, Reader::Compiler) && style == Style::Async).then(|| quote!(#[inline]));
    quote! {
        #documentation
        #(#cfgs)*
        #(#deprecated)*
        #(#allows)*
        #many
        #inline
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
    let call = invocation(context, method, |requests| match style {
        Style::Async => quote!(#requests),
        Style::Blocking => quote!(self.inner.requests(#requests)),
    });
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

/// Generates the call of a method of rpcnet's `Caller`. `pass` converts the variable with a stream of requests.
pub(super) fn invocation(context: &Context<'_>, method: &Method, pass: impl Fn(Ident) -> TokenStream) -> TokenStream {
    let ty = context.type_of(method);
    let arguments = method.arguments.iter().map(|argument| variable(context, argument));
    let requests = method.requests.as_ref().map(|requests| pass(variable(context, &requests.argument)));
    let advance = advance(context, method);
    let kind = if advance.is_some() { quote!(resumable) } else { entry(method.shape()) };
    let call = format_ident!("{}{}", kind.to_string(), if method.borrows() { "_with" } else { "" });
    let inferred = vec![quote!(_); usize::from(requests.is_some()) + usize::from(method.borrows())];
    let last = requests.or(advance).into_iter();
    quote!(#call::<#ty, _ #(, #inferred)*>((#(#arguments,)*) #(, #last)*))
}

/// Generates the function that updates the arguments of a resumable stream for an item. If the argument's type does not
/// fit, rustc reports it there.
pub(super) fn advance(context: &Context<'_>, method: &Method) -> Option<TokenStream> {
    let (index, argument) = method.resumed_argument()?;
    let span = generated_at(argument.original.ty.span());
    let private = located(&context.private, span);
    let ty = lending::owned(&private, &argument.original.ty);
    let index = syn::Index { span, ..index.into() };
    Some(match &method.options.cursor {
        None => quote_spanned!(span=> |arguments, _| <#ty as #private::ResumePosition>::advance(&mut arguments.#index)),
        Some(field) => quote_spanned! {span=>
            |arguments, item| #private::ResumeCursor::set(&item.#field, &mut arguments.#index)
        },
    })
}

/// Returns the type of a client method's future. It does not borrow the client, so that it can be spawned.
fn future(context: &Context<'_>, method: &Method) -> TokenStream {
    let Context { names, private, .. } = context;
    let channel = &names.channel;
    let requests = method.requests.as_ref().map(|_| &names.requests).into_iter();
    let output = output(context, method, Style::Async);
    let lifetime = method.borrows().then(|| quote!('a,));
    let captures = (!takes_self(method) || method.borrows()).then(|| quote!(+ use<#lifetime #channel #(, #requests)*>));
    quote!(impl #private::Future<Output = #output> + #private::Send #captures)
}

/// Returns the type of a call's result. It appears in the documentation, so it consists of public names.
fn output(context: &Context<'_>, method: &Method, style: Style) -> TokenStream {
    let private = &context.private;
    let return_type = ReturnType::at(Place::Documented, context, method);
    let responded = return_type.output.responded();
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
