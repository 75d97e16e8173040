//! Finds types that cannot be serialized, if this is visible in their syntax.

use proc_macro2::TokenStream;
use quote::{ToTokens, quote};
use syn::visit::{self, Visit};
use syn::{
    GenericArgument, Lifetime, Path, PathSegment, Type, TypeFnPtr, TypeImplTrait, TypeInfer, TypePath, TypePtr,
    TypeReference, TypeTraitObject,
};

use super::to_source;
use crate::errors::Errors;
use crate::sent_error::has_error_bound;
use crate::stream;

/// A part of a type that cannot be serialized.
pub(super) enum Unsupported {
    /// A stream, which can only be used as an argument or return value.
    Stream(Box<Stream>),
    /// A reference or lifetime, and how to avoid it.
    Borrow { tokens: TokenStream, remedy: String },
    /// `impl Trait`
    Opaque(TypeImplTrait),
    /// `dyn Trait`
    Dynamic(TokenStream),
    /// `dyn Error`
    AnyError(TokenStream),
    /// A pointer to data or to a function.
    Pointer(TokenStream),
    /// `_`
    Inferred(TokenStream),
    /// `Self`
    Implementor(TokenStream),
}

/// A stream in a signature, with its item type if there is one.
pub(super) struct Stream {
    pub(super) tokens: TokenStream,
    pub(super) kind: StreamKind,
    pub(super) item: Option<Type>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum StreamKind {
    /// `Streaming<T>`
    Requests,
    /// `impl Stream`
    Opaque,
    /// `dyn Stream`, or a box that contains it
    Boxed,
}

impl Unsupported {
    /// Reports the errors that arguments and return types have in common.
    pub(super) fn report(self, alternative: &str, errors: &mut Errors) {
        match self {
            Self::Stream(_) | Self::Borrow { .. } => {}
            Self::Opaque(opaque) => opaque_type(&opaque, alternative, errors),
            Self::Dynamic(tokens) => dynamic_type(tokens, alternative, errors),
            Self::AnyError(tokens) => dynamic_error(tokens, errors),
            Self::Pointer(tokens) => pointer_type(tokens, errors),
            Self::Inferred(tokens) => inferred_type(tokens, errors),
            Self::Implementor(tokens) => self_type(tokens, alternative, errors),
        }
    }
}

fn opaque_type(opaque: &TypeImplTrait, alternative: &str, errors: &mut Errors) {
    let remedy = match stream::plain_form(&quote!(Vec), &opaque.bounds) {
        Some(plain) => format!("write `{}`", to_source(plain)),
        None => format!("use a concrete type, {REMOTE_OBJECT}"),
    };
    errors.at(opaque, format!("`impl Trait` cannot be deserialized: {remedy}, {alternative}"));
}

fn dynamic_type(tokens: TokenStream, alternative: &str, errors: &mut Errors) {
    let message = "trait objects cannot be deserialized: use a concrete type such as an enum";
    errors.at(tokens, format!("{message}, {REMOTE_OBJECT}, {alternative}"));
}

fn dynamic_error(tokens: TokenStream, errors: &mut Errors) {
    let message = "trait objects cannot be deserialized: return `Box<dyn Error>` only as the error of the method's \
         `Result`, and use `rpcnet::HandlerError` or a `String` elsewhere";
    errors.at(tokens, message);
}

const REMOTE_OBJECT: &str = "send an id in place of a remote object";

fn pointer_type(tokens: TokenStream, errors: &mut Errors) {
    errors.at(tokens, "pointers and functions cannot be sent to another process: use the type of the value");
}

fn inferred_type(tokens: TokenStream, errors: &mut Errors) {
    errors.at(tokens, "`_` is not allowed in signatures: write the type");
}

fn self_type(tokens: TokenStream, alternative: &str, errors: &mut Errors) {
    let message = if tokens.clone().into_iter().count() > 1 {
        "clients do not have the handler's associated types: write the type itself, or \
         `impl Stream<Item = Result<T, E>>` for a stream of responses"
    } else {
        "`Self` is the type of the handler, which clients do not have: write the name of a type, which in an \
         `impl` block can be the struct's own"
    };
    errors.at(tokens, format!("{message}, {alternative}"));
}

/// Returns all parts of `ty` that cannot be serialized. Does not look inside the parts that it finds.
pub(super) fn unsupported(ty: &Type) -> Vec<Unsupported> {
    let mut finder = Finder { found: Vec::new() };
    finder.visit_type(ty);
    finder.found
}

/// Returns all streams in `ty`.
pub(super) fn streams(ty: &Type) -> impl Iterator<Item = Box<Stream>> {
    unsupported(ty).into_iter().filter_map(|unsupported| match unsupported {
        Unsupported::Stream(stream) => Some(stream),
        _ => None,
    })
}

struct Finder {
    found: Vec<Unsupported>,
}

impl<'ast> Visit<'ast> for Finder {
    fn visit_type_reference(&mut self, reference: &'ast TypeReference) {
        if let Type::TraitObject(_) | Type::ImplTrait(_) = &*reference.elem {
            // If the type contains `dyn Trait` or `impl Trait`, that is reported instead of the reference.
            return self.visit_type(&reference.elem);
        }
        let remedy = format!("write `{}`", owned(&reference.elem));
        self.found.push(Unsupported::Borrow { tokens: reference.to_token_stream(), remedy });
    }

    fn visit_path_segment(&mut self, segment: &'ast PathSegment) {
        for lifetime in lifetimes(segment).filter(|lifetime| lifetime.ident != "static") {
            let remedy = if segment.ident == "Cow" {
                "write `'static`".to_owned()
            } else {
                format!(
                    "remove the lifetime, and give `{}` fields that own their data, such as `String`",
                    segment.ident
                )
            };
            self.found.push(Unsupported::Borrow { tokens: lifetime.to_token_stream(), remedy });
        }
        visit::visit_path_segment(self, segment);
    }

    fn visit_type_impl_trait(&mut self, opaque: &'ast TypeImplTrait) {
        if stream::is_stream(&opaque.bounds) {
            return self.stream(opaque, StreamKind::Opaque, stream::item(&opaque.bounds));
        }
        self.found.push(Unsupported::Opaque(opaque.clone()));
    }

    fn visit_type_trait_object(&mut self, object: &'ast TypeTraitObject) {
        if stream::is_stream(&object.bounds) {
            return self.stream(object, StreamKind::Boxed, stream::item(&object.bounds));
        }
        let kind = if has_error_bound(&object.bounds) { Unsupported::AnyError } else { Unsupported::Dynamic };
        self.found.push(kind(object.to_token_stream()));
    }

    fn visit_type_ptr(&mut self, pointer: &'ast TypePtr) {
        self.found.push(Unsupported::Pointer(pointer.to_token_stream()));
    }

    fn visit_type_fn_ptr(&mut self, pointer: &'ast TypeFnPtr) {
        self.found.push(Unsupported::Pointer(pointer.to_token_stream()));
    }

    fn visit_type_infer(&mut self, inferred: &'ast TypeInfer) {
        self.found.push(Unsupported::Inferred(inferred.to_token_stream()));
    }

    fn visit_type_path(&mut self, path: &'ast TypePath) {
        if starts_with_self(&path.path) {
            return self.found.push(Unsupported::Implementor(path.to_token_stream()));
        }
        if let Some(segment) = path.path.segments.last() {
            if let Some(item) = stream::streaming(segment) {
                return self.stream(path, StreamKind::Requests, Some(item));
            }
            if let Some(item) = boxed_stream(segment) {
                return self.stream(path, StreamKind::Boxed, item);
            }
        }
        visit::visit_type_path(self, path);
    }
}

impl Finder {
    fn stream(&mut self, tokens: impl ToTokens, kind: StreamKind, item: Option<&Type>) {
        self.found.push(Unsupported::Stream(Box::new(Stream {
            tokens: tokens.into_token_stream(),
            kind,
            item: item.cloned(),
        })));
    }
}

/// Returns the item type of `BoxStream<T>`, `Box<dyn Stream<Item = T>>` and `Pin<Box<dyn Stream<Item = T>>>`.
fn boxed_stream(segment: &PathSegment) -> Option<Option<&Type>> {
    let is_one_of = |names: &[&str]| names.iter().any(|name| segment.ident == name);
    let inner = stream::types(segment).next()?;
    if is_one_of(&["BoxStream", "LocalBoxStream"]) {
        return Some(Some(inner));
    }
    match inner {
        Type::TraitObject(object) if is_one_of(&["Box", "Pin", "Arc"]) && stream::is_stream(&object.bounds) => {
            Some(stream::item(&object.bounds))
        }
        Type::Path(path) if is_one_of(&["Pin"]) => boxed_stream(path.path.segments.last()?),
        _ => None,
    }
}

fn lifetimes(segment: &PathSegment) -> impl Iterator<Item = &Lifetime> {
    stream::arguments(segment).into_iter().flat_map(|arguments| &arguments.args).filter_map(|argument| match argument {
        GenericArgument::Lifetime(lifetime) => Some(lifetime),
        _ => None,
    })
}

pub(super) fn starts_with_self(path: &Path) -> bool {
    path.segments.first().is_some_and(|first| first.ident == "Self")
}

/// Returns the owned type to use instead of a reference to `ty`, as source code.
fn owned(ty: &Type) -> String {
    const OWNERS: [(&str, &str); 4] =
        [("str", "String"), ("Path", "PathBuf"), ("OsStr", "OsString"), ("CStr", "CString")];
    let last = stream::last_segment(ty);
    if let Some((_, owner)) = OWNERS.iter().find(|(name, _)| last.is_some_and(|last| last.ident == name)) {
        return (*owner).to_owned();
    }
    match ty {
        Type::TraitObject(_) | Type::ImplTrait(_) => "T".to_owned(),
        Type::Reference(reference) => owned(&reference.elem),
        Type::Slice(slice) => format!("Vec<{}>", owned(&slice.elem)),
        other => to_source(other),
    }
}
