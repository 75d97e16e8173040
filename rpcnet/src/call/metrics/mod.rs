//! Metrics through the [`metrics`](https://docs.rs/metrics) crate. Requires the feature `metrics`.
//!
//! Durations of calls are recorded by [`CallMetrics`], an [interceptor](crate::interceptors). Connections, streams,
//! memory and refusals of a server are read from its [`ServerMonitor`](crate::ServerMonitor) by
//! [`record_metrics`](crate::ServerMonitor::record_metrics). The book lists all metrics.
//!
//! Any recorder for the `metrics` crate works. Install it before the first call, because each method looks up its
//! metrics only once. `rpcnet-admin` provides a recorder for Prometheus, an HTTP endpoint and a dashboard. Its
//! histograms need constant memory, while `metrics-exporter-prometheus` stores each value until the next export.
//!
//! The number of time series is bounded. The label `rpc.method` is always a method that the program defines. The label
//! `route` can come from requests, so a process has at most 64 routes, and reports further routes as `_OTHER`. The last
//! 32 values are reserved for routes that have a worker with slots. A histogram reports methods beyond the first
//! 4,096 as `_OTHER` too, and a client counts a method once for each server address.
//!
//! ```
//! # mod greeting {
//! #[rpcnet::service]
//! pub trait Greeting {
//!     async fn greet(&self, name: String) -> Result<String, String>;
//! }
//! # }
//! # use greeting::*;
//! # struct MyGreeting;
//! # impl Greeting for MyGreeting {
//! #     async fn greet(&self, name: String) -> Result<String, String> { Ok(format!("Hello, {name}!")) }
//! # }
//! use rpcnet::{Channel, Client, ClientConfig, Server, ServerConfig, metrics::CallMetrics};
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let server = Server::builder(ServerConfig::development().build()?)
//!     .interceptor(CallMetrics::server())
//!     .service(GreetingServer::new(MyGreeting))
//!     .start()
//!     .await?;
//!
//! let connection = Client::connect(server.local_addr(), ClientConfig::development().build()?).await?;
//! let client = GreetingClient::new(connection.with_interceptor(CallMetrics::client()));
//! # assert_eq!(client.greet("Ada".into()).await?, "Hello, Ada!");
//! # Ok(())
//! # }
//! ```

mod calls;
mod certificate_expiry;
mod durations;
mod metric;
mod queued;

pub use calls::CallMetrics;
pub(crate) use certificate_expiry::CertificateExpiry;
#[doc(hidden)]
pub use durations::MethodDurations;
pub(crate) use metric::Counted;
pub use metric::MetricDefinition;
pub(crate) use queued::QueuedCall;

/// The upper bounds of the buckets for durations, in seconds, from 10 µs to 100 s. Recorders that need buckets should
/// use these, because the usual defaults start at 5 ms.
pub const DURATION_BUCKETS: &[f64] = &[
    0.000_01, 0.000_015, 0.000_02, 0.000_03, 0.000_05, 0.000_07, 0.000_1, 0.000_15, 0.000_2, 0.000_3, 0.000_5, 0.000_7,
    0.001, 0.001_5, 0.002, 0.003, 0.005, 0.007, 0.01, 0.015, 0.02, 0.03, 0.05, 0.07, 0.1, 0.15, 0.2, 0.3, 0.5, 0.7,
    1.0, 1.5, 2.0, 3.0, 5.0, 7.0, 10.0, 20.0, 50.0, 100.0,
];

/// The labels of calls.
macro_rules! call_labels {
    ($($more:literal)?) => {
        &[
            "rpc.system.name",
            "rpc.method",
            "rpc.status_code",
            "error.type",
            "error.class",
            "streaming",
            $($more)?
        ]
    };
}

/// Defines a constant for each metric, and lists all of them in [`METRICS`].
macro_rules! definitions {
    ($($constant:ident: $kind:ident($name:literal, $labels:expr) $description:literal;)*) => {
        $(pub(crate) const $constant: MetricDefinition = MetricDefinition::$kind($name, $labels, $description);)*

        /// All metrics that this crate records.
        pub const METRICS: &[MetricDefinition] = &[$($constant),*];
    };
}

definitions! {
    SERVER_CALL_DURATION: seconds("rpc.server.call.duration", call_labels!())
        "Duration of served calls, until the end of the last stream";
    SERVER_QUEUE_DURATION: seconds("rpcnet.server.queue.duration", &[])
        "Time between the arrival of a request and the start of its handler";
    SERVER_FIRST_ITEM_DURATION: seconds("rpcnet.server.first_item.duration", &["rpc.method"])
        "Time until a handler has produced the first item of its stream";
    CLIENT_CALL_DURATION: seconds("rpc.client.call.duration", call_labels!("server.address"))
        "Duration of calls by clients, including retries";
    CLIENT_FIRST_ITEM_DURATION: seconds("rpcnet.client.first_item.duration", &["rpc.method"])
        "Time until a caller has received the first item of a stream";
    CLIENT_ATTEMPT_DURATION: seconds("rpcnet.client.attempt.duration", call_labels!())
        "Duration of the attempts of calls by clients, including retries and hedged attempts";
    CLIENT_QUEUED_CALLS: gauge("rpcnet.client.queued_calls", &["rpc.method", "route"])
        "Calls that wait in a client for a slot or for a worker";
    CLIENT_QUEUE_DURATION: seconds("rpcnet.client.queue.duration", &["rpc.method", "route"])
        "Time for which such calls have waited";
    CLIENT_SLOTS: gauge("rpcnet.client.slots", &[])
        "Slots of the servers that the clients are connected to";
    CLIENT_USED_SLOTS: gauge("rpcnet.client.used_slots", &[])
        "Slots that the calls of all clients use, and stuck slots";
    CLIENT_STUCK_SLOTS: gauge("rpcnet.client.stuck_slots", &[])
        "Slots that the connected servers report as stuck, and all slots of servers that have been silent for 5 s";
    CLIENT_CONNECTIONS: gauge("rpcnet.client.connections", &[])
        "Open connections of all clients";
    CLIENT_CARRIER_CONNECTIONS: gauge("rpcnet.client.carrier.connections", &["carrier"])
        "Open connections of all clients over `quic`, `tcp`, `websocket`, `unix` or `stream`";
    CLIENT_CERTIFICATE_EXPIRY: timestamp("rpcnet.client.certificate.expiry", &["certificate"])
        "When the first certificate in the chain of a client expires, as seconds since 1970, or infinity after its \
         last use. `certificate` is the first name of the client";
    CLIENT_AUTHORITY_EXPIRY: timestamp("rpcnet.client.authority.expiry", &["authority"])
        "When the first certificate that a client trusts expires, as seconds since 1970, or infinity after its last \
         use";
    SERVER_CONNECTIONS: gauge("rpcnet.server.connections", &["server.port"])
        "Open connections of a server";
    SERVER_CARRIER_CONNECTIONS: gauge("rpcnet.server.carrier.connections", &["server.port", "carrier"])
        "Open connections of a server over each carrier";
    SERVER_STREAMS: gauge("rpcnet.server.streams", &["server.port"])
        "Streaming calls in progress at a server";
    SERVER_CALLS: gauge("rpcnet.server.calls", &["server.port"])
        "Calls in progress at a server, except calls that complete at their first poll";
    SERVER_OVERDUE: duration("rpcnet.server.overdue", &["server.port", "rpc.method"])
        "Longest time by which a running handler has outlived its deadline, or has blocked its connection";
    SERVER_NEEDS_SLOTS: gauge("rpcnet.server.needs_slots", &["server.port", "rpc.method"])
        "1 if many handlers of a method without slots have recently waited until it was too late, and otherwise 0";
    SERVER_SLOTS: gauge("rpcnet.server.slots", &["server.port"])
        "Slots in all pools of a server";
    SERVER_USED_SLOTS: gauge("rpcnet.server.used_slots", &["server.port"])
        "Slots of a server that calls, or the work of cancelled calls, use";
    SERVER_STUCK_SLOTS: gauge("rpcnet.server.stuck_slots", &["server.port"])
        "Slots of a server whose work has outlived its call for too long";
    SERVER_MEMORY: bytes("rpcnet.server.memory", &["server.port"])
        "Memory of a server for requests and unacknowledged responses";
    SERVER_RECEIVED: bytes_total("rpcnet.server.received", &["server.port"])
        "Size of the requests that a server has accepted, without headers and metadata";
    SERVER_SENT: bytes_total("rpcnet.server.sent", &["server.port"])
        "Size of the responses that a server has sent, without headers and metadata";
    SERVER_REFUSALS: counter("rpcnet.server.refusals", &["server.port", "reason"])
        "Connections and calls that a server has refused, and responses that it has discarded";
    SERVER_METHOD_REFUSALS: counter("rpcnet.server.method.refusals", &["server.port", "rpc.method"])
        "Calls that a server has refused before its interceptors saw them, because of `allow` or a limit";
    SERVER_SCHEMA_CALLS: counter("rpcnet.server.schema.calls", &["server.port", "rpc.method", "schema"])
        "Calls of a server with the reflection service. `schema` tells whether the caller's version of the method \
         `matches` the server's, `differs`, or is `unknown`";
    SERVER_CERTIFICATE_EXPIRY: timestamp("rpcnet.server.certificate.expiry", &["server.port"])
        "When the first certificate in the chain of a server expires, as seconds since 1970";
    SERVER_AUTHORITY_EXPIRY: timestamp("rpcnet.server.authority.expiry", &["server.port"])
        "When the first certificate that a server trusts for its clients expires, as seconds since 1970";
}

/// Passes the descriptions and units of all metrics to the recorder. Prometheus needs them for the `HELP` lines and the
/// suffixes of the names.
pub fn describe() {
    METRICS.iter().for_each(MetricDefinition::describe);
}
