//! Generates the description of the service, and the test of its lock file.

use proc_macro2::{Span, TokenStream};
use quote::{format_ident, quote};
use syn::ext::IdentExt;
use syn::{Attribute, Expr, ExprLit, Lit, Meta};

use super::{Context, Reader, server};
use crate::names::generated;

/// Generates the input of `methods!` with the name of the service, its methods, and their documentation.
pub(super) fn expand(context: &Context<'_>) -> TokenStream {
    let Context { service, names, .. } = context;
    let types = &names.types;
    let name = service.wire_name();
    let own = documentation(&service.original.attrs);
    let methods = context.compiled_methods().iter().map(|method| {
        let cfgs = &method.attributes.cfgs;
        let ident = generated(method.ident());
        let documentation = documentation(&method.attributes.docs);
        quote!(#(#cfgs)* #ident = #documentation)
    });
    let accepted_losses = &service.options.accept_loss;
    let is_implemented = is_implemented(context);
    quote! {
        const NAME: &str = #name;
        const DOCUMENTATION: &str = #own;
        enum #types {
            #(#methods,)*
        }
        #(const ACCEPTED_LOSS: &str = #accepted_losses;)*
        #is_implemented
    }
}

/// Generates the constant that says whether a client can take the place of a local implementation of the trait.
fn is_implemented(context: &Context<'_>) -> Option<TokenStream> {
    let Context { service, private, allows, reader, .. } = context;
    let implement = service.implement().filter(|_| *reader != Reader::Editor)?;
    // Only rustc knows whether the bounds of an implementation hold. The client's own type may be in another file.
    let value = if implement.remote {
        let bound = server::bound(context);
        quote!(#private::remote_implements!(#bound))
    } else {
        implement.client.then(|| quote!(true))?
    };
    Some(quote!(#(#allows)* const IS_IMPLEMENTED: bool = #value;))
}

/// Generates a call of `lock!`, which defines the test that compares the service with its lock file.
pub(super) fn lock(context: &Context<'_>) -> Option<TokenStream> {
    let Context { service, names, private, .. } = context;
    let table = &names.methods;
    let path = service.options.lock.as_ref()?;
    let test = format_ident!("schema_lock_of_{}", names.service.unraw(), span = Span::call_site());
    // With this argument, cargo rebuilds the crate when the lock file changes.
    let tracked = service.is_locked.then(|| quote!(, TRACKED));
    // If a `cfg` has removed one of these methods, the test keeps its locked version.
    let conditional = service.methods.iter().filter(|method| !method.attributes.cfgs.is_empty());
    let conditional = conditional.map(|method| method.wire_name());
    Some(quote! {
        #private::lock! {
            fn #test() {
                check::<#table>(#path #tracked);
            }
            #(const CONDITIONAL: &str = #conditional;)*
        }
    })
}

/// Returns the text of doc comments, without the space at the start of each line.
fn documentation(attributes: &[Attribute]) -> String {
    let lines = attributes.iter().filter_map(|attribute| match &attribute.meta {
        Meta::NameValue(meta) if meta.path.is_ident("doc") => match &meta.value {
            Expr::Lit(ExprLit { lit: Lit::Str(text), .. }) => Some(text.value()),
            _ => None,
        },
        _ => None,
    });
    let lines: Vec<_> = lines.map(|line| line.strip_prefix(' ').unwrap_or(&line).to_owned()).collect();
    lines.join("\n")
}
