//! Recognizes streams in signatures by the last segment of their path, since the macro runs before names are resolved.

use syn::{
    AngleBracketedGenericArguments, AssocType, GenericArgument, PathArguments, PathSegment, Token, TraitBound, Type,
    TypeImplTrait, TypeParamBound, punctuated::Punctuated,
};

/// Returns the `T` if `ty` is a `Streaming<T>`.
pub(crate) fn requests(ty: &Type) -> Option<&Type> {
    match ty {
        Type::Group(group) => requests(&group.elem),
        Type::Paren(paren) => requests(&paren.elem),
        Type::Path(path) => streaming(path.path.segments.last()?),
        _ => None,
    }
}

/// Returns the `T` if `segment` is `Streaming<T>`.
pub(crate) fn streaming(segment: &PathSegment) -> Option<&Type> {
    if segment.ident == "Streaming" { types(segment).next() } else { None }
}

/// Returns the stream in `Result<impl Stream<Item = T>, E>` or `impl Stream<Item = T>`, and its `T`.
pub(crate) fn responses(output: &Type) -> Option<(&TypeImplTrait, &Type)> {
    let opaque = match output {
        Type::Group(group) => return responses(&group.elem),
        Type::Paren(paren) => return responses(&paren.elem),
        Type::Path(path) => opaque(types(path.path.segments.last()?).next()?)?,
        Type::ImplTrait(opaque) => opaque,
        _ => return None,
    };
    Some((opaque, item(&opaque.bounds)?))
}

/// Returns whether the type is an `impl Trait` itself, and does not only contain one.
pub(crate) fn is_opaque(ty: &Type) -> bool {
    opaque(ty).is_some()
}

/// Like [`responses`], but returns a mutable reference to the stream.
pub(crate) fn responses_mut(output: &mut Type) -> Option<&mut TypeImplTrait> {
    if is_opaque(output) { opaque_mut(output) } else { opaque_mut(first_argument_mut(output)?) }
}

/// Returns the first type argument, such as the `T` of `Result<T, E>`.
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

fn opaque(ty: &Type) -> Option<&TypeImplTrait> {
    match ty {
        Type::Group(group) => opaque(&group.elem),
        Type::Paren(paren) => opaque(&paren.elem),
        Type::ImplTrait(opaque) => Some(opaque),
        _ => None,
    }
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
    let arguments = bounds.iter().find_map(stream).and_then(arguments)?;
    arguments.args.iter().find_map(|argument| match argument {
        GenericArgument::AssocType(AssocType { ident, ty, .. }) if ident == "Item" => Some(ty),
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
    let path = match ty {
        Type::Group(group) => return result_types(&group.elem),
        Type::Paren(paren) => return result_types(&paren.elem),
        Type::Path(path) => &path.path,
        _ => return None,
    };
    let last = path.segments.last().filter(|last| last.ident == "Result")?;
    let mut types = types(last);
    let pair = (types.next()?, types.next()?);
    types.next().is_none().then_some(pair)
}

/// The bounds after `impl` or `dyn`.
pub(crate) type Bounds = Punctuated<TypeParamBound, Token![+]>;

fn stream(bound: &TypeParamBound) -> Option<&PathSegment> {
    match bound {
        TypeParamBound::Trait(TraitBound { path, .. }) => path.segments.last().filter(|last| last.ident == "Stream"),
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
        let item: fn(&Type) -> Option<&Type> = |ty| responses(ty).map(|(_, item)| item);
        check("Result<impl Stream<Item = T>, E>", item, Some("T"));
        check("io::Result<impl Send + futures::Stream<Item = T> + Unpin>", item, Some("T"));
        check("impl Stream<Item = T>", item, Some("T"));
        check("Result<impl Stream, E>", item, None);
        check("Result<impl Iterator<Item = T>, E>", item, None);
        check("Result<Vec<impl Stream<Item = T>>, E>", item, None);
    }
}
