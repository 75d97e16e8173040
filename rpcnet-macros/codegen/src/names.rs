//! The identifiers of the generated items.

use proc_macro2::{Ident, Span, TokenStream, TokenTree};
use quote::{ToTokens, format_ident, quote};
use syn::ext::IdentExt;

use crate::model::{Method, Service};

/// Methods that the standard library provides for all types. They take `self` by value, so `client.into()` finds them
/// before any method that takes `&self`.
pub(crate) const SHADOWED: [&str; 2] = ["into", "try_into"];

/// The methods that each generated client has. Methods of a service cannot have these names.
pub(crate) const RESERVED_BY_CLIENT: [&str; 4] = ["new", "with_timeout", "with_metadata", "with_response_metadata"];

/// The constructor of clients that gives way to a method with its name, because `new` can replace it.
pub(crate) const CONNECT: &str = "connect";

/// The constant with the descriptor of the service. Methods of a service cannot have this name.
pub(crate) const TABLE: &str = "SERVICE";

/// The names of the generated items of a service.
pub(crate) struct Names {
    pub(crate) service: Ident,
    pub(crate) handler: Ident,
    pub(crate) methods: Ident,
    /// The module with a type for each method. It is private because the user's types may be less visible than the
    /// trait.
    pub(crate) types: Ident,
    pub(crate) client: Ident,
    /// The blocking client, if the service has the option `blocking`.
    pub(crate) blocking: Option<Ident>,
    pub(crate) server: Ident,
    /// The client's type parameter for its channel.
    pub(crate) channel: Ident,
    /// The type parameter for the stream of requests in the client's methods.
    pub(crate) requests: Ident,
    /// The server's type parameter for the handler.
    pub(crate) implementor: Ident,
}

impl Names {
    pub(crate) fn of(service: &Service) -> Self {
        let name = &service.original.ident;
        let items = &service.options.items;
        let stem = items.stem.as_ref().unwrap_or(name);
        let mut signatures = name.to_token_stream();
        let methods = service.methods.iter().chain(&service.local);
        signatures.extend(methods.map(|method| method.original.sig.to_token_stream()));
        signatures.extend(service.methods.iter().map(|method| method.options.error.to_token_stream()));
        let bodies = service.methods.iter().chain(&service.local).filter_map(Method::client_body);
        signatures.extend(bodies.cloned());
        service.options.error.to_tokens(&mut signatures);
        service.original.supertraits.to_tokens(&mut signatures);
        Self {
            service: name.clone(),
            handler: at_attribute(&items.handler.clone().unwrap_or_else(|| beside(name, "Handler"))),
            methods: items.methods.as_ref().map_or_else(|| beside(stem, "Methods"), generated),
            types: format_ident!("__{}", name.unraw(), span = Span::call_site()),
            client: items.client.as_ref().map_or_else(|| beside(stem, "Client"), generated),
            blocking: service.options.blocking.then(|| match &items.client {
                Some(client) => beside(client, "Blocking"),
                None => beside(stem, "BlockingClient"),
            }),
            server: items.server.as_ref().map_or_else(|| beside(stem, "Server"), generated),
            channel: unused("C", &signatures),
            requests: unused("S", &signatures),
            implementor: unused("H", &signatures),
        }
    }

    /// Returns the same names, with the span of the attribute for all generated ones.
    pub(crate) fn at_attribute(self) -> Self {
        Self {
            methods: at_attribute(&self.methods),
            client: at_attribute(&self.client),
            blocking: self.blocking.as_ref().map(at_attribute),
            server: at_attribute(&self.server),
            ..self
        }
    }

    /// Returns the module in which a client or the server is defined.
    pub(crate) fn module_of(name: &Ident) -> Ident {
        format_ident!("__{}", name.unraw(), span = Span::call_site())
    }

    /// Returns the path of a client or the server.
    pub(crate) fn path_of(name: &Ident) -> TokenStream {
        let module = Self::module_of(name);
        quote!(#module::#name)
    }

    /// Returns a documentation link from such a module to the trait.
    pub(crate) fn link_from_module(&self) -> String {
        let service = self.service.unraw();
        format!("[`{service}`](super::{service})")
    }
}

/// Marks `ident` as generated, but keeps its location for errors. Style lints ignore generated identifiers.
pub(crate) fn generated(ident: &Ident) -> Ident {
    let mut ident = ident.clone();
    ident.set_span(generated_at(ident.span()));
    ident
}

/// Returns a span that has the same location, but is marked as generated.
pub(crate) fn generated_at(span: Span) -> Span {
    Span::call_site().located_at(span)
}

/// Sets the span of all `tokens`, so that rustc reports errors exactly there. With mixed spans, it would mark
/// everything between them.
pub(crate) fn located(tokens: &TokenStream, span: Span) -> TokenStream {
    let located = tokens.clone().into_iter().map(|mut token| {
        token.set_span(span);
        token
    });
    located.collect()
}

/// Returns the name of the trait with a suffix. Its span is that of the trait, for "go to definition" and errors about
/// duplicate names.
fn beside(service: &Ident, suffix: &str) -> Ident {
    Ident::new(&format!("{}{suffix}", service.unraw()), generated_at(service.span()))
}

/// Returns `ident` with the span of the attribute. Used for imports: if the name is already in use, rustc suggests
/// renaming the import with `as`, and this suggestion must not point into the user's trait.
pub(crate) fn at_attribute(ident: &Ident) -> Ident {
    let mut ident = ident.clone();
    ident.set_span(Span::call_site());
    ident
}

/// Returns `wanted` as the name of a parameter. Appends underscores until the name does not occur in `signatures`,
/// because one of the two would otherwise hide the other.
pub(crate) fn unused(wanted: &str, signatures: &TokenStream) -> Ident {
    let mut ident = format_ident!("{wanted}", span = Span::call_site());
    while mentions(signatures, &ident) {
        ident = format_ident!("{ident}_");
    }
    ident
}

pub(crate) fn mentions(tokens: &TokenStream, ident: &Ident) -> bool {
    tokens.clone().into_iter().any(|token| match token {
        TokenTree::Ident(other) => other.unraw() == *ident,
        TokenTree::Group(group) => mentions(&group.stream(), ident),
        TokenTree::Punct(_) | TokenTree::Literal(_) => false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(signatures: &str, expected: &str) {
        let tokens = signatures.parse().unwrap_or_default();
        assert_eq!(unused("C", &tokens).to_string(), expected, "{signatures}");
    }

    #[test]
    fn type_parameters_do_not_shadow_user_types() {
        check("fn f(a: A)", "C");
        check("fn f(a: C)", "C_");
        check("fn f(a: Vec<(C, C_)>)", "C__");
    }
}
