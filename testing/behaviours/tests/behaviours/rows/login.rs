//! The first server requires a login, and those behind it trust their director. Only `Words.persistent` is public.

use futures::future::join_all;
use rpcnet::{ErrorKind, Executed};

use super::context;
use crate::{
    callers::{Failure, Request},
    rig::{Rig, RunningCall},
    service::{Fault, HOLD, Method},
};

pub(super) async fn handler_learns_the_user_of_each_token(rig: &Rig) {
    rig.handler.answer_with(user_id);
    for kind in rig.kinds() {
        for name in ["ada", "bob"] {
            rig.send(with_token(name, kind, &["who"])).await.assert_answers(&[name]);
        }
    }
}

pub(super) async fn call_without_a_user_is_refused(rig: &Rig) {
    for kind in rig.kinds() {
        rig.call(kind, &["a"]).await.assert_failure(refusal(ErrorKind::Unauthenticated));
        rig.send(with_token("guest", kind, &["a"])).await.assert_failure(refusal(ErrorKind::Unauthenticated));
        rig.send(with_token("banned", kind, &["a"])).await.assert_failure(refusal(ErrorKind::PermissionDenied));
    }
    assert_eq!((rig.handler.started.len(), rig.handler.intercepted.len()), (0, 0));
}

pub(super) async fn public_method_runs_with_and_without_a_user(rig: &Rig) {
    rig.handler.answer_with(user_id);
    rig.call(Method::Persistent, &["who"]).await.assert_answers(&["nobody"]);
    rig.send(with_token("ada", Method::Persistent, &["who"])).await.assert_answers(&["ada"]);
    rig.send(with_token("expired", Method::Persistent, &["who"])).await.assert_answers(&["nobody"]);
}

pub(super) async fn expired_login_is_refused(rig: &Rig) {
    for kind in rig.kinds() {
        rig.send(with_token("expired", kind, &["a"])).await.assert_failure(refusal(ErrorKind::Unauthenticated));
    }
    assert_eq!(rig.handler.started.len(), 0);
}

pub(super) async fn metadata_cannot_forge_a_user(rig: &Rig) {
    let claim = |mut request: Request, name| {
        request.metadata.insert_propagated(name, "root").expect("valid metadata");
        rig.send(request)
    };
    for name in ["user", "rpcnet-user", "rpcnet-owner"] {
        claim(Request::new(Method::Unary, &["a"]), name).await.assert_failure(refusal(ErrorKind::Unauthenticated));
    }
    assert_eq!(rig.handler.started.len(), 0);
    rig.handler.answer_with(user_id);
    claim(with_token("ada", Method::Unary, &["who"]), "rpcnet-user").await.assert_answers(&["ada"]);
}

pub(super) async fn faulty_hook_admits_nobody(rig: &Rig) {
    for token in ["failing", "panicking", "nameless"] {
        for kind in [Method::Unary, Method::Download] {
            rig.send(with_token(token, kind, &["a"])).await.assert_failure(refusal(ErrorKind::Overloaded));
        }
    }
    rig.send(with_token("hanging", Method::Brief, &["a"])).await.failed_with(ErrorKind::DeadlineExceeded);
    assert_eq!(rig.handler.started.len(), 0);
}

pub(super) async fn logout_stops_the_calls_of_a_token(rig: &Rig) {
    let calls = hold_calls(rig, |kind| with_token("carol", kind, &["a", HOLD])).await;
    let started = rig.handler.started.len();
    assert_eq!(log_out(rig, "carol"), calls.len());
    for outcome in join_all(calls).await {
        assert_ne!(outcome.failed_with(ErrorKind::Unauthenticated), Executed::No);
    }
    rig.handler.stopped.until_len(started).await;
    assert_eq!(rig.handler.started.len(), started);
    rig.send(with_token("ada", Method::Unary, &["a"])).await.assert_answers(&["a"]);
}

pub(super) async fn expiry_stops_running_calls(rig: &Rig) {
    rig.handler.hold();
    for outcome in join_all(rig.kinds().map(|kind| rig.send(with_token("brief", kind, &[HOLD])))).await {
        outcome.failed_with(ErrorKind::Unauthenticated);
    }
}

pub(super) async fn handler_learns_the_user_without_a_token(rig: &Rig) {
    rig.handler.answer_with(user_id);
    for kind in rig.kinds() {
        rig.send(with_token("bob", kind, &["who"])).await.assert_answers(&["bob"]);
        rig.call(kind, &["who"]).await.assert_answers(&["ada"]);
    }
}

pub(super) async fn logout_stops_the_calls_without_a_token(rig: &Rig) {
    let calls = hold_calls(rig, |kind| Request::new(kind, &["a", HOLD])).await;
    let started = rig.handler.started.len();
    assert!(log_out(rig, "ada") > 0);
    for outcome in join_all(calls).await {
        assert!(outcome.ending.failure.is_some(), "{outcome:?}");
    }
    rig.handler.stopped.until_len(started).await;
    assert!(rig.call(Method::Unary, &["a"]).await.ending.failure.is_some());
    assert_eq!(rig.handler.started.len(), started);
}

/// Starts a call of each kind, and waits until all handlers are at their second word.
async fn hold_calls(rig: &Rig, request: impl Fn(Method) -> Request) -> Vec<RunningCall> {
    rig.handler.hold();
    let calls: Vec<_> = rig.kinds().map(|kind| rig.send(request(kind))).collect();
    rig.handler.started.until_len(2 * calls.len()).await;
    calls
}

fn log_out(rig: &Rig, name: &'static str) -> usize {
    rig.servers.sessions.ended.push(name);
    rig.servers.front().disconnect_users(move |id: &String| id == name)
}

fn with_token(token: &str, method: Method, words: &[&str]) -> Request {
    let mut request = Request::new(method, words);
    request.metadata.insert("authorization", format!("Bearer {token}")).expect("valid metadata");
    request
}

fn refusal(kind: ErrorKind) -> Failure {
    Failure::rpc(kind, Executed::No)
}

async fn user_id(_: String) -> Result<String, Fault> {
    Ok(context().user_id().unwrap_or("nobody").to_owned())
}
