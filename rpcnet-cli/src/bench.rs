//! `rpcnet bench`, which measures the throughput and latency of a method.

use std::{
    error::Error,
    fmt, io,
    num::NonZero,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use bytes::Bytes;
use hdrhistogram::{CreationError, Histogram};
use parking_lot::Mutex;
use rpcnet::{
    __internal::{self, channel::RawChannel},
    Client, Metadata, RpcError,
};
use rpcnet_schema::{Value, walk};
use serde::Serialize;
use tokio::{
    runtime::{Builder, Runtime},
    task::JoinSet,
};

use crate::{arguments, connection::ConnectionArgs, describe::describe_method, duration, tensors::TensorForm};

/// Measure the throughput and latency of a method
///
/// Keeps `--concurrency` calls with the same arguments in flight on each connection. The server needs the reflection
/// service, which `ServerBuilder::reflection` adds.
///
/// Uses one thread for each connection, up to the number of cores. Measure only with an optimized build of the CLI.
#[derive(Debug, clap::Args)]
pub(crate) struct Bench {
    #[command(flatten)]
    connection: ConnectionArgs,

    /// Method, such as `Greeting.greet`
    #[arg(value_name = "SERVICE.METHOD")]
    method: String,

    /// Arguments by name, such as `{"name": "Ada"}`
    #[arg(default_value = "{}")]
    arguments: String,

    /// Number of connections
    #[arg(long, value_name = "NUMBER", default_value_t = 1)]
    connections: usize,

    /// Number of concurrent calls on each connection
    #[arg(long, value_name = "NUMBER", default_value_t = 64)]
    concurrency: usize,

    /// Duration of the measurement, after a warm-up of a second
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = duration::parse)]
    duration: Duration,
}

/// The result of a measurement. Latencies are in milliseconds.
#[derive(Debug, Serialize)]
pub(crate) struct Measurement {
    calls: u64,
    calls_per_second: f64,
    p50_ms: f64,
    p90_ms: f64,
    p99_ms: f64,
    p999_ms: f64,
    max_ms: f64,
    failed: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    first_error: Option<String>,
}

/// The measured calls of all callers.
struct Calls {
    latencies: Histogram<u64>,
    failed: u64,
    first_error: Option<RpcError>,
}

impl Bench {
    /// Creates a runtime with a thread for each connection, up to the number of cores. The tasks of a single connection
    /// are faster on one thread, because they do not have to wake each other across threads.
    pub(crate) fn runtime(&self) -> io::Result<Runtime> {
        let cores = thread::available_parallelism().map_or(1, NonZero::get);
        let mut builder = match self.connections.min(cores) {
            0 | 1 => Builder::new_current_thread(),
            threads => {
                let mut builder = Builder::new_multi_thread();
                builder.worker_threads(threads);
                builder
            }
        };
        builder.enable_all().build()
    }

    pub(crate) async fn run(self) -> Result<Measurement, Box<dyn Error>> {
        let connection = self.connection.connect().await?;
        let (service, method) = describe_method(&connection, &self.method).await?;
        if method.requests.is_some() || method.streams_responses {
            return Err(format!("`{}` is a streaming method: only unary methods can be measured", self.method).into());
        }
        let mut arguments: Value = serde_json::from_str(&self.arguments)
            .map_err(|error| format!("the arguments are not valid JSON: {error}"))?;
        arguments::prepare(&mut arguments, &method.arguments, &service)?;
        walk::arguments(&service, &method.arguments, &mut arguments, &mut TensorForm::Message)?;
        let message = Bytes::from(__internal::encoding::encode_message(&arguments)?);

        let metadata = connection.metadata;
        let mut clients = vec![connection.client];
        while clients.len() < self.connections {
            clients.push(self.connection.connect().await?.client);
        }
        let calls = Arc::new(Mutex::new(Calls::new()?));
        let from = Instant::now() + WARM_UP;
        let until = from + self.duration;
        let mut callers = JoinSet::new();
        for _ in 0..self.concurrency {
            for client in &clients {
                let client = client.clone();
                let method = self.method.clone();
                let metadata = metadata.clone();
                callers.spawn(call(client, method, metadata, message.clone(), from, until, Arc::clone(&calls)));
            }
        }
        while let Some(ended) = callers.join_next().await {
            ended?;
        }
        let calls = calls.lock();
        Ok(calls.measurement(self.duration))
    }
}

/// Makes one call after the other until `until`, and records the calls that end after `from`.
async fn call(
    client: Client,
    method: String,
    metadata: Metadata,
    message: Bytes,
    from: Instant,
    until: Instant,
    calls: Arc<Mutex<Calls>>,
) {
    let mut latencies = Vec::with_capacity(LATENCIES_MAX);
    let mut started = Instant::now();
    loop {
        // Each call has its own deadline.
        let request = __internal::channel::UnaryCall::raw(&method, client.properties().default_timeout(), false);
        let request = request.with_metadata(metadata.clone());
        let response = client.unary(&request, &mut __internal::channel::Raw(message.clone())).await;
        let result = response.and_then(__internal::channel::Response::into_result);
        let ended = Instant::now();
        if ended > until || latencies.len() == LATENCIES_MAX {
            calls.lock().record(&mut latencies);
        }
        if ended > until {
            return;
        }
        if ended > from {
            latencies.push((ended - started).as_nanos() as u64);
            if let Err(error) = result {
                calls.lock().fail(error.in_call(method.clone()));
            }
        }
        started = ended;
    }
}

impl Calls {
    fn new() -> Result<Self, CreationError> {
        let latencies = Histogram::new_with_bounds(1, LATENCY_MAX.as_nanos() as u64, 3)?;
        Ok(Self { latencies, failed: 0, first_error: None })
    }

    fn record(&mut self, latencies: &mut Vec<u64>) {
        latencies.drain(..).for_each(|nanos| self.latencies.saturating_record(nanos));
    }

    fn fail(&mut self, error: RpcError) {
        self.failed += 1;
        self.first_error.get_or_insert(error);
    }

    fn measurement(&self, duration: Duration) -> Measurement {
        let at = |quantile| self.latencies.value_at_quantile(quantile) as f64 / 1e6;
        Measurement {
            calls: self.latencies.len(),
            calls_per_second: self.latencies.len() as f64 / duration.as_secs_f64(),
            p50_ms: at(0.5),
            p90_ms: at(0.9),
            p99_ms: at(0.99),
            p999_ms: at(0.999),
            max_ms: self.latencies.max() as f64 / 1e6,
            failed: self.failed,
            first_error: self.first_error.as_ref().map(ToString::to_string),
        }
    }
}

impl fmt::Display for Measurement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { calls, calls_per_second, p50_ms, p90_ms, p99_ms, p999_ms, max_ms, failed, first_error } = self;
        writeln!(f, "{calls_per_second:.0} calls/s, {calls} calls, {failed} failed")?;
        write!(
            f,
            "latency: p50 {p50_ms:.3} ms, p90 {p90_ms:.3} ms, p99 {p99_ms:.3} ms, p99.9 {p999_ms:.3} ms, max {max_ms:.3} ms"
        )?;
        first_error.iter().try_for_each(|error| write!(f, "\nfirst error: {error}"))
    }
}

/// The duration of the warm-up before the measurement. During the warm-up, connections open additional streams, and the
/// server determines whether the method is fast enough to run inline.
const WARM_UP: Duration = Duration::from_secs(1);

/// The number of latencies that a caller keeps before it adds them to the histogram, which all callers share. With a
/// histogram for each caller, the histograms would not fit into the processor's cache.
const LATENCIES_MAX: usize = 256;

const LATENCY_MAX: Duration = Duration::from_secs(60);
