//! Runs Prometheus as a process of its own, and queries it.

use std::{
    collections::BTreeMap,
    error::Error,
    fs,
    net::{Ipv4Addr, SocketAddr, TcpListener},
    path::PathBuf,
    process::{Child, Command},
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use serde_json::Value;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::sleep,
};

/// A Prometheus process that listens on loopback. It is killed on drop, and its data is deleted.
pub(crate) struct Prometheus {
    process: Child,
    folder: PathBuf,
    addr: SocketAddr,
}

/// The values of several time series, keyed by the values of their labels.
pub(crate) type Series = BTreeMap<String, f64>;

impl Prometheus {
    /// Starts a process that scrapes `target` several times a second.
    pub(crate) fn start(target: SocketAddr) -> Result<Self, Box<dyn Error>> {
        let folder = std::env::temp_dir().join(format!("rpcnet-prometheus-{}", std::process::id()));
        fs::create_dir_all(&folder)?;
        let config = format!(
            "global: {{ scrape_interval: 250ms, scrape_timeout: 250ms }}\n\
             scrape_configs:\n  - job_name: shop\n    static_configs: [{{ targets: [\"{target}\"] }}]\n"
        );
        fs::write(folder.join("prometheus.yml"), config)?;
        // Prometheus cannot choose a port itself, so this takes a free one and releases it.
        let addr = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?;
        let process = Command::new("prometheus")
            .arg("--config.file=prometheus.yml")
            .arg("--storage.tsdb.path=data")
            .arg(format!("--web.listen-address={addr}"))
            .arg("--log.level=warn")
            .current_dir(&folder)
            .spawn()
            .map_err(|error| format!("cannot start `prometheus`: {error}; on Debian, install its package"))?;
        Ok(Self { process, folder, addr })
    }

    /// Waits for a scrape that began after this call, so that later queries return the current values.
    pub(crate) async fn next_scrape(&self) -> Result<(), Box<dyn Error>> {
        // Prometheus moves the timestamps of scrapes by up to 2 ms to make them regular.
        let now = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs_f64() + 0.002;
        let started = Instant::now();
        // `timestamp(up == 1)` would return the time of the query instead of the time of the scrape.
        let scraped = "timestamp(up) and up == 1";
        while self.query(scraped, &[]).await.ok().and_then(|found| found.into_values().next()) <= Some(now) {
            if started.elapsed() > TIMEOUT {
                return Err("Prometheus has not scraped the endpoint in time".into());
            }
            sleep(Duration::from_millis(50)).await;
        }
        Ok(())
    }

    /// Compares the values of an expression with the expected ones, after the next scrape.
    ///
    /// Servers notice a cancelled call later than its caller, so this waits until the values match.
    pub(crate) async fn expect(
        &self,
        expression: &str,
        labels: &[&str],
        expected: &Series,
    ) -> Result<(), Box<dyn Error>> {
        let started = Instant::now();
        loop {
            self.next_scrape().await?;
            let found = self.query(expression, labels).await?;
            if found == *expected {
                return Ok(());
            }
            if started.elapsed() > TIMEOUT {
                return Err(format!("{expression}:\n{found:?}\ninstead of\n{expected:?}").into());
            }
        }
    }

    /// Returns the current values of an expression. Each key consists of the values of `labels`, joined with spaces.
    pub(crate) async fn query(&self, expression: &str, labels: &[&str]) -> Result<Series, Box<dyn Error>> {
        let encoded: String = expression.bytes().map(|byte| format!("%{byte:02x}")).collect();
        let response = self.get(&format!("/api/v1/query?query={encoded}")).await?;
        let response: Value = serde_json::from_str(&response).map_err(|error| format!("{error}: {response}"))?;
        let Some(found) = response["data"]["result"].as_array() else {
            return Err(format!("{expression}: {response}").into());
        };
        let value = |series: &Value| {
            let labels = labels.iter().filter_map(|label| series["metric"][label].as_str());
            Some((labels.collect::<Vec<_>>().join(" "), series["value"][1].as_str()?.parse().ok()?))
        };
        Ok(found.iter().filter_map(value).collect())
    }

    async fn get(&self, path: &str) -> Result<String, Box<dyn Error>> {
        let mut stream = TcpStream::connect(self.addr).await?;
        stream.write_all(format!("GET {path} HTTP/1.0\r\nHost: localhost\r\n\r\n").as_bytes()).await?;
        let mut response = String::new();
        stream.read_to_string(&mut response).await?;
        let (_, body) = response.split_once("\r\n\r\n").ok_or("no response")?;
        Ok(body.to_owned())
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        // The process may have ended by itself, and then there is nothing to kill.
        let _ = self.process.kill();
        let _ = self.process.wait();
        let _ = fs::remove_dir_all(&self.folder);
    }
}

/// The maximum time for the start of Prometheus and its first scrape.
const TIMEOUT: Duration = Duration::from_secs(60);
