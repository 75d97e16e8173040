//! Generates the types that give the return type of a method the form `Result<T, E>`.

use proc_macro2::{Ident, Span, TokenStream};
use quote::{ToTokens, quote, quote_spanned};
use syn::ext::IdentExt;
use syn::spanned::Spanned;
use syn::{Type, parse_quote};

use super::Context;
use crate::model::{Method, Output};
use crate::names::{generated_at, located};
use crate::returned::Returned;
use crate::stream::{first_argument_mut, result_types};

/// The return type of a method.
pub(super) struct ReturnType<'a> {
    private: &'a TokenStream,
    output: &'a Output,
    /// The name of the alias of a type that is [`Returned::Unknown`].
    alias: Ident,
    pub(super) returned: Returned,
}

impl<'a> ReturnType<'a> {
    pub(super) fn of(context: &'a Context<'_>, place: usize, method: &'a Method) -> Self {
        let name = format!("__{}Declared{place}", context.names.service.unraw());
        let alias = Ident::new(&name, generated_at(method.output.responded().span()));
        Self { private: &context.private, output: &method.output, alias, returned: method.output.returned() }
    }

    /// Generates an alias for a type that rustc has to classify, so that it does so once.
    pub(super) fn alias(&self, attributes: &TokenStream) -> Option<TokenStream> {
        let alias = &self.alias;
        let declared = self.declared_in_full();
        (self.returned == Returned::Unknown).then(|| quote!(#attributes type #alias = #declared;))
    }

    /// Returns the type that stands for the response in the method's signature, or for each response in a stream.
    pub(super) fn declared(&self) -> TokenStream {
        match self.returned {
            Returned::Result | Returned::Plain => self.declared_in_full(),
            Returned::Unknown => self.alias.to_token_stream(),
        }
    }

    /// Returns tokens that are equal for two methods only if these have the same error type.
    pub(super) fn error_key(&self) -> TokenStream {
        let [_, error] = self.parts();
        match self.returned {
            Returned::Result | Returned::Plain => error,
            Returned::Unknown => self.declared_in_full(),
        }
    }

    fn declared_in_full(&self) -> TokenStream {
        let responded = self.output.responded();
        let error = self.error_before_stream().into_iter();
        let span = responded.span();
        let private = located(self.private, span);
        match self.returned {
            Returned::Result => responded.to_token_stream(),
            Returned::Plain => quote_spanned!(span=> #private::Plain<#responded #(, #error)*>),
            Returned::Unknown => quote_spanned!(span=> #private::declared!(#responded #(=> #error)*)),
        }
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
                let declared = self.declared();
                let private = located(private, span);
                let result = quote_spanned!(span=> <#declared as #private::Declared>::Result);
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
        match (self.output, self.output.around_stream()) {
            (Output::Stream(_), None) => quote!(#private::FutureExt::map(#handler, #private::Result::Ok)),
            (Output::Stream(_), Some(_)) | (Output::Value(_), _) => handler,
        }
    }

    /// Returns the type around a stream, with `()` in its place, since an `impl Trait` cannot stand in a path.
    pub(super) fn around_stream(&self) -> Option<Type> {
        let mut around = self.output.around_stream()?.clone();
        if let Some(stream) = first_argument_mut(&mut around) {
            *stream = parse_quote!(());
        }
        Some(around)
    }

    /// Returns the error of the `Result` around a stream, if there is one.
    fn error_before_stream(&self) -> Option<TokenStream> {
        let private = self.private;
        let around = self.around_stream()?;
        Some(match result_types(&around) {
            Some((_, error)) => error.to_token_stream(),
            // This exists for every type, so that one that is no `Result` causes only the error of `AroundStream`.
            None => {
                let result = quote!(<#private::declared!(#around) as #private::Declared>::Result);
                let [_, error] = parts_of_alias(private, &result, around.span());
                error
            }
        })
    }
}

/// Returns the value and error types of a `Result`.
fn parts_of_result(private: &TokenStream, output: &Type) -> [TokenStream; 2] {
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
