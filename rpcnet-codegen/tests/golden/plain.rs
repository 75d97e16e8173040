//! Generated from `plain.in.rs`.

pub trait Lamp: ::rpcnet::__private::Send + ::rpcnet::__private::Sync + 'static {
    fn toggle(
        &self,
    ) -> impl ::rpcnet::__private::Send + ::rpcnet::__private::Future<Output = ()> {
        async move {
            if let ::rpcnet::__private::Option::Some(output) = ::rpcnet::__private::Option::<
                (),
            >::None {
                return output;
            }
        }
    }
    fn level(
        &self,
    ) -> impl ::rpcnet::__private::Send + ::rpcnet::__private::Future<Output = Level>;
    fn watch(
        &self,
    ) -> impl ::rpcnet::__private::Send + ::rpcnet::__private::Future<
        Output = impl Stream<Item = u8> + ::rpcnet::__private::Send,
    >;
}
/// An alias of [`Lamp`], the trait that servers implement.
#[allow(unused_imports)]
pub use Lamp as LampHandler;
/// The descriptors of the methods of [`Lamp`].
#[allow(dead_code)]
pub struct LampMethods;
#[allow(dead_code, non_upper_case_globals)]
impl LampMethods {
    /// The descriptor of `Lamp.toggle`.
    pub const toggle: ::rpcnet::__private::Method = ::rpcnet::__private::Method::new(
        "Lamp.toggle",
        &[],
    );
    /// The descriptor of `Lamp.level`.
    pub const level: ::rpcnet::__private::Method = ::rpcnet::__private::Method::new(
        "Lamp.level",
        &[],
    );
    /// The descriptor of `Lamp.watch`.
    pub const watch: ::rpcnet::__private::Method = ::rpcnet::__private::Method::new(
            "Lamp.watch",
            &[],
        )
        .server_streaming();
    /// The descriptor of the service `Lamp`.
    pub const SERVICE: ::rpcnet::__private::ServiceDescriptor = ::rpcnet::__private::ServiceDescriptor::new(
        "Lamp",
        &[Self::toggle, Self::level, Self::watch],
    );
}
#[allow(dead_code)]
struct __LampTypes;
impl ::rpcnet::__private::Signature<0> for __LampTypes {
    const DESCRIPTOR: &'static ::rpcnet::__private::Method = &LampMethods::toggle;
    type Types = ::rpcnet::__private::Checked<
        ((), ::rpcnet::__private::Plain<()>),
        {
            <() as ::rpcnet::__private::Wire>::FITS
                && <::rpcnet::__private::NoError as ::rpcnet::__private::advice::ApplicationError>::FITS
        },
    >;
}
type __LampDeclared1 = ::rpcnet::__private::declared!(Level);
impl ::rpcnet::__private::Signature<1> for __LampTypes {
    const DESCRIPTOR: &'static ::rpcnet::__private::Method = &LampMethods::level;
    type Types = ::rpcnet::__private::Checked<
        ((), __LampDeclared1),
        {
            <<<__LampDeclared1 as ::rpcnet::__private::Declared>::Result as ::rpcnet::__private::MethodResult>::Ok as ::rpcnet::__private::Wire>::FITS
                && <<<__LampDeclared1 as ::rpcnet::__private::Declared>::Result as ::rpcnet::__private::MethodResult>::Error as ::rpcnet::__private::advice::ApplicationError>::FITS
        },
    >;
}
impl ::rpcnet::__private::Signature<2> for __LampTypes {
    const DESCRIPTOR: &'static ::rpcnet::__private::Method = &LampMethods::watch;
    type Types = ::rpcnet::__private::Checked<
        ((), ::rpcnet::__private::Plain<u8>),
        {
            <u8 as ::rpcnet::__private::Wire>::FITS
                && <::rpcnet::__private::NoError as ::rpcnet::__private::advice::ApplicationError>::FITS
        },
    >;
}
::rpcnet::__private::register_errors!(__LampTypes : 0 1);
::rpcnet::__private::describe!(__LampTypes : "Lamp", "", 0 : "", 1 : "", 2 : "");
#[allow(non_snake_case)]
mod __LampClient {
    /// A client of [`Lamp`](super::Lamp). Create one with [`connect`](Self::connect), or with [`new`](Self::new) for an existing channel.
    #[derive(::rpcnet::__private::Clone, ::rpcnet::__private::Debug)]
    #[allow(dead_code)]
    pub struct LampClient<C = ::rpcnet::Client> {
        pub(super) caller: ::rpcnet::__private::Caller<C>,
    }
}
#[allow(unused_imports)]
pub use __LampClient::LampClient as LampClient;
#[allow(dead_code)]
impl __LampClient::LampClient {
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
    pub fn connect(
        target: impl ::rpcnet::__private::Into<::rpcnet::__private::Target>,
        config: ::rpcnet::__private::ClientConfig,
    ) -> impl ::rpcnet::__private::Future<
        Output = ::rpcnet::__private::Result<Self, ::rpcnet::__private::RpcError>,
    > + ::rpcnet::__private::Send {
        let target: ::rpcnet::__private::Target = ::rpcnet::__private::Into::into(
            target,
        );
        async move {
            ::rpcnet::__private::Result::map(
                ::rpcnet::__private::Client::connect(target, config).await,
                Self::new,
            )
        }
    }
}
#[allow(dead_code, private_interfaces)]
impl<C: ::rpcnet::__private::Channel> __LampClient::LampClient<C> {
    /// Creates a client that sends its calls over `channel`.
    #[must_use]
    pub fn new(channel: C) -> Self {
        Self {
            caller: ::rpcnet::__private::Caller::new(channel),
        }
    }
    /// Returns a client whose calls have this timeout, which is capped at 30 days.
    #[must_use]
    pub fn with_timeout(&self, timeout: ::rpcnet::__private::Duration) -> Self {
        Self {
            caller: ::rpcnet::__private::Caller::with_timeout(&self.caller, timeout),
        }
    }
    /// Returns a client that sends `metadata` with each call. Replaces metadata that was set before.
    #[must_use]
    pub fn with_metadata(&self, metadata: ::rpcnet::__private::Metadata) -> Self {
        Self {
            caller: ::rpcnet::__private::Caller::with_metadata(&self.caller, metadata),
        }
    }
    /// Returns a client that stores the metadata of each response in `metadata`.
    #[must_use]
    pub fn with_response_metadata(
        &self,
        metadata: &::rpcnet::__private::CapturedMetadata,
    ) -> Self {
        Self {
            caller: ::rpcnet::__private::Caller::with_response_metadata(
                &self.caller,
                metadata,
            ),
        }
    }
    /// Calls `Lamp.toggle`.
    pub fn toggle(
        &self,
    ) -> impl ::rpcnet::__private::Future<
        Output = ::rpcnet::__private::Result<(), ::rpcnet::__private::RpcError>,
    > + ::rpcnet::__private::Send + use<C> {
        let call = self.caller.unary::<__LampTypes, 0>(());
        ::rpcnet::__private::received::value::<::rpcnet::__private::Plain<()>, _>(call)
    }
    /// Calls `Lamp.level`.
    pub fn level(
        &self,
    ) -> impl ::rpcnet::__private::Future<
        Output = ::rpcnet::__private::received::Value<__LampDeclared1>,
    > + ::rpcnet::__private::Send + use<C> {
        let call = self.caller.unary::<__LampTypes, 1>(());
        ::rpcnet::__private::received::value::<__LampDeclared1, _>(call)
    }
    /// Calls `Lamp.watch`.
    pub fn watch(
        &self,
    ) -> impl ::rpcnet::__private::Future<
        Output = ::rpcnet::__private::Result<
            ::rpcnet::__private::PlainResponseStream<u8>,
            ::rpcnet::__private::RpcError,
        >,
    > + ::rpcnet::__private::Send + use<C> {
        let call = self.caller.server_streaming::<__LampTypes, 2>(());
        ::rpcnet::__private::received::stream::<::rpcnet::__private::Plain<u8>, _>(call)
    }
}
#[allow(non_snake_case)]
mod __LampServer {
    /// The service [`Lamp`](super::Lamp). Add it to a server, or call [`serve`](Self::serve) to run it alone.
    #[derive(::rpcnet::__private::Debug)]
    #[allow(dead_code)]
    pub struct LampServer<H> {
        pub(super) handler: ::rpcnet::__private::Arc<H>,
    }
}
#[allow(unused_imports)]
pub use __LampServer::LampServer as LampServer;
#[allow(dead_code)]
impl<H: Lamp> __LampServer::LampServer<H> {
    /// Creates a service whose calls are handled by `handler`.
    #[must_use]
    pub fn new(handler: H) -> Self {
        Self::from_arc(::rpcnet::__private::Arc::new(handler))
    }
    /// Creates a service whose calls are handled by a shared `handler`.
    #[must_use]
    pub fn from_arc(handler: ::rpcnet::__private::Arc<H>) -> Self {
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
    pub fn serve(
        self,
        config: ::rpcnet::__private::ServerConfig,
    ) -> impl ::rpcnet::__private::Future<
        Output = ::rpcnet::__private::Result<(), ::rpcnet::__private::RpcError>,
    > + ::rpcnet::__private::Send {
        ::rpcnet::__private::serve(self, config)
    }
}
impl<H> ::rpcnet::__private::Clone for __LampServer::LampServer<H> {
    fn clone(&self) -> Self {
        Self {
            handler: ::rpcnet::__private::Arc::clone(&self.handler),
        }
    }
}
impl<H: Lamp> ::rpcnet::__private::Service for __LampServer::LampServer<H> {
    const DESCRIPTOR: &'static ::rpcnet::__private::ServiceDescriptor = &LampMethods::SERVICE;
    ::rpcnet::__private::describe!(__LampTypes);
    async fn call(
        self,
        call: ::rpcnet::__private::EncodedCall,
    ) -> ::rpcnet::__private::Reply {
        if call.is(&LampMethods::toggle) {
            let handle = |()| <H as Lamp>::toggle(&self.handler);
            return call.unary::<__LampTypes, 0, _, _>(handle).await;
        }
        if call.is(&LampMethods::level) {
            let handle = |()| <H as Lamp>::level(&self.handler);
            return call.unary::<__LampTypes, 1, _, _>(handle).await;
        }
        if call.is(&LampMethods::watch) {
            let handle = |()| ::rpcnet::__private::FutureExt::map(
                <H as Lamp>::watch(&self.handler),
                ::rpcnet::__private::Result::Ok,
            );
            return call.server_streaming::<__LampTypes, 2, _, _, _>(handle).await;
        }
        call.unknown_method()
    }
}
#[allow(dead_code)]
impl __LampServer::LampServer<()> {
    /// Creates a service that passes all calls on to `channel`, with their streams, deadlines and errors.
    #[must_use]
    pub fn forward(
        channel: impl ::rpcnet::__private::Channel,
    ) -> impl ::rpcnet::__private::Service {
        ::rpcnet::__private::forward_to::<__LampTypes>(channel)
    }
    /// Creates a service that passes each call on to the channel that `route(&channel, &call)` returns.
    #[must_use]
    pub fn forward_with<
        C: ::rpcnet::__private::Channel,
        D: ::rpcnet::__private::Channel,
    >(
        channel: C,
        route: impl ::rpcnet::__private::Route<C, D>,
    ) -> impl ::rpcnet::__private::Service {
        ::rpcnet::__private::forward_with::<__LampTypes, C, D>(channel, route)
    }
}
::rpcnet::__private::forward!(
    __LampTypes, LampMethods : 0 unary, 1 unary, 2 server_streaming
);
