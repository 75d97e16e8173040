//! Measures the resident memory of a server whose client reads slowly from an endless stream. Fails if it grows.

use std::{
    env, fs,
    io::{self, BufRead, BufReader},
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use bytes::Bytes;
use rpcnet::{prelude::*, stream};

const WARM_UP: Duration = Duration::from_secs(10);
const MEASURED: Duration = Duration::from_secs(60);
const GROWTH_MAX_KIB: u64 = 1024;

#[rpcnet::service]
trait Ticker {
    async fn ticks(&self) -> impl Stream<Item = Bytes>;
}

struct MyTicker;

impl Ticker for MyTicker {
    async fn ticks(&self) -> impl Stream<Item = Bytes> {
        stream::repeat_with(|| Bytes::from(vec![7; 64]))
    }
}

#[tokio::main(worker_threads = 2)]
async fn main() -> Result<()> {
    if env::args().any(|argument| argument == "serve") {
        return serve().await;
    }
    let mut server = Command::new(env::current_exe()?)
        .arg("serve")
        // By default, glibc keeps freed memory for each thread. The same send buffer would then count once for every
        // thread that has ever run the stream.
        .env("MALLOC_ARENA_MAX", "1")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()?;
    let output = BufReader::new(server.stdout.take().context("the server has no output")?);
    let addr = output.lines().next().context("the server has not printed its address")??;
    let result = measure(&addr, server.id()).await;
    server.wait()?;
    result
}

/// Prints the server's address, and serves until the standard input is closed.
async fn serve() -> Result<()> {
    let server = Server::builder(ServerConfig::development().build()?).service(TickerServer::new(MyTicker));
    let server = server.start().await?;
    println!("{}", server.local_addr());
    io::read_to_string(io::stdin())?;
    Ok(())
}

async fn measure(addr: &str, process: u32) -> Result<()> {
    let client = TickerClient::connect(addr, ClientConfig::development().build()?).await?;
    let mut ticks = client.ticks().await?;
    let start = Instant::now();
    let (mut warm, mut most, mut items) = (0, 0, 0_u64);
    while start.elapsed() < WARM_UP + MEASURED {
        for _ in 0..100 {
            ticks.next().await.context("the stream has ended")??;
            items += 1;
        }
        // The client reads about 10,000 items per second. The server could send a million.
        tokio::time::sleep(Duration::from_millis(10)).await;
        let memory = resident_kib(process)?;
        if start.elapsed() < WARM_UP {
            warm = memory;
        }
        most = most.max(memory);
    }
    let growth = most - warm;
    println!("{items} items; {warm} KiB after warm-up, at most {most} KiB: {growth} KiB more");
    ensure!(growth <= GROWTH_MAX_KIB, "the server's memory has grown by more than {GROWTH_MAX_KIB} KiB");
    Ok(())
}

fn resident_kib(process: u32) -> Result<u64> {
    let status = fs::read_to_string(format!("/proc/{process}/status"))?;
    let size = status.lines().find_map(|line| line.strip_prefix("VmRSS:")?.strip_suffix("kB"));
    Ok(size.context("the server has ended")?.trim().parse()?)
}
