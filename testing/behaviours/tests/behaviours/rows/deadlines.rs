//! The deadlines of callers, and the timeouts of methods.

use std::{future::pending, time::Duration};

use futures::future::join_all;
use rpcnet::{ErrorKind, Executed};

use super::context;
use crate::{callers::Request, rig::Rig, service::Method, settings::PATIENCE};

/// Exceeds the timeouts of the methods by more than [`PATIENCE`].
const LONG: Duration = Duration::from_secs(240);
pub(super) const SHORT: Duration = Duration::from_millis(100);

pub(super) async fn handler_sees_the_deadline(rig: &Rig) {
    rig.handler.answer_with(async |_| Ok(context().time_left().unwrap_or_default().as_secs().to_string()));
    for kind in rig.kinds() {
        let outcome = rig.send(Request { timeout: Some(LONG), ..Request::new(kind, &["seconds"]) }).await;
        let time_left = Duration::from_secs(outcome.success()[0].parse().expect("a number"));
        assert!((LONG - PATIENCE..=LONG).contains(&time_left), "{kind:?} has {time_left:?} left");
    }
}

pub(super) async fn deadline_stops_the_handler(rig: &Rig) {
    join_all(rig.kinds().map(|kind| expires(rig, kind, Some(SHORT)))).await;
}

pub(super) async fn timeout_of_the_method_stops_the_handler(rig: &Rig) {
    expires(rig, Method::Brief, None).await;
}

/// Makes a call whose second answer never completes. On a busy machine, it can expire before its handler starts.
async fn expires(rig: &Rig, method: Method, timeout: Option<Duration>) {
    rig.handler.answer_with(async |word| if word == "never" { pending().await } else { Ok(word) });
    let name = method.full_name();
    let outcome = rig.send(Request { timeout, ..Request::new(method, &[&name, "never"]) }).await;
    let executed = outcome.failed_with(ErrorKind::DeadlineExceeded);
    rig.until_calls_are_released().await;
    let has_run = rig.handler.started.entries().contains(&name);
    assert!(!has_run || executed != Executed::No, "the handler has run: {outcome:?}");
}
