//! Checks that quiet subscriptions and deeply nested calls do not slow ordinary transfers down for long.
//!
//! The reference is the same transfer without these neighbours. The connections are pipes, so that congestion control
//! does not hide a wait for credit or memory.
//!
//! - An even seed downloads 256 to 512 KiB on a connection with 30 to 200 quiet subscriptions, at a round trip of 40 to
//!   200 ms. From the fourth download on, each may take 1.5 times as long as the reference.
//! - An odd seed uploads 900 KiB every 2 s, while 6 to 24 calls pass such a file through 6 to 10 nested calls and fill
//!   the server's budget. The nested calls must end within 10 s, and each upload must succeed within 10 s. The last
//!   upload may take 1.5 times as long as the reference.

use std::{
    cell::Cell,
    io,
    rc::Rc,
    sync::{Arc, OnceLock},
    time::Duration,
};

use bytes::Bytes;
use futures::{TryStreamExt, future::join_all};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use rpcnet::{Target, prelude::*, stream};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, DuplexStream, ReadHalf, WriteHalf, duplex, split},
    sync::mpsc,
    time::{Instant, sleep, sleep_until},
};

use crate::{
    BuildSeeded,
    misses::{Findings, Miss, MissKind},
};

/// A series of transfers, and its neighbours.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    seed: u64,
    kind: Kind,
}

#[derive(Clone, Copy, Debug)]
enum Kind {
    /// Each download has this many `parts`, and shares its connection with quiet subscriptions.
    Downloads { parts: usize, subscriptions: usize, round_trip: Duration },
    /// Another client starts `chains` of nested calls at once, which need more than the server's budget.
    Uploads { chains: usize, depth: u8 },
}

impl Plan {
    /// Generates downloads for an even seed, and uploads for an odd one.
    pub fn new(seed: u64) -> Self {
        let random = &mut StdRng::seed_from_u64(seed);
        let kind = match seed % 2 {
            0 => Kind::Downloads {
                parts: random.random_range(8..=16),
                subscriptions: random.random_range(30..=200),
                round_trip: Duration::from_millis(random.random_range(40..=200)),
            },
            _ => Kind::Uploads { chains: random.random_range(6..=24), depth: random.random_range(6..=10) },
        };
        Self { seed, kind }
    }

    /// Runs the plan, and returns the rules that it has violated.
    pub fn run(self) -> Findings {
        let mut sim = turmoil::Builder::new()
            .simulation_duration(Duration::from_mins(5))
            .tick_duration(Duration::from_millis(10))
            .build_seeded(self.seed);
        let misses = Rc::new(Cell::new(Vec::new()));
        let reported = Rc::clone(&misses);
        sim.client("application", async move {
            reported.set(match self.kind {
                Kind::Downloads { parts, subscriptions, round_trip } => {
                    download_beside_subscriptions(parts, subscriptions, round_trip).await?
                }
                Kind::Uploads { chains, depth } => upload_beside_nested_calls(chains, depth).await?,
            });
            Ok(())
        });
        let fault = sim.run().err().map(|error| format!("{error}; {self:?}"));
        Findings { faults: Vec::from_iter(fault), misses: misses.take() }
    }
}

async fn download_beside_subscriptions(
    parts: usize,
    subscriptions: usize,
    round_trip: Duration,
) -> turmoil::Result<Vec<Miss>> {
    let server = Server::builder(ServerConfig::without_tls().with_simulated_network().build()?);
    let server = Arc::new(server.service(FilesServer::new(Handler::default())).start().await?);
    let alone = time_downloads(&connect(&server, round_trip).await?, parts).await?;
    let client = connect(&server, round_trip).await?;
    for _ in 0..subscriptions {
        tokio::spawn(client.watch().await?.count());
    }
    Ok(Vec::from_iter(slowdown(time_downloads(&client, parts).await?, alone)))
}

/// Returns the longest time of the downloads after the first ones, which may wait for the credit of other streams.
async fn time_downloads(client: &FilesClient, parts: usize) -> turmoil::Result<Duration> {
    let mut times = Vec::new();
    for _ in 0..DOWNLOADS {
        sleep(INTERVAL).await;
        let start = Instant::now();
        let received: Vec<Bytes> = client.download(parts).await?.try_collect().await?;
        if received.len() != parts {
            return Err(format!("a download has ended after {} parts", received.len()).into());
        }
        times.push(start.elapsed());
    }
    Ok(times.into_iter().skip(FIRST_DOWNLOADS).max().unwrap_or_default())
}

async fn upload_beside_nested_calls(chains: usize, depth: u8) -> turmoil::Result<Vec<Miss>> {
    let config = ServerConfig::without_tls().with_simulated_network();
    let config = config.with_max_message_size(1 << 20).with_memory_budget(16 << 20).build()?;
    let handler = Handler::default();
    let server = Arc::new(Server::builder(config).service(FilesServer::new(handler.clone())).start().await?);
    let _ = handler.own.set(connect(&server, Duration::ZERO).await?);
    let nesting = connect(&server, Duration::ZERO).await?;
    let uploader = connect(&server, Duration::ZERO).await?.with_timeout(STALL_MAX);
    let file = Bytes::from(vec![7; FILE_BYTES]);
    let alone = time_upload(&uploader, file.clone(), Duration::ZERO).await?;

    // The nested calls may fail, because the budget is too small for them.
    let nested = async {
        let start = Instant::now();
        join_all((0..chains).map(|_| nesting.upload(depth, file.clone()))).await;
        start.elapsed()
    };
    let uploads = join_all((1..=UPLOADS).map(|index| time_upload(&uploader, file.clone(), index * INTERVAL)));
    let (stall, times) = tokio::join!(nested, uploads);
    let last = times.into_iter().collect::<Result<Vec<_>, _>>()?.pop().unwrap_or_default();
    let stall = Miss::above(STALL_MAX.as_secs_f64(), MissKind::Stall, stall.as_secs_f64());
    Ok(stall.into_iter().chain(slowdown(last, alone)).collect())
}

/// Waits for `pause`, and returns the time of one upload.
async fn time_upload(client: &FilesClient, file: Bytes, pause: Duration) -> Result<Duration, String> {
    sleep(pause).await;
    let start = Instant::now();
    client.upload(0, file).await.map_err(|error| format!("the upload after {pause:?} has failed: {error}"))?;
    Ok(start.elapsed())
}

fn slowdown(time: Duration, alone: Duration) -> Option<Miss> {
    Miss::above(SLOWDOWN_MAX, MissKind::Slowdown, time.div_duration_f64(alone))
}

#[rpcnet::service]
trait Files {
    /// Sends one item, and then stays quiet.
    async fn watch(&self) -> impl Stream<Item = u8>;
    async fn download(&self, parts: usize) -> impl Stream<Item = Bytes>;
    /// Passes the file through `levels` further calls.
    async fn upload(&self, levels: u8, file: Bytes) -> Result<(), String>;
}

#[derive(Clone, Default)]
struct Handler {
    /// The client with which the server calls itself.
    own: Arc<OnceLock<FilesClient>>,
}

impl Files for Handler {
    async fn watch(&self) -> impl Stream<Item = u8> {
        stream::iter([1]).chain(stream::pending())
    }

    async fn download(&self, parts: usize) -> impl Stream<Item = Bytes> {
        stream::iter(0..parts).map(|_| Bytes::from(vec![7; PART_BYTES]))
    }

    async fn upload(&self, levels: u8, file: Bytes) -> Result<(), String> {
        match (levels.checked_sub(1), self.own.get()) {
            (Some(levels), Some(own)) => own.upload(levels, file).await.map_err(|error| error.to_string()),
            _ => {
                sleep(STORAGE_TIME).await;
                Ok(())
            }
        }
    }
}

async fn connect(server: &Arc<Server>, round_trip: Duration) -> turmoil::Result<FilesClient> {
    // The server owns one of its clients.
    let server = Arc::downgrade(server);
    let target = Target::from_streams("pipe", move || {
        let (near, far) = pipe(round_trip);
        std::future::ready(match server.upgrade() {
            Some(server) => server.serve_stream(far, None, None).map(|()| near).map_err(io::Error::other),
            None => Err(io::Error::from(io::ErrorKind::ConnectionRefused)),
        })
    });
    Ok(FilesClient::connect(target, ClientConfig::without_tls().with_simulated_network().build()?).await?)
}

/// Returns both ends of a pipe with this round trip.
fn pipe(round_trip: Duration) -> (DuplexStream, DuplexStream) {
    if round_trip.is_zero() {
        return duplex(PIPE_BYTES);
    }
    let [(near, near_wire), (far, far_wire)] = [(); 2].map(|()| duplex(PIPE_BYTES));
    let [(from_near, to_near), (from_far, to_far)] = [near_wire, far_wire].map(split);
    tokio::spawn(copy_with_delay(from_near, to_far, round_trip / 2));
    tokio::spawn(copy_with_delay(from_far, to_near, round_trip / 2));
    (near, far)
}

async fn copy_with_delay(mut from: ReadHalf<DuplexStream>, mut to: WriteHalf<DuplexStream>, delay: Duration) {
    let (sender, mut in_transit) = mpsc::unbounded_channel::<(Instant, Vec<u8>)>();
    tokio::spawn(async move {
        let mut buffer = vec![0; PIPE_BYTES];
        while let Ok(length @ 1..) = from.read(&mut buffer).await {
            let _ = sender.send((Instant::now() + delay, buffer[..length].to_vec()));
        }
    });
    while let Some((arrival, bytes)) = in_transit.recv().await {
        sleep_until(arrival).await;
        let _ = to.write_all(&bytes).await;
    }
}

/// A download takes one round trip, so a second one exceeds this bound.
const SLOWDOWN_MAX: f64 = 1.5;
/// Twice the time after which a server refuses a stalled nested call, as FAILURES.md states it.
const STALL_MAX: Duration = Duration::from_secs(10);

/// The time between two transfers.
const INTERVAL: Duration = Duration::from_secs(2);
const DOWNLOADS: usize = 5;
const FIRST_DOWNLOADS: usize = 3;
/// The last upload starts after [`STALL_MAX`].
const UPLOADS: u32 = 6;
const STORAGE_TIME: Duration = Duration::from_millis(100);

const PART_BYTES: usize = 32 << 10;
const FILE_BYTES: usize = 900 << 10;
const PIPE_BYTES: usize = 64 << 10;
