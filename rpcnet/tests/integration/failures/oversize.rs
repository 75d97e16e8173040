//! A message exceeds the limit of one side: the caller gets an error, which tells whether the handler ran.
//!
//! These tests do not apply to in-process calls, which have no limits. This crate's client never sends requests that
//! are too large. See `client_reset` for clients that do.

use bytes::Bytes;
use rpcnet::{Client, ErrorKind::MessageTooLarge, Executed, prelude::*, stream};
use tokio::sync::oneshot;

use super::{
    service::{Event::*, How, ITEMS, Item, TOO_LARGE, item},
    table::{Table, connected, endless_requests, failure, read, requests},
};
use crate::common::carriers::in_both_directions;

fn large() -> Bytes {
    vec![0; TOO_LARGE].into()
}

fn large_arguments() -> How {
    How::SucceedWith(large())
}

/// Returns a stream of `ITEMS` small requests, and a sender. When the test uses the sender, the stream continues with a
/// request that is too large.
fn requests_and_a_large_one() -> (impl Stream<Item = Item> + Send + use<>, oneshot::Sender<()>) {
    let (go_on, told) = oneshot::channel();
    let last = stream::once(async move {
        told.await.expect("the test goes on");
        Item { payload: large(), ..item(ITEMS) }
    });
    (requests().chain(last).chain(stream::pending()), go_on)
}

#[test]
fn unary_handler_never_runs_for_too_large_arguments() {
    in_both_directions(async || {
        let mut table = connected().await;
        assert_eq!(failure(table.client.unary(large_arguments()).await), (MessageTooLarge, Executed::No));
        table.expect_nothing_ran().await;
    });
}

#[test]
fn server_streaming_handler_never_runs_for_too_large_arguments() {
    in_both_directions(async || {
        let mut table = connected().await;
        let answer = table.client.server_streaming(large_arguments()).await;
        assert_eq!(failure(answer), (MessageTooLarge, Executed::No));
        table.expect_nothing_ran().await;
    });
}

#[test]
fn client_streaming_handler_never_runs_for_too_large_arguments() {
    in_both_directions(async || {
        let mut table = connected().await;
        let answer = table.client.client_streaming(large_arguments(), requests()).await;
        assert_eq!(failure(answer), (MessageTooLarge, Executed::No));
        table.expect_nothing_ran().await;
    });
}

#[test]
fn bidirectional_handler_never_runs_for_too_large_arguments() {
    in_both_directions(async || {
        let mut table = connected().await;
        let answer = table.client.bidirectional(large_arguments(), requests()).await;
        assert_eq!(failure(answer), (MessageTooLarge, Executed::No));
        table.expect_nothing_ran().await;
    });
}

#[test]
fn client_streaming_handler_is_dropped_after_a_too_large_request() {
    in_both_directions(async || {
        let mut table = connected().await;
        let (requests, go_on) = requests_and_a_large_one();
        let caller = tokio::spawn(table.client.client_streaming(How::Wait, requests));
        table.expect_first_requests().await;
        go_on.send(()).expect("the caller waits");
        let error = failure(caller.await.expect("no panic"));
        assert_eq!(
            error,
            (MessageTooLarge, Executed::Maybe),
            "a handler that has read requests may have acted on them"
        );
        table.expect_dropped_for(ErrorKind::Cancelled).await;
    });
}

#[test]
fn bidirectional_handler_is_dropped_after_a_too_large_request() {
    in_both_directions(async || {
        let mut table = connected().await;
        let (requests, go_on) = requests_and_a_large_one();
        let mut answer = table.client.bidirectional(How::Wait, requests).await.expect("a stream");
        for number in 0..ITEMS {
            assert_eq!(answer.next().await.expect("an item").expect("a valid item"), item(number));
        }
        go_on.send(()).expect("the caller waits");
        read(Ok(answer)).await.with(MessageTooLarge, Executed::Yes);
        table.expect_first_requests().await;
        table.expect_dropped_for(ErrorKind::Cancelled).await;
    });
}

#[test]
fn client_streaming_handler_marked_no_cancel_reads_a_cancellation_error_after_a_too_large_request() {
    in_both_directions(async || {
        let mut table = connected().await;
        let (requests, go_on) = requests_and_a_large_one();
        let caller = tokio::spawn(table.client.no_cancel_client_streaming(requests));
        table.expect_first_requests().await;
        go_on.send(()).expect("the caller waits");
        failure(caller.await.expect("no panic"));
        table.expect([RequestsFailed(ErrorKind::Cancelled), Finished]).await;
    });
}

#[test]
fn bidirectional_handler_marked_no_cancel_reads_a_cancellation_error_after_a_too_large_request() {
    in_both_directions(async || {
        let mut table = connected().await;
        let (requests, go_on) = requests_and_a_large_one();
        let answer = table.client.no_cancel_bidirectional(requests).await.expect("a stream");
        table.expect_first_requests().await;
        go_on.send(()).expect("the caller waits");
        read(Ok(answer)).await.with(MessageTooLarge, Executed::Yes);
        table.expect([RequestsFailed(ErrorKind::Cancelled), Finished]).await;
    });
}

#[test]
fn unary_caller_gets_an_error_for_a_too_large_response() {
    in_both_directions(async || {
        let mut table = connected().await;
        assert_eq!(failure(table.client.unary(How::TooLarge).await), (MessageTooLarge, Executed::Yes));
        table.expect([Started, Finished]).await;
    });
}

#[test]
fn server_streaming_handler_is_dropped_after_a_too_large_item() {
    in_both_directions(async || {
        let mut table = connected().await;
        let ended = read(table.client.server_streaming(How::TooLarge).await).await;
        ended.after_the_items(MessageTooLarge, Executed::Yes);
        expect_dropped(&mut table, false).await;
    });
}

#[test]
fn client_streaming_caller_gets_an_error_for_a_too_large_response() {
    in_both_directions(async || {
        let mut table = connected().await;
        let (requests, dropped) = endless_requests();
        let answer = table.client.client_streaming(How::TooLarge, requests).await;
        assert_eq!(failure(answer), (MessageTooLarge, Executed::Yes));
        dropped.expect().await;
        table.expect_first_requests().await;
        table.expect([Finished]).await;
    });
}

#[test]
fn bidirectional_handler_is_dropped_after_a_too_large_item() {
    in_both_directions(async || {
        let mut table = connected().await;
        let (requests, dropped) = endless_requests();
        let ended = read(table.client.bidirectional(How::TooLarge, requests).await).await;
        ended.after_the_items(MessageTooLarge, Executed::Yes);
        dropped.expect().await;
        expect_dropped(&mut table, true).await;
    });
}

async fn expect_dropped(table: &mut Table<Client>, after_requests: bool) {
    match after_requests {
        true => table.expect_first_requests().await,
        false => table.expect([Started]).await,
    }
    table.expect_dropped_for(ErrorKind::Cancelled).await;
}
