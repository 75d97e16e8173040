//! Generates the return type of a method as it is sent, and the conversion of the handler's error.

use proc_macro2::{Ident, TokenStream};
use quote::{ToTokens, quote, quote_spanned};
use syn::ext::IdentExt;
use syn::spanned::Spanned;
use syn::{Type, parse_quote, parse_quote_spanned};

use super::Context;
use crate::model::{Method, Output, Responses};
use crate::names::located;
use crate::returned::Returned;
use crate::sent_error::SentError;
use crate::stream::{self, result_types};

/// The place at which a generated type is written.
#[derive(Clone, Copy)]
pub(super) enum Place {
    Internal,
    /// The signature of a client's method, which rustdoc must show without private constants.
    Documented,
}

/// A response, an item or the `Result` around a stream, whose error may be replaced.
pub(super) struct Replaceable<'a> {
    context: &'a Context<'a>,
    /// The type as it is declared, without a stream, and with an open error replaced.
    ty: Type,
    /// The type of the option `error`. `None` if an opaque error is detected.
    named: Option<&'a Type>,
    /// The constant that says whether the error is replaced. `None` if it always is.
    is_replaced: Option<Ident>,
}

impl<'a> Replaceable<'a> {
    /// Returns the response of a method or the item of its stream, unless it is sent as it is declared.
    pub(super) fn response(context: &'a Context<'a>, method: &'a Method) -> Option<Self> {
        Self::new(context, method, method.output.responded().clone(), "__is_replaced")
    }

    /// Returns the `Result` around a method's stream, unless its error is sent as it is declared.
    pub(super) fn start(context: &'a Context<'a>, method: &'a Method) -> Option<Self> {
        Self::new(context, method, stream::without_value(method.output.around_stream()?), "__is_start_replaced")
    }

    fn new(context: &'a Context<'a>, method: &'a Method, ty: Type, prefix: &str) -> Option<Self> {
        let returned = Returned::of(&ty);
        let named = match (&method.sent_error, returned) {
            (SentError::Declared, _) | (_, Returned::Plain) => return None,
            (SentError::Detected, _) => None,
            (SentError::Named(named), _) => Some(&**named),
        };
        let name = format!("{prefix}_{}__{}", context.names.service.unraw(), method.ident().unraw());
        let is_certain = named.is_some() && returned == Returned::Result;
        let is_replaced = (!is_certain).then(|| Ident::new(&name, context.span_for(ty.span())));
        Some(Self { context, ty: context.service.closed(ty), named, is_replaced })
    }

    fn is_replaced(&self) -> TokenStream {
        self.is_replaced.as_ref().map_or_else(|| quote!(true), ToTokens::to_token_stream)
    }

    /// Returns the type that is sent.
    fn sent(&self, place: Place) -> Type {
        let ty = &self.ty;
        let span = ty.span();
        let private = located(&self.context.private, span);
        let module = &self.context.names.types;
        let [result, error] = match place {
            Place::Internal => [quote!(#private::Sent), quote!(#private::SentError)],
            Place::Documented => [quote!(#module::__Sent), quote!(#module::__SentError)],
        };
        let is_replaced = self.is_replaced();
        match (result_types(ty), self.named) {
            (Some((value, _)), Some(named)) => parse_quote_spanned!(span=> #private::Result<#value, #named>),
            (None, Some(named)) => parse_quote_spanned!(span=> #private::Sent<#ty, #is_replaced, #named>),
            (Some((value, declared)), None) => {
                let error = located(&error, declared.span());
                let error = quote_spanned!(declared.span()=> #error<#declared, #is_replaced>);
                parse_quote_spanned!(span=> #private::Result<#value, #error>)
            }
            (None, None) => parse_quote_spanned!(span=> #result<#ty, #is_replaced>),
        }
    }

    /// Returns the type that implements rpcnet's `Replace`.
    pub(super) fn rule(&self) -> TokenStream {
        let span = self.context.span_for(self.ty.span());
        let private = located(&self.context.private, span);
        let is_replaced = self.is_replaced();
        match self.named {
            Some(named) => quote_spanned!(span=> #private::Named<#named, #is_replaced>),
            None => quote_spanned!(span=> #private::Detected<#is_replaced>),
        }
    }

    /// Wraps the future of a handler, so that this type is converted in its output, or in the items of its stream.
    pub(super) fn convert(&self, future: &TokenStream, is_item: bool) -> TokenStream {
        let span = self.context.span_for(self.ty.span());
        let private = located(&self.context.private, span);
        let rule = self.rule();
        let function = Ident::new(if is_item { "replace_items" } else { "replace" }, span);
        quote_spanned!(span=> #private::#function(#future, <#rule as #private::Replace<_, _>>::replace))
    }
}

/// Generates the input of `probes!` for the constants of a method.
pub(super) fn probes(context: &Context<'_>, method: &Method) -> TokenStream {
    let attributes = context.attributes_of(method);
    let parts = Replaceable::start(context, method).into_iter().chain(Replaceable::response(context, method));
    let probe = |Replaceable { ty, named, is_replaced, .. }| {
        let fact = if named.is_some() { quote!(IS_RESULT) } else { quote!(IS_OPAQUE) };
        is_replaced.map(|name| quote!(#attributes const #name: bool = #fact::<#ty>;))
    };
    parts.filter_map(probe).collect()
}

/// Returns the output that a method would declare if it named the sent error itself.
pub(super) fn output(context: &Context<'_>, method: &Method, place: Place) -> Output {
    let response = Replaceable::response(context, method);
    let item = response.map_or_else(|| method.output.responded().clone(), |response| response.sent(place));
    let Output::Stream(responses) = &method.output else { return Output::Value(Box::new(item)) };
    let original = Replaceable::start(context, method).map_or_else(
        || responses.original.clone(),
        |start| {
            let private = &context.private;
            let [_, error] = super::returned::parts_of_result(private, &start.sent(place));
            parse_quote!(#private::Result<(), #error>)
        },
    );
    Output::Stream(Box::new(Responses { original, item, ..**responses }))
}
