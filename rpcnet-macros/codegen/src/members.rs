//! Edits the members of a trait or an `impl` block as tokens, so that method bodies stay as they are written.

use proc_macro2::{Delimiter, Group, TokenStream, TokenTree};
use quote::quote;
use syn::parse::Parser;
use syn::{Attribute, ImplItem, ItemImpl};

use crate::recover;

/// Passes each attribute of a member whose path is `name` to `replace`. `None` keeps the attribute.
pub(crate) fn replace_attributes(
    item: TokenStream,
    name: &str,
    mut replace: impl FnMut(Attribute) -> Option<TokenStream>,
) -> TokenStream {
    with_members(item, |members| replaced(members, name, &mut replace))
}

fn replaced(
    members: TokenStream,
    name: &str,
    replace: &mut dyn FnMut(Attribute) -> Option<TokenStream>,
) -> TokenStream {
    let is_named = |content: &Group| {
        content.delimiter() == Delimiter::Bracket
            && matches!(content.stream().into_iter().next(), Some(TokenTree::Ident(first)) if first == name)
    };
    let mut result = Vec::new();
    let mut tokens = members.into_iter().peekable();
    while let Some(token) = tokens.next() {
        match (&token, tokens.peek()) {
            (TokenTree::Punct(pound), Some(TokenTree::Group(content)))
                if pound.as_char() == '#' && is_named(content) =>
            {
                let attribute =
                    Attribute::parse_outer.parse2(quote!(#pound #content)).ok().and_then(|mut one| one.pop());
                match attribute.and_then(&mut *replace) {
                    Some(replacement) => {
                        result.extend(replacement);
                        tokens.next();
                    }
                    None => result.push(token),
                }
            }
            // A declarative macro passes a whole method in an invisible group.
            (TokenTree::Group(group), _) if group.delimiter() == Delimiter::None => {
                result.push(regrouped(group, replaced(group.stream(), name, replace)));
            }
            _ => result.push(token),
        }
    }
    result.into_iter().collect()
}

/// Parses an `impl` block without the bodies of its methods, which may be long, incomplete, or newer than the parser.
/// A body that is one `async` block becomes an empty such block. Also returns the syntax error for which members were left out.
pub(crate) fn parse_block(item: TokenStream) -> syn::Result<(ItemImpl, Option<syn::Error>)> {
    let item = with_members(item, without_bodies);
    crate::input::check_depth(item.clone())?;
    let error = match syn::parse2(item.clone()) {
        Ok(block) => return Ok((block, None)),
        Err(error) => error,
    };
    let (block, items) = recover::parts::<ItemImpl, ImplItem>(item, |item| !matches!(item, ImplItem::Verbatim(_)))
        .ok_or_else(|| error.clone())?;
    Ok((ItemImpl { items, ..block }, Some(error)))
}

fn without_bodies(members: TokenStream) -> TokenStream {
    let mut result = Vec::new();
    let mut tokens = members.into_iter().peekable();
    while let Some(token) = tokens.next() {
        // Braces before punctuation are a part of a type or a constant, as in `Array<{ 2 + 2 }>`.
        let ends_member = !matches!(tokens.peek(), Some(TokenTree::Punct(next)) if next.as_char() != '#');
        result.push(match &token {
            TokenTree::Group(body) if body.delimiter() == Delimiter::Brace && ends_member => {
                regrouped(body, if is_async_block(body.stream()) { quote!(async {}) } else { TokenStream::new() })
            }
            _ => token,
        });
    }
    result.into_iter().collect()
}

/// Returns whether a body is one `async` block, which may be boxed. Such a body runs nothing before its first poll.
pub(crate) fn is_async_block(mut body: TokenStream) -> bool {
    use TokenTree::{Group, Ident, Punct};
    loop {
        body = match &*Vec::from_iter(body) {
            [Ident(first), Group(_)] if first == "async" => return true,
            [Ident(first), Ident(second), Group(_)] if first == "async" && second == "move" => return true,
            [Group(inner)] => inner.stream(),
            [Ident(first), value @ .., Punct(end)] if first == "return" && end.as_char() == ';' => quote!(#(#value)*),
            [future @ .., Punct(dot), Ident(method), Group(_)] if dot.as_char() == '.' && method == "boxed" => {
                quote!(#(#future)*)
            }
            [path @ .., Group(future)] if is_box_pin(path) => {
                let mut argument = Vec::from_iter(future.stream());
                argument.pop_if(|last| matches!(last, Punct(comma) if comma.as_char() == ','));
                argument.into_iter().collect()
            }
            _ => return false,
        };
    }
}

fn is_box_pin(path: &[TokenTree]) -> bool {
    let text = || String::from_iter(path.iter().map(ToString::to_string));
    matches!(path.last(), Some(TokenTree::Ident(last)) if last == "pin")
        && ["Box::pin", "std::boxed::Box::pin"].contains(&text().trim_start_matches("::"))
}

/// Replaces the content of the braces with which `item` ends.
fn with_members(item: TokenStream, edit: impl FnOnce(TokenStream) -> TokenStream) -> TokenStream {
    let mut tokens = Vec::from_iter(item);
    if let Some(last) = tokens.last_mut()
        && let TokenTree::Group(members) = last
        && members.delimiter() == Delimiter::Brace
    {
        *last = regrouped(members, edit(members.stream()));
    }
    tokens.into_iter().collect()
}

/// Returns a group like `original`, with other content.
pub(crate) fn regrouped(original: &Group, content: TokenStream) -> TokenTree {
    let mut group = Group::new(original.delimiter(), content);
    group.set_span(original.span());
    group.into()
}
