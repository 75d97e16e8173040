//! Describes a generated service. Without the feature `reflection`, generated code contains no descriptions.

use super::schema::{Field, MethodDescription, ServiceDescription, Type, TypeTable};
use crate::{
    MethodKind, MethodResult, Streaming,
    call::signature::{ErrorOf, OutputOf, Signature},
    codec::Payload,
};

/// Collects the methods of a service and the types that they use.
pub struct Describer {
    service: ServiceDescription,
    types: TypeTable,
}

impl Describer {
    /// Starts the description of a service.
    pub fn new(service: &str, documentation: &str) -> Self {
        Self { service: ServiceDescription::new(service, documentation), types: TypeTable::default() }
    }

    /// Adds a method to the description. `S` contains the signatures of the service's methods, and `METHOD` is the
    /// method's index.
    pub fn method<S: Signature<METHOD, Types: DescribeTypes>, const METHOD: usize>(&mut self, documentation: &str)
    where
        OutputOf<S, METHOD>: MethodResult<Ok: Payload, Error: Payload>,
    {
        let (method, types) = (S::DESCRIPTOR, &mut self.types);
        let name = method.full_name().strip_prefix(&self.service.name).and_then(|name| name.strip_prefix('.'));
        let (arguments, requests) = S::Types::describe(method.arguments(), types);
        let response = types.describe::<<OutputOf<S, METHOD> as MethodResult>::Ok>();
        let error = types.describe::<ErrorOf<S, METHOD>>();
        self.service.methods.push(MethodDescription {
            name: name.unwrap_or(method.full_name()).to_owned(),
            documentation: documentation.to_owned(),
            arguments,
            requests,
            response,
            streams_responses: matches!(method.kind(), MethodKind::ServerStreaming | MethodKind::Bidirectional),
            error,
            idempotent: method.is_idempotent(),
            timeout: method.default_timeout(),
            allowed_callers: method.allowed_peers().iter().map(|&peer| peer.to_owned()).collect(),
            resume: method.resume_argument().map(str::to_owned),
            cursor: method.cursor_field().map(str::to_owned),
        });
    }

    /// Returns the complete description.
    pub fn finish(self) -> ServiceDescription {
        ServiceDescription { types: self.types.into_definitions(), ..self.service }
    }
}

/// The [`Types`](crate::call::signature::Types) of a method.
pub trait DescribeTypes {
    /// Describes the arguments, which have these `names`, and the streamed requests, if there are any.
    fn describe(names: &[&str], types: &mut TypeTable) -> (Vec<Field>, Option<Type>);
}

/// Implements [`DescribeTypes`] for methods with these arguments, and with each shorter list.
macro_rules! describe_types {
    ($($first:ident $($rest:ident)*)?) => {
        impl<$($first: Payload, $($rest: Payload,)*)? Out> DescribeTypes for (($($first, $($rest,)*)?), Out) {
            fn describe(names: &[&str], types: &mut TypeTable) -> (Vec<Field>, Option<Type>) {
                let fields: &[fn(&mut TypeTable, &str) -> Field] =
                    &[$(TypeTable::describe_field::<$first>, $(TypeTable::describe_field::<$rest>),*)?];
                (fields.iter().zip(names).map(|(describe, name)| describe(types, name)).collect(), None)
            }
        }
        $(describe_types!($($rest)*);)?
    };
}

describe_types!(A B C D E F G H I J K L M N O P);

impl<A, R: Payload, O> DescribeTypes for (A, Streaming<R>, O)
where
    (A, O): DescribeTypes,
{
    fn describe(names: &[&str], types: &mut TypeTable) -> (Vec<Field>, Option<Type>) {
        (<(A, O)>::describe(names, types).0, Some(types.describe::<R>()))
    }
}

/// Generates the description of a service. The long form implements `Described` for the service's table of types. The
/// short form defines `Service::schema`, which returns this description.
#[doc(hidden)]
#[macro_export]
macro_rules! __describe {
    ($types:ident) => {
        fn schema() -> $crate::__private::Option<&'static $crate::__private::Schema> {
            $crate::__private::Option::Some(<$types as $crate::__private::Described>::schema())
        }
    };
    ($types:ident: $name:literal, $service:literal $(, $(#[$cfg:meta])* $method:literal: $documentation:literal)*) => {
        impl $crate::__private::Described for $types {
            fn schema() -> &'static $crate::__private::Schema {
                static SCHEMA: $crate::__private::Schema = $crate::__private::Schema::new(|| {
                    #[allow(unused_mut)]
                    let mut describer = $crate::__private::Describer::new($name, $service);
                    $(
                        $(#[$cfg])*
                        describer.method::<$types, $method>($documentation);
                    )*
                    describer.finish()
                });
                &SCHEMA
            }
        }
    };
}
