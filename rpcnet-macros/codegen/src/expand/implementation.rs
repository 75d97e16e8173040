//! Generates the implementations of the trait for its client, and for rpcnet's `Remote`.
//!
//! Their bounds are higher-ranked. If one does not hold, rustc then omits the implementation instead of reporting it.

use std::collections::HashSet;
use std::mem;

use proc_macro2::{Delimiter, Ident, Span, TokenStream, TokenTree};
use quote::{ToTokens, format_ident, quote};
use syn::visit_mut::VisitMut;
use syn::{FnArg, ItemImpl, TraitItem, TraitItemConst, Type, parse_quote};

use super::defaults::Defaults;
use super::obstacle::{Obstacles, can_refuse};
use super::returned::{ReturnType, parts_of_result};
use super::sent::Replaceable;
use super::{Context, Reader, allows_for_users, call};
use crate::model::{Method, Output, StreamForm, future_output};
use crate::names::{Names, at_attribute, mentions, unused};
use crate::returned::Returned;
use crate::sent_error::{OpenError, SentError};
use crate::{members, stream};

pub(super) fn expand(context: &Context<'_>) -> Option<TokenStream> {
    let Context { service, names, private, allows, .. } = context;
    let Some(implement) = service.implement() else {
        // These forms suggest that the trait has callers. Any other service would only compile more slowly.
        let has_callers = !service.local.is_empty() || service.methods.iter().any(Method::borrows);
        return has_callers.then(|| implementations(context, [Target::Client].into_iter()));
    };
    let channel = &names.channel;
    let client = Names::path_of(&names.client);
    let targets =
        implement.client.then_some(Target::Client).into_iter().chain(implement.remote.then_some(Target::Remote));
    let implementations = implementations(context, targets);
    Some(quote! {
        #(#allows)*
        #[doc(hidden)]
        impl<#channel: #private::Channel> #private::Calls for #client<#channel> {
            type Channel = #channel;

            fn caller(this: &Self) -> #private::Caller<#channel> {
                #private::Clone::clone(&this.caller)
            }
        }

        #implementations
    })
}

#[derive(Clone, Copy)]
enum Target {
    Client,
    Remote,
}

/// The content of an implementation.
#[derive(Default)]
pub(super) struct Parts {
    pub(super) items: TokenStream,
    pub(super) bounds: Vec<TokenStream>,
    /// The private items that the bounds use.
    pub(super) declarations: TokenStream,
    /// The items that take the place of `declarations` which a `cfg` has removed. A bound cannot have a `cfg`.
    pub(super) fallbacks: TokenStream,
}

fn implementations(context: &Context<'_>, targets: impl Iterator<Item = Target>) -> TokenStream {
    let obstacles = Obstacles::find(context.service);
    let Defaults { bounds, scopes } = Defaults::of(context);
    let all: TokenStream =
        targets.filter_map(|target| implementation(context, target, obstacles.as_ref(), &bounds)).collect();
    if all.is_empty() {
        return all;
    }
    within(all, scopes.into_iter().chain(obstacles.map(|obstacles| obstacles.declarations(context))))
}

/// Puts `code` into nested blocks that declare the items of `scopes`. The first one is the innermost.
fn within(code: TokenStream, scopes: impl IntoIterator<Item = TokenStream>) -> TokenStream {
    let scopes = scopes.into_iter().filter(|items| !items.is_empty());
    scopes.fold(code, |inner, items| quote!(const _: () = { #items #inner };))
}

fn implementation(
    context: &Context<'_>,
    target: Target,
    obstacle: Option<&Obstacles<'_>>,
    defaults: &[TokenStream],
) -> Option<TokenStream> {
    let Context { service, names, private, allows, .. } = context;
    let Parts { items, bounds, declarations, fallbacks } = match obstacle {
        None => Body { context, target, conversions: Vec::new() }.parts(),
        Some(obstacle) if context.reader == Reader::Compiler => obstacle.parts(context)?,
        Some(_) => return None,
    };
    let hidden = obstacle.map(|_| quote!(#[doc(hidden)]));
    let (bound, implementor) = match target {
        Target::Client => (quote!(Channel), Names::path_of(&names.client)),
        Target::Remote => (quote!(Calls), quote!(#private::Remote)),
    };
    let (original, channel, name) = (&service.original, &names.channel, at_attribute(&names.service));
    let (_, arguments, clause) = original.generics.split_for_impl();
    let predicates = clause.iter().flat_map(|clause| &clause.predicates);
    let supertraits = Some(&original.supertraits).filter(|bounds| !bounds.is_empty()).into_iter();
    let sent = service.sent_for_open_error();
    let own_error = original.items.iter().find_map(|item| match item {
        TraitItem::Type(item) if service.is_open_error(&item.ident) => Some(at_attribute(&item.ident)),
        _ => None,
    });
    let definition = own_error.iter();
    let attributes = &service.async_trait.attributes;
    let mut item: ItemImpl = parse_quote! {
        #(#allows)*
        #hidden
        #(#attributes)*
        impl<#channel: #private::#bound> #name #arguments for #implementor<#channel>
        where
            #(Self: #supertraits,)*
            #(#predicates,)*
            #(#bounds,)*
            #(#defaults,)*
        {
            #(type #definition = #sent;)*
            #items
        }
    };
    // The associated type of a supertrait stays, because the implementation of that trait defines it.
    let is_own = |open: &&OpenError| own_error.is_some() || matches!(open, OpenError::Parameter(_));
    if let Some(open) = service.open_error.as_ref().filter(is_own) {
        open.replacer(&sent).visit_item_impl_mut(&mut item);
    }
    Some(within(item.into_token_stream(), [declarations, fallbacks]))
}

/// Generates a method of an implementation. Arguments for which `names` has none are ignored.
pub(super) fn function(
    context: &Context<'_>,
    method: &Method,
    names: impl IntoIterator<Item = Ident>,
    body: TokenStream,
) -> TokenStream {
    let mut signature = method.original.sig.clone();
    signature.ident = context.namesake(method);
    let mut names = names.into_iter();
    for input in &mut signature.inputs {
        if let FnArg::Typed(argument) = input {
            argument.pat = names.next().map_or_else(|| parse_quote!(_), |name| parse_quote!(#name));
        }
    }
    let cfgs = &method.attributes.cfgs;
    let allows = allows_for_users(&method.attributes);
    // `clippy::unused_async_trait_impl` reports a body that awaits nothing. An `allow` would be an error under `forbid`.
    let is_immediate = signature.asyncness.is_some() && !mentions(&body, &Ident::new("await", Span::call_site()));
    let wait = is_immediate.then(|| quote!(#[cfg(clippy)] ::core::future::ready(()).await;));
    let body = if context.reader == Reader::Editor { quote!(loop {}) } else { quote!(#wait #body) };
    let body = if future_output(&signature).is_some() { quote!(async move { #body }) } else { body };
    quote!(#(#cfgs)* #(#allows)* #signature { #body })
}

/// Replaces each `self` that is a value with `variable`.
fn with_receiver(tokens: TokenStream, variable: &Ident) -> TokenStream {
    let mut result = TokenStream::new();
    let mut tokens = tokens.into_iter().peekable();
    while let Some(token) = tokens.next() {
        let starts_path = matches!(tokens.peek(), Some(TokenTree::Punct(next)) if next.as_char() == ':');
        result.extend([match token {
            TokenTree::Ident(ident) if ident == "self" && !starts_path => variable.clone().into(),
            TokenTree::Group(group) => members::regrouped(&group, with_receiver(group.stream(), variable)),
            other => other,
        }]);
    }
    result
}

/// Passes the future of each `self.method(..)` to `function`.
fn with_wrapped_calls(tokens: TokenStream, method: &Ident, function: &TokenStream) -> TokenStream {
    let mut result = Vec::new();
    for token in tokens {
        result.push(match token {
            TokenTree::Group(group) => members::regrouped(&group, with_wrapped_calls(group.stream(), method, function)),
            other => other,
        });
        if let Some([TokenTree::Ident(this), TokenTree::Punct(dot), TokenTree::Ident(name), TokenTree::Group(list)]) =
            result.last_chunk()
            && (this == "self" && dot.as_char() == '.' && name == method && list.delimiter() == Delimiter::Parenthesis)
        {
            let call = [this.clone().into(), dot.clone().into(), name.clone().into(), TokenTree::from(list.clone())];
            result.truncate(result.len() - call.len());
            result.extend(quote!(#function(#(#call)*)));
        }
    }
    result.into_iter().collect()
}

/// Generates the methods of an implementation, and collects the conversions that they use.
struct Body<'a> {
    context: &'a Context<'a>,
    target: Target,
    conversions: Vec<(&'a Method, Type)>,
}

impl<'a> Body<'a> {
    fn parts(mut self) -> Parts {
        let Context { service, private, reader, .. } = self.context;
        let mut parts = Parts::default();
        for constant in &service.constants {
            let (TraitItemConst { ident, ty, .. }, cfgs) = (&constant.original, &constant.attributes.cfgs);
            let allows = allows_for_users(&constant.attributes);
            let item = |value| quote!(#(#cfgs)* #(#allows)* const #ident: #ty = #value;);
            parts.items.extend(constant.client_value().map(item));
        }
        for method in &service.methods {
            parts.items.extend(self.on_client(method).unwrap_or_else(|| self.remote(method)));
        }
        for method in &service.local {
            let is_required = method.original.default.is_none();
            parts.items.extend(self.on_client(method).or_else(|| is_required.then(|| self.skipped(method))));
        }
        let mut seen = HashSet::new();
        for (index, (method, mut conversion)) in self.conversions.into_iter().enumerate() {
            // An alias can have the conditions and the lint levels of its method.
            if !(method.attributes.cfgs.is_empty() && method.attributes.allows.is_empty()) {
                let alias = format_ident!("__Conversion{index}");
                let attributes = self.context.attributes_of(method);
                let mut aliased = mem::replace(&mut conversion, parse_quote!(#alias));
                let (mut parameter, mut fallback) = (None, quote!(()));
                // An alias cannot name an open error, so it gets that as a parameter.
                if let Some(open) = service.open_error.as_ref().filter(|_| service.closed(aliased.clone()) != aliased) {
                    open.replacer(&parse_quote!(__Error)).visit_type_mut(&mut aliased);
                    (parameter, fallback) = (Some(quote!(<__Error>)), quote!(#private::PhantomData<__Error>));
                    let error = open.ty();
                    conversion = parse_quote!(#alias<#error>);
                }
                parts.declarations.extend(quote!(#attributes type #alias #parameter = #aliased;));
                parts.fallbacks.extend(quote!(type #alias #parameter = #fallback;));
            }
            if seen.insert(conversion.clone()) {
                parts.bounds.push(quote!(for<'optional> #conversion: #private::Available));
            }
        }
        if *reader == Reader::Editor { Parts { items: parts.items, ..Parts::default() } } else { parts }
    }

    /// Generates a method with the body of its option `on_client`, in which `self` is the generated client.
    fn on_client(&self, method: &Method) -> Option<TokenStream> {
        let Context { service, names, private, .. } = self.context;
        let mut body = method.client_body()?.clone();
        let is_served = service.methods.iter().any(|served| served.ident() == method.ident());
        if is_served && method.output.returned() != Returned::Result {
            body = with_wrapped_calls(body, method.ident(), &quote!(#private::log_failure));
        }
        let arguments = Vec::from_iter(method.inputs().map(|argument| argument.name.clone()));
        if let Some(receiver) = method.original.sig.receiver()
            && mentions(&body, &receiver.self_token.into())
        {
            let (this, client) = (receiver.self_token, Names::path_of(&names.client));
            let value = match self.target {
                Target::Client => this.to_token_stream(),
                Target::Remote => quote!(&#client { caller: #private::Calls::caller(&#this.0) }),
            };
            let variable = unused("client", &quote!(#body #(#arguments)*));
            body = TokenStream::from_iter([quote!(let #variable = #value;), with_receiver(body, &variable)]);
        }
        let body = quote!(#(#private::capture!(#arguments);)* #body);
        Some(function(self.context, method, arguments, body))
    }

    fn remote(&mut self, method: &'a Method) -> TokenStream {
        let context = self.context;
        let private = &context.private;
        let receiver = method.original.sig.receiver().map(|receiver| receiver.self_token);
        let caller = match self.target {
            Target::Client => quote!(#receiver.caller),
            Target::Remote => quote!(#private::Calls::caller(&#receiver.0)),
        };
        let call = call::invocation(context, method, |requests| quote!(#private::fallible_requests(#requests)));
        let [value, error] = ReturnType::of(context, method).parts();
        let detected = Replaceable::response(context, method).map(|response| response.rule());
        let response = self.conversion(method, [&value, &error], method.output.responded(), detected);
        let converted = match &method.output {
            Output::Value(_) => quote!(#response.value(result)),
            Output::Stream(responses) => {
                let items = match responses.form {
                    StreamForm::Opaque => quote!(#response.items(result)),
                    StreamForm::Boxed => quote!(#private::Box::new(#response.items(result))),
                    StreamForm::Pinned => quote!(#private::Box::pin(#response.items(result))),
                };
                if responses.is_in_result {
                    let detected = Replaceable::start(context, method).map(|start| start.rule());
                    let start = self.error_conversion(method, Some(error), detected);
                    quote! {
                        match result {
                            #private::Result::Ok(_) => #private::Result::Ok(#items),
                            #private::Result::Err(error) => #private::Result::Err(#start.error(error)),
                        }
                    }
                } else {
                    items
                }
            }
        };
        let names = method.inputs().map(|argument| call::variable(context, argument));
        function(context, method, names, quote!(let result = #caller.#call.await; #converted))
    }

    fn skipped(&mut self, method: &'a Method) -> TokenStream {
        let private = &self.context.private;
        if !can_refuse(method) {
            // The method has a `cfg`, because it would otherwise be an obstacle.
            self.conversions.push((method, parse_quote!(#private::obstacles::LocalMethod)));
            return function(self.context, method, None, quote!(#private::obstacles::value()));
        }
        let name = format!("{}.{}", self.context.service.wire_name(), method.wire_name());
        let named = match &method.sent_error {
            SentError::Named(named) => Some(named.to_token_stream()),
            SentError::Declared | SentError::Detected => None,
        };
        let conversion = self.error_conversion(method, named, None);
        function(self.context, method, None, quote!(#private::Result::Err(#conversion.skipped(#name))))
    }

    /// Returns the conversion to the error of the method's outermost `Result`. By default, that error is the `sent` one.
    fn error_conversion(
        &mut self,
        method: &'a Method,
        sent: Option<TokenStream>,
        detected: Option<TokenStream>,
    ) -> TokenStream {
        let private = &self.context.private;
        let [_, error] = parts_of_result(private, &stream::without_value(method.output.whole()));
        let declared = parse_quote!(#private::Result<#private::NoError, #error>);
        self.conversion(method, [&quote!(#private::NoError), &sent.unwrap_or(error)], &declared, detected)
    }

    /// Returns an expression for rpcnet's `Conversion` of a sent value and error to the `declared` type.
    fn conversion(
        &mut self,
        method: &'a Method,
        [value, error]: [&TokenStream; 2],
        declared: &Type,
        detected: Option<TokenStream>,
    ) -> TokenStream {
        let private = &self.context.private;
        let rule = match &method.sent_error {
            SentError::Named(_) if self.context.service.closed(declared.clone()) != *declared => {
                quote!(#private::Converted<false>)
            }
            SentError::Named(_) => quote!(#private::Converted<{ #private::probe!(TAKES_RPC_ERROR, #declared) }>),
            SentError::Declared | SentError::Detected => detected.unwrap_or_else(|| quote!(#private::Detected<false>)),
        };
        let conversion: Type = parse_quote!(#private::Conversion<#value, #error, #declared, #rule>);
        let expression = quote!(<#conversion as #private::Available>::GET);
        self.conversions.push((method, conversion));
        expression
    }
}
