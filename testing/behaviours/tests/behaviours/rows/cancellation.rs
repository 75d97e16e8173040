//! Callers that give up. The timeouts of these methods exceed the time for a cell, so no deadline stops a handler.

use crate::{
    callers::Request,
    rig::Rig,
    service::{HOLD, Method},
};

pub(super) async fn dropped_call_stops_its_handler(rig: &Rig) {
    rig.handler.hold();
    let calls: Vec<_> = rig.kinds().map(|kind| rig.call(kind, &[HOLD])).collect();
    let count = calls.len();
    rig.handler.started.until_len(count).await;
    assert_eq!(rig.handler.stopped.len(), 0);
    drop(calls);
    rig.handler.stopped.until_len(count).await;
}

pub(super) async fn dropped_stream_stops_its_handler(rig: &Rig) {
    for kind in rig.kinds().filter(|kind| kind.streams_responses()) {
        rig.handler.reset();
        rig.handler.hold();
        let request = Request::new(kind, &["a", HOLD]);
        let answers = request.answers.clone();
        let call = rig.send(request);
        answers.until_len(1).await;
        rig.handler.started.until_len(2).await;
        assert_eq!(rig.handler.stopped.entries(), ["a"]);
        drop(call);
        rig.handler.stopped.until_len(2).await;
    }
}

pub(super) async fn no_cancel_handler_runs_to_its_end(rig: &Rig) {
    let releases = rig.handler.hold();
    let persistent = rig.call(Method::Persistent, &[HOLD, "last"]);
    let ordinary = rig.call(Method::Unary, &[HOLD]);
    rig.handler.started.until_len(2).await;
    drop(persistent);
    // The end of this handler shows that cancellations have had the time to arrive.
    drop(ordinary);
    rig.handler.stopped.until_len(1).await;
    releases.add_permits(1);
    rig.handler.stopped.until_len(3).await;
    assert_eq!(rig.handler.stopped.entries(), [HOLD, HOLD, "last"]);
}
