//! Selects the attributes of a trait or a method that are copied to the generated items.

use proc_macro2::{TokenStream, TokenTree};
use quote::{ToTokens, quote};
use syn::parse::{ParseStream, Parser};
use syn::punctuated::Punctuated;
use syn::{Attribute, Meta, Token, parse_quote};

use crate::model::{AsyncTrait, Attributes};
use crate::options::is_rpc;

impl Attributes {
    /// Groups attributes, excluding `#[rpc(..)]`.
    pub(crate) fn sort(attributes: &[Attribute]) -> Self {
        let mut sorted = Self::default();
        for attribute in attributes.iter().filter(|attribute| !is_rpc(attribute.path())) {
            sorted.kept.push(attribute.clone());
            for repeated in unpacked(attribute) {
                sorted.repeat(&repeated, attribute);
            }
        }
        sorted
    }

    fn repeat(&mut self, repeated: &Repeated, attribute: &Attribute) {
        let meta = &repeated.meta;
        let rewritten = |meta: &dyn ToTokens| repeated.attribute(meta, attribute);
        let path = meta.path();
        if path.is_ident("cfg") {
            self.cfgs.push(rewritten(meta));
        } else if path.is_ident("doc") {
            self.docs.push(rewritten(meta));
            if matches!(meta, Meta::List(list) if list.tokens.to_string() == "hidden") {
                self.hidden.push(rewritten(meta));
            }
        } else if path.is_ident("deprecated") {
            self.deprecated.push(rewritten(meta));
        } else if let (true, Meta::List(list)) = (is_lenient_lint(meta), meta) {
            // The generated code does not always fulfil an `expect`, and must not repeat the warning of a `warn`.
            let lints = &list.tokens;
            self.allows.push(rewritten(&quote!(allow(#lints))));
        }
    }
}

impl AsyncTrait {
    /// Finds the attribute by the last segment of its path, because crates such as tonic re-export it.
    pub(crate) fn of(attributes: &[Attribute]) -> Self {
        let is_async_trait = |meta: &Meta| meta.path().segments.last().is_some_and(|last| last.ident == "async_trait");
        let mut found = Self::default();
        for attribute in attributes {
            for repeated in unpacked(attribute).into_iter().filter(|repeated| is_async_trait(&repeated.meta)) {
                found.attributes.push(repeated.attribute(&repeated.meta, attribute));
                if matches!(&repeated.meta, Meta::List(list) if !list.tokens.is_empty()) {
                    found.not_send.push(repeated.meta);
                }
            }
        }
        found
    }
}

/// The content of an attribute, and its condition if it is in a `cfg_attr`.
struct Repeated {
    meta: Meta,
    condition: Option<TokenStream>,
}

impl Repeated {
    /// Returns an attribute with this condition, and with the spans of the user's `original`.
    fn attribute(&self, meta: &dyn ToTokens, original: &Attribute) -> Attribute {
        let pound = original.pound_token;
        match &self.condition {
            Some(condition) => parse_quote!(#pound [cfg_attr(#condition, #meta)]),
            None => parse_quote!(#pound [#meta]),
        }
    }
}

/// Returns the content of an attribute, or the attributes in a `cfg_attr`. Returns nothing for an invalid `cfg_attr`,
/// which rustc reports.
fn unpacked(attribute: &Attribute) -> Vec<Repeated> {
    if !attribute.path().is_ident("cfg_attr") {
        return vec![Repeated { meta: attribute.meta.clone(), condition: None }];
    }
    let (condition, metas) = conditional_metas(attribute).unwrap_or_default();
    metas.into_iter().map(|meta| Repeated { meta, condition: Some(condition.clone()) }).collect()
}

/// Returns the condition and the attributes of a valid `cfg_attr`.
pub(crate) fn conditional_metas(attribute: &Attribute) -> Option<(TokenStream, Vec<Meta>)> {
    let list = attribute.meta.require_list().ok().filter(|list| list.path.is_ident("cfg_attr"))?;
    let (condition, metas) = split_condition.parse2(list.tokens.clone()).ok()?;
    Some((condition, metas.into_iter().collect()))
}

/// Parses `condition, attribute, ...`. The condition cannot be parsed as a `Meta`, because it may be `true`.
fn split_condition(input: ParseStream<'_>) -> syn::Result<(TokenStream, Punctuated<Meta, Token![,]>)> {
    let mut condition = TokenStream::new();
    while !input.is_empty() && !input.peek(Token![,]) {
        condition.extend([input.parse::<TokenTree>()?]);
    }
    input.parse::<Token![,]>()?;
    Ok((condition, Punctuated::parse_terminated(input)?))
}

fn is_lenient_lint(meta: &Meta) -> bool {
    ["allow", "expect", "warn"].iter().any(|level| meta.path().is_ident(level))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(attribute: Attribute, part: fn(&Attributes) -> &Vec<Attribute>, expected: &str) {
        let sorted = Attributes::sort(&[attribute]);
        let tokens: TokenStream = part(&sorted).iter().map(ToTokens::to_token_stream).collect();
        assert_eq!(tokens.to_string(), expected);
    }

    #[test]
    fn attributes_in_cfg_attr_are_copied_with_their_condition() {
        let attribute: Attribute = parse_quote!(#[cfg_attr(all(a, b), inline, cfg(c), doc = "d")]);
        check(attribute.clone(), |a| &a.cfgs, "# [cfg_attr (all (a , b) , cfg (c))]");
        check(attribute.clone(), |a| &a.docs, "# [cfg_attr (all (a , b) , doc = \"d\")]");
        check(attribute, |a| &a.deprecated, "");
    }

    #[test]
    fn parses_true_as_a_condition() {
        check(parse_quote!(#[cfg_attr(true, deprecated)]), |a| &a.deprecated, "# [cfg_attr (true , deprecated)]");
    }

    #[test]
    fn expect_attributes_are_copied_as_allow() {
        check(
            parse_quote!(#[expect(clippy::x, reason = "y")]),
            |a| &a.allows,
            "# [allow (clippy :: x , reason = \"y\")]",
        );
        check(parse_quote!(#[expect(clippy::x)]), |a| &a.kept, "# [expect (clippy :: x)]");
    }
}
