//! Limits the streams that one address can open by using many connections.
//!
//! An open stream takes about 11 KB, even if it carries a single byte. The carrier creates it when its data arrives,
//! before the server can refuse it. So the number of streams must be limited in advance.

/// Returns how many streams the next connection may open, if its address already has `connections` open connections.
pub(crate) fn streams_of_next(connections: usize, streams_max: u64) -> u64 {
    let share = FULL_CONNECTIONS * streams_max / (connections as u64 + 1);
    share.max(STREAMS_GUARANTEED).min(streams_max)
}

/// The number of connections from one address that may each open the full configured number of streams.
const FULL_CONNECTIONS: u64 = 4;
/// The minimum number of streams that a connection may open, unless the configured limit is lower. Of these, 79 are for
/// streaming calls, and 49 are reserved for other purposes.
const STREAMS_GUARANTEED: u64 = 128;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_connections_of_an_address_may_open_fewer_streams_each() {
        let streams = [0, 3, 7, 31, 10_000].map(|connections| streams_of_next(connections, 1024));
        assert_eq!(streams, [1024, 1024, 512, 128, 128]);
        assert_eq!(streams_of_next(10_000, 20), 20);
        let all: u64 = (0..64).map(|connections| streams_of_next(connections, 1024)).sum();
        assert!(all < 20_000, "{all}");
    }
}
