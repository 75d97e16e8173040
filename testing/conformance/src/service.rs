//! The service that all cases call.

use std::{collections::BTreeMap, fmt::Display};

use bytes::Bytes;
use rpcnet::prelude::*;
use serde::{Deserialize, Serialize};

use crate::samples::Samples;

/// The error of all methods.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Failure {
    /// The error that a case has asked for.
    Requested { code: u32, reason: String },
    /// A stream of requests contained a negative number.
    Negative(i64),
    /// The call or the server did not behave as the case expects.
    Unexpected(String),
}

impl Failure {
    pub(crate) fn unexpected(reason: impl Display) -> Self {
        Self::Unexpected(reason.to_string())
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Person {
    pub(crate) name: String,
    pub(crate) title: Option<String>,
}

/// The methods are documented in the README.
#[rpcnet::service]
pub(crate) trait Conformance {
    async fn greet(&self, person: Person) -> Result<String, Failure>;
    async fn add(&self, a: i64, b: i64) -> Result<i64, Failure>;
    async fn fail(&self, failure: Failure) -> Result<(), Failure>;
    async fn count(&self, to: u32, then: Option<Failure>) -> Result<impl Stream<Item = Result<u32, Failure>>, Failure>;
    async fn sum(&self, start: i64, numbers: Streaming<i64>) -> Result<i64, Failure>;
    async fn echo(&self, chunks: Streaming<Bytes>) -> Result<impl Stream<Item = Result<Bytes, Failure>>, Failure>;

    async fn download(&self, size: u32) -> Result<Bytes, Failure>;
    async fn upload(&self, data: Bytes) -> Result<u64, Failure>;
    async fn samples(&self) -> Result<Samples, Failure>;
    async fn check_samples(&self, samples: Samples) -> Result<(), Failure>;

    async fn metadata(&self) -> Result<BTreeMap<String, Bytes>, Failure>;
    async fn milliseconds_left(&self) -> Result<Option<u64>, Failure>;
    async fn process_id(&self) -> Result<u32, Failure>;

    async fn new_gate(&self) -> Result<u32, Failure>;
    async fn pass(&self, gate: u32, data: Bytes) -> Result<Bytes, Failure>;
    async fn pass_streaming(&self, gate: u32) -> Result<impl Stream<Item = Result<u32, Failure>>, Failure>;
    async fn open(&self, gate: u32) -> Result<(), Failure>;
    async fn arrived(&self, gate: u32, calls: u32) -> Result<(), Failure>;
    async fn stopped(&self, gate: u32, calls: u32) -> Result<(), Failure>;

    async fn start_server(&self) -> Result<u16, Failure>;
    async fn shut_down(&self, port: u16) -> Result<(), Failure>;
    async fn message_bytes(&self, port: u16) -> Result<(u64, u64), Failure>;
}
