//! Attacks that open many connections or change the client's address.

use std::{future::pending, net::UdpSocket, time::Duration};

use anyhow::Result;
use futures::future::join_all;
use tokio::time::{interval, sleep, timeout};

use crate::{
    cli::Carrier,
    hostile::{ATTACKER, CONTROL, Hostile, Peer, Request, Windows, arguments, binary, kind, read_frame},
};

pub(super) async fn many(hostile: Hostile) {
    let dialers = (0..DIALERS).map(async |_| {
        let mut peers = Vec::new();
        while peers.len() < 12_000 / DIALERS {
            match timeout(Duration::from_secs(5), hostile.connect(Windows::NARROW)).await {
                Ok(Ok(peer)) => {
                    hostile.log.done(1);
                    peers.push(peer);
                }
                _ => sleep(Duration::from_millis(100)).await,
            }
        }
        pending::<()>().await
    });
    join_all(dialers).await;
}

pub(super) async fn abandoned(hostile: Hostile) {
    loop {
        // Abandons the handshake after sending the first packet.
        match hostile.carrier {
            Carrier::Quic => drop(timeout(Duration::from_micros(100), hostile.handshake(Windows::NARROW)).await),
            Carrier::Tcp => {
                let _stream = hostile.tcp_client_hello().await;
                sleep(Duration::from_micros(100)).await;
            }
        }
        hostile.log.done(1);
    }
}

pub(super) async fn pending_handshakes(hostile: Hostile) {
    match hostile.carrier {
        Carrier::Quic => pending_quic_handshakes(hostile).await,
        Carrier::Tcp => pending_tcp_handshakes(hostile).await,
    }
}

async fn pending_tcp_handshakes(hostile: Hostile) {
    join_all((0..2000).map(async |_| {
        loop {
            let _stream = hostile.tcp_client_hello().await.inspect(|_| hostile.log.done(1));
            sleep(Duration::from_secs(2)).await;
        }
    }))
    .await;
}

async fn pending_quic_handshakes(hostile: Hostile) {
    // The handshakes pass through a relay that drops the server's packets, so they stay pending on the server.
    let Ok(relay) = tokio::net::UdpSocket::bind((ATTACKER, 0)).await else { return };
    let Ok(address) = relay.local_addr() else { return };
    let forward = async {
        let mut packet = vec![0; 64 << 10];
        while let Ok((bytes, from)) = relay.recv_from(&mut packet).await {
            if from != hostile.server && relay.send_to(&packet[..bytes], hostile.server).await.is_ok() {
                hostile.log.done(1);
            }
        }
    };
    let mut relayed = hostile.clone();
    relayed.server = address;
    let dialers = join_all((0..2000).map(async |_| {
        while let Ok(connecting) = relayed.quic_handshake(Windows::NARROW) {
            let _ = timeout(Duration::from_secs(2), connecting).await;
        }
    }));
    tokio::join!(forward, dialers);
}

pub(super) async fn unknown(hostile: Hostile) {
    let Ok(socket) = hostile.endpoint.local_addr().and_then(|address| UdpSocket::bind((address.ip(), 0))) else {
        return;
    };
    // A packet with a short header (RFC 9000, section 17.3.1) and an unknown connection id.
    let datagram = [0x45; 64];
    loop {
        for _ in 0..64 {
            // Ignores send errors, as if the packet had been lost.
            let _ = socket.send_to(&datagram, hostile.server);
        }
        hostile.log.done(64);
        tokio::task::yield_now().await;
    }
}

pub(super) async fn slow_hellos(hostile: Hostile) {
    let hello = [CONTROL, kind::HELLO, 0xff, 0x3f, 0, b'r', b'p', b'c', b'n'];
    join_all((0..1000).map(async |index: u64| {
        sleep(Duration::from_millis(index)).await;
        loop {
            match hostile.handshake(Windows::NARROW).await {
                Ok(link) => {
                    if let Ok((mut send, _receive)) = link.open_bi().await {
                        for byte in hello.iter().chain(std::iter::repeat(&0)) {
                            if send.write_all(&[*byte]).await.is_err() {
                                break;
                            }
                            sleep(Duration::from_secs(1)).await;
                        }
                    }
                    hostile.log_end(&link);
                }
                Err(_) => {
                    hostile.log.refused();
                    sleep(Duration::from_millis(100)).await;
                }
            }
        }
    }))
    .await;
}

pub(super) async fn address_changes(hostile: Hostile) {
    move_every(hostile, Duration::from_secs(1)).await;
}

pub(super) async fn address_flood(hostile: Hostile) {
    move_every(hostile, Duration::from_millis(5)).await;
}

/// Makes calls at regular intervals, and changes the client's address after each `pause`.
async fn move_every(hostile: Hostile, pause: Duration) {
    let calls = hostile.clone().persist(Windows::OPEN, call_steadily);
    let moves = async {
        let mut ticks = interval(pause);
        loop {
            ticks.tick().await;
            // Keeps the old address if no new socket is available.
            if let Ok(address) = hostile.endpoint.local_addr()
                && let Ok(socket) = UdpSocket::bind((address.ip(), 0))
            {
                let _ = hostile.endpoint.rebind(socket);
            }
        }
    };
    tokio::select! {
        () = calls => {}
        () = moves => {}
    }
}

async fn call_steadily(peer: Peer, hostile: Hostile) -> Result<()> {
    let (mut send, mut receive) = peer.lane(&[]).await?;
    let (_control, mut control) = peer.control;
    let told_to_go = async { while read_frame(&mut control).await.is_ok_and(|(kind, _)| kind != kind::GO_AWAY) {} };
    tokio::pin!(told_to_go);
    let request = Request::new("echo", &arguments(Some(("data", &binary(64))))).frame();
    loop {
        send.write_all(&request).await?;
        match timeout(Duration::from_secs(2), read_frame(&mut receive)).await {
            Ok(answer) => {
                answer?;
                hostile.log.done(1);
            }
            Err(_) => {
                hostile.log.broken();
                return Ok(());
            }
        }
        tokio::select! {
            // Reconnects after a `GO_AWAY` frame. No call is in flight at this point.
            () = &mut told_to_go => return Ok(()),
            () = sleep(Duration::from_millis(10)) => {}
        }
    }
}

/// The number of concurrent handshakes.
const DIALERS: usize = 60;
