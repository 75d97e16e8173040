//! Validates the limits of a server.

use super::limits::{CALL_TIMEOUT, CALLS_PER_CONNECTION, COUNT, MESSAGE_BYTES, in_range};
use crate::{ConfigError, limits::ServerLimits, wire::DEPTH};

impl ServerLimits {
    pub(crate) fn check(&self) -> Result<(), ConfigError> {
        in_range("with_max_message_size", self.message_bytes_max(), MESSAGE_BYTES)?;
        in_range("with_max_depth", self.depth_max, DEPTH)?;
        in_range("with_max_unary_calls_per_connection", self.calls_per_connection_max, 1..=CALLS_PER_CONNECTION)?;
        in_range("with_max_concurrent_calls", self.max_calls(), COUNT)?;
        in_range("with_max_connections", self.max_connections, COUNT)?;
        in_range("with_max_concurrent_handshakes", self.handshakes_in_flight_max, COUNT)?;
        super::limits::optional_in_range("with_max_unary_timeout", self.timeout_max, CALL_TIMEOUT)?;
        super::limits::optional_in_range(
            "with_memory_budget",
            self.memory_budget,
            self.memory_budget_min()..=usize::MAX,
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_limits_are_valid() {
        assert!(ServerLimits::default().check().is_ok());
    }

    #[test]
    fn the_longest_call_timeout_is_a_valid_max_unary_timeout() {
        let limits = ServerLimits { timeout_max: Some(*CALL_TIMEOUT.end()), ..ServerLimits::default() };
        assert!(limits.check().is_ok());
    }

    #[test]
    fn an_error_contains_the_setting_and_the_range() {
        let limits = ServerLimits { max_calls: Some(0), ..ServerLimits::default() };
        let message = limits.check().expect_err("no call at all").to_string();
        assert_eq!(message, "with_max_concurrent_calls: 0 is out of range: use 1 to 100000000");
    }
}
