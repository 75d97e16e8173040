//! The well-behaved client, which measures the effect of an attack on other users of the server.

use std::{
    future::Future,
    io::BufRead,
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard},
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use bytes::Bytes;
use hdrhistogram::Histogram;
use rpcnet::{CallError, ClientConfig, ErrorKind, Target};
use serde::{Deserialize, Serialize};
use tokio::time::{MissedTickBehavior, interval};

use crate::{
    cli::Carrier,
    server::{CERTIFICATES, VictimClient},
};

/// Measurements since the last report.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Report {
    /// The number of calls and connections that have ended.
    pub(crate) calls: u64,
    /// The number of calls that the server refused.
    pub(crate) refused: u64,
    /// The number of calls and connections that failed for a reason other than a refusal, or took longer than two
    /// seconds.
    pub(crate) failed: u64,
    /// The first error.
    pub(crate) first_error: Option<String>,
    /// The median latency of the small calls in milliseconds.
    pub(crate) p50_ms: f64,
    pub(crate) p99_ms: f64,
}

/// Calls the server until standard input is closed. Prints a report for each line of input.
pub(crate) fn run(server: SocketAddr, carrier: Carrier) -> Result<()> {
    let server = match carrier {
        Carrier::Quic => Target::from(server),
        Carrier::Tcp => Target::from(format!("tcp://{server}")),
    };
    let figures = Arc::new(Mutex::new(Figures::new()?));
    let asked = Arc::clone(&figures);
    std::thread::spawn(move || {
        for _ in std::io::stdin().lock().lines() {
            let report = lock(&asked).take();
            if crate::say(&report).is_err() {
                break;
            }
        }
        std::process::exit(0);
    });
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(call(server, figures))
}

/// Makes small calls at a constant rate, large ones every 250 ms, and opens a new connection once a second.
///
/// No call waits for an earlier one, so that a slow server does not lower the rate.
async fn call(server: Target, figures: Arc<Mutex<Figures>>) -> Result<()> {
    let client = connect(server.clone()).await.context("connecting the well-behaved client")?;
    let mut ticks = interval(Duration::from_millis(1));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    let (small, large) = (Bytes::from(vec![1; 64]), Bytes::from(vec![2; 64 * 1024]));
    for tick in 1..u64::MAX {
        ticks.tick().await;
        spawn(&figures, true, echo(client.clone(), small.clone()));
        if tick % 250 == 0 {
            spawn(&figures, false, echo(client.clone(), large.clone()));
        }
        if tick % 1000 == 0 {
            let (server, small) = (server.clone(), small.clone());
            spawn(&figures, false, async move {
                let newcomer = connect(server).await.map_err(|error| (false, format!("a new client: {error}")))?;
                echo(newcomer, small).await
            });
        }
    }
    Ok(())
}

/// A failed call: whether the server refused it, and the error message.
type Failure = (bool, String);

fn spawn(figures: &Arc<Mutex<Figures>>, small: bool, call: impl Future<Output = Result<(), Failure>> + Send + 'static) {
    let figures = Arc::clone(figures);
    tokio::spawn(async move {
        let start = Instant::now();
        let result = call.await;
        lock(&figures).record(small.then(|| start.elapsed()), result);
    });
}

async fn echo(client: VictimClient, data: Bytes) -> Result<(), Failure> {
    match client.echo(data.clone()).await {
        Ok(answer) if answer == data => Ok(()),
        Ok(_) => Err((false, "response to another call".into())),
        Err(CallError::Rpc(error)) => Err((error.kind() == ErrorKind::Overloaded, error.to_string())),
        Err(error) => Err((false, error.to_string())),
    }
}

async fn connect(server: Target) -> Result<VictimClient> {
    let config = ClientConfig::builder()
        .with_ca_cert(format!("{CERTIFICATES}/ca.pem"))
        .with_connect_timeout(PATIENCE)
        .with_timeout(PATIENCE)
        .with_tcp_fallback(false)
        .build()?;
    Ok(VictimClient::connect(server, config).await?)
}

struct Figures {
    latency: Histogram<u64>,
    report: Report,
}

impl Figures {
    fn new() -> Result<Self> {
        Ok(Self { latency: Histogram::new_with_bounds(1, 60_000_000, 3)?, report: Report::default() })
    }

    fn record(&mut self, latency: Option<Duration>, result: Result<(), Failure>) {
        self.report.calls += 1;
        if let Some(latency) = latency {
            self.latency.saturating_record(latency.as_micros() as u64);
        }
        if let Err((refused, error)) = result {
            *if refused { &mut self.report.refused } else { &mut self.report.failed } += 1;
            self.report.first_error.get_or_insert(error);
        }
    }

    fn take(&mut self) -> Report {
        let percentile = |of| self.latency.value_at_quantile(of) as f64 / 1000.0;
        let (p50_ms, p99_ms) = (percentile(0.5), percentile(0.99));
        self.latency.reset();
        Report { p50_ms, p99_ms, ..std::mem::take(&mut self.report) }
    }
}

fn lock(figures: &Mutex<Figures>) -> MutexGuard<'_, Figures> {
    figures.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
}

/// The duration after which a call counts as failed.
const PATIENCE: Duration = Duration::from_secs(2);
