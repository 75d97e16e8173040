//! The kinds of call, and bursts.

use std::sync::{Arc, OnceLock};

use futures::future::join_all;
use tokio::task::{block_in_place, yield_now};

use crate::{
    callers::Request,
    rig::Rig,
    service::{HOLD, Method},
};

/// More than a peer's limit of handlers that have not started, which is 16 for each worker thread.
const BURST_CALLS: usize = 50;

pub(super) async fn unary_call_runs_once(rig: &Rig) {
    answers_each_word_once(rig, Method::Unary).await;
}

pub(super) async fn upload_keeps_its_order(rig: &Rig) {
    answers_each_word_once(rig, Method::Upload).await;
}

pub(super) async fn bidirectional_call_takes_turns(rig: &Rig) {
    answers_each_word_once(rig, Method::Chat).await;
}

async fn answers_each_word_once(rig: &Rig, method: Method) {
    rig.handler.answer_with(async |word| Ok(word.to_uppercase()));
    rig.call(method, &["a", "b", "c"]).await.assert_answers(&["A", "B", "C"]);
    assert_eq!(rig.handler.started.entries(), ["a", "b", "c"]);
}

pub(super) async fn items_arrive_before_the_stream_ends(rig: &Rig) {
    let releases = rig.handler.hold();
    for method in [Method::Download, Method::Resumable] {
        let request = Request::new(method, &["a", "b", HOLD]);
        let answers = request.answers.clone();
        let call = rig.send(request);
        answers.until_len(2).await;
        releases.add_permits(1);
        call.await.assert_answers(&["a", "b", HOLD]);
    }
}

pub(super) async fn items_arrive_while_the_next_one_is_computed(rig: &Rig) {
    for method in [Method::Download, Method::Resumable] {
        let have_arrived = Arc::new(OnceLock::new());
        let may_end = Arc::clone(&have_arrived);
        rig.handler.answer_with(async move |word| {
            if word == HOLD {
                block_in_place(|| *may_end.wait())
            }
            Ok(word)
        });
        let request = Request::new(method, &["a", "b", HOLD]);
        let answers = request.answers.clone();
        let call = rig.send(request);
        answers.until_len(2).await;
        have_arrived.set(()).expect("set once");
        call.await.assert_answers(&["a", "b", HOLD]);
    }
}

pub(super) async fn empty_calls_succeed(rig: &Rig) {
    for kind in rig.kinds() {
        rig.call(kind, &[]).await.assert_answers(&[]);
    }
}

pub(super) async fn burst_from_one_task_completes(rig: &Rig) {
    rig.handler.answer_with(async |word| {
        yield_now().await;
        Ok(word)
    });
    let methods = [Method::Unary; BURST_CALLS].into_iter().chain(rig.kinds());
    let calls = methods.enumerate().map(|(number, method)| rig.prepare(Request::new(method, &[&number.to_string()])));
    let outcomes = join_all(calls).await;
    for (number, outcome) in outcomes.iter().enumerate() {
        outcome.assert_answers(&[&number.to_string()]);
    }
    assert_eq!(rig.handler.started.len(), outcomes.len());
}

pub(super) async fn plain_values_arrive(rig: &Rig) {
    for method in [Method::Plain, Method::Series] {
        rig.call(method, &["a", "b"]).await.assert_answers(&["a", "b"]);
    }
}
