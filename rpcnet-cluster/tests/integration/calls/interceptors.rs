//! Tests of interceptors around the calls of a cluster client, and around their attempts.

use std::{
    net::SocketAddr,
    sync::{Arc, Mutex},
};

use rpcnet::{
    Channel, ErrorKind, Executed, RpcError, Server,
    interceptors::{Call, CallEnd, InjectFaults, Interceptor, ObserveCalls, RequireBearerToken, SendBearerToken},
    prelude::*,
};

use super::limited_workers::client_of;
use super::workers::{WorkClient, WorkServer, Worker, rpc};
use crate::common::network;

async fn serve(name: &str, interceptor: impl Interceptor) -> (Worker, Server) {
    let worker = Worker::new(name);
    let config = network::server().build().expect("a valid configuration");
    let builder = Server::builder(config).interceptor(interceptor).service(WorkServer::new(worker.clone()));
    (worker, builder.start().await.expect("a free port"))
}

type Ends = Arc<Mutex<Vec<(Option<SocketAddr>, Option<ErrorKind>)>>>;

fn observe() -> (impl Interceptor, Ends) {
    let ends = Ends::default();
    let seen = Arc::clone(&ends);
    let observe = ObserveCalls::new(move |end: &CallEnd<'_>| {
        seen.lock().expect("no panic").push((end.peer_addr, end.error.map(RpcError::kind)));
    });
    (observe, ends)
}

#[test]
fn interceptors_run_for_each_call_or_for_each_attempt() {
    network::run(async {
        let overloaded = |_: &mut Call| Err(RpcError::overloaded("too much to do"));
        let workers = [serve("a", overloaded).await, serve("b", ()).await];
        let [a, b] = [&workers[0], &workers[1]].map(|(_, server)| Some(server.local_addr()));
        let cluster = client_of(&workers).0.start();
        let channel = cluster.channel("");
        channel.wait_for_workers(2).await.expect("both run");

        let ((calls, call_ends), (attempts, attempt_ends)) = (observe(), observe());
        let client = WorkClient::new(channel.with_attempt_interceptor(attempts).with_interceptor(calls));
        let take = |ends: &Ends| std::mem::take(&mut *ends.lock().expect("no panic"));

        assert_eq!(client.name().await.expect("the other worker responds"), "b");
        assert_eq!(take(&call_ends), [(None, None)]);
        assert_eq!(take(&attempt_ends), [(a, Some(ErrorKind::Overloaded)), (b, None)]);

        let mut items = client.count(7).await.expect("the other worker responds");
        assert_eq!(items.next().await.expect("an item").expect("a number"), ("b".to_owned(), 7));
        assert_eq!(take(&call_ends), []);
        assert_eq!(take(&attempt_ends), [(a, Some(ErrorKind::Overloaded))], "the second one continues");
        drop(items);
        assert_eq!(take(&call_ends), [(None, Some(ErrorKind::Cancelled))]);
        assert_eq!(take(&attempt_ends), [(b, Some(ErrorKind::Cancelled))]);
    });
}

#[test]
fn observer_learns_that_a_failing_worker_gets_no_more_calls() {
    network::run(async {
        let faults = InjectFaults::new().with_error(1.0, ErrorKind::Internal, Executed::Yes);
        let workers = [serve("a", faults).await, serve("b", ()).await];
        let (builder, seen) = client_of(&workers);
        let cluster = builder.start();
        let channel = cluster.channel("");
        channel.wait_for_workers(2).await.expect("both run");
        let client = WorkClient::new(channel);
        while client.name_once().await.is_err() {}
        seen.until("the worker to be ejected", |seen| seen.ejected == ["a"]).await;
    });
}

#[test]
fn unauthenticated_calls_are_not_retried_at_other_workers() {
    network::run(async {
        let workers = [
            serve("a", RequireBearerToken::one_of(["secret"])).await,
            serve("b", RequireBearerToken::one_of(["secret"])).await,
        ];
        let cluster = client_of(&workers).0.start();
        let channel = cluster.channel("");
        channel.wait_for_workers(2).await.expect("both run");

        let (attempts, ends) = observe();
        let channel = channel.with_attempt_interceptor(attempts);
        let client = WorkClient::new(channel.clone());
        assert_eq!(rpc(client.name().await).kind(), ErrorKind::Unauthenticated);
        assert_eq!(rpc(client.count(1).await).kind(), ErrorKind::Unauthenticated);
        assert_eq!(ends.lock().expect("no panic").len(), 2);

        let client = WorkClient::new(channel.with_interceptor(SendBearerToken::new("secret").expect("short enough")));
        assert_eq!(client.name().await.expect("a response"), "a");
    });
}

#[test]
fn errors_of_attempt_interceptors_are_final() {
    network::run(async {
        let workers = [serve("a", ()).await, serve("b", ()).await];
        let (builder, seen) = client_of(&workers);
        let cluster = builder.start();
        let channel = cluster.channel("");
        channel.wait_for_workers(2).await.expect("both run");
        for kind in [ErrorKind::Connection, ErrorKind::Overloaded] {
            // For example, an interceptor may get this error from a server that issues tokens.
            let refuse = move |_: &mut Call| Err(RpcError::of_channel(kind, Executed::No, "no token"));
            let client = WorkClient::new(channel.clone().with_attempt_interceptor(refuse));
            for error in [rpc(client.name().await), rpc(client.count(1).await)] {
                assert_eq!((error.kind(), error.executed()), (kind, Executed::No), "{error}");
            }
        }
        let seen = seen.now();
        assert_eq!((seen.retries, seen.disconnected.len()), (0, 0), "{seen:?}");
    });
}
