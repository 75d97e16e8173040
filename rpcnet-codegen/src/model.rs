//! The parsed service: the user's syntax nodes, which provide the spans, and the information extracted from them.
//!
//! The model can represent invalid services, so that `check` can report all errors. Placeholders replace invalid parts.
//! They are never expanded, because `check` refuses the service.

use proc_macro2::Ident;
use syn::ext::IdentExt;
use syn::{Attribute, ItemTrait, PatType, TraitItemFn, Type};

use crate::options::{MethodOptions, ServiceOptions};
use crate::returned::Returned;
use crate::stream;

/// A trait with the attribute `#[rpcnet::service]`.
pub(crate) struct Service {
    pub(crate) original: ItemTrait,
    pub(crate) options: ServiceOptions,
    pub(crate) methods: Vec<Method>,
    /// The syntax error for which items were removed from `original`.
    pub(crate) syntax_error: Option<syn::Error>,
    /// Whether the service was compared with its lock file.
    pub(crate) is_locked: bool,
}

impl Service {
    /// Returns the name of the service on the wire.
    pub(crate) fn wire_name(&self) -> String {
        match &self.options.name {
            Some(name) => name.value(),
            None => self.original.ident.unraw().to_string(),
        }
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

    /// Returns whether the type of the responses is a `Result`.
    pub(crate) fn returned(&self) -> Returned {
        Returned::of(self.responded())
    }

    /// Returns the `Result` around a stream, if there is one.
    pub(crate) fn around_stream(&self) -> Option<&Type> {
        match self {
            Self::Stream(responses) if !stream::is_opaque(&responses.original) => Some(&responses.original),
            Self::Stream(_) | Self::Value(_) => None,
        }
    }
}

/// `impl Stream<Item = T>`, alone or in a `Result` or an alias of it.
pub(crate) struct Responses {
    pub(crate) original: Type,
    /// The item type of the stream.
    pub(crate) item: Type,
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
