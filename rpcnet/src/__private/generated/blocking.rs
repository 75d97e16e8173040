//! Defines a blocking client, without the methods of its service.

/// Defines the struct of a blocking client, with its constructor and its settings.
#[doc(hidden)]
#[macro_export]
macro_rules! __blocking_client {
    ($(#![$lint:meta])* $(#[$attribute:meta])* $visibility:vis use $module:ident::$client:ident;) => {
        $(#[$lint])*
        $visibility use $module::$client;

        $(#[$lint])*
        #[allow(clippy::field_scoped_visibility_modifiers)]
        mod $module {
            $(#[$attribute])*
            #[derive(::core::clone::Clone, ::core::fmt::Debug)]
            pub struct $client<C = $crate::Client> {
                pub(super) inner: $crate::__private::Blocking<C>,
            }

            impl<C: $crate::Channel> $client<C> {
                /// Creates a client for the channel that a future creates.
                ///
                /// The future runs on the client's runtime. An example is `async { Ok(InProcess::new(server)) }`.
                ///
                /// # Errors
                ///
                /// Returns the error of the future, or an error if the runtime cannot be started.
                #[allow(clippy::impl_trait_in_params)]
                pub fn new(
                    channel: impl ::core::future::Future<Output = ::core::result::Result<C, $crate::RpcError>>,
                ) -> ::core::result::Result<Self, $crate::RpcError> {
                    $crate::__private::Blocking::new(channel).map(|inner| Self { inner })
                }

                /// Returns a client whose calls have this timeout, which is capped at 30 days.
                #[must_use]
                pub fn with_timeout(&self, timeout: ::core::time::Duration) -> Self {
                    Self { inner: self.inner.with(self.inner.caller.with_timeout(timeout)) }
                }

                /// Returns a client that sends `metadata` with each call, in addition to earlier entries of other names.
                #[must_use]
                pub fn with_metadata(&self, metadata: $crate::Metadata) -> Self {
                    Self { inner: self.inner.with(self.inner.caller.with_metadata(metadata)) }
                }

                /// Returns a client that stores the metadata of each response in `metadata`.
                #[must_use]
                pub fn with_response_metadata(&self, metadata: &$crate::CapturedMetadata) -> Self {
                    Self { inner: self.inner.with(self.inner.caller.with_response_metadata(metadata)) }
                }
            }
        }
    };
}

/// Defines the constructor `connect`, which a blocking client lacks if its service has a method with that name.
#[doc(hidden)]
#[macro_export]
macro_rules! __blocking_connect {
    ($(#[$lint:meta])* impl $client:path {}) => {
        $(#[$lint])*
        impl $client {
            /// Connects to a server.
            ///
            /// # Errors
            ///
            /// Returns an error if the connection cannot be established.
            #[allow(clippy::impl_trait_in_params)]
            pub fn connect(
                target: impl ::core::convert::Into<$crate::Target>,
                config: $crate::ClientConfig,
            ) -> ::core::result::Result<Self, $crate::RpcError> {
                Self::new($crate::Client::connect(target, config))
            }
        }
    };
}
