//! The caller drops its call: the handler is dropped as well, or gets an error because the call was cancelled. It never
//! sees a normal end of the requests.
//!
//! For the caller, the tests check that its stream of requests is dropped, and that another call succeeds.

use rpcnet::{Channel, ErrorKind};

use super::{
    service::{How, ITEMS, item},
    table::{Shape, Table, call, drop_when, endless_requests},
};

everywhere! {
    next_call_after_a_unary_call_succeeds,
    next_call_after_a_server_streaming_call_succeeds,
    client_streaming_requests_are_dropped_and_the_next_call_succeeds,
    bidirectional_requests_are_dropped_and_the_next_call_succeeds,
}

everywhere_for_each_shape! { handler_is_dropped, no_cancel_handler_ends }

async fn drop_a_call<C: Channel>(table: &mut Table<C>, shape: Shape, no_cancel: bool) {
    let call = call(table.client.clone(), shape, no_cancel);
    drop_when(call, table.expect_running(shape)).await;
}

async fn check_next_call<C: Channel>(mut table: Table<C>, shape: Shape) {
    drop_a_call(&mut table, shape, false).await;
    assert_eq!(table.client.unary(How::Succeed).await.expect("a response"), item(ITEMS));
}

async fn handler_is_dropped<C: Channel>(mut table: Table<C>, shape: Shape) {
    drop_a_call(&mut table, shape, false).await;
    table.expect_dropped_for(ErrorKind::Cancelled).await;
}

async fn no_cancel_handler_ends<C: Channel>(mut table: Table<C>, shape: Shape) {
    drop_a_call(&mut table, shape, true).await;
    table.expect_no_cancel_end(shape, ErrorKind::Cancelled).await;
}

async fn next_call_after_a_unary_call_succeeds<C: Channel>(table: Table<C>) {
    check_next_call(table, Shape::Unary).await;
}

async fn next_call_after_a_server_streaming_call_succeeds<C: Channel>(table: Table<C>) {
    check_next_call(table, Shape::ServerStreaming).await;
}

async fn client_streaming_requests_are_dropped_and_the_next_call_succeeds<C: Channel>(mut table: Table<C>) {
    let (requests, dropped) = endless_requests();
    let call = table.client.client_streaming(How::Wait, requests);
    drop_when(call, table.expect_first_requests()).await;
    dropped.expect().await;
    table.expect_dropped_for(ErrorKind::Cancelled).await;
    check_next_call(table, Shape::ClientStreaming).await;
}

async fn bidirectional_requests_are_dropped_and_the_next_call_succeeds<C: Channel>(mut table: Table<C>) {
    let (requests, dropped) = endless_requests();
    let answer = table.client.bidirectional(How::Wait, requests).await.expect("a stream");
    table.expect_first_requests().await;
    drop(answer);
    dropped.expect().await;
    table.expect_dropped_for(ErrorKind::Cancelled).await;
    check_next_call(table, Shape::Bidirectional).await;
}
