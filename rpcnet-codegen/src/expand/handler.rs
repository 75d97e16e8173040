//! Generates the trait that servers implement: the user's trait, whose methods return futures that are `Send`.

use proc_macro2::{Span, TokenStream, TokenTree};
use quote::{ToTokens, quote, quote_spanned};
use syn::ext::IdentExt;
use syn::spanned::Spanned;
use syn::{Attribute, TraitItemFn, Type, parse_quote_spanned};

use super::{Context, Reader};
use crate::model::{Argument, Method, Output};
use crate::names::{at_attribute, generated_at, located};
use crate::stream;

pub(super) fn expand(context: &Context<'_>) -> TokenStream {
    let Context { service, names, private, hidden, deprecated, .. } = context;
    let original = &service.original;
    let attributes = &original.attrs;
    let visibility = &original.vis;
    let token = original.trait_token;
    let name = &original.ident;
    let handler = &names.handler;
    let supertraits = &original.supertraits;
    let plus = (!supertraits.is_empty() && !supertraits.trailing_punct()).then(|| quote!(+));
    let clause = &original.generics.where_clause;
    let methods = service.methods.iter().map(|method| match context.reader {
        Reader::Compiler | Reader::Reviewer(_) => signature(private, method),
        Reader::Editor => as_written(method),
    });
    let allow = (!deprecated.is_empty()).then(|| quote!(#[allow(deprecated)]));
    let aliased = at_attribute(name);
    let alias_visibility = &context.visibility;
    // `self::` prefers the trait to a glob's item with its name, but does not reach a trait in a function.
    let module = matches!(context.reader, Reader::Reviewer(_)).then(|| quote!(self::));
    let documentation = format!(" An alias of [`{}`], the trait that servers implement.", name.unraw());
    let hint = hint(attributes);
    let export = context.allow_export();
    quote! {
        #(#attributes)*
        #hint
        #visibility #token #name: #supertraits #plus #private::Send + #private::Sync + 'static #clause {
            #(#methods)*
        }

        #[doc = #documentation]
        #(#hidden)*
        #allow
        #export
        #alias_visibility use #module #aliased as #handler;
    }
}

/// Keeps the `async fn`, which an editor copies into implementations. It does not check that their futures are `Send`.
fn as_written(method: &Method) -> TokenStream {
    TraitItemFn { attrs: method.attributes.kept.clone(), ..method.original.clone() }.into_token_stream()
}

/// Generates a line of documentation that recommends `async fn`, since rustdoc does not show the method as `async`. If
/// the user has not documented the method, no line is generated, so that `missing_docs` applies.
fn hint(attributes: &[Attribute]) -> Option<TokenStream> {
    let is_documented = attributes.iter().any(|attribute| attribute.path().is_ident("doc"));
    is_documented.then(|| quote!(#[doc = ""] #[doc = " Implement the methods as `async fn`."]))
}

/// Replaces `async fn` with a function that returns a future. An `async fn` in a trait cannot require `Send`, which the
/// server needs.
fn signature(private: &TokenStream, method: &Method) -> TokenStream {
    let attributes = &method.attributes.kept;
    let signature = &method.original.sig;
    let token = signature.fn_token;
    let ident = &signature.ident;
    let inputs = &signature.inputs;
    let end = default_body(private, method).unwrap_or_else(|| method.original.semi_token.to_token_stream());
    // If a handler's future is not `Send`, rustc's error points to this method.
    let span = generated_at(signature.asyncness.span());
    let output = output(private, &method.output);
    let private = located(private, span);
    // Lints refer to the span from the first to the last token of the return type. With the user's spans, they point to
    // the user's code instead of the macro.
    let (first, last) = ends(method.original.sig.output.to_token_stream());
    let opaque = quote_spanned!(first=> impl);
    let close = quote_spanned!(last=> >);
    let future = quote_spanned!(span=> #opaque #private::Send + #private::Future<Output = #output #close);
    quote! {
        #(#attributes)*
        #token #ident(#inputs) -> #future #end
    }
}

/// Wraps the default body of a method in a future, if it has one.
fn default_body(private: &TokenStream, method: &Method) -> Option<TokenStream> {
    let block = method.original.default.as_ref()?;
    let statements = &block.stmts;
    // The names of arguments are part of the contract, so an unused one cannot get an underscore. Naming them also
    // moves them into the future, as in an `async fn`.
    let arguments = method.arguments.iter().chain(method.requests.iter().map(|requests| &requests.argument));
    let span = generated_at(block.span());
    let captures = arguments.map(|Argument { name, .. }| {
        if name.unraw().to_string().starts_with('_') {
            quote!(#private::capture!(#name);)
        } else {
            quote_spanned!(span=> let _ = &#name;)
        }
    });
    // An async block has no return type, which `return` and the last expression need for coercions.
    let return_type = match &method.output {
        Output::Value(output) => Some(quote! {
            if let #private::Option::Some(output) = #private::Option::<#output>::None {
                return output;
            }
        }),
        Output::Stream(_) => None,
    };
    Some(quote_spanned! {span=>
        {
            async move {
                #(#captures)*
                #return_type
                #(#statements)*
            }
        }
    })
}

/// Returns the spans of the first and the last token.
fn ends(tokens: TokenStream) -> (Span, Span) {
    let mut tokens = tokens.into_iter();
    let first = tokens.next();
    let last = tokens.last().or_else(|| first.clone()).map(|token| match token {
        TokenTree::Group(group) => group.span_close(),
        token => token.span(),
    });
    (first.map_or_else(Span::call_site, |token| token.span()), last.unwrap_or_else(Span::call_site))
}

/// Returns the output type of the future that a method returns. Adds `Send` to the bounds of a stream.
fn output(private: &TokenStream, output: &Output) -> Type {
    match output {
        Output::Value(output) => Type::clone(output),
        Output::Stream(responses) => {
            let mut output = responses.original.clone();
            if let Some(stream) = stream::responses_mut(&mut output) {
                let span = generated_at(stream.span());
                let private = located(private, span);
                stream.bounds.push(parse_quote_spanned!(span=> #private::Send));
            }
            output
        }
    }
}
