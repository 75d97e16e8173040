//! The child process that measures how long a client waits on an emulated link.

use std::pin::pin;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use futures::future::try_join_all;
use futures::{StreamExt, TryStreamExt};
use tokio::time::{interval, sleep};

use super::{check, connect_many, setup};
use crate::cli::{Trip, TripArgs};
use crate::message::{Message, payload};
use crate::systems::{Caller, System};

/// Returns the median time of the trip, or the percentile that it names.
pub(super) async fn run<S: System>(args: &TripArgs) -> Result<Duration> {
    let setup = setup(&args.common);
    let connect = async || S::connect(args.server.server, &setup).await;
    let mut client = connect().await?;
    small_call(client.clone()).await?;
    let times = match args.trip {
        Trip::Connect => repeat(args.seconds, async || small_call(connect().await?).await).await?,
        Trip::Download => {
            let download =
                async || check((0, LARGE_BYTES), (0, client.download(LARGE_BYTES as u64).await?.payload.len()));
            repeat(args.seconds, download).await?
        }
        Trip::Upload => {
            let message = Message { id: 0, payload: payload(LARGE_BYTES as u64) };
            let upload = async || check((0, LARGE_BYTES), (0, client.upload(message.clone()).await? as usize));
            repeat(args.seconds, upload).await?
        }
        Trip::Stream => return time_per_mib(client, args.seconds).await,
        Trip::Beside => {
            let mut reader = client.clone();
            let reading = async { reader.items(ITEM_BYTES).await?.try_for_each(async |_| Ok(())).await };
            let calling = async {
                sleep(WARM_UP).await;
                small_calls(client, args.seconds).await
            };
            tokio::select! {
                times = calling => times?,
                ended = reading => return ended.and(None.context("the stream has ended")),
            }
        }
        Trip::Tail => {
            let clients = connect_many::<S>(&args.server, &setup, args.connections).await?;
            let times = try_join_all(clients.into_iter().map(|client| small_calls(client, args.seconds))).await?;
            return Ok(percentile(times.concat(), 99));
        }
    };
    Ok(percentile(times, 50))
}

async fn small_call(mut client: impl Caller) -> Result<()> {
    let response = client.echo(Message { id: 1, payload: payload(SMALL_BYTES as u64) }).await?;
    check((1, SMALL_BYTES), (response.id, response.payload.len()))
}

async fn timed(work: impl Future<Output = Result<()>>) -> Result<Duration> {
    let started = Instant::now();
    work.await?;
    Ok(started.elapsed())
}

/// Returns the times of `work`, which runs one after another for `duration`.
async fn repeat(duration: Duration, mut work: impl AsyncFnMut() -> Result<()>) -> Result<Vec<Duration>> {
    let started = Instant::now();
    let mut times = Vec::new();
    while times.is_empty() || started.elapsed() < duration {
        times.push(timed(work()).await?);
    }
    Ok(times)
}

/// Returns the times of small calls, which start at a fixed rate even if earlier ones have not ended.
async fn small_calls(client: impl Caller, duration: Duration) -> Result<Vec<Duration>> {
    let mut ticks = interval(CALL_INTERVAL);
    let mut calls = Vec::new();
    for _ in 0..=duration.as_micros() / CALL_INTERVAL.as_micros() {
        ticks.tick().await;
        calls.push(tokio::spawn(timed(small_call(client.clone()))));
    }
    try_join_all(calls).await?.into_iter().collect()
}

async fn time_per_mib(mut client: impl Caller, duration: Duration) -> Result<Duration> {
    let mut items = pin!(client.items(ITEM_BYTES).await?);
    let mut read = async || items.next().await.context("the stream has ended")?.map(drop);
    repeat(WARM_UP, &mut read).await?;
    let times = repeat(duration, read).await?;
    let mib = (times.len() as u64 * ITEM_BYTES) as f64 / f64::from(1 << 20);
    Ok(times.iter().sum::<Duration>().div_f64(mib))
}

fn percentile(mut times: Vec<Duration>, percent: usize) -> Duration {
    times.sort();
    times[times.len() * percent / 100]
}

const SMALL_BYTES: usize = 64;
const LARGE_BYTES: usize = 3_000_000;
const ITEM_BYTES: u64 = 64 << 10;
const CALL_INTERVAL: Duration = Duration::from_millis(10);
/// The time in which a stream reaches its rate.
const WARM_UP: Duration = Duration::from_secs(2);
