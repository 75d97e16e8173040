//! Generates the items of a valid service.
//!
//! All paths start at rpcnet's module `__private`, so that the generated code does not depend on the names in scope,
//! including the prelude. The code that is alike for all services comes from the macros in rpcnet's module `generated`.
//!
//! Generated code has no `#[allow]` of its own, which would be an error under `#[forbid]`. Its spans tell lints that it
//! is generated. The exceptions are for lints that ignore these spans, and apply only where the lint would be reported.

mod advice;
mod call;
mod client;
mod defaults;
mod description;
pub(crate) mod fallback;
mod handler;
mod implementation;
mod lending;
mod methods;
mod obstacle;
mod returned;
mod sent;
mod server;
mod signature;
mod supertraits;
mod warnings;

use std::mem;

use proc_macro2::{Ident, Span, TokenStream};
use quote::{ToTokens, quote};
use syn::{AttrStyle, Attribute, Token, Visibility, parse_quote};

use crate::Expansion;
use crate::model::{Attributes, Method, Service};
use crate::names::{Names, generated, generated_at};

/// The program that reads the generated code.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Reader {
    Compiler,
    /// rust-analyzer, which gets only declarations. It renames every token that has the span of a user's name, so only
    /// the items that share this name have it.
    Editor,
    /// A person who reads generated files. They import rpcnet's module `__private` with this name.
    Reviewer(Ident),
}

/// Generates all items of `service`, which must be valid.
pub(crate) fn service(service: &Service, reader: Reader) -> Expansion {
    let context = Context::of(service, reader);
    let mut handler = handler::expand(&context);
    let mut methods = methods::expand(&context);
    if service.is_implemented() {
        // A program may have only the files of the client.
        methods = TokenStream::from_iter([mem::take(&mut handler), methods]);
    }
    methods.extend(warnings::expand(&context));
    let mut server = server::expand(&context);
    if let Some(block) = &service.block {
        methods.extend(block.debug.clone());
        server.extend(block.forwarding.clone());
    }
    Expansion { handler, methods, client: client::expand(&context), server }
}

/// The service, and the names, paths and attributes that several generated items use.
struct Context<'a> {
    service: &'a Service,
    reader: Reader,
    names: Names,
    /// The path of rpcnet's module for generated code.
    private: TokenStream,
    /// The visibility of the trait. An item's span starts there, so it is marked as generated.
    visibility: TokenStream,
    /// The trait's `#[doc(hidden)]`, which applies to all generated items.
    hidden: Vec<Attribute>,
    /// The trait's `#[deprecated]`, which applies to the clients and the server.
    deprecated: Vec<Attribute>,
    /// The lints that are allowed for all generated items.
    allows: Vec<Attribute>,
}

impl<'a> Context<'a> {
    fn of(service: &'a Service, reader: Reader) -> Self {
        let attributes = Attributes::sort(&service.original.attrs);
        let names = Names::of(service);
        let mut visibility: Vec<_> = service.original.vis.to_token_stream().into_iter().collect();
        if let Some(keyword) = visibility.first_mut() {
            keyword.set_span(Span::call_site());
        }
        Self {
            service,
            names: if reader == Reader::Editor { names.at_attribute() } else { names },
            private: match &reader {
                Reader::Compiler | Reader::Editor => service.options.private_path(),
                Reader::Reviewer(import) => import.to_token_stream(),
            },
            reader,
            visibility: visibility.into_iter().collect(),
            allows: allows_for_users(&attributes),
            hidden: attributes.hidden,
            deprecated: attributes.deprecated,
        }
    }

    /// Returns the methods that need more than a declaration.
    fn compiled_methods(&self) -> &'a [Method] {
        if self.reader == Reader::Editor { &[] } else { &self.service.methods }
    }

    /// Returns the name of an item that users call by the name of `method`.
    fn namesake(&self, method: &Method) -> Ident {
        if self.reader == Reader::Editor { method.ident().clone() } else { generated(method.ident()) }
    }

    /// Returns the span of a generated token whose errors belong to the user's code at `span`.
    fn span_for(&self, span: Span) -> Span {
        if self.reader == Reader::Editor { Span::call_site() } else { generated_at(span) }
    }

    /// Returns the private type that stands for `method`.
    fn type_of(&self, method: &Method) -> TokenStream {
        let module = &self.names.types;
        let ident = generated(method.ident());
        quote!(#module::#ident)
    }

    /// Returns the attributes of an item that belongs to `method`, and is not a part of another generated item.
    fn attributes_of(&self, method: &Method) -> TokenStream {
        let cfgs = &method.attributes.cfgs;
        let mut allows = self.allows.clone();
        allows.extend(allows_for_users(&method.attributes).into_iter().filter(|allow| !self.allows.contains(allow)));
        quote!(#(#cfgs)* #(#allows)*)
    }

    /// Returns the attribute for the import of a generated item. Only a `pub use` triggers the lint, so the crate of a
    /// less visible trait can forbid it. Generated files have further re-exports, so the attribute would not help there.
    fn allow_export(&self) -> Option<Attribute> {
        let is_public = matches!(self.service.original.vis, Visibility::Public(_));
        (is_public && !matches!(self.reader, Reader::Reviewer(_))).then(|| parse_quote!(#[allow(clippy::pub_use)]))
    }

    /// Returns the start of a macro's input that defines a client or the server: its attributes and its import.
    fn definition(&self, name: &Ident, documentation: &str) -> TokenStream {
        let Self { visibility, hidden, deprecated, .. } = self;
        let inner = |allow: &Attribute| Attribute { style: AttrStyle::Inner(<Token![!]>::default()), ..allow.clone() };
        let export = self.allow_export();
        let allows = self.allows.iter().chain(&export).map(inner);
        let path = Names::path_of(name);
        quote! {
            #(#allows)*
            #[doc = #documentation]
            #(#hidden)*
            #(#deprecated)*
            #visibility use #path;
        }
    }
}

/// Returns the lints that are allowed for the code that uses an item with these attributes.
fn allows_for_users(attributes: &Attributes) -> Vec<Attribute> {
    let deprecated = (!attributes.deprecated.is_empty()).then(|| parse_quote!(#[allow(deprecated)]));
    attributes.allows.iter().cloned().chain(deprecated).collect()
}
