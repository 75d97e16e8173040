//! Generates the warnings about code that compiles, but probably does not do what its author expects.

use proc_macro2::{Ident, TokenStream};
use quote::quote;

use super::{Context, Reader};
use crate::borrowed::{self, Level};
use crate::model::{Argument, Method};
use crate::names::generated;

pub(super) fn expand(context: &Context<'_>) -> TokenStream {
    let service = context.service;
    if context.reader == Reader::Editor {
        return TokenStream::new();
    }
    let arguments = service.methods.iter().flat_map(|method| hidden_references(context, method));
    arguments.chain(renamed_async_trait(context)).collect()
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
