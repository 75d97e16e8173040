//! Attacks that fill the server's buffers.

use std::{future::pending, time::Duration};

use anyhow::{Result, ensure};
use bytes::Bytes;
use futures::future::{join_all, try_join_all};
use tokio::time::sleep;

use super::swarm;
use crate::{
    cli::Carrier,
    hostile::{CALL, Hostile, Peer, Request, STREAMING, Windows, arguments, binary, frame, kind, number, read_frame},
};

/// Encodes requests whose responses have the given size.
fn downloads(calls: u32, bytes: u64) -> Vec<u8> {
    let arguments = arguments(Some(("bytes", &number(bytes))));
    (0..calls).flat_map(|id| Request::new("download", &arguments).with_id(id).frame()).collect()
}

pub(super) async fn slow_readers(hostile: Hostile) {
    let requests = downloads(15, LARGE.into());
    swarm(hostile, 9, Windows { stream: 64 << 10, connection: 1 << 20 }, async |peer, _| {
        let _lane = peer.lane(&requests).await?;
        let mut answer = peer.link.accept_uni().await?;
        // Reads one response slowly, which the server counts as progress on the whole connection.
        while answer.read_exact(&mut [0; 16 << 10]).await.is_ok() {
            sleep(Duration::from_secs(1)).await;
        }
        pending().await
    })
    .await;
}

pub(super) async fn paused_readers(hostile: Hostile) {
    let requests = downloads(15, LARGE.into());
    swarm(hostile, 9, Windows { stream: 64 << 10, connection: 1 << 20 }, async |peer, _| {
        let _lane = peer.lane(&requests).await?;
        pending().await
    })
    .await;
}

pub(super) async fn answers_at_once(hostile: Hostile) {
    const CALLS: u32 = 17;
    let requests = downloads(CALLS, LARGE.into());
    swarm(hostile, 1, Windows::OPEN, async |peer, hostile| {
        let (mut send, mut receive) = peer.lane(&[]).await?;
        let calls = async {
            loop {
                send.write_all(&requests).await?;
                try_join_all((0..CALLS).map(|_| read_download(&peer))).await?;
                hostile.log.done(CALLS.into());
            }
        };
        // Only errors are small enough to arrive on the lane.
        let failed = tokio::select! {
            failed = calls => failed,
            frame = read_frame(&mut receive) => frame.map(drop),
        };
        hostile.log.broken();
        failed
    })
    .await;
}

/// Reads the next large response at full speed.
async fn read_download(peer: &Peer) -> Result<()> {
    let (mut answer, mut bytes) = (peer.link.accept_uni().await?, 0);
    while let Some(chunk) = answer.read_chunk(usize::MAX).await? {
        bytes += chunk.len();
    }
    ensure!(bytes > LARGE as usize, "a response has only {bytes} bytes");
    Ok(())
}

pub(super) async fn trickled_uploads(hostile: Hostile) {
    let message = arguments(Some(("data", &binary(LARGE))));
    let (most, _) = message.split_at(message.len() - 1000);
    let upload = most.chunks(64 << 10).flat_map(|part| frame(kind::FRAGMENT, part));
    let upload = Bytes::from([Request::new("echo", &[]).frame(), upload.collect()].concat());
    swarm(hostile, 9, Windows::OPEN, async |peer, _| {
        let uploads = join_all((0..16).map(async |_| {
            let (mut send, receive) = peer.open(CALL, &[]).await?;
            send.write_chunk(upload.clone()).await?;
            anyhow::Ok((send, receive))
        }));
        // The server refuses some of the uploads.
        let mut streams: Vec<_> = uploads.await.into_iter().flatten().collect();
        while !streams.is_empty() {
            sleep(Duration::from_secs(5)).await;
            let byte = frame(kind::FRAGMENT, &[7]);
            for (mut send, receive) in std::mem::take(&mut streams) {
                if send.write_all(&byte).await.is_ok() {
                    streams.push((send, receive));
                }
            }
        }
        Ok(())
    })
    .await;
}

pub(super) async fn unread_lanes(hostile: Hostile) {
    let requests = downloads(64, 60_000);
    swarm(hostile, 32, Windows::NARROW, async |peer, _| {
        let _lanes = try_join_all((0..16).map(|_| peer.lane(&requests))).await?;
        pending().await
    })
    .await;
}

pub(super) async fn many_lanes(hostile: Hostile) {
    let request = downloads(1, 15_000);
    swarm(hostile, 600, Windows::NARROW, async |peer, _| {
        let _lanes = try_join_all((0..16).map(|_| peer.lane(&request))).await?;
        pending().await
    })
    .await;
}

pub(super) async fn void_bursts(hostile: Hostile) {
    let burst = frame(kind::VOID, &[0; 80 << 10]);
    swarm(hostile, 230, Windows::NARROW, async |peer, _| {
        let _lanes = try_join_all((0..16).map(|_| peer.lane(&burst))).await?;
        pending().await
    })
    .await;
}

pub(super) async fn unread_uploads(hostile: Hostile) {
    let message = Bytes::from(frame(kind::MESSAGE, &binary(60_000)));
    // A connection of `qmux` stops sending when some of its streams are blocked, before its own window is full.
    let connections = if hostile.carrier == Carrier::Tcp { 12 } else { 9 };
    swarm(hostile, connections, Windows::OPEN, async |peer, hostile| {
        let call = [Request::new("ignore", &[]).frame(), frame(kind::MESSAGE, &arguments(None))].concat();
        let streams = (0..32).map(async |_| {
            let (mut send, _receive) = peer.open(STREAMING, &call).await?;
            loop {
                send.write_chunk(message.clone()).await?;
                hostile.log.done(1);
            }
        });
        try_join_all::<_>(streams).await.map(|_: Vec<()>| ())
    })
    .await;
}

/// The size of large messages in bytes, slightly less than the default maximum.
const LARGE: u32 = 4_000_000;
