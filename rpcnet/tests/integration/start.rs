//! Servers that fail to start release all resources.

use std::{io, net::SocketAddr, pin::pin, sync::Arc};

use futures::poll;
use rpcnet::{ErrorKind, Server};

use crate::common::{development, until};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dropped_start_future_stops_the_server() {
    let held = Arc::new(());
    for threads in [1, 2] {
        let config = development().with_io_threads(threads).build().expect("valid");
        let kept = Arc::clone(&held);
        let builder = Server::builder(config).register("keep", move |_| {
            let kept = Arc::clone(&kept);
            async move { Ok(format!("{kept:?}")) }
        });
        {
            // At this point, a thread has been started, but `start` has not received its result.
            let _ = poll!(pin!(builder.start()));
        }
        until("the handler is let go", || Arc::strong_count(&held) == 1).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn second_server_on_a_port_fails_for_any_number_of_io_threads() {
    for (first, second) in [(1, 1), (1, 2), (2, 1), (2, 2)] {
        let start = |addr: SocketAddr, threads| {
            let config = development().with_bind_addr(addr).with_io_threads(threads).build().expect("valid");
            Server::builder(config).start()
        };
        let server = start(([127, 0, 0, 1], 0).into(), first).await.expect("a free port");
        let error = start(server.local_addr(), second).await.expect_err("the port is taken");
        assert_eq!((error.kind(), error.io_kind()), (ErrorKind::Io, Some(io::ErrorKind::AddrInUse)));
        assert!(!error.to_string().contains("os error"), "the cause is named twice: {error}");
        assert!(error.to_string().contains("the address is in use"), "{first} and {second} threads: {error}");
        server.shutdown_now().await;
    }
}

#[cfg(linux)]
#[test]
fn sockets_grow_with_the_workers_and_exclude_other_servers() {
    for (workers, sockets) in [(1, 1), (2, 1), (8, 7), (64, 32)] {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(workers).enable_all().build();
        runtime.expect("threads").block_on(async {
            let start = |addr| Server::builder(development().with_bind_addr(addr).build().expect("valid")).start();
            let server = start(SocketAddr::new(crate::common::own_addr().ip(), 0)).await.expect("a free port");
            let addr = server.local_addr();
            until("all sockets are listed", || udp_sockets_on(addr) == sockets).await;
            let error = start(addr).await.expect_err("the port is taken");
            assert!(error.to_string().contains("the address is in use"), "{workers} workers: {error}");
            server.shutdown_now().await;
            until("all sockets are closed", || udp_sockets_on(addr) == 0).await;
        });
    }
}

/// Counts the sockets that are bound to `addr`. The system's list can skip entries while other tests close sockets.
#[cfg(linux)]
fn udp_sockets_on(addr: SocketAddr) -> usize {
    let SocketAddr::V4(addr) = addr else { panic!("{addr} is no IPv4 address") };
    let local = format!(": {:08X}:{:04X} ", u32::from_ne_bytes(addr.ip().octets()), addr.port());
    std::fs::read_to_string("/proc/net/udp").expect("a list").matches(&local).count()
}

#[cfg(feature = "tcp")]
#[tokio::test]
async fn closed_port_is_an_io_kind_that_the_text_names_once() {
    let server = Server::builder(development().with_bind_addr(crate::common::own_addr()).build().expect("valid"));
    let server = server.start().await.expect("a free port");
    let addr = server.local_addr();
    server.shutdown_now().await;
    for target in [addr.to_string(), format!("tcp://{addr}")] {
        let config = rpcnet::ClientConfig::development().build().expect("valid");
        let error = rpcnet::Client::connect(target, config).await.expect_err("nothing listens");
        assert_eq!(error.io_kind(), Some(io::ErrorKind::ConnectionRefused), "{error}");
        assert!(error.to_string().matches("os error").count() <= 1, "{error}");
    }
}
