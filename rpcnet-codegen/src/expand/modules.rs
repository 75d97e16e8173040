//! Defines the generated structs in separate modules, and imports them from there.
//!
//! The user's module may already have an item with the same name, such as a `GreetingServer` next to the trait
//! `Greeting`. With an import, rustc reports exactly one error for this. If the struct was defined in the same module,
//! the generated `impl`s would apply to the user's type, and rustc would report an error for each of them.

use proc_macro2::{Ident, Span, TokenStream};
use quote::{format_ident, quote};
use syn::Path;
use syn::ext::IdentExt;

use super::Context;
use crate::names::at_attribute;

/// The module of a generated struct.
pub(super) struct ItemModule<'a> {
    context: &'a Context<'a>,
    name: &'a Ident,
    /// The module that contains the items, or `None` if they are in the same module as the trait. They must be in the
    /// same module if the path of rpcnet is relative, because that path would be invalid in another module.
    module: Option<Ident>,
}

impl<'a> ItemModule<'a> {
    pub(super) fn of(context: &'a Context<'a>, name: &'a Ident) -> Self {
        let is_relative = context.service.options.runtime.as_ref().is_some_and(is_relative);
        let module = (!is_relative).then(|| format_ident!("__{}", name.unraw(), span = Span::call_site()));
        Self { context, name, module }
    }

    /// Returns the path of the struct from the module of the trait.
    pub(super) fn path(&self) -> TokenStream {
        let Self { name, module, .. } = self;
        let module = module.iter();
        quote!(#(#module::)* #name)
    }

    /// Returns a documentation link from the struct to the trait.
    pub(super) fn link(&self) -> String {
        let service = self.context.names.service.unraw();
        match &self.module {
            Some(_) => format!("[`{service}`](super::{service})"),
            None => format!("[`{service}`]"),
        }
    }

    /// Returns the definition of the struct, with its module and import.
    pub(super) fn item(&self, attributes: &TokenStream, parameters: &TokenStream, field: &TokenStream) -> TokenStream {
        let Context { service, names_trait, .. } = self.context;
        let visibility = &service.original.vis;
        let name = self.name;
        let Some(module) = &self.module else {
            return quote!(#attributes #visibility struct #name #parameters { #field });
        };
        // If the name is already in use, rustc suggests renaming the import with `as`. The redundant `as` has the span
        // of the attribute, so that the suggestion does not point into the user's trait.
        let import = at_attribute(name);
        quote! {
            #[allow(non_snake_case)]
            mod #module {
                #attributes
                pub struct #name #parameters {
                    pub(super) #field
                }
            }

            #[allow(unused_imports)]
            #names_trait
            #visibility use #module::#name as #import;
        }
    }
}

/// Returns whether a path may have a different meaning in a submodule.
fn is_relative(path: &Path) -> bool {
    path.leading_colon.is_none() && path.segments.first().is_none_or(|first| first.ident != "crate")
}
