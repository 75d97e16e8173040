//! The handler panics: only its own call fails. The caller gets the error after all earlier items, and the handler and
//! its requests are dropped.

use rpcnet::{Channel, ErrorKind::Internal, Executed};

use super::{
    service::{Event::*, How},
    table::{Table, endless_requests, failure, read, requests},
};
use crate::common::silence_panics;

everywhere! {
    unary,
    server_streaming,
    client_streaming,
    bidirectional,
    caller_gets_the_error_after_its_last_request,
}

async fn unary<C: Channel>(mut table: Table<C>) {
    silence_panics();
    assert_eq!(failure(table.client.unary(How::Panic).await), (Internal, Executed::Yes));
    table.expect([Started, Dropped]).await;
    table.expect_all_released().await;
}

async fn server_streaming<C: Channel>(mut table: Table<C>) {
    silence_panics();
    read(table.client.server_streaming(How::Panic).await).await.after_the_items(Internal, Executed::Yes);
    table.expect([Started, Dropped]).await;
    table.expect_all_released().await;
}

async fn client_streaming<C: Channel>(mut table: Table<C>) {
    silence_panics();
    let (requests, dropped) = endless_requests();
    let answer = table.client.client_streaming(How::Panic, requests).await;
    assert_eq!(failure(answer), (Internal, Executed::Yes));
    dropped.expect().await;
    table.expect_first_requests().await;
    table.expect([Dropped]).await;
    table.expect_all_released().await;
}

async fn bidirectional<C: Channel>(mut table: Table<C>) {
    silence_panics();
    let (requests, dropped) = endless_requests();
    read(table.client.bidirectional(How::Panic, requests).await).await.after_the_items(Internal, Executed::Yes);
    dropped.expect().await;
    table.expect_first_requests().await;
    table.expect([Dropped]).await;
    table.expect_all_released().await;
}

async fn caller_gets_the_error_after_its_last_request<C: Channel>(table: Table<C>) {
    silence_panics();
    assert_eq!(failure(table.client.client_streaming(How::Panic, requests()).await), (Internal, Executed::Yes));
    let answer = table.client.bidirectional(How::Panic, requests()).await;
    read(answer).await.after_the_items(Internal, Executed::Yes);
}
