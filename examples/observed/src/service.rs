//! The services of the shop.

use rpcnet::{ClassifiedError, ErrorClass, prelude::*};
use serde::{Deserialize, Serialize};

/// Takes orders.
#[rpcnet::service]
pub trait Orders {
    /// Places an order, and returns its price in cents.
    async fn place(&self, order: Order) -> Result<u64, OrderError>;

    /// Returns the price of an item in cents.
    #[rpc(idempotent)]
    async fn price(&self, item: String) -> Result<u64, OrderError>;

    /// Streams the progress of an order in percent.
    async fn follow(&self, order: u64) -> Result<impl Stream<Item = Result<u8, OrderError>>, OrderError>;
}

/// Manages the stock.
#[rpcnet::service]
pub trait Stock {
    /// Checks that there are enough items for an order, and returns how many would be left.
    #[rpc(idempotent, timeout = "2s")]
    async fn check(&self, order: Order) -> Result<u32, OrderError>;
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Order {
    pub item: String,
    pub count: u32,
    /// Whether the servers log this order.
    pub is_logged: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum OrderError {
    OutOfStock,
    Unavailable(String),
}

impl ClassifiedError for OrderError {
    fn class(&self) -> ErrorClass {
        match self {
            Self::OutOfStock => ErrorClass::Conflict,
            Self::Unavailable(_) => ErrorClass::Unavailable,
        }
    }
}
