//! Generated from `greeting.in.rs`.

/// Greets.
///
/// Implement the methods as `async fn`.
pub trait Greeting: ::rpcnet::__private::Send + ::rpcnet::__private::Sync + 'static {
    /// Greets one person.
    fn greet(
        &self,
        request: GreetRequest,
    ) -> impl ::rpcnet::__private::Send + ::rpcnet::__private::Future<
        Output = Result<GreetResponse, GreetingError>,
    >;
}
/// An alias of [`Greeting`], the trait that servers implement.
#[allow(unused_imports)]
pub use Greeting as GreetingHandler;
/// The descriptors of the methods of [`Greeting`].
#[allow(dead_code)]
pub struct GreetingMethods;
#[allow(dead_code, non_upper_case_globals)]
impl GreetingMethods {
    /// The descriptor of `Greeting.greet`.
    pub const greet: ::rpcnet::__private::Method = ::rpcnet::__private::Method::new(
        "Greeting.greet",
        &["request"],
    );
    /// The descriptor of the service `Greeting`.
    pub const SERVICE: ::rpcnet::__private::ServiceDescriptor = ::rpcnet::__private::ServiceDescriptor::new(
        "Greeting",
        &[Self::greet],
    );
}
#[allow(dead_code)]
struct __GreetingTypes;
impl ::rpcnet::__private::Signature<0> for __GreetingTypes {
    const DESCRIPTOR: &'static ::rpcnet::__private::Method = &GreetingMethods::greet;
    type Types = ::rpcnet::__private::Checked<
        ((GreetRequest,), Result<GreetResponse, GreetingError>),
        {
            <GreetRequest as ::rpcnet::__private::Wire>::FITS
                && <GreetResponse as ::rpcnet::__private::Wire>::FITS
                && <GreetingError as ::rpcnet::__private::advice::ApplicationError>::FITS
        },
    >;
}
::rpcnet::__private::register_errors!(__GreetingTypes : 0);
::rpcnet::__private::describe!(
    __GreetingTypes : "Greeting", "Greets.", 0 : "Greets one person."
);
#[allow(non_snake_case)]
mod __GreetingClient {
    /// A client of [`Greeting`](super::Greeting). Create one with [`connect`](Self::connect), or with [`new`](Self::new) for an existing channel.
    #[derive(::rpcnet::__private::Clone, ::rpcnet::__private::Debug)]
    #[allow(dead_code)]
    pub struct GreetingClient<C = ::rpcnet::Client> {
        pub(super) caller: ::rpcnet::__private::Caller<C>,
    }
}
#[allow(unused_imports)]
pub use __GreetingClient::GreetingClient as GreetingClient;
#[allow(dead_code)]
impl __GreetingClient::GreetingClient {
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
impl<C: ::rpcnet::__private::Channel> __GreetingClient::GreetingClient<C> {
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
    /// Greets one person.
    pub fn greet(
        &self,
        request: GreetRequest,
    ) -> impl ::rpcnet::__private::Future<
        Output = ::rpcnet::__private::Result<
            GreetResponse,
            ::rpcnet::__private::CallError<GreetingError>,
        >,
    > + ::rpcnet::__private::Send + use<C> {
        self.caller.unary::<__GreetingTypes, 0>((request,))
    }
}
#[allow(non_snake_case)]
mod __GreetingServer {
    /// The service [`Greeting`](super::Greeting). Add it to a server, or call [`serve`](Self::serve) to run it alone.
    #[derive(::rpcnet::__private::Debug)]
    #[allow(dead_code)]
    pub struct GreetingServer<H> {
        pub(super) handler: ::rpcnet::__private::Arc<H>,
    }
}
#[allow(unused_imports)]
pub use __GreetingServer::GreetingServer as GreetingServer;
#[allow(dead_code)]
impl<H: Greeting> __GreetingServer::GreetingServer<H> {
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
impl<H> ::rpcnet::__private::Clone for __GreetingServer::GreetingServer<H> {
    fn clone(&self) -> Self {
        Self {
            handler: ::rpcnet::__private::Arc::clone(&self.handler),
        }
    }
}
impl<H: Greeting> ::rpcnet::__private::Service for __GreetingServer::GreetingServer<H> {
    const DESCRIPTOR: &'static ::rpcnet::__private::ServiceDescriptor = &GreetingMethods::SERVICE;
    ::rpcnet::__private::describe!(__GreetingTypes);
    async fn call(
        self,
        call: ::rpcnet::__private::EncodedCall,
    ) -> ::rpcnet::__private::Reply {
        if call.is(&GreetingMethods::greet) {
            let handle = |(request,)| <H as Greeting>::greet(&self.handler, request);
            return call.unary::<__GreetingTypes, 0, _, _>(handle).await;
        }
        call.unknown_method()
    }
}
#[allow(dead_code)]
impl __GreetingServer::GreetingServer<()> {
    /// Creates a service that passes all calls on to `channel`, with their streams, deadlines and errors.
    #[must_use]
    pub fn forward(
        channel: impl ::rpcnet::__private::Channel,
    ) -> impl ::rpcnet::__private::Service {
        ::rpcnet::__private::forward_to::<__GreetingTypes>(channel)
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
        ::rpcnet::__private::forward_with::<__GreetingTypes, C, D>(channel, route)
    }
}
::rpcnet::__private::forward!(__GreetingTypes, GreetingMethods : 0 unary);
