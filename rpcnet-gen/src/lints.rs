//! Keeps lints from reporting the generated files.
//!
//! The files allow these lints. An `allow` is an error under `forbid`, so a lint that the definition forbids is left
//! out, and the generated items are marked as the output of a macro instead. This is not the default, because the
//! `allow` also covers the items of the definition, which a program may use only in part.

use proc_macro2::TokenStream;
use quote::{ToTokens, quote};
use syn::punctuated::Punctuated;
use syn::{Attribute, File, Item, Meta, Path, Token, parse_quote};

/// The lints that a definition forbids.
pub(crate) struct Forbidden(Vec<Path>);

impl Forbidden {
    /// Reads the attributes of a definition file.
    pub(crate) fn of(attributes: &[Attribute]) -> Self {
        let lists = attributes.iter().filter(|attribute| attribute.path().is_ident("forbid"));
        let lints = lists.filter_map(|list| list.parse_args_with(Punctuated::<Meta, Token![,]>::parse_terminated).ok());
        Self(lints.flatten().map(|lint| lint.path().clone()).collect())
    }

    /// Returns whether it is an error to allow `lint`. A forbidden group causes only a warning.
    pub(crate) fn contains(&self, lint: &Path) -> bool {
        if lint.is_ident("nonstandard_style") {
            let group = ["non_camel_case_types", "non_snake_case", "non_upper_case_globals"];
            self.0.iter().any(|forbidden| group.iter().any(|name| forbidden.is_ident(name)))
        } else {
            self.0.contains(lint)
        }
    }

    /// Returns whether the generated items need the mark.
    pub(crate) fn needs_mark(&self) -> bool {
        triggered().iter().any(|lint| self.contains(lint))
    }

    /// Returns the `allow` attribute of `mod.rs`, with the `further` lints of this definition.
    pub(crate) fn allow(&self, further: Vec<Path>) -> TokenStream {
        let lints = triggered().into_iter().chain(further).filter(|lint| !self.contains(lint));
        quote!(#![allow(#(#lints,)*)])
    }
}

/// Returns the lints that the files of any service may trigger.
fn triggered() -> [Path; 7] {
    [
        parse_quote!(dead_code),
        parse_quote!(missing_debug_implementations),
        parse_quote!(nonstandard_style),
        parse_quote!(unreachable_pub),
        parse_quote!(unused_imports),
        parse_quote!(clippy::module_inception),
        parse_quote!(clippy::wildcard_imports),
    ]
}

/// Puts the attribute `mark` on the generated items of a file.
pub(crate) fn marked(tokens: TokenStream, mark: &TokenStream) -> TokenStream {
    let Ok(File { attrs, items, .. }) = syn::parse2(tokens.clone()) else { return tokens };
    let items = items.into_iter().map(|item| match item {
        // The trait is the user's code, and an attribute macro cannot stand on `mod file;`.
        Item::Trait(_) | Item::Mod(_) => item.into_token_stream(),
        _ => quote!(#mark #item),
    });
    quote!(#(#attrs)* #(#items)*)
}
