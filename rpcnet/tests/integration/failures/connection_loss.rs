//! The connection is lost without a close frame, and both sides have to detect it.

use std::time::Duration;

use rpcnet::{Client, ErrorKind, Executed};

use super::table::{Ended, Shape, Table, over_proxy};
use crate::common::carriers::BlackHole;

for_each_shape! { handler_is_dropped, no_cancel_handler_ends }

/// The idle timeout of both sides.
const IDLE: Duration = Duration::from_secs(2);

/// Starts a call and then drops all packets.
async fn cut(shape: Shape, no_cancel: bool) -> (Table<Client>, BlackHole, Ended) {
    let (mut table, proxy) = over_proxy(IDLE).await;
    let caller = table.running(shape, no_cancel).await;
    proxy.swallow();
    let ended = caller.await.expect("no panic");
    (table, proxy, ended)
}

async fn handler_is_dropped(shape: Shape) {
    let (mut table, _proxy, ended) = cut(shape, false).await;
    let executed = if shape.has_answers() { Executed::Yes } else { Executed::Maybe };
    ended.of(shape, ErrorKind::Connection, executed);
    table.expect_dropped_for(ErrorKind::Connection).await;
}

async fn no_cancel_handler_ends(shape: Shape) {
    let (mut table, _proxy, _) = cut(shape, true).await;
    table.expect_no_cancel_end(shape, ErrorKind::Connection).await;
}
