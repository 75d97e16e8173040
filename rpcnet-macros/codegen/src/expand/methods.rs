//! Generates the table of methods, which the client and the server share.

use proc_macro2::{Literal, TokenStream};
use quote::{format_ident, quote};
use syn::ext::IdentExt;

use super::returned::ReturnType;
use super::{Context, Reader, description, sent, signature};
use crate::duration::Duration;
use crate::model::{Method, Shape};

pub(super) fn expand(context: &Context<'_>) -> TokenStream {
    let Context { service, names, private, visibility, hidden, .. } = context;
    let table = &names.methods;
    let documentation = format!(" The descriptors of the methods of [`{}`].", names.service.unraw());
    let description = description::expand(context);
    let wire_name = service.wire_name();
    let constants = service.methods.iter().map(|method| constant(context, &wire_name, method));
    let classifications = classifications(context);
    let probes: TokenStream = service.methods.iter().map(|method| sent::probes(context, method)).collect();
    let probes = (!probes.is_empty()).then(|| quote!(#private::probes! { #probes }));
    let signatures = context.compiled_methods().iter().map(|method| signature::expand(context, method));
    let lock = description::lock(context);
    // The generated type derives no traits: if its name is already taken, rustc would report an error for each derived
    // trait.
    quote! {
        #private::methods! {
            #[doc = #documentation]
            #(#hidden)*
            #visibility struct #table;
            #description
        }

        impl #table {
            #(#constants)*
        }

        #probes

        #classifications

        #(#signatures)*

        #lock
    }
}

/// Generates the constants and aliases for the return types that only rustc can classify.
fn classifications(context: &Context<'_>) -> Option<TokenStream> {
    let private = &context.private;
    let of_method = |method| ReturnType::of(context, method).classifications(&context.attributes_of(method));
    let types: TokenStream = context.service.methods.iter().map(of_method).collect();
    (!types.is_empty()).then(|| quote!(#private::classify! { #types }))
}

fn constant(context: &Context<'_>, service: &str, method: &Method) -> TokenStream {
    let Context { private, visibility, .. } = context;
    let cfgs = &method.attributes.cfgs;
    let hidden = &method.attributes.hidden;
    let deprecated = &method.attributes.deprecated;
    let ident = context.namesake(method);
    let wire_name = format!("{service}.{}", method.wire_name());
    let arguments = method.arguments.iter().map(|argument| argument.name.unraw().to_string());
    let shape = shape(method);
    let options = options(context, method);
    let documentation = format!(" The descriptor of `{wire_name}`.");
    // For an editor, the name has the user's span, so lints do not know that it is generated.
    let allow = (context.reader == Reader::Editor).then(|| quote!(#[allow(non_upper_case_globals)]));
    quote! {
        #[doc = #documentation]
        #allow
        #(#cfgs)*
        #(#hidden)*
        #(#deprecated)*
        #visibility const #ident: #private::Method =
            #private::Method::new(#wire_name, &[#(#arguments),*])#shape #options;
    }
}

fn shape(method: &Method) -> Option<TokenStream> {
    match method.shape() {
        Shape::Unary => None,
        Shape::ServerStreaming => Some(quote!(.server_streaming())),
        Shape::ClientStreaming => Some(quote!(.client_streaming())),
        Shape::Bidirectional => Some(quote!(.bidirectional())),
    }
}

fn options(context: &Context<'_>, method: &Method) -> TokenStream {
    let Context { service, private, .. } = context;
    let idempotent = method.options.idempotent.is_some().then(|| quote!(.idempotent()));
    let timeout = method.options.timeout.map(|timeout| {
        let duration = duration(private, timeout);
        quote!(.timeout(#duration))
    });
    let no_cancel = method.options.no_cancel.then(|| quote!(.no_cancel()));
    let own = &method.options.allow;
    let callers = if own.is_empty() { &service.options.allow } else { own };
    let allow = (!callers.is_empty()).then(|| quote!(.allow(&[#(#callers),*])));
    let name = |name: &Option<proc_macro2::Ident>| name.as_ref().map(|name| name.unraw().to_string());
    let resume = name(&method.options.resume).map(|argument| quote!(.resume(#argument)));
    let cursor = name(&method.options.cursor).map(|field| quote!(.cursor(#field)));
    quote!(#idempotent #resume #cursor #timeout #no_cancel #allow)
}

/// Returns an expression for a duration, in the largest unit that divides it.
fn duration(private: &TokenStream, Duration { micros }: Duration) -> TokenStream {
    let fitting = UNITS.iter().find(|(unit, _)| micros.is_multiple_of(*unit));
    let (unit, constructor) = fitting.copied().unwrap_or((1, "from_micros"));
    let constructor = format_ident!("{constructor}");
    let count = Literal::u64_unsuffixed(micros / unit);
    quote!(#private::Duration::#constructor(#count))
}

/// Units in microseconds with their constructors, the largest first.
const UNITS: [(u64, &str); 4] =
    [(3_600_000_000, "from_hours"), (60_000_000, "from_mins"), (1_000_000, "from_secs"), (1_000, "from_millis")];
