//! Turns the signature of a block's method into one that a trait object can have.

use proc_macro2::{Ident, TokenStream};
use quote::{ToTokens, format_ident, quote};
use syn::visit_mut::{self, VisitMut};
use syn::{
    CapturedParam, ExprPath, FnArg, GenericParam, Generics, Pat, PatType, ReturnType, Signature, Type, TypeParamBound,
    WhereClause, WherePredicate, parse_quote,
};

use crate::borrowed;
use crate::model::future_output;
use crate::names::{generated, mentions};
use crate::stream::{self, Bounds};

/// A method of the trait, and the call of the block's method that implements it.
pub(super) struct Forwarded {
    pub(super) signature: Signature,
    pub(super) call: TokenStream,
}

/// `own` is the type of the block.
pub(super) fn forwarded(private: &TokenStream, own: &Type, original: &Signature) -> Forwarded {
    let mut concrete = Concrete { private, original, generics: original.generics.clone() };
    let (mut attributes, mut names, mut types, mut passed) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    let arguments = original.inputs.iter().filter_map(|input| match input {
        FnArg::Typed(argument) => Some(argument),
        FnArg::Receiver(_) => None,
    });
    for (index, PatType { attrs, pat, ty, .. }) in arguments.enumerate() {
        let name = match &**pat {
            Pat::Ident(pattern) => generated(&pattern.ident),
            _ => format_ident!("argument{index}"),
        };
        let mut plain = Type::clone(ty);
        concrete.visit_type_mut(&mut plain);
        OwnConstants(own).visit_type_mut(&mut plain);
        match plain {
            // `&impl AsRef<str>` becomes `&str`, not `&&str`.
            Type::Reference(outer) if borrowed::depth(ty) == 1 && matches!(*outer.elem, Type::Reference(_)) => {
                types.push(*outer.elem);
                passed.push(quote!(&#name));
            }
            plain => {
                types.push(plain);
                passed.push(quote!(#name));
            }
        }
        names.push(name);
        // Lint levels concern the body. A `cfg` stays, and is reported.
        attributes.push(Vec::from_iter(attrs.iter().filter(|attribute| attribute.path().is_ident("cfg"))));
    }
    let ident = &original.ident;
    let mut call = quote!(Self::#ident(self, #(#passed),*));
    let mut output = match &original.output {
        ReturnType::Default => None,
        ReturnType::Type(_, output) => Some(future_output(original).unwrap_or(output).clone()),
    };
    let is_async = original.asyncness.is_some() || future_output(original).is_some();
    if is_async {
        call.extend(quote!(.await));
    }
    if let Some(output) = &mut output {
        call = with_boxed_stream(private, output, types.iter().any(borrowed::borrows), call);
        OwnConstants(own).visit_type_mut(output);
    }
    let generics = concrete.generics;
    let lifetime = original.receiver().and_then(|receiver| match &receiver.kind {
        syn::ReceiverKind::Reference(_, lifetime, _) => lifetime.as_ref(),
        _ => None,
    });
    let (asyncness, safety, output) = (is_async.then(|| quote!(async)), &original.safety, output.into_iter());
    let clause = generics.where_clause.as_ref().filter(|clause| !clause.predicates.is_empty());
    let signature = parse_quote! {
        #asyncness #safety fn #ident #generics(&#lifetime self, #(#(#attributes)* #names: #types),*) #(-> #output)* #clause
    };
    Forwarded { signature, call }
}

/// Replaces generic parts of arguments, such as `impl Into<String>`, with plain types.
struct Concrete<'a> {
    private: &'a TokenStream,
    original: &'a Signature,
    /// The generics of the method, without the parameters that were replaced.
    generics: Generics,
}

impl Concrete<'_> {
    fn plain_form(&mut self, ty: &Type) -> Option<Type> {
        let private = self.private;
        let vec = quote!(#private::Vec);
        let name = match ty {
            Type::ImplTrait(opaque) => return stream::plain_form(&vec, &opaque.bounds),
            Type::Path(path) if path.qself.is_none() => path.path.get_ident()?,
            _ => return None,
        };
        let Signature { generics, output, .. } = self.original;
        let parameter = generics.type_params().find(|parameter| parameter.ident == *name)?;
        let predicates = generics.where_clause.iter().flat_map(|clause| &clause.predicates);
        let further = predicates.filter_map(|predicate| bounds_of(predicate, name)).flatten();
        let plain = stream::plain_form(&vec, &parameter.bounds.iter().chain(further).cloned().collect())?;
        let mentions_parameter =
            |ty: &dyn ToTokens| generics.type_params().any(|any| mentions(&ty.to_token_stream(), &any.ident));
        // A caller chooses the type of a result, and a bound that names a parameter may lead back to this one.
        if mentions_parameter(output) || mentions_parameter(&plain) {
            return None;
        }
        self.remove(name);
        Some(plain)
    }

    fn remove(&mut self, name: &Ident) {
        let Generics { params, where_clause, .. } = &mut self.generics;
        let is_other = |other: &&GenericParam| !matches!(other, GenericParam::Type(other) if other.ident == *name);
        *params = params.iter().filter(is_other).cloned().collect();
        if let Some(WhereClause { predicates, .. }) = where_clause {
            *predicates = predicates.iter().filter(|other| bounds_of(other, name).is_none()).cloned().collect();
        }
    }
}

impl VisitMut for Concrete<'_> {
    fn visit_type_mut(&mut self, ty: &mut Type) {
        if let Some(plain) = self.plain_form(stream::ungrouped(ty)) {
            *ty = plain;
        }
        visit_mut::visit_type_mut(self, ty);
    }
}

/// Replaces the `Self` of constants, as in `[u8; Self::LENGTH]`, with the type of the block.
struct OwnConstants<'a>(&'a Type);

impl VisitMut for OwnConstants<'_> {
    fn visit_expr_path_mut(&mut self, constant: &mut ExprPath) {
        if let [first, name] = &*Vec::from_iter(&constant.path.segments)
            && first.ident == "Self"
        {
            let own = self.0;
            *constant = parse_quote!(<#own>::#name);
        }
    }
}

fn bounds_of<'a>(predicate: &'a WherePredicate, name: &Ident) -> Option<&'a Bounds> {
    match predicate {
        WherePredicate::Type(of) if of.bounded_ty == parse_quote!(#name) => Some(&of.bounds),
        _ => None,
    }
}

/// Boxes an `impl Stream` in `output` and in the result of `call`. A stream that may borrow an argument stays, and is
/// reported.
fn with_boxed_stream(private: &TokenStream, output: &mut Type, has_borrows: bool, call: TokenStream) -> TokenStream {
    let is_in_result = stream::opaque(output).is_none();
    let Some(returned) = (if is_in_result { stream::first_argument_mut(output) } else { Some(output) }) else {
        return call;
    };
    let Some(bounds) = stream::opaque(returned).map(|opaque| &opaque.bounds) else { return call };
    let is_static = bounds.iter().any(|bound| match bound {
        TypeParamBound::Lifetime(lifetime) => lifetime.ident == "static",
        TypeParamBound::PreciseCapture(captured) => {
            !captured.params.iter().any(|parameter| matches!(parameter, CapturedParam::Lifetime(_)))
        }
        _ => false,
    });
    let Some(item) = stream::item(bounds).filter(|_| is_static || !has_borrows) else { return call };
    let lifetime = if is_static { quote!('static) } else { quote!('_) };
    *returned =
        parse_quote!(#private::Pin<#private::Box<dyn #private::Stream<Item = #item> + #private::Send + #lifetime>>);
    if is_in_result {
        quote!(#private::Result::Ok(#private::Box::pin(#call?)))
    } else {
        quote!(#private::Box::pin(#call))
    }
}
