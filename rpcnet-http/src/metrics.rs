//! Metrics of the gateway, through the [`metrics`](https://docs.rs/metrics) crate. Requires the feature `metrics`.
//!
//! Every gateway records them. Install the recorder before the gateway starts, for example that of `rpcnet-admin`.

use rpcnet::metrics::MetricDefinition;

/// All metrics that this crate records.
pub const METRICS: &[MetricDefinition] = &[REQUEST_DURATION, CONNECTIONS, STREAMS, STREAM_ENDS];

pub(crate) const REQUEST_DURATION: MetricDefinition = MetricDefinition::seconds(
    "rpcnet.gateway.request.duration",
    &["rpc.method", "http.response.status_code"],
    "Time until a gateway has the status of its response",
);
pub(crate) const CONNECTIONS: MetricDefinition =
    MetricDefinition::gauge("rpcnet.gateway.connections", &[], "Open connections on the listeners of gateways");
pub(crate) const STREAMS: MetricDefinition =
    MetricDefinition::gauge("rpcnet.gateway.streams", &[], "Open event streams");
pub(crate) const STREAM_ENDS: MetricDefinition = MetricDefinition::counter(
    "rpcnet.gateway.stream.ends",
    &["rpc.status_code"],
    "Event streams that have ended with `OK` or an error. A stream that its client closes does not count",
);
