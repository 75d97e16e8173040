//! The client resets its stream or ends it too early: neither side sees a normal end.
//!
//! These tests do not apply to in-process calls, which have no streams to reset.

use rpcnet::ErrorKind;

use super::raw::{RawClient, RawStream};
use super::{
    service::Event::*,
    table::{Shape, Table, connected},
};
use crate::common::{
    carriers::in_both_directions,
    wire::{self, CALL_STREAM, End, LANE, frame, message},
};

for_each_shape! { caller_gets_a_reset, handler_is_dropped, no_cancel_handler_ends }

/// A call that was made by the raw client, and whose handler is running.
struct RawCall {
    table: Table<rpcnet::Client>,
    stream: RawStream,
    _client: RawClient,
}

const END: u8 = 0xa2;

/// The arguments `{"how": "Wait"}`, encoded as MessagePack.
const HOW_WAIT: &[u8] = b"\x81\xa3how\xa4Wait";
const NO_ARGUMENTS: &[u8] = b"\x80";

/// Encodes an `Item` as a map, with its number and no payload.
fn request(number: u8) -> Vec<u8> {
    [&b"\x82\xa6number"[..], &[number], b"\xa7payload\xc4\x00"].concat()
}

async fn begin(shape: Shape, no_cancel: bool) -> RawCall {
    let mut table = connected().await;
    let mut client = RawClient::connect(&table).await;
    let (method, arguments) = match (shape, no_cancel) {
        (Shape::Unary, false) => ("Ends.unary", HOW_WAIT),
        (Shape::Unary, true) => ("Ends.no_cancel_unary", NO_ARGUMENTS),
        (Shape::ServerStreaming, false) => ("Ends.server_streaming", HOW_WAIT),
        (Shape::ServerStreaming, true) => ("Ends.no_cancel_server_streaming", NO_ARGUMENTS),
        (Shape::ClientStreaming, false) => ("Ends.client_streaming", HOW_WAIT),
        (Shape::ClientStreaming, true) => ("Ends.no_cancel_client_streaming", NO_ARGUMENTS),
        (Shape::Bidirectional, false) => ("Ends.bidirectional", HOW_WAIT),
        (Shape::Bidirectional, true) => ("Ends.no_cancel_bidirectional", NO_ARGUMENTS),
    };
    let stream = if shape == Shape::Unary {
        client.open(LANE, &wire::request(method, 0, arguments)).await
    } else {
        let mut bytes = [wire::request(method, 0, &[]), message(arguments)].concat();
        for number in 0..3 {
            bytes.extend(if shape.has_requests() { message(&request(number)) } else { Vec::new() });
        }
        client.open(CALL_STREAM, &bytes).await
    };
    table.expect_running(shape).await;
    RawCall { table, stream, _client: client }
}

async fn caller_gets_a_reset(shape: Shape) {
    let mut call = begin(shape, false).await;
    call.stream.reset();
    let (_, end) = call.stream.read_to_end().await;
    assert_eq!(end, End::Reset, "a cancelled call must not end normally");
}

async fn handler_is_dropped(shape: Shape) {
    let mut call = begin(shape, false).await;
    call.stream.reset();
    call.table.expect_dropped_for(ErrorKind::Cancelled).await;
}

async fn no_cancel_handler_ends(shape: Shape) {
    let mut call = begin(shape, true).await;
    call.stream.reset();
    call.table.expect_no_cancel_end(shape, ErrorKind::Cancelled).await;
}

/// Finishes the stream without an end frame.
async fn check_truncated(shape: Shape) {
    let mut call = begin(shape, true).await;
    call.stream.finish();
    call.table.expect_no_cancel_end(shape, ErrorKind::Truncated).await;
    let (_, end) = call.stream.read_to_end().await;
    assert_eq!(end, End::Reset);
}

/// Stops reading responses, but continues to send.
async fn check_deaf(shape: Shape) {
    let mut call = begin(shape, true).await;
    call.stream.stop_reading();
    call.stream.send(&message(&request(3))).await;
    let mut event = call.table.next().await;
    if event == Request(3) {
        // The server may only notice that the client has stopped reading when it sends the response to this request.
        event = call.table.next().await;
    }
    assert_eq!(event, RequestsFailed(ErrorKind::Cancelled));
    call.table.expect([Finished]).await;
    call.table.expect_all_released().await;
}

#[test]
fn client_streaming_handler_marked_no_cancel_reads_a_truncation_error() {
    in_both_directions(async || {
        check_truncated(Shape::ClientStreaming).await;
    });
}

#[test]
fn bidirectional_handler_marked_no_cancel_reads_a_truncation_error() {
    in_both_directions(async || {
        check_truncated(Shape::Bidirectional).await;
    });
}

#[test]
fn bidirectional_handler_marked_no_cancel_reads_a_cancellation_error_if_the_client_stops_reading() {
    in_both_directions(async || {
        check_deaf(Shape::Bidirectional).await;
    });
}

#[test]
fn cancel_frame_gets_a_response_and_drops_the_handler() {
    in_both_directions(async || {
        let mut call = begin(Shape::Unary, false).await;
        call.stream.send(&frame(0x12, &[0; 4])).await;
        assert_eq!(call.stream.read().await[..], [0x91, 6, 0, 0, 0, 0, 0, 0, 0x21, 0], "cancelled, and it ran");
        call.table.expect_dropped_for(ErrorKind::Cancelled).await;
    });
}

/// Returns a request that exceeds the server's limit, split into fragments that do not exceed it.
fn too_large() -> Vec<u8> {
    let part = [0; 60_000];
    [frame(0xa0, &part), frame(0xa1, &part)].concat()
}

async fn check_oversize(shape: Shape) {
    let mut call = begin(shape, true).await;
    call.stream.send(&too_large()).await;
    call.table.expect([RequestsFailed(ErrorKind::MessageTooLarge), Finished]).await;
    // The call ends with the response that the handler returns.
    let (bytes, end) = call.stream.read_to_end().await;
    assert_eq!(end, End::Finished);
    assert!(bytes.windows(16).any(|text| text == b"with_max_message"), "{bytes:02x?}");
}

#[test]
fn client_streaming_handler_reads_an_error_for_a_too_large_request_and_decides_the_response() {
    in_both_directions(async || {
        check_oversize(Shape::ClientStreaming).await;
    });
}

#[test]
fn bidirectional_handler_reads_an_error_for_a_too_large_request_and_decides_the_response() {
    in_both_directions(async || {
        check_oversize(Shape::Bidirectional).await;
    });
}

#[test]
fn reset_after_a_too_large_request_drops_the_handler() {
    in_both_directions(async || {
        let mut call = begin(Shape::Bidirectional, false).await;
        call.stream.send(&too_large()).await;
        call.table.expect([RequestsFailed(ErrorKind::MessageTooLarge)]).await;
        // With `Wait`, the handler continues after the error, so only the reset can end it.
        call.stream.reset();
        call.table.expect_dropped_for(ErrorKind::Cancelled).await;
    });
}

#[test]
fn reset_after_the_last_request_drops_the_handler() {
    in_both_directions(async || {
        let mut call = begin(Shape::Bidirectional, false).await;
        call.stream.send(&frame(END, &[])).await;
        call.table.expect([RequestsEnded]).await;
        call.stream.reset();
        call.table.expect_dropped_for(ErrorKind::Cancelled).await;
    });
}

#[test]
fn client_gets_the_response_after_finishing_its_stream() {
    in_both_directions(async || {
        let mut call = begin(Shape::Bidirectional, true).await;
        call.stream.send(&frame(END, &[])).await;
        call.stream.finish();
        call.table.expect([RequestsEnded, Finished]).await;
        let (bytes, end) = call.stream.read_to_end().await;
        assert_eq!(end, End::Finished);
        assert!(bytes.ends_with(&[0x91, 6, 0, 0, 0, 0, 0, 0, 0, 0, 0xa1, 0, 0, 0]), "status ok: {bytes:02x?}");
    });
}
