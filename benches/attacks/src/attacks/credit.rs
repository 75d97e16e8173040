//! Attacks of clients that announce credit.

use std::{future::pending, time::Duration};

use anyhow::Result;
use futures::future::try_join_all;
use tokio::time::sleep;

use super::{frames::flood, memory, swarm};
use crate::hostile::{CALL, Hostile, Peer, Request, STREAMING, Windows, arguments, field, frame, kind, number};

pub(super) async fn unused_grants(hostile: Hostile) {
    swarm(hostile.with_credit(), 9, Windows::OPEN, async |peer, _| ask_for_memory(&peer, 4_000_000).await).await;
}

/// Competes for the memory of small calls, which the well-behaved client also needs.
pub(super) async fn unused_small_grants(hostile: Hostile) {
    swarm(hostile.with_credit(), 30, Windows::OPEN, async |peer, _| ask_for_memory(&peer, 120_000).await).await;
}

/// Announces requests of `bytes`, and never sends them.
async fn ask_for_memory(peer: &Peer, bytes: u32) -> Result<()> {
    let head = Request::new("echo", &[]).with_field(field::WAITING, bytes).frame();
    let _streams = try_join_all((0..100).map(|_| peer.open(CALL, &head))).await?;
    pending().await
}

pub(super) async fn ignored_credit(hostile: Hostile) {
    memory::unread_uploads(hostile.with_credit()).await;
}

/// Claims to await large items, and grants no credit for them.
pub(super) async fn withheld_credit(hostile: Hostile) {
    const STREAMS: u64 = 100;
    let head = Request::new("items", &[]).with_field(field::CREDIT, 1000).frame();
    let call = [head, frame(kind::MESSAGE, &arguments(Some(("bytes", &number(4_000_000)))))].concat();
    let answers: Vec<u8> = (1..=STREAMS).flat_map(|number| grant(4 * number, AWAITED)).collect();
    swarm(hostile.with_credit(), 9, Windows::OPEN, async |mut peer, _| {
        let _streams = try_join_all((0..STREAMS).map(|_| peer.open(STREAMING, &call))).await?;
        loop {
            sleep(Duration::from_millis(100)).await;
            peer.control.0.write_all(&answers).await?;
        }
    })
    .await;
}

pub(super) async fn credit_frames(hostile: Hostile) {
    swarm(hostile.with_credit(), 1, Windows::OPEN, async |mut peer, hostile| {
        flood(&mut peer.control.0, &hostile, &grant(4, 0)).await
    })
    .await;
}

/// Encodes a credit frame that permits no data.
fn grant(stream: u64, flags: u8) -> Vec<u8> {
    frame(kind::CREDIT, &[&stream.to_le_bytes()[..], &[0; 8], &[flags]].concat())
}

const AWAITED: u8 = 1;
