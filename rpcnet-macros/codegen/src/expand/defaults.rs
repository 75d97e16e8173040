//! Keeps a client from answering with a default of the trait, which the server's implementation may override.
//!
//! Each default without `on_client` adds a bound that never holds, so rustc names it where a program uses the client as
//! the implementation.

use proc_macro2::{Ident, TokenStream};
use quote::{format_ident, quote};
use syn::Attribute;

use super::{Context, Reader};
use crate::names::{at_attribute, generated_at, located};

/// The bounds that the implementations for the client and for `Remote` share.
#[derive(Default)]
pub(super) struct Defaults {
    pub(super) bounds: Vec<TokenStream>,
    /// The items of two nested scopes, from the inner one. An alias with a `cfg` shadows one for which the bound holds.
    pub(super) scopes: [TokenStream; 2],
}

impl Defaults {
    pub(super) fn of(context: &Context<'_>) -> Self {
        let Context { service, names, private, reader, .. } = context;
        let methods = service.local.iter().filter(|method| method.original.default.is_some());
        let methods = methods.filter(|method| method.options.on_client.is_none());
        let constants = service.constants.iter().filter(|constant| constant.original.default.is_some());
        let constants = constants.filter(|constant| constant.on_client.is_none());
        let items: Vec<(&Ident, &[Attribute])> = constants
            .map(|constant| (&constant.original.ident, &*constant.attributes.cfgs))
            .chain(methods.map(|method| (method.ident(), &*method.attributes.cfgs)))
            .collect();
        if items.is_empty() || !service.is_implemented() || *reader == Reader::Editor {
            return Self::default();
        }
        let (table, allows) = (&names.methods, &context.allows);
        let bound = |subject: &Ident, names: &[&Ident]| {
            let types = names.iter().map(|name| at_attribute(name));
            let types = if let [_] = names { quote!(#(__default::#types)*) } else { quote!((#(__default::#types),*)) };
            let bound = quote!(for<'never> #subject: #private::obstacles::IsConfirmed<#types>);
            names.first().map(|first| located(&bound, generated_at(first.span())))
        };
        let (certain, conditional): (Vec<_>, Vec<_>) = items.iter().partition(|(_, cfgs)| cfgs.is_empty());
        let mut bounds = Vec::from_iter(bound(table, &Vec::from_iter(certain.into_iter().map(|&(name, _)| name))));
        let (mut present, mut absent) = (TokenStream::new(), TokenStream::new());
        for (index, &(name, cfgs)) in conditional.into_iter().enumerate() {
            let alias = format_ident!("__Default{index}");
            present.extend(quote!(#(#cfgs)* #(#allows)* type #alias = #table;));
            absent.extend(quote!(type #alias = ();));
            bounds.extend(bound(&alias, &[name]));
        }
        let mut types = Vec::from_iter(items.iter().map(|(name, _)| at_attribute(name)));
        types.sort();
        types.dedup();
        absent.extend(quote!(mod __default { #(pub struct #types;)* }));
        Self { bounds, scopes: [present, absent] }
    }
}
