//! Typed messages. tonic encodes them with prost, and the other systems with serde.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// A list of orders.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub(crate) struct Orders {
    /// Identifies the call.
    #[prost(uint64, tag = "1")]
    pub(crate) id: u64,
    #[prost(message, repeated, tag = "2")]
    pub(crate) orders: Vec<Order>,
}

/// A flat struct with five integers, two floats, a boolean, a short string and an optional one.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub(crate) struct Order {
    #[prost(uint64, tag = "1")]
    order_id: u64,
    #[prost(uint64, tag = "2")]
    customer_id: u64,
    #[prost(uint32, tag = "3")]
    product_id: u32,
    #[prost(uint32, tag = "4")]
    quantity: u32,
    #[prost(int64, tag = "5")]
    created_at_ms: i64,
    #[prost(double, tag = "6")]
    unit_price: f64,
    #[prost(double, tag = "7")]
    discount: f64,
    #[prost(bool, tag = "8")]
    is_paid: bool,
    #[prost(string, tag = "9")]
    sku: String,
    #[prost(string, optional, tag = "10")]
    note: Option<String>,
}

impl Orders {
    /// Creates `count` orders. Half of them have a discount, and every fourth one has a note.
    pub(crate) fn of(count: usize) -> Self {
        let order = |index: u64| {
            let random = mixed(index);
            Order {
                order_id: 7_000_000 + index,
                customer_id: random % 200_000,
                product_id: (random >> 20) as u32 % 5_000,
                quantity: 1 + (random >> 36) as u32 % 20,
                created_at_ms: 1_790_000_000_000 + (random % 86_400_000).cast_signed(),
                unit_price: (1 + random % 50_000) as f64 / 100.0,
                discount: ((random >> 44) % 60).saturating_sub(29) as f64 / 100.0,
                is_paid: random >> 62 > 0,
                sku: format!("SKU-{}", random % 1_000_000),
                note: (index % 4 == 3).then(|| "leave at the door".to_owned()),
            }
        };
        Self { id: 0, orders: (0..count as u64).map(order).collect() }
    }
}

/// A tree with enums and maps.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub(crate) struct Document {
    /// Identifies the call.
    #[prost(uint64, tag = "1")]
    pub(crate) id: u64,
    #[prost(btree_map = "string, string", tag = "2")]
    labels: BTreeMap<String, String>,
    #[prost(message, repeated, tag = "3")]
    pub(crate) sections: Vec<Section>,
}

#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub(crate) struct Section {
    #[prost(string, tag = "1")]
    title: String,
    #[prost(btree_map = "string, uint32", tag = "2")]
    reactions: BTreeMap<String, u32>,
    #[prost(message, repeated, tag = "3")]
    blocks: Vec<Block>,
}

#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
struct Block {
    #[prost(uint32, tag = "1")]
    revision: u32,
    #[prost(oneof = "Content", tags = "2, 3, 4")]
    content: Option<Content>,
}

#[derive(Clone, PartialEq, prost::Oneof, Serialize, Deserialize)]
enum Content {
    #[prost(string, tag = "2")]
    Text(String),
    #[prost(message, tag = "3")]
    Image(Image),
    #[prost(bool, tag = "4")]
    Checkbox(bool),
}

#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
struct Image {
    #[prost(string, tag = "1")]
    url: String,
    #[prost(uint32, tag = "2")]
    width: u32,
    #[prost(uint32, tag = "3")]
    height: u32,
}

impl Document {
    /// Creates a document of `sections` sections with six blocks each.
    pub(crate) fn of(sections: usize) -> Self {
        let block = |index: u64| {
            let random = mixed(index);
            let content = match random % 4 {
                0 => Content::Image(Image { url: format!("/images/{:x}.png", random >> 20), width: 1280, height: 720 }),
                1 => Content::Checkbox(random >> 63 == 0),
                _ => Content::Text("A sentence of a paragraph. ".repeat(1 + (random >> 62) as usize)),
            };
            Block { revision: 1 + (random >> 32) as u32 % 300, content: Some(content) }
        };
        let section = |index: u64| Section {
            title: format!("Section {index}"),
            reactions: [("like".to_owned(), 1 + index as u32), ("question".to_owned(), 2)].into(),
            blocks: (6 * index..6 * index + 6).map(block).collect(),
        };
        let labels = [("language", "en"), ("owner", "billing"), ("state", "draft")];
        let labels = labels.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        Self { id: 0, labels, sections: (0..sections as u64).map(section).collect() }
    }
}

/// A vector of numbers, as a language model returns it.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub(crate) struct Embedding {
    /// Identifies the call.
    #[prost(uint64, tag = "1")]
    pub(crate) id: u64,
    #[prost(float, repeated, tag = "2")]
    pub(crate) values: Vec<f32>,
}

impl Embedding {
    /// Creates `count` numbers between -1 and 1.
    pub(crate) fn of(count: usize) -> Self {
        let value = |index| (mixed(index) >> 40) as f32 / (1 << 23) as f32 - 1.0;
        Self { id: 0, values: (0..count as u64).map(value).collect() }
    }
}

/// A small struct, as an item of a stream.
#[derive(Clone, Copy, PartialEq, prost::Message, Serialize, Deserialize)]
pub(crate) struct Tick {
    /// The position in the stream.
    #[prost(uint64, tag = "1")]
    pub(crate) sequence: u64,
    #[prost(uint32, tag = "2")]
    instrument_id: u32,
    #[prost(double, tag = "3")]
    price: f64,
    #[prost(uint32, tag = "4")]
    volume: u32,
    #[prost(bool, tag = "5")]
    is_buy: bool,
}

impl Tick {
    /// Creates the item at a position in the stream.
    pub(crate) fn at(sequence: u64) -> Self {
        let random = mixed(sequence);
        Self {
            sequence,
            instrument_id: (random >> 52) as u32,
            price: f64::from(random as u16) / 100.0,
            volume: 1 + ((random >> 32) as u32 & 0x3ff),
            is_buy: random >> 31 & 1 == 0,
        }
    }
}

/// Returns a number that looks random, and is the same in all runs.
fn mixed(index: u64) -> u64 {
    let product = (index + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (product ^ product >> 29).wrapping_mul(0xbf58_476d_1ce4_e5b9) >> 1 ^ product >> 7
}
