//! Generates warnings about types that may not work as expected.
//!
//! A macro cannot emit warnings on stable Rust. Instead, it generates the use of a deprecated constant, whose note is
//! the warning. `#[allow(deprecated)]` on the method turns it off.

use proc_macro2::TokenStream;
use quote::{quote, quote_spanned};
use syn::TypePath;
use syn::spanned::Spanned;
use syn::visit::{self, Visit};

use crate::model::Method;
use crate::names::generated_at;

/// Generates a warning for each type in the signature of `method` that may not work as expected.
pub(super) fn expand(method: &Method) -> TokenStream {
    let mut finder = Finder::default();
    for argument in &method.arguments {
        finder.visit_type(&argument.original.ty);
    }
    finder.visit_type(method.output.responded());
    method.requests.iter().for_each(|requests| finder.visit_type(&requests.item));
    finder.found.iter().map(|found| warning(method, found)).collect()
}

fn warning(method: &Method, TypeWarning { ty, note }: &TypeWarning<'_>) -> TokenStream {
    let cfgs = &method.attributes.cfgs;
    let allows = &method.attributes.allows;
    let usage = quote_spanned!(generated_at(ty.span())=> WARNING);
    quote! {
        #(#cfgs)*
        #(#allows)*
        const _: () = {
            #[deprecated(note = #note)]
            const WARNING: () = ();
            #usage
        };
    }
}

/// A type, and the warning to generate for it.
struct TypeWarning<'a> {
    ty: &'a TypePath,
    note: &'static str,
}

#[derive(Default)]
struct Finder<'a> {
    found: Vec<TypeWarning<'a>>,
}

impl<'a> Visit<'a> for Finder<'a> {
    fn visit_type_path(&mut self, ty: &'a TypePath) {
        let note = if ty.path.is_ident("usize") {
            Some("`usize` may be too large for machines with smaller pointers: write `u64`")
        } else if ty.path.is_ident("isize") {
            Some("`isize` may be too large for machines with smaller pointers: write `i64`")
        } else {
            None
        };
        match note {
            Some(note) => self.found.push(TypeWarning { ty, note }),
            None => visit::visit_type_path(self, ty),
        }
    }
}
