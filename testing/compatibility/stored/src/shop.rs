//! The service of `642d6944/schema.lock`. Its types cover the parts of the format.

use std::{collections::BTreeMap, net::IpAddr};

use rpcnet::{Streaming, prelude::Stream, stream};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
pub(crate) struct Sku(u32);

#[derive(Serialize, Deserialize)]
pub(crate) struct Marker;

#[derive(Serialize, Deserialize)]
pub(crate) struct Position(f32, f64);

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Item {
    #[serde(alias = "title")]
    name: String,
    #[serde(default)]
    count: u16,
    picture: bytes::Bytes,
    origin: IpAddr,
    size: [u8; 3],
    prices: BTreeMap<String, i64>,
    signed: (i8, i16, i32, i128),
    others: (u128, bool, char, Marker, Position),
    payment: Payment,
    delivery: Delivery,
    extra: Extra,
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "kind")]
pub(crate) enum Payment {
    Cash,
    Card { number: String },
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "by", content = "to")]
pub(crate) enum Delivery {
    Pickup,
    Mail(String),
}

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum Extra {
    Number(u8),
    Text(String),
}

#[derive(Serialize, Deserialize)]
pub(crate) enum ShopError {
    SoldOut,
    Unknown(Sku),
    Between(u8, u8),
    Closed { until: u64 },
}

#[rpcnet::service]
pub(crate) trait Shop {
    #[rpc(idempotent)]
    async fn find(&self, sku: Sku, note: Option<String>) -> Result<Item, ShopError>;
    async fn count(&self, names: Vec<String>) -> Result<u32, String>;
    async fn deliver(&self, amounts: Streaming<u64>) -> Result<(), ShopError>;
    async fn watch(&self) -> Result<impl Stream<Item = Result<Sku, ShopError>>, ShopError>;
}

pub(crate) struct EmptyShop;

impl Shop for EmptyShop {
    async fn find(&self, sku: Sku, _note: Option<String>) -> Result<Item, ShopError> {
        Err(ShopError::Unknown(sku))
    }

    async fn count(&self, _names: Vec<String>) -> Result<u32, String> {
        Ok(0)
    }

    async fn deliver(&self, _amounts: Streaming<u64>) -> Result<(), ShopError> {
        Ok(())
    }

    async fn watch(&self) -> Result<impl Stream<Item = Result<Sku, ShopError>>, ShopError> {
        Ok(stream::empty())
    }
}
