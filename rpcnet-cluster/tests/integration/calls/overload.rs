//! Tests of retry budgets and load shedding with workers that refuse calls.

use std::time::Duration;

use futures::future::join_all;
use rpcnet::{ErrorKind, Executed, RpcError, Server, interceptors::Call};
use rpcnet_cluster::{ClusterClient, LoadBalancingStrategy, StaticWorkers, WorkerInfo};
use tokio::sync::watch;

use super::limited_workers::{Limit, client_of, client_of_infos, describe, occupy, workers};
use super::workers::{WorkClient, WorkServer, Worker, client_config, connected, rpc, serve_at};
use crate::common::{network, reserved_addr, within};

#[test]
fn calls_refused_by_an_overloaded_worker_are_retried() {
    network::run(async {
        let workers = workers(&[("a", Limit::One), ("b", Limit::Default)]).await;
        let _occupied = occupy(&workers[0]).await;
        let (builder, seen) = client_of(&workers);
        let cluster = builder.start();
        let client = connected(&cluster, "", 2).await;
        for _ in 0..5 {
            assert_eq!(within("a response", client.name_once()).await.expect("there is another"), "b");
        }
        assert_eq!((seen.now().attempts, seen.now().retries), (10, 5));
    });
}

#[test]
fn retries_stop_at_the_limit_of_attempts() {
    network::run(async {
        let workers = workers(&[("a", Limit::One), ("b", Limit::One), ("c", Limit::One)]).await;
        let mut occupied = Vec::new();
        for worker in &workers {
            occupied.push(occupy(worker).await);
        }
        let (builder, seen) = client_of(&workers);
        let cluster = builder.with_max_attempts(2).start();
        let client = connected(&cluster, "", 3).await;
        let error = rpc(within("an error", client.name()).await);
        assert_eq!((error.kind(), error.executed(), error.worker()), (ErrorKind::Overloaded, Executed::No, Some("b")));
        assert_eq!(seen.now().attempts, 2);
    });
}

#[test]
fn no_retries_without_a_retry_budget() {
    network::run(async {
        let workers = workers(&[("a", Limit::One), ("b", Limit::Default)]).await;
        let _occupied = occupy(&workers[0]).await;
        let (builder, seen) = client_of(&workers);
        let cluster = builder.with_retry_budget(0.0, 0).start();
        let client = connected(&cluster, "", 2).await;
        let error = rpc(within("an error", client.name()).await);
        assert_eq!((error.kind(), error.worker()), (ErrorKind::Overloaded, Some("a")));
        assert_eq!(seen.now().attempts, 1);
    });
}

#[test]
fn calls_succeed_while_half_of_the_workers_refuse_calls() {
    network::run(async {
        // Enough calls to exhaust the retry budget if half of them were refused.
        const CALLS: u32 = 1_000;
        let limits = [("a", Limit::One), ("b", Limit::One), ("c", Limit::Default), ("d", Limit::Default)];
        for strategy in [
            LoadBalancingStrategy::RoundRobin,
            LoadBalancingStrategy::Random,
            LoadBalancingStrategy::LeastRequest,
            LoadBalancingStrategy::PeakEwma,
            LoadBalancingStrategy::Weighted,
        ] {
            let workers = workers(&limits).await;
            let _occupied = [occupy(&workers[0]).await, occupy(&workers[1]).await];
            let (builder, seen) = client_of(&workers);
            let cluster = builder.with_strategy(strategy).start();
            let client = connected(&cluster, "", 4).await;
            for call in 0..CALLS {
                let result = within("a response", client.name_once()).await;
                let retries = seen.now().retries;
                assert!(result.is_ok(), "{strategy:?}, call {call} after {retries} retries: {result:?}");
            }
        }
    });
}

#[test]
fn every_call_reaches_each_refusing_worker_by_default() {
    network::run(async {
        const CALLS: u32 = 300;
        let workers = workers(&[("a", Limit::One), ("b", Limit::One)]).await;
        let _occupied = [occupy(&workers[0]).await, occupy(&workers[1]).await];
        let (builder, seen) = client_of(&workers);
        let cluster = builder.start();
        let client = connected(&cluster, "", 2).await;
        for _ in 0..CALLS {
            assert_eq!(rpc(within("an error", client.name()).await).kind(), ErrorKind::Overloaded);
        }
        assert_eq!(seen.now().attempts, 2 * CALLS);
    });
}

#[test]
fn load_shedding_is_separate_for_each_filter() {
    network::run(async {
        const CALLS: u32 = 200;
        let workers = workers(&[("busy", Limit::One), ("idle", Limit::Default)]).await;
        let _occupied = occupy(&workers[0]).await;
        let (builder, seen) = client_of(&workers);
        let cluster = builder.with_max_attempts(1).with_load_shedding(true).start();
        let busy = connected(&cluster, "role=busy", 1).await;
        let idle = connected(&cluster, "role=idle", 1).await;
        for _ in 0..CALLS {
            assert_eq!(rpc(within("an error", busy.name()).await).kind(), ErrorKind::Overloaded);
        }
        let sent = seen.now().attempts;
        // The client sends all calls until it notices the overload, and then ever fewer.
        assert!((1..CALLS / 2).contains(&sent), "{sent}");
        for _ in 0..CALLS {
            within("a response", idle.name()).await.expect("the worker is idle");
        }
    });
}

#[test]
fn an_overloaded_method_does_not_cause_calls_of_other_methods_to_be_rejected() {
    network::run(async {
        const CALLS: u32 = 200;
        let refuse_names = |call: &mut Call| match call.method().full_name() {
            "Work.name" => Err(RpcError::overloaded("too many calls")),
            _ => Ok(()),
        };
        let worker = Worker::new("one");
        let server = Server::builder(network::server().build().expect("a valid configuration"));
        let server = server.interceptor(refuse_names).service(WorkServer::new(worker.clone())).start().await;
        let workers = [(worker, server.expect("a free port"))];
        let (builder, seen) = client_of(&workers);
        let cluster = builder.with_load_shedding(true).start();
        let client = connected(&cluster, "", 1).await;
        for _ in 0..CALLS {
            assert_eq!(rpc(within("an error", client.name()).await).kind(), ErrorKind::Overloaded);
        }
        assert!(seen.now().attempts < CALLS / 2, "{}", seen.now().attempts);
        for _ in 0..CALLS {
            within("a response", client.name_once()).await.expect("this method is not overloaded");
        }
    });
}

#[test]
fn retry_budgets_are_separate_for_each_filter() {
    network::run(async {
        let workers = workers(&[("busy", Limit::One), ("idle", Limit::One), ("spare", Limit::Default)]).await;
        let _occupied = [occupy(&workers[0]).await, occupy(&workers[1]).await];
        let (builder, seen) = client_of(&workers);
        // The budget allows ten retries in ten seconds.
        let cluster = builder.with_retry_budget(0.0, 1).with_load_shedding(false).start();
        let busy = connected(&cluster, "role!=idle", 2).await;
        let all = connected(&cluster, "role!=busy", 2).await;
        for _ in 0..10 {
            within("a result", busy.name()).await.expect("there is a budget");
        }
        assert_eq!(rpc(busy.name().await).kind(), ErrorKind::Overloaded, "the budget is exhausted");
        let spent = seen.now().retries;
        assert_eq!(within("a response", all.name()).await.expect("it has a budget"), "spare");
        assert_eq!(seen.now().retries, spent + 1);
    });
}

#[test]
fn load_shedding_also_applies_to_streams() {
    network::run(async {
        const STREAMS: u32 = 200;
        let workers = workers(&[("busy", Limit::One)]).await;
        let _occupied = occupy(&workers[0]).await;
        let (builder, seen) = client_of(&workers);
        let cluster = builder.with_load_shedding(true).start();
        let client = connected(&cluster, "", 1).await;
        let mut shed = 0;
        for _ in 0..STREAMS {
            let error = rpc(within("an error", client.count(0)).await);
            assert_eq!((error.kind(), error.executed()), (ErrorKind::Overloaded, Executed::No), "{error}");
            shed += u32::from(error.worker().is_none());
        }
        assert_eq!(seen.now().attempts + shed, STREAMS);
        assert!(shed > STREAMS / 2, "{shed}");
    });
}

#[test]
fn wait_for_ready_waits_for_an_unreachable_worker() {
    network::run(async {
        let worker = Worker::new("late");
        let addr = reserved_addr();
        let config = network::client().with_wait_for_ready(true).build().expect("valid");
        let (builder, seen) = client_of_infos(vec![describe(&worker, addr)], config);
        let cluster = builder.with_connect_timeout(Duration::from_secs(2)).start();
        let client = WorkClient::new(cluster.channel(""));
        let call = tokio::spawn(client.name());
        seen.until("the first failed connection attempt", |seen| seen.unreachable > 0).await;
        let _server = serve_at(&worker, addr).await;
        assert_eq!(within("a response", call).await.expect("no panic").expect("it has waited"), "late");
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_whose_response_was_discarded_are_not_repeated() {
    const CALLS: usize = 16;
    let runs = watch::Sender::new([0; CALLS]);
    // Each method is called once, so a server cannot expect the size of its response.
    let methods: Vec<_> = (0..CALLS).map(|number| format!("Work.large{number}")).collect();
    let mut servers = Vec::new();
    for _ in 0..2 {
        // Twice the budget holds four of the responses.
        let config = network::server().with_memory_budget(8 * 1024 * 1024).build().expect("valid");
        let runs = runs.clone();
        let large = move |call: bytes::Bytes| {
            runs.send_modify(|runs| runs[usize::from(call[0])] += 1);
            let mut runs = runs.subscribe();
            async move {
                let all_run = runs.wait_for(|runs| runs.iter().all(|runs| *runs > 0)).await;
                all_run.map(|_| vec![0; 4_000_000]).map_err(|_| RpcError::application("the test has ended"))
            }
        };
        let server =
            methods.iter().fold(Server::builder(config), |server, name| server.register(name.clone(), large.clone()));
        servers.push(server.start().await.expect("a free port"));
    }
    let workers = StaticWorkers::new(servers.iter().map(|server| WorkerInfo::at(server.local_addr())));
    let cluster = ClusterClient::new(workers, client_config());
    let channel = cluster.channel("");
    within("connections", channel.wait_for_workers(2)).await.expect("a valid filter");
    let calls = join_all(methods.iter().zip(0_u8..).map(|(name, number)| channel.call(name, vec![number])));
    let errors: Vec<_> = within("responses", calls).await.into_iter().filter_map(Result::err).collect();
    assert!(!errors.is_empty(), "no response was discarded");
    for error in errors {
        assert_eq!((error.kind(), error.executed()), (ErrorKind::Overloaded, Executed::Yes), "{error}");
    }
    assert_eq!(*runs.borrow(), [1; CALLS]);
}
