//! The worker's limit for the size of messages.

use rpcnet::{ErrorKind, Executed};

use crate::{callers::Failure, rig::Rig, service::Method, settings::MESSAGE_BYTES_MAX};

/// A unary message above 64 KiB gets a stream of its own.
const LARGE_BYTES: usize = 65 * 1024;

fn oversized() -> String {
    "x".repeat(MESSAGE_BYTES_MAX + 1)
}

pub(super) async fn large_message_passes(rig: &Rig) {
    let word = "x".repeat(LARGE_BYTES);
    let outcome = rig.call(Method::Unary, &[&word]).await;
    assert!(outcome.success() == [word], "the answer differs from the request");
}

pub(super) async fn oversized_request_is_refused(rig: &Rig) {
    for method in [Method::Unary, Method::Download] {
        rig.call(method, &[&oversized()]).await.assert_failure(Failure::rpc(ErrorKind::MessageTooLarge, Executed::No));
    }
    assert_eq!(rig.handler.started.len(), 0);
}

pub(super) async fn oversized_item_fails_an_upload(rig: &Rig) {
    rig.call(Method::Upload, &[&oversized()]).await.failed_with(ErrorKind::MessageTooLarge);
    assert_eq!(rig.handler.started.len(), 0);
    // The handler of a bidirectional call has answered the first word before the second one is sent.
    let executed = rig.call(Method::Chat, &["a", &oversized()]).await.failed_with(ErrorKind::MessageTooLarge);
    assert_ne!(executed, Executed::No);
    assert_eq!(rig.handler.started.len(), 1);
}

pub(super) async fn oversized_response_fails_as_executed(rig: &Rig) {
    rig.handler.answer_with(async |_| Ok(oversized()));
    for kind in rig.kinds() {
        rig.call(kind, &["a"]).await.assert_failure(Failure::rpc(ErrorKind::MessageTooLarge, Executed::Yes));
    }
}
