/// Takes orders.
#[rpcnet::service(name = "shop.Orders", allow = "gateway.example.com", accept_loss("Order.note", "Order.id"))]
pub(crate) trait Orders: std::fmt::Debug {
    /// Counts what is in stock.
    ///
    /// The call has no side effects.
    #[rpc(idempotent, timeout = "250ms")]
    async fn count(&self) -> Result<u64, ShopError>;

    #[rpc(allow("spiffe://prod/shop", "spiffe://test/*"), no_cancel, rename = "place", timeout = "1500us")]
    async fn place_order(&self, item: String, amount: u32) -> Answer<OrderId>;

    /// The old way.
    #[deprecated(note = "place it")]
    #[allow(clippy::too_many_arguments)]
    #[inline]
    async fn order(&self, item: String) -> Answer<OrderId>;

    #[cfg(feature = "returns")]
    #[cfg_attr(docsrs, doc = "Takes it back.", inline)]
    async fn take_back(&self, order: OrderId) -> Answer<()>;
}
