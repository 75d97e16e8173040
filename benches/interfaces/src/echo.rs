//! The service for the basic inputs. Programs whose start is timed load its generated code, so it must not grow.

use std::collections::HashMap;

use chrono::{DateTime, Utc};
use rpcnet::prelude::*;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::Handler;

#[derive(Clone, Serialize, Deserialize, JsonSchema)]
pub enum Plan {
    Free,
    Team,
    Enterprise,
}

#[derive(Clone, Serialize, Deserialize, JsonSchema)]
pub struct Address {
    street: String,
    city: String,
    zip: Option<String>,
}

#[derive(Clone, Serialize, Deserialize, JsonSchema)]
pub struct Record {
    id: uuid::Uuid,
    name: String,
    email: Option<String>,
    plan: Plan,
    created: DateTime<Utc>,
    address: Address,
    tags: Vec<String>,
    logins: u32,
}

#[derive(Clone, Serialize, Deserialize, JsonSchema)]
pub struct File {
    name: String,
    data: Vec<u8>,
}

#[derive(Clone, Serialize, Deserialize, JsonSchema)]
pub struct Tick {
    pub index: u32,
    pub symbol: String,
    pub price: f64,
}

#[rpcnet::service]
pub trait Echo {
    async fn small(&self, value: Record) -> Record;
    async fn records(&self, value: Vec<Record>) -> Vec<Record>;
    async fn signed(&self, value: Vec<Record>, signature: Vec<u8>) -> Vec<Record>;
    async fn prices(&self, value: HashMap<String, f64>) -> HashMap<String, f64>;
    async fn document(&self, value: Value) -> Value;
    async fn text(&self, value: String) -> String;
    async fn file(&self, value: File) -> File;
    async fn floats(&self, value: Vec<f32>) -> Vec<f32>;
    async fn ticks(&self, value: u32) -> impl Stream<Item = Tick>;
}

impl Echo for Handler {
    async fn small(&self, value: Record) -> Record {
        value
    }

    async fn records(&self, value: Vec<Record>) -> Vec<Record> {
        value
    }

    async fn signed(&self, value: Vec<Record>, _: Vec<u8>) -> Vec<Record> {
        value
    }

    async fn prices(&self, value: HashMap<String, f64>) -> HashMap<String, f64> {
        value
    }

    async fn document(&self, value: Value) -> Value {
        value
    }

    async fn text(&self, value: String) -> String {
        value
    }

    async fn file(&self, value: File) -> File {
        value
    }

    async fn floats(&self, value: Vec<f32>) -> Vec<f32> {
        value
    }

    async fn ticks(&self, value: u32) -> impl Stream<Item = Tick> {
        ticks(value)
    }
}

pub fn ticks(count: u32) -> impl Stream<Item = Tick> {
    rpcnet::stream::iter((0..count).map(|index| Tick { index, symbol: "ACME".into(), price: f64::from(index) / 8.0 }))
}
