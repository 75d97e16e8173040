//! Generated from `streaming.in.rs`.

/// One method of each shape.
///
/// Implement the methods as `async fn`.
pub trait Chat: ::rpcnet::__private::Send + ::rpcnet::__private::Sync + 'static {
    /// One request, one response.
    fn rooms(
        &self,
    ) -> impl ::rpcnet::__private::Send + ::rpcnet::__private::Future<
        Output = Result<Vec<String>, ChatError>,
    >;
    /// One request, many responses.
    fn history(
        &self,
        room: String,
        lines: u32,
    ) -> impl ::rpcnet::__private::Send + ::rpcnet::__private::Future<
        Output = Result<
            impl Stream<Item = Result<Line, ChatError>> + ::rpcnet::__private::Send,
            ChatError,
        >,
    >;
    /// Many requests, one response.
    fn import(
        &self,
        room: String,
        lines: Streaming<Line>,
    ) -> impl ::rpcnet::__private::Send + ::rpcnet::__private::Future<
        Output = Result<u64, ChatError>,
    >;
    /// Many of both.
    fn join(
        &self,
        lines: rpcnet::Streaming<Line>,
    ) -> impl ::rpcnet::__private::Send + ::rpcnet::__private::Future<
        Output = ChatResult<
            impl futures::Stream<
                Item = ChatResult<Line>,
            > + Unpin + ::rpcnet::__private::Send,
        >,
    >;
}
/// An alias of [`Chat`], the trait that servers implement.
#[allow(unused_imports)]
pub use Chat as ChatHandler;
/// The descriptors of the methods of [`Chat`].
#[allow(dead_code)]
pub struct ChatMethods;
#[allow(dead_code, non_upper_case_globals)]
impl ChatMethods {
    /// The descriptor of `Chat.rooms`.
    pub const rooms: ::rpcnet::__private::Method = ::rpcnet::__private::Method::new(
        "Chat.rooms",
        &[],
    );
    /// The descriptor of `Chat.history`.
    pub const history: ::rpcnet::__private::Method = ::rpcnet::__private::Method::new(
            "Chat.history",
            &["room", "lines"],
        )
        .server_streaming()
        .idempotent();
    /// The descriptor of `Chat.import`.
    pub const import: ::rpcnet::__private::Method = ::rpcnet::__private::Method::new(
            "Chat.import",
            &["room"],
        )
        .client_streaming();
    /// The descriptor of `Chat.join`.
    pub const join: ::rpcnet::__private::Method = ::rpcnet::__private::Method::new(
            "Chat.join",
            &[],
        )
        .bidirectional();
    /// The descriptor of the service `Chat`.
    pub const SERVICE: ::rpcnet::__private::ServiceDescriptor = ::rpcnet::__private::ServiceDescriptor::new(
        "Chat",
        &[Self::rooms, Self::history, Self::import, Self::join],
    );
}
#[allow(dead_code)]
struct __ChatTypes;
impl ::rpcnet::__private::Signature<0> for __ChatTypes {
    const DESCRIPTOR: &'static ::rpcnet::__private::Method = &ChatMethods::rooms;
    type Types = ::rpcnet::__private::Checked<
        ((), Result<Vec<String>, ChatError>),
        {
            <Vec<String> as ::rpcnet::__private::Wire>::FITS
                && <ChatError as ::rpcnet::__private::advice::ApplicationError>::FITS
        },
    >;
}
impl ::rpcnet::__private::Signature<1> for __ChatTypes {
    const DESCRIPTOR: &'static ::rpcnet::__private::Method = &ChatMethods::history;
    type Types = ::rpcnet::__private::Checked<
        ((String, u32), Result<Line, ChatError>),
        {
            <String as ::rpcnet::__private::Wire>::FITS
                && <u32 as ::rpcnet::__private::Wire>::FITS
                && <Line as ::rpcnet::__private::Wire>::FITS
                && <ChatError as ::rpcnet::__private::advice::ApplicationError>::FITS
        },
    >;
}
impl ::rpcnet::__private::Signature<2> for __ChatTypes {
    const DESCRIPTOR: &'static ::rpcnet::__private::Method = &ChatMethods::import;
    type Types = ::rpcnet::__private::Checked<
        ((String,), Streaming<Line>, Result<u64, ChatError>),
        {
            <String as ::rpcnet::__private::Wire>::FITS
                && <Line as ::rpcnet::__private::Wire>::FITS
                && <u64 as ::rpcnet::__private::Wire>::FITS
                && <ChatError as ::rpcnet::__private::advice::ApplicationError>::FITS
                && <Streaming<Line> as ::rpcnet::__private::OwnStream>::FITS
        },
    >;
}
type __ChatDeclared3 = ::rpcnet::__private::declared!(
    ChatResult < Line > => < < ::rpcnet::__private::declared!(ChatResult < () >) as
    ::rpcnet::__private::Declared > ::Result as ::rpcnet::__private::MethodResult >
    ::Error
);
impl ::rpcnet::__private::Signature<3> for __ChatTypes {
    const DESCRIPTOR: &'static ::rpcnet::__private::Method = &ChatMethods::join;
    type Types = ::rpcnet::__private::Checked<
        ((), rpcnet::Streaming<Line>, __ChatDeclared3),
        {
            <Line as ::rpcnet::__private::Wire>::FITS
                && <<<__ChatDeclared3 as ::rpcnet::__private::Declared>::Result as ::rpcnet::__private::MethodResult>::Ok as ::rpcnet::__private::Wire>::FITS
                && <<<__ChatDeclared3 as ::rpcnet::__private::Declared>::Result as ::rpcnet::__private::MethodResult>::Error as ::rpcnet::__private::advice::ApplicationError>::FITS
                && <rpcnet::Streaming<Line> as ::rpcnet::__private::OwnStream>::FITS
                && <ChatResult<()> as ::rpcnet::__private::AroundStream>::FITS
        },
    >;
}
::rpcnet::__private::register_errors!(__ChatTypes : 0 3);
::rpcnet::__private::describe!(
    __ChatTypes : "Chat", "One method of each shape.", 0 : "One request, one response.",
    1 : "One request, many responses.", 2 : "Many requests, one response.", 3 :
    "Many of both."
);
#[allow(non_snake_case)]
mod __ChatClient {
    /// A client of [`Chat`](super::Chat). Create one with [`connect`](Self::connect), or with [`new`](Self::new) for an existing channel.
    #[derive(::rpcnet::__private::Clone, ::rpcnet::__private::Debug)]
    #[allow(dead_code)]
    pub struct ChatClient<C = ::rpcnet::Client> {
        pub(super) caller: ::rpcnet::__private::Caller<C>,
    }
}
#[allow(unused_imports)]
pub use __ChatClient::ChatClient as ChatClient;
#[allow(dead_code)]
impl __ChatClient::ChatClient {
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
impl<C: ::rpcnet::__private::Channel> __ChatClient::ChatClient<C> {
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
    /// One request, one response.
    pub fn rooms(
        &self,
    ) -> impl ::rpcnet::__private::Future<
        Output = ::rpcnet::__private::Result<
            Vec<String>,
            ::rpcnet::__private::CallError<ChatError>,
        >,
    > + ::rpcnet::__private::Send + use<C> {
        self.caller.unary::<__ChatTypes, 0>(())
    }
    /// One request, many responses.
    pub fn history(
        &self,
        room: String,
        lines: u32,
    ) -> impl ::rpcnet::__private::Future<
        Output = ::rpcnet::__private::Result<
            ::rpcnet::__private::ResponseStream<Line, ChatError>,
            ::rpcnet::__private::CallError<ChatError>,
        >,
    > + ::rpcnet::__private::Send + use<C> {
        self.caller.server_streaming::<__ChatTypes, 1>((room, lines))
    }
    /// Many requests, one response.
    pub fn import<S: ::rpcnet::__private::Requests<Line>>(
        &self,
        room: String,
        lines: S,
    ) -> impl ::rpcnet::__private::Future<
        Output = ::rpcnet::__private::Result<
            u64,
            ::rpcnet::__private::CallError<ChatError>,
        >,
    > + ::rpcnet::__private::Send + use<C, S> {
        self.caller.client_streaming::<__ChatTypes, 2, S>((room,), lines)
    }
    /// Many of both.
    pub fn join<S: ::rpcnet::__private::Requests<Line>>(
        &self,
        lines: S,
    ) -> impl ::rpcnet::__private::Future<
        Output = ::rpcnet::__private::StreamingCallResult<
            <__ChatDeclared3 as ::rpcnet::__private::Declared>::Result,
        >,
    > + ::rpcnet::__private::Send + use<C, S> {
        self.caller.bidirectional::<__ChatTypes, 3, S>((), lines)
    }
}
#[allow(non_snake_case)]
mod __ChatServer {
    /// The service [`Chat`](super::Chat). Add it to a server, or call [`serve`](Self::serve) to run it alone.
    #[derive(::rpcnet::__private::Debug)]
    #[allow(dead_code)]
    pub struct ChatServer<H> {
        pub(super) handler: ::rpcnet::__private::Arc<H>,
    }
}
#[allow(unused_imports)]
pub use __ChatServer::ChatServer as ChatServer;
#[allow(dead_code)]
impl<H: Chat> __ChatServer::ChatServer<H> {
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
impl<H> ::rpcnet::__private::Clone for __ChatServer::ChatServer<H> {
    fn clone(&self) -> Self {
        Self {
            handler: ::rpcnet::__private::Arc::clone(&self.handler),
        }
    }
}
impl<H: Chat> ::rpcnet::__private::Service for __ChatServer::ChatServer<H> {
    const DESCRIPTOR: &'static ::rpcnet::__private::ServiceDescriptor = &ChatMethods::SERVICE;
    ::rpcnet::__private::describe!(__ChatTypes);
    async fn call(
        self,
        call: ::rpcnet::__private::EncodedCall,
    ) -> ::rpcnet::__private::Reply {
        if call.is(&ChatMethods::rooms) {
            let handle = |()| <H as Chat>::rooms(&self.handler);
            return call.unary::<__ChatTypes, 0, _, _>(handle).await;
        }
        if call.is(&ChatMethods::history) {
            let handle = |(room, lines)| <H as Chat>::history(
                &self.handler,
                room,
                lines,
            );
            return call.server_streaming::<__ChatTypes, 1, _, _, _>(handle).await;
        }
        if call.is(&ChatMethods::import) {
            let handle = |(room,), lines| <H as Chat>::import(
                &self.handler,
                room,
                lines,
            );
            return call.client_streaming::<__ChatTypes, 2, _, _>(handle).await;
        }
        if call.is(&ChatMethods::join) {
            let handle = |(), lines| <H as Chat>::join(&self.handler, lines);
            return call.bidirectional::<__ChatTypes, 3, _, _, _>(handle).await;
        }
        call.unknown_method()
    }
}
#[allow(dead_code)]
impl __ChatServer::ChatServer<()> {
    /// Creates a service that passes all calls on to `channel`, with their streams, deadlines and errors.
    #[must_use]
    pub fn forward(
        channel: impl ::rpcnet::__private::Channel,
    ) -> impl ::rpcnet::__private::Service {
        ::rpcnet::__private::forward_to::<__ChatTypes>(channel)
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
        ::rpcnet::__private::forward_with::<__ChatTypes, C, D>(channel, route)
    }
}
::rpcnet::__private::forward!(
    __ChatTypes, ChatMethods : 0 unary, 1 server_streaming, 2 client_streaming, 3
    bidirectional
);
