use super::{Violation::*, *};
use crate::history::event::Entrance;

const STARTED: Event = Event::Started { call: 0 };
const ENDED: Event = Event::Ended { call: 0 };

/// Checks a part of a history, whose handlers all run at one worker.
fn found(events: impl IntoIterator<Item = Event>) -> Vec<Violation> {
    let history: Vec<_> = events.into_iter().map(|event| Entry { at_ms: 0, node: Node::Worker1, event }).collect();
    check(&history).into_keys().filter(|violation| *violation != NotExercised).collect()
}

fn called(method: Method) -> Event {
    let plan = Plan { method, entrance: Entrance::Director, timeout_ms: Some(PATIENT_MS), responses: 2 };
    Event::Called { call: 0, plan }
}

fn returned(result: CallResult) -> Event {
    Event::Returned { call: 0, result }
}

fn failed(executed: Executed) -> Event {
    returned(CallResult::Failed(executed, String::new()))
}

fn received(index: u64) -> Event {
    Event::Received { call: 0, index }
}

#[test]
fn empty_history_does_not_pass() {
    assert_eq!(check(&[])[&NotExercised].len(), KINDS_OF_CALLS.len() + Node::WORKERS.len() + Node::DIRECTORS.len());
}

#[test]
fn only_idempotent_calls_may_run_twice() {
    let twice = |method| found([called(method), STARTED, STARTED, returned(CallResult::Cancelled)]);
    assert_eq!(twice(Method::Get), []);
    assert_eq!(twice(Method::Put), [RanTwice]);
}

#[test]
fn executed_must_agree_with_runs_even_after_the_return() {
    let run = |executed, run: Option<Event>| {
        found([Event::Phase(Phase::Faults), called(Method::Put), failed(executed)].into_iter().chain(run))
    };
    let all = [Executed::No, Executed::Maybe, Executed::Yes];
    assert_eq!(all.map(|executed| run(executed, Some(STARTED))), [vec![RanDespiteExecutedNo], vec![], vec![]]);
    assert_eq!(all.map(|executed| run(executed, None)), [vec![], vec![], vec![ExecutedWithoutRun]]);
}

#[test]
fn items_must_arrive_once_and_in_order() {
    let stream = |indices: &[u64]| {
        let items = indices.iter().copied().map(received);
        found([called(Method::Feed), STARTED].into_iter().chain(items).chain([returned(CallResult::Ok)]))
    };
    assert_eq!(stream(&[0, 1]), []);
    for indices in [&[0, 0, 1][..], &[1], &[0], &[1, 0], &[0, 1, 2]] {
        assert_eq!(stream(indices), [ItemLostOrRepeated], "{indices:?}");
    }
}

#[test]
fn only_faults_excuse_a_failure() {
    let fail = |from, to| found([Event::Phase(from), called(Method::Put), Event::Phase(to), failed(Executed::No)]);
    assert_eq!(fail(Phase::Graceful, Phase::Graceful), [FailedByGracefulRestart]);
    assert_eq!(fail(Phase::Healed, Phase::Rest), [FailedWithoutFault]);
    assert_eq!(fail(Phase::Graceful, Phase::Faults), []);
    assert_eq!(fail(Phase::Faults, Phase::Healed), []);
}

#[test]
fn calls_must_return_in_time() {
    assert_eq!(found([called(Method::Put)]), [NeverReturned]);
    assert_eq!(found([called(Method::Put), returned(CallResult::Late)]), [OutlivedDeadline]);
}

#[test]
fn subscriptions_must_continue_after_the_faults() {
    let watch = |phase, end| {
        found([called(Method::Watch), STARTED, Event::Phase(phase), received(0), Event::Phase(Phase::Rest), end])
    };
    assert_eq!(watch(Phase::Healed, returned(CallResult::Cancelled)), []);
    assert_eq!(watch(Phase::Faults, returned(CallResult::Cancelled)), [SubscriptionStalled]);
    assert_eq!(watch(Phase::Healed, failed(Executed::Yes)), [SubscriptionEnded]);
}

#[test]
fn slot_is_free_when_its_handler_or_its_process_ends() {
    let one_more_after = |event| {
        let call = [called(Method::Get), returned(CallResult::Cancelled)];
        found(call.into_iter().chain([STARTED; SLOTS_PER_WORKER]).chain([event, STARTED]))
    };
    assert_eq!(one_more_after(ENDED), []);
    assert_eq!(one_more_after(Event::Launched(Node::Worker1)), []);
    assert_eq!(one_more_after(Event::Launched(Node::Worker2)), [SlotsExceeded]);
}

#[test]
fn director_must_use_all_slots_at_once() {
    let call = [Event::Phase(Phase::Capacity(Node::Director1)), called(Method::Get), returned(CallResult::Cancelled)];
    assert_eq!(found(call.into_iter().chain((0..ALL_SLOTS).flat_map(|_| [STARTED, ENDED]))), [SlotsMissing]);
}

#[test]
fn resources_must_return_to_their_baseline() {
    let base = Sample::default();
    let rest = |sample| {
        found([Event::Phase(Phase::Baseline), Event::Sample(base), Event::Phase(Phase::Rest), Event::Sample(sample)])
    };
    assert_eq!(rest(Sample { tasks: EXTRA_TASKS_MAX, ..base }), []);
    assert_eq!(rest(Sample { tasks: EXTRA_TASKS_MAX + 1, ..base }), [Leak]);
    assert_eq!(rest(Sample { descriptors: 1, ..base }), [Leak]);
    assert_eq!(rest(Sample { memory_kib: EXTRA_MEMORY_KIB_MAX + 1, ..base }), [Leak]);
}

#[test]
fn reports_of_the_processes_are_violations() {
    assert_eq!(found([Event::Corrupt { call: 0 }, Event::Crashed(String::new())]), [CorruptMessage, Crash]);
}
