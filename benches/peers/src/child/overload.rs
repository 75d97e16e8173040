//! The child process that measures a server's capacity, offers a multiple of it, and then a normal load.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};

use super::{check, connect_many, setup};
use crate::cli::{OverloadArgs, Work};
use crate::message::{Message, payload};
use crate::service::Query;
use crate::systems::{Caller, Setup, System};

/// The results of an overload. Rates are calls per second.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct OverloadReport {
    pub(crate) capacity: f64,
    /// The rate at which calls were started during the overload.
    pub(crate) offered: f64,
    /// The rate at which calls succeeded during the overload, and in its second half.
    pub(crate) successful: f64,
    pub(crate) successful_later: f64,
    /// The time from the end of the overload to the start of the last call that failed or was slow. `None` if the
    /// server has not recovered.
    pub(crate) recovery: Option<Duration>,
}

pub(super) async fn run<S: System>(args: &OverloadArgs) -> Result<OverloadReport> {
    let patient = connect_many::<S>(&args.server, &setup(&args.common), args.connections).await?;
    closed_loop(&patient, args, WARM_UP).await?;
    let capacity = closed_loop(&patient, args, CAPACITY_TIME).await?;
    ensure!(capacity > 0.0, "no call ended within {CAPACITY_TIME:?}");
    drop(patient);

    let setup = Setup { timeout: Some(TIMEOUT), ..setup(&args.common) };
    let clients = connect_many::<S>(&args.server, &setup, args.connections).await?;
    let tally = Arc::new(Tally::new(args.limit));
    let half = args.seconds / 2;
    open_loop(&clients, args, args.load * capacity, half, &tally).await;
    let (middle, successful_earlier) = (tally.start.elapsed(), tally.successful.load(Ordering::Relaxed));
    open_loop(&clients, args, args.load * capacity, half, &tally).await;
    let (end, successful) = (tally.start.elapsed(), tally.successful.load(Ordering::Relaxed));
    let offered = tally.started.load(Ordering::Relaxed);

    open_loop(&clients, args, NORMAL_LOAD * capacity, RECOVERY_MAX + STABLE_TIME, &tally).await;
    // Each call holds the tally until it ends.
    while Arc::strong_count(&tally) > 1 {
        sleep(TICK).await;
    }
    let recovery = Duration::from_millis(tally.last_bad_start_ms.load(Ordering::Relaxed)).saturating_sub(end);
    Ok(OverloadReport {
        capacity,
        offered: offered as f64 / end.as_secs_f64(),
        successful: successful as f64 / end.as_secs_f64(),
        successful_later: (successful - successful_earlier) as f64 / (end - middle).as_secs_f64(),
        recovery: (recovery <= RECOVERY_MAX).then_some(recovery),
    })
}

/// Keeps a fixed number of calls in flight, and returns their rate.
async fn closed_loop(clients: &[impl Caller], args: &OverloadArgs, duration: Duration) -> Result<f64> {
    let (start, work, size) = (Instant::now(), args.common.work, args.size);
    let callers = clients.iter().cycle().take(args.in_flight).cloned().map(|mut client| {
        tokio::spawn(async move {
            let mut calls = 0;
            while start.elapsed() < duration {
                call(&mut client, work, size, calls).await?;
                calls += 1;
            }
            Ok(calls)
        })
    });
    let calls = try_join_all(callers).await?.into_iter().sum::<Result<u64>>()?;
    Ok(calls as f64 / start.elapsed().as_secs_f64())
}

/// Starts `rate` calls per second, whether or not earlier ones have ended. The connections take turns by tick.
async fn open_loop(clients: &[impl Caller], args: &OverloadArgs, rate: f64, duration: Duration, tally: &Arc<Tally>) {
    let (start, work, size) = (Instant::now(), args.common.work, args.size);
    let mut started = 0;
    for client in clients.iter().cycle().take_while(|_| start.elapsed() < duration) {
        sleep(TICK).await;
        let due = (rate * start.elapsed().as_secs_f64()) as u64;
        for id in started..due {
            let (mut client, tally) = (client.clone(), Arc::clone(tally));
            tokio::spawn(async move { tally.record(call(&mut client, work, size, id)).await });
        }
        started = due;
    }
}

async fn call(client: &mut impl Caller, work: Work, size: u64, id: u64) -> Result<()> {
    let message = || Message { id, payload: payload(size) };
    let received = match work {
        Work::Compute => return client.compute(size).await,
        Work::Find => (client.find(Query::of(id)).await?.customer, size as usize),
        Work::Upload => (id, client.upload(message()).await? as usize),
        Work::Download => (id, client.download(size).await?.payload.len()),
        _ => client.echo(message()).await.map(|response| (response.id, response.payload.len()))?,
    };
    check((id, size as usize), received)
}

/// The outcomes of the calls of the open loops.
struct Tally {
    start: Instant,
    started: AtomicU64,
    successful: AtomicU64,
    /// The start of the last call that failed or was slow, after `start`.
    last_bad_start_ms: AtomicU64,
    /// The client's limit. Unlike tower's `ConcurrencyLimit`, it also covers the transfer of a response's body.
    permits: Option<Semaphore>,
}

impl Tally {
    fn new(limit: Option<usize>) -> Self {
        let (started, successful, last_bad_start_ms) = Default::default();
        Self { start: Instant::now(), started, successful, last_bad_start_ms, permits: limit.map(Semaphore::new) }
    }

    async fn record(&self, call: impl Future<Output = Result<()>>) {
        let start = Instant::now();
        self.started.fetch_add(1, Ordering::Relaxed);
        let call = async {
            let _permit = self.permits.as_ref().map(Semaphore::try_acquire).transpose()?;
            call.await
        };
        // tonic's own timeout does not include the wait in its client's buffer.
        let is_successful = matches!(timeout(TIMEOUT, call).await, Ok(Ok(()))) && start.elapsed() <= TIMEOUT;
        self.successful.fetch_add(u64::from(is_successful), Ordering::Relaxed);
        if !is_successful || start.elapsed() > TIMEOUT / 2 {
            self.last_bad_start_ms.fetch_max((start - self.start).as_millis() as u64, Ordering::Relaxed);
        }
    }
}

/// The load after the overload, as a multiple of the capacity.
const NORMAL_LOAD: f64 = 0.3;

const TIMEOUT: Duration = Duration::from_millis(500);
const TICK: Duration = Duration::from_millis(1);
const WARM_UP: Duration = Duration::from_millis(500);
const CAPACITY_TIME: Duration = Duration::from_secs(2);
pub(crate) const RECOVERY_MAX: Duration = Duration::from_secs(3);

/// The time without a failed or slow call that shows a recovery.
const STABLE_TIME: Duration = Duration::from_secs(1);
