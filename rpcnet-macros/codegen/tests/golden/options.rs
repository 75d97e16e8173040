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
::rpcnet::__private::alias! {
    __mark_of_Orders_db69a419, __alias_of_Orders, #[doc =
    " An alias of [`Orders`], the trait that servers implement."] pub (crate) use Orders
    as OrdersHandler;
}
::rpcnet::__private::methods! {
    #[doc = " The descriptors of the methods of [`Orders`]."] pub (crate) struct
    OrdersMethods; const NAME : & str = "shop.Orders"; const DOCUMENTATION : & str =
    "Takes orders."; enum __Orders { count =
    "Counts what is in stock.\n\nThe call has no side effects.", place_order = "", order
    = "The old way.", #[cfg(feature = "returns")] take_back = "", } const ACCEPTED_LOSS :
    & str = "Order.note"; const ACCEPTED_LOSS : & str = "Order.id";
}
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
}
::rpcnet::__private::classify! {
    type __Orders__place_order = Classify < Answer < OrderId >,
    __is_result_Orders__place_order >; #[allow(clippy::too_many_arguments)]
    #[allow(deprecated)] type __Orders__order = Classify < Answer < OrderId >,
    __is_result_Orders__order >; #[cfg(feature = "returns")] type __Orders__take_back =
    Classify < Answer < () >, __is_result_Orders__take_back >;
}
impl ::rpcnet::__private::Signature for __Orders::count {
    const DESCRIPTOR: &'static ::rpcnet::__private::Method = &OrdersMethods::count;
    type Types = ::rpcnet::__private::Checked<
        ((), Result<u64, ShopError>),
        {
            <u64 as ::rpcnet::__private::Wire>::FITS
                && <ShopError as ::rpcnet::__private::advice::ApplicationError>::FITS
        },
    >;
}
impl ::rpcnet::__private::Signature for __Orders::place_order {
    const DESCRIPTOR: &'static ::rpcnet::__private::Method = &OrdersMethods::place_order;
    type Types = ::rpcnet::__private::Checked<
        ((String, u32), __Orders__place_order),
        {
            <String as ::rpcnet::__private::Wire>::FITS
                && <u32 as ::rpcnet::__private::Wire>::FITS
                && <<<__Orders__place_order as ::rpcnet::__private::Declared>::Result as ::rpcnet::__private::MethodResult>::Ok as ::rpcnet::__private::Wire>::FITS
                && <<<__Orders__place_order as ::rpcnet::__private::Declared>::Result as ::rpcnet::__private::MethodResult>::Error as ::rpcnet::__private::advice::ApplicationError>::FITS
        },
    >;
}
#[allow(clippy::too_many_arguments)]
#[allow(deprecated)]
impl ::rpcnet::__private::Signature for __Orders::order {
    const DESCRIPTOR: &'static ::rpcnet::__private::Method = &OrdersMethods::order;
    type Types = ::rpcnet::__private::Checked<
        ((String,), __Orders__order),
        {
            <String as ::rpcnet::__private::Wire>::FITS
                && <<<__Orders__order as ::rpcnet::__private::Declared>::Result as ::rpcnet::__private::MethodResult>::Ok as ::rpcnet::__private::Wire>::FITS
                && <<<__Orders__order as ::rpcnet::__private::Declared>::Result as ::rpcnet::__private::MethodResult>::Error as ::rpcnet::__private::advice::ApplicationError>::FITS
        },
    >;
}
#[cfg(feature = "returns")]
impl ::rpcnet::__private::Signature for __Orders::take_back {
    const DESCRIPTOR: &'static ::rpcnet::__private::Method = &OrdersMethods::take_back;
    type Types = ::rpcnet::__private::Checked<
        ((OrderId,), __Orders__take_back),
        {
            <OrderId as ::rpcnet::__private::Wire>::FITS
                && <<<__Orders__take_back as ::rpcnet::__private::Declared>::Result as ::rpcnet::__private::MethodResult>::Ok as ::rpcnet::__private::Wire>::FITS
                && <<<__Orders__take_back as ::rpcnet::__private::Declared>::Result as ::rpcnet::__private::MethodResult>::Error as ::rpcnet::__private::advice::ApplicationError>::FITS
        },
    >;
}
::rpcnet::__private::client_without_the_option_implement! {
    #[doc = " A client of [`Orders`](super::Orders)."] pub (crate) use
    __OrdersClient::OrdersClient;
}
::rpcnet::__private::connect! {
    impl __OrdersClient::OrdersClient {}
}
impl<C: ::rpcnet::__private::Channel> __OrdersClient::OrdersClient<C> {
    /// Counts what is in stock.
    ///
    /// The call has no side effects.
    #[inline]
    pub(crate) fn count(
        &self,
    ) -> impl ::rpcnet::__private::Future<
        Output = ::rpcnet::__private::Result<
            u64,
            ::rpcnet::__private::CallError<ShopError>,
        >,
    > + ::rpcnet::__private::Send + use<C> {
        self.caller.unary::<__Orders::count, _>(())
    }
    /// Calls `shop.Orders.place`.
    #[inline]
    pub(crate) fn place_order(
        &self,
        item: String,
        amount: u32,
    ) -> impl ::rpcnet::__private::Future<
        Output = __Orders::__Value<Answer<OrderId>, __is_result_Orders__place_order>,
    > + ::rpcnet::__private::Send + use<C> {
        let call = self.caller.unary::<__Orders::place_order, _>((item, amount));
        ::rpcnet::__private::received::value::<__Orders__place_order, _>(call)
    }
    /// The old way.
    #[deprecated(note = "place it")]
    #[allow(clippy::too_many_arguments)]
    #[allow(deprecated)]
    #[inline]
    pub(crate) fn order(
        &self,
        item: String,
    ) -> impl ::rpcnet::__private::Future<
        Output = __Orders::__Value<Answer<OrderId>, __is_result_Orders__order>,
    > + ::rpcnet::__private::Send + use<C> {
        let call = self.caller.unary::<__Orders::order, _>((item,));
        ::rpcnet::__private::received::value::<__Orders__order, _>(call)
    }
    /// Calls `shop.Orders.take_back`.
    #[cfg_attr(docsrs, doc = "Takes it back.")]
    #[cfg(feature = "returns")]
    #[inline]
    pub(crate) fn take_back(
        &self,
        order: OrderId,
    ) -> impl ::rpcnet::__private::Future<
        Output = __Orders::__Value<Answer<()>, __is_result_Orders__take_back>,
    > + ::rpcnet::__private::Send + use<C> {
        let call = self.caller.unary::<__Orders::take_back, _>((order,));
        ::rpcnet::__private::received::value::<__Orders__take_back, _>(call)
    }
}
::rpcnet::__private::server! {
    #[doc =
    " The service [`Orders`](super::Orders). Add it to a server, or call [`serve`](Self::serve) to run it alone."]
    pub (crate) use __OrdersServer::OrdersServer; type Methods = OrdersMethods; enum
    __Orders < H : Orders > { count = unary, place_order = unary, order = unary,
    #[cfg(feature = "returns")] take_back = unary, }
}
impl<'a, H: Orders> __OrdersServer::__Call<'a, H> {
    fn count(Self(handler, call): Self) -> impl ::rpcnet::__private::Serving + 'a {
        let handle = move |()| <H as Orders>::count(handler);
        call.unary::<__Orders::count, _, _, _>(handle)
    }
    fn place_order(Self(handler, call): Self) -> impl ::rpcnet::__private::Serving + 'a {
        let handle = move |(item, amount)| <H as Orders>::place_order(
            handler,
            item,
            amount,
        );
        call.unary::<__Orders::place_order, _, _, _>(handle)
    }
    #[allow(clippy::too_many_arguments)]
    #[allow(deprecated)]
    fn order(Self(handler, call): Self) -> impl ::rpcnet::__private::Serving + 'a {
        let handle = move |(item,)| <H as Orders>::order(handler, item);
        call.unary::<__Orders::order, _, _, _>(handle)
    }
    #[cfg(feature = "returns")]
    fn take_back(Self(handler, call): Self) -> impl ::rpcnet::__private::Serving + 'a {
        let handle = move |(order,)| <H as Orders>::take_back(handler, order);
        call.unary::<__Orders::take_back, _, _, _>(handle)
    }
}
