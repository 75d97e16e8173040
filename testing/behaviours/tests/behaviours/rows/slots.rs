//! Calls that wait for a slot.

use std::sync::Arc;

use futures::future::join_all;
use rpcnet::{ErrorKind, Executed, Metadata};
use tokio::sync::Semaphore;

use super::deadlines::SHORT;
use crate::{
    callers::Request,
    columns::Entrance,
    rig::{Rig, RunningCall},
    service::{HOLD, Method},
    settings::SLOTS,
};

/// Calls that occupy all slots.
struct Occupants {
    calls: Vec<RunningCall>,
    releases: Arc<Semaphore>,
}

impl Occupants {
    async fn start(rig: &Rig) -> Self {
        let releases = rig.handler.hold();
        let calls = (0..SLOTS).map(|_| rig.call(Method::Unary, &[HOLD])).collect();
        rig.handler.started.until_len(SLOTS).await;
        Self { calls, releases }
    }

    async fn finish(self) {
        self.releases.add_permits(SLOTS);
        for call in self.calls {
            call.await.assert_answers(&[HOLD]);
        }
    }
}

/// Queues a call of each kind with rising priorities, and then frees one slot.
pub(super) async fn higher_priority_goes_first(rig: &Rig) {
    let occupants = Occupants::start(rig).await;
    let mut queued = Vec::new();
    let mut expected = Vec::new();
    for (kind, priority) in rig.kinds().chain([Method::Unary]).zip(-2..) {
        let word = format!("{kind:?} {priority}");
        queued.push(rig.send(Request { metadata: Metadata::from_priority(priority), ..Request::new(kind, &[&word]) }));
        expected.insert(0, word);
        rig.until_queued(queued.len()).await;
    }
    occupants.releases.add_permits(1);
    for outcome in join_all(queued).await {
        outcome.success();
    }
    assert_eq!(rig.handler.started.entries()[SLOTS..], expected);
    occupants.finish().await;
}

pub(super) async fn cancelled_call_leaves_the_queue(rig: &Rig) {
    let occupants = Occupants::start(rig).await;
    let queued: Vec<_> = rig.kinds().map(|kind| rig.call(kind, &["cancelled"])).collect();
    rig.until_queued(queued.len()).await;
    drop(queued);
    rig.until_queued(0).await;
    occupants.finish().await;
    rig.call(Method::Unary, &["next"]).await.assert_answers(&["next"]);
    assert_eq!(rig.handler.started.entries()[SLOTS..], ["next"]);
}

pub(super) async fn call_expires_in_the_queue(rig: &Rig) {
    let _occupants = Occupants::start(rig).await;
    let executed = rig.call(Method::Brief, &["expired"]).await.failed_with(ErrorKind::DeadlineExceeded);
    assert_eq!(rig.handler.started.len(), SLOTS);
    assert_ne!(executed, Executed::Yes);
    // A director reports `No` only if its thread runs within the last milliseconds before the deadline.
    if !rig.column.has_director() {
        assert_eq!(executed, Executed::No);
    }
}

pub(super) async fn stream_expires_in_the_queue(rig: &Rig) {
    let _occupants = Occupants::start(rig).await;
    let streams = rig.kinds().filter(|kind| *kind != Method::Unary);
    let calls = streams.map(|kind| rig.send(Request { timeout: Some(SHORT), ..Request::new(kind, &["expired"]) }));
    for outcome in join_all(calls).await {
        let executed = outcome.failed_with(ErrorKind::DeadlineExceeded);
        assert_ne!(executed, Executed::Yes, "{outcome:?}");
        // Directors and the gRPC gateway have a timer of their own, which can be the first to expire.
        if !rig.column.has_director() && rig.column.entrance != Entrance::Grpc {
            assert_eq!(executed, Executed::No, "{outcome:?}");
        }
    }
    assert_eq!(rig.handler.started.len(), SLOTS);
}
