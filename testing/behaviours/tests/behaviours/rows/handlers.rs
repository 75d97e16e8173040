//! The task in which a handler runs.

use std::{
    sync::{Arc, Barrier},
    thread,
    time::Duration,
};

use futures::future::join_all;
use tokio::task::{self, block_in_place, yield_now};

use crate::{
    columns::{Column, Director, Entrance, Start},
    rig::Rig,
    service::Method,
    settings::SLOTS,
};

/// A server that measures its handlers moves a method to tasks after a few polls of this length.
const SLOW_POLL: Duration = Duration::from_millis(2);
const CALLS_OF_EACH_SPEED: usize = 4;

/// Methods with slots always start as tasks. So do typed calls on `server.channel()`, whose task is the application's.
fn starts_inline(column: Column) -> bool {
    let is_called_locally = match column.directors.last() {
        Some(director) => *director == Director::ServerChannel,
        None => column.entrance == Entrance::ServerChannel,
    };
    column.start == Start::Inline && !column.has_slots && !is_called_locally
}

/// A handler that starts inline changes its task when it waits.
pub(super) async fn first_poll_runs_where_it_is_forced_to(rig: &Rig) {
    let expected = if starts_inline(rig.column) { "inline" } else { "task" };
    for poll_time in [Duration::ZERO, SLOW_POLL] {
        rig.handler.answer_with(async move |_| {
            let first_task = task::try_id();
            thread::sleep(poll_time);
            yield_now().await;
            Ok(if task::try_id() == first_task { "task" } else { "inline" }.to_owned())
        });
        for _ in 0..CALLS_OF_EACH_SPEED {
            rig.call(Method::Unary, &["where"]).await.assert_answers(&[expected]);
        }
    }
}

pub(super) async fn more_handlers_can_block_than_there_are_workers(rig: &Rig) {
    let all_blocked = Arc::new(Barrier::new(SLOTS));
    rig.handler.answer_with(|word| async move {
        // A first poll that runs inline would block its connection.
        yield_now().await;
        block_in_place(|| all_blocked.wait());
        Ok(word)
    });
    for outcome in join_all((0..SLOTS).map(|_| rig.call(Method::Unary, &["a"]))).await {
        outcome.assert_answers(&["a"]);
    }
}

/// The connection of a director carries the calls of many callers, so they have no data.
pub(super) async fn calls_of_a_connection_share_its_data(rig: &Rig) {
    struct FirstWord(String);
    rig.handler.answer_with(async |word| {
        let first = super::context().connection_data(|| FirstWord(word));
        Ok(first.map_or("none".to_owned(), |first| first.0.clone()))
    });
    let has_connection = !rig.column.has_director()
        && !matches!(rig.column.entrance, Entrance::ServerChannel | Entrance::Http | Entrance::Grpc);
    let expected = if has_connection { "a" } else { "none" };
    rig.call(Method::Unary, &["a"]).await.assert_answers(&[expected]);
    for kind in rig.kinds() {
        rig.call(kind, &["b"]).await.assert_answers(&[expected]);
    }
}
