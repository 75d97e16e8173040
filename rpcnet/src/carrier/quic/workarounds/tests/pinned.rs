//! Pins the code of s2n-quic that causes the quirks which no quick, deterministic test can show.
//!
//! A failure only shows that the code has changed. The quirk may still exist.

use super::source::assert_unchanged;

const QUIC: &str = "s2n-quic";
const CORE: &str = "s2n-quic-core";
const PLATFORM: &str = "s2n-quic-platform";
const RUSTLS: &str = "s2n-quic-rustls";
const TRANSPORT: &str = "s2n-quic-transport";

#[test]
fn stream_halves_leak_until_their_end_is_reported() {
    assert_unchanged(
        "`workarounds/stream.rs`",
        &[
            (TRANSPORT, "stream/send_stream.rs", "fn poll_request", 0x630976a2),
            (TRANSPORT, "stream/send_stream.rs", "fn detach", 0x76e21471),
            (TRANSPORT, "stream/receive_stream.rs", "fn poll_request", 0xf2d68739),
            (TRANSPORT, "stream/receive_stream.rs", "fn detach", 0x5776dc6b),
            (TRANSPORT, "stream/api.rs", "impl Drop for State", 0xed92e77a),
        ],
    );
}

#[test]
fn new_streams_are_permitted_in_batches() {
    assert_unchanged(
        "`streams_withheld` in `workarounds/mod.rs`, `RESPONSE_STREAMS_MAX` in `../windows.rs`",
        &[
            (TRANSPORT, "stream/controller/remote_initiated.rs", "const MAX_STREAMS_SYNC_FRACTION", 0x7397076d),
            (TRANSPORT, "stream/controller/remote_initiated.rs", "fn new", 0x78b0617a),
            (TRANSPORT, "stream/controller/remote_initiated.rs", "fn on_timeout", 0x3ad6e3ed),
        ],
    );
}

#[test]
fn a_tenth_of_the_window_is_withheld() {
    assert_unchanged(
        "`CONNECTION_WINDOW_BYTES` in `../windows.rs`",
        &[(
            TRANSPORT,
            "stream/incoming_connection_flow_controller.rs",
            "impl IncomingConnectionFlowControllerImpl / fn new",
            0x9e0b6ec9,
        )],
    );
}

#[test]
fn data_behind_a_gap_allocates_whole_blocks() {
    assert_unchanged(
        "`Received::unread` in `workarounds/reassembly.rs`",
        &[
            (CORE, "buffer/reassembler.rs", "fn allocate_slot", 0x03dfead6),
            (CORE, "buffer/reassembler.rs", "fn allocation_size", 0x7016abe0),
        ],
    );
}

#[test]
fn fragments_are_searched_linearly() {
    assert_unchanged(
        "`add_stream_frame` and `add_rare_frame` in `workarounds/reassembly.rs`",
        &[
            (CORE, "buffer/reassembler.rs", "struct Reassembler", 0x9cf57201),
            (CORE, "buffer/reassembler.rs", "fn write_reader_impl", 0xd7bf3ef7),
        ],
    );
}

#[test]
fn retired_connection_ids_are_kept() {
    assert_unchanged(
        "`add_rare_frame` in `workarounds/reassembly.rs`",
        &[
            (TRANSPORT, "connection/local_id_registry.rs", "const RTT_MULTIPLIER", 0xa9ed9254),
            (TRANSPORT, "connection/local_id_registry.rs", "fn on_retire_connection_id", 0xac765e5b),
            (TRANSPORT, "connection/local_id_registry.rs", "fn connection_id_interest", 0x32bcfbf7),
        ],
    );
}

#[test]
fn table_of_unacknowledged_packets_grows() {
    assert_unchanged(
        "`on_sent` in `workarounds/reassembly.rs`",
        &[
            (TRANSPORT, "sync/data_sender/transmissions.rs", "struct Set", 0x1ddf6050),
            (CORE, "packet/number/map.rs", "fn insert_or_update", 0xc989aacc),
            (CORE, "packet/number/map.rs", "fn resize", 0xc9f00a25),
        ],
    );
}

#[test]
fn skipped_packet_numbers_may_be_acknowledged() {
    assert_unchanged(
        "`on_acknowledged` in `workarounds/reassembly.rs`",
        &[
            (TRANSPORT, "space/tx_packet_numbers.rs", "fn on_packet_ack", 0x7bd83085),
            (
                TRANSPORT,
                "space/application.rs",
                "if let Some(skip_packet_number) = skipped_packet_number.opt_ack",
                0x626f47e5,
            ),
        ],
    );
}

#[test]
fn packets_without_a_connection_are_queued_without_limit() {
    assert_unchanged(
        "`udp/sender.rs`",
        &[
            (TRANSPORT, "endpoint/stateless_reset.rs", "fn queue", 0x43a19d22),
            (TRANSPORT, "endpoint/retry.rs", "fn queue", 0x49f8136c),
            (TRANSPORT, "endpoint/connection_close.rs", "fn queue", 0xd172f577),
        ],
    );
}

#[test]
fn client_may_use_five_addresses() {
    assert_unchanged(
        "`on_address_change` in `workarounds/paths.rs`",
        &[
            (TRANSPORT, "path/manager.rs", "const MAX_ALLOWED_PATHS", 0xd30c2e36),
            (TRANSPORT, "path/manager.rs", "fn handle_connection_migration", 0x78271dbf),
        ],
    );
}

#[test]
fn endpoint_spins_on_a_blocked_path() {
    assert_unchanged(
        "`on_attempt` in `workarounds/paths.rs`, `session/serving/watch.rs`",
        &[
            (TRANSPORT, "path/manager.rs", "fn transmission_constraint", 0x562f70e7),
            (TRANSPORT, "connection/connection_impl.rs", "fn interests", 0x54f9e3db),
            (TRANSPORT, "connection/connection_impl.rs", "fn on_transmit", 0x17d94358),
        ],
    );
}

#[test]
fn remote_address_changes_before_validation() {
    assert_unchanged(
        "`Record::addr` in `events.rs`",
        &[
            (TRANSPORT, "path/manager.rs", "fn on_processed_packet", 0xb7281769),
            (TRANSPORT, "connection/connection_impl.rs", "fn remote_address", 0x5cf5739f),
        ],
    );
}

#[test]
fn rule_for_address_changes_is_private() {
    assert_unchanged(
        "`workarounds/system_ports.rs`",
        &[(QUIC, "provider.rs", "pub(crate) mod path_migration", 0xd00d2b5c)],
    );
}

#[test]
fn failed_handshake_is_reported_in_the_same_poll() {
    assert_unchanged(
        "`Rejection` in `carrier/tls/client_auth.rs`",
        &[
            (RUSTLS, "session.rs", "fn receive", 0x3155d9d2),
            (RUSTLS, "session.rs", "impl tls::Session for Session / fn poll", 0x1cb004dd),
            (TRANSPORT, "space/session_context.rs", "fn on_tls_handshake_failed", 0x5bf0d1a1),
        ],
    );
}

#[test]
fn sessions_are_not_resumed() {
    assert_unchanged(
        "the disabled tickets in `carrier/tls.rs`",
        &[
            (RUSTLS, "session.rs", "impl tls::Session for Session", 0x6115838f),
            (RUSTLS, "session.rs", "fn poll_impl", 0x9c8bc566),
        ],
    );
}

#[test]
fn rejected_first_packet_gets_no_response() {
    assert_unchanged(
        "the advice for handshake timeouts in `errors.rs`",
        &[
            (TRANSPORT, "endpoint/mod.rs", "if let Err(err) = self.handle_initial_packet", 0x8b63c941),
            (TRANSPORT, "endpoint/initial.rs", "fn handle_initial_packet", 0xd55a7006),
        ],
    );
}

#[test]
fn handshakes_are_counted_only_without_a_token() {
    assert_unchanged(
        "`Slots` in `admission.rs`",
        &[
            (TRANSPORT, "endpoint/mod.rs", "let retry_token_dcid", 0x3f61535d),
            (TRANSPORT, "endpoint/mod.rs", "fn connection_allowed", 0x9c9808cf),
        ],
    );
}

#[test]
fn server_cannot_stop_accepting() {
    assert_unchanged("`on_connection_attempt` in `admission.rs`", &[(QUIC, "server.rs", "impl Server", 0xeb5ae740)]);
}

#[test]
fn end_of_closing_is_not_reported() {
    assert_unchanged(
        "`CLOSE_GRACE` in `carrier/quic/mod.rs`",
        &[
            (QUIC, "connection/handle.rs", "fn close", 0x52edb05f),
            (QUIC, "server.rs", "impl Server", 0xeb5ae740),
            (QUIC, "client.rs", "impl Client", 0x12fc6e8c),
        ],
    );
}

#[test]
fn event_loop_reads_the_clock_often() {
    assert_unchanged("`event_loop.rs`, `clock.rs`", &[(CORE, "io/event_loop.rs", "fn start", 0x878422a2)]);
}

#[test]
fn tokio_provider_uses_three_tasks() {
    assert_unchanged("`udp.rs`", &[(PLATFORM, "io/tokio.rs", "fn start", 0xd78bbfc9)]);
}

#[test]
fn turmoil_provider_spins() {
    assert_unchanged("`simulated.rs`", &[(PLATFORM, "io/turmoil.rs", "fn run_io", 0x41fb41a5)]);
}
