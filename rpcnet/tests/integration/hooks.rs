//! Hooks for shutdowns, readiness and load.

use std::time::Duration;

use rpcnet::{ErrorKind, RpcError, Server, ShutdownOutcome};
use tokio::{sync::mpsc, time::timeout};

use crate::common::{self, Event, development, rpc, serve};

const PATIENT: Duration = common::TEST_TIMEOUT;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hooks_run_before_draining_and_after_stopping() {
    let (server, mut observer, client) = serve(development()).await;
    let (told, mut heard) = mpsc::unbounded_channel();
    let (on_drain, on_stopped) = (told.clone(), told);
    let late = client.clone();
    server.on_drain(move || async move {
        late.echo("still served".into()).await.expect("no call is refused yet");
        on_drain.send("drains").expect("the test listens");
    });
    server.on_stopped(move || async move { on_stopped.send("has stopped").expect("the test listens") });
    let call = tokio::spawn(client.wait_without_cancel());
    observer.expect(Event::Started).await;
    let shutdown = async {
        assert_eq!(server.shutdown(PATIENT).await, ShutdownOutcome::Complete);
        assert_eq!(heard.try_recv(), Ok("drains"));
        assert_eq!(heard.try_recv(), Ok("has stopped"), "a shutdown waits for it");
    };
    let middle = async {
        timeout(PATIENT, server.monitor().draining()).await.expect("it drains");
        observer.release(1);
    };
    tokio::join!(shutdown, middle);
    call.await.expect("no panic").expect("a response");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_hook_runs_once_and_in_order() {
    let (server, _observer, _client) = serve(development()).await;
    let (told, mut heard) = mpsc::unbounded_channel();
    let (on_drain, on_stopped) = (told.clone(), told);
    server.on_drain(move || async move { on_drain.send("drains").expect("the test listens") });
    server.on_stopped(move || async move { on_stopped.send("has stopped").expect("the test listens") });
    server.start_draining();
    assert_eq!(timeout(PATIENT, heard.recv()).await, Ok(Some("drains")));
    server.shutdown(PATIENT).await;
    server.shutdown_now().await;
    drop(server);
    assert_eq!(heard.recv().await, Some("has stopped"));
    assert_eq!(heard.recv().await, None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failing_hooks_do_not_block_the_shutdown() {
    common::silence_panics();
    let (server, _observer, client) = serve(development()).await;
    drop(client);
    server.on_drain(std::future::pending);
    server.on_drain(|| async { panic!("the handler was told to panic") });
    server.on_stopped(std::future::pending);
    timeout(PATIENT, server.shutdown(Duration::from_secs(1))).await.expect("the shutdown ends");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dropped_server_runs_stop_hooks() {
    let (server, _observer, _client) = serve(development()).await;
    let (told, mut heard) = mpsc::unbounded_channel();
    server.on_stopped(move || async move { told.send(()).expect("the test listens") });
    drop(server);
    assert_eq!(timeout(PATIENT, heard.recv()).await, Ok(Some(())));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stop_hooks_of_a_dropped_server_run_after_its_connections_are_closed() {
    let (server, mut observer, client) = serve(development().with_bind_addr(common::own_addr())).await;
    // The server waits for this handler for a quarter of a second.
    let call = tokio::spawn(client.wait_without_cancel());
    observer.expect(Event::Started).await;
    let (told, mut heard) = mpsc::unbounded_channel();
    let (monitor, addr) = (server.monitor(), server.local_addr());
    server.on_stopped(move || async move {
        let port = std::net::UdpSocket::bind(addr).map(drop).map_err(|error| error.kind());
        told.send((monitor.load().connections, port)).expect("the test listens");
    });
    drop(server);
    assert_eq!(timeout(PATIENT, heard.recv()).await, Ok(Some((0, Ok(())))));
    call.await.expect("no panic").expect_err("the connection was closed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn health_service_names_failing_checks_only_for_trusted_callers() -> Result<(), RpcError> {
    for texts in [None, Some(rpcnet::interceptors::SendErrorTexts)] {
        let server = Server::builder(development().build()?).interceptor(texts).health("1.0").start().await?;
        server.add_readiness_check("database", || Err("no connection".to_owned()));
        let error = rpcnet::health::HealthClient::new(server.channel()).ready().await.expect_err("a check fails");
        assert_eq!(error.to_string().contains("database: no connection"), texts.is_some(), "{error}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn readiness_lists_failing_checks() {
    let (server, _observer, client) = serve(development()).await;
    assert_eq!(server.readiness(), Ok(()));
    server.add_readiness_check("cache", || Ok(()));
    server.add_readiness_check("database", || Err("no connection".to_owned()));
    let not_ready = server.readiness().expect_err("the database check fails");
    assert_eq!(not_ready.reasons, [("database".to_owned(), "no connection".to_owned())]);
    assert_eq!(not_ready.to_string(), "the server is not ready; database: no connection");
    client.echo("a call".into()).await.expect("calls succeed even if the server is not ready");
    server.start_draining();
    assert_eq!(server.readiness().expect_err("it is draining").reasons.len(), 2);
    // The server still accepts calls until the client has read the go-away frame.
    let refused = loop {
        match client.echo("a call".into()).await {
            Ok(_) => {}
            refused => break rpc(refused),
        }
    };
    assert!(matches!(refused.kind(), ErrorKind::Connection | ErrorKind::Draining), "{refused}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn monitor_reports_the_load() {
    let (server, mut observer, client) = serve(development()).await;
    let monitor = server.monitor();
    assert_eq!((monitor.load().calls_in_flight, monitor.load().draining), (0, false));
    let calls = [tokio::spawn(client.wait()), tokio::spawn(client.wait())];
    observer.count(Event::Started, 2).await;
    assert_eq!(monitor.load().calls_in_flight, 2);
    assert!(monitor.load().max_calls >= 2);
    assert!(monitor.measure_scheduling_delay().await < PATIENT);
    for call in calls {
        call.abort();
    }
    server.start_draining();
    assert!(monitor.load().draining);
}
