//! Generates the warnings about code that compiles, but probably does not do what its author expects.

use proc_macro2::{Ident, TokenStream};
use quote::{ToTokens, format_ident, quote};
use syn::ext::IdentExt;
use syn::{GenericParam, Type};

use super::{Context, Reader};
use crate::borrowed::Level;
use crate::model::{Argument, Method};
use crate::names::{generated, mentions};
use crate::returned::Returned;
use crate::{borrowed, stream};

pub(super) fn expand(context: &Context<'_>) -> TokenStream {
    let service = context.service;
    if context.reader == Reader::Editor {
        return TokenStream::new();
    }
    let has_clients = service.implement().is_some_and(|implement| implement.client || implement.remote);
    let runs_on_client =
        |method: &&Method| has_clients && method.original.default.is_some() && method.options.on_client.is_none();
    let methods = service.local.iter().filter(runs_on_client).filter_map(|method| default_body(context, method));
    let arguments = service.methods.iter().flat_map(|method| hidden_references(context, method));
    methods.chain(arguments).chain(renamed_async_trait(context)).collect()
}

/// Warns if a client runs the default body of a method that looks remote. Other synchronous methods are helpers.
fn default_body(context: &Context<'_>, method: &Method) -> Option<TokenStream> {
    let (condition, remedy) = match (method.is_async(), method.options.skip) {
        (true, _) => (quote!(true), "give it another body with `#[rpc(on_client = ..)]`"),
        (false, true) => return None,
        (false, false) => (returns_future_or_stream(context, method)?, "make it an `async fn` to call the server"),
    };
    let message = format!(
        "a client runs the default body of `{}` itself, and never the server's implementation: {remedy}, or confirm \
         this with `#[rpc(on_client)]`",
        method.ident().unraw()
    );
    Some(warning(context, &context.attributes_of(method), method.ident(), &condition, &message))
}

/// Returns a constant expression for this fact, unless the tokens show that it is false.
fn returns_future_or_stream(context: &Context<'_>, method: &Method) -> Option<TokenStream> {
    let output = method.output.whole();
    let tokens = output.to_token_stream();
    let has = |names: &[&str]| names.iter().any(|name| mentions(&tokens, &format_ident!("{name}")));
    if has(&["Stream", "BoxStream", "LocalBoxStream", "LocalBoxFuture"]) {
        return Some(quote!(true));
    }
    let mut parameters = context.service.original.generics.params.iter().chain(&method.original.sig.generics.params);
    // rustc can tell only for a type that can be written outside of the method.
    let is_nameable = matches!(stream::ungrouped(output), Type::Path(_))
        && !has(&["Self", "dyn", "fn", "for", "impl"])
        && parameters.all(|parameter| matches!(parameter, GenericParam::Lifetime(_)));
    let (private, value) = (&context.private, borrowed::with_lifetime(output, "'static"));
    (is_nameable && Returned::of(output) != Returned::Plain).then(|| quote!(#private::is_asynchronous!(#value)))
}

/// Explains rustc's error for an argument whose alias or struct has references, which no message of a trait can do. A
/// type that has a lifetime and needs no drop has no `Cow`.
fn hidden_references(context: &Context<'_>, method: &Method) -> Option<TokenStream> {
    let has_lifetime = |argument: &&Argument| {
        let ty = &argument.original.ty;
        matches!(Level::of(ty), Level::Other) && borrowed::borrows(ty)
    };
    let argument = method.arguments.iter().find(has_lifetime)?;
    let (private, ty) = (&context.private, borrowed::with_lifetime(&argument.original.ty, "'static"));
    let message = "the server cannot decode a reference within an alias or a struct: write the reference in the \
         signature, or use `Cow`";
    let condition = quote!(!#private::needs_drop::<#ty>());
    Some(warning(context, &context.attributes_of(method), &argument.name, &condition, message))
}

/// Warns about an attribute that may be `#[async_trait]` under another name.
fn renamed_async_trait(context: &Context<'_>) -> Option<TokenStream> {
    let service = context.service;
    let attributes = service.original.attrs.iter().filter(|_| !service.async_trait.is_used());
    let mut names = attributes.filter_map(|attribute| attribute.meta.require_path_only().ok()?.get_ident());
    let name = names.find(|name| name.to_string().contains("async"))?;
    let message = format!(
        "rpcnet recognizes `#[async_trait]` by its name: if `{name}` is that attribute, write \
         `#[async_trait::async_trait]`; otherwise, write its whole path"
    );
    Some(warning(context, &TokenStream::new(), name, &quote!(true), &message))
}

fn warning(
    context: &Context<'_>,
    attributes: &TokenStream,
    at: &Ident,
    condition: &TokenStream,
    message: &str,
) -> TokenStream {
    let (private, name) = (&context.private, generated(at));
    // This level is an error under `forbid`, so it is set only where the warning is certain.
    let level = (condition.to_string() == "true").then(|| quote!(#[warn(deprecated)]));
    quote! {
        #private::warning! {
            #attributes
            #level
            const #name: bool = #condition;
            const #at: &str = #message;
        }
    }
}
