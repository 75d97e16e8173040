//! Warns of limits that cannot fit the memory of the server's container.

use crate::{
    config::{ConnectionSettings, ServerSettings},
    limits::ServerLimits,
    sys,
};

pub(super) fn warn_if_memory_is_short(settings: &ServerSettings) {
    if settings.connection.is_simulated() {
        return;
    }
    if let Some(warning) = sys::cgroup_limit().and_then(|limit| warning(&settings.limits, &settings.connection, limit))
    {
        tracing::warn!("{warning}");
    }
}

fn warning(limits: &ServerLimits, connection: &ConnectionSettings, limit: u64) -> Option<String> {
    let budget = limits.buffer_bytes_max() as u64;
    // The responses of clients have a budget of their own.
    let factor = PEAK_FACTOR * if connection.is_duplex { 2 } else { 1 };
    let peak = budget.saturating_mul(factor);
    let [peak_mib, limit_mib, fitting_mib] = [peak, limit, limit / factor].map(|bytes| bytes / MIB);
    // A budget must hold two messages.
    let messages = match 2 * limits.message_bytes_max() as u64 > fitting_mib * MIB {
        true => " and `with_max_message_size` to half of that",
        false => "",
    };
    (peak > limit).then(|| {
        format!(
            "the server may be killed under load: messages can take {peak_mib} MiB, but its cgroup has {limit_mib} MiB; \
             lower `with_memory_budget` (RPCNET_SERVER_MEMORY_BUDGET) to at most {fitting_mib} MiB{messages}, or \
             raise the container's limit"
        )
    })
}

/// The peak of a process under heavy traffic, as a multiple of its budget. Decoding and the allocator take the rest.
const PEAK_FACTOR: u64 = 3;
const MIB: u64 = 1 << 20;

#[cfg(all(test, feature = "development"))]
mod tests {
    use super::*;
    use crate::{ServerConfig, ServerConfigBuilder};

    fn warning_for(config: ServerConfigBuilder, limit_mib: u64) -> Option<String> {
        let config = config.build().expect("valid");
        let limits = ServerLimits { usable_memory: Some(limit_mib * MIB), ..config.settings().limits.clone() };
        warning(&limits, &config.settings().connection, limit_mib * MIB)
    }

    #[cfg(linux)]
    #[test]
    fn configuration_has_the_memory_of_the_machine() {
        let config = ServerConfig::development().build().expect("valid");
        assert_eq!(config.settings().limits.usable_memory, Some(sys::usable_memory().expect("Linux has the file")));
    }

    #[test]
    fn default_budget_fits_a_large_container() {
        for limit_mib in [1024, 4096, 65_536] {
            assert_eq!(warning_for(ServerConfig::development().with_calls_to_clients(true), limit_mib), None);
        }
    }

    #[test]
    fn advice_for_a_small_container_ends_the_warning() {
        assert_eq!(warning_for(ServerConfig::development(), 512), None);
        let text = warning_for(ServerConfig::development(), 256).expect("too small");
        assert!(text.contains("`with_memory_budget` (RPCNET_SERVER_MEMORY_BUDGET) to at most 85 MiB"), "{text}");
        assert_eq!(warning_for(ServerConfig::development().with_memory_budget(85 << 20), 256), None);
        let text = warning_for(ServerConfig::development().with_max_message_size(64 << 20), 256);
        assert!(text.is_some_and(|text| text.contains("with_max_message_size")));
    }
}
