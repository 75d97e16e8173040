//! Defines a server, which finds the method of a call.

/// Defines the struct of a server, and implements `Service` and `Forward`. The value of each method is the function
/// of `ForwardedCall` that forwards it. Generated code gives `__Call` a function for each method, which serves it.
///
/// A trait whose client implements it may be a trait object, and need not require `Send`. The `where` clause then has
/// the bounds of its handlers. `mod supertraits` has the input of `supertraits!`.
#[doc(hidden)]
#[macro_export]
macro_rules! __server {
    (
        $(#![$lint:meta])*
        $(#[$attribute:meta])*
        $visibility:vis use $module:ident::$server:ident;
        type Methods = $table:ident;
        enum $methods:ident<$handler:ident: $service:path> $(where $same:ident: ?Sized + $shared:path $(,)?)? {
            $($(#[$cfg:meta])* $method:ident = $kind:ident $(($advance:expr $(,)?))?,)*
        }
        $(mod supertraits { $($supertraits:tt)+ })?
    ) => {
        $crate::__rename_it_with_the_option_server!($(#[$lint])* $visibility use $module::$server;);

        $(#[$lint])*
        #[allow(clippy::field_scoped_visibility_modifiers)]
        mod $module {
            $(#[$attribute])*
            #[derive(::core::fmt::Debug)]
            pub struct $server<$handler> $(where $same: ?::core::marker::Sized)? {
                pub(super) handler: $crate::__private::Arc<$handler>,
            }

            impl<$handler> ::core::clone::Clone for $server<$handler> $(where $same: ?::core::marker::Sized)? {
                fn clone(&self) -> Self {
                    Self { handler: $crate::__private::Arc::clone(&self.handler) }
                }
            }

            pub(super) struct __Call<'a, $handler: ?::core::marker::Sized>(
                pub(super) &'a $handler,
                pub(super) $crate::services::EncodedCall,
            );

            // A program that only calls the service must not get a warning that its trait is unused.
            const _: fn($crate::__private::Arc<()>) -> $server<()> = |handler| $server { handler };
        }

        $(#[$lint])*
        impl<$handler: $service $(+ $shared)?> $module::$server<$handler> {
            /// Creates a service whose calls are handled by `handler`.
            #[must_use]
            pub fn new(handler: $handler) -> Self {
                Self::from_arc($crate::__private::Arc::new(handler))
            }
        }

        $(#[$lint])*
        impl<$handler: $service $(+ $shared + ?::core::marker::Sized)?> $module::$server<$handler> {
            /// Creates a service whose calls are handled by a shared `handler`.
            #[must_use]
            pub fn from_arc(handler: $crate::__private::Arc<$handler>) -> Self {
                Self { handler }
            }

            /// Runs a server with only this service.
            ///
            /// Logs the server's address at the level `info`. Returns only after another process has taken over the
            /// port (see `ServerConfigBuilder::with_handover_socket`) and the calls in flight have ended. Streaming
            /// calls are cancelled after the server's maximum timeout.
            ///
            /// # Errors
            ///
            /// Returns an error if the server cannot be started.
            #[cfg(not(target_family = "wasm"))]
            pub fn serve(
                self,
                config: $crate::ServerConfig,
            ) -> impl ::core::future::Future<Output = ::core::result::Result<(), $crate::RpcError>>
            + ::core::marker::Send {
                $crate::__private::serve(self, config)
            }
        }

        $(#[$lint])*
        #[allow(clippy::impl_trait_in_params)]
        impl $module::$server<()> {
            /// Creates a service that passes all calls on to `channel`, with their streams, deadlines and errors.
            ///
            /// The documentation of `rpcnet::channels::RoutedCall` has the rules for forwarded calls.
            #[must_use]
            pub fn forward(channel: impl $crate::Channel) -> impl $crate::Service {
                $crate::__private::forward_to::<$table>(channel)
            }

            /// Creates a service that passes each call on to the channel that `route(&channel, &call)` returns.
            ///
            /// The documentation of `rpcnet::channels::RoutedCall` has the rules for forwarded calls.
            #[must_use]
            pub fn forward_with<C: $crate::Channel, D: $crate::Channel>(
                channel: C,
                route: impl ::core::ops::Fn(&C, &$crate::channels::RoutedCall<'_>)
                    -> ::core::result::Result<D, $crate::RpcError>
                + ::core::marker::Send
                + ::core::marker::Sync
                + 'static,
            ) -> impl $crate::Service {
                $crate::__private::forward_with::<$table, C, D>(channel, route)
            }
        }

        $(#[$lint])*
        impl<$handler: $service $(+ $shared + ?::core::marker::Sized)?> $crate::Service for $module::$server<$handler> {
            const DESCRIPTOR: &'static $crate::services::ServiceDescriptor = &$table::SERVICE;

            $crate::__describe!($table);

            async fn call(self, call: $crate::services::EncodedCall) -> $crate::services::Reply {
                // Without methods, nothing else is awaited, which `clippy::unused_async_trait_impl` reports.
                #[cfg(clippy)]
                ::core::future::ready(()).await;
                $crate::__dispatch!(
                    [$module, $methods, $handler: $service $(+ $shared + ?::core::marker::Sized)?]
                    &*self.handler, call; $([$(#[$cfg])* $method])*
                )
            }

            $(
                fn __supertraits<__F: $crate::__private::Supertraits>(&self, found: &mut __F) {
                    $crate::__supertraits!(found, &self.handler; $($supertraits)+);
                }
            )?
        }

        $crate::__forward!(
            $(#[$lint])* impl $table, $table: $($(#[$cfg])* [$methods::$method, 0] $kind $(($advance))?),*
            $(; $($supertraits)+)?
        );
    };
}

/// Expands to the reply of the method to which `$call` belongs.
///
/// The time that rustc takes for an `async fn` grows with the square of its awaits. So a large service gets a function
/// for each group of 16 methods.
#[doc(hidden)]
#[macro_export]
macro_rules! __dispatch {
    (
        $names:tt $handler:expr, $call:ident;
        $a:tt $b:tt $c:tt $d:tt $e:tt $f:tt $g:tt $h:tt $i:tt $j:tt $k:tt $l:tt $m:tt $n:tt $o:tt $p:tt $($rest:tt)+
    ) => {{
        $crate::__dispatch_group!($names $handler, $call; $a $b $c $d $e $f $g $h $i $j $k $l $m $n $o $p);
        $crate::__dispatch!($names $handler, $call; $($rest)+)
    }};
    (
        [$module:ident, $methods:ident, $type:ident: $($bound:tt)+] $handler:expr, $call:ident;
        $([$(#[$cfg:meta])* $method:ident])*
    ) => {{
        $(
            $(#[$cfg])*
            if $crate::services::EncodedCall::is(
                &$call,
                <$methods::$method as $crate::__private::Signature>::DESCRIPTOR,
            ) {
                return $module::__Call::$method($module::__Call($handler, $call)).await;
            }
        )*
        $crate::services::EncodedCall::unknown_method($call)
    }};
}

/// Returns the reply if `$call` belongs to one of these methods.
#[doc(hidden)]
#[macro_export]
macro_rules! __dispatch_group {
    (
        [$module:ident, $methods:ident, $type:ident: $($bound:tt)+] $handler:expr, $call:ident;
        $([$(#[$cfg:meta])* $method:ident])*
    ) => {{
        async fn group<$type: $($bound)+>(
            handler: &$type,
            call: $crate::services::EncodedCall,
        ) -> $crate::services::Reply {
            $crate::__dispatch!([$module, $methods, $type: $($bound)+] handler, call; $([$(#[$cfg])* $method])*)
        }

        const GROUP: &[&$crate::services::Method] =
            &[$($(#[$cfg])* <$methods::$method as $crate::__private::Signature>::DESCRIPTOR),*];
        if $crate::services::EncodedCall::is_any(&$call, GROUP) {
            return group($handler, $call).await;
        }
    }};
}

/// Moves an argument into the future of a default body. clippy ignores the use of a name like `_hint` only in a macro.
#[doc(hidden)]
#[macro_export]
macro_rules! __capture {
    ($argument:ident) => {
        let _ = &$argument;
    };
}

/// Imports the server. If its name is taken, rustc's error prints nothing of rpcnet but the name of this macro.
#[doc(hidden)]
#[macro_export]
macro_rules! __rename_it_with_the_option_server {
    ($(#[$lint:meta])* $visibility:vis use $module:ident::$name:ident;) => {
        $(#[$lint])*
        $visibility use $module::$name;
    };
}
