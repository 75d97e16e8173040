//! Finds the reasons why a client cannot implement its trait, and lets rustc print them where a program needs that.

use proc_macro2::{Ident, Span, TokenStream};
use quote::{ToTokens, quote};
use syn::{TraitItem, TraitItemConst, TraitItemType};

use super::Context;
use super::implementation::{Parts, function};
use crate::model::{Attributes, Constant, Method, Output, Service, StreamForm};
use crate::names::{at_attribute, generated_at, located, mentions};
use crate::returned::Returned;
use crate::{borrowed, stream};

/// The reasons that the tokens show. The bounds of a real implementation cover the others.
pub(super) struct Obstacles<'a> {
    /// A trait in rpcnet's module `obstacles`.
    kind: TokenStream,
    items: Vec<&'a Ident>,
}

impl<'a> Obstacles<'a> {
    pub(super) fn find(service: &'a Service) -> Option<Self> {
        // The bounds of a real implementation cover a method with a `cfg`, if a placeholder can be its body.
        let needs_body = |method: &&Method| {
            method.client_body().is_none()
                && (method.attributes.cfgs.is_empty() || stream::has_opaque_part(method.output.whole()))
        };
        let unknown = constants(service).filter(|constant| constant.client_value().is_none());
        let values = types(service).map(|item| &item.ident).chain(unknown.map(|constant| &constant.original.ident));
        let plain =
            service.methods.iter().filter(needs_body).filter(|method| method.output.returned() == Returned::Plain);
        let local = service.local.iter().filter(needs_body);
        let local = local.filter(|method| method.original.default.is_none() && !can_refuse(method));
        let mut kinds: Vec<(TokenStream, Vec<&Ident>)> = vec![
            (quote!(HasValue), values.collect()),
            (quote!(ReturnsResult), plain.map(Method::ident).collect()),
            (quote!(HasBody), local.map(Method::ident).collect()),
        ];
        kinds.retain(|(_, items)| !items.is_empty());
        let kind = match &*kinds {
            _ if !service.is_implemented() => return Some(Self { kind: quote!(HasOption), items: Vec::new() }),
            [] => return None,
            [(only, _)] => only.clone(),
            _ => quote!(HasItems),
        };
        Some(Self { kind, items: kinds.into_iter().flat_map(|(_, items)| items).collect() })
    }

    /// Generates a type for each item that has none. rustc prints a type without its path if the name occurs once.
    pub(super) fn declarations(&self, context: &Context<'_>) -> TokenStream {
        let mut names =
            Vec::from_iter(self.items.iter().filter(|item| !has_type(context, item)).map(|item| at_attribute(item)));
        names.dedup();
        quote!(mod __item { #(pub struct #names;)* })
    }

    /// Returns an implementation whose bound never holds. `None` if the trait has an item for which nothing can stand.
    pub(super) fn parts(&self, context: &Context<'_>) -> Option<Parts> {
        let Context { service, private, .. } = context;
        let is_required = |method: &&Method| method.original.default.is_none();
        if types(service).any(|item| !item.generics.params.is_empty())
            || service.local.iter().filter(is_required).any(|method| stream::has_opaque_part(method.output.whole()))
        {
            return None;
        }
        let kind = &self.kind;
        let obstacle = quote!(#private::obstacles::#kind);
        let items = self.items.iter().map(|item| {
            let module = if has_type(context, item) { context.names.types.to_token_stream() } else { quote!(__item) };
            let item = at_attribute(item);
            quote!(#module::#item)
        });
        // The type must be local, so that rustc knows that it never implements the trait.
        let (table, items) = (&context.names.methods, Vec::from_iter(items));
        let obstacle = match &*items {
            [] => quote!(#obstacle<()>),
            [only] => quote!(#obstacle<#only>),
            _ => quote!(#obstacle<(#(#items),*)>),
        };
        let span = self.items.first().map_or_else(Span::call_site, |first| generated_at(first.span()));
        let mut parts = Parts::default();
        parts.bounds.push(located(&quote!(for<'never> #table: #obstacle), span));
        for TraitItemType { attrs, ident, bounds, .. } in types(service) {
            let cfgs = Attributes::sort(attrs).cfgs;
            parts.bounds.push(quote!(for<'never> <#table as #obstacle>::Type: #bounds));
            parts.items.extend(quote!(#(#cfgs)* type #ident = <#table as #obstacle>::Type;));
        }
        for Constant { original: TraitItemConst { ident, ty, .. }, attributes, .. } in constants(service) {
            let cfgs = &attributes.cfgs;
            parts.items.extend(quote!(#(#cfgs)* const #ident: #ty = #private::obstacles::value();));
        }
        for method in service.methods.iter().chain(&service.local).filter(is_required) {
            // An `impl Stream` needs a type.
            let output = match &method.output {
                Output::Stream(stream) if stream.form == StreamForm::Opaque && stream.is_in_result => {
                    quote!(#private::Result<#private::NoStream<_>, _>)
                }
                Output::Stream(stream) if stream.form == StreamForm::Opaque => quote!(#private::NoStream<_>),
                Output::Stream(_) | Output::Value(_) => quote!(_),
            };
            parts.items.extend(function(context, method, None, quote!(#private::obstacles::value::<#output>())));
        }
        Some(parts)
    }
}

/// Returns whether the type of a served method can stand for `item`. It is private, so no associated type may name it.
fn has_type(context: &Context<'_>, item: &Ident) -> bool {
    let service = context.service;
    types(service).next().is_none()
        && service.methods.iter().any(|method| method.ident() == item && method.attributes.cfgs.is_empty())
}

/// Returns the associated types other than the error.
fn types(service: &Service) -> impl Iterator<Item = &TraitItemType> {
    service.original.items.iter().filter_map(|item| match item {
        TraitItem::Type(item) if !service.is_open_error(&item.ident) => Some(item),
        _ => None,
    })
}

/// Returns the associated constants without a default.
fn constants(service: &Service) -> impl Iterator<Item = &Constant> {
    service.constants.iter().filter(|constant| constant.original.default.is_none())
}

/// Returns whether a client can implement a skipped method by returning an error.
pub(super) fn can_refuse(method: &Method) -> bool {
    let output = method.output.whole();
    let error = stream::without_value(output);
    let mut parameters = method.original.sig.generics.type_params();
    method.options.skip
        && stream::is_named_result(output)
        && !stream::has_opaque_part(output)
        && !borrowed::borrows(&error)
        && !parameters.any(|parameter| mentions(&error.to_token_stream(), &parameter.ident))
}
