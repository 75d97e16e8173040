//! The load that a dialing worker puts on a director that is too busy to respond.

use std::{collections::HashSet, net::UdpSocket, time::Duration};

use rpcnet::{ClientConfig, Server, ServerConfig};

#[tokio::test(flavor = "current_thread")]
async fn dialing_worker_starts_two_handshakes_in_three_seconds() {
    let director = UdpSocket::bind("127.0.0.1:0").expect("a free port");
    director.set_nonblocking(true).expect("a socket");
    let target = director.local_addr().expect("an address").into();
    let config = ServerConfig::development().with_bind_addr("127.0.0.1:0").build().expect("valid");
    let worker = Server::builder(config).health("1").start().await.expect("started");
    let config = ClientConfig::development();
    #[cfg(feature = "tcp")]
    let config = config.with_tcp_fallback(false);

    tokio::time::pause();
    let _client = worker.monitor().start_client(target, config.build().expect("valid"));
    tokio::time::sleep(Duration::from_secs(3)).await;

    // Each handshake has a socket of its own.
    let mut senders = HashSet::new();
    let mut datagram = vec![0; u16::MAX.into()];
    while let Ok((bytes, sender)) = director.recv_from(&mut datagram) {
        // An empty datagram only checks whether the port is closed.
        senders.extend((bytes > 0).then_some(sender));
    }
    assert_eq!(senders.len(), 2);
}
