//! Finds the references in an argument that a server can lend to its handler.

use proc_macro2::Span;
use syn::visit_mut::{self, VisitMut};
use syn::{Lifetime, Path, Type, TypeFnPtr, TypeReference};

use crate::stream;

/// The outermost level of an argument's type.
pub(crate) enum Level<'a> {
    /// A shared reference that need not outlive the call.
    Reference(&'a Type),
    Slice(&'a Type),
    Option(&'a Type),
    Tuple(Vec<&'a Type>),
    /// A standard collection with its item, or with its key and its value.
    Collection(&'a Path, Vec<&'a Type>),
    /// A type whose parts the server cannot replace.
    Other,
}

impl<'a> Level<'a> {
    pub(crate) fn of(ty: &'a Type) -> Self {
        match stream::ungrouped(ty) {
            Type::Reference(reference) if is_lent(reference) => Self::Reference(&reference.elem),
            Type::Slice(slice) => Self::Slice(&slice.elem),
            Type::Tuple(tuple) => Self::Tuple(tuple.elems.iter().collect()),
            Type::Path(path) if path.qself.is_none() => Self::of_path(&path.path),
            _ => Self::Other,
        }
    }

    fn of_path(path: &'a Path) -> Self {
        let Some(last) = path.segments.last() else { return Self::Other };
        let types: Vec<_> = stream::types(last).collect();
        match (&*last.ident.to_string(), &*types) {
            ("Option", [value]) => Self::Option(value),
            ("Vec" | "VecDeque" | "HashSet" | "BTreeSet", [_]) | ("HashMap" | "BTreeMap", [_, _]) => {
                Self::Collection(path, types)
            }
            _ => Self::Other,
        }
    }

    /// Returns the parts that may contain further references.
    fn parts(self) -> Vec<&'a Type> {
        match self {
            Self::Reference(part) | Self::Slice(part) | Self::Option(part) => vec![part],
            Self::Tuple(parts) | Self::Collection(_, parts) => parts,
            Self::Other => Vec::new(),
        }
    }
}

fn is_lent(reference: &TypeReference) -> bool {
    reference.mutability.is_none() && reference.lifetime.as_ref().is_none_or(|lifetime| lifetime.ident != "static")
}

/// Returns the number of nested references: 0 for `String`, 1 for `Option<&str>`, and 2 for `&[&str]`.
pub(crate) fn depth(ty: &Type) -> usize {
    let level = Level::of(ty);
    usize::from(matches!(level, Level::Reference(_))) + level.parts().into_iter().map(depth).max().unwrap_or(0)
}

/// Returns the parts of an argument that are decoded as they are written, with `'static` for their lifetimes.
pub(crate) fn leaves(ty: &Type) -> Vec<Type> {
    match Level::of(ty) {
        Level::Other => vec![with_lifetime(ty, "'static")],
        level => level.parts().into_iter().flat_map(leaves).collect(),
    }
}

/// Returns whether `ty` is a `&mut`.
pub(crate) fn is_mutable(ty: &Type) -> bool {
    matches!(stream::ungrouped(ty), Type::Reference(reference) if reference.mutability.is_some())
}

/// Returns whether `ty` has another lifetime than `'static`.
pub(crate) fn borrows(ty: &Type) -> bool {
    with_lifetime(ty, "'static") != *ty
}

/// Replaces each lifetime of `ty` with `name`, including the elided ones of references. Keeps `'static`.
pub(crate) fn with_lifetime(ty: &Type, name: &str) -> Type {
    struct Renamer(Lifetime);

    impl VisitMut for Renamer {
        fn visit_lifetime_mut(&mut self, lifetime: &mut Lifetime) {
            if lifetime.ident != "static" {
                *lifetime = self.0.clone();
            }
        }

        fn visit_type_reference_mut(&mut self, reference: &mut TypeReference) {
            reference.lifetime.get_or_insert_with(|| self.0.clone());
            visit_mut::visit_type_reference_mut(self, reference);
        }

        fn visit_type_fn_ptr_mut(&mut self, _: &mut TypeFnPtr) {}
    }

    let mut ty = ty.clone();
    Renamer(Lifetime::new(name, Span::call_site())).visit_type_mut(&mut ty);
    ty
}
