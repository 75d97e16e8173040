//! The configured limits of a server.

use std::time::Duration;

use crate::{
    codec::{DEPTH_DEFAULT, ResponseLimits},
    proto::MESSAGE_BYTES_DEFAULT,
};

/// The limits of a server, which restrict its memory usage.
#[derive(Debug, Clone)]
pub(crate) struct ServerLimits {
    pub(crate) message_bytes_max: usize,
    pub(crate) depth_max: u16,
    pub(crate) calls_per_connection_max: u32,
    pub(crate) max_calls: usize,
    pub(crate) max_connections: usize,
    pub(crate) handshakes_in_flight_max: usize,
    /// The maximum number of buffered bytes for each connection. `None` selects the default, which depends on the
    /// maximum message size.
    pub(crate) buffer_bytes_per_connection_max: Option<usize>,
    /// The maximum number of buffered bytes for all connections together. `None` selects the default, which depends on
    /// the maximum message size.
    pub(crate) buffer_bytes_max: Option<usize>,
    pub(crate) stall_timeout: Duration,
    /// The maximum duration of a unary call.
    pub(crate) timeout_max: Duration,
}

impl ServerLimits {
    /// Returns the maximum size of a message that a gateway has limited to `transcoded_bytes_max`. A limit that a program
    /// has chosen still applies.
    pub(crate) fn message_bytes_max_behind_gateway(&self, transcoded_bytes_max: usize) -> usize {
        match self.message_bytes_max {
            MESSAGE_BYTES_DEFAULT => transcoded_bytes_max.max(MESSAGE_BYTES_DEFAULT),
            chosen => chosen,
        }
    }

    /// Returns the limits for the responses to the server's own calls.
    pub(crate) fn of_responses(&self) -> ResponseLimits {
        ResponseLimits { message_bytes_max: self.message_bytes_max, depth_max: self.depth_max }
    }

    pub(crate) fn has_default_memory(&self) -> bool {
        self.buffer_bytes_max.is_none() && self.buffer_bytes_per_connection_max.is_none()
    }

    pub(crate) fn buffer_bytes_per_connection_max(&self) -> usize {
        // By default, a connection has no limit of its own, only its fair share of the total.
        self.buffer_bytes_per_connection_max.unwrap_or_else(|| self.buffer_bytes_max())
    }

    pub(crate) fn buffer_bytes_max(&self) -> usize {
        let per_connection = self.buffer_bytes_per_connection_max.unwrap_or_default();
        let default = BUFFER_BYTES.max(MESSAGES * self.message_bytes_max).max(2 * per_connection);
        self.buffer_bytes_max.unwrap_or(default)
    }
}

impl Default for ServerLimits {
    fn default() -> Self {
        Self {
            message_bytes_max: MESSAGE_BYTES_DEFAULT,
            depth_max: DEPTH_DEFAULT,
            calls_per_connection_max: 4096,
            max_calls: 65_536,
            max_connections: 10_000,
            handshakes_in_flight_max: 1024,
            buffer_bytes_per_connection_max: None,
            buffer_bytes_max: None,
            stall_timeout: Duration::from_secs(30),
            timeout_max: Duration::from_secs(3600),
        }
    }
}

/// The default limit of buffered bytes. It is enough for thousands of responses of up to 64 KiB. `benches/attacks`
/// measures the resulting memory of a server under attack.
const BUFFER_BYTES: usize = 128 * 1024 * 1024;

/// The default limit of buffered bytes has room for at least this many messages of the maximum size.
const MESSAGES: usize = 16;
