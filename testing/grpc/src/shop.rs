//! An ordinary service with all four kinds of call, whose `.proto` file is generated.

use std::collections::BTreeMap;

use rpcnet::{ClassifiedError, ErrorClass, prelude::*, stream};
use serde::{Deserialize, Serialize};

const STOCK: u32 = 10;
const CENTS_EACH: u64 = 250;

#[derive(Serialize, Deserialize)]
enum Shipping {
    Standard,
    Express,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Offer {
    article: String,
    total_cents: u64,
    shipping: Vec<Shipping>,
    stock: BTreeMap<String, u32>,
    note: Option<String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum ShopError {
    OutOfStock { available: u32 },
    Interrupted,
}

impl ClassifiedError for ShopError {
    fn class(&self) -> ErrorClass {
        match self {
            Self::OutOfStock { .. } => ErrorClass::NotFound,
            Self::Interrupted => ErrorClass::Unavailable,
        }
    }
}

/// Sells articles.
#[rpcnet::service]
pub(crate) trait Shop {
    /// Returns the price of an order.
    async fn quote(&self, article: String, quantity: u32) -> Result<Offer, ShopError>;
    /// Counts the pieces as they are packed, and fails when the stock runs out.
    async fn pack(&self, quantity: u32) -> Result<impl Stream<Item = Result<u32, ShopError>>, ShopError>;
    /// Adds the prices to a fee.
    async fn total(&self, fee: u64, prices: Streaming<u64>) -> Result<u64, ShopError>;
    /// Returns the sum after each price.
    async fn scan(&self, prices: Streaming<u64>) -> Result<impl Stream<Item = Result<u64, ShopError>>, ShopError>;
}

pub(crate) struct Handler;

impl Shop for Handler {
    async fn quote(&self, article: String, quantity: u32) -> Result<Offer, ShopError> {
        Ok(Offer {
            article,
            total_cents: u64::from(in_stock(quantity)?) * CENTS_EACH,
            shipping: vec![Shipping::Standard, Shipping::Express],
            stock: [("Oslo".to_owned(), STOCK)].into(),
            note: None,
        })
    }

    async fn pack(&self, quantity: u32) -> Result<impl Stream<Item = Result<u32, ShopError>>, ShopError> {
        Ok(stream::iter((1..=quantity).map(in_stock)))
    }

    async fn total(&self, fee: u64, mut prices: Streaming<u64>) -> Result<u64, ShopError> {
        let mut sum = fee;
        while let Some(price) = prices.next().await {
            sum += price.map_err(|_| ShopError::Interrupted)?;
        }
        Ok(sum)
    }

    async fn scan(&self, prices: Streaming<u64>) -> Result<impl Stream<Item = Result<u64, ShopError>>, ShopError> {
        let mut sum = 0;
        Ok(prices.map(move |price| {
            sum += price.map_err(|_| ShopError::Interrupted)?;
            Ok(sum)
        }))
    }
}

fn in_stock(quantity: u32) -> Result<u32, ShopError> {
    if quantity > STOCK { Err(ShopError::OutOfStock { available: STOCK }) } else { Ok(quantity) }
}
