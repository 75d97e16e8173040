//! Generates the client that needs no runtime.

use proc_macro2::TokenStream;
use quote::quote;

use super::Context;
use super::client::{Style, call};
use super::modules::ItemModule;

pub(super) fn expand(context: &Context<'_>) -> Option<TokenStream> {
    let Context { service, names, runtime, private, deprecated, names_trait, names_methods, .. } = context;
    let place = ItemModule::of(context, names.blocking.as_ref()?);
    let channel = &names.channel;
    let documentation = format!(
        " A client of {} for programs without an async runtime. Its methods panic in async code.",
        place.link(),
    );
    let attributes = quote! {
        #[doc = #documentation]
        #(#deprecated)*
        #[derive(#private::Clone, #private::Debug)]
        #[allow(dead_code)]
    };
    let item =
        place.item(&attributes, &quote!(<#channel = #runtime::Client>), &quote!(inner: #private::Blocking<#channel>,));
    let client = place.path();
    let visibility = &service.original.vis;
    let methods =
        service.methods.iter().enumerate().map(|(place, method)| call(context, place, method, Style::Blocking));
    Some(quote! {
        #item

        #[allow(dead_code)]
        #names_trait
        impl #client {
            /// Connects to a server.
            ///
            /// # Errors
            ///
            /// Returns an error if the connection cannot be established.
            #visibility fn connect(
                target: impl #private::Into<#private::Target>,
                config: #private::ClientConfig,
            ) -> #private::Result<Self, #private::RpcError> {
                Self::new(#private::Client::connect(target, config))
            }
        }

        #[allow(dead_code, private_interfaces)]
        #names_methods
        impl<#channel: #private::Channel> #client<#channel> {
            /// Creates a client for the channel that a future creates, such as `async { Ok(InProcess::new(server)) }`.
            /// The future runs on the client's runtime.
            ///
            /// # Errors
            ///
            /// Returns the error of the future, or an error if the runtime cannot be started.
            #visibility fn new(
                channel: impl #private::Future<Output = #private::Result<#channel, #private::RpcError>>,
            ) -> #private::Result<Self, #private::RpcError> {
                #private::Result::map(#private::Blocking::new(channel), |inner| Self { inner })
            }

            /// Returns a client whose calls have this timeout, which is capped at 30 days.
            #[must_use]
            #visibility fn with_timeout(&self, timeout: #private::Duration) -> Self {
                Self { inner: self.inner.with(self.inner.caller.with_timeout(timeout)) }
            }

            /// Returns a client that sends `metadata` with each call. Replaces metadata that was set before.
            #[must_use]
            #visibility fn with_metadata(&self, metadata: #private::Metadata) -> Self {
                Self { inner: self.inner.with(self.inner.caller.with_metadata(metadata)) }
            }

            /// Returns a client that stores the metadata of each response in `metadata`.
            #[must_use]
            #visibility fn with_response_metadata(&self, metadata: &#private::CapturedMetadata) -> Self {
                Self { inner: self.inner.with(self.inner.caller.with_response_metadata(metadata)) }
            }

            #(#methods)*
        }
    })
}
