//! Defines the table of a service's methods.

/// Defines the table, and a module with a type for each method, which implements `Signature`. The value of each method
/// is its documentation.
#[doc(hidden)]
#[macro_export]
macro_rules! __methods {
    (
        $(#[$attribute:meta])*
        $visibility:vis struct $table:ident;
        const NAME: &str = $name:literal;
        const DOCUMENTATION: &str = $documentation:literal;
        enum $methods:ident {
            $($(#[$cfg:meta])* $method:ident = $method_documentation:literal,)*
        }
        $(const ACCEPTED_LOSS: &str = $accepted_loss:literal;)*
        $($(#[$lint:meta])* const IS_IMPLEMENTED: bool = $is_implemented:expr;)?
    ) => {
        $(#[$attribute])*
        // An `allow` would be an error under `forbid`, even if the struct is not exported and passes the lint
        // `exhaustive_structs`. rustc does not get the attribute, because other crates can use the struct as a value.
        #[cfg_attr(clippy, non_exhaustive)]
        $visibility struct $table;

        mod $methods {
            $($(#[$cfg])* pub(super) struct $method;)*

            pub(super) const __SERVICE_NAME: $crate::__private::Option<&::core::primitive::str> =
                $crate::__private::Option::Some($name);

            $crate::__returned_aliases!();
        }

        $(
            $(#[$cfg])*
            impl $crate::__private::MethodOf for $methods::$method {
                type Service = $table;
            }
        )*

        impl $table {
            #[doc = ::core::concat!("The descriptor of the service `", $name, "`.")]
            $visibility const SERVICE: $crate::services::ServiceDescriptor = {
                const METHODS: &[$crate::services::Method] =
                    &[$($(#[$cfg])* *<$methods::$method as $crate::__private::Signature>::DESCRIPTOR),*];
                $crate::services::ServiceDescriptor::new($name, METHODS)
            };
        }

        $crate::__register_errors!(for $table: $($(#[$cfg])* [$methods::$method, 0])*);
        $crate::__describe!(
            for $table: $name, $documentation $(, $(#[$cfg])* [$methods::$method, 0]: $method_documentation)*;
            accept_loss($($accepted_loss),*);
            $($(#[$lint])* is_implemented($is_implemented);)?
        );
    };
}

/// Returns whether `Remote` implements a trait. An inherent constant applies only if the bounds of its `impl` hold.
#[doc(hidden)]
#[macro_export]
macro_rules! __remote_implements {
    ($service:path) => {{
        struct __Probe<__T>(::core::marker::PhantomData<__T>);
        impl<__T: $service> __Probe<__T> {
            const IMPLEMENTS: ::core::primitive::bool = true;
        }
        trait __Otherwise {
            const IMPLEMENTS: ::core::primitive::bool = false;
        }
        impl<__T> __Otherwise for __Probe<__T> {}
        <__Probe<$crate::__private::Remote<$crate::Client>>>::IMPLEMENTS
    }};
}

/// Defines aliases of `Classify`, each with the constant that says whether its type is a `Result`. rust-analyzer evaluates
/// such a constant only if it has a name.
#[doc(hidden)]
#[macro_export]
macro_rules! __classify {
    ($($(#[$attribute:meta])* type $alias:ident = Classify<$type:ty, $is_result:ident $(, $error:ty)? $(,)?>;)*) => {$(
        $(#[$attribute])*
        const $is_result: ::core::primitive::bool = {
            use $crate::__private::NotResult as _;
            <$crate::__private::ReturnType<$type>>::IS_RESULT
        };

        $(#[$attribute])*
        type $alias = $crate::__private::Classify<$type, $is_result $(, $error)?>;
    )*};
}

/// Defines the aliases for a return type `R` that may be an alias of `Result`.
///
/// rustdoc replaces private aliases with their definitions, and would print the private constant that stands for
/// `IS_RESULT`. So it gets definitions without that parameter.
#[doc(hidden)]
#[macro_export]
macro_rules! __returned_aliases {
    () => {
        $crate::__returned_aliases!(__Value, ValueOf);
        $crate::__returned_aliases!(__Stream, ResponsesOf);
        $crate::__returned_aliases!(__Iterator, BlockingResponsesOf);
        $crate::__returned_aliases! {
            // The error of the type around a stream. It exists even if that type is no `Result`, which then causes
            // only the error of `AroundStream`.
            __StartErrorOf<R> =
                $crate::__private::DeclaredError<$crate::__private::Classify<R, IS_RESULT>>,
                <R as $crate::services::MethodResult>::Error;
            // The items of a stream that is in a `Result` with the error `E`.
            __ItemOf<R, E> =
                <$crate::__private::Classify<R, IS_RESULT, E> as $crate::__private::Declared>::Result,
                ::core::result::Result<$crate::returned::ValueOf<R>, E>;
            // Here, the constant says whether the error is opaque.
            __Sent<R> = $crate::returned::Sent<R, IS_RESULT>, $crate::returned::Sent<R>;
            __SentError<E> = $crate::returned::SentError<E, IS_RESULT>, $crate::returned::SentError<E>;
        }
    };
    ($alias:ident, $value:ident) => {
        $crate::__returned_aliases! {
            $alias<R> =
                ::core::result::Result<$crate::returned::$value<R, IS_RESULT>, $crate::returned::ErrorOf<R, IS_RESULT>>,
                ::core::result::Result<$crate::returned::$value<R>, $crate::returned::ErrorOf<R>>;
        }
    };
    ($($alias:ident<$($parameter:ident),*> = $compiled:ty, $documented:ty;)*) => {$(
        #[cfg(not(doc))]
        pub(super) type $alias<$($parameter,)* const IS_RESULT: ::core::primitive::bool> = $compiled;
        #[cfg(doc)]
        pub(super) type $alias<$($parameter,)* const IS_RESULT: ::core::primitive::bool> = $documented;
    )*};
}
