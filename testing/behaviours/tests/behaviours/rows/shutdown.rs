//! Servers that drain.

use rpcnet::{Server, ShutdownOutcome};

use super::context;
use crate::{
    rig::{Rig, RunningCall},
    service::Method,
    settings::PATIENCE,
};

pub(super) async fn worker_completes_its_calls(rig: &Rig) {
    rig.handler.answer_with(async |word| {
        context().draining().await;
        context().mark_stream_complete();
        Ok(word)
    });
    let calls = start_each_kind(rig).await;
    shut_down(rig.servers.worker(), calls).await;
}

pub(super) async fn stream_that_a_drain_has_cut_fails(rig: &Rig) {
    rig.handler.answer_with(async |word| {
        context().draining().await;
        Ok(word)
    });
    let call = rig.call(Method::Download, &["first"]);
    rig.handler.started.until_len(1).await;
    assert_eq!(rig.servers.worker().shutdown(PATIENCE).await, ShutdownOutcome::Complete);
    let outcome = call.await;
    assert_eq!(outcome.answers, ["first"]);
    assert!(outcome.ending.failure.is_some(), "the stream looks complete");
}

pub(super) async fn director_completes_its_calls(rig: &Rig) {
    let director = rig.servers.front();
    let monitor = director.monitor();
    rig.handler.answer_with(|word| async move {
        monitor.draining().await;
        Ok(word)
    });
    let calls = start_each_kind(rig).await;
    shut_down(director, calls).await;
}

async fn start_each_kind(rig: &Rig) -> Vec<RunningCall> {
    let calls: Vec<_> = rig.kinds().map(|kind| rig.call(kind, &["first", "last"])).collect();
    rig.handler.started.until_len(calls.len()).await;
    calls
}

async fn shut_down(server: &Server, calls: Vec<RunningCall>) {
    assert_eq!(server.shutdown(PATIENCE).await, ShutdownOutcome::Complete);
    for call in calls {
        call.await.assert_answers(&["first", "last"]);
    }
}
