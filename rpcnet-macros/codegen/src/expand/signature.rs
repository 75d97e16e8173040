//! Generates the signature of a method.
//!
//! Only this code requires that the types can be serialized, so that rustc reports an invalid type once, at the user's
//! signature.

use std::collections::HashSet;

use proc_macro2::TokenStream;
use quote::{ToTokens, quote, quote_spanned};
use syn::spanned::Spanned;

use super::returned::ReturnType;
use super::{Context, advice, lending};
use crate::model::Method;
use crate::names::{generated, generated_at, located};
use crate::stream::result_types;

pub(super) fn expand(context: &Context<'_>, method: &Method) -> TokenStream {
    let private = &context.private;
    let attributes = context.attributes_of(method);
    let ty = context.type_of(method);
    let table = &context.names.methods;
    let ident = generated(method.ident());
    let return_type = ReturnType::of(context, method);
    let output = return_type.declared();
    let arguments = method.arguments.iter().map(|argument| lending::owned(private, &argument.original.ty));
    let requests = method.requests.iter().map(|requests| &requests.argument.original.ty);
    let fits = fits(private, method, &return_type);
    quote! {
        #attributes
        impl #private::Signature for #ty {
            const DESCRIPTOR: &'static #private::Method = &#table::#ident;
            type Types = #private::Checked<((#(#arguments,)*), #(#requests,)* #output), { #fits }>;
        }
    }
}

/// Returns an expression that is `true` if all arguments and results of the method can be sent over the
/// network, and causes a compile error otherwise.
fn fits(private: &TokenStream, method: &Method, return_type: &ReturnType<'_>) -> TokenStream {
    let check = |ty: &dyn ToTokens, wire: TokenStream| {
        // If the type borrows, rustc reports the error at the whole expression, so all of its tokens need the type's
        // span.
        let ty = ty.to_token_stream();
        let span = generated_at(ty.span());
        let wire = located(&quote!(#private::#wire), span);
        quote_spanned!(span=> <#ty as #wire>::FITS)
    };
    let wire = |ty| advice::of(ty).map_or_else(|| quote!(Wire), |advice| quote!(advice::#advice));
    let responded = method.output.responded();
    let [value, error] = return_type.parts();
    let value_wire = wire(result_types(responded).map_or(responded, |(value, _)| value));
    let arguments = method.arguments.iter().map(|argument| &*argument.original.ty);
    let sent = arguments.chain(method.requests.iter().map(|requests| &requests.item));
    let mut checks: Vec<_> = sent.map(|ty| check(&lending::owned(private, ty), wire(ty))).collect();
    checks.extend([check(&value, value_wire), check(&error, quote!(advice::ApplicationError))]);
    checks.extend(method.requests.iter().map(|requests| check(&requests.argument.original.ty, quote!(OwnStream))));
    checks.extend(return_type.alias_around_stream().map(|alias| check(&alias, quote!(AroundStream))));
    // Remove duplicate checks, because clippy reports equal operands.
    let mut seen = HashSet::new();
    checks.retain(|check| seen.insert(check.to_string()));
    quote!(#(#checks)&&*)
}
