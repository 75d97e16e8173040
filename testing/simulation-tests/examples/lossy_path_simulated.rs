//! Measures how much a lost packet delays concurrent calls, in virtual time, so that the load of the machine does not
//! matter.
//!
//! ```text
//! cargo run --release -p simulation-tests --example lossy_path_simulated [loss%] [one-way ms] [in flight] [seconds]
//! [seeds]
//! ```
//!
//! Several callers make 64-byte calls in a loop over a path with latency and packet loss. The example compares
//! different numbers of lanes, which are streams shared by many calls, with a separate QUIC stream for each call. All
//! measurements use the same seeds. It prints the median over the seeds, with the minimum and the maximum.
//! `rpcnet/examples/lossy_path` measures the same with real sockets.

use std::{
    error::Error,
    io::Write,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use bytes::Bytes;
use rpcnet::{Client, ClientConfig, Identity, RpcError, Server, ServerConfig, stream::StreamExt};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};
use turmoil::Builder;

/// The parameters of the measurement.
#[derive(Clone, Copy)]
struct Plan {
    loss: f64,
    delay: Duration,
    in_flight: u32,
    time: Duration,
    seeds: u64,
}

/// The streams that carry the calls.
#[derive(Clone, Copy)]
enum Transport {
    Lanes(Option<usize>),
    StreamPerCall,
}

/// The 90th, 99th and 99.9th percentile and the mean of the call durations for one seed, in milliseconds.
type Figures = [f64; 4];

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

fn main() -> Outcome {
    let given: Vec<f64> = std::env::args().skip(1).map(|text| text.parse()).collect::<Result<_, _>>()?;
    let number = |at: usize, default: f64| given.get(at).copied().unwrap_or(default);
    let plan = Plan {
        loss: number(0, 1.0) / 100.0,
        delay: Duration::from_secs_f64(number(1, 2.0) / 1000.0),
        in_flight: number(2, 64.0) as u32,
        time: Duration::from_secs_f64(number(3, 20.0)),
        seeds: number(4, 9.0) as u64,
    };
    let transports = [
        ("stream per call", Transport::StreamPerCall),
        ("one lane", Transport::Lanes(Some(1))),
        ("4 lanes", Transport::Lanes(Some(4))),
        ("8 lanes", Transport::Lanes(Some(8))),
        ("16 lanes", Transport::Lanes(Some(16))),
        ("automatic", Transport::Lanes(None)),
    ];
    let mut out = std::io::stdout();
    writeln!(
        out,
        "{:>16} {:>8} {:>8} {:>8} {:>8}   p99 over a stream per call",
        "64-byte calls", "mean ms", "p90 ms", "p99 ms", "p99.9 ms"
    )?;
    let mut reference: Vec<Figures> = Vec::new();
    for (name, transport) in transports {
        let seeds: Vec<Figures> =
            (0..plan.seeds).map(|seed| simulate(plan, seed, transport)).collect::<Outcome<_>>()?;
        if reference.is_empty() {
            reference.clone_from(&seeds);
        }
        let [p90, p99, p999, mean] = [0, 1, 2, 3].map(|at| spread(seeds.iter().map(|seed| seed[at])).1);
        let (lowest, median, highest) = spread(seeds.iter().zip(&reference).map(|(own, other)| own[1] / other[1]));
        writeln!(
            out,
            "{name:>16} {mean:>8.2} {p90:>8.2} {p99:>8.2} {p999:>8.2}   {median:.2} ({lowest:.2}-{highest:.2})"
        )?;
    }
    Ok(())
}

fn simulate(plan: Plan, seed: u64, transport: Transport) -> Outcome<Figures> {
    let mut sim = Builder::new()
        .rng_seed(seed)
        .simulation_duration(plan.time * 3 + Duration::from_secs(10))
        .tick_duration(TICK)
        .min_message_latency(plan.delay)
        .max_message_latency(plan.delay)
        .fail_rate(plan.loss)
        .repair_rate(1.0)
        .udp_capacity(65_536)
        .build();
    let identity = Identity::self_signed([SERVER])?;
    let times = Arc::new(Mutex::new(Vec::new()));
    {
        let identity = identity.clone();
        sim.host(SERVER, move || serve(identity.clone()));
    }
    sim.client("client", load(plan, transport, identity, Arc::clone(&times)));
    sim.run()?;
    let mut times = times.lock().unwrap_or_else(PoisonError::into_inner);
    times.sort_unstable();
    let percentile = |part: f64| {
        let at = ((times.len() as f64 * part) as usize).min(times.len().saturating_sub(1));
        times.get(at).map_or(f64::NAN, |time: &Duration| time.as_secs_f64() * 1000.0)
    };
    let mean = times.iter().sum::<Duration>().as_secs_f64() * 1000.0 / times.len() as f64;
    let [p90, p99, p999] = [0.9, 0.99, 0.999].map(percentile);
    Ok([p90, p99, p999, mean])
}

async fn serve(identity: Identity) -> Outcome {
    let config = ServerConfig::builder()
        .with_simulated_network()
        .with_bind_addr(("0.0.0.0".parse::<std::net::Ipv4Addr>()?, PORT))
        .with_identity(identity)
        .build()?;
    let _server = Server::builder(config)
        .register("echo", |message| async move { Ok(message) })
        .register_streaming("stream", |requests: rpcnet::Streaming<Bytes>| async move { Ok(requests) })
        .start()
        .await?;
    std::future::pending().await
}

async fn load(plan: Plan, transport: Transport, identity: Identity, times: Arc<Mutex<Vec<Duration>>>) -> Outcome {
    let lanes = match transport {
        Transport::Lanes(lanes) => lanes,
        Transport::StreamPerCall => Some(1),
    };
    let mut config = ClientConfig::trusting(&identity).with_simulated_network();
    if let Some(lanes) = lanes {
        config = config.with_unary_stream_count(lanes);
    }
    let client = Client::connect((SERVER, PORT), config.build()?).await?;
    let warm = Instant::now() + Duration::from_secs(1);
    let end = warm + plan.time;
    let mut callers = JoinSet::new();
    for number in 0..plan.in_flight {
        let (client, times) = (client.clone(), Arc::clone(&times));
        callers.spawn(async move {
            // Distributes the start times of the callers.
            sleep(plan.delay * 2 * number / plan.in_flight).await;
            while Instant::now() < end {
                let start = Instant::now();
                let answer = one(&client, transport).await?;
                if answer.len() == MESSAGE.len() && start >= warm {
                    times.lock().unwrap_or_else(PoisonError::into_inner).push(start.elapsed());
                }
            }
            Ok::<_, RpcError>(())
        });
    }
    while let Some(ended) = callers.join_next().await {
        ended??;
    }
    Ok(())
}

async fn one(client: &Client, transport: Transport) -> Result<Bytes, RpcError> {
    match transport {
        Transport::Lanes(_) => client.call("echo", MESSAGE).await,
        Transport::StreamPerCall => {
            let mut answer = client.call_server_streaming("stream", MESSAGE).await?;
            let mut whole = Bytes::new();
            while let Some(item) = answer.next().await {
                whole = item?;
            }
            Ok(whole)
        }
    }
}

/// Returns the minimum, the median and the maximum.
fn spread(figures: impl Iterator<Item = f64>) -> (f64, f64, f64) {
    let mut figures: Vec<f64> = figures.collect();
    figures.sort_by(f64::total_cmp);
    let at = |at: usize| figures.get(at).copied().unwrap_or(f64::NAN);
    (at(0), at(figures.len() / 2), at(figures.len().saturating_sub(1)))
}

const SERVER: &str = "server";
const PORT: u16 = 7443;
const MESSAGE: Bytes = Bytes::from_static(&[7; 64]);

/// The resolution of the simulation.
const TICK: Duration = Duration::from_micros(100);
