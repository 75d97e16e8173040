//! Traffic that comes faster than it is used.

use futures::future::join_all;

use crate::{
    rig::Rig,
    service::{HOLD, Method},
    settings::MEMORY_BUDGET,
};

/// A unary message above 64 KiB gets a stream of its own.
const WORD_BYTES: usize = 65 * 1024;

/// Enough to fill the window of a connection, if each gets that of a stream.
const WAITING_UPLOADS: usize = 20;

/// Enough to fill the window of a stream.
const WORDS: usize = 20;

/// Makes the handler hold each [`HOLD`] until the returned function is called. It answers each word with its length.
fn hold_and_measure(rig: &Rig) -> impl FnOnce() {
    let (open, gate) = tokio::sync::watch::channel(false);
    rig.handler.answer_with(move |word| async move {
        if word == HOLD {
            gate.clone().wait_for(|is_open| *is_open).await.expect("the row opens the gate");
        }
        Ok(word.len().to_string())
    });
    move || _ = open.send_replace(true)
}

fn lengths(words: &[&str]) -> Vec<String> {
    words.iter().map(|word| word.len().to_string()).collect()
}

pub(super) async fn waiting_uploads_slow_only_themselves(rig: &Rig) {
    let open = hold_and_measure(rig);
    let word = "x".repeat(WORD_BYTES);
    let words = [&*word; WORDS];
    let held = [&[HOLD], &words[..]].concat();
    let uploads = Vec::from_iter((0..WAITING_UPLOADS).map(|_| rig.call(Method::Upload, &held)));
    rig.handler.started.until_len(WAITING_UPLOADS).await;
    assert_eq!(rig.call(Method::Upload, &words).await.success(), lengths(&words));
    for kind in rig.kinds() {
        assert_eq!(rig.call(kind, &[&word]).await.success(), lengths(&[&word]));
    }
    open();
    for upload in join_all(uploads).await {
        assert_eq!(upload.success(), lengths(&held));
    }
}

pub(super) async fn burst_beyond_the_budget_waits(rig: &Rig) {
    let open = hold_and_measure(rig);
    let word = "x".repeat(WORD_BYTES);
    let calls = Vec::from_iter((0..2 * MEMORY_BUDGET / WORD_BYTES).map(|_| rig.call(Method::Unary, &[HOLD, &word])));
    rig.handler.started.until_len(MEMORY_BUDGET / 4 / WORD_BYTES).await;
    // A small call does not wait behind the burst.
    assert_eq!(rig.call(Method::Unary, &["a"]).await.success(), lengths(&["a"]));
    let started = rig.handler.started.len();
    assert!(started <= MEMORY_BUDGET / WORD_BYTES, "{started} handlers have started");
    open();
    for call in join_all(calls).await {
        assert_eq!(call.success(), lengths(&[HOLD, &word]));
    }
}
