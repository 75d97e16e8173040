//! The catalogue, which knows the prices and manages the stock.

use std::{collections::HashMap, path::Path, sync::Mutex};

use rpcnet::{ClassifiedError, ErrorClass, Server, interceptors::TraceCalls, metrics::CallMetrics};
use serde::{Deserialize, Serialize};

use crate::config;

/// Manages the items of the shop.
#[rpcnet::service(allow("gateway.shop", "orders.shop"))]
pub trait Catalogue {
    /// Returns the price of an item in cents.
    #[rpc(idempotent, timeout = "1s")]
    async fn price(&self, item: String) -> Result<u64, CatalogueError>;

    /// Takes items from the stock, and returns their total price in cents.
    #[rpc(allow = "orders.shop", timeout = "1s")]
    async fn reserve(&self, item: String, count: u32) -> Result<u64, CatalogueError>;
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum CatalogueError {
    UnknownItem,
    OutOfStock,
}

impl ClassifiedError for CatalogueError {
    fn class(&self) -> ErrorClass {
        match self {
            Self::UnknownItem => ErrorClass::NotFound,
            Self::OutOfStock => ErrorClass::Conflict,
        }
    }
}

struct MyCatalogue {
    /// The number of items in stock.
    stock: Mutex<HashMap<&'static str, u32>>,
}

impl Catalogue for MyCatalogue {
    async fn price(&self, item: String) -> Result<u64, CatalogueError> {
        price(&item)
    }

    async fn reserve(&self, item: String, count: u32) -> Result<u64, CatalogueError> {
        let price = price(&item)?;
        let mut stock = self.stock.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
        let left = stock.get_mut(item.as_str()).ok_or(CatalogueError::UnknownItem)?;
        *left = left.checked_sub(count).ok_or(CatalogueError::OutOfStock)?;
        if *left == 0 {
            tracing::info!(item, "sold out");
        }
        Ok(price * u64::from(count))
    }
}

fn price(item: &str) -> Result<u64, CatalogueError> {
    match item {
        "teapot" => Ok(1250),
        "first-edition" => Ok(99_000),
        _ => Err(CatalogueError::UnknownItem),
    }
}

/// Starts the service.
pub async fn start(certificates: &Path) -> anyhow::Result<Server> {
    let stock = Mutex::new(HashMap::from([("teapot", 1_000_000), ("first-edition", 1)]));
    let server = Server::builder(config::server(certificates, "catalogue.shop")?)
        .interceptor(CallMetrics::server())
        .interceptor(TraceCalls::default())
        .service(CatalogueServer::new(MyCatalogue { stock }))
        .start()
        .await?;
    Ok(server)
}
