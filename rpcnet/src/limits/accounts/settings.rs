//! The configured limits of a server.

use std::time::Duration;

use super::{
    fair_share::{LimitUsage, Purpose},
    memory::MemoryLimits,
};
use crate::wire::{DEPTH_DEFAULT, MESSAGE_BYTES_DEFAULT, ResponseLimits};

/// The limits of a server, which restrict its memory usage.
#[derive(Debug, Clone)]
pub(crate) struct ServerLimits {
    /// `None` selects the default, which a gateway's limit replaces.
    pub(crate) message_bytes_max: Option<usize>,
    pub(crate) depth_max: u16,
    pub(crate) calls_per_connection_max: u32,
    /// `None` selects the default, which has a reserve for small clients.
    pub(crate) max_calls: Option<usize>,
    pub(crate) max_connections: usize,
    pub(crate) handshakes_in_flight_max: usize,
    /// The memory beyond which senders wait. `None` selects the default, which depends on the maximum message size and
    /// on `usable_memory`.
    pub(crate) memory_budget: Option<usize>,
    /// The bytes that the process may use. `None` if they are unknown, and in simulations, which must be repeatable.
    pub(crate) usable_memory: Option<u64>,
    /// The maximum duration of a unary call. `None` selects the default, which depends on the method.
    pub(crate) timeout_max: Option<Duration>,
}

impl ServerLimits {
    #[inline]
    pub(crate) fn message_bytes_max(&self) -> usize {
        self.message_bytes_max.unwrap_or(MESSAGE_BYTES_DEFAULT)
    }

    /// Returns the maximum size of a message that a gateway has limited to `transcoded_bytes_max`. A limit that a program
    /// has chosen still applies.
    pub(crate) fn message_bytes_max_behind_gateway(&self, transcoded_bytes_max: usize) -> usize {
        self.message_bytes_max.unwrap_or(transcoded_bytes_max.max(MESSAGE_BYTES_DEFAULT))
    }

    /// Returns the limits for the responses to the server's own calls.
    pub(crate) fn of_responses(&self) -> ResponseLimits {
        ResponseLimits { message_bytes_max: self.message_bytes_max(), depth_max: self.depth_max }
    }

    pub(super) fn memory(&self) -> MemoryLimits {
        MemoryLimits { budget: self.buffer_bytes_max(), message_max: self.message_bytes_max() }
    }

    #[inline]
    pub(crate) fn max_calls(&self) -> usize {
        self.max_calls.unwrap_or(CALLS)
    }

    pub(super) fn has_default_max_calls(&self) -> bool {
        self.max_calls.is_none()
    }

    /// Returns the maximum duration of a unary call whose method has the timeout `declared`.
    #[inline]
    pub(crate) fn timeout_max(&self, declared: Duration) -> Duration {
        self.timeout_max.unwrap_or(declared.max(UNARY_TIMEOUT_MAX))
    }

    /// Returns the smallest valid budget. New requests may use half of it, which must hold one of the maximum size.
    pub(crate) fn memory_budget_min(&self) -> usize {
        self.message_bytes_max().saturating_mul(2)
    }

    /// Returns the memory budget.
    pub(crate) fn buffer_bytes_max(&self) -> usize {
        self.memory_budget.unwrap_or_else(|| self.default_buffer_bytes())
    }

    /// Returns whether one request may decode to `bytes`. The machine's memory does not matter, so that a request is
    /// too large either everywhere or nowhere, and its decoding takes a bounded time.
    pub(super) fn permits_decoded(&self, bytes: usize) -> bool {
        let budget = Self { usable_memory: None, ..*self }.buffer_bytes_max();
        LimitUsage::default().with(bytes).is_fair(budget, self.message_bytes_max(), Purpose::Existing)
    }

    fn default_buffer_bytes(&self) -> usize {
        let usable = self.usable_memory.map_or(0, |bytes| usize::try_from(bytes).unwrap_or(usize::MAX));
        let wanted = (usable / MEMORY_PART).min(BUDGET_BYTES_MAX);
        wanted.max(BUFFER_BYTES).max(MESSAGES * self.message_bytes_max())
    }
}

impl Default for ServerLimits {
    fn default() -> Self {
        Self {
            message_bytes_max: None,
            depth_max: DEPTH_DEFAULT,
            calls_per_connection_max: 4096,
            max_calls: None,
            max_connections: 10_000,
            handshakes_in_flight_max: 1024,
            memory_budget: None,
            usable_memory: None,
            timeout_max: None,
        }
    }
}

/// The smallest default limit of buffered bytes. It is enough for thousands of responses of up to 64 KiB.
/// `benches/attacks` measures the resulting memory of a server under attack.
const BUFFER_BYTES: usize = 128 * 1024 * 1024;

/// The default budget is the usable memory divided by this number, up to [`BUDGET_BYTES_MAX`].
const MEMORY_PART: usize = 8;
const BUDGET_BYTES_MAX: usize = 2 * 1024 * 1024 * 1024;

/// The default limit of buffered bytes has room for at least this many messages of the maximum size.
const MESSAGES: usize = 16;

const CALLS: usize = 65_536;

const UNARY_TIMEOUT_MAX: Duration = Duration::from_hours(1);

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    fn on_machine(mib: usize) -> ServerLimits {
        ServerLimits { usable_memory: Some(mib as u64 * MIB as u64), ..ServerLimits::default() }
    }

    #[test]
    fn default_budget_follows_the_memory() {
        let budgets = [256, 1024, 4000, 16_384, 500_000].map(|mib| on_machine(mib).buffer_bytes_max() / MIB);
        assert_eq!(budgets, [128, 128, 500, 2048, 2048]);
        assert_eq!(ServerLimits::default().buffer_bytes_max(), 128 * MIB);
        assert_eq!(
            ServerLimits { message_bytes_max: Some(64 * MIB), ..on_machine(4000) }.buffer_bytes_max(),
            1024 * MIB
        );
    }

    #[test]
    fn only_a_chosen_budget_permits_larger_decoded_requests() {
        assert!(on_machine(16_384).permits_decoded(100 * MIB));
        assert!(!on_machine(16_384).permits_decoded(110 * MIB));
        assert!(ServerLimits { memory_budget: Some(256 * MIB), ..on_machine(16_384) }.permits_decoded(110 * MIB));
    }

    #[test]
    fn chosen_budget_does_not_follow_the_memory() {
        assert_eq!(ServerLimits { memory_budget: Some(16 * MIB), ..on_machine(4000) }.buffer_bytes_max(), 16 * MIB);
    }

    #[test]
    fn a_setting_that_equals_its_default_counts_as_set() {
        let unset = ServerLimits::default();
        assert_eq!((unset.message_bytes_max(), unset.max_calls()), (4 * MIB, 65_536));
        let set = ServerLimits { message_bytes_max: Some(4 * MIB), max_calls: Some(65_536), ..unset.clone() };
        assert_eq!([&unset, &set].map(|limits| limits.message_bytes_max_behind_gateway(9 * MIB)), [9 * MIB, 4 * MIB]);
        assert_eq!([&unset, &set].map(ServerLimits::has_default_max_calls), [true, false]);
    }
}
