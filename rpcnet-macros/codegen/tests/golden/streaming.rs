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
::rpcnet::__private::alias! {
    __mark_of_Chat_d77f09dc, __alias_of_Chat, #[doc =
    " An alias of [`Chat`], the trait that servers implement."] #[allow(clippy::pub_use)]
    pub use Chat as ChatHandler;
}
::rpcnet::__private::methods! {
    #[doc = " The descriptors of the methods of [`Chat`]."] pub struct ChatMethods; const
    NAME : & str = "Chat"; const DOCUMENTATION : & str = "One method of each shape.";
    enum __Chat { rooms = "One request, one response.", history =
    "One request, many responses.", import = "Many requests, one response.", join =
    "Many of both.", }
}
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
}
::rpcnet::__private::probes! {
    const __is_start_replaced_Chat__join : bool = IS_OPAQUE:: < ChatResult < () > >;
    const __is_replaced_Chat__join : bool = IS_OPAQUE:: < ChatResult < Line > >;
}
::rpcnet::__private::classify! {
    type __Chat__join = Classify < ::rpcnet::__private::Sent < ChatResult < Line >,
    __is_replaced_Chat__join >, __is_result_Chat__join, < ::rpcnet::__private::Sent <
    ChatResult < () >, __is_start_replaced_Chat__join > as
    ::rpcnet::__private::MethodResult > ::Error >;
}
impl ::rpcnet::__private::Signature for __Chat::rooms {
    const DESCRIPTOR: &'static ::rpcnet::__private::Method = &ChatMethods::rooms;
    type Types = ::rpcnet::__private::Checked<
        ((), Result<Vec<String>, ChatError>),
        {
            <Vec<String> as ::rpcnet::__private::Wire>::FITS
                && <ChatError as ::rpcnet::__private::advice::ApplicationError>::FITS
        },
    >;
}
impl ::rpcnet::__private::Signature for __Chat::history {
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
impl ::rpcnet::__private::Signature for __Chat::import {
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
impl ::rpcnet::__private::Signature for __Chat::join {
    const DESCRIPTOR: &'static ::rpcnet::__private::Method = &ChatMethods::join;
    type Types = ::rpcnet::__private::Checked<
        ((), rpcnet::Streaming<Line>, __Chat__join),
        {
            <Line as ::rpcnet::__private::Wire>::FITS
                && <<<__Chat__join as ::rpcnet::__private::Declared>::Result as ::rpcnet::__private::MethodResult>::Ok as ::rpcnet::__private::Wire>::FITS
                && <<<__Chat__join as ::rpcnet::__private::Declared>::Result as ::rpcnet::__private::MethodResult>::Error as ::rpcnet::__private::advice::ApplicationError>::FITS
                && <rpcnet::Streaming<Line> as ::rpcnet::__private::OwnStream>::FITS
        },
    >;
}
::rpcnet::__private::client_without_the_option_implement! {
    #![allow(clippy::pub_use)] #[doc = " A client of [`Chat`](super::Chat)."] pub use
    __ChatClient::ChatClient;
}
::rpcnet::__private::connect! {
    impl __ChatClient::ChatClient {}
}
impl<C: ::rpcnet::__private::Channel> __ChatClient::ChatClient<C> {
    /// One request, one response.
    #[inline]
    pub fn rooms(
        &self,
    ) -> impl ::rpcnet::__private::Future<
        Output = ::rpcnet::__private::Result<
            Vec<String>,
            ::rpcnet::__private::CallError<ChatError>,
        >,
    > + ::rpcnet::__private::Send + use<C> {
        self.caller.unary::<__Chat::rooms, _>(())
    }
    /// One request, many responses.
    #[inline]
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
        self.caller.server_streaming::<__Chat::history, _>((room, lines))
    }
    /// Many requests, one response.
    #[inline]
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
        self.caller.client_streaming::<__Chat::import, _, _>((room,), lines)
    }
    /// Many of both.
    #[inline]
    pub fn join<S: ::rpcnet::__private::Requests<Line>>(
        &self,
        lines: S,
    ) -> impl ::rpcnet::__private::Future<
        Output = ::rpcnet::__private::StreamingCallResult<
            __Chat::__ItemOf<
                __Chat::__Sent<ChatResult<Line>, __is_replaced_Chat__join>,
                <__Chat::__Sent<
                    ChatResult<()>,
                    __is_start_replaced_Chat__join,
                > as ::rpcnet::__private::MethodResult>::Error,
                __is_result_Chat__join,
            >,
        >,
    > + ::rpcnet::__private::Send + use<C, S> {
        self.caller.bidirectional::<__Chat::join, _, _>((), lines)
    }
}
::rpcnet::__private::server! {
    #![allow(clippy::pub_use)] #[doc =
    " The service [`Chat`](super::Chat). Add it to a server, or call [`serve`](Self::serve) to run it alone."]
    pub use __ChatServer::ChatServer; type Methods = ChatMethods; enum __Chat < H : Chat
    > { rooms = unary, history = server_streaming, import = client_streaming, join =
    bidirectional, }
}
impl<'a, H: Chat> __ChatServer::__Call<'a, H> {
    fn rooms(Self(handler, call): Self) -> impl ::rpcnet::__private::Serving + 'a {
        let handle = move |()| <H as Chat>::rooms(handler);
        call.unary::<__Chat::rooms, _, _, _>(handle)
    }
    fn history(Self(handler, call): Self) -> impl ::rpcnet::__private::Serving + 'a {
        let handle = move |(room, lines)| <H as Chat>::history(handler, room, lines);
        call.server_streaming::<__Chat::history, _, _, _, _>(handle)
    }
    fn import(Self(handler, call): Self) -> impl ::rpcnet::__private::Serving + 'a {
        let handle = move |(room,), lines| <H as Chat>::import(handler, room, lines);
        call.client_streaming::<__Chat::import, _, _, _>(handle)
    }
    fn join(Self(handler, call): Self) -> impl ::rpcnet::__private::Serving + 'a {
        let handle = move |(), lines| ::rpcnet::__private::replace_items(
            ::rpcnet::__private::replace(
                <H as Chat>::join(handler, lines),
                <::rpcnet::__private::Detected<
                    __is_start_replaced_Chat__join,
                > as ::rpcnet::__private::Replace<_, _>>::replace,
            ),
            <::rpcnet::__private::Detected<
                __is_replaced_Chat__join,
            > as ::rpcnet::__private::Replace<_, _>>::replace,
        );
        call.bidirectional::<__Chat::join, _, _, _, _>(handle)
    }
}
