//! The order service, which calls the catalogue.

use std::{
    net::SocketAddr,
    path::Path,
    sync::atomic::{AtomicU64, Ordering},
};

use rpcnet::{
    CallError, Channel, ClassifiedError, Client, Context, ErrorClass, RpcError, Server,
    interceptors::{Call, RateLimit, RequireBearerToken, TraceCalls},
    metrics::CallMetrics,
};
use serde::{Deserialize, Serialize};

use crate::{
    catalogue::{CatalogueClient, CatalogueError},
    config,
};

/// Takes orders. Each call needs the bearer token of a customer.
#[rpcnet::service(allow = "gateway.shop")]
pub trait Orders {
    /// Places an order.
    #[rpc(timeout = "2s")]
    async fn place(&self, order: Order) -> Result<Receipt, OrderError>;
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Order {
    pub item: String,
    pub count: u32,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Receipt {
    pub number: u64,
    pub customer: String,
    pub cents: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum OrderError {
    /// The catalogue has refused the order.
    Refused(CatalogueError),
    /// The catalogue could not be reached.
    Unavailable,
}

impl ClassifiedError for OrderError {
    fn class(&self) -> ErrorClass {
        match self {
            Self::Refused(error) => error.class(),
            Self::Unavailable => ErrorClass::Unavailable,
        }
    }
}

struct MyOrders<C> {
    catalogue: CatalogueClient<C>,
    last_number: AtomicU64,
}

impl<C: Channel> Orders for MyOrders<C> {
    async fn place(&self, order: Order) -> Result<Receipt, OrderError> {
        let customer = Context::current().and_then(|call| call.metadata().text("customer").map(str::to_owned));
        let customer = customer.unwrap_or_default();
        let cents = self.catalogue.reserve(order.item, order.count).await.map_err(|error| match error {
            CallError::Application(error) => OrderError::Refused(error),
            CallError::Rpc(error) => {
                tracing::warn!(%error, "the catalogue is unavailable");
                OrderError::Unavailable
            }
        })?;
        let number = self.last_number.fetch_add(1, Ordering::Relaxed) + 1;
        if cents >= 50_000 {
            tracing::info!(number, customer, cents, "large order");
        }
        Ok(Receipt { number, customer, cents })
    }
}

/// Verifies a token, and passes the name of the customer to the handler.
fn authenticate(call: &mut Call, token: &str) -> Result<(), RpcError> {
    // Stands in for the verification of a signed token.
    let customer = token.strip_prefix("token-of-").ok_or_else(|| RpcError::unauthenticated("the token is invalid"))?;
    call.metadata_mut().insert("customer", customer.to_owned())
}

/// Starts the service.
pub async fn start(certificates: &Path, catalogue: SocketAddr) -> anyhow::Result<Server> {
    let catalogue = Client::connect(catalogue, config::client(certificates, "orders.shop", "catalogue.shop")?).await?;
    let catalogue = catalogue.with_interceptor(TraceCalls::default()).with_interceptor(CallMetrics::client());
    let orders = MyOrders { catalogue: CatalogueClient::new(catalogue), last_number: AtomicU64::new(0) };
    let server = Server::builder(config::server(certificates, "orders.shop")?)
        .interceptor(CallMetrics::server())
        .interceptor(TraceCalls::default())
        .interceptor(RequireBearerToken::new(authenticate))
        .interceptor(RateLimit::per_key(100, 20, |call: &Call| call.metadata().get("customer").cloned()))
        .service(OrdersServer::new(orders))
        .start()
        .await?;
    Ok(server)
}
