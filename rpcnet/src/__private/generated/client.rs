//! Defines a client, without the methods of its service.

/// Defines the struct of a client, with its constructor and its settings.
#[doc(hidden)]
#[macro_export]
macro_rules! __client {
    ($(#![$lint:meta])* $(#[$attribute:meta])* $visibility:vis use $module:ident::$client:ident;) => {
        $crate::__rename_it_with_the_option_client!($(#[$lint])* $visibility use $module::$client;);

        $(#[$lint])*
        #[allow(clippy::field_scoped_visibility_modifiers)]
        mod $module {
            $(#[$attribute])*
            #[derive(::core::clone::Clone, ::core::fmt::Debug)]
            pub struct $client<C = $crate::Client> {
                pub(super) caller: $crate::__private::Caller<C>,
            }

            impl<C: $crate::Channel> $client<C> {
                /// Creates a client that sends its calls over `channel`.
                #[must_use]
                pub fn new(channel: C) -> Self {
                    Self { caller: $crate::__private::Caller::new(channel) }
                }

                /// Returns a client whose calls have this timeout, which is capped at 30 days.
                #[must_use]
                pub fn with_timeout(&self, timeout: ::core::time::Duration) -> Self {
                    Self { caller: self.caller.with_timeout(timeout) }
                }

                /// Returns a client that sends `metadata` with each call, in addition to earlier entries of other names.
                #[must_use]
                pub fn with_metadata(&self, metadata: $crate::Metadata) -> Self {
                    Self { caller: self.caller.with_metadata(metadata) }
                }

                /// Returns a client that stores the metadata of each response in `metadata`.
                #[must_use]
                pub fn with_response_metadata(&self, metadata: &$crate::CapturedMetadata) -> Self {
                    Self { caller: self.caller.with_response_metadata(metadata) }
                }
            }
        }
    };
}

/// Defines the constructor `connect`, which a client lacks if its service has a method with that name.
#[doc(hidden)]
#[macro_export]
macro_rules! __connect {
    ($(#[$lint:meta])* impl $client:path {}) => {
        $(#[$lint])*
        impl $client {
            /// Connects to a server.
            ///
            /// # Errors
            ///
            /// Returns an error if the connection cannot be established.
            ///
            /// # Panics
            ///
            /// Panics if it is called outside of a tokio runtime.
            ///
            /// # Cancel safety
            ///
            /// Dropping the future cancels the attempt to connect.
            #[allow(clippy::impl_trait_in_params)]
            pub fn connect(
                target: impl ::core::convert::Into<$crate::Target>,
                config: $crate::ClientConfig,
            ) -> impl ::core::future::Future<Output = ::core::result::Result<Self, $crate::RpcError>>
            + ::core::marker::Send {
                let target: $crate::Target = ::core::convert::Into::into(target);
                async move { ::core::result::Result::map($crate::Client::connect(target, config).await, Self::new) }
            }
        }
    };
}

/// Imports the client. If its name is taken, rustc's error prints nothing of rpcnet but the name of this macro.
#[doc(hidden)]
#[macro_export]
macro_rules! __rename_it_with_the_option_client {
    ($(#[$lint:meta])* $visibility:vis use $module:ident::$name:ident;) => {
        $(#[$lint])*
        $visibility use $module::$name;
    };
}
