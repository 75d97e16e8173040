//! Attacks with the frames and fields of credit.

use std::{future::pending, time::Duration};

use anyhow::Result;
use bytes::Bytes;
use futures::future::try_join_all;
use tokio::time::sleep;

use super::{frames::flood, swarm};
use crate::hostile::{
    CALL, Hostile, Peer, Request, STREAMING, Windows, arguments, binary, field, frame, kind, number, read_frame,
};

pub(super) async fn unused_grants(hostile: Hostile) {
    swarm(hostile, 9, Windows::OPEN, async |peer, _| ask_for_memory(&peer, 4_000_000).await).await;
}

/// Competes for the memory of small calls, which the well-behaved client also needs.
pub(super) async fn unused_small_grants(hostile: Hostile) {
    swarm(hostile, 30, Windows::OPEN, async |peer, _| ask_for_memory(&peer, 120_000).await).await;
}

/// Announces requests of `bytes`, and never sends them.
async fn ask_for_memory(peer: &Peer, bytes: u32) -> Result<()> {
    let head = Request::new("echo", &[]).with_field(field::WAITING, bytes).frame();
    let _streams = try_join_all((0..100).map(|_| peer.open(CALL, &head))).await?;
    pending().await
}

/// Takes the reserve with many light connections, and the turn of each depth.
pub(super) async fn deep_calls(hostile: Hostile) {
    const DEPTHS: u32 = 8;
    let message = arguments(Some(("data", &binary(3_000_000))));
    let bytes = message.len() as u32;
    let fragments = message.chunks(64 << 10).flat_map(|part| frame(kind::FRAGMENT, part));
    let message = Bytes::from_iter(fragments.chain(frame(kind::MESSAGE, &[])));
    swarm(hostile, 70, Windows::OPEN, async |peer, _| {
        let call = async |depth| {
            let head = Request::new("keep", &[]).with_field(field::WAITING, bytes).with_field(field::DEPTH, depth);
            let (mut send, mut receive) = peer.open(CALL, &head.frame()).await?;
            if read_frame(&mut receive).await?.0 == kind::CONTINUE {
                send.write_chunk(message.clone()).await?;
            }
            anyhow::Ok((send, receive))
        };
        let _streams = try_join_all((1..=DEPTHS).map(call)).await?;
        pending().await
    })
    .await;
}

/// Asks the server to hold its responses back, as a director does, and never grants them.
pub(super) async fn ungranted_responses(hostile: Hostile) {
    let size = arguments(Some(("bytes", &number(4_000_000))));
    let request = |id| Request::new("download", &size).with_id(id).with_field(field::PACED, 0).frame();
    let requests: Vec<u8> = (0..15).flat_map(request).collect();
    swarm(hostile, 9, Windows::OPEN, async |peer, _| {
        let _lane = peer.lane(&requests).await?;
        pending().await
    })
    .await;
}

pub(super) async fn unused_frames(hostile: Hostile) {
    let unused = frame(kind::UNUSED, &[4_u64.to_le_bytes(), u64::MAX.to_le_bytes()].concat());
    let frames = [unused, grant(4, SCARCE)].concat();
    swarm(hostile, 1, Windows::OPEN, async |mut peer, hostile| {
        let upload = [Request::new("ignore", &[]).frame(), frame(kind::MESSAGE, &arguments(None))].concat();
        let _stream = peer.open(STREAMING, &upload).await?;
        flood(&mut peer.control.0, &hostile, &frames).await
    })
    .await;
}

/// Claims to await large items, and grants no credit for them.
pub(super) async fn withheld_credit(hostile: Hostile) {
    const STREAMS: u64 = 100;
    let head = Request::new("items", &[]).with_field(field::CREDIT, 1000).frame();
    let call = [head, frame(kind::MESSAGE, &arguments(Some(("bytes", &number(4_000_000)))))].concat();
    let answers: Vec<u8> = (1..=STREAMS).flat_map(|number| grant(4 * number, AWAITED)).collect();
    swarm(hostile, 9, Windows::OPEN, async |mut peer, _| {
        let _streams = try_join_all((0..STREAMS).map(|_| peer.open(STREAMING, &call))).await?;
        loop {
            sleep(Duration::from_millis(100)).await;
            peer.control.0.write_all(&answers).await?;
        }
    })
    .await;
}

pub(super) async fn credit_frames(hostile: Hostile) {
    swarm(hostile, 1, Windows::OPEN, async |mut peer, hostile| {
        flood(&mut peer.control.0, &hostile, &grant(4, 0)).await
    })
    .await;
}

/// Encodes a credit frame that permits no data.
fn grant(stream: u64, flags: u8) -> Vec<u8> {
    frame(kind::CREDIT, &[&stream.to_le_bytes()[..], &[0; 8], &[flags]].concat())
}

const AWAITED: u8 = 1;
const SCARCE: u8 = 2;
