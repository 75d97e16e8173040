//! Rewrites an `impl` block into a service trait, and an implementation that forwards to the block's methods.
//!
//! The later passes see only the trait.

mod signature;

use proc_macro2::{Ident, Span, TokenStream, TokenTree};
use quote::{ToTokens, format_ident, quote};
use syn::ext::IdentExt;
use syn::visit::Visit;
use syn::{
    Attribute, GenericParam, ImplItem, ImplItemFn, ItemImpl, ItemTrait, Lifetime, LitStr, ReceiverKind, Visibility,
    parse_quote,
};

use self::signature::Forwarded;
use crate::errors::Errors;
use crate::model::{Attributes, future_output};
use crate::names::{at_attribute, mentions};
use crate::options::{MethodOptions, ServiceOptions, is_rpc};
use crate::{borrowed, members, stream};

/// The parts of an `impl` block's expansion that a trait does not have.
pub(crate) struct Block {
    /// The block as it is written, without the options of its methods.
    pub(crate) written: TokenStream,
    /// The implementation of the trait for the block's type.
    pub(crate) forwarding: TokenStream,
    /// `Debug` for the trait object, so that the holders of the block's type can keep deriving it.
    pub(crate) debug: TokenStream,
}

/// Returns whether `item` starts with `impl`, after its attributes.
pub(crate) fn is_block(item: &TokenStream) -> bool {
    let first = item.clone().into_iter().find_map(|token| match token {
        TokenTree::Ident(ident) => Some(ident),
        _ => None,
    });
    first.is_some_and(|first| first == "impl")
}

/// Returns `item` without the options of its methods.
pub(crate) fn without_options(item: TokenStream) -> TokenStream {
    members::replace_attributes(item, "rpc", |attribute| is_rpc(attribute.path()).then(TokenStream::new))
}

/// Returns the trait of `block`, which is the parsed `item`. Gives `options` the names that come from the block's type.
pub(crate) fn rewrite(
    item: TokenStream,
    block: &ItemImpl,
    options: &mut ServiceOptions,
    errors: &mut Errors,
) -> syn::Result<(ItemTrait, Block)> {
    let own = type_name(block)?;
    let name = name_items(&own, options);
    let visibility = options.visibility.clone().unwrap_or_else(|| parse_quote!(pub));
    let private = options.private_path();
    let (mut declarations, mut definitions) = (Vec::new(), Vec::new());
    for item in &block.items {
        let ImplItem::Fn(method) = item else { continue };
        if !is_in_trait(method, &visibility, errors) {
            continue;
        }
        let Forwarded { signature, call } = signature::forwarded(&private, &block.self_ty, &method.sig);
        block_parameter(block, &signature, errors);
        let Attributes { cfgs, docs, deprecated, allows, .. } = Attributes::sort(&method.attrs);
        let rpc = method.attrs.iter().filter(|attribute| is_rpc(attribute.path()));
        let line = docs.is_empty().then(|| undescribed_doc(&format!(" Calls `{}`.", method.sig.ident.unraw())));
        declarations.push(quote!(#(#docs)* #line #(#cfgs)* #(#deprecated)* #(#allows)* #(#rpc)* #signature;));
        let allow = (!deprecated.is_empty()).then(|| quote!(#[allow(deprecated)]));
        definitions.push(quote!(#(#cfgs)* #(#allows)* #allow #signature { #call }));
    }
    let Attributes { docs, allows, .. } = Attributes::sort(&block.attrs);
    let line = format!(" The methods that `{}` and its client share.", own.unraw());
    let line = docs.is_empty().then(|| undescribed_doc(&line));
    let declaration = syn::parse2(quote! {
        #(#docs)*
        #line
        #(#allows)*
        #[#private::async_trait]
        #visibility trait #name: #private::Send + #private::Sync {
            #(#declarations)*
        }
    })?;
    let forwarding = forwarding(block, &name, &private, &allows, &definitions);
    let text = name.unraw().to_string();
    let debug = quote! {
        impl #private::Debug for dyn #name + '_ {
            fn fmt(&self, formatter: &mut #private::Formatter<'_>) -> #private::FmtResult {
                formatter.write_str(#text)
            }
        }
    };
    Ok((declaration, Block { written: without_options(item), forwarding, debug }))
}

fn type_name(block: &ItemImpl) -> syn::Result<Ident> {
    if block.trait_.is_some() {
        let message = "a service cannot be the implementation of a trait: put `#[rpcnet::service]` on the trait, or on \
             an `impl` block without one";
        return Err(syn::Error::new_spanned(block.impl_token, message));
    }
    let last = stream::last_segment(&block.self_ty);
    last.map(|last| at_attribute(&last.ident)).ok_or_else(|| {
        syn::Error::new_spanned(&block.self_ty, "a service is named after its type: use the `impl` block of a struct")
    })
}

/// Returns the name of the trait.
fn name_items(own: &Ident, options: &mut ServiceOptions) -> Ident {
    options.name.get_or_insert_with(|| LitStr::new(&own.unraw().to_string(), Span::call_site()));
    options.api.clone().unwrap_or_else(|| {
        options.items.stem = Some(own.clone());
        format_ident!("{}Api", own.unraw(), span = Span::call_site())
    })
}

/// Returns whether the trait has this method. Reports the options of any other one, which would have no effect.
fn is_in_trait(method: &ImplItemFn, visibility: &Visibility, errors: &mut Errors) -> bool {
    let rpc: Vec<Attribute> = method.attrs.iter().filter(|attribute| is_rpc(attribute.path())).cloned().collect();
    let mut invalid = Errors::default();
    let options = MethodOptions::read(&rpc, &mut invalid);
    let is_visible = matches!(method.vis, Visibility::Public(_)) || method.vis == *visibility;
    let is_shared = method.sig.receiver().is_some_and(|receiver| match &receiver.kind {
        ReceiverKind::Reference(_, _, mutability) => mutability.is_none(),
        ReceiverKind::Typed(_, ty) => **ty == parse_quote!(&Self),
        _ => false,
    });
    let is_async = method.sig.asyncness.is_some() || future_output(&method.sig).is_some();
    if is_visible && is_shared && (options.on_client.is_some() || (is_async && !options.skip)) {
        if options.lazy.is_none() {
            eager_future(method, errors);
        }
        return true;
    }
    if errors.take(invalid) && (options.on_client.is_some() || options.lazy.is_some() || !options.of_calls.is_empty()) {
        let form = if options.on_client.is_some() { "pub fn" } else { "pub async fn" };
        let name = &method.sig.ident;
        errors.at(name, format!("this method stays local: write `{form} {name}(&self, ..)`, or remove its options"));
    }
    false
}

/// Rejects a `fn` that may work before it returns its future. The trait has an `async fn` in its place.
fn eager_future(method: &ImplItemFn, errors: &mut Errors) {
    if future_output(&method.sig).is_some() && !members::is_async_block(method.block.to_token_stream()) {
        let name = &method.sig.ident;
        let message = format!(
            "`{name}` starts when it is called, but behind the trait only when its future is polled: write \
             `#[rpc(lazy)]` if each caller awaits it at once, or leave the method out with `#[rpc(skip)]`"
        );
        errors.at(name, message);
    }
}

/// Rejects a signature that depends on a parameter of the block.
fn block_parameter(block: &ItemImpl, signature: &syn::Signature, errors: &mut Errors) {
    struct Lifetimes(Vec<Lifetime>);

    impl Visit<'_> for Lifetimes {
        fn visit_lifetime(&mut self, lifetime: &Lifetime) {
            self.0.push(lifetime.clone());
        }
    }

    let mut lifetimes = Lifetimes(Vec::new());
    lifetimes.visit_signature(signature);
    let named = |name: &Ident| mentions(&signature.to_token_stream(), name).then(|| name.to_string());
    let used = block.generics.params.iter().find_map(|parameter| match parameter {
        GenericParam::Lifetime(own) => lifetimes.0.contains(&own.lifetime).then(|| own.lifetime.to_string()),
        GenericParam::Type(own) => named(&own.ident),
        GenericParam::Const(own) => named(&own.ident),
    });
    if let Some(parameter) = used {
        let message = format!(
            "clients do not know the `{parameter}` of this block: use a concrete type, or leave the method out with \
             `#[rpc(skip)]`"
        );
        errors.at(&signature.ident, message);
    }
}

fn forwarding(
    block: &ItemImpl,
    name: &Ident,
    private: &TokenStream,
    allows: &[Attribute],
    definitions: &[TokenStream],
) -> TokenStream {
    let (name, ty) = (at_attribute(name), &block.self_ty);
    let (generics, _, clause) = block.generics.split_for_impl();
    let predicates = clause.iter().flat_map(|clause| &clause.predicates);
    let parameters = block.generics.type_params().map(|parameter| at_attribute(&parameter.ident));
    // With a lifetime, rustc would fail to prove this bound for the futures.
    let own = (!block.generics.params.is_empty() && !borrowed::borrows(ty))
        .then(|| quote!(Self: #private::Send + #private::Sync,));
    quote! {
        #(#allows)*
        #[#private::async_trait]
        impl #generics #name for #ty
        where
            #(#predicates,)*
            #(#parameters: #private::Send + #private::Sync + 'static,)*
            #own
        {
            #(#definitions)*
        }
    }
}

/// Returns a doc comment for an item that the user has not documented.
/// `concat!` keeps it out of the service's description.
fn undescribed_doc(line: &str) -> TokenStream {
    quote!(#[doc = ::core::concat!(#line)])
}
