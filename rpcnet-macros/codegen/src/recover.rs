//! Recovers the complete methods of a trait with syntax errors.
//!
//! Editors expand the trait while it is being written. An incomplete method must not make the other methods disappear.

use proc_macro2::{Delimiter, TokenStream, TokenTree};
use quote::ToTokens;
use syn::{ItemTrait, TraitItem, parse::Parse};

/// Returns the trait without its incomplete items, or `None` if the rest is not a trait.
pub(crate) fn complete(item: TokenStream) -> Option<ItemTrait> {
    let (original, items) = parts::<ItemTrait, _>(item, |item| !matches!(item, TraitItem::Verbatim(_)))?;
    Some(ItemTrait { items, ..original })
}

/// Returns `item` with empty braces, and its complete members.
pub(crate) fn parts<I: Parse, M: Parse>(item: TokenStream, is_complete: fn(&M) -> bool) -> Option<(I, Vec<M>)> {
    let mut tokens: Vec<TokenTree> = item.into_iter().collect();
    let Some(TokenTree::Group(body)) = tokens.pop() else { return None };
    if body.delimiter() != Delimiter::Brace {
        return None;
    }
    let head: TokenStream = tokens.into_iter().collect();
    let members = ending(body.stream()).iter().filter_map(|member| parsed(member, is_complete)).collect();
    Some((syn::parse2(quote::quote!(#head {})).ok()?, members))
}

/// Splits the body of a trait after each `;` and after each method body.
fn ending(body: TokenStream) -> Vec<Vec<TokenTree>> {
    let mut items = vec![Vec::new()];
    for token in body {
        let is_end = match &token {
            TokenTree::Punct(punct) => punct.as_char() == ';',
            TokenTree::Group(group) => group.delimiter() == Delimiter::Brace,
            TokenTree::Ident(_) | TokenTree::Literal(_) => false,
        };
        if let Some(item) = items.last_mut() {
            item.push(token);
        }
        if is_end {
            items.push(Vec::new());
        }
    }
    items
}

/// Parses the item at the end of `tokens`. An incomplete item may precede it.
fn parsed<M: Parse>(tokens: &[TokenTree], is_complete: fn(&M) -> bool) -> Option<M> {
    let from = |start| tokens.iter().skip(start).map(ToTokens::to_token_stream).collect::<TokenStream>();
    (0..tokens.len()).find_map(|start| syn::parse2(from(start)).ok().filter(is_complete))
}
