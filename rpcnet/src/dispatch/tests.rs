use std::{future::pending, sync::atomic::AtomicUsize};

use bytes::Bytes;
use futures::future::join_all;
use tokio::runtime::Builder;

use super::{handler_task::HandlerTask, *};
use crate::{
    call::Origin,
    carrier::memory,
    limits::{Accounts, ServerLimits},
    proto::Encoding,
};

/// A server with one method, which responds with the number of handlers that have started before.
struct Counter {
    router: Arc<Router>,
    accounts: Arc<Accounts>,
}

impl Counter {
    fn new() -> Self {
        let (mut router, started) = (Router::default(), AtomicUsize::new(0));
        let count = move |_| std::future::ready(Ok(Bytes::from(started.fetch_add(1, Ordering::Relaxed).to_string())));
        router.add_raw("count".into(), count, Arc::new(())).expect("a new method");
        Self { router: Arc::new(router), accounts: Arc::new(Accounts::new(ServerLimits::default(), 1)) }
    }

    /// Returns the gate of a new peer.
    fn gate(&self, application: &Handle) -> Gate {
        let [(connection, _), _] = memory::pair();
        Gate::of_connection(&self.router, application, &Share::new(&self.accounts, connection, None))
    }
}

fn head() -> RequestHead {
    RequestHead::new(0, 0, crate::call::method_id("count"))
}

fn start(gate: &Gate) -> HandlerTask<Reply> {
    let (route, metadata) = gate.admit(&head(), Arrival::Unary).expect("admitted");
    let context = Context::new(route.name, None, true, Origin::default(), metadata);
    let call = EncodedCall::new(route.id, Bytes::new(), Encoding::MessagePack);
    gate.start_unary(gate.prepare(route, call, context, Instant::now()), |reply| reply)
}

async fn position(mut call: HandlerTask<Reply>) -> usize {
    String::from_utf8_lossy(call.reply().await.message.as_slice()).parse().expect("a number")
}

#[tokio::test]
async fn handlers_of_a_busy_peer_delay_others_only_briefly() {
    let server = Counter::new();
    let [busy, other] = [(); 2].map(|()| server.gate(&Handle::current()));
    let calls: Vec<_> = (0..1000).map(|_| start(&busy)).collect();
    assert_eq!(position(start(&other)).await, 16);
    assert!(join_all(calls.into_iter().map(position)).await.is_sorted(), "a peer's calls start in order");
}

#[tokio::test]
async fn cancelled_call_does_not_wait_for_the_handlers_of_its_peer() {
    let server = Counter::new();
    let gate = server.gate(&Handle::current());
    let starts = gate.share.as_ref().expect("a connection").starts();
    let _all = starts.acquire_many(16).await.expect("open");
    let mut call = start(&gate);
    call.cancel();
    assert_eq!(call.reply().await.status, Status::CancelledBeforeStart);
}

#[tokio::test(start_paused = true)]
async fn blocked_io_thread_does_not_stall_the_calls_of_its_peer_on_other_threads() {
    let (server, runtime) = (Counter::new(), Handle::current());
    let share = server.gate(&runtime).share.expect("a connection");
    let io_thread = Builder::new_current_thread().build().expect("a runtime");
    let blocked = {
        let _entered = io_thread.enter();
        share.starts()
    };
    io_thread.shutdown_background();
    let _all = blocked.acquire_many(16).await.expect("open");
    let call = start(&Gate::of_connection(&server.router, &runtime, &share));
    assert_eq!(tokio::time::timeout(std::time::Duration::from_secs(1), position(call)).await, Ok(0));
}

#[tokio::test]
async fn shutdown_of_the_runtime_ends_all_waiting_calls_as_never_run() {
    let (server, application) = (Counter::new(), Builder::new_current_thread().build().expect("a runtime"));
    let gate = server.gate(application.handle());
    let mut calls: Vec<_> = (0..100).map(|_| start(&gate)).collect();
    application.shutdown_background();
    let replies = join_all(calls.iter_mut().map(HandlerTask::reply)).await;
    assert!(replies.iter().all(|reply| reply.status == Status::Draining));
}

#[tokio::test]
async fn refuses_a_call_of_the_wrong_kind_alike_on_a_connection_and_in_process() {
    let mut router = Router::default();
    router.add_raw("count".into(), |_| pending(), Arc::new(())).expect("a new method");
    let server = Counter { router: Arc::new(router), ..Counter::new() };
    for gate in [server.gate(&Handle::current()), Gate::in_process(&server.router, None)] {
        let refusal = gate.admit(&head(), Arrival::Streaming).err().expect("refused");
        assert_eq!(refusal.status, Status::MalformedRequest);
        assert_eq!(refusal.message.as_slice(), b"`count` is a unary method, but was called as a streaming one");
    }
    assert!(server.accounts.refusals.iter().any(|refusal| refusal == ("malformed", 1)));
}
