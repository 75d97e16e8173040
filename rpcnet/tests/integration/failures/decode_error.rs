//! A message cannot be decoded: its receiver gets an error and reads nothing after it.

use rpcnet::{Channel, ErrorKind::Serialization, Executed, prelude::*, stream};

use super::{
    service::{Event::*, How, ITEMS, Item, UNDECODABLE, item},
    table::{Ended, Table, endless_requests, failure, read, refusal, requests},
};

everywhere! {
    unary_caller_gets_decode_error_for_the_response,
    server_streaming_caller_gets_decode_error_after_all_other_items,
    client_streaming_caller_gets_decode_error_for_the_response,
    bidirectional_caller_gets_decode_error_after_all_other_items,
    unary_handler_never_runs_for_undecodable_arguments,
    server_streaming_handler_never_runs_for_undecodable_arguments,
    client_streaming_handler_never_runs_for_undecodable_arguments,
    bidirectional_handler_never_runs_for_undecodable_arguments,
    client_streaming_handler_reads_decode_error_and_decides_the_response,
    bidirectional_handler_reads_decode_error_and_decides_the_response,
}

const REFUSED: (rpcnet::ErrorKind, Executed) = (Serialization, Executed::No);

/// Returns a stream of `ITEMS` valid requests, one that cannot be decoded, and another valid one.
fn undecodable_requests() -> impl Stream<Item = Item> + Send + use<> {
    requests().chain(stream::iter([item(UNDECODABLE), item(ITEMS)]))
}

async fn unary_caller_gets_decode_error_for_the_response<C: Channel>(mut table: Table<C>) {
    assert_eq!(failure(table.client.unary(How::Undecodable).await), (Serialization, Executed::Yes));
    table.expect([Started, Finished]).await;
}

async fn server_streaming_caller_gets_decode_error_after_all_other_items<C: Channel>(mut table: Table<C>) {
    let ended = read(table.client.server_streaming(How::Undecodable).await).await;
    ended.after_the_items(Serialization, Executed::Yes);
    // The client cancels the call, because it cannot read the remaining responses.
    table.expect([Started, Dropped]).await;
    table.expect_all_released().await;
}

async fn client_streaming_caller_gets_decode_error_for_the_response<C: Channel>(mut table: Table<C>) {
    let answer = table.client.client_streaming(How::Undecodable, requests()).await;
    assert_eq!(failure(answer), (Serialization, Executed::Yes));
    table.expect_first_requests().await;
    table.expect([Finished]).await;
}

async fn bidirectional_caller_gets_decode_error_after_all_other_items<C: Channel>(mut table: Table<C>) {
    let (requests, dropped) = endless_requests();
    let ended = read(table.client.bidirectional(How::Undecodable, requests).await).await;
    ended.after_the_items(Serialization, Executed::Yes);
    dropped.expect().await;
    table.expect_first_requests().await;
    table.expect([Dropped]).await;
    table.expect_all_released().await;
}

async fn unary_handler_never_runs_for_undecodable_arguments<C: Channel>(mut table: Table<C>) {
    assert_eq!(failure(table.client.unary(How::UndecodableArguments).await), REFUSED);
    table.expect_nothing_ran().await;
}

async fn server_streaming_handler_never_runs_for_undecodable_arguments<C: Channel>(mut table: Table<C>) {
    assert_eq!(failure(table.client.server_streaming(How::UndecodableArguments).await), REFUSED);
    table.expect_nothing_ran().await;
}

async fn client_streaming_handler_never_runs_for_undecodable_arguments<C: Channel>(mut table: Table<C>) {
    let (requests, dropped) = endless_requests();
    assert_eq!(failure(table.client.client_streaming(How::UndecodableArguments, requests).await), REFUSED);
    dropped.expect().await;
    table.expect_nothing_ran().await;
}

async fn bidirectional_handler_never_runs_for_undecodable_arguments<C: Channel>(mut table: Table<C>) {
    let (requests, dropped) = endless_requests();
    assert_eq!(failure(table.client.bidirectional(How::UndecodableArguments, requests).await), REFUSED);
    dropped.expect().await;
    table.expect_nothing_ran().await;
}

async fn client_streaming_handler_reads_decode_error_and_decides_the_response<C: Channel>(mut table: Table<C>) {
    let said = refusal(table.client.client_streaming(How::Succeed, undecodable_requests()).await);
    assert!(said.0.contains("an undecodable number"), "{said:?}");
    table.expect_first_requests().await;
    table.expect([RequestsFailed(Serialization), Finished]).await;
}

async fn bidirectional_handler_reads_decode_error_and_decides_the_response<C: Channel>(mut table: Table<C>) {
    let Ended { items, error, .. } = read(table.client.bidirectional(How::Succeed, undecodable_requests()).await).await;
    assert_eq!(items, super::table::first_numbers());
    let said = error.expect("a failure").into_application().expect("the handler's own error");
    assert!(said.0.contains("an undecodable number"), "{said:?}");
    table.expect_first_requests().await;
    table.expect([RequestsFailed(Serialization), Finished]).await;
}
