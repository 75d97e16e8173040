//! Generated from `names.in.rs`.

/// A user's types may be called `C` and `H`, and methods and arguments may have the names of keywords.
///
/// Implement the methods as `async fn`.
pub trait r#Match: ::rpcnet::__private::Send + ::rpcnet::__private::Sync + 'static {
    fn r#type(
        &self,
        r#in: C,
        call: Vec<C_>,
    ) -> impl ::rpcnet::__private::Send + ::rpcnet::__private::Future<
        Output = Result<H, String>,
    >;
}
/// An alias of [`Match`], the trait that servers implement.
#[allow(unused_imports)]
pub use r#Match as MatchHandler;
/// The descriptors of the methods of [`Match`].
#[allow(dead_code)]
pub struct MatchMethods;
#[allow(dead_code, non_upper_case_globals)]
impl MatchMethods {
    /// The descriptor of `Match.type`.
    pub const r#type: ::rpcnet::__private::Method = ::rpcnet::__private::Method::new(
        "Match.type",
        &["in", "call"],
    );
    /// The descriptor of the service `Match`.
    pub const SERVICE: ::rpcnet::__private::ServiceDescriptor = ::rpcnet::__private::ServiceDescriptor::new(
        "Match",
        &[Self::r#type],
    );
}
#[allow(dead_code)]
struct __MatchTypes;
impl ::rpcnet::__private::Signature<0> for __MatchTypes {
    const DESCRIPTOR: &'static ::rpcnet::__private::Method = &MatchMethods::r#type;
    type Types = ::rpcnet::__private::Checked<
        ((C, Vec<C_>), Result<H, String>),
        {
            <C as ::rpcnet::__private::Wire>::FITS
                && <Vec<C_> as ::rpcnet::__private::Wire>::FITS
                && <H as ::rpcnet::__private::Wire>::FITS
                && <String as ::rpcnet::__private::advice::ApplicationError>::FITS
        },
    >;
}
::rpcnet::__private::register_errors!(__MatchTypes : 0);
::rpcnet::__private::describe!(
    __MatchTypes : "Match",
    "A user's types may be called `C` and `H`, and methods and arguments may have the names of keywords.",
    0 : ""
);
#[allow(non_snake_case)]
mod __MatchClient {
    /// A client of [`Match`](super::Match). Create one with [`connect`](Self::connect), or with [`new`](Self::new) for an existing channel.
    #[derive(::rpcnet::__private::Clone, ::rpcnet::__private::Debug)]
    #[allow(dead_code)]
    pub struct MatchClient<C__ = ::rpcnet::Client> {
        pub(super) caller: ::rpcnet::__private::Caller<C__>,
    }
}
#[allow(unused_imports)]
pub use __MatchClient::MatchClient as MatchClient;
#[allow(dead_code)]
impl __MatchClient::MatchClient {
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
impl<C__: ::rpcnet::__private::Channel> __MatchClient::MatchClient<C__> {
    /// Creates a client that sends its calls over `channel`.
    #[must_use]
    pub fn new(channel: C__) -> Self {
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
    /// Calls `Match.type`.
    pub fn r#type(
        &self,
        r#in: C,
        call: Vec<C_>,
    ) -> impl ::rpcnet::__private::Future<
        Output = ::rpcnet::__private::Result<H, ::rpcnet::__private::CallError<String>>,
    > + ::rpcnet::__private::Send + use<C__> {
        self.caller.unary::<__MatchTypes, 0>((r#in, call))
    }
}
#[allow(non_snake_case)]
mod __MatchServer {
    /// The service [`Match`](super::Match). Add it to a server, or call [`serve`](Self::serve) to run it alone.
    #[derive(::rpcnet::__private::Debug)]
    #[allow(dead_code)]
    pub struct MatchServer<H_> {
        pub(super) handler: ::rpcnet::__private::Arc<H_>,
    }
}
#[allow(unused_imports)]
pub use __MatchServer::MatchServer as MatchServer;
#[allow(dead_code)]
impl<H_: r#Match> __MatchServer::MatchServer<H_> {
    /// Creates a service whose calls are handled by `handler`.
    #[must_use]
    pub fn new(handler: H_) -> Self {
        Self::from_arc(::rpcnet::__private::Arc::new(handler))
    }
    /// Creates a service whose calls are handled by a shared `handler`.
    #[must_use]
    pub fn from_arc(handler: ::rpcnet::__private::Arc<H_>) -> Self {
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
impl<H_> ::rpcnet::__private::Clone for __MatchServer::MatchServer<H_> {
    fn clone(&self) -> Self {
        Self {
            handler: ::rpcnet::__private::Arc::clone(&self.handler),
        }
    }
}
impl<H_: r#Match> ::rpcnet::__private::Service for __MatchServer::MatchServer<H_> {
    const DESCRIPTOR: &'static ::rpcnet::__private::ServiceDescriptor = &MatchMethods::SERVICE;
    ::rpcnet::__private::describe!(__MatchTypes);
    async fn call(
        self,
        call: ::rpcnet::__private::EncodedCall,
    ) -> ::rpcnet::__private::Reply {
        if call.is(&MatchMethods::r#type) {
            let handle = |(r#in, call)| <H_ as r#Match>::r#type(
                &self.handler,
                r#in,
                call,
            );
            return call.unary::<__MatchTypes, 0, _, _>(handle).await;
        }
        call.unknown_method()
    }
}
#[allow(dead_code)]
impl __MatchServer::MatchServer<()> {
    /// Creates a service that passes all calls on to `channel`, with their streams, deadlines and errors.
    #[must_use]
    pub fn forward(
        channel: impl ::rpcnet::__private::Channel,
    ) -> impl ::rpcnet::__private::Service {
        ::rpcnet::__private::forward_to::<__MatchTypes>(channel)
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
        ::rpcnet::__private::forward_with::<__MatchTypes, C, D>(channel, route)
    }
}
::rpcnet::__private::forward!(__MatchTypes, MatchMethods : 0 unary);
