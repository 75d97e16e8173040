//! Makes the calls of a plan, and records their outcomes.

use std::{sync::Arc, time::Duration};

use futures::StreamExt as _;
use rpcnet::{CallError, Client, ResponseStream, fallible_requests, prelude::Stream, stream};
use tokio::time::{Instant, timeout};

use crate::{
    ledger::{Ended, Ledger, Outcome},
    plan::{Call, Shape},
    service::{Item, Work, WorkError, WorkerClient, filler, pause},
};

/// Makes the calls one after the other.
pub(crate) async fn make(calls: Vec<Call>, client: Client, ledger: Arc<Ledger>) {
    for call in calls {
        pause(millis(call.after)).await;
        one(&call, &client, &ledger).await;
    }
}

/// Makes one call and records its outcome.
pub(crate) async fn one(call: &Call, client: &Client, ledger: &Arc<Ledger>) -> Ended {
    let mut client = WorkerClient::new(client.clone());
    if let Some(deadline) = call.deadline {
        client = client.with_timeout(deadline);
    }
    let (start, paused) = (Instant::now(), *ledger.pauses.client.borrow());
    // `seen` outlives the call, so it contains the received items even if the call is dropped.
    let mut seen = Seen::default();
    let making = make_one(call, &client, ledger, &mut seen);
    let result = match call.dropped_after {
        Some(patience) => timeout(patience, making).await.ok(),
        None => Some(making.await),
    };
    let ended = match result {
        None => Ended::Dropped,
        Some(Ok(())) => Ended::Ok,
        Some(Err(CallError::Application(error))) => {
            seen.wrong |= error.call != call.number;
            Ended::Application
        }
        Some(Err(CallError::Rpc(error))) => Ended::Failed(error.kind(), error.executed(), error.to_string()),
    };
    // The caller's own pauses are excluded, because the deadline does not limit them.
    let paused = *ledger.pauses.client.borrow() - paused;
    let took = start.elapsed().saturating_sub(seen.paused() + paused);
    let outcome = Outcome { ended: ended.clone(), items: seen.items, took, wrong: seen.wrong };
    ledger.note(call.number, |record| record.outcome = Some(outcome));
    ended
}

/// The items that the caller has received so far.
#[derive(Default)]
struct Seen {
    items: Vec<u32>,
    wrong: bool,
    /// The total of the completed pauses between reading items.
    paused: Duration,
    /// The start of the current pause, during which the call may be dropped.
    pausing_since: Option<Instant>,
}

impl Seen {
    fn paused(&self) -> Duration {
        self.paused + self.pausing_since.map_or(Duration::ZERO, |since| since.elapsed())
    }
}

async fn make_one(
    call: &Call,
    client: &WorkerClient<Client>,
    ledger: &Arc<Ledger>,
    seen: &mut Seen,
) -> Result<(), CallError<WorkError>> {
    let work = call.work();
    let expected = filler(call.number, call.response_bytes);
    match call.shape {
        Shape::Unary => seen.wrong = client.unary(work).await? != expected,
        Shape::Idempotent => seen.wrong = client.idempotent(work).await? != expected,
        Shape::NoCancel => seen.wrong = client.no_cancel(work).await? != expected,
        Shape::Count => return read(call, client.count(work, call.items).await?, seen).await,
        Shape::Upload => {
            let count = client.upload(work, call.reads, fallible_requests(requests(call, ledger))).await?;
            seen.wrong = count as usize != ledger.record(call.number).received.len();
        }
        Shape::Echo => {
            return read(call, client.echo(work, fallible_requests(requests(call, ledger))).await?, seen).await;
        }
    }
    Ok(())
}

async fn read(
    call: &Call,
    mut answer: ResponseStream<Item, WorkError>,
    seen: &mut Seen,
) -> Result<(), CallError<WorkError>> {
    let expected = filler(call.number, call.response_bytes);
    while let Some(item) = answer.next().await {
        let item = item?;
        seen.wrong |= item.filler != expected;
        seen.items.push(item.number);
        seen.pausing_since = Some(Instant::now());
        pause(millis(call.caller_pause)).await;
        seen.paused = seen.paused();
        seen.pausing_since = None;
    }
    Ok(())
}

/// Returns the caller's stream of requests.
fn requests(call: &Call, ledger: &Arc<Ledger>) -> impl Stream<Item = Result<Item, &'static str>> + Send + use<> {
    let (call, ledger) = (call.clone(), Arc::clone(ledger));
    stream::unfold(0, move |number| {
        let (call, ledger) = (call.clone(), Arc::clone(&ledger));
        async move {
            if call.fails_at == Some(number) {
                return Some((Err("told to fail"), u32::MAX));
            }
            if number >= call.items {
                ledger.note(call.number, |record| record.sent_all = true);
                return None;
            }
            pause(millis(call.caller_pause)).await;
            ledger.note(call.number, |record| record.sent = number + 1);
            let item = Item { number, filler: filler(call.number, call.request_bytes.min(2000)) };
            Some((Ok(item), number + 1))
        }
    })
}

impl Call {
    fn work(&self) -> Work {
        Work {
            call: self.number,
            pause_ms: millis(self.handler_pause),
            filler: filler(self.number, self.request_bytes),
            response_bytes: self.response_bytes,
            end: self.end,
        }
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
