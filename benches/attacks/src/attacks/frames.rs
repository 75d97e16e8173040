//! Attacks with small frames, packets and windows.

use anyhow::Result;
use bytes::Bytes;
use futures::future::try_join_all;

use super::swarm;
use crate::hostile::{
    CALL, Hostile, Request, STREAMING, SendStream, Windows, arguments, binary, frame, kind, number, read_frame,
};

/// Writes the same frames repeatedly.
pub(super) async fn flood(send: &mut SendStream, hostile: &Hostile, frames: &[u8]) -> Result<()> {
    let batch = Bytes::from(frames.repeat(1000));
    loop {
        send.write_chunk(batch.clone()).await?;
        hostile.log.done(1000);
    }
}

pub(super) async fn pings(hostile: Hostile) {
    swarm(hostile, 1, Windows::OPEN, async |peer, hostile| {
        let (mut send, mut receive) = peer.control;
        let ping = frame(kind::PING, b"attacker");
        let read = async {
            while receive.read_chunk(usize::MAX).await?.is_some() {}
            anyhow::Ok(())
        };
        tokio::try_join!(flood(&mut send, &hostile, &ping), read).map(|_| ())
    })
    .await;
}

pub(super) async fn unread_pongs(hostile: Hostile) {
    swarm(hostile, 32, Windows::NARROW, async |mut peer, hostile| {
        flood(&mut peer.control.0, &hostile, &frame(kind::PING, b"attacker")).await
    })
    .await;
}

pub(super) async fn void(hostile: Hostile) {
    swarm(hostile, 1, Windows::OPEN, async |peer, hostile| {
        let (mut send, _receive) = peer.lane(&[]).await?;
        flood(&mut send, &hostile, &frame(kind::VOID, &[])).await
    })
    .await;
}

pub(super) async fn tiny_fragments(hostile: Hostile) {
    let message = arguments(Some(("data", &binary(1_000_000))));
    let mut parts: Vec<u8> = message.iter().flat_map(|byte| [kind::FRAGMENT, 1, 0, 0, *byte]).collect();
    let last = parts.len() - 5;
    parts[last] = kind::MESSAGE;
    let call = Bytes::from([Request::new("echo", &[]).frame(), parts].concat());
    swarm(hostile, 1, Windows::OPEN, async |peer, hostile| {
        let callers = (0..4).map(async |_| {
            loop {
                let (mut send, mut receive) = peer.open(CALL, &[]).await?;
                send.write_chunk(call.clone()).await?;
                read_frame(&mut receive).await?;
                hostile.log.done(1);
            }
        });
        try_join_all(callers).await.map(|_: Vec<()>| ())
    })
    .await;
}

pub(super) async fn empty_fragments(hostile: Hostile) {
    swarm(hostile, 1, Windows::OPEN, async |peer, hostile| {
        let (mut send, _receive) = peer.open(CALL, &Request::new("echo", &[]).frame()).await?;
        flood(&mut send, &hostile, &frame(kind::FRAGMENT, &[])).await
    })
    .await;
}

pub(super) async fn tiny_packets(hostile: Hostile) {
    let request = Request::new("echo", &arguments(Some(("data", &binary(64))))).frame();
    swarm(hostile, 1, Windows::OPEN, async |peer, hostile| {
        let (mut send, mut receive) = peer.lane(&[]).await?;
        loop {
            for byte in &request {
                send.write_all(&[*byte]).await?;
                // Lets the connection send this byte before the next is written, so that it gets its own packet.
                tokio::task::yield_now().await;
            }
            read_frame(&mut receive).await?;
            hostile.log.done(1);
        }
    })
    .await;
}

pub(super) async fn tiny_windows(hostile: Hostile) {
    let arguments = frame(kind::MESSAGE, &arguments(Some(("bytes", &number(1000)))));
    let call = [Request::new("items", &[]).frame(), arguments].concat();
    swarm(hostile, 1, Windows::NARROW, async |peer, hostile| {
        let streams = (0..64).map(async |_| {
            let (_send, mut receive) = peer.open(STREAMING, &call).await?;
            while receive.read_chunk(16).await?.is_some() {
                hostile.log.done(1);
            }
            anyhow::Ok(())
        });
        try_join_all(streams).await.map(|_| ())
    })
    .await;
}
