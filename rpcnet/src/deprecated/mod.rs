//! The names of the release 5fea051, as hidden aliases. `CHANGELOG.md` lists the changes without an alias.
//!
//! [`MethodResult`](crate::MethodResult) declares its deprecated method itself.

#![allow(deprecated)]

#[cfg(all(test, feature = "development"))]
mod tests;

use std::{net::SocketAddr, time::Duration};

use bytes::Bytes;

use crate::{
    CallError, CapturedMetadata, Client, ClientConfig, ClientConfigBuilder, ConnectionWatch, Context, EncodedCall,
    FallibleRequests, InProcess, IpAndPort, Metadata, Method, MethodKind, RpcError, ScopedFuture, Server,
    ServerConfigBuilder, ServerMonitor, StreamingCallResult,
};

/// Hides each item, and deprecates it with the note in front of it.
macro_rules! deprecated {
    ($($note:literal $item:item)*) => {
        $(#[deprecated(note = $note)] #[doc(hidden)] $item)*
    };
}

// Enums are re-exported, because variants cannot be imported through a type alias. rustc does not warn about the use of
// a deprecated re-export.
deprecated! {
    "use `MethodKind`" pub use crate::MethodKind as Shape;
    "use `MethodResult`" pub use crate::MethodResult as Outcome;
    "use `ShutdownOutcome`" pub use crate::ShutdownOutcome as Shutdown;
    "use `CapturedMetadata`" pub type AnswerMetadata = CapturedMetadata;
    "use `IpAndPort`" pub type BindAddr = IpAndPort;
    "use `FallibleRequests`" pub type Fallible<S> = FallibleRequests<S>;
    "use `EncodedCall`" pub type IncomingCall = EncodedCall;
    "use `ScopedFuture`" pub type Scoped<F> = ScopedFuture<F>;
    "use `StreamingCallResult`" pub type StreamResult<R> = StreamingCallResult<R>;
    "use `fallible_requests`" pub fn fallible<S>(items: S) -> Fallible<S> { crate::fallible_requests(items) }
}

impl<E> CallError<E> {
    deprecated! {
        "use `into_application`" pub fn application(self) -> Option<E> { self.into_application() }
        "use `rpc_error`" pub fn rpc(&self) -> Option<&RpcError> { self.rpc_error() }
    }
}

impl Client {
    deprecated! {
        "use `call_with_timeout`"
        pub async fn call_within(
            &self,
            name: &str,
            message: impl Into<Bytes>,
            deadline: Duration,
        ) -> Result<Bytes, RpcError> {
            self.call_with_timeout(name, message, deadline).await
        }
        "use `peer_addr`" pub fn remote_addr(&self) -> SocketAddr { self.peer_addr() }
        "use `connection_state`" pub fn closed(&self) -> Option<RpcError> { self.disconnect_reason() }
    }
}

impl ClientConfig {
    deprecated! {
        "use `timeout`" pub fn deadline(&self) -> Duration { self.timeout() }
        "use `wait_for_ready`" pub fn waits_for_ready(&self) -> bool { self.wait_for_ready() }
    }
}

impl ClientConfigBuilder {
    deprecated! {
        "use `with_timeout`" pub fn with_deadline(self, deadline: Duration) -> Self { self.with_timeout(deadline) }
        "use `with_max_message_size`"
        pub fn with_message_bytes_max(self, bytes: usize) -> Self { self.with_max_message_size(bytes) }
        "use `with_in_flight_probe_interval`"
        pub fn with_probe_interval(self, interval: impl Into<Option<Duration>>) -> Self {
            self.with_in_flight_probe_interval(interval)
        }
        "use `with_unary_stream_count`"
        pub fn with_lanes(mut self, lanes: impl Into<Option<usize>>) -> Self {
            self.lanes = lanes.into();
            self
        }
        "use `with_connection_window_size`"
        pub fn with_connection_window_bytes(self, bytes: u32) -> Self { self.with_connection_window_size(bytes) }
        "use `with_stream_window_size`"
        pub fn with_stream_window_bytes(self, bytes: u32) -> Self { self.with_stream_window_size(bytes) }
    }
}

impl ConnectionWatch {
    deprecated! {
        "use `wait_until_connected`" pub async fn connected(&mut self) -> bool { self.wait_until_connected().await }
    }
}

impl Context {
    deprecated! {
        "use `insert_response_metadata`"
        pub fn answer_with(&self, name: impl Into<String>, value: impl Into<Bytes>) -> Result<(), RpcError> {
            self.insert_response_metadata(name, value)
        }
        "use `unscoped`" pub fn detached<F: Future>(future: F) -> Scoped<F> { Self::unscoped(future) }
    }
}

impl InProcess {
    deprecated! {
        "use `with_timeout`"
        #[must_use]
        pub fn with_deadline(self, deadline: Duration) -> Self { self.with_timeout(deadline) }
    }
}

impl Metadata {
    deprecated! {
        "use `MAX_BYTES`" pub const BYTES_MAX: usize = Self::MAX_BYTES;
    }
}

impl Method {
    deprecated! {
        "use `#[rpc(timeout = \"…\")]`"
        #[must_use]
        pub const fn deadline(self, deadline: Duration) -> Self { self.timeout(deadline) }
        "use `full_name`" pub const fn name(&self) -> &'static str { self.full_name() }
        "use `kind`" pub const fn shape(&self) -> MethodKind { self.kind() }
        "use `default_timeout`" pub const fn default_deadline(&self) -> Option<Duration> { self.default_timeout() }
    }
}

impl RpcError {
    deprecated! {
        "use `worker`" pub fn peer(&self) -> Option<&str> { self.worker() }
    }
}

impl Server {
    deprecated! {
        "use `add_readiness_check`"
        pub fn ready_when(
            &self,
            name: impl Into<String>,
            check: impl Fn() -> Result<(), String> + Send + Sync + 'static,
        ) {
            self.add_readiness_check(name, check);
        }
        "use `on_stopped`"
        pub fn on_stop<F: Future<Output = ()> + Send + 'static>(&self, hook: impl FnOnce() -> F + Send + 'static) {
            self.on_stopped(hook);
        }
        "use `monitor().load().memory_for_messages`"
        pub fn buffered_bytes(&self) -> usize { self.monitor().load().memory_for_messages }
        "use `start_draining`" pub fn stop_accepting(&self) { self.start_draining(); }
        "use `shutdown_now`" pub async fn stop(&self) { self.shutdown_now().await; }
    }
}

impl ServerConfigBuilder {
    deprecated! {
        "use `with_max_message_size`"
        pub fn with_message_bytes_max(self, bytes: usize) -> Self { self.with_max_message_size(bytes) }
        "use `with_max_unary_calls_per_connection`"
        pub fn with_calls_per_connection_max(self, calls: u32) -> Self {
            self.with_max_unary_calls_per_connection(calls)
        }
        "use `with_max_concurrent_calls`"
        pub fn with_calls_max(self, calls: usize) -> Self { self.with_max_concurrent_calls(calls) }
        "use `with_max_connections`"
        pub fn with_connections_max(self, connections: usize) -> Self { self.with_max_connections(connections) }
        "use `with_max_concurrent_handshakes`, which limits all IO threads together"
        pub fn with_handshakes_in_flight_max(self, handshakes: usize) -> Self {
            let mut builder = self.with_max_concurrent_handshakes(handshakes);
            builder.limits_handshakes_per_io_thread = true;
            builder
        }
        "use `with_max_memory_per_connection`"
        pub fn with_buffer_bytes_per_connection_max(self, bytes: usize) -> Self {
            self.with_max_memory_per_connection(bytes)
        }
        "use `with_max_memory_for_messages`"
        pub fn with_buffer_bytes_max(self, bytes: usize) -> Self { self.with_max_memory_for_messages(bytes) }
        "use `with_connection_window_size`"
        pub fn with_connection_window_bytes(self, bytes: u32) -> Self { self.with_connection_window_size(bytes) }
        "use `with_stream_window_size`"
        pub fn with_stream_window_bytes(self, bytes: u32) -> Self { self.with_stream_window_size(bytes) }
    }
}

impl ServerMonitor {
    deprecated! {
        "use `measure_scheduling_delay`"
        pub async fn queue_delay(&self) -> Duration { self.measure_scheduling_delay().await }
    }
}
