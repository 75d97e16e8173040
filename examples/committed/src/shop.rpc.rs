//! A shop whose methods cover unary and all streaming calls.

use rpcnet::prelude::{Stream, Streaming};
use rpcnet::{ClassifiedError, ErrorClass};
use serde::{Deserialize, Serialize};

/// An amount of an article.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Item {
    /// The name of the article.
    pub name: String,
    /// The number of units.
    pub amount: u32,
}

impl Item {
    /// Creates an item.
    pub fn new(name: &str, amount: u32) -> Self {
        Self { name: name.to_owned(), amount }
    }
}

/// The error of the shop.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum ShopError {
    /// The stock is too low.
    SoldOut,
    /// The stream of requests ended prematurely.
    Interrupted,
}

impl ClassifiedError for ShopError {
    fn class(&self) -> ErrorClass {
        match self {
            Self::SoldOut => ErrorClass::Conflict,
            Self::Interrupted => ErrorClass::Invalid,
        }
    }
}

/// The result of the shop's methods.
pub type ShopResult<T> = Result<T, ShopError>;

/// A shop with a stock of articles.
#[rpcnet::service(name = "corner.Shop")]
pub trait Shop {
    /// Returns the amount in stock.
    #[rpc(idempotent, timeout = "2s", rename = "howMany")]
    async fn count(&self, name: String) -> ShopResult<u32>;

    /// Buys an item. The purchase is completed even if the client disconnects.
    #[rpc(no_cancel)]
    async fn buy(&self, item: Item) -> Result<Item, ShopError>;

    /// Lists all items in stock.
    async fn shelves(&self) -> Result<impl Stream<Item = Result<Item, ShopError>>, ShopError>;

    /// Adds the delivered items to the stock, and returns their number.
    async fn deliver(&self, from: String, items: Streaming<Item>) -> Result<u32, ShopError>;

    /// Returns the amount in stock for each name.
    async fn ask(&self, names: Streaming<String>) -> ShopResult<impl Stream<Item = ShopResult<Item>>>;

    /// Returns whether the shop is open.
    #[deprecated = "always open"]
    async fn open(&self) -> ShopResult<bool>;
}
