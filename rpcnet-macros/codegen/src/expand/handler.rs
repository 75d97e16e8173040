//! Generates the trait that servers implement: the user's trait, whose methods return futures that are `Send`.

use proc_macro2::{Span, TokenStream, TokenTree};
use quote::{ToTokens, format_ident, quote, quote_spanned};
use syn::ext::IdentExt;
use syn::spanned::Spanned;
use syn::{Attribute, ItemTrait, Signature, TraitItem, TraitItemConst, TraitItemFn, Type, parse_quote_spanned};

use super::{Context, Reader, supertraits};
use crate::model::{Argument, Method, Output, Service};
use crate::names::{at_attribute, generated_at, located, mentions};
use crate::options::is_rpc;
use crate::stream;

pub(super) fn expand(context: &Context<'_>) -> TokenStream {
    let service = context.service;
    let definition = if service.async_trait.is_used() { without_options(service) } else { with_send_futures(context) };
    TokenStream::from_iter([definition, supertraits::marker(context).into_token_stream(), alias(context)])
}

/// Generates the second name of the trait.
fn alias(context: &Context<'_>) -> TokenStream {
    let Context { names, private, visibility, hidden, deprecated, .. } = context;
    let (name, handler) = (at_attribute(&names.service), &names.handler);
    let allow = (!deprecated.is_empty()).then(|| quote!(#[allow(deprecated)]));
    let documentation = format!(" An alias of [`{}`], the trait that servers implement.", name.unraw());
    let export = context.allow_export();
    let start = quote!(#[doc = #documentation] #(#hidden)* #allow #export #visibility use);
    match context.reader {
        Reader::Reviewer(_) => quote!(#start self::#name as #handler;),
        Reader::Compiler if !visibility.is_empty() => {
            let mark = format_ident!("__mark_of_{}_{:x}", name.unraw(), digest(context.service));
            let module = format_ident!("__alias_of_{}", name.unraw());
            quote!(#private::alias! { #mark, #module, #start #name as #handler; })
        }
        Reader::Compiler | Reader::Editor => quote!(#start #name as #handler;),
    }
}

/// Tells the service of a function from one with the same name in the module around it.
fn digest(service: &Service) -> u32 {
    const FACTOR: u32 = 31;
    let text = service.original.to_token_stream().to_string();
    let visible = text.bytes().filter(u8::is_ascii_alphanumeric);
    visible.fold(0, |digest, byte| digest.wrapping_mul(FACTOR).wrapping_add(byte.into()))
}

/// Returns the trait as it is written, for `#[async_trait]`. Further bounds would break implementations such as for `&T`.
pub(super) fn without_options(service: &Service) -> TokenStream {
    let mut definition = service.original.clone();
    definition.attrs.retain(|attribute| !is_rpc(attribute.path()));
    for item in &mut definition.items {
        remove_options(item);
    }
    definition.into_token_stream()
}

fn remove_options(item: &mut TraitItem) {
    if let TraitItem::Fn(TraitItemFn { attrs, .. }) | TraitItem::Const(TraitItemConst { attrs, .. }) = item {
        attrs.retain(|attribute| !is_rpc(attribute.path()));
    }
}

fn with_send_futures(context: &Context<'_>) -> TokenStream {
    let Context { service, private, .. } = context;
    let ItemTrait { attrs, vis, trait_token, ident, generics, supertraits, items, .. } = &service.original;
    let plus = (!supertraits.is_empty() && !supertraits.trailing_punct()).then(|| quote!(+));
    let owns_data = (!service.is_implemented()).then(|| quote!(+ 'static));
    let clause = &generics.where_clause;
    let associated = items.iter().filter(|item| matches!(item, TraitItem::Const(_) | TraitItem::Type(_)));
    let mut associated = Vec::from_iter(associated.cloned());
    associated.iter_mut().for_each(remove_options);
    let bodies: TokenStream = service.methods.iter().map(|method| method.original.default.to_token_stream()).collect();
    let methods = service.methods.iter().chain(&service.local).map(|method| {
        // The future of a skipped method must be `Send` only if a default body awaits it.
        let is_served = !method.options.skip || mentions(&bodies, method.ident());
        let needs_send = context.reader != Reader::Editor && method.original.sig.asyncness.is_some() && is_served;
        if needs_send { signature(private, method) } else { as_written(method) }
    });
    let hint = hint(attrs);
    quote! {
        #(#attrs)*
        #hint
        #vis #trait_token #ident #generics: #supertraits #plus #private::Send + #private::Sync #owns_data #clause {
            #(#associated)*
            #(#methods)*
        }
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
    let Signature { safety, fn_token, ident, generics, inputs, .. } = signature;
    let clause = &generics.where_clause;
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
        #safety #fn_token #ident #generics(#inputs) -> #future #clause #end
    }
}

/// Wraps the default body of a method in a future, if it has one.
fn default_body(private: &TokenStream, method: &Method) -> Option<TokenStream> {
    let block = method.original.default.as_ref()?;
    let statements = &block.stmts;
    // The names of arguments are part of the contract, so an unused one cannot get an underscore. Naming them also
    // moves them into the future, as in an `async fn`.
    let inputs = method.original.sig.inputs.to_token_stream();
    let arguments = method.inputs().filter(|argument| mentions(&inputs, &argument.name.unraw()));
    let span = generated_at(block.span());
    let captures = arguments.map(|Argument { name, .. }| {
        if name.unraw().to_string().starts_with('_') {
            quote!(#private::capture!(#name);)
        } else {
            quote_spanned!(span=> let _ = &#name;)
        }
    });
    // An async block has no return type, which `return` and the last expression need for coercions.
    let output = method.output.whole();
    let return_type = (!stream::has_opaque_part(output)).then(|| {
        quote! {
            if let #private::Option::Some(output) = #private::Option::<#output>::None {
                return output;
            }
        }
    });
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
