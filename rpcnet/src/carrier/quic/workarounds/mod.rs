//! The workarounds for s2n-quic 1.91.
//!
//! The tables list all of them, including those in other modules. Paths start at `carrier/quic/`, unless they begin
//! with `carrier/` or `session/`. Tests in `tests/behaviour.rs` show the quirk itself. If no quick,
//! deterministic test can show it, the table names the code that causes it: `core/io.rs` is `src/io.rs` in the crate
//! `s2n-quic-core`. `tests/version.rs` fails when the locked version differs from the reviewed one.
//!
//! # Upgrading s2n-quic
//!
//! 1. Raise the versions of `s2n-quic` and `s2n-quic-core` together in the workspace's `Cargo.toml`, and that of
//!    `s2n-quic` in `benches/peers`. Run `cargo fetch`.
//! 2. Run `cargo test -p rpcnet --all-features --lib workarounds::tests`.
//! 3. If a `behaviour` test fails, the quirk has changed. Adapt the workaround, or remove it with its test and its row.
//! 4. Compare the old and the new version of the code that the other rows name. Cargo keeps both in
//!    `~/.cargo/registry/src`. If a quirk has changed, follow step 3. Then update `tests/version.rs`.
//! 5. Read the release notes, because a fix can be elsewhere. Before removing a workaround for data that a peer sends,
//!    consider that peers with older versions still have the quirk.
//! 6. Run all tests and `benches/attacks`. Update the version in comments and documents: `git grep -E '[01]\.91'`.
//!
//! # Streams
//!
//! | Behaviour of s2n-quic | Workaround | Test or cause |
//! |---|---|---|
//! | A half leaks unless it is polled after its end | `workarounds/stream.rs` | `poll_request`, `detach` in `transport/stream/send_stream.rs`; `poll_request`, `detach` in `transport/stream/receive_stream.rs`; `State` in `transport/stream/api.rs` |
//! | A dropped send half finishes the stream | `SendStream::drop` in `workarounds/stream.rs` | `behaviour::dropped_send_half_finishes_the_stream` |
//! | No method waits for a stream's failure | `poll_failure` in `workarounds/stream.rs` | `behaviour::read_into_an_empty_buffer_waits_for_a_failure` |
//! | Chunks of any size are accepted | `poll_send` in `workarounds/stream.rs` | `behaviour::chunk_may_exceed_the_send_buffer` |
//! | A buffer is freed only when all of it is acknowledged | `workarounds/sent_buffers.rs` | `behaviour::partly_acknowledged_buffer_is_not_freed` |
//! | The final size of a reset can exceed the window | `lower_limits` in `workarounds/reassembly.rs`, `ReceiveStream::drop` in `workarounds/stream.rs`, and the delayed resets in `carrier/stream.rs` (`end_request`) and `session/serving/streaming.rs` | `behaviour::final_size_of_a_reset_exceeds_the_window` |
//! | New streams are permitted only after a tenth of the limit has ended, and at most the limit per round trip | `streams_withheld` and `RESPONSE_STREAMS_MAX` in `../flow_control.rs` | `MAX_STREAMS_SYNC_FRACTION`, `new`, `on_timeout` in `transport/stream/controller/remote_initiated.rs` |
//! | Windows are fixed before the handshake, and move after a tenth was read | `workarounds/first_windows.rs`, `lower_limits` in `workarounds/reassembly.rs` | `ReceiveStreamFlowController` in `transport/stream/receive_stream.rs` |
//! | All streams of a connection have one size of send buffer | `workarounds/send_buffer.rs` | `max_send_buffer_size` in `transport/stream/manager.rs` |
//! | Up to a tenth of a connection's window is not announced | `CONNECTION_WINDOW_BYTES` in `../flow_control.rs` | `new` in `transport/stream/incoming_connection_flow_controller.rs` |
//!
//! # Costs that a peer controls
//!
//! | Behaviour of s2n-quic | Workaround | Test or cause |
//! |---|---|---|
//! | One byte behind a gap allocates a whole block | `Received::unread` in `workarounds/reassembly.rs` | `allocate_slot`, `allocation_size` in `core/buffer/reassembler.rs` |
//! | One frame creates all streams up to its own, and a connection's limit cannot be lowered | `workarounds/new_streams.rs` | `open_stream_if_necessary` in `transport/stream/manager.rs` |
//! | Fragments are kept in a list that is searched linearly | `add_stream_frame` and `add_rare_frame` in `workarounds/reassembly.rs` | `Reassembler`, `write_reader_impl` in `core/buffer/reassembler.rs` |
//! | Retired connection ids are kept for three round trips | `add_rare_frame` in `workarounds/reassembly.rs` | `RTT_MULTIPLIER`, `on_retire_connection_id`, `connection_id_interest` in `transport/connection/local_id_registry.rs` |
//! | A stream's table of unacknowledged packets grows with each packet of the connection | `on_sent` in `workarounds/reassembly.rs` | `Set` in `transport/sync/data_sender/transmissions.rs`; `insert_or_update`, `resize` in `core/packet/number/map.rs` |
//! | Most acknowledgements of skipped packet numbers are accepted | `on_acknowledged` in `workarounds/reassembly.rs` | `on_packet_ack` in `transport/space/tx_packet_numbers.rs`; `opt_ack` in `transport/space/application.rs` |
//! | Two handshakes with one original connection id fail a debug assertion | `decide` in `handshake_limit.rs`, for clients that keep their address | `handle_initial_packet` in `transport/endpoint/initial.rs` |
//! | Any number of packets without a connection is queued | `udp/sender.rs` | `queue` in `transport/endpoint/stateless_reset.rs`; `queue` in `transport/endpoint/retry.rs`; `queue` in `transport/endpoint/connection_close.rs` |
//!
//! # Addresses and paths
//!
//! | Behaviour of s2n-quic | Workaround | Test or cause |
//! |---|---|---|
//! | A connection accepts at most five addresses of a client | `on_address_change` in `workarounds/paths.rs` | `MAX_ALLOWED_PATHS`, `handle_connection_migration` in `transport/path/manager.rs` |
//! | The endpoint spins while one path is blocked and another is free | `on_attempt` in `workarounds/paths.rs`, `session/serving/watch.rs` | `transmission_constraint` in `transport/path/manager.rs`; `interests`, `on_transmit` in `transport/connection/connection_impl.rs` |
//! | The remote address changes before it is validated | `Record::addr` in `events.rs` | `on_processed_packet` in `transport/path/manager.rs`; `remote_address` in `transport/connection/connection_impl.rs` |
//! | No ping is sent while one is unacknowledged | `ping` in `session/calling/tasks.rs`, `probed_at` in `congestion.rs` | `send` in `transport/sync/flag.rs` |
//! | A client's port may not change across 1024 | `workarounds/system_ports.rs` | `behaviour::port_may_not_change_across_1024` |
//! | A client with a reserved IPv4 address may not move | `workarounds/reserved_addresses.rs` | `on_migration_attempt` in `core/path/migration.rs` |
//! | These rules cannot be replaced | `workarounds/system_ports.rs` | `path_migration` in `quic/provider.rs` |
//! | IPv6 addresses have no zone | `interface` in `udp/socket.rs` | `behaviour::addresses_lose_their_zone` |
//! | Pacing depends on the smoothed round-trip time | `congestion.rs`, `LOCAL_RTT_MAX` in `carrier/path.rs` | `behaviour::smoothed_round_trip_time_decides_on_pacing` |
//!
//! # Handshakes
//!
//! | Behaviour of s2n-quic | Workaround | Test or cause |
//! |---|---|---|
//! | TLS alerts are replaced with a general one | `workarounds/close_formatter.rs` | `behaviour::tls_alerts_are_replaced` |
//! | The verifier's error becomes "invalid certificate" | `carrier/tls/verification_error.rs` | `behaviour::reason_for_a_rejected_certificate_is_lost` |
//! | A server learns only the alert for a rejected certificate, but in the same poll | `Rejection` in `carrier/tls/client_auth.rs` | `receive`, `poll` in `rustls/session.rs`; `on_tls_handshake_failed` in `transport/space/session_context.rs` |
//! | An invalid server name panics | `check_server_name` in `config/certificates/names.rs` | `behaviour::invalid_server_name_panics` |
//! | A session that rustls refuses panics | `carrier/tls/initial_suite.rs` | `new_client_session` in `rustls/client.rs`; `new_server_session` in `rustls/server.rs` |
//! | Sessions cannot be resumed with rustls | the disabled tickets in `carrier/tls.rs` | `Session`, `poll_impl` in `rustls/session.rs` |
//! | A client gets no error if its first packet is rejected | the advice for handshake timeouts in `errors.rs` | `handle_initial_packet` in `transport/endpoint/mod.rs`; `handle_initial_packet` in `transport/endpoint/initial.rs` |
//! | The number of handshakes is reported only for clients without a token | `Slots` in `handshake_limit.rs` | `retry_token_dcid`, `connection_allowed` in `transport/endpoint/mod.rs` |
//! | A dropped attempt to connect continues | `HandshakeGuard` in `client.rs` | `behaviour::dropped_attempt_to_connect_continues` |
//!
//! # Endpoints
//!
//! | Behaviour of s2n-quic | Workaround | Test or cause |
//! |---|---|---|
//! | The event for a dropped datagram has no address | `LastSource` in `reset.rs` | `receive_datagram` in `transport/endpoint/mod.rs` |
//! | A server cannot stop accepting connections | `on_connection_attempt` in `handshake_limit.rs` | `Server` in `quic/server.rs` |
//! | Neither a sent close frame nor a closed socket is reported | `CLOSE_GRACE` in `carrier/mod.rs` | `close` in `quic/connection/handle.rs`; `Server` in `quic/server.rs`; `Client` in `quic/client.rs` |
//! | A connection closes for three probe timeouts, including their backoff | `SocketCloser` in `client.rs` | `current_pto`, `close` in `transport/connection/connection_impl.rs` |
//! | Only a failed operation reports why a connection has ended | `close_reason` in `carrier/quic/mod.rs` | `keep_alive` in `transport/connection/connection_impl.rs` |
//! | The event loop reads the clock often, and runs until nothing is left to do | `event_loop.rs`, `clock.rs` | `start` in `core/io/event_loop.rs` |
//! | The provider for tokio uses three tasks and two ring buffers | `udp.rs` | `start` in `platform/io/tokio.rs` |
//! | The provider for turmoil spins when its ring buffer is full | `simulated.rs` | `run_io` in `platform/io/turmoil.rs` |

mod close_formatter;
mod first_windows;
mod new_streams;
mod paths;
mod reassembly;
pub(super) mod reserved_addresses;
mod send_buffer;
mod sent_buffers;
mod stream;
pub(super) mod system_ports;
#[cfg(test)]
mod tests;

pub(super) use close_formatter::CertificateAlerts;
pub(super) use first_windows::FirstWindows;
pub(super) use paths::Paths;
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) use reassembly::fuzzing::packets as fuzz_packets;
pub(super) use reassembly::{Received, observe};
pub(super) use send_buffer::SendBuffer;
pub(crate) use sent_buffers::SentBuffers;
pub(crate) use stream::{ReceiveStream, SendStream};
