//! The threads on which handlers block or compute belong to the runtime.

use std::{
    sync::{Arc, OnceLock, mpsc},
    thread,
    time::Duration,
};

use futures::future::try_join_all;
use rpcnet::prelude::*;
use tokio::{
    runtime::Builder,
    sync::Semaphore,
    task::block_in_place,
    time::{sleep, timeout},
};

use crate::common::{self, application::Application, development};

struct Database {
    stalled_queries: Semaphore,
    is_back: OnceLock<()>,
}

/// Stalls 750 calls, which are spread over `servers` with `methods` each, and calls another method meanwhile.
async fn check_answer_during_a_stall(servers: usize, methods: usize, earlier_calls: usize) {
    const CALLS: usize = 750;
    const STALLED_MIN: u32 = 200;
    /// A handler that can start does so within this time.
    const GROWTH_TIME: Duration = Duration::from_secs(1);
    let application = Application::with_workers(2);
    let database = Arc::new(Database { stalled_queries: Semaphore::new(0), is_back: OnceLock::new() });
    let mut running = Vec::new();
    let mut routes = Vec::new();
    for _ in 0..servers {
        let mut server = Server::builder(development().build().expect("valid"));
        for method in 0..methods {
            let database = Arc::clone(&database);
            server = server.register(format!("query{method}"), move |request| {
                let database = Arc::clone(&database);
                async move {
                    block_in_place(|| {
                        if request == "stall" {
                            database.stalled_queries.add_permits(1);
                            database.is_back.wait();
                        }
                    });
                    Ok("")
                }
            });
        }
        let server = application.start(server.register("version", |_| async { Ok("1") })).await;
        let client = common::raw_client(&server).await;
        routes.extend((0..methods).map(|method| (client.clone(), format!("query{method}"))));
        running.push(server);
    }
    let bystander = common::raw_client(&running[0]).await;
    for (client, method) in routes.iter().cycle().take(earlier_calls) {
        client.call(method, "").await.expect("a response");
    }
    let routes = routes.into_iter().cycle().take(CALLS);
    let calls = routes.map(|(client, method)| async move { client.call(&method, "stall").await });
    let calls = tokio::spawn(try_join_all(calls.collect::<Vec<_>>()));
    database.stalled_queries.acquire_many(STALLED_MIN).await.expect("never closed").forget();
    while let Ok(permit) = timeout(GROWTH_TIME, database.stalled_queries.acquire()).await {
        permit.expect("never closed").forget();
    }
    let answer = timeout(Duration::from_secs(10), bystander.call("version", "")).await;
    database.is_back.set(()).expect("set once");
    assert_eq!(answer.expect("the runtime works").expect("a response"), "1");
    calls.await.expect("no panic").expect("all calls complete");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_answers_while_three_methods_are_blocked() {
    check_answer_during_a_stall(1, 3, 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_answers_while_three_servers_of_its_runtime_are_blocked() {
    check_answer_during_a_stall(3, 1, 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_answers_while_a_method_blocks_that_was_quick() {
    check_answer_during_a_stall(1, 1, 200).await;
}

#[test]
fn computing_handler_can_use_timers_until_its_runtime_has_ended() {
    /// Without a wait for the handler, a runtime stops its timers within this time.
    const COMPUTATION: Duration = Duration::from_millis(200);
    let runtime = Builder::new_multi_thread().worker_threads(2).enable_all().build().expect("a runtime");
    let (report, reports) = mpsc::channel();
    let server = Server::builder(development().build().expect("valid")).register("compute", move |_| {
        let report = report.clone();
        async move {
            report.send("started").expect("the test runs");
            thread::sleep(COMPUTATION);
            let _ = futures::poll!(std::pin::pin!(sleep(Duration::from_secs(1))));
            report.send("has a timer").expect("the test runs");
            Ok("")
        }
    });
    let server = runtime.block_on(server.start()).expect("a free port");
    let client = runtime.block_on(common::raw_client(&server));
    runtime.spawn(async move { client.call("compute", "").await });
    assert_eq!(reports.recv(), Ok("started"));
    drop(runtime);
    assert_eq!(reports.try_recv(), Ok("has a timer"));
}
