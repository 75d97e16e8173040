//! Cancellation: dropping a call's future cancels its handler.

use std::time::Duration;

use tokio::task::JoinSet;

use crate::common::{self, Event, development, serve, until};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cpu_bound_handler_sees_cancellation() {
    let (_server, mut observer, client) = serve(development()).await;
    let call = tokio::spawn(client.compute());
    observer.expect(Event::Started).await;
    call.abort();
    observer.expect(Event::Finished).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unpolled_future_makes_no_call() {
    let (_server, mut observer, client) = serve(development()).await;
    drop(client.wait());
    client.echo("ping".into()).await.expect("a response");
    let call = tokio::spawn(client.wait());
    observer.expect(Event::Started).await;
    call.abort();
    observer.expect(Event::Dropped).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cancelled_calls_release_all_resources() {
    const IN_FLIGHT: usize = 250;
    // Each round uses all call ids, so a leaked id would prevent the next round from starting.
    let config = development().with_max_unary_calls_per_connection(IN_FLIGHT as u32);
    let (server, mut observer, client) = serve(config).await;
    let patient = client.with_timeout(Duration::from_secs(300));
    for _ in 0..40 {
        let mut calls = JoinSet::new();
        for _ in 0..IN_FLIGHT {
            calls.spawn(patient.wait());
        }
        observer.count(Event::Started, IN_FLIGHT).await;
        calls.shutdown().await;
        observer.count(Event::Dropped, IN_FLIGHT).await;
    }
    until("no call is in flight", || server.calls_in_flight() == 0).await;
    until("no handler is left", || observer.alive() == 0).await;
    client.echo("unharmed".into()).await.expect("a response");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_of_a_disconnected_client_are_cancelled() {
    let (server, mut observer, _client) = serve(development()).await;
    let other = common::connect(&server).await;
    let call = tokio::spawn(other.wait());
    observer.expect(Event::Started).await;
    drop(other);
    call.abort();
    observer.expect(Event::Dropped).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_of_a_disconnected_client_stay_in_flight_until_their_handlers_end() {
    const CALLS: usize = 11;
    let (server, mut observer, _client) = serve(development()).await;
    let other = common::connect(&server).await;
    let mut calls = JoinSet::new();
    for _ in 0..CALLS {
        calls.spawn(other.wait_without_cancel());
    }
    observer.count(Event::Started, CALLS).await;
    drop(other);
    calls.shutdown().await;
    until("the client is disconnected", || server.monitor().load().connections == 1).await;
    observer.release(CALLS - 1);
    until("only the last call counts", || server.calls_in_flight() == 1).await;
    observer.release(1);
    until("no call is in flight", || server.calls_in_flight() == 0).await;
}
