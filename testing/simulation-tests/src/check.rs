//! Checks rpcnet's guarantees for a call.

use std::time::Duration;

use rpcnet::{ErrorKind, Executed};

use crate::{
    ledger::{Ended, Outcome, Record},
    plan::{Call, Shape},
    service::End,
};

/// Returns the guarantees that were violated for one call.
pub fn check(call: &Call, record: &Record) -> Vec<String> {
    let mut violations = Vec::new();
    let mut must = |guarantee: &str, holds: bool| {
        if !holds {
            violations.push(format!("{guarantee}: {call:?} {record:?}"));
        }
    };
    let Some(outcome) = &record.outcome else {
        must("every call ends", false);
        return violations;
    };
    must("every handler ends", record.started == record.ended);
    must("a handler runs once, unless an idempotent call is retried", record.started <= runs_max(call));
    must("messages are not altered", !outcome.wrong);
    must("calls that are not affected by the faults succeed", !call.must_succeed || outcome.ended == Ended::Ok);
    must("calls end at their deadline", outcome.took <= longest(call));
    must("responses arrive in order, without gaps, once each", is_prefix(&outcome.items, record.produced));
    must("requests arrive in order, without gaps, once each", is_prefix(&record.received, record.sent));
    must(
        "the stream of requests only ends if it is complete",
        !record.received_all || (record.sent_all && is_all(&record.received, call.items)),
    );
    match &outcome.ended {
        Ended::Ok => {
            must("a successful call was executed", record.started >= 1 && record.completed >= 1);
            must("a successful call returned a value", call.end == End::Value);
            must("a successful call is complete", is_complete(call, record, outcome));
        }
        Ended::Application => {
            must("an application error was returned by the handler", call.end == End::Error && record.completed >= 1);
            must("an application error follows all items", outcome.items.len() == record.produced as usize);
        }
        Ended::Failed(kind, executed, _) => {
            must("`Executed::No` means that no handler ran", *executed != Executed::No || record.started == 0);
            must("`Executed::Yes` means that a handler ran", *executed != Executed::Yes || record.started >= 1);
            must("the kind of an error is correct", is_expected(*kind, call));
        }
        Ended::Dropped => must("only dropped calls have no result", call.dropped_after.is_some()),
    }
    violations
}

fn runs_max(call: &Call) -> u32 {
    // An idempotent call has a first attempt and up to two retries.
    if call.shape == Shape::Idempotent { 3 } else { 1 }
}

/// Returns the maximum duration of a call, which is limited by its deadline, by its caller, or by the idle timeout of
/// the connection.
fn longest(call: &Call) -> Duration {
    let deadline = match call.deadline {
        Some(deadline) => deadline,
        None if !call.shape.has_streams() => DEADLINE,
        // Streaming calls without a timeout have no deadline. They end when all items are transferred or the connection
        // is lost.
        None => DEADLINE + STREAM_TIME_MAX,
    };
    deadline.min(call.dropped_after.unwrap_or(Duration::MAX)) + GRACE
}

fn is_complete(call: &Call, record: &Record, outcome: &Outcome) -> bool {
    let reads_all = match call.shape {
        Shape::Upload => call.reads >= call.items,
        _ => true,
    };
    match call.shape {
        Shape::Unary | Shape::Idempotent | Shape::NoCancel => true,
        Shape::Count => is_all(&outcome.items, call.items),
        Shape::Upload => !reads_all || is_all(&record.received, call.items),
        Shape::Echo => record.received_all && is_all(&outcome.items, call.items),
    }
}

/// Returns whether `numbers` are the first numbers of `0..count`.
fn is_prefix(numbers: &[u32], count: u32) -> bool {
    numbers.len() <= count as usize && numbers.iter().copied().eq(0..numbers.len() as u32)
}

fn is_all(numbers: &[u32], count: u32) -> bool {
    numbers.len() == count as usize && is_prefix(numbers, count)
}

/// Returns whether a call may fail with this kind of error because of the network or the server.
fn is_expected(kind: ErrorKind, call: &Call) -> bool {
    match kind {
        ErrorKind::Connection | ErrorKind::DeadlineExceeded | ErrorKind::Draining => true,
        // A server that is stopped drops its handlers.
        ErrorKind::Internal | ErrorKind::Truncated => true,
        // The caller's stream of requests failed.
        ErrorKind::Cancelled => call.fails_at.is_some(),
        _ => false,
    }
}

/// The default timeout of the simulation's client.
pub(crate) const DEADLINE: Duration = Duration::from_secs(5);

/// The maximum duration of a streaming call: 60 items with two pauses of up to 50 ms each, plus the duration of all
/// faults.
const STREAM_TIME_MAX: Duration = Duration::from_secs(90);

/// Tolerance for timers.
const GRACE: Duration = Duration::from_millis(20);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::Plan;

    fn call(shape: Shape) -> Call {
        let calls: Vec<_> = (0..10).flat_map(|seed| Plan::new(seed).callers.concat()).collect();
        let call = calls.into_iter().find(|call| call.shape == shape).expect("every shape is drawn");
        Call { items: 3, reads: u32::MAX, end: End::Value, fails_at: None, dropped_after: None, ..call }
    }

    fn record(ended: Ended, items: &[u32]) -> Record {
        let outcome = Outcome { ended, items: items.to_vec(), took: Duration::ZERO, wrong: false };
        let (started, ended) = (1, 1);
        Record { started, ended, completed: 1, produced: 3, outcome: Some(outcome), ..Record::default() }
    }

    fn failed(executed: Executed) -> Ended {
        Ended::Failed(ErrorKind::Connection, executed, String::new())
    }

    #[track_caller]
    fn assert_violated(call: &Call, record: &Record, guarantee: &str) {
        let violations = check(call, record);
        assert!(violations.iter().any(|text| text.starts_with(guarantee)), "{violations:?}");
    }

    #[test]
    fn accepts_calls_that_fulfil_all_guarantees() {
        assert_eq!(check(&call(Shape::Count), &record(Ended::Ok, &[0, 1, 2])), [""; 0]);
        assert_eq!(check(&call(Shape::Count), &record(failed(Executed::Maybe), &[0, 1])), [""; 0]);
        assert_eq!(check(&call(Shape::Unary), &Record { produced: 0, ..record(Ended::Ok, &[]) }), [""; 0]);
    }

    #[test]
    fn detects_truncated_streams() {
        assert_violated(&call(Shape::Count), &record(Ended::Ok, &[0, 1]), "a successful call is complete");
    }

    #[test]
    fn detects_lost_and_duplicate_items() {
        for items in [&[0, 2][..], &[0, 0, 1], &[1]] {
            assert_violated(&call(Shape::Count), &record(failed(Executed::Maybe), items), "responses arrive in order");
        }
    }

    #[test]
    fn detects_calls_that_were_executed_twice() {
        let twice = Record { started: 2, ended: 2, ..record(Ended::Ok, &[]) };
        assert_violated(&call(Shape::Unary), &twice, "a handler runs once");
        assert!(check(&call(Shape::Idempotent), &Record { produced: 0, ..twice }).is_empty());
    }

    #[test]
    fn detects_errors_that_misreport_whether_the_handler_ran() {
        assert_violated(&call(Shape::Unary), &record(failed(Executed::No), &[]), "`Executed::No`");
        let never = Record { started: 0, ended: 0, completed: 0, ..record(failed(Executed::Yes), &[]) };
        assert_violated(&call(Shape::Unary), &never, "`Executed::Yes`");
    }

    #[test]
    fn detects_truncated_streams_of_requests() {
        let cut = Record { received: vec![0], received_all: true, sent: 1, ..record(failed(Executed::Maybe), &[]) };
        assert_violated(&call(Shape::Upload), &cut, "the stream of requests only ends if it is complete");
    }

    #[test]
    fn detects_failures_of_calls_that_must_succeed() {
        let call = Call { must_succeed: true, ..call(Shape::Unary) };
        assert_violated(&call, &record(failed(Executed::Maybe), &[]), "calls that are not affected");
    }

    #[test]
    fn detects_hanging_calls_and_handlers() {
        let mut late = record(failed(Executed::Maybe), &[]);
        late.ended = 0;
        if let Some(outcome) = &mut late.outcome {
            outcome.took = Duration::from_secs(1000);
        }
        assert_violated(&call(Shape::Unary), &late, "calls end at their deadline");
        assert_violated(&call(Shape::Unary), &late, "every handler ends");
        assert_violated(&call(Shape::Unary), &Record::default(), "every call ends");
    }
}
