//! Attacks with calls that cost more to serve than to send.

use std::future::pending;

use anyhow::Result;
use bytes::Bytes;
use futures::future::{join_all, try_join_all};

use super::swarm;
use crate::hostile::{
    CALL, Hostile, Log, Peer, RecvStream, Request, Windows, arguments, binary, frame, kind, number, read_frame, status,
    tiny_arrays as arrays,
};

pub(super) async fn pending_calls(hostile: Hostile) {
    hold_calls(hostile, &[]).await;
}

pub(super) async fn pending_calls_of_four(hostile: Hostile) {
    // Uses four addresses, because the server lets each address use at most 16/17 of the free call slots.
    join_all((1..=4).map(async |host| {
        if let Ok(hostile) = hostile.with_address(host) {
            hold_calls(hostile, &[]).await;
        }
    }))
    .await;
}

pub(super) async fn pending_metadata(hostile: Hostile) {
    let entries: Vec<u8> =
        (b'a'..=b'd').flat_map(|first| (b'a'..=b'p').flat_map(move |second| [2, first, second, 0, 0])).collect();
    hold_calls(hostile, &entries).await;
}

async fn hold_calls(hostile: Hostile, metadata: &[u8]) {
    let arguments = arguments(None);
    let request = |id| Request { metadata, ..Request::new("never", &arguments).with_id(id) }.frame();
    let requests: Vec<u8> = (0..4096).flat_map(request).collect();
    swarm(hostile, 17, Windows::OPEN, async |peer, hostile| {
        let (_send, mut receive) = peer.lane(&requests).await?;
        loop {
            read_answer(&mut receive, &hostile.log).await?;
        }
    })
    .await;
}

pub(super) async fn high_ids(hostile: Hostile) {
    let request = Request::new("never", &arguments(None)).with_id(4095).frame();
    swarm(hostile, 300, Windows::NARROW, async |peer, _| {
        let _lanes = try_join_all((0..16).map(|_| peer.lane(&request))).await?;
        pending().await
    })
    .await;
}

/// Reads frames until a response arrives, and records its status.
async fn read_answer(receive: &mut RecvStream, log: &Log) -> Result<()> {
    loop {
        let (kind, payload) = read_frame(receive).await?;
        if kind == kind::RESPONSE {
            log.answered(status(&payload)?.1);
            return Ok(());
        }
    }
}

/// Repeatedly sends a batch of requests on one stream, and reads the responses.
async fn repeat(peer: &Peer, hostile: Hostile, request: impl Fn(u32) -> Vec<u8>) -> Result<()> {
    repeat_batch(peer, hostile, BATCH, request).await
}

async fn repeat_batch(peer: &Peer, hostile: Hostile, calls: u32, request: impl Fn(u32) -> Vec<u8>) -> Result<()> {
    let batch = Bytes::from((0..calls).flat_map(request).collect::<Vec<_>>());
    let (mut send, mut receive) = peer.lane(&[]).await?;
    loop {
        let write = send.write_chunk(batch.clone());
        let read = async {
            for _ in 0..calls {
                read_answer(&mut receive, &hostile.log).await?;
            }
            Ok(())
        };
        tokio::try_join!(write, read)?;
    }
}

pub(super) async fn metadata(hostile: Hostile) {
    let letters = b"0123456789abcdefghijklmnopqrstuvwxyz";
    let entries = letters.iter().flat_map(|first| letters.iter().flat_map(move |second| [2, *first, *second, 0, 0]));
    let entries: Vec<u8> = entries.collect();
    let arguments = arguments(Some(("data", &binary(1))));
    swarm(hostile, 1, Windows::OPEN, async |peer, hostile| {
        let request = |id| Request { metadata: &entries, ..Request::new("echo", &arguments).with_id(id) }.frame();
        repeat(&peer, hostile, request).await
    })
    .await;
}

pub(super) async fn panics(hostile: Hostile) {
    swarm(hostile, 1, Windows::OPEN, async |peer, hostile| {
        repeat(&peer, hostile, |id| Request::new("panic", &arguments(None)).with_id(id).frame()).await
    })
    .await;
}

pub(super) async fn cancels(hostile: Hostile) {
    swarm(hostile, 1, Windows::OPEN, async |peer, hostile| {
        let request = |id| Request::new("never", &arguments(None)).with_id(id).frame();
        repeat(&peer, hostile, |id: u32| [request(id), frame(kind::CANCEL, &id.to_le_bytes())].concat()).await
    })
    .await;
}

pub(super) async fn tiny_arrays(hostile: Hostile) {
    let message = arguments(Some(("lists", &arrays((4 << 20) - 64))));
    let mut parts: Vec<_> = message.chunks(64 << 10).map(|part| frame(kind::FRAGMENT, part)).collect();
    if let Some(last) = parts.last_mut() {
        last[0] = kind::MESSAGE;
    }
    let call = Bytes::from([Request::new("count", &[]).frame(), parts.concat()].concat());
    swarm(hostile, 1, Windows::OPEN, async |peer, hostile| {
        let callers = (0..4).map(async |_| {
            loop {
                let (mut send, mut receive) = peer.open(CALL, &[]).await?;
                send.write_chunk(call.clone()).await?;
                read_answer(&mut receive, &hostile.log).await?;
            }
        });
        try_join_all(callers).await.map(|_: Vec<()>| ())
    })
    .await;
}

pub(super) async fn slow_requests(hostile: Hostile) {
    let slow = arguments(Some(("lists", &arrays(60_000))));
    let tiny = arguments(Some(("lists", &arrays(0))));
    swarm(hostile, 8, Windows::OPEN, async |peer, hostile| {
        // A method stays on the server's IO thread if its calls are fast on average.
        let request = |id: u32| Request::new("count", if id == 0 { &slow } else { &tiny }).with_id(id).frame();
        repeat_batch(&peer, hostile, 600, request).await
    })
    .await;
}

pub(super) async fn separate_streams(hostile: Hostile) {
    let arguments = arguments(Some(("data", &binary(1))));
    let call = [Request::new("echo", &[]).frame(), frame(kind::MESSAGE, &arguments)].concat();
    swarm(hostile, 4, Windows::OPEN, async |peer, hostile| {
        // These calls keep the IO thread busy. The others run on the application's threads, and then wait for the IO
        // thread.
        let request = |id| Request::new("echo", &arguments).with_id(id).frame();
        let busy = try_join_all((0..4).map(|_| repeat(&peer, hostile.clone(), request)));
        let separate = try_join_all((0..900).map(async |_| -> Result<()> {
            loop {
                let (_send, mut receive) = peer.open(CALL, &call).await?;
                read_answer(&mut receive, &hostile.log).await?;
            }
        }));
        tokio::try_join!(busy, separate)?;
        Ok(())
    })
    .await;
}

pub(super) async fn busy_lanes(hostile: Hostile) {
    // The server needs more time for these calls than the attacker, because each one starts a task.
    let request = |id| Request::new("never", &arguments(None)).with_id(id).frame();
    let cancelled = |id: u32| [request(id), frame(kind::CANCEL, &id.to_le_bytes())].concat();
    swarm(hostile, 50, Windows::OPEN, async |peer, hostile| {
        try_join_all((0..4).map(|_| repeat(&peer, hostile.clone(), cancelled))).await.map(|_| ())
    })
    .await;
}

pub(super) async fn stopped_answers(hostile: Hostile) {
    let arguments = arguments(Some(("bytes", &number(4_000_000))));
    swarm(hostile, 1, Windows::OPEN, async |peer, hostile| {
        let stop = async {
            loop {
                peer.link.accept_uni().await?.stop()?;
            }
        };
        let (mut send, mut receive) = peer.lane(&[]).await?;
        let call = async {
            loop {
                // `stop` cancels the streams of the responses, so the server must respond with errors on this stream
                // instead.
                for id in 0..8 {
                    send.write_all(&Request::new("download", &arguments).with_id(id).frame()).await?;
                }
                for _ in 0..8 {
                    read_answer(&mut receive, &hostile.log).await?;
                }
            }
        };
        tokio::select! {
            ended = stop => ended,
            ended = call => ended,
        }
    })
    .await;
}

/// The number of requests in a batch.
const BATCH: u32 = 256;
