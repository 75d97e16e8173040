//! Generates the items of a valid service.
//!
//! All paths start at rpcnet's module `__private`, so that the generated code does not depend on the names in scope,
//! including the prelude.

mod advice;
mod blocking;
mod client;
pub(crate) mod deprecated;
mod description;
pub(crate) mod fallback;
mod handler;
mod methods;
mod modules;
mod returned;
mod server;
mod warnings;

use proc_macro2::TokenStream;
use quote::{ToTokens, quote};
use syn::Attribute;

use crate::Expansion;
use crate::model::Service;
use crate::names::Names;

/// Generates all items of `service`, which must be valid.
pub(crate) fn service(service: &Service) -> Expansion {
    let context = Context::of(service);
    Expansion {
        handler: handler::expand(&context),
        methods: methods::expand(&context),
        client: [Some(client::expand(&context)), blocking::expand(&context)].into_iter().flatten().collect(),
        server: server::expand(&context),
    }
}

/// The service, and the names, paths and attributes that several generated items use.
struct Context<'a> {
    service: &'a Service,
    names: Names,
    /// The path of rpcnet in the user's crate.
    runtime: TokenStream,
    /// The path of rpcnet's module for generated code.
    private: TokenStream,
    /// The `#[deprecated]` attribute of the trait, which is copied to the client and the server.
    deprecated: Vec<&'a Attribute>,
    /// `#[allow(deprecated)]` for items that name the trait, if the trait is deprecated.
    names_trait: Option<TokenStream>,
    /// `#[allow(deprecated)]` for items that name the trait and its methods, if any of them is deprecated.
    names_methods: Option<TokenStream>,
}

impl<'a> Context<'a> {
    fn of(service: &'a Service) -> Self {
        let runtime = service.options.runtime.as_ref().map_or_else(|| quote!(::rpcnet), ToTokens::to_token_stream);
        let deprecated: Vec<_> =
            service.original.attrs.iter().filter(|attribute| attribute.path().is_ident("deprecated")).collect();
        let is_deprecated = !deprecated.is_empty();
        let has_deprecated = service.methods.iter().any(|method| !method.attributes.deprecated.is_empty());
        let allow = quote!(#[allow(deprecated)]);
        Self {
            service,
            names: Names::of(service),
            private: quote!(#runtime::__private),
            runtime,
            deprecated,
            names_trait: is_deprecated.then(|| allow.clone()),
            names_methods: (is_deprecated || has_deprecated).then_some(allow),
        }
    }
}
