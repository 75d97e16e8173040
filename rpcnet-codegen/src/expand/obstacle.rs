//! Finds the reason why a client cannot implement its trait, and lets rustc print it where a program needs that.

use proc_macro2::{Ident, TokenStream};
use quote::{ToTokens, quote};
use syn::{TraitItem, TraitItemConst, TraitItemType};

use super::Context;
use super::implementation::{Parts, function};
use crate::model::{Attributes, Method, Output, Service, StreamForm};
use crate::names::{at_attribute, mentions};
use crate::returned::Returned;
use crate::{borrowed, stream};

/// A reason that the tokens show. The bounds of a real implementation cover the others.
pub(super) struct Obstacle<'a> {
    /// A trait in rpcnet's module `obstacles`.
    kind: TokenStream,
    item: &'a Ident,
}

impl<'a> Obstacle<'a> {
    pub(super) fn find(service: &'a Service) -> Option<Self> {
        let option = (!service.is_implemented()).then_some(&service.original.ident);
        let value = types(service).map(|item| &item.ident).chain(constants(service).map(|item| &item.ident)).next();
        // The bounds of a real implementation cover a method with a `cfg`, if a placeholder can be its body.
        let is_certain =
            |method: &&Method| method.attributes.cfgs.is_empty() || stream::has_opaque_part(method.output.whole());
        let plain =
            service.methods.iter().filter(is_certain).find(|method| method.output.returned() == Returned::Plain);
        let local = service
            .local
            .iter()
            .filter(is_certain)
            .find(|method| method.original.default.is_none() && !can_refuse(method));
        let candidates = [
            (quote!(HasOption), option),
            (quote!(HasValue), value),
            (quote!(ReturnsResult), plain.map(Method::ident)),
            (quote!(HasBody), local.map(Method::ident)),
        ];
        candidates.into_iter().find_map(|(kind, item)| Some(Self { kind, item: item? }))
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
        let (kind, item) = (&self.kind, at_attribute(self.item));
        let obstacle = quote!(#private::obstacles::#kind);
        let mut parts = Parts { declarations: quote!(mod __item { pub enum #item {} }), ..Parts::default() };
        parts.bounds.push(quote!(for<'never> __item::#item: #obstacle));
        for TraitItemType { attrs, ident, bounds, .. } in types(service) {
            let cfgs = Attributes::sort(attrs).cfgs;
            parts.bounds.push(quote!(for<'never> <__item::#item as #obstacle>::Type: #bounds));
            parts.items.extend(quote!(#(#cfgs)* type #ident = <__item::#item as #obstacle>::Type;));
        }
        for TraitItemConst { attrs, ident, ty, .. } in constants(service) {
            let cfgs = Attributes::sort(attrs).cfgs;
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

/// Returns the associated types other than the error.
fn types(service: &Service) -> impl Iterator<Item = &TraitItemType> {
    service.original.items.iter().filter_map(|item| match item {
        TraitItem::Type(item) if !service.is_open_error(&item.ident) => Some(item),
        _ => None,
    })
}

/// Returns the associated constants without a default.
fn constants(service: &Service) -> impl Iterator<Item = &TraitItemConst> {
    service.original.items.iter().filter_map(|item| match item {
        TraitItem::Const(item) if item.default.is_none() => Some(item),
        _ => None,
    })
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
