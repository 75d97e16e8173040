//! Heavy, honest traffic. Rust peers without credit fail these cases.

use std::net::SocketAddr;

use bytes::Bytes;
use futures::future::{try_join, try_join_all};
use rpcnet::{prelude::*, stream};

use super::{connect, next};
use crate::{
    Outcome,
    case::{Case, cases, equal},
    samples::pattern,
};

pub(crate) const CASES: &[Case<SocketAddr>] =
    cases![unread_streams_slow_only_themselves, full_budget_makes_senders_wait];

const CHUNK_BYTES: u32 = 256 << 10;

/// Enough to fill the window of a connection, if each gets that of a stream.
const UNREAD_STREAMS: usize = 24;

/// Enough for the unread streams to fill their windows meanwhile.
const READ_CHUNKS: usize = 32;

const REQUEST_BYTES: u32 = 3 << 20;

/// These requests exceed a connection's share of the server's budget of 128 MiB.
const REQUESTS: usize = 26;

/// The requests that fit into that share in any case.
const ADMITTED_MIN: u32 = 12;

async fn unread_streams_slow_only_themselves(server: SocketAddr) -> Outcome {
    let client = connect(server).await?;
    let chunk = pattern(CHUNK_BYTES);
    let echo = || client.echo(stream::iter(std::iter::repeat(chunk.clone())));
    let mut unread = try_join_all((0..UNREAD_STREAMS).map(|_| echo())).await?;
    read(&mut echo().await?, &chunk).await?;
    equal(client.upload(pattern(REQUEST_BYTES)).await?, u64::from(REQUEST_BYTES))?;
    equal(client.download(REQUEST_BYTES).await?, pattern(REQUEST_BYTES))?;
    read(&mut unread[0], &chunk).await
}

async fn read<E>(items: &mut (impl Stream<Item = Result<Bytes, E>> + Unpin), chunk: &Bytes) -> Outcome
where
    E: std::fmt::Debug,
{
    for _ in 0..READ_CHUNKS {
        equal(next(items).await.map_err(|error| format!("{error:?}"))?.as_ref(), Some(chunk))?;
    }
    Ok(())
}

async fn full_budget_makes_senders_wait(server: SocketAddr) -> Outcome {
    let client = connect(server).await?;
    let gate = client.new_gate().await?;
    let data = pattern(REQUEST_BYTES);
    let calls = try_join_all((0..REQUESTS).map(|_| client.pass(gate, data.clone())));
    let opening = async {
        client.arrived(gate, ADMITTED_MIN).await?;
        client.open(gate).await
    };
    let (responses, ()) = try_join(calls, opening).await?;
    responses.into_iter().try_for_each(|response| equal(response, data.clone()))
}
