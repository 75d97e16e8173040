//! Handlers that fail or panic.

use std::panic::resume_unwind;

use rpcnet::{ErrorClass, ErrorKind, Executed};
use tokio::task::yield_now;

use crate::{
    callers::Failure,
    rig::Rig,
    service::{CLASSES, Fault, Method},
};

pub(super) async fn fail_unless_ok(word: String) -> Result<String, Fault> {
    if word == "ok" { Ok(word) } else { Err(Fault { message: word }) }
}

pub(super) async fn typed_error_keeps_its_class(rig: &Rig) {
    rig.handler.answer_with(fail_unless_ok);
    for class in CLASSES {
        let name = class.as_str();
        rig.call(Method::Unary, &[name]).await.assert_failure(Failure::Application(name.to_owned(), class));
    }
    assert_eq!(rig.handler.started.len(), CLASSES.len());
}

pub(super) async fn typed_error_ends_each_kind_of_call(rig: &Rig) {
    rig.handler.answer_with(fail_unless_ok);
    let conflict = || Failure::Application("CONFLICT".to_owned(), ErrorClass::Conflict);
    for kind in rig.kinds() {
        rig.call(kind, &["CONFLICT"]).await.assert_failure(conflict());
    }
    for kind in rig.kinds().filter(|kind| kind.streams_responses()) {
        let outcome = rig.call(kind, &["ok", "CONFLICT", "ok"]).await;
        outcome.assert_failure(conflict());
        assert_eq!(outcome.answers, ["ok"], "{kind:?}");
    }
}

/// The unexpected error is the refusal of a nested call, which has not run.
pub(super) async fn unexpected_error_hides_its_text(rig: &Rig) {
    rig.handler.answer_with(fail_unless_ok);
    let hidden = "the handler failed: see the log of the server".to_owned();
    rig.call(Method::Careless, &["secret"]).await.assert_failure(Failure::Application(hidden, ErrorClass::Internal));
    assert_eq!(rig.handler.started.len(), 1);
}

pub(super) async fn invalid_argument_names_its_field(rig: &Rig) {
    let invalid = Failure::Invalid("words[1]".to_owned(), "must be in lowercase".to_owned());
    rig.call(Method::Validated, &["a", "B", "c"]).await.assert_failure(invalid);
    assert_eq!(rig.handler.started.len(), 0);
    rig.call(Method::Validated, &["a"]).await.assert_answers(&["a"]);
}

/// Panics in the first poll, and in a later one.
pub(super) async fn panic_fails_only_its_call(rig: &Rig) {
    rig.handler.answer_with(async |word| {
        if word == "panic" {
            // Unlike `panic!`, this prints nothing.
            resume_unwind(Box::new("intended"));
        }
        yield_now().await;
        Ok(word)
    });
    for kind in rig.kinds() {
        for words in [&["panic"][..], &["wait", "panic"]] {
            rig.call(kind, words).await.assert_failure(Failure::rpc(ErrorKind::Internal, Executed::Yes));
        }
        rig.call(Method::Unary, &["a"]).await.assert_answers(&["a"]);
    }
}
