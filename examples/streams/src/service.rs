//! The service definition, with a unary method and all kinds of streaming methods.

use std::time::Duration;

use rpcnet::{ClassifiedError, ErrorClass, prelude::*};
use serde::{Deserialize, Serialize};

/// A value that a sensor has measured.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct MetricReading {
    /// The name of the sensor.
    pub sensor: String,
    /// The measured value.
    pub value: f64,
}

/// An update about a sensor.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LiveUpdate {
    /// The name of the sensor.
    pub sensor: String,
    /// The average of the readings so far.
    pub rolling_avg: f64,
}

/// A message between an operator and the server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChatMessage {
    /// The sender's name.
    pub from: String,
    /// The text of the message.
    pub body: String,
}

/// The response to an upload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ack {
    /// The number of accepted readings.
    pub accepted: usize,
}

/// The error type of the telemetry service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TelemetryError {
    /// There are no readings of this sensor.
    UnknownSensor(String),
    /// A reading of the sensor is not a number.
    BrokenSensor(String),
    /// The stream of requests was interrupted.
    Interrupted(String),
}

impl ClassifiedError for TelemetryError {
    fn class(&self) -> ErrorClass {
        match self {
            Self::UnknownSensor(_) => ErrorClass::NotFound,
            // A client has uploaded the reading, so the server is not at fault.
            Self::BrokenSensor(_) => ErrorClass::Conflict,
            Self::Interrupted(_) => ErrorClass::Invalid,
        }
    }
}

/// Stores sensor readings.
#[rpcnet::service]
pub trait Telemetry {
    /// Unary: returns the last reading of a sensor.
    #[rpc(idempotent)]
    async fn latest(&self, sensor: String) -> Result<MetricReading, TelemetryError>;

    /// Client streaming: stores all readings, or none if the upload is interrupted.
    async fn upload_batch(&self, readings: Streaming<MetricReading>) -> Result<Ack, TelemetryError>;

    /// Server streaming: returns the rolling average of a sensor after each reading.
    async fn subscribe_metrics(
        &self,
        sensor: String,
        every: Duration,
    ) -> Result<impl Stream<Item = Result<LiveUpdate, TelemetryError>>, TelemetryError>;

    /// Bidirectional streaming: acknowledges each message.
    async fn chat(
        &self,
        messages: Streaming<ChatMessage>,
    ) -> Result<impl Stream<Item = Result<ChatMessage, TelemetryError>>, TelemetryError>;
}
