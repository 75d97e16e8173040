//! Attacks with many streams.

use std::{future::pending, time::Duration};

use anyhow::Result;
use futures::FutureExt;
use tokio::time::sleep;

use super::swarm;
use crate::hostile::{CALL, CONTROL, Hostile, Peer, Request, STREAMING, Windows, arguments, frame, kind, number};

/// Encodes a streaming call whose response is an endless stream of items.
fn endless_items() -> Vec<u8> {
    let arguments = arguments(Some(("bytes", &number(1000))));
    [Request::new("items", &[]).frame(), frame(kind::MESSAGE, &arguments)].concat()
}

pub(super) async fn unread(hostile: Hostile) {
    swarm(hostile, 1, Windows::NARROW, hold_calls).await;
}

pub(super) async fn unread_on_four(hostile: Hostile) {
    swarm(hostile, 4, Windows::NARROW, hold_calls).await;
}

async fn hold_calls(peer: Peer, _: Hostile) -> Result<()> {
    hold(&peer, STREAMING, &endless_items()).await
}

pub(super) async fn idle(hostile: Hostile) {
    swarm(hostile, 64, Windows::NARROW, async |peer, _| hold(&peer, CALL, &[]).await).await;
}

pub(super) async fn control(hostile: Hostile) {
    swarm(hostile, 300, Windows::NARROW, async |peer, _| hold(&peer, CONTROL, &[]).await).await;
}

pub(super) async fn reopened(hostile: Hostile) {
    swarm(hostile, 300, Windows::NARROW, async |peer, _| {
        let mut streams = Vec::new();
        while let Some(stream) = peer.open(CALL, &[]).now_or_never() {
            streams.push(stream?);
        }
        // The server needs some time to accept the streams.
        sleep(Duration::from_millis(100)).await;
        Ok(())
    })
    .await;
}

pub(super) async fn refused(hostile: Hostile) {
    // The server counts 8 KiB for each refused stream until its response is acknowledged.
    let call = Request::new("unknown", &[]).frame();
    // A refusal has 14 bytes.
    let windows = Windows { stream: 8, connection: 64 << 10 };
    swarm(hostile, 200, windows, async |peer, _| hold(&peer, CALL, &call).await).await;
}

pub(super) async fn silent(hostile: Hostile) {
    swarm(hostile, 70, Windows::NARROW, async |peer, hostile| {
        let mut streams = Vec::new();
        while streams.len() <= 250
            && let Some(stream) = peer.link.open_bi().now_or_never()
        {
            streams.push(stream?);
        }
        if let Some((send, _)) = streams.last_mut() {
            send.write_all(&[CALL]).await?;
        }
        loop {
            // Sending data on this stream implicitly opens all earlier streams.
            streams.push(peer.open(CALL, &[]).await?);
            hostile.log.done(1);
            sleep(Duration::from_millis(100)).await;
        }
    })
    .await;
}

/// Opens 1,000 streams and keeps them open.
async fn hold(peer: &Peer, stream: u8, first: &[u8]) -> Result<()> {
    let mut streams = Vec::new();
    for _ in 0..1000 {
        streams.push(peer.open(stream, first).await?);
    }
    pending().await
}

pub(super) async fn reset_calls(hostile: Hostile) {
    let call = [&[STREAMING], &endless_items()[..]].concat();
    swarm(hostile, 1, Windows::OPEN, async |peer, hostile| reset(&peer, &hostile, &call).await).await;
}

pub(super) async fn reset_empty(hostile: Hostile) {
    swarm(hostile, 1, Windows::OPEN, async |peer, hostile| reset(&peer, &hostile, &[]).await).await;
}

/// Opens and resets streams without a pause.
async fn reset(peer: &Peer, hostile: &Hostile, first: &[u8]) -> Result<()> {
    let mut streams = Vec::new();
    loop {
        for _ in 0..BATCH {
            let (mut send, receive) = peer.link.open_bi().await?;
            send.write_all(first).await?;
            streams.push((send, receive));
        }
        // Lets the connection send the data. A reset discards data that is still queued.
        tokio::task::yield_now().await;
        for (send, receive) in streams.drain(..) {
            send.reset()?;
            receive.stop()?;
        }
        hostile.log.done(BATCH);
    }
}

/// The number of streams in a batch: half the number of streams that a server allows at once.
const BATCH: u64 = 512;
