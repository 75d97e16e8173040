//! A client that reads slowly from an endless stream. `benches/attacks` measures the resident memory of its server.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use rpcnet::{prelude::*, stream};

use crate::common::{development, network, raw_client};

const ITEM_BYTES: usize = 1000;
const ITEMS_PER_READ: usize = 100;
const PAUSE: Duration = Duration::from_millis(20);

/// The size of the buffers of client and server together.
const BUFFERED_MAX: usize = 6 << 20;

#[test]
fn slow_consumer_does_not_increase_server_memory() {
    network::run(async {
        let produced = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&produced);
        let endless = stream::repeat_with(move || {
            counter.fetch_add(ITEM_BYTES, Ordering::Relaxed);
            Ok(vec![7; ITEM_BYTES].into())
        });
        let server = Server::builder(development().build().expect("valid"));
        let server = server.register_streaming("endless", move |_| std::future::ready(Ok(endless.clone())));
        let server = server.start().await.expect("a free port");
        let client = raw_client(&server).await;
        let mut items = client.call_server_streaming("endless", "").await.expect("a stream");
        let mut read = 0;
        while read < 3 * BUFFERED_MAX {
            for _ in 0..ITEMS_PER_READ {
                read += items.next().await.expect("endless").expect("an item").len();
            }
            tokio::time::sleep(PAUSE).await;
            let unread = produced.load(Ordering::Relaxed) - read;
            let counted = server.monitor().load().memory_for_messages;
            assert!(unread.max(counted) <= BUFFERED_MAX, "after {read} bytes: {unread} unread, {counted} counted");
        }
    });
}
