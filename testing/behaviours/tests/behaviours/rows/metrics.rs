//! The worker's metrics and load.

use futures::future::join_all;

use super::errors::fail_unless_ok;
use crate::{
    rig::{Rig, until},
    service::{HOLD, Method},
};

pub(super) async fn each_call_is_recorded_with_its_status(rig: &Rig) {
    rig.handler.answer_with(fail_unless_ok);
    for (word, label) in [("ok", "OK"), ("CONFLICT", "CONFLICT")] {
        let recorded = || rig.metric("rpc_server_call_duration_count", &[label]);
        let before = recorded();
        let outcomes = join_all(rig.kinds().map(|kind| rig.call(kind, &[word]))).await;
        assert_eq!(recorded() - before, outcomes.len(), "{outcomes:?}");
    }
}

pub(super) async fn server_counts_calls_slots_and_bytes(rig: &Rig) {
    let monitor = rig.servers.worker().monitor();
    let releases = rig.handler.hold();
    for (earlier_calls, kind) in rig.kinds().enumerate() {
        let received = monitor.total_request_bytes();
        let sent = monitor.total_response_bytes();
        let call = rig.call(kind, &[HOLD]);
        rig.handler.started.until_len(earlier_calls + 1).await;
        until(|| monitor.load().calls_in_flight == 1).await;
        until(|| monitor.load().streaming_calls == usize::from(kind != Method::Unary)).await;
        assert_eq!(monitor.load().used_slots, usize::from(rig.column.has_slots), "{kind:?}");

        releases.add_permits(1);
        call.await.assert_answers(&[HOLD]);
        until(|| monitor.total_request_bytes() >= received + HOLD.len() as u64).await;
        until(|| monitor.total_response_bytes() >= sent + HOLD.len() as u64).await;
        rig.until_calls_are_released().await;
    }
}

pub(super) async fn live_view_has_the_calls_and_errors_of_each_method(rig: &Rig) {
    let monitor = rig.servers.worker().monitor();
    let in_flight = || monitor.methods().iter().map(|method| method.calls_in_flight).sum::<usize>();
    let releases = rig.handler.hold();
    for kind in rig.kinds() {
        let call = rig.call(kind, &[HOLD]);
        until(|| in_flight() == 1).await;
        releases.add_permits(1);
        call.await.assert_answers(&[HOLD]);
        until(|| in_flight() == 0).await;
    }
    rig.handler.answer_with(fail_unless_ok);
    let conflicts = || {
        let errors = monitor.methods().into_iter().flat_map(|method| method.errors);
        errors.filter(|error| error.class == Some(rpcnet::ErrorClass::Conflict)).map(|error| error.count).sum::<u64>()
    };
    for kind in rig.kinds() {
        let before = conflicts();
        rig.call(kind, &["CONFLICT"]).await;
        assert_eq!(conflicts() - before, 1, "{kind:?}");
    }
}
