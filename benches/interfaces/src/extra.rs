//! The service for all further inputs.

use std::collections::HashMap;

use bytes::Bytes;
use rpcnet::Tensor;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Handler;

#[derive(Clone, Serialize, Deserialize, JsonSchema)]
pub enum Action {
    Drag { x: f64, y: f64 },
    Search(String),
    Scroll(i32),
}

#[derive(Clone, Serialize, Deserialize, JsonSchema)]
pub struct Font {
    family: String,
    size: Option<u32>,
}

#[derive(Clone, Serialize, Deserialize, JsonSchema)]
pub struct Theme {
    name: String,
    font: Option<Font>,
}

#[derive(Clone, Serialize, Deserialize, JsonSchema)]
pub struct Preferences {
    language: Option<String>,
    light: Option<Theme>,
    dark: Option<Theme>,
}

#[derive(Clone, Serialize, Deserialize, JsonSchema)]
pub struct Login {
    user: u64,
    expires: i64,
    key: Bytes,
    admin: bool,
}

#[rpcnet::service]
pub trait Extra {
    async fn event(&self, value: Action) -> Action;
    async fn labels(&self, value: Vec<String>) -> Vec<String>;
    async fn settings(&self, value: Preferences) -> Preferences;
    async fn session(&self, value: Login) -> Login;
    async fn events(&self, value: Vec<Action>) -> Vec<Action>;
    async fn counters(&self, value: HashMap<u32, u32>) -> HashMap<u32, u32>;
    async fn digests(&self, value: Vec<Bytes>) -> Vec<Bytes>;
    async fn ids(&self, value: Vec<u64>) -> Vec<u64>;
    async fn tensor(&self, value: Tensor<f32>) -> Tensor<f32>;
    async fn blob(&self, value: Bytes) -> Bytes;
}

impl Extra for Handler {
    async fn event(&self, value: Action) -> Action {
        value
    }

    async fn labels(&self, value: Vec<String>) -> Vec<String> {
        value
    }

    async fn settings(&self, value: Preferences) -> Preferences {
        value
    }

    async fn session(&self, value: Login) -> Login {
        value
    }

    async fn events(&self, value: Vec<Action>) -> Vec<Action> {
        value
    }

    async fn counters(&self, value: HashMap<u32, u32>) -> HashMap<u32, u32> {
        value
    }

    async fn digests(&self, value: Vec<Bytes>) -> Vec<Bytes> {
        value
    }

    async fn ids(&self, value: Vec<u64>) -> Vec<u64> {
        value
    }

    async fn tensor(&self, value: Tensor<f32>) -> Tensor<f32> {
        value
    }

    async fn blob(&self, value: Bytes) -> Bytes {
        value
    }
}
