//! Finds workers by resolving a DNS name.

use std::{future::Future, io, net::SocketAddr, sync::Arc, time::Duration};

use rpcnet::{__internal::timing::LogLimit, Target};
use tokio::time::timeout;

use super::{WorkerSink, WorkerSource};
use crate::{ConfigError, NodeId, Seed, Tags, balance::WorkerInfo, environment};

/// Finds workers by periodically resolving a host name, such as that of a headless Kubernetes service.
///
/// Each address is a worker, whose certificate must contain the host name. All workers have the same tags, set by
/// [`with_tags`](Self::with_tags). If a lookup fails or returns no address, the known workers are kept. Unresponsive
/// workers get no calls.
///
/// The system's resolver does not return the TTL of its results, so the interval is set with
/// [`with_interval`](Self::with_interval). The name is also resolved when the client loses a worker or a call finds none, at most once per
/// second.
#[derive(Clone, Debug)]
pub struct DnsWorkers {
    host: Arc<str>,
    port: u16,
    /// The target with a scheme that each address is connected with, or `None` for the default carriers.
    url: Option<Target>,
    interval: Duration,
    tags: Tags,
}

impl DnsWorkers {
    /// Creates a source for the workers at `host:port`, or at a [`Target`] with a scheme and a host, such as
    /// `tcp://host:7443` or `wss://host/rpc`.
    ///
    /// # Errors
    ///
    /// Returns an error if `host_and_port` is invalid, or if its scheme needs a feature that is disabled.
    pub fn new(host_and_port: &str) -> Result<Self, ConfigError> {
        if let Ok(name) = host_and_port.parse::<Seed>() {
            return Ok(Self::at(name.host(), name.port(), None));
        }
        // The errors show the target instead of the text, because a URL may contain a secret.
        let url = Target::from(host_and_port);
        let invalid = |reason: String| ConfigError::setting("DnsWorkers::new", reason);
        match (url.host_and_port(), url.check()) {
            (Some((host, port)), _) if url.has_scheme() && port != 0 => Ok(Self::at(&host, port, Some(url))),
            (_, Err(error)) if host_and_port.contains("://") => Err(invalid(error.to_string())),
            _ => Err(invalid(format!("`{url}` is not a host name and a port, such as `workers.example.com:7443`"))),
        }
    }

    fn at(host: &str, port: u16, url: Option<Target>) -> Self {
        Self { host: host.into(), port, url, interval: INTERVAL, tags: Tags::default() }
    }

    /// Sets the interval between lookups (default: 5 s, minimum: 100 ms).
    #[must_use]
    pub fn with_interval(mut self, interval: Duration) -> Self {
        self.interval = interval.max(INTERVAL_MIN);
        self
    }

    /// Sets the tags of all workers (default: none).
    #[must_use]
    pub fn with_tags(mut self, tags: Tags) -> Self {
        self.tags = tags;
        self
    }

    fn worker(&self, addr: SocketAddr) -> WorkerInfo {
        let mut info = match &self.url {
            Some(url) => WorkerInfo::from_target(NodeId::from_addr(addr), url.resolved_to(addr)),
            None => WorkerInfo::at(addr),
        };
        info.server_name = Some(Arc::clone(&self.host));
        info.tags = self.tags.clone();
        info
    }

    async fn lookup(&self) -> io::Result<Vec<SocketAddr>> {
        let found = timeout(LOOKUP_TIMEOUT, environment::look_up(&self.host, self.port));
        let addrs = found.await.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??;
        if addrs.is_empty() { Err(io::Error::other("the name has no address")) } else { Ok(addrs) }
    }
}

impl WorkerSource for DnsWorkers {
    async fn run(self, workers: WorkerSink) {
        self.follow(|| self.lookup(), workers).await;
    }
}

impl DnsWorkers {
    /// Calls `lookup` repeatedly and reports the results. Never returns.
    async fn follow<F>(&self, lookup: impl Fn() -> F, workers: WorkerSink)
    where
        F: Future<Output = io::Result<Vec<SocketAddr>>>,
    {
        let log_limit = LogLimit::new();
        loop {
            match lookup().await {
                Ok(addrs) => {
                    workers.set(addrs.into_iter().map(|addr| self.worker(addr)));
                }
                Err(error) => {
                    if let Some(suppressed) = log_limit.next_line("cannot resolve the workers' host name") {
                        tracing::warn!(host = %self.host, %error, suppressed, "cannot resolve the workers' host name");
                    }
                    workers.set_error(format_args!("cannot resolve {}: {error}", self.host));
                }
            }
            workers.wait_for_refresh(self.interval).await;
        }
    }
}

/// The default interval between lookups. Short enough to notice a deployment soon, without much load on a local
/// resolver.
const INTERVAL: Duration = Duration::from_secs(5);
const INTERVAL_MIN: Duration = Duration::from_millis(100);
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use tokio::time::Instant;

    use super::*;

    fn addr(last: u8) -> SocketAddr {
        ([10, 0, 0, last], 7443).into()
    }

    #[test]
    fn each_address_is_connected_with_the_scheme() {
        let source = DnsWorkers::new("tcp://workers.example:7443").expect("a valid target");
        assert_eq!(source.worker(addr(1)).target().to_string(), "tcp://10.0.0.1:7443 (workers.example)");
    }

    #[test]
    fn rejects_targets_without_a_host_and_shows_no_secret() {
        for text in ["unix:/run/worker.sock", "tcp://workers.example", "https://workers.example/?token=secret"] {
            let error = DnsWorkers::new(text).expect_err(text).to_string();
            assert!(!error.contains("secret"), "{error}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn successful_lookups_replace_the_workers() {
        let fails = || Err(io::Error::other("the name service is down"));
        let answers = [Ok(vec![addr(1), addr(2)]), fails(), Ok(vec![addr(2), addr(3), addr(4)])];
        let answers = RefCell::new(answers.into_iter());
        let lookup = || std::future::ready(answers.borrow_mut().next().unwrap_or_else(fails));
        let source = DnsWorkers::new("workers.example:7443").expect("a name and a port");
        let (updates, mut known) = WorkerSink::channel();
        let began = Instant::now();
        let watch = async {
            let mut seen = Vec::new();
            while seen.len() < 2 {
                known.changed().await.expect("the source runs");
                let workers = known.borrow_and_update().clone().expect("a successful lookup");
                assert!(workers.iter().all(|worker| worker.server_name.as_deref() == Some("workers.example")));
                seen.push((began.elapsed().as_secs(), workers.iter().map(|worker| worker.addr).collect::<Vec<_>>()));
            }
            seen
        };
        let seen = tokio::select! {
            seen = watch => seen,
            () = source.follow(lookup, updates) => unreachable!("it never ends"),
        };
        assert_eq!(seen, [(0, vec![addr(1), addr(2)]), (10, vec![addr(2), addr(3), addr(4)])]);
    }

    #[tokio::test(start_paused = true)]
    async fn reports_no_workers_if_the_first_lookup_fails() {
        let source = DnsWorkers::new("workers.example:7443").expect("a name and a port");
        let (updates, mut known) = WorkerSink::channel();
        let lookup = || std::future::ready(Err(io::Error::other("no such name")));
        tokio::select! {
            changed = known.changed() => changed.expect("the source runs"),
            () = source.follow(lookup, updates) => unreachable!("it never ends"),
        }
        assert!(known.borrow().as_ref().is_some_and(|workers| workers.is_empty()));
    }

    #[tokio::test(start_paused = true)]
    async fn a_lost_worker_brings_the_next_lookup_forward() {
        let source = DnsWorkers::new("workers.example:7443").expect("valid").with_interval(Duration::from_secs(60));
        let status = Arc::<crate::discovery::SourceStatus>::default();
        let (updates, _known) = WorkerSink::with_status(Arc::clone(&status));
        let began = Instant::now();
        let lookups = RefCell::new(Vec::new());
        let lookup = || {
            lookups.borrow_mut().push(began.elapsed().as_millis());
            std::future::ready(Err(io::Error::other("no such name")))
        };
        let lose_workers = async {
            for pause_ms in [2500, 100, 100, 5000] {
                tokio::time::sleep(Duration::from_millis(pause_ms)).await;
                status.request_refresh();
            }
        };
        tokio::select! {
            () = lose_workers => {}
            () = source.follow(lookup, updates) => unreachable!("it never ends"),
        }
        assert_eq!(*lookups.borrow(), [0, 2500, 3500]);
        assert_eq!(status.problem().as_deref(), Some("cannot resolve workers.example: no such name"));
    }
}
