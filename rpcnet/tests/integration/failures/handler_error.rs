//! The handler returns an error: the caller gets it after all earlier items, and its requests are dropped.

use rpcnet::{CallError, Channel};

use super::{
    service::{Event::*, How, Refusal},
    table::{Ended, Table, endless_requests, first_numbers, read, refusal, requests},
};

everywhere! {
    unary,
    server_streaming,
    client_streaming,
    bidirectional,
    caller_gets_the_error_after_its_last_request,
}

fn told_to() -> Refusal {
    Refusal("told to".into())
}

#[track_caller]
fn assert_told_after_the_items(ended: Ended) {
    assert_eq!(ended.items, first_numbers());
    assert_eq!(ended.error.and_then(CallError::into_application), Some(told_to()));
}

async fn unary<C: Channel>(mut table: Table<C>) {
    assert_eq!(refusal(table.client.unary(How::Error).await), told_to());
    table.expect([Started, Finished]).await;
    table.expect_all_released().await;
}

async fn server_streaming<C: Channel>(mut table: Table<C>) {
    assert_told_after_the_items(read(table.client.server_streaming(How::Error).await).await);
    table.expect([Started, Finished]).await;
    table.expect_all_released().await;
}

async fn client_streaming<C: Channel>(mut table: Table<C>) {
    let (requests, dropped) = endless_requests();
    assert_eq!(refusal(table.client.client_streaming(How::Error, requests).await), told_to());
    dropped.expect().await;
    table.expect_first_requests().await;
    table.expect([Finished]).await;
    table.expect_all_released().await;
}

async fn bidirectional<C: Channel>(mut table: Table<C>) {
    let (requests, dropped) = endless_requests();
    assert_told_after_the_items(read(table.client.bidirectional(How::Error, requests).await).await);
    dropped.expect().await;
    table.expect_first_requests().await;
    table.expect([Finished]).await;
    table.expect_all_released().await;
}

async fn caller_gets_the_error_after_its_last_request<C: Channel>(table: Table<C>) {
    assert_eq!(refusal(table.client.client_streaming(How::Error, requests()).await), told_to());
    assert_told_after_the_items(read(table.client.bidirectional(How::Error, requests()).await).await);
}
