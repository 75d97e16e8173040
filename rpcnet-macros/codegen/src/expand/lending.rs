//! Generates the owned form of a borrowed argument, and the code that lends it to the handler.

use proc_macro2::{Ident, TokenStream};
use quote::{ToTokens, format_ident, quote, quote_spanned};
use syn::spanned::Spanned;
use syn::{Path, PathArguments, Type};

use crate::borrowed::{self, Level};
use crate::names::{generated_at, located};
use crate::returned::Returned;
use crate::stream;

/// Returns the type that the server decodes for an argument.
pub(super) fn owned(private: &TokenStream, ty: &Type) -> TokenStream {
    // Errors about the owned type belong to the user's tokens.
    let span = ty.span();
    let private = &located(private, span);
    let of_all = |parts: Vec<&Type>| parts.into_iter().map(|part| owned(private, part)).collect::<Vec<_>>();
    match Level::of(ty) {
        Level::Reference(referent) => owned_referent(private, referent),
        _ if borrowed::depth(ty) == 0 => borrowed::with_lifetime(ty, "'static").into_token_stream(),
        Level::Option(value) => {
            let value = owned(private, value);
            quote_spanned!(span=> #private::Option<#value>)
        }
        Level::Tuple(parts) => {
            let parts = of_all(parts);
            quote_spanned!(span=> (#(#parts,)*))
        }
        Level::Collection(path, parts) => {
            let (path, parts) = (without_arguments(path), of_all(parts));
            quote_spanned!(span=> #path<#(#parts),*>)
        }
        Level::Slice(_) | Level::Other => ty.to_token_stream(),
    }
}

fn owned_referent(private: &TokenStream, ty: &Type) -> TokenStream {
    let span = ty.span();
    let private = &located(private, span);
    match Level::of(ty) {
        Level::Slice(item) => {
            let item = owned(private, item);
            quote_spanned!(span=> #private::Vec<#item>)
        }
        Level::Other if stream::last_segment(ty).is_some_and(|last| last.ident == "str") => {
            quote_spanned!(span=> #private::String)
        }
        Level::Other if Returned::of(ty) == Returned::Unknown => {
            let ty = owned(private, ty);
            quote_spanned!(span=> #private::borrowed::Owned<#ty, { #private::is_sized!(#ty) }>)
        }
        _ => owned(private, ty),
    }
}

/// Generates the statements that turn the owned `variable` into an argument of the type `ty`.
///
/// Each statement creates the references of one depth, which point into the result of the one before.
pub(super) fn lend(private: &TokenStream, variable: &Ident, ty: &Type) -> TokenStream {
    let steps = (1..=borrowed::depth(ty)).map(|depth| Step { private, depth }.convert(ty, &quote!(&#variable)));
    quote!(#(let #variable = #steps;)*)
}

struct Step<'a> {
    private: &'a TokenStream,
    depth: usize,
}

impl Step<'_> {
    /// Generates the next form of a part of the argument. `value` is a reference to its current form.
    fn convert(&self, ty: &Type, value: &TokenStream) -> TokenStream {
        let private = self.private;
        let depth = borrowed::depth(ty);
        match if depth < self.depth { Level::Other } else { Level::of(ty) } {
            Level::Reference(referent) if depth > self.depth => self.convert(referent, value),
            Level::Reference(referent) => {
                let referent = borrowed::with_lifetime(referent, "'_");
                quote!(#private::borrowed::lend::<#referent>(#value))
            }
            Level::Option(inner) => {
                let convert = self.closure(&[inner]);
                quote!(#private::Option::as_ref(#value).map(#convert))
            }
            Level::Slice(item) => self.collect(&quote!(#private::Vec), &[item], value),
            Level::Collection(path, parts) => self.collect(&without_arguments(path), &parts, value),
            Level::Tuple(parts) => {
                let (names, converted) = self.parts(&parts);
                quote!({ let (#(#names,)*) = #value; (#(#converted,)*) })
            }
            // A value beside a reference, as in `&[(&str, u32)]`, cannot move while its tuple is borrowed.
            Level::Other => {
                let span = generated_at(ty.span());
                let (private, value) = (located(private, span), located(value, span));
                quote_spanned!(span=> #private::borrowed::cloned(#value))
            }
        }
    }

    fn collect(&self, collection: &dyn ToTokens, parts: &[&Type], value: &TokenStream) -> TokenStream {
        let private = self.private;
        let inferred = parts.iter().map(|_| quote!(_));
        let convert = self.closure(parts);
        quote!(#private::borrowed::each::<#collection<#(#inferred),*>, _, _>(#value, #convert))
    }

    /// Generates the function that converts an item, or a key with its value.
    fn closure(&self, parts: &[&Type]) -> TokenStream {
        let (names, converted) = self.parts(parts);
        match parts {
            [_] => quote!(|#(#names)*| #(#converted)*),
            _ => quote!(|(#(#names),*)| (#(#converted),*)),
        }
    }

    /// Returns a variable for each part, and the expressions that convert them.
    fn parts(&self, parts: &[&Type]) -> (Vec<Ident>, Vec<TokenStream>) {
        let convert = |(index, part): (usize, &&Type)| {
            let name = format_ident!("part{index}");
            let converted = self.convert(part, &name.to_token_stream());
            (name, converted)
        };
        parts.iter().enumerate().map(convert).unzip()
    }
}

fn without_arguments(path: &Path) -> Path {
    let mut path = path.clone();
    if let Some(last) = path.segments.last_mut() {
        last.arguments = PathArguments::None;
    }
    path
}
