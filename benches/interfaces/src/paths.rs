//! Times a call over each path within Rust. Callers and servers share this process, whose CPU time counts.

use std::{fs, io, path::Path, time::Duration};

use anyhow::{Context as _, Result, bail, ensure};
use cpu_time::ProcessTime;
use interfaces::{
    Handler,
    echo::{EchoClient, EchoServer},
    extra::{ExtraClient, ExtraServer},
};
use rpcnet::{
    AnyChannel, Channel,
    interceptors::{RequestLog, TraceCalls},
    metrics::CallMetrics,
    prelude::*,
};
use rpcnet_cluster::DialIn;
use serde::de::DeserializeOwned;

use crate::{Director, config, with_services};

/// The CPU time of a path in one round.
const TURN: Duration = Duration::from_millis(30);

/// The clients of one path.
struct Clients {
    path: &'static str,
    echo: EchoClient<AnyChannel>,
    extra: ExtraClient<AnyChannel>,
}

impl Clients {
    fn new(path: &'static str, channel: AnyChannel) -> Self {
        Self { path, echo: EchoClient::new(channel.clone()), extra: ExtraClient::new(channel) }
    }

    fn in_process() -> Self {
        Self {
            path: "in process",
            echo: EchoClient::new(AnyChannel::new(InProcess::new(EchoServer::new(Handler)))),
            extra: ExtraClient::new(AnyChannel::new(InProcess::new(ExtraServer::new(Handler)))),
        }
    }

    async fn read_ticks(&self, count: u32) -> Result<u32> {
        let received = self.echo.ticks(count).await?.count().await;
        ensure!(received == count as usize, "the stream has {received} items instead of {count}");
        Ok(count)
    }
}

/// The rounds for one input.
struct Rounds<'a> {
    paths: &'a [Clients],
    count: u32,
    name: &'a str,
    json: Vec<u8>,
}

impl Rounds<'_> {
    async fn run(&self) -> Result<()> {
        match self.name {
            "small" => self.time(async |it, value| Ok(it.echo.small(value).await?)).await,
            "records" => self.time(async |it, value| Ok(it.echo.records(value).await?)).await,
            "prices" => self.time(async |it, value| Ok(it.echo.prices(value).await?)).await,
            "document" => self.time(async |it, value| Ok(it.echo.document(value).await?)).await,
            "text" => self.time(async |it, value| Ok(it.echo.text(value).await?)).await,
            "file" => self.time(async |it, value| Ok(it.echo.file(value).await?)).await,
            "floats" => self.time(async |it, value| Ok(it.echo.floats(value).await?)).await,
            "ticks" => self.time(async |it, count| it.read_ticks(count).await).await,
            "event" => self.time(async |it, value| Ok(it.extra.event(value).await?)).await,
            "labels" => self.time(async |it, value| Ok(it.extra.labels(value).await?)).await,
            "settings" => self.time(async |it, value| Ok(it.extra.settings(value).await?)).await,
            "session" => self.time(async |it, value| Ok(it.extra.session(value).await?)).await,
            "events" => self.time(async |it, value| Ok(it.extra.events(value).await?)).await,
            "counters" => self.time(async |it, value| Ok(it.extra.counters(value).await?)).await,
            "digests" => self.time(async |it, value| Ok(it.extra.digests(value).await?)).await,
            "ids" => self.time(async |it, value| Ok(it.extra.ids(value).await?)).await,
            name => bail!("no method takes the input `{name}`"),
        }
    }

    /// Prints the input, the path and the seconds of a call, for each turn. An additional first round warms up.
    async fn time<T: Clone + DeserializeOwned>(&self, call: impl AsyncFn(&Clients, T) -> Result<T>) -> Result<()> {
        let value: T = serde_json::from_slice(&self.json)?;
        for clients in (0..=self.count).flat_map(|_| self.paths) {
            let (start, mut calls) = (ProcessTime::now(), 0_u32);
            while calls == 0 || start.elapsed() < TURN {
                call(clients, value.clone()).await?;
                calls += 1;
            }
            let seconds = start.elapsed().as_secs_f64() / f64::from(calls);
            println!("{}", serde_json::json!([self.name, clients.path, seconds]));
        }
        Ok(())
    }
}

/// Times all paths with each of `files`, which have the name of their method.
pub async fn compare(certs: &str, server: &Server, director: &Director, rounds: u32, files: &[String]) -> Result<()> {
    metrics_exporter_prometheus::PrometheusBuilder::new().install_recorder()?;
    tracing_subscriber::fmt().with_writer(io::sink).init();
    let client = ClientConfig::builder().with_ca_cert(format!("{certs}/ca.pem")).build()?;
    let target = |server: &Server| format!("tcp://{}", server.local_addr());
    let connect = async |server: &Server| Client::connect(target(server), client.clone()).await;

    let worker = with_services(Server::builder(ServerConfig::without_port().build()?)).start().await?;
    let dial_in = DialIn::new("rust", client.clone()).with_tag("role", "echo");
    let _directors = dial_in.with_director(target(&director.server)).start(&worker)?;
    let observed = Server::builder(config(certs).build()?)
        .interceptor(CallMetrics::server())
        .interceptor(TraceCalls::default())
        .interceptor(RequestLog::default());
    let observed = with_services(observed).start().await?;
    let observer = connect(&observed).await?.with_interceptor(CallMetrics::client());
    let paths = [
        Clients::new("direct", AnyChannel::new(connect(server).await?)),
        Clients::in_process(),
        Clients::new("cluster client", AnyChannel::new(director.workers.clone())),
        Clients::new("director", AnyChannel::new(connect(&director.server).await?)),
        Clients::new("observed", AnyChannel::new(observer.with_interceptor(TraceCalls::default()))),
    ];

    for file in files {
        let json = fs::read(file).with_context(|| format!("cannot read the input {file}"))?;
        let name = Path::new(file).file_stem().and_then(|stem| stem.to_str()).unwrap_or(file);
        Rounds { paths: &paths, count: rounds, name, json }.run().await?;
    }
    Ok(())
}
