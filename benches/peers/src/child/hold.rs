//! The child process that measures the memory used by idle connections or open streams.

use std::time::Duration;

use anyhow::{Context, Result};
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};

use super::{HANDSHAKES_IN_FLIGHT, HoldReport, check, connect_many, setup};
use crate::cli::HoldArgs;
use crate::message::Message;
use crate::probe;
use crate::service::Pace;
use crate::systems::{Caller, System};

pub(super) async fn run<S: System>(args: &HoldArgs) -> Result<HoldReport> {
    match args.streams {
        Some(streams) => hold_streams::<S>(args, streams).await,
        None => hold_connections::<S>(args).await,
    }
}

/// Opens streams that wait after their first item, and compares the memory before and after.
async fn hold_streams<S: System>(args: &HoldArgs, count: usize) -> Result<HoldReport> {
    let clients = connect_many::<S>(&args.server, &setup(&args.common), args.connections).await?;
    call_each(&clients).await?;
    tokio::time::sleep(REST).await;
    let before = Weights::now(args.server.server_pid)?;

    let open = |mut client: S::Client| async move {
        let mut tokens = client.tokens(ONE_PER_HOUR).await?;
        tokens.next().await.context("the endless stream has ended")??;
        anyhow::Ok(tokens)
    };
    let opening = stream::iter(clients.iter().cloned().cycle().take(count)).map(open);
    let streams: Vec<_> = opening.buffer_unordered(HANDSHAKES_IN_FLIGHT).try_collect().await?;
    tokio::time::sleep(REST).await;
    Ok(Weights::now(args.server.server_pid)?.growth(&before, streams.len()))
}

/// Opens connections, makes one call on each, and compares the memory before and after.
async fn hold_connections<S: System>(args: &HoldArgs) -> Result<HoldReport> {
    let setup = setup(&args.common);
    // The first connection also allocates memory that all connections share.
    let first = connect_many::<S>(&args.server, &setup, 1).await?;
    call_each(&first).await?;
    tokio::time::sleep(REST).await;
    let before = Weights::now(args.server.server_pid)?;

    let clients = connect_many::<S>(&args.server, &setup, args.connections).await?;
    call_each(&clients).await?;
    tokio::time::sleep(REST).await;
    // Checks that all connections are still open.
    call_each(&clients).await?;
    Ok(Weights::now(args.server.server_pid)?.growth(&before, clients.len()))
}

/// The memory used by the server and the client, in bytes.
struct Weights {
    server: f64,
    client: f64,
}

impl Weights {
    fn now(server_pid: u32) -> Result<Self> {
        Ok(Self { server: probe::memory_of(server_pid)? as f64, client: probe::memory_of(std::process::id())? as f64 })
    }

    /// Returns the growth since `before`, for each of `count` things.
    fn growth(&self, before: &Self, count: usize) -> HoldReport {
        HoldReport {
            server_bytes: (self.server - before.server) / count as f64,
            client_bytes: (self.client - before.client) / count as f64,
        }
    }
}

async fn call_each<C: Caller>(clients: &[C]) -> Result<()> {
    stream::iter(clients.iter().cloned().enumerate())
        .map(|(id, mut client)| async move {
            let id = id as u64;
            let payload = Bytes::from_static(&[7; 64]);
            let reply = client.echo(Message { id, payload }).await?;
            check((id, 64), (reply.id, reply.payload.len()))
        })
        .buffer_unordered(HANDSHAKES_IN_FLIGHT)
        .try_collect()
        .await
}

// The pause before the memory is measured. It is long enough for acknowledgements and timers after a call, and shorter
// than any idle timeout.
const REST: Duration = Duration::from_secs(1);

const ONE_PER_HOUR: Pace = Pace { pause_ms: 3_600_000 };
