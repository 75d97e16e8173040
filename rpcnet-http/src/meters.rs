//! Records the metrics. Without the feature `metrics`, these functions do nothing.
#![cfg_attr(not(feature = "metrics"), allow(unused_variables, dead_code))]

use std::time::Duration;

use hyper::StatusCode;
use rpcnet::ErrorKind;

#[cfg(feature = "metrics")]
use crate::metrics::{CONNECTIONS, METRICS, REQUEST_DURATION, STREAM_ENDS, STREAMS};

pub(crate) fn describe() {
    #[cfg(feature = "metrics")]
    METRICS.iter().for_each(|metric| metric.describe());
}

/// Records a request. `method` must be a method of the server, so that the number of time series is bounded.
pub(crate) fn request(method: Option<String>, status: StatusCode, duration: Duration) {
    #[cfg(feature = "metrics")]
    REQUEST_DURATION
        .to_histogram(&[method.unwrap_or_default().into(), status.as_str().to_owned().into()])
        .record(duration);
}

pub(crate) fn stream_end(error: Option<ErrorKind>) {
    #[cfg(feature = "metrics")]
    STREAM_ENDS.to_counter(&[error.map_or("OK", ErrorKind::as_str).into()]).increment(1);
}

#[derive(Clone, Copy)]
pub(crate) enum Gauge {
    Connections,
    Streams,
}

/// Increases a gauge by one, until the guard is dropped.
pub(crate) fn count(gauge: Gauge) -> Counted {
    add(gauge, 1.0);
    Counted(gauge)
}

pub(crate) struct Counted(Gauge);

impl Drop for Counted {
    fn drop(&mut self) {
        add(self.0, -1.0);
    }
}

fn add(gauge: Gauge, change: f64) {
    #[cfg(feature = "metrics")]
    match gauge {
        Gauge::Connections => CONNECTIONS.to_gauge(&[]).increment(change),
        Gauge::Streams => STREAMS.to_gauge(&[]).increment(change),
    }
}
