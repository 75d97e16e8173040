//! Generated from `options.in.rs`.

/// Takes orders.
///
/// Implement the methods as `async fn`.
pub(crate) trait Orders: std::fmt::Debug + ::rpcnet::__private::Send + ::rpcnet::__private::Sync + 'static {
    /// Counts what is in stock.
    ///
    /// The call has no side effects.
    fn count(
        &self,
    ) -> impl ::rpcnet::__private::Send + ::rpcnet::__private::Future<
        Output = Result<u64, ShopError>,
    >;
    fn place_order(
        &self,
        item: String,
        amount: u32,
    ) -> impl ::rpcnet::__private::Send + ::rpcnet::__private::Future<
        Output = Answer<OrderId>,
    >;
    /// The old way.
    #[deprecated(note = "place it")]
    #[allow(clippy::too_many_arguments)]
    #[inline]
    fn order(
        &self,
        item: String,
    ) -> impl ::rpcnet::__private::Send + ::rpcnet::__private::Future<
        Output = Answer<OrderId>,
    >;
    #[cfg(feature = "returns")]
    #[cfg_attr(docsrs, doc = "Takes it back.", inline)]
    fn take_back(
        &self,
        order: OrderId,
    ) -> impl ::rpcnet::__private::Send + ::rpcnet::__private::Future<
        Output = Answer<()>,
    >;
}
/// An alias of [`Orders`], the trait that servers implement.
#[allow(unused_imports)]
pub(crate) use Orders as OrdersHandler;
/// The descriptors of the methods of [`Orders`].
#[allow(dead_code)]
pub(crate) struct OrdersMethods;
#[allow(dead_code, non_upper_case_globals)]
#[allow(deprecated)]
impl OrdersMethods {
    /// The descriptor of `shop.Orders.count`.
    pub(crate) const count: ::rpcnet::__private::Method = ::rpcnet::__private::Method::new(
            "shop.Orders.count",
            &[],
        )
        .idempotent()
        .timeout(::rpcnet::__private::Duration::from_millis(250))
        .allow(&["gateway.example.com"]);
    /// The descriptor of `shop.Orders.place`.
    pub(crate) const place_order: ::rpcnet::__private::Method = ::rpcnet::__private::Method::new(
            "shop.Orders.place",
            &["item", "amount"],
        )
        .timeout(::rpcnet::__private::Duration::from_micros(1500))
        .no_cancel()
        .allow(&["spiffe://prod/shop", "spiffe://test/*"]);
    /// The descriptor of `shop.Orders.order`.
    #[deprecated(note = "place it")]
    pub(crate) const order: ::rpcnet::__private::Method = ::rpcnet::__private::Method::new(
            "shop.Orders.order",
            &["item"],
        )
        .allow(&["gateway.example.com"]);
    /// The descriptor of `shop.Orders.take_back`.
    #[cfg(feature = "returns")]
    pub(crate) const take_back: ::rpcnet::__private::Method = ::rpcnet::__private::Method::new(
            "shop.Orders.take_back",
            &["order"],
        )
        .allow(&["gateway.example.com"]);
    /// The descriptor of the service `shop.Orders`.
    pub(crate) const SERVICE: ::rpcnet::__private::ServiceDescriptor = ::rpcnet::__private::ServiceDescriptor::new(
        "shop.Orders",
        &[
            Self::count,
            Self::place_order,
            Self::order,
            #[cfg(feature = "returns")]
            Self::take_back,
        ],
    );
}
#[allow(dead_code)]
struct __OrdersTypes;
#[allow(deprecated)]
impl ::rpcnet::__private::Signature<0> for __OrdersTypes {
    const DESCRIPTOR: &'static ::rpcnet::__private::Method = &OrdersMethods::count;
    type Types = ::rpcnet::__private::Checked<
        ((), Result<u64, ShopError>),
        {
            <u64 as ::rpcnet::__private::Wire>::FITS
                && <ShopError as ::rpcnet::__private::advice::ApplicationError>::FITS
        },
    >;
}
#[allow(deprecated)]
type __OrdersDeclared1 = ::rpcnet::__private::declared!(Answer < OrderId >);
#[allow(deprecated)]
impl ::rpcnet::__private::Signature<1> for __OrdersTypes {
    const DESCRIPTOR: &'static ::rpcnet::__private::Method = &OrdersMethods::place_order;
    type Types = ::rpcnet::__private::Checked<
        ((String, u32), __OrdersDeclared1),
        {
            <String as ::rpcnet::__private::Wire>::FITS
                && <u32 as ::rpcnet::__private::Wire>::FITS
                && <<<__OrdersDeclared1 as ::rpcnet::__private::Declared>::Result as ::rpcnet::__private::MethodResult>::Ok as ::rpcnet::__private::Wire>::FITS
                && <<<__OrdersDeclared1 as ::rpcnet::__private::Declared>::Result as ::rpcnet::__private::MethodResult>::Error as ::rpcnet::__private::advice::ApplicationError>::FITS
        },
    >;
}
#[allow(deprecated)]
type __OrdersDeclared2 = ::rpcnet::__private::declared!(Answer < OrderId >);
#[allow(deprecated)]
impl ::rpcnet::__private::Signature<2> for __OrdersTypes {
    const DESCRIPTOR: &'static ::rpcnet::__private::Method = &OrdersMethods::order;
    type Types = ::rpcnet::__private::Checked<
        ((String,), __OrdersDeclared2),
        {
            <String as ::rpcnet::__private::Wire>::FITS
                && <<<__OrdersDeclared2 as ::rpcnet::__private::Declared>::Result as ::rpcnet::__private::MethodResult>::Ok as ::rpcnet::__private::Wire>::FITS
                && <<<__OrdersDeclared2 as ::rpcnet::__private::Declared>::Result as ::rpcnet::__private::MethodResult>::Error as ::rpcnet::__private::advice::ApplicationError>::FITS
        },
    >;
}
#[cfg(feature = "returns")]
#[allow(deprecated)]
type __OrdersDeclared3 = ::rpcnet::__private::declared!(Answer < () >);
#[cfg(feature = "returns")]
#[allow(deprecated)]
impl ::rpcnet::__private::Signature<3> for __OrdersTypes {
    const DESCRIPTOR: &'static ::rpcnet::__private::Method = &OrdersMethods::take_back;
    type Types = ::rpcnet::__private::Checked<
        ((OrderId,), __OrdersDeclared3),
        {
            <OrderId as ::rpcnet::__private::Wire>::FITS
                && <<<__OrdersDeclared3 as ::rpcnet::__private::Declared>::Result as ::rpcnet::__private::MethodResult>::Ok as ::rpcnet::__private::Wire>::FITS
                && <<<__OrdersDeclared3 as ::rpcnet::__private::Declared>::Result as ::rpcnet::__private::MethodResult>::Error as ::rpcnet::__private::advice::ApplicationError>::FITS
        },
    >;
}
::rpcnet::__private::register_errors!(__OrdersTypes : 0 1 #[cfg(feature = "returns")] 3);
::rpcnet::__private::describe!(
    __OrdersTypes : "shop.Orders", "Takes orders.", 0 :
    "Counts what is in stock.\n\nThe call has no side effects.", 1 : "", 2 :
    "The old way.", #[cfg(feature = "returns")] 3 : ""
);
#[allow(non_snake_case)]
mod __OrdersClient {
    /// A client of [`Orders`](super::Orders). Create one with [`connect`](Self::connect), or with [`new`](Self::new) for an existing channel.
    #[derive(::rpcnet::__private::Clone, ::rpcnet::__private::Debug)]
    #[allow(dead_code)]
    pub struct OrdersClient<C = ::rpcnet::Client> {
        pub(super) caller: ::rpcnet::__private::Caller<C>,
    }
}
#[allow(unused_imports)]
pub(crate) use __OrdersClient::OrdersClient as OrdersClient;
#[allow(dead_code)]
impl __OrdersClient::OrdersClient {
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
    pub(crate) fn connect(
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
#[allow(deprecated)]
impl<C: ::rpcnet::__private::Channel> __OrdersClient::OrdersClient<C> {
    /// Creates a client that sends its calls over `channel`.
    #[must_use]
    pub(crate) fn new(channel: C) -> Self {
        Self {
            caller: ::rpcnet::__private::Caller::new(channel),
        }
    }
    /// Returns a client whose calls have this timeout, which is capped at 30 days.
    #[must_use]
    pub(crate) fn with_timeout(&self, timeout: ::rpcnet::__private::Duration) -> Self {
        Self {
            caller: ::rpcnet::__private::Caller::with_timeout(&self.caller, timeout),
        }
    }
    /// Returns a client that sends `metadata` with each call. Replaces metadata that was set before.
    #[must_use]
    pub(crate) fn with_metadata(&self, metadata: ::rpcnet::__private::Metadata) -> Self {
        Self {
            caller: ::rpcnet::__private::Caller::with_metadata(&self.caller, metadata),
        }
    }
    /// Returns a client that stores the metadata of each response in `metadata`.
    #[must_use]
    pub(crate) fn with_response_metadata(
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
    /// Counts what is in stock.
    ///
    /// The call has no side effects.
    pub(crate) fn count(
        &self,
    ) -> impl ::rpcnet::__private::Future<
        Output = ::rpcnet::__private::Result<
            u64,
            ::rpcnet::__private::CallError<ShopError>,
        >,
    > + ::rpcnet::__private::Send + use<C> {
        self.caller.unary::<__OrdersTypes, 0>(())
    }
    /// Calls `shop.Orders.place`.
    pub(crate) fn place_order(
        &self,
        item: String,
        amount: u32,
    ) -> impl ::rpcnet::__private::Future<
        Output = ::rpcnet::__private::received::Value<__OrdersDeclared1>,
    > + ::rpcnet::__private::Send + use<C> {
        let call = self.caller.unary::<__OrdersTypes, 1>((item, amount));
        ::rpcnet::__private::received::value::<__OrdersDeclared1, _>(call)
    }
    /// The old way.
    #[deprecated(note = "place it")]
    #[allow(clippy::too_many_arguments)]
    pub(crate) fn order(
        &self,
        item: String,
    ) -> impl ::rpcnet::__private::Future<
        Output = ::rpcnet::__private::received::Value<__OrdersDeclared2>,
    > + ::rpcnet::__private::Send + use<C> {
        let call = self.caller.unary::<__OrdersTypes, 2>((item,));
        ::rpcnet::__private::received::value::<__OrdersDeclared2, _>(call)
    }
    /// Calls `shop.Orders.take_back`.
    #[cfg_attr(docsrs, doc = "Takes it back.")]
    #[cfg(feature = "returns")]
    pub(crate) fn take_back(
        &self,
        order: OrderId,
    ) -> impl ::rpcnet::__private::Future<
        Output = ::rpcnet::__private::received::Value<__OrdersDeclared3>,
    > + ::rpcnet::__private::Send + use<C> {
        let call = self.caller.unary::<__OrdersTypes, 3>((order,));
        ::rpcnet::__private::received::value::<__OrdersDeclared3, _>(call)
    }
}
#[allow(non_snake_case)]
mod __OrdersServer {
    /// The service [`Orders`](super::Orders). Add it to a server, or call [`serve`](Self::serve) to run it alone.
    #[derive(::rpcnet::__private::Debug)]
    #[allow(dead_code)]
    pub struct OrdersServer<H> {
        pub(super) handler: ::rpcnet::__private::Arc<H>,
    }
}
#[allow(unused_imports)]
pub(crate) use __OrdersServer::OrdersServer as OrdersServer;
#[allow(dead_code)]
impl<H: Orders> __OrdersServer::OrdersServer<H> {
    /// Creates a service whose calls are handled by `handler`.
    #[must_use]
    pub(crate) fn new(handler: H) -> Self {
        Self::from_arc(::rpcnet::__private::Arc::new(handler))
    }
    /// Creates a service whose calls are handled by a shared `handler`.
    #[must_use]
    pub(crate) fn from_arc(handler: ::rpcnet::__private::Arc<H>) -> Self {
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
    pub(crate) fn serve(
        self,
        config: ::rpcnet::__private::ServerConfig,
    ) -> impl ::rpcnet::__private::Future<
        Output = ::rpcnet::__private::Result<(), ::rpcnet::__private::RpcError>,
    > + ::rpcnet::__private::Send {
        ::rpcnet::__private::serve(self, config)
    }
}
impl<H> ::rpcnet::__private::Clone for __OrdersServer::OrdersServer<H> {
    fn clone(&self) -> Self {
        Self {
            handler: ::rpcnet::__private::Arc::clone(&self.handler),
        }
    }
}
#[allow(deprecated)]
impl<H: Orders> ::rpcnet::__private::Service for __OrdersServer::OrdersServer<H> {
    const DESCRIPTOR: &'static ::rpcnet::__private::ServiceDescriptor = &OrdersMethods::SERVICE;
    ::rpcnet::__private::describe!(__OrdersTypes);
    async fn call(
        self,
        call: ::rpcnet::__private::EncodedCall,
    ) -> ::rpcnet::__private::Reply {
        if call.is(&OrdersMethods::count) {
            let handle = |()| <H as Orders>::count(&self.handler);
            return call.unary::<__OrdersTypes, 0, _, _>(handle).await;
        }
        if call.is(&OrdersMethods::place_order) {
            let handle = |(item, amount)| <H as Orders>::place_order(
                &self.handler,
                item,
                amount,
            );
            return call.unary::<__OrdersTypes, 1, _, _>(handle).await;
        }
        #[allow(clippy::too_many_arguments)]
        if call.is(&OrdersMethods::order) {
            let handle = |(item,)| <H as Orders>::order(&self.handler, item);
            return call.unary::<__OrdersTypes, 2, _, _>(handle).await;
        }
        #[cfg(feature = "returns")]
        if call.is(&OrdersMethods::take_back) {
            let handle = |(order,)| <H as Orders>::take_back(&self.handler, order);
            return call.unary::<__OrdersTypes, 3, _, _>(handle).await;
        }
        call.unknown_method()
    }
}
#[allow(dead_code)]
impl __OrdersServer::OrdersServer<()> {
    /// Creates a service that passes all calls on to `channel`, with their streams, deadlines and errors.
    #[must_use]
    pub(crate) fn forward(
        channel: impl ::rpcnet::__private::Channel,
    ) -> impl ::rpcnet::__private::Service {
        ::rpcnet::__private::forward_to::<__OrdersTypes>(channel)
    }
    /// Creates a service that passes each call on to the channel that `route(&channel, &call)` returns.
    #[must_use]
    pub(crate) fn forward_with<
        C: ::rpcnet::__private::Channel,
        D: ::rpcnet::__private::Channel,
    >(
        channel: C,
        route: impl ::rpcnet::__private::Route<C, D>,
    ) -> impl ::rpcnet::__private::Service {
        ::rpcnet::__private::forward_with::<__OrdersTypes, C, D>(channel, route)
    }
}
::rpcnet::__private::forward!(
    #[allow(deprecated)] __OrdersTypes, OrdersMethods : 0 unary, 1 unary,
    #[allow(clippy::too_many_arguments)] 2 unary, #[cfg(feature = "returns")] 3 unary
);
