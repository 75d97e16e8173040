//! The server stops immediately: callers get a connection error, and handlers are dropped.
//!
//! For graceful shutdowns, see the module `shutdown`.

use rpcnet::{Client, ErrorKind, Executed};

use super::table::{Ended, Shape, Table, connected};

for_each_shape! { handler_is_dropped, no_cancel_handler_ends }

async fn stop_under(shape: Shape, no_cancel: bool) -> (Table<Client>, Ended) {
    let mut table = connected().await;
    let caller = table.running(shape, no_cancel).await;
    table.server().shutdown_now().await;
    let ended = caller.await.expect("no panic");
    (table, ended)
}

async fn handler_is_dropped(shape: Shape) {
    let (mut table, ended) = stop_under(shape, false).await;
    let executed = if shape.has_answers() { Executed::Yes } else { Executed::Maybe };
    ended.of(shape, ErrorKind::Connection, executed);
    table.expect_dropped_for(ErrorKind::Connection).await;
}

async fn no_cancel_handler_ends(shape: Shape) {
    let (mut table, _) = stop_under(shape, true).await;
    table.expect_no_cancel_end(shape, ErrorKind::Connection).await;
}
