//! Generates the table of methods, which the client and the server share.

use std::collections::HashSet;

use proc_macro2::{Literal, TokenStream};
use quote::{ToTokens, format_ident, quote, quote_spanned};
use syn::ext::IdentExt;
use syn::spanned::Spanned;

use super::returned::ReturnType;
use super::{Context, advice, description};
use crate::duration::Duration;
use crate::model::{Method, Shape};
use crate::names::{generated, generated_at, located};
use crate::returned::Returned;
use crate::stream::result_types;

pub(super) fn expand(context: &Context<'_>) -> TokenStream {
    let Context { service, names, private, names_methods, .. } = context;
    let visibility = &service.original.vis;
    let table = &names.methods;
    let types = &names.types;
    let wire_name = service.wire_name();
    let constants = service.methods.iter().map(|method| constant(context, &wire_name, method));
    let entries = service.methods.iter().map(|method| {
        let cfgs = &method.attributes.cfgs;
        let ident = generated(method.ident());
        quote!(#(#cfgs)* Self::#ident)
    });
    let signatures = service.methods.iter().enumerate().map(|(place, method)| signature(context, place, method));
    let errors = errors(context);
    let description = description::expand(context);
    let lock = description::lock(context);
    let warnings = service.methods.iter().map(super::warnings::expand);
    let documentation = format!(" The descriptors of the methods of [`{}`].", names.service.unraw());
    let table_documentation = format!(" The descriptor of the service `{wire_name}`.");
    // The generated type derives no traits: if its name is already taken, rustc would report an error for each derived
    // trait.
    quote! {
        #[doc = #documentation]
        #[allow(dead_code)]
        #visibility struct #table;

        #[allow(dead_code, non_upper_case_globals)]
        #names_methods
        impl #table {
            #(#constants)*

            #[doc = #table_documentation]
            #visibility const SERVICE: #private::ServiceDescriptor =
                #private::ServiceDescriptor::new(#wire_name, &[#(#entries),*]);
        }

        #[allow(dead_code)]
        struct #types;

        #(#signatures)*

        #errors

        #description

        #lock

        #(#warnings)*
    }
}

fn constant(context: &Context<'_>, service: &str, method: &Method) -> TokenStream {
    let Context { private, .. } = context;
    let visibility = &context.service.original.vis;
    let cfgs = &method.attributes.cfgs;
    let deprecated = &method.attributes.deprecated;
    let ident = generated(method.ident());
    let wire_name = format!("{service}.{}", method.wire_name());
    let arguments = method.arguments.iter().map(|argument| argument.name.unraw().to_string());
    let shape = shape(method);
    let options = options(context, method);
    let documentation = format!(" The descriptor of `{wire_name}`.");
    quote! {
        #[doc = #documentation]
        #(#cfgs)*
        #(#deprecated)*
        #visibility const #ident: #private::Method =
            #private::Method::new(#wire_name, &[#(#arguments),*])#shape #options;
    }
}

/// Generates the signature of a method. Only this code requires that its types can be serialized, so that rustc reports
/// an invalid type once, at the user's signature.
fn signature(context: &Context<'_>, place: usize, method: &Method) -> TokenStream {
    let Context { names, private, names_methods, .. } = context;
    let cfgs = &method.attributes.cfgs;
    let ident = generated(method.ident());
    let table = &names.methods;
    let types = &names.types;
    let return_type = ReturnType::of(context, place, method);
    let attributes = quote!(#(#cfgs)* #names_methods);
    let alias = return_type.alias(&attributes);
    let output = return_type.declared();
    let place = Literal::usize_unsuffixed(place);
    let arguments = method.arguments.iter().map(|argument| &argument.original.ty);
    let requests = method.requests.iter().map(|requests| &requests.argument.original.ty);
    let fits = fits(private, method, &return_type);
    quote! {
        #alias

        #attributes
        impl #private::Signature<#place> for #types {
            const DESCRIPTOR: &'static #private::Method = &#table::#ident;
            type Types = #private::Checked<((#(#arguments,)*), #(#requests,)* #output), { #fits }>;
        }
    }
}

/// Generates code that registers the `Display` and `Error` implementations of the methods' error types, so that
/// `CallError` can use them. If several methods have the same error type, only the first of these methods is included.
fn errors(context: &Context<'_>) -> TokenStream {
    let Context { service, names, private, .. } = context;
    let types = &names.types;
    let mut seen = HashSet::new();
    let methods = service.methods.iter().enumerate().filter_map(|(place, method)| {
        let error = ReturnType::of(context, place, method).error_key();
        let cfgs = &method.attributes.cfgs;
        let place = Literal::usize_unsuffixed(place);
        seen.insert(quote!(#(#cfgs)* #error).to_string()).then(|| quote!(#(#cfgs)* #place))
    });
    quote!(#private::register_errors!(#types: #(#methods)*);)
}

/// Returns an expression that is `true` if all arguments and results of the method can be sent over the
/// network, and causes a compile error otherwise.
fn fits(private: &TokenStream, method: &Method, return_type: &ReturnType<'_>) -> TokenStream {
    let check = |ty: &dyn ToTokens, wire: TokenStream| {
        // If the type borrows, rustc reports the error at the whole expression, so all of its tokens need the type's
        // span.
        let ty = ty.to_token_stream();
        let span = generated_at(ty.span());
        let wire = located(&quote!(#private::#wire), span);
        quote_spanned!(span=> <#ty as #wire>::FITS)
    };
    let wire = |ty| advice::of(ty).map_or_else(|| quote!(Wire), |advice| quote!(advice::#advice));
    let responded = method.output.responded();
    let [value, error] = return_type.parts();
    let value_wire = match return_type.returned {
        Returned::Result => result_types(responded).map_or_else(|| quote!(Wire), |(value, _)| wire(value)),
        Returned::Plain | Returned::Unknown => wire(responded),
    };
    let arguments = method.arguments.iter().map(|argument| &*argument.original.ty);
    let sent = arguments.chain(method.requests.iter().map(|requests| &requests.item));
    let mut checks: Vec<_> = sent.map(|ty| check(ty, wire(ty))).collect();
    checks.extend([check(&value, value_wire), check(&error, quote!(advice::ApplicationError))]);
    checks.extend(method.requests.iter().map(|requests| check(&requests.argument.original.ty, quote!(OwnStream))));
    let alias_around_stream = return_type.around_stream().filter(|around| result_types(around).is_none());
    checks.extend(alias_around_stream.map(|alias| check(&alias, quote!(AroundStream))));
    // Remove duplicate checks, because clippy reports equal operands.
    let mut seen = HashSet::new();
    checks.retain(|check| seen.insert(check.to_string()));
    quote!(#(#checks)&&*)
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
