//! Decides which type is sent for the error that a method declares.

use proc_macro2::Ident;
use syn::visit_mut::{self, VisitMut};
use syn::{GenericParam, ItemTrait, Type, TypeParamBound, parse_quote};

use crate::model::{Method, Output};
use crate::stream;

/// The type that is sent for a method's error.
pub(crate) enum SentError {
    Declared,
    /// `HandlerError` if rustc finds that the error is opaque, such as `anyhow::Error`, and otherwise the error itself.
    Detected,
    /// The type that the option `error` names.
    Named(Box<Type>),
}

/// An error type that each implementation chooses.
pub(crate) enum OpenError {
    /// The trait's only type parameter.
    Parameter(Ident),
    /// An associated type of the trait or of a supertrait.
    Associated(Ident),
}

impl OpenError {
    /// Returns the first such type that a method declares as its error.
    pub(crate) fn find(original: &ItemTrait, methods: &[Method]) -> Option<Self> {
        let parameters = Vec::from_iter(&original.generics.params);
        methods.iter().flat_map(|method| method.output.results()).filter_map(stream::written_error).find_map(|error| {
            let Type::Path(path) = stream::ungrouped(error) else { return None };
            match (&*Vec::from_iter(&path.path.segments), &*parameters) {
                ([first, name], _) if first.ident == "Self" => Some(Self::Associated(name.ident.clone())),
                ([name], [GenericParam::Type(only)]) if name.ident == only.ident => {
                    Some(Self::Parameter(only.ident.clone()))
                }
                _ => None,
            }
        })
    }

    pub(crate) fn name(&self) -> &Ident {
        let (Self::Parameter(name) | Self::Associated(name)) = self;
        name
    }

    /// Returns this error as the trait's methods write it.
    pub(crate) fn ty(&self) -> Type {
        match self {
            Self::Parameter(name) => parse_quote!(#name),
            Self::Associated(name) => parse_quote!(Self::#name),
        }
    }

    /// Returns whether `ty` is this error.
    pub(crate) fn is(&self, ty: &Type) -> bool {
        *stream::ungrouped(ty) == self.ty()
    }

    /// Returns whether a method with this output fails with this error.
    pub(crate) fn is_error_of(&self, output: &Output) -> bool {
        output.results().filter_map(stream::written_error).any(|error| self.is(error))
    }

    /// Returns a visitor that replaces this error with `sent`.
    pub(crate) fn replacer<'a>(&'a self, sent: &'a Type) -> impl VisitMut + 'a {
        struct Replacer<'a>(&'a OpenError, &'a Type);

        impl VisitMut for Replacer<'_> {
            fn visit_type_mut(&mut self, ty: &mut Type) {
                if self.0.is(ty) { *ty = self.1.clone() } else { visit_mut::visit_type_mut(self, ty) }
            }
        }

        Replacer(self, sent)
    }
}

/// Returns whether the tokens of a return type suggest an opaque error. Asking rustc about each method would slow down
/// the builds of traits that were written for rpcnet, and would change their generated files.
pub(crate) fn may_be_opaque(result: &Type) -> bool {
    const NAMES: [&str; 9] =
        ["AnyError", "AnyhowError", "Box", "BoxDynError", "BoxError", "BoxedError", "DynError", "Error", "Report"];
    match stream::written_error(result) {
        Some(error) => stream::last_segment(error).is_some_and(|last| NAMES.iter().any(|name| last.ident == name)),
        None => stream::is_named_result(result),
    }
}

/// Returns whether `ty` is a pointer to a `dyn Error`, such as `Box<dyn Error + Send + Sync>`.
pub(crate) fn is_boxed_error(ty: &Type) -> bool {
    let target = stream::last_segment(ty).and_then(|last| stream::types(last).next());
    matches!(target.map(stream::ungrouped), Some(Type::TraitObject(object)) if has_error_bound(&object.bounds))
}

/// Returns whether a bound is `Error`, also if it is imported as `StdError`.
pub(crate) fn has_error_bound(bounds: &stream::Bounds) -> bool {
    bounds.iter().any(|bound| {
        matches!(bound, TypeParamBound::Trait(bound)
            if bound.path.segments.last().is_some_and(|last| last.ident.to_string().ends_with("Error")))
    })
}
