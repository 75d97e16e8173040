//! Tensors of every element type, and the payloads that tensors are compared with.

use std::collections::BTreeMap;

use bytes::Bytes;
use rpcnet::{Tensor, models::ShapeError};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
pub(crate) struct Row {
    id: u64,
    name: String,
    city: String,
    age: u32,
    score: f64,
    weight: f32,
    active: bool,
    created: i64,
    kind: String,
    note: Option<String>,
}

/// A tensor of each element type.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Tensors {
    i8: Tensor<i8>,
    i16: Tensor<i16>,
    i32: Tensor<i32>,
    i64: Tensor<i64>,
    u8: Tensor<u8>,
    u16: Tensor<u16>,
    u32: Tensor<u32>,
    u64: Tensor<u64>,
    f32: Tensor<f32>,
    f64: Tensor<f64>,
}

/// Signaling NaNs with a payload, which a conversion to another type would change.
const NAN_32: f32 = f32::from_bits(0x7f80_0123);
const NAN_64: f64 = f64::from_bits(0x7ff0_0000_0000_0123);

impl Tensors {
    fn limits() -> Result<Self, ShapeError> {
        macro_rules! integers {
            ($Type:ident) => {
                Tensor::new([2, 3], [$Type::MIN, $Type::MAX, 0, 1, 2, $Type::MAX - 1])?
            };
        }
        Ok(Self {
            i8: integers!(i8),
            i16: integers!(i16),
            i32: integers!(i32),
            i64: integers!(i64),
            u8: integers!(u8),
            u16: integers!(u16),
            u32: integers!(u32),
            u64: integers!(u64),
            f32: Tensor::new([2, 3], [NAN_32, -0.0, f32::NEG_INFINITY, f32::MAX, f32::from_bits(1), 0.1])?,
            f64: Tensor::new([2, 3], [NAN_64, -0.0, f64::NEG_INFINITY, f64::MAX, f64::from_bits(1), 0.1])?,
        })
    }
}

/// Tensors in the places where serde buffers values.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(tag = "type")]
pub(crate) enum Buffered {
    Field {
        layers: Vec<Tensor<f32>>,
        mask: Option<Tensor<u8>>,
    },
    Direct(Tensor<i16>),
    Flat {
        #[serde(flatten)]
        tensor: Tensor<f64>,
        #[serde(flatten)]
        extra: BTreeMap<String, String>,
    },
    Either {
        signal: Signal,
    },
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub(crate) enum Signal {
    Floats(Tensor<f32>),
    Integers(Tensor<i32>),
}

/// All methods but `limits` and `check_limits` return their argument.
#[rpcnet::service]
pub(crate) trait Arrays {
    async fn tensor(&self, value: Tensor<f32>) -> Result<Tensor<f32>, String>;
    async fn blob(&self, value: Bytes) -> Result<Bytes, String>;
    async fn floats(&self, value: Vec<f32>) -> Result<Vec<f32>, String>;
    async fn matrix(&self, value: Vec<Vec<f32>>) -> Result<Vec<Vec<f32>>, String>;
    async fn rows(&self, value: Vec<Row>) -> Result<Vec<Row>, String>;
    async fn integers(&self, value: Vec<i64>) -> Result<Vec<i64>, String>;
    async fn buffered(&self, value: Buffered) -> Result<Buffered, String>;
    /// Returns the extreme values of each element type.
    async fn limits(&self) -> Result<Tensors, String>;
    /// Fails unless `value` has the bits of `limits`.
    async fn check_limits(&self, value: Tensors) -> Result<(), String>;
}

pub(crate) struct Echo;

impl Arrays for Echo {
    async fn tensor(&self, value: Tensor<f32>) -> Result<Tensor<f32>, String> {
        Ok(value)
    }

    async fn blob(&self, value: Bytes) -> Result<Bytes, String> {
        Ok(value)
    }

    async fn floats(&self, value: Vec<f32>) -> Result<Vec<f32>, String> {
        Ok(value)
    }

    async fn matrix(&self, value: Vec<Vec<f32>>) -> Result<Vec<Vec<f32>>, String> {
        Ok(value)
    }

    async fn rows(&self, value: Vec<Row>) -> Result<Vec<Row>, String> {
        Ok(value)
    }

    async fn integers(&self, value: Vec<i64>) -> Result<Vec<i64>, String> {
        Ok(value)
    }

    async fn buffered(&self, value: Buffered) -> Result<Buffered, String> {
        Ok(value)
    }

    async fn limits(&self) -> Result<Tensors, String> {
        Tensors::limits().map_err(|error| error.to_string())
    }

    async fn check_limits(&self, value: Tensors) -> Result<(), String> {
        let expected = self.limits().await?;
        if value == expected { Ok(()) } else { Err(format!("expected {expected:?}, got {value:?}")) }
    }
}
