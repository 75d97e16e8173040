//! Generates the code of `#[rpcnet::service]`: from a trait or an `impl` block, it generates the trait that servers
//! implement, a typed client, a server, and a table of methods.
//!
//! The macro (`rpcnet-macros`) and the CLI command `rpcnet-gen` use this crate. Only `input` reads files, and nothing
//! depends on `proc_macro`. It is not meant to be used directly, and its API may change in any release.
//!
//! | pass | purpose |
//! |---|---|
//! | `conditional` | leaves options in `cfg_attr` to a second expansion |
//! | `block` | rewrites an `impl` block into a trait |
//! | `parse` | parses the trait and its options into the `model` |
//! | `check` | validates the service; each rule is a function that reports errors at the user's tokens |
//! | `lock` | compares a valid service with an earlier version, if it has the option `lock` |
//! | `expand` | generates the items of a valid service |
//!
//! `errors` collects the errors of all passes, so that one build reports all of them.

mod attributes;
mod block;
mod borrowed;
mod check;
mod conditional;
mod duration;
mod errors;
mod expand;
#[doc(hidden)]
pub mod input;
mod lock;
mod members;
mod mock;
mod model;
mod names;
mod options;
mod parse;
mod peer;
mod recover;
mod returned;
mod sent_error;
mod stream;
mod well_known;

use std::io;

use proc_macro2::{Ident, TokenStream};
use quote::{ToTokens, TokenStreamExt, quote};

use crate::errors::Errors;
use crate::expand::{Reader, fallback};
use crate::model::Service;
use crate::names::Names;
#[doc(hidden)]
pub use crate::well_known::expand_well_known_types;

/// Expands `#[rpcnet::service(attribute)] item`.
///
/// Errors are returned as `compile_error!` invocations. The names of the generated items are defined nevertheless, so
/// that the rest of the user's crate has no errors because of missing items.
///
/// `read` returns the content of a schema lock file, or `None` to skip the comparison with it.
#[must_use]
pub fn expand(
    attribute: TokenStream,
    item: TokenStream,
    read: impl Fn(&str) -> io::Result<Option<String>>,
) -> TokenStream {
    if let Some(copies) = conditional::split(&attribute, &item) {
        return copies;
    }
    match run(attribute, item.clone(), read, true) {
        Ok(service) => {
            let expansion = expand::service(&service, Reader::Compiler);
            let syntax_error = service.syntax_error.iter().map(fallback::unless_reported).collect();
            TokenStream::from_iter([service.written_block(), expansion.into_token_stream(), syntax_error])
        }
        Err(Refusal { error, service: Some(service) }) => fallback::skeleton(&service, &error),
        Err(Refusal { service: None, .. }) if mock::is_other_part(&item) => item,
        Err(Refusal { error, service: None }) => refused(&error, item),
    }
}

/// Returns the error and the item, for an item that cannot be a service.
fn refused(error: &syn::Error, item: TokenStream) -> TokenStream {
    let mut tokens = error.to_compile_error();
    tokens.extend(block::without_options(item));
    tokens
}

/// Expands `#[rpcnet::service(attribute)] item` for an editor, which also needs the items while the trait is
/// incomplete.
///
/// Returns the errors, and the declarations for all valid methods. For rustc, use [`expand`]: the items for only some
/// of the methods would lead to further errors.
#[must_use]
pub fn expand_in_editor(attribute: TokenStream, item: TokenStream) -> TokenStream {
    if let Some(copies) = conditional::split(&attribute, &item) {
        return copies;
    }
    let mut errors = Errors::default();
    let mut service = match parse::service(attribute, item.clone(), &mut errors) {
        Ok(service) => service,
        Err(error) => return refused(&error, item),
    };
    if let Some(error) = &service.syntax_error {
        errors.push(error.clone());
    }
    check::service(&service, &mut errors);
    let names = Names::of(&service);
    service.methods.retain(|method| {
        let mut of_method = Errors::default();
        check::method(&names, method, &mut of_method);
        errors.take(of_method)
    });
    let mut tokens = service.written_block();
    expand::service(&service, Reader::Editor).to_tokens(&mut tokens);
    if let Err(error) = errors.propagate() {
        tokens.extend(error.into_compile_error());
    }
    tokens
}

/// Expands `#[rpcnet::service(attribute)] item` and returns the generated items separately. `read` is the same as for
/// [`expand`]. The lock file can cause errors, but does not change the generated items.
///
/// # Errors
///
/// Returns all errors of the trait, combined into one [`syn::Error`]. Iterate over it to get the individual errors.
pub fn expand_service(
    attribute: TokenStream,
    item: TokenStream,
    read: impl Fn(&str) -> Option<String>,
) -> syn::Result<Expansion> {
    Ok(expand::service(&valid(attribute, item, read)?, Reader::Compiler))
}

/// Expands like [`expand_service`], with paths that start with `name`. Also returns the import of that name, which each
/// of the items needs.
///
/// # Errors
///
/// Fails like [`expand_service`].
pub fn expand_with_import(
    attribute: TokenStream,
    item: TokenStream,
    read: impl Fn(&str) -> Option<String>,
    name: &Ident,
) -> syn::Result<(TokenStream, Expansion)> {
    let service = valid(attribute, item, read)?;
    let private = service.options.private_path();
    Ok((quote!(use #private as #name;), expand::service(&service, Reader::Reviewer(name.clone()))))
}

/// Returns the trait that the service `#[rpcnet::service(attribute)] block` has. Its expansion lacks the block itself.
///
/// # Errors
///
/// Fails if the block implements a trait, or its type has no name.
pub fn trait_of_block(attribute: TokenStream, block: TokenStream) -> syn::Result<syn::ItemTrait> {
    parse::service(attribute, block, &mut Errors::default()).map(|service| service.original)
}

/// The generated items of a service. They refer to each other, so they must be in the same module or import each other.
#[derive(Clone, Debug)]
pub struct Expansion {
    /// The trait that servers implement, and its alias. Empty if the client needs them too: `methods` then has them.
    pub handler: TokenStream,
    /// The table of methods, which client and server both use.
    pub methods: TokenStream,
    /// The typed client, and the blocking one if the service has that option.
    pub client: TokenStream,
    /// The server, which dispatches calls to the handler.
    pub server: TokenStream,
}

impl ToTokens for Expansion {
    fn to_tokens(&self, tokens: &mut TokenStream) {
        tokens.append_all([&self.handler, &self.methods, &self.client, &self.server]);
    }
}

/// The errors of a service, and the service as far as it could be parsed.
struct Refusal {
    error: syn::Error,
    service: Option<Box<Service>>,
}

/// Returns a service that has no errors at all.
fn valid(attribute: TokenStream, item: TokenStream, read: impl Fn(&str) -> Option<String>) -> syn::Result<Service> {
    conditional::refuse(&item)?;
    let service = run(attribute, item, |path| Ok(read(path)), false).map_err(|refusal| refusal.error)?;
    match service.syntax_error.clone().or_else(|| check::not_send(&service)) {
        Some(error) => Err(error),
        None => Ok(service),
    }
}

/// Parses and checks `#[rpcnet::service(attribute)] item`, except for its syntax. If `tracks_lock` is set, the
/// generated code depends on the lock file, so that cargo rebuilds the crate when the file changes.
fn run(
    attribute: TokenStream,
    item: TokenStream,
    read: impl Fn(&str) -> io::Result<Option<String>>,
    tracks_lock: bool,
) -> Result<Service, Refusal> {
    let mut errors = Errors::default();
    let mut service = parse::service(attribute, item, &mut errors).map_err(|error| Refusal { error, service: None })?;
    check::run(&service, &mut errors);
    // The method with a syntax error would look as if it was removed.
    let lock = service.options.lock.as_ref().filter(|_| service.syntax_error.is_none());
    match lock.map_or(Ok(None), |path| read(&path.value())) {
        Ok(Some(lock)) => {
            lock::check(&service, &lock, &mut errors);
            service.is_locked = tracks_lock;
        }
        Ok(None) => {}
        Err(error) => errors.at(&service.options.lock, format!("cannot read this lock file: {error}")),
    }
    match errors.propagate() {
        Ok(()) => Ok(service),
        Err(error) => Err(Refusal { error, service: Some(Box::new(service)) }),
    }
}
