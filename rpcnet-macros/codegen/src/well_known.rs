//! Expands `#[rpcnet_grpc::well_known_types]`, which tells serde how to handle the fields from `prost-types`.

use proc_macro2::{TokenStream, TokenTree};
use quote::ToTokens;
use syn::{Attribute, Data, DeriveInput, Field, Meta, parse_quote};

/// serde's options with which the user has already chosen the form of a field.
const OWN_FORMS: [&str; 4] = ["with", "serialize_with", "deserialize_with", "skip"];

/// Expands `#[rpcnet_grpc::well_known_types] item`.
#[must_use]
pub fn expand_well_known_types(attribute: TokenStream, item: TokenStream) -> TokenStream {
    if !attribute.is_empty() {
        return crate::refused(&syn::Error::new_spanned(attribute, "`well_known_types` takes no options"), item);
    }
    let mut input: DeriveInput = match syn::parse2(item.clone()) {
        Ok(input) => input,
        Err(error) => return crate::refused(&error, item),
    };
    match &mut input.data {
        Data::Struct(message) => message.fields.iter_mut().for_each(annotate),
        Data::Enum(oneof) => {
            let variants = oneof.variants.iter_mut().filter(|variant| !has_own_form(&variant.attrs));
            variants.flat_map(|variant| &mut variant.fields).for_each(annotate);
        }
        Data::Union(_) => {}
    }
    input.into_token_stream()
}

fn annotate(field: &mut Field) {
    if contains_word(field.ty.to_token_stream(), &["prost_types"]) && !has_own_form(&field.attrs) {
        field.attrs.push(parse_quote!(#[serde(with = "::rpcnet_grpc::WellKnownType")]));
    }
}

fn has_own_form(attributes: &[Attribute]) -> bool {
    attributes.iter().any(|attribute| match &attribute.meta {
        Meta::List(list) => list.path.is_ident("serde") && contains_word(list.tokens.clone(), &OWN_FORMS),
        _ => false,
    })
}

fn contains_word(tokens: TokenStream, words: &[&str]) -> bool {
    tokens.into_iter().any(|token| matches!(token, TokenTree::Ident(name) if words.iter().any(|word| name == word)))
}

#[cfg(test)]
mod tests {
    use quote::quote;

    use super::*;

    #[test]
    fn fields_with_a_form_of_their_own_and_other_types_stay_unchanged() {
        let message = quote! {
            struct Order {
                #[serde(with = "rfc3339")] placed: Option<::prost_types::Timestamp>,
                #[serde(skip)] age: Option<::prost_types::Duration>,
                paid: Option<::pbjson_types::Timestamp>,
            }
        };
        let oneof = quote!(
            enum Due {
                #[serde(with = "rfc3339")]
                At(::prost_types::Timestamp),
                Days(u32),
            }
        );
        for item in [message, oneof] {
            let parse = |tokens| syn::parse2::<DeriveInput>(tokens).expect("a type");
            assert_eq!(parse(expand_well_known_types(TokenStream::new(), item.clone())), parse(item));
        }
    }
}
