//! The parsed service: the user's syntax nodes, which provide the spans, and the information extracted from them.
//!
//! The model can represent invalid services, so that `check` can report all errors. Placeholders replace invalid parts.
//! They are never expanded, because `check` refuses the service.

use proc_macro2::{Ident, TokenStream};
use syn::ext::IdentExt;
use syn::visit_mut::VisitMut;
use syn::{
    Attribute, ItemTrait, Meta, PatType, Path, PathArguments, ReturnType, Signature, TraitItemConst, TraitItemFn, Type,
    TypeParamBound, WherePredicate, parse_quote,
};

use crate::block::Block;
use crate::options::{Implement, MethodOptions, OnClient, ServiceOptions};
use crate::returned::Returned;
use crate::sent_error::{OpenError, SentError};
use crate::{borrowed, stream};

/// A trait with the attribute `#[rpcnet::service]`.
pub(crate) struct Service {
    pub(crate) original: ItemTrait,
    /// The `impl` block from which `original` was generated.
    pub(crate) block: Option<Block>,
    pub(crate) options: ServiceOptions,
    pub(crate) async_trait: AsyncTrait,
    /// The methods that can be called remotely.
    pub(crate) methods: Vec<Method>,
    /// The methods that are not served, such as synchronous and skipped ones.
    pub(crate) local: Vec<Method>,
    pub(crate) constants: Vec<Constant>,
    pub(crate) open_error: Option<OpenError>,
    /// The syntax error for which items were removed from `original`.
    pub(crate) syntax_error: Option<syn::Error>,
    /// Whether the service was compared with its lock file.
    pub(crate) is_locked: bool,
}

impl Service {
    /// Returns the `impl` block that the macro keeps. Empty for a trait.
    pub(crate) fn written_block(&self) -> TokenStream {
        self.block.as_ref().map(|block| block.written.clone()).unwrap_or_default()
    }

    /// Returns the name of the service on the wire.
    pub(crate) fn wire_name(&self) -> String {
        match &self.options.name {
            Some(name) => name.value(),
            None => self.original.ident.unraw().to_string(),
        }
    }

    /// Returns the types that implement the trait. `None` for a trait with neither `#[async_trait]` nor the option, for
    /// which a program may have implementations of its own.
    pub(crate) fn implement(&self) -> Option<Implement> {
        self.options.implement.or(self.async_trait.is_used().then_some(Implement::ALL))
    }

    /// Returns whether the trait is meant for callers as well as for handlers.
    pub(crate) fn is_implemented(&self) -> bool {
        self.implement().is_some()
    }

    /// Returns the supertraits that may be services, without generic arguments.
    pub(crate) fn supertraits(&self) -> Vec<Path> {
        const STANDARD: [&str; 10] =
            ["Any", "Clone", "Copy", "Debug", "Default", "Display", "Send", "Sized", "Sync", "Unpin"];
        let original = &self.original;
        let predicates = original.generics.where_clause.iter().flat_map(|clause| &clause.predicates);
        let of_self = predicates.filter_map(|predicate| match predicate {
            WherePredicate::Type(of) if stream::last_segment(&of.bounded_ty)?.ident == "Self" => Some(&of.bounds),
            _ => None,
        });
        let path = |bound: &TypeParamBound| {
            let TypeParamBound::Trait(bound) = bound else { return None };
            let mut path = bound.path.clone();
            let last = path.segments.last_mut().filter(|last| STANDARD.iter().all(|name| last.ident != name))?;
            last.arguments = PathArguments::None;
            Some(path)
        };
        original.supertraits.iter().chain(of_self.flatten()).filter_map(path).collect()
    }

    pub(crate) fn is_open_error(&self, name: &Ident) -> bool {
        self.open_error.as_ref().is_some_and(|open| open.name() == name)
    }

    /// Returns the type of the option `error`, or a placeholder if that is missing.
    pub(crate) fn sent_for_open_error(&self) -> Type {
        self.options.error.clone().unwrap_or_else(|| parse_quote!(()))
    }

    /// Replaces the open error in `ty` with the type that is sent.
    pub(crate) fn closed(&self, mut ty: Type) -> Type {
        if let Some(open) = &self.open_error {
            open.replacer(&self.sent_for_open_error()).visit_type_mut(&mut ty);
        }
        ty
    }
}

/// The uses of `#[async_trait]` on a trait. rustc resolves `cfg_attr` before it runs the macro, but `rpcnet-gen` does not.
#[derive(Default)]
pub(crate) struct AsyncTrait {
    /// The attributes, which an implementation repeats.
    pub(crate) attributes: Vec<Attribute>,
    /// The `async_trait(?Send)` among them.
    pub(crate) not_send: Vec<Meta>,
}

impl AsyncTrait {
    pub(crate) fn is_used(&self) -> bool {
        !self.attributes.is_empty()
    }
}

/// An associated constant of the trait.
pub(crate) struct Constant {
    pub(crate) original: TraitItemConst,
    pub(crate) attributes: Attributes,
    pub(crate) on_client: Option<OnClient>,
}

impl Constant {
    /// Returns the expression of the option `on_client`.
    pub(crate) fn client_value(&self) -> Option<&TokenStream> {
        self.on_client.as_ref()?.body.as_ref()
    }
}

/// A method of the trait.
pub(crate) struct Method {
    pub(crate) original: TraitItemFn,
    pub(crate) attributes: Attributes,
    pub(crate) options: MethodOptions,
    /// The arguments without the receiver and the stream of requests.
    pub(crate) arguments: Vec<Argument>,
    /// The last argument if it is a stream of requests.
    pub(crate) requests: Option<Requests>,
    pub(crate) output: Output,
    pub(crate) sent_error: SentError,
    /// The last remedy in an error that says why the method cannot be remote.
    pub(crate) alternative: &'static str,
}

impl Method {
    pub(crate) fn ident(&self) -> &Ident {
        &self.original.sig.ident
    }

    /// Returns the name of the method on the wire, without the name of the service.
    pub(crate) fn wire_name(&self) -> String {
        match &self.options.rename {
            Some(name) => name.value(),
            None => self.ident().unraw().to_string(),
        }
    }

    /// Returns whether the method is an `async fn`, or is written with `impl Future`.
    pub(crate) fn is_async(&self) -> bool {
        self.original.sig.asyncness.is_some() || future_output(&self.original.sig).is_some()
    }

    /// Returns the expression of the option `on_client`.
    pub(crate) fn client_body(&self) -> Option<&TokenStream> {
        self.options.on_client.as_ref()?.body.as_ref()
    }

    /// Returns the arguments, including the stream of requests.
    pub(crate) fn inputs(&self) -> impl Iterator<Item = &Argument> {
        self.arguments.iter().chain(self.requests.iter().map(|requests| &requests.argument))
    }

    /// Returns whether an argument is borrowed.
    pub(crate) fn borrows(&self) -> bool {
        self.arguments.iter().any(|argument| borrowed::borrows(&argument.original.ty))
    }

    /// Returns the argument that the option `resume` names, and its index.
    pub(crate) fn resumed_argument(&self) -> Option<(usize, &Argument)> {
        let name = self.options.resume.as_ref()?.unraw();
        self.arguments.iter().enumerate().find(|(_, argument)| argument.name.unraw() == name)
    }

    /// Returns which messages the method streams: requests, responses, both, or none.
    pub(crate) fn shape(&self) -> Shape {
        match (&self.requests, &self.output) {
            (None, Output::Value(_)) => Shape::Unary,
            (None, Output::Stream(_)) => Shape::ServerStreaming,
            (Some(_), Output::Value(_)) => Shape::ClientStreaming,
            (Some(_), Output::Stream(_)) => Shape::Bidirectional,
        }
    }
}

/// Returns the `T` of a function that is written as `fn … -> impl Future<Output = T>`.
pub(crate) fn future_output(signature: &Signature) -> Option<&Type> {
    match (&signature.asyncness, &signature.output) {
        (None, ReturnType::Type(_, output)) => stream::awaited(output),
        _ => None,
    }
}

/// An argument of a method.
pub(crate) struct Argument {
    pub(crate) original: PatType,
    /// The name of the argument, also used on the wire.
    pub(crate) name: Ident,
}

/// A stream of requests, `chunks: Streaming<Chunk>`.
pub(crate) struct Requests {
    pub(crate) argument: Argument,
    /// The item type of the stream.
    pub(crate) item: Type,
}

/// The return type of a method.
pub(crate) enum Output {
    /// A single response. `()` if the method has no return type.
    Value(Box<Type>),
    /// A stream of responses.
    Stream(Box<Responses>),
}

impl Output {
    /// Returns the type of the response, or of each response in a stream.
    pub(crate) fn responded(&self) -> &Type {
        match self {
            Self::Value(output) => output,
            Self::Stream(responses) => &responses.item,
        }
    }

    /// Returns the type after the arrow.
    pub(crate) fn whole(&self) -> &Type {
        match self {
            Self::Value(output) => output,
            Self::Stream(responses) => &responses.original,
        }
    }

    /// Returns the types that may have an error: the one around a stream, and that of the responses.
    pub(crate) fn results(&self) -> impl Iterator<Item = &Type> {
        self.around_stream().into_iter().chain([self.responded()])
    }

    /// Returns whether the type of the responses is a `Result`.
    pub(crate) fn returned(&self) -> Returned {
        Returned::of(self.responded())
    }

    /// Returns the `Result` around a stream, if there is one.
    pub(crate) fn around_stream(&self) -> Option<&Type> {
        match self {
            Self::Stream(responses) if responses.is_in_result => Some(&responses.original),
            Self::Stream(_) | Self::Value(_) => None,
        }
    }
}

/// A stream, alone or in a `Result` or an alias of it.
pub(crate) struct Responses {
    pub(crate) original: Type,
    /// The item type of the stream.
    pub(crate) item: Type,
    pub(crate) form: StreamForm,
    pub(crate) is_in_result: bool,
}

/// The type of a returned stream.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum StreamForm {
    /// `impl Stream`
    Opaque,
    /// `Box<dyn Stream + Unpin>`
    Boxed,
    /// `Pin<Box<dyn Stream>>`, or an alias of it such as `BoxStream`
    Pinned,
}

/// The messages that a method streams: requests, responses, both, or none.
pub(crate) enum Shape {
    /// One request, one response.
    Unary,
    /// One request, a stream of responses.
    ServerStreaming,
    /// A stream of requests, one response.
    ClientStreaming,
    /// A stream of requests and a stream of responses.
    Bidirectional,
}

/// The attributes of a trait or a method, grouped by the generated items to which they are copied.
#[derive(Default)]
pub(crate) struct Attributes {
    /// The attributes that stay on the method of the trait: all except `#[rpc(..)]`.
    pub(crate) kept: Vec<Attribute>,
    /// `#[cfg(..)]` attributes, which are copied to all items that are generated for the method.
    pub(crate) cfgs: Vec<Attribute>,
    /// Doc comments, which are copied to the client's method.
    pub(crate) docs: Vec<Attribute>,
    /// The `#[deprecated]` attribute, which is copied to the client's method and to the entry in the table of methods.
    pub(crate) deprecated: Vec<Attribute>,
    /// `#[doc(hidden)]`, which is one of `docs`.
    pub(crate) hidden: Vec<Attribute>,
    /// `#[allow(..)]` attributes, which are copied to the generated items, because they repeat the user's types.
    pub(crate) allows: Vec<Attribute>,
}
