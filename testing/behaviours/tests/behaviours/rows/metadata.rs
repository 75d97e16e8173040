//! The metadata of requests and responses.

use rpcnet::InProcess;

use super::context;
use crate::{
    callers::{Fields, Request},
    rig::Rig,
    service::{Fault, Handler, WordsClient, WordsServer},
};

const TRACE: &str = "00-0123456789abcdef0123456789abcdef-0123456789abcdef-01";

/// Answers with the request's metadata of that name.
pub(super) async fn look_up(name: String) -> Result<String, Fault> {
    Ok(context().metadata().text(&name).unwrap_or("missing").to_owned())
}

/// Sets the response's metadata `last-word`, and fails at the word `fail`.
async fn report_word(word: String) -> Result<String, Fault> {
    context().insert_response_metadata("last-word", word.clone()).expect("a valid entry");
    if word == "fail" { Err(Fault { message: word }) } else { Ok(word) }
}

fn last_word(fields: &Fields) -> Option<&str> {
    fields.get("last-word").map(String::as_str)
}

pub(super) async fn trace_reaches_the_handler(rig: &Rig) {
    rig.handler.answer_with(look_up);
    for kind in rig.kinds() {
        let mut request = Request::new(kind, &["traceparent", "traceparent"]);
        request.metadata.insert_propagated("traceparent", TRACE).expect("a valid entry");
        rig.send(request).await.assert_answers(&[TRACE, TRACE]);
    }
}

pub(super) async fn baggage_reaches_the_handler(rig: &Rig) {
    rig.handler.answer_with(look_up);
    for kind in rig.kinds() {
        let mut request = Request::new(kind, &["baggage"]);
        request.metadata.insert_propagated("baggage", "tenant=blue").expect("a valid entry");
        rig.send(request).await.assert_answers(&["tenant=blue"]);
    }
}

pub(super) async fn credentials_reach_only_the_first_server(rig: &Rig) {
    rig.handler.answer_with(look_up);
    let expected = if rig.column.has_director() { "missing" } else { "Bearer secret" };
    for kind in rig.kinds() {
        let mut request = Request::new(kind, &["authorization"]);
        request.metadata.insert_propagated("authorization", "Bearer secret").expect("a valid entry");
        rig.send(request).await.assert_answers(&[expected]);
    }
}

pub(super) async fn caller_cannot_add_to_the_calls_of_a_handler(rig: &Rig) {
    rig.handler.answer_with(async |name| {
        let back_end = Handler::default();
        back_end.answer_with(look_up);
        Ok(WordsClient::new(InProcess::new(WordsServer::new(back_end)))
            .unary(vec![name])
            .await
            .expect("an answer")
            .words
            .concat())
    });
    for kind in rig.kinds() {
        let mut request = Request::new(kind, &["traceparent", "tenant", "trace-user", "authorization"]);
        for name in request.words.clone() {
            request.metadata.insert_propagated(name, TRACE).expect("a valid entry");
        }
        rig.send(request).await.assert_answers(&[TRACE, "missing", "missing", "missing"]);
    }
}

pub(super) async fn response_metadata_reaches_the_caller(rig: &Rig) {
    rig.handler.answer_with(report_word);
    for kind in rig.kinds() {
        for word in ["succeed", "fail"] {
            let outcome = rig.call(kind, &[word]).await;
            assert_eq!(last_word(&outcome.ending.headers), Some(word), "{outcome:?}");
        }
    }
}

pub(super) async fn trailers_follow_a_stream(rig: &Rig) {
    trailers_follow(rig, "succeed").await;
}

pub(super) async fn trailers_follow_a_failed_stream(rig: &Rig) {
    trailers_follow(rig, "fail").await;
}

async fn trailers_follow(rig: &Rig, word: &str) {
    rig.handler.answer_with(report_word);
    for kind in rig.kinds().filter(|kind| kind.streams_responses()) {
        let outcome = rig.call(kind, &["first", word]).await;
        assert_eq!(last_word(&outcome.ending.headers), Some("first"), "{outcome:?}");
        assert_eq!(last_word(&outcome.ending.trailers), Some(word), "{outcome:?}");
    }
}
