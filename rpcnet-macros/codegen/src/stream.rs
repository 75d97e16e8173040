//! Recognizes streams in signatures by the last segment of their path, since the macro runs before names are resolved.

use proc_macro2::TokenStream;
use syn::{
    AngleBracketedGenericArguments, AssocType, GenericArgument, PathArguments, PathSegment, Token, TraitBound, Type,
    TypeImplTrait, TypeParamBound, parse_quote, punctuated::Punctuated, visit::Visit,
};

use crate::model::StreamForm;

/// Returns the `T` if `ty` is a `Streaming<T>`.
pub(crate) fn requests(ty: &Type) -> Option<&Type> {
    streaming(last_segment(ty)?)
}

/// Removes parentheses, and the invisible groups of declarative macros.
pub(crate) fn ungrouped(ty: &Type) -> &Type {
    match ty {
        Type::Group(group) => ungrouped(&group.elem),
        Type::Paren(paren) => ungrouped(&paren.elem),
        _ => ty,
    }
}

pub(crate) fn last_segment(ty: &Type) -> Option<&PathSegment> {
    let Type::Path(path) = ungrouped(ty) else { return None };
    path.path.segments.last()
}

/// Returns the first type argument, such as the `T` of `Result<T, E>`.
pub(crate) fn first_argument(ty: &Type) -> Option<&Type> {
    types(last_segment(ty)?).next()
}

/// Returns the `T` if `segment` is `Streaming<T>`.
pub(crate) fn streaming(segment: &PathSegment) -> Option<&Type> {
    if segment.ident == "Streaming" { types(segment).next() } else { None }
}

/// Returns the form and the item of a stream that a server can send.
pub(crate) fn returned(ty: &Type) -> Option<(StreamForm, &Type)> {
    if let Some(opaque) = opaque(ty) {
        return Some((StreamForm::Opaque, item(&opaque.bounds)?));
    }
    let last = last_segment(ty)?;
    let inner = types(last).next()?;
    match &*last.ident.to_string() {
        // With a lifetime, it is the alias of `futures`. Other crates add a `Result` to the items of theirs.
        "BoxStream" if matches!(arguments(last)?.args.first()?, GenericArgument::Lifetime(_)) => {
            Some((StreamForm::Pinned, inner))
        }
        "Pin" => Some((StreamForm::Pinned, boxed_item(inner, &["Send"])?)),
        _ => Some((StreamForm::Boxed, boxed_item(ty, &["Send", "Unpin"])?)),
    }
}

/// Returns the `T` of a `Box<dyn Stream<Item = T>>` that has the `required` bounds.
fn boxed_item<'a>(ty: &'a Type, required: &[&str]) -> Option<&'a Type> {
    let last = last_segment(ty).filter(|last| last.ident == "Box")?;
    let Type::TraitObject(object) = ungrouped(types(last).next()?) else { return None };
    let has = |name: &&str| object.bounds.iter().any(|bound| named(bound, name).is_some());
    item(&object.bounds).filter(|_| required.iter().all(has))
}

/// Returns whether `ty` is or contains an `impl Trait`.
pub(crate) fn has_opaque_part(ty: &Type) -> bool {
    struct Finder(bool);

    impl Visit<'_> for Finder {
        fn visit_type_impl_trait(&mut self, _: &TypeImplTrait) {
            self.0 = true;
        }
    }

    let mut finder = Finder(false);
    finder.visit_type(ty);
    finder.0
}

/// Returns the stream in `Result<impl Stream<Item = T>, E>` or `impl Stream<Item = T>`.
pub(crate) fn responses_mut(output: &mut Type) -> Option<&mut TypeImplTrait> {
    if opaque(output).is_some() { opaque_mut(output) } else { opaque_mut(first_argument_mut(output)?) }
}

/// Replaces the value of a `Result` or its alias with `()`, so that the type can be written outside of its method.
pub(crate) fn without_value(result: &Type) -> Type {
    let mut result = result.clone();
    if let Some(value) = first_argument_mut(&mut result) {
        *value = parse_quote!(());
    }
    result
}

/// Returns whether `ty` is `Result`, or has a name such as `StoreResult`.
pub(crate) fn is_named_result(ty: &Type) -> bool {
    last_segment(ty).is_some_and(|last| last.ident.to_string().ends_with("Result"))
}

/// Returns the `E` of `Result<T, E>`, or of an alias such as `StdResult<T, E>`.
pub(crate) fn written_error(ty: &Type) -> Option<&Type> {
    types(last_segment(ty)?).nth(1).filter(|_| is_named_result(ty))
}

pub(crate) fn first_argument_mut(ty: &mut Type) -> Option<&mut Type> {
    let segment = match ty {
        Type::Group(group) => return first_argument_mut(&mut group.elem),
        Type::Paren(paren) => return first_argument_mut(&mut paren.elem),
        Type::Path(path) => path.path.segments.last_mut()?,
        _ => return None,
    };
    let PathArguments::AngleBracketed(arguments) = &mut segment.arguments else { return None };
    arguments.args.iter_mut().find_map(|argument| match argument {
        GenericArgument::Type(ty) => Some(ty),
        _ => None,
    })
}

pub(crate) fn opaque(ty: &Type) -> Option<&TypeImplTrait> {
    if let Type::ImplTrait(opaque) = ungrouped(ty) { Some(opaque) } else { None }
}

fn opaque_mut(ty: &mut Type) -> Option<&mut TypeImplTrait> {
    match ty {
        Type::Group(group) => opaque_mut(&mut group.elem),
        Type::Paren(paren) => opaque_mut(&mut paren.elem),
        Type::ImplTrait(opaque) => Some(opaque),
        _ => None,
    }
}

/// Returns whether one of the bounds is `Stream`.
pub(crate) fn is_stream(bounds: &Bounds) -> bool {
    bounds.iter().any(|bound| stream(bound).is_some())
}

/// Returns the `T` of `Stream<Item = T>` in the bounds.
pub(crate) fn item(bounds: &Bounds) -> Option<&Type> {
    associated(bounds.iter().find_map(stream)?, "Item")
}

/// Returns the `T` of `impl Future<Output = T>`.
pub(crate) fn awaited(ty: &Type) -> Option<&Type> {
    associated(opaque(ty)?.bounds.iter().find_map(|bound| named(bound, "Future"))?, "Output")
}

fn associated<'a>(bound: &'a PathSegment, name: &str) -> Option<&'a Type> {
    let arguments = arguments(bound)?;
    arguments.args.iter().find_map(|argument| match argument {
        GenericArgument::AssocType(AssocType { ident, ty, .. }) if ident == name => Some(ty),
        _ => None,
    })
}

/// Returns the generic type arguments of `segment`.
pub(crate) fn types(segment: &PathSegment) -> impl Iterator<Item = &Type> {
    let arguments = arguments(segment).into_iter().flat_map(|arguments| &arguments.args);
    arguments.filter_map(|argument| match argument {
        GenericArgument::Type(ty) => Some(ty),
        _ => None,
    })
}

/// Returns the type arguments if `ty` is a `Result<T, E>`. Does not recognize aliases.
pub(crate) fn result_types(ty: &Type) -> Option<(&Type, &Type)> {
    let last = last_segment(ty).filter(|last| last.ident == "Result")?;
    let mut types = types(last);
    let pair = (types.next()?, types.next()?);
    types.next().is_none().then_some(pair)
}

/// Returns the plain type of a standard conversion among the bounds. `vec` is the path of `Vec`.
pub(crate) fn plain_form(vec: &TokenStream, bounds: &Bounds) -> Option<Type> {
    bounds.iter().find_map(|bound| {
        let TypeParamBound::Trait(bound) = bound else { return None };
        let last = bound.path.segments.last()?;
        let target = types(last).next();
        match (&*last.ident.to_string(), target) {
            ("Into", Some(target)) => Some(target.clone()),
            ("AsRef" | "Borrow", Some(target)) => Some(parse_quote!(&#target)),
            ("IntoIterator", None) => {
                let item = associated(last, "Item")?;
                Some(parse_quote!(#vec<#item>))
            }
            _ => None,
        }
    })
}

/// The bounds after `impl` or `dyn`.
pub(crate) type Bounds = Punctuated<TypeParamBound, Token![+]>;

fn stream(bound: &TypeParamBound) -> Option<&PathSegment> {
    named(bound, "Stream")
}

fn named<'a>(bound: &'a TypeParamBound, name: &str) -> Option<&'a PathSegment> {
    match bound {
        TypeParamBound::Trait(TraitBound { path, .. }) => path.segments.last().filter(|last| last.ident == name),
        _ => None,
    }
}

/// Returns the generic arguments of `segment`.
pub(crate) fn arguments(segment: &PathSegment) -> Option<&AngleBracketedGenericArguments> {
    match &segment.arguments {
        PathArguments::AngleBracketed(arguments) => Some(arguments),
        PathArguments::None | PathArguments::Parenthesized(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use quote::ToTokens;
    use syn::parse_str;

    use super::*;

    fn check(text: &str, find: fn(&Type) -> Option<&Type>, expected: Option<&str>) {
        let ty: Type = parse_str(text).expect("a type");
        let found = find(&ty).map(|item| item.to_token_stream().to_string());
        assert_eq!(found.as_deref(), expected, "{text}");
    }

    #[test]
    fn recognizes_streams_of_requests_by_the_last_segment() {
        check("Streaming<Chunk>", requests, Some("Chunk"));
        check("(rpcnet::Streaming<Chunk>)", requests, Some("Chunk"));
        check("Streaming", requests, None);
        check("Streaming::Mode<Chunk>", requests, None);
        check("Option<Streaming<Chunk>>", requests, None);
    }

    #[test]
    fn recognizes_streams_of_responses_with_and_without_a_result() {
        let item: fn(&Type) -> Option<&Type> =
            |ty| returned(ty).or_else(|| returned(first_argument(ty)?)).map(|(_, item)| item);
        check("Result<impl Stream<Item = T>, E>", item, Some("T"));
        check("io::Result<impl Send + futures::Stream<Item = T> + Unpin>", item, Some("T"));
        check("impl Stream<Item = T>", item, Some("T"));
        check("Result<impl Stream, E>", item, None);
        check("Result<impl Iterator<Item = T>, E>", item, None);
        check("Result<Vec<impl Stream<Item = T>>, E>", item, None);
    }
}
