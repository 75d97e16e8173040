//! Generates the types that give the return type of a method the form `Result<T, E>`.

use proc_macro2::{Ident, Span, TokenStream};
use quote::{ToTokens, quote, quote_spanned};
use syn::Type;
use syn::ext::IdentExt;
use syn::spanned::Spanned;

use super::Context;
use super::sent::{self, Place};
use crate::model::{Method, Output};
use crate::names::located;
use crate::returned::Returned;
use crate::stream::{result_types, without_value};

/// The return type of a method.
pub(super) struct ReturnType<'a> {
    private: &'a TokenStream,
    /// The module with the aliases of rpcnet's `returned_aliases!`.
    module: &'a Ident,
    /// The output with the error that is sent.
    pub(super) output: Output,
    /// The names for a response that is [`Returned::Unknown`].
    response: Classified,
    /// The names for the type around a stream.
    start: Classified,
    pub(super) returned: Returned,
}

/// The names that rpcnet's `classify!` defines for a type.
struct Classified {
    /// The alias of its `Declared` type.
    alias: Ident,
    /// The constant that says whether it is a `Result`.
    is_result: Ident,
}

impl Classified {
    fn new(name: &str, span: Span) -> Self {
        Self {
            alias: Ident::new(&format!("__{name}"), span),
            is_result: Ident::new(&format!("__is_result_{name}"), span),
        }
    }
}

impl<'a> ReturnType<'a> {
    pub(super) fn of(context: &'a Context<'_>, method: &Method) -> Self {
        Self::at(Place::Internal, context, method)
    }

    pub(super) fn at(place: Place, context: &'a Context<'_>, method: &Method) -> Self {
        let span = context.span_for(method.output.responded().span());
        let name = format!("{}__{}", context.names.service.unraw(), method.ident().unraw());
        Self {
            private: &context.private,
            module: &context.names.types,
            output: sent::output(context, method, place),
            response: Classified::new(&name, span),
            start: Classified::new(&format!("start_of_{name}"), span),
            returned: method.output.returned(),
        }
    }

    /// Generates the input of `classify!` for the types that rustc has to classify.
    pub(super) fn classifications(&self, attributes: &TokenStream) -> TokenStream {
        let classify = |names: &Classified, ty: &Type, error: Option<TokenStream>| {
            let Classified { alias, is_result } = names;
            let error = error.into_iter();
            quote!(#attributes type #alias = Classify<#ty, #is_result #(, #error)*>;)
        };
        let mut classifications = TokenStream::new();
        if self.returned != Returned::Result {
            classifications.extend(self.alias_around_stream().map(|around| classify(&self.start, &around, None)));
        }
        if self.returned == Returned::Unknown {
            classifications.extend(classify(&self.response, self.output.responded(), self.error_before_stream()));
        }
        classifications
    }

    /// Returns the type that stands for the response in the method's signature, or for each response in a stream.
    pub(super) fn declared(&self) -> TokenStream {
        let responded = self.output.responded();
        let error = self.error_before_stream().into_iter();
        let span = responded.span();
        let private = located(self.private, span);
        match self.returned {
            Returned::Result => responded.to_token_stream(),
            Returned::Plain => quote_spanned!(span=> #private::Plain<#responded #(, #error)*>),
            Returned::Unknown => self.response.alias.to_token_stream(),
        }
    }

    /// Applies the alias `name` of `returned_aliases!` to a response that is [`Returned::Unknown`].
    pub(super) fn documented(&self, name: &TokenStream) -> TokenStream {
        let module = self.module;
        let is_result = &self.response.is_result;
        let responded = self.output.responded();
        let error = self.error_before_stream().into_iter();
        quote!(#module::#name<#responded, #(#error,)* #is_result>)
    }

    /// Returns the types of the value and of the handler's error.
    pub(super) fn parts(&self) -> [TokenStream; 2] {
        let private = self.private;
        let responded = self.output.responded();
        match self.returned {
            Returned::Result => parts_of_result(private, responded),
            Returned::Plain => {
                let error = self.error_before_stream().unwrap_or_else(|| quote!(#private::NoError));
                [responded.to_token_stream(), error]
            }
            Returned::Unknown => {
                let span = responded.span();
                let private = located(private, span);
                let alias = &self.response.alias;
                let result = quote_spanned!(span=> <#alias as #private::Declared>::Result);
                parts_of_alias(&private, &result, span)
            }
        }
    }

    /// Returns whether the handler may have no error type, so that the client's error is an `RpcError`.
    pub(super) fn may_be_infallible(&self) -> bool {
        self.returned != Returned::Result && self.output.around_stream().is_none()
    }

    /// Puts the stream that the future of a handler returns into a `Result`, unless it is in one.
    pub(super) fn convert_handler(&self, handler: TokenStream) -> TokenStream {
        let private = self.private;
        match (&self.output, self.output.around_stream()) {
            (Output::Stream(_), None) => quote!(#private::FutureExt::map(#handler, #private::Result::Ok)),
            (Output::Stream(_), Some(_)) | (Output::Value(_), _) => handler,
        }
    }

    /// Returns the type around a stream, unless it is written as `Result<T, E>`.
    pub(super) fn alias_around_stream(&self) -> Option<Type> {
        self.output.around_stream().filter(|around| result_types(around).is_none()).map(without_value)
    }

    /// Returns the error of the `Result` around a stream, if there is one.
    fn error_before_stream(&self) -> Option<TokenStream> {
        let module = self.module;
        let is_result = &self.start.is_result;
        match self.alias_around_stream() {
            Some(around) => Some(quote!(#module::__StartErrorOf<#around, #is_result>)),
            None => result_types(self.output.around_stream()?).map(|(_, error)| error.to_token_stream()),
        }
    }
}

/// Returns the value and error types of a `Result`.
pub(super) fn parts_of_result(private: &TokenStream, output: &Type) -> [TokenStream; 2] {
    match result_types(output) {
        Some((value, error)) => [value.to_token_stream(), error.to_token_stream()],
        None => parts_of_alias(private, output, output.span()),
    }
}

/// Returns the value and error types of an alias of `Result`, which only rustc can resolve.
fn parts_of_alias(private: &TokenStream, alias: &dyn ToTokens, span: Span) -> [TokenStream; 2] {
    let private = located(private, span);
    let part = |name| quote_spanned!(span=> <#alias as #private::MethodResult>::#name);
    [part(quote_spanned!(span=> Ok)), part(quote_spanned!(span=> Error))]
}
