//! The call succeeds: the caller gets the value or all items, and the handler runs to completion.

use rpcnet::Channel;

use super::{
    service::{Event::*, How, ITEMS, item},
    table::{Table, first_numbers, read, requests},
};

everywhere! { unary, server_streaming, client_streaming, bidirectional }

async fn unary<C: Channel>(mut table: Table<C>) {
    assert_eq!(table.client.unary(How::Succeed).await.expect("a value"), item(ITEMS));
    table.expect([Started, Finished]).await;
    table.expect_all_released().await;
}

async fn server_streaming<C: Channel>(mut table: Table<C>) {
    let ended = read(table.client.server_streaming(How::Succeed).await).await;
    assert_eq!(ended.items, first_numbers());
    assert!(ended.error.is_none());
    table.expect([Started, Finished]).await;
    table.expect_all_released().await;
}

async fn client_streaming<C: Channel>(mut table: Table<C>) {
    let value = table.client.client_streaming(How::Succeed, requests()).await;
    assert_eq!(value.expect("a value"), item(ITEMS));
    table.expect_first_requests().await;
    table.expect([RequestsEnded, Finished]).await;
    table.expect_all_released().await;
}

async fn bidirectional<C: Channel>(mut table: Table<C>) {
    let ended = read(table.client.bidirectional(How::Succeed, requests()).await).await;
    assert_eq!(ended.items, first_numbers());
    assert!(ended.error.is_none());
    table.expect_first_requests().await;
    table.expect([RequestsEnded, Finished]).await;
    table.expect_all_released().await;
}
