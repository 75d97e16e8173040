//! Servers of 0.2.2 and earlier see the progress of a reader only in QUIC's flow control.

use rpcnet::{Client, ClientConfig, prelude::*};
use tokio::{sync::watch, time::timeout};

use crate::common::{TEST_TIMEOUT, wire};

const ITEM_BYTES: usize = 16 << 10;
const ITEMS_PER_WINDOW: usize = (1 << 20) / ITEM_BYTES;
const ITEMS_READ: usize = 8;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_without_credit_learns_that_an_eighth_of_a_window_was_read() {
    let mut server = wire::quic_server();
    let addr = server.local_addr().expect("bound");
    let (acknowledged, mut items_delivered) = watch::channel(0);
    tokio::spawn(async move {
        let mut connection = server.accept().await.expect("a client");
        let mut control = connection.accept_bidirectional_stream().await.expect("open").expect("a stream");
        control.send(wire::frame(0x81, &wire::hello(1, 1)).into()).await.expect("sent");
        let _lane = connection.accept_bidirectional_stream().await.expect("open");
        let mut call = connection.accept_bidirectional_stream().await.expect("open").expect("a stream");
        call.send(wire::frame(0x93, &[0]).into()).await.expect("sent");
        while call.send(wire::message(&[0; ITEM_BYTES]).into()).await.is_ok() && call.flush().await.is_ok() {
            acknowledged.send_modify(|items| *items += 1);
        }
    });
    let config = ClientConfig::development().build().expect("valid");
    let client = Client::connect(addr, config).await.expect("a connection");
    let mut items = client.call_server_streaming("download", "").await.expect("a stream");
    for _ in 0..ITEMS_READ {
        items.next().await.expect("an item").expect("no error");
    }
    let moved = items_delivered.wait_for(|items| *items >= ITEMS_PER_WINDOW + ITEMS_READ / 2);
    timeout(TEST_TIMEOUT, moved).await.expect("the window moves").expect("it runs");
}
