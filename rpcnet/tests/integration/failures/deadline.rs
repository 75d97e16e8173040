//! The deadline passes: the caller gets an error, and the handler is dropped unless it is `no_cancel`.

use std::time::Duration;

use rpcnet::{CallError, Channel, ErrorKind, Executed};

use super::table::{Ended, Shape, Table, call};

everywhere_for_each_shape! { handler_is_dropped, no_cancel_handler_ends }

/// The timeout of the calls. It is long enough for a call to start on a busy machine.
const SOON: Duration = Duration::from_secs(2);

async fn overdue<C: Channel>(table: &Table<C>, shape: Shape, no_cancel: bool) -> Ended {
    call(table.client.with_timeout(SOON), shape, no_cancel).await
}

fn expect_timeout(ended: Ended, shape: Shape) {
    if shape.has_answers() {
        ended.after_the_items(ErrorKind::DeadlineExceeded, Executed::Yes);
        return;
    }
    // The server and the client use their own clocks. The value of `executed` depends on which of them notices the
    // deadline first.
    let error = ended.error.as_ref().and_then(CallError::rpc_error).expect("a failure");
    assert_eq!(error.kind(), ErrorKind::DeadlineExceeded);
    assert_ne!(error.executed(), Executed::No);
}

async fn handler_is_dropped<C: Channel>(mut table: Table<C>, shape: Shape) {
    expect_timeout(overdue(&table, shape, false).await, shape);
    table.expect_running(shape).await;
    table.expect_dropped_for(ErrorKind::Cancelled).await;
}

async fn no_cancel_handler_ends<C: Channel>(mut table: Table<C>, shape: Shape) {
    overdue(&table, shape, true).await;
    table.expect_running(shape).await;
    table.expect_no_cancel_end(shape, ErrorKind::Cancelled).await;
}
