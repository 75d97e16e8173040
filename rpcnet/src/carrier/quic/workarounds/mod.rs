//! The workarounds for s2n-quic 1.91.
//!
//! The tables list all of them, including those in other modules. Paths start at `carrier/quic/`, unless they begin
//! with `carrier/` or `session/`. Tests in `tests/behaviour.rs` show the quirk itself. Tests in `tests/pinned.rs`
//! compare a hash of the code that causes it.
//!
//! # Upgrading s2n-quic
//!
//! 1. Raise the versions of `s2n-quic` and `s2n-quic-core` together in the workspace's `Cargo.toml`, and that of
//!    `s2n-quic` in `benches/peers`. Run `cargo fetch`.
//! 2. Run `cargo test -p rpcnet --all-features --lib workarounds::tests`.
//! 3. If a `behaviour` test fails, the quirk has changed. Adapt the workaround, or remove it with its test and its row.
//! 4. If a `pinned` test fails, compare the old and the new version of the item that it names. Cargo keeps both in
//!    `~/.cargo/registry/src`. If the quirk remains, copy the new hash from the message. Otherwise, follow step 3.
//! 5. Read the release notes, because a fix outside the pinned items fails no test. Before removing a workaround for
//!    data that a peer sends, consider that peers with older versions still have the quirk.
//! 6. Run all tests and `benches/attacks`. Update the version in comments and documents: `git grep -E '[01]\.91'`.
//!
//! # Streams
//!
//! | Behaviour of s2n-quic | Workaround | Test |
//! |---|---|---|
//! | A half leaks unless it is polled after its end | `workarounds/stream.rs` | `pinned::stream_halves_leak_until_their_end_is_reported` |
//! | A dropped send half finishes the stream | `SendStream::drop` in `workarounds/stream.rs` | `behaviour::dropped_send_half_finishes_the_stream` |
//! | No method waits for a stream's failure | `poll_failure` in `workarounds/stream.rs` | `behaviour::read_into_an_empty_buffer_waits_for_a_failure` |
//! | Chunks of any size are accepted | `poll_send` in `workarounds/stream.rs` | `behaviour::chunk_may_exceed_the_send_buffer` |
//! | A buffer is freed only when all of it is acknowledged | `workarounds/sent_buffers.rs` | `behaviour::partly_acknowledged_buffer_is_not_freed` |
//! | The final size of a reset can exceed the window | `lower_limits` in `workarounds/reassembly.rs`, `ReceiveStream::drop` in `workarounds/stream.rs`, and the delayed resets in `carrier/stream.rs` (`end_request`) and `session/serving/streaming.rs` | `behaviour::final_size_of_a_reset_exceeds_the_window` |
//! | New streams are permitted only after a tenth of the limit has ended, and at most the limit per round trip | `streams_withheld` in `workarounds/mod.rs`, `RESPONSE_STREAMS_MAX` in `../windows.rs` | `pinned::new_streams_are_permitted_in_batches` |
//! | Up to a tenth of a connection's window is not announced | `CONNECTION_WINDOW_BYTES` in `../windows.rs` | `pinned::a_tenth_of_the_window_is_withheld` |
//!
//! # Costs that a peer controls
//!
//! | Behaviour of s2n-quic | Workaround | Test |
//! |---|---|---|
//! | One byte behind a gap allocates a whole block | `Received::unread` in `workarounds/reassembly.rs` | `pinned::data_behind_a_gap_allocates_whole_blocks` |
//! | Fragments are kept in a list that is searched linearly | `add_stream_frame` and `add_rare_frame` in `workarounds/reassembly.rs` | `pinned::fragments_are_searched_linearly` |
//! | Retired connection ids are kept for three round trips | `add_rare_frame` in `workarounds/reassembly.rs` | `pinned::retired_connection_ids_are_kept` |
//! | A stream's table of unacknowledged packets grows with each packet of the connection | `on_sent` in `workarounds/reassembly.rs` | `pinned::table_of_unacknowledged_packets_grows` |
//! | Most acknowledgements of skipped packet numbers are accepted | `on_acknowledged` in `workarounds/reassembly.rs` | `pinned::skipped_packet_numbers_may_be_acknowledged` |
//! | Any number of packets without a connection is queued | `udp/sender.rs` | `pinned::packets_without_a_connection_are_queued_without_limit` |
//!
//! # Addresses and paths
//!
//! | Behaviour of s2n-quic | Workaround | Test |
//! |---|---|---|
//! | A connection accepts at most five addresses of a client | `on_address_change` in `workarounds/paths.rs` | `pinned::client_may_use_five_addresses` |
//! | The endpoint spins while one path is blocked and another is free | `on_attempt` in `workarounds/paths.rs`, `session/serving/watch.rs` | `pinned::endpoint_spins_on_a_blocked_path` |
//! | The remote address changes before it is validated | `Record::addr` in `events.rs` | `pinned::remote_address_changes_before_validation` |
//! | A client's port may not change across 1024 | `workarounds/system_ports.rs` | `behaviour::port_may_not_change_across_1024` |
//! | That rule cannot be replaced | `workarounds/system_ports.rs` | `pinned::rule_for_address_changes_is_private` |
//! | IPv6 addresses have no zone | `interface` in `udp/socket.rs` | `behaviour::addresses_lose_their_zone` |
//! | Pacing depends on the smoothed round-trip time | `congestion.rs`, `LOCAL_RTT_MAX` in `carrier/path.rs` | `behaviour::smoothed_round_trip_time_decides_on_pacing` |
//!
//! # Handshakes
//!
//! | Behaviour of s2n-quic | Workaround | Test |
//! |---|---|---|
//! | TLS alerts are replaced with a general one | `workarounds/close_formatter.rs` | `behaviour::tls_alerts_are_replaced` |
//! | The verifier's error becomes "invalid certificate" | `carrier/tls/verification_error.rs` | `behaviour::reason_for_a_rejected_certificate_is_lost` |
//! | A server learns only the alert for a rejected certificate, but in the same poll | `Rejection` in `carrier/tls/client_auth.rs` | `pinned::failed_handshake_is_reported_in_the_same_poll` |
//! | An invalid server name panics | `check_server_name` in `carrier/tls.rs` | `behaviour::invalid_server_name_panics` |
//! | Sessions cannot be resumed with rustls | the disabled tickets in `carrier/tls.rs` | `pinned::sessions_are_not_resumed` |
//! | A client gets no error if its first packet is rejected | the advice for handshake timeouts in `errors.rs` | `pinned::rejected_first_packet_gets_no_response` |
//! | The number of handshakes is reported only for clients without a token | `Slots` in `admission.rs` | `pinned::handshakes_are_counted_only_without_a_token` |
//! | A dropped attempt to connect continues | `Attempt` in `client.rs` | `behaviour::dropped_attempt_to_connect_continues` |
//!
//! # Endpoints
//!
//! | Behaviour of s2n-quic | Workaround | Test |
//! |---|---|---|
//! | A server cannot stop accepting connections | `on_connection_attempt` in `admission.rs` | `pinned::server_cannot_stop_accepting` |
//! | Neither a sent close frame nor a closed socket is reported | `CLOSE_GRACE` in `carrier/quic/mod.rs` | `pinned::end_of_closing_is_not_reported` |
//! | The event loop reads the clock often, and runs until nothing is left to do | `event_loop.rs`, `clock.rs` | `pinned::event_loop_reads_the_clock_often` |
//! | The provider for tokio uses three tasks and two ring buffers | `udp.rs` | `pinned::tokio_provider_uses_three_tasks` |
//! | The provider for turmoil spins when its ring buffer is full | `simulated.rs` | `pinned::turmoil_provider_spins` |

mod close_formatter;
mod paths;
mod reassembly;
mod sent_buffers;
mod stream;
pub(super) mod system_ports;
#[cfg(test)]
mod tests;

pub(super) use close_formatter::CertificateAlerts;
pub(super) use paths::Paths;
pub(super) use reassembly::{Received, observe};
pub(crate) use sent_buffers::SentBuffers;
pub(crate) use stream::{ReceiveStream, SendStream};

/// Returns how many of `streams_max` streams must have ended before s2n-quic permits new ones.
pub(crate) fn streams_withheld(streams_max: usize) -> usize {
    streams_max / 10
}
