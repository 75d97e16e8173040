//! Tests of hedged calls whose workers fail or are at their limit.

use std::{net::SocketAddr, pin::pin, sync::Arc, time::Duration};

use futures::poll;
use rpcnet::{
    Channel, ErrorKind, Executed, RpcError, Server,
    interceptors::{Call, Interceptor, Next, Success},
};
use rpcnet_cluster::ClusterClient;
use tokio::sync::Notify;

use super::limited_workers::{Limit, client_of, occupy_by, workers};
use super::workers::{WorkClient, WorkServer, Worker, connected, rpc, serve_at};
use crate::common::{network, until, within};

/// The deadline of the calls. The hedged attempt is sent after half of it, and the other half is enough for the rest of
/// a test.
const DEADLINE: Duration = Duration::from_secs(12);

fn has_call_in_flight(cluster: &ClusterClient, name: &str) -> bool {
    cluster.all_workers().iter().any(|worker| worker.id().as_str() == name && worker.in_flight() > 0)
}

#[test]
fn hedged_attempts_skip_workers_at_their_limit() {
    network::run(async {
        let workers = workers(&[("a", Limit::Default), ("b", Limit::OnePerConnection), ("c", Limit::Default)]).await;
        let (builder, seen) = client_of(&workers);
        let cluster = builder.with_hedging(true).with_max_hedge_ratio(0.0).start();
        let client = connected(&cluster, "", 3).await.with_timeout(DEADLINE);
        let _waits = occupy_by(&cluster, &workers[1].0).await;
        workers[2].0.release(1);
        assert_eq!(within("a response", client.wait()).await.expect("it is not given up"), "c");
        assert_eq!(seen.now().hedges, 1);
    });
}

/// Refuses a call when the test says so.
struct RefuseLater(Arc<Notify>);

impl Interceptor for RefuseLater {
    async fn intercept(&self, _: &mut Call, _: impl Next) -> Result<Success, RpcError> {
        self.0.notified().await;
        Err(RpcError::overloaded("the test refuses the call"))
    }
}

#[test]
fn refused_hedge_after_a_lost_first_attempt_reports_maybe_executed() {
    network::run(async {
        let mut workers = workers(&[("a", Limit::Default)]).await;
        let (second, refuse) = (Worker::new("b"), Arc::new(Notify::new()));
        let server = Server::builder(network::server().build().expect("valid"));
        let server = server.interceptor(RefuseLater(Arc::clone(&refuse))).service(WorkServer::new(second.clone()));
        workers.push((second, server.start().await.expect("a free port")));
        let (builder, seen) = client_of(&workers);
        let cluster = builder.with_hedging(true).start();
        let client = connected(&cluster, "", 2).await.with_timeout(DEADLINE);
        let call = tokio::spawn(client.wait());
        until("the call to arrive", || workers[0].0.begun() == 1).await;
        until("the hedged attempt", || has_call_in_flight(&cluster, "b")).await;
        within("the first worker to stop", workers[0].1.shutdown_now()).await;
        seen.until("the first attempt to fail", |seen| seen.attempts == 1).await;
        refuse.notify_one();
        let error = rpc(within("an error", call).await.expect("no panic"));
        assert_eq!(error.kind(), ErrorKind::Overloaded, "{error}");
        assert_eq!((error.executed(), error.worker()), (Executed::Maybe, Some("b")), "{error}");
        assert_eq!(workers[1].0.begun(), 0);
    });
}

#[test]
fn hedged_call_is_not_retried_at_reconnected_workers() {
    network::run(async {
        let workers = workers(&[("a", Limit::Default), ("b", Limit::Default)]).await;
        let (builder, seen) = client_of(&workers);
        let cluster = builder.with_hedging(true).start();
        let client = connected(&cluster, "", 2).await.with_timeout(DEADLINE);
        let mut call = pin!(client.wait());
        assert!(poll!(&mut call).is_pending());
        let both =
            async { until("both attempts to arrive", || workers.iter().all(|(worker, _)| worker.begun() == 1)).await };
        tokio::select! {
            _ = &mut call => panic!("the call ended early"),
            () = both => {}
        }
        // The call is not polled again before both attempts are lost and one worker is back.
        within("the server to stop", workers[1].1.shutdown_now()).await;
        within("the server to stop", workers[0].1.shutdown_now()).await;
        seen.until("both workers to be disconnected", |seen| seen.disconnected.len() == 2).await;
        let _again = serve_at(&workers[1].0, workers[1].1.local_addr()).await;
        seen.until("the worker to reconnect", |seen| seen.connected.get("b") == Some(&2)).await;
        let error = rpc(within("an error", call).await);
        assert_eq!((error.kind(), error.executed()), (ErrorKind::Connection, Executed::Maybe), "{error}");
        assert_eq!(workers[1].0.begun(), 1);
    });
}

#[test]
fn large_calls_with_interceptors_are_hedged() {
    network::run(async {
        let workers = workers(&[("a", Limit::Default), ("b", Limit::Default)]).await;
        let (builder, seen) = client_of(&workers);
        let cluster = builder.with_hedging(true).with_max_hedge_ratio(0.0).start();
        connected(&cluster, "", 2).await;
        let client = WorkClient::new(cluster.channel("").with_attempt_interceptor(())).with_timeout(DEADLINE);
        workers[1].0.release(1);
        assert_eq!(within("a response", client.wait_with(vec![0; 100_000])).await.expect("hedged"), "b");
        assert_eq!(seen.now().hedges, 1);
    });
}

#[test]
fn responses_do_not_wait_for_interceptors_of_the_hedged_attempt() {
    network::run(async {
        let workers = workers(&[("a", Limit::Default), ("b", Limit::Default)]).await;
        let cluster = client_of(&workers).0.with_hedging(true).with_max_hedge_ratio(0.0).start();
        connected(&cluster, "", 2).await;
        let second = workers[1].1.local_addr();
        let (begun, worker) = (Arc::new(Notify::new()), workers[0].0.clone());
        let interceptor = HangsAt { addr: second, begun: Arc::clone(&begun) };
        let client = WorkClient::new(cluster.channel("").with_attempt_interceptor(interceptor)).with_timeout(DEADLINE);
        let call = tokio::spawn(client.wait());
        within("the hedged attempt", begun.notified()).await;
        worker.release(1);
        assert_eq!(within("a response", call).await.expect("no panic").expect("a response"), "a");
    });
}

/// An interceptor that blocks all attempts at the worker with the address `addr`.
struct HangsAt {
    addr: SocketAddr,
    begun: Arc<Notify>,
}

impl Interceptor for HangsAt {
    async fn intercept(&self, call: &mut Call, next: impl Next) -> Result<Success, RpcError> {
        if call.peer_addr() == Some(self.addr) {
            self.begun.notify_one();
            return std::future::pending().await;
        }
        next.run(call).await
    }
}
