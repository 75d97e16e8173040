//! Finds workers by DNS SRV records.

mod records;
mod resolver;

use std::{future::Future, net::SocketAddr, sync::Arc, time::Duration};

use rpcnet_cluster::{ConfigError, Tags, WorkerSink, WorkerSource};
use tokio::time::sleep;

use crate::reporter::Reporter;
use records::{Answer, fill_in_addrs, workers};
use resolver::Resolver;

/// Finds workers by the SRV records of a DNS name ([RFC 2782]), as Kubernetes, Consul and most DNS servers provide
/// them.
///
/// Each address of a record's target is a worker. If a target has IPv4 and IPv6 addresses, only the IPv4 addresses are
/// used.
///
/// | record | effect |
/// |---|---|
/// | port | the port of the worker |
/// | weight | the worker's tag `capacity`: a worker with twice the weight gets twice as many calls |
/// | priority | while a worker with the lowest number is connected, only workers with this number get calls; the others are shown as draining |
/// | TTL | the records are looked up again afterwards, but at least 1 s and at most 5 minutes later |
/// | the target `.` | there are no workers |
///
/// The records are also looked up when the client loses a worker. If a lookup fails or returns no records, the known
/// workers are kept. Lookups use TCP, because servers such as Consul shorten a response over UDP without marking it.
/// They fall back to UDP if there is no response over TCP.
///
/// Priorities above the lowest number are not distinguished: while no worker with the lowest number is connected, all
/// other workers get calls, including workers whose calls fail.
///
/// The certificates of the workers must contain the name without the service and the protocol, such as `example.com`
/// for `_greeting._udp.example.com`, unless the client has a
/// [server name](rpcnet::ClientConfigBuilder::with_server_name). The names of the targets are not used, because DNS
/// responses can be forged.
///
/// ```
/// use rpcnet::ClientConfig;
/// use rpcnet_cluster::ClusterClient;
/// use rpcnet_discovery::SrvWorkers;
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let workers = SrvWorkers::new("_greeting._udp.example.com")?;
/// let cluster = ClusterClient::new(workers, ClientConfig::development().build()?);
/// # let _ = cluster; Ok(()) }
/// ```
///
/// [RFC 2782]: https://www.rfc-editor.org/rfc/rfc2782
#[derive(Clone, Debug)]
pub struct SrvWorkers {
    name: Arc<str>,
    server_name: Arc<str>,
    name_servers: Vec<SocketAddr>,
    is_tcp_only: bool,
    tags: Tags,
}

impl SrvWorkers {
    /// Creates a source for the workers in the SRV records of `name`, such as `_greeting._udp.example.com`.
    ///
    /// The system's configuration determines the name servers and the domains in which a short name is searched.
    ///
    /// # Errors
    ///
    /// Returns an error if `name` is not a valid DNS name, or has no domain.
    pub fn new(name: &str) -> Result<Self, ConfigError> {
        let server_name = server_name(name).map_err(|reason| {
            ConfigError::setting("SrvWorkers::new", format!("invalid name of SRV records: {name:?}: {reason}"))
        })?;
        Ok(Self { name: name.into(), server_name, name_servers: Vec::new(), is_tcp_only: false, tags: Tags::default() })
    }

    /// Sets the name servers, such as `127.0.0.1:8600` for Consul (default: the system's name servers).
    ///
    /// ```no_run
    /// let workers = rpcnet_discovery::SrvWorkers::new("greeting.service.consul")?;
    /// let workers = workers.with_name_servers(["127.0.0.1:8600".parse()?]);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    #[must_use]
    pub fn with_name_servers(mut self, addrs: impl IntoIterator<Item = SocketAddr>) -> Self {
        self.name_servers = addrs.into_iter().collect();
        self
    }

    /// Sets whether clients connect with `tcp://` instead of trying QUIC first (default: `false`, also for a name with
    /// `_tcp`). Requires the feature `tcp` of the crate `rpcnet`.
    #[must_use]
    pub fn with_tcp_only(mut self, is_tcp_only: bool) -> Self {
        self.is_tcp_only = is_tcp_only;
        self
    }

    /// Sets the tags of all workers (default: none). The tag `capacity` is replaced by the weight.
    #[must_use]
    pub fn with_tags(mut self, tags: Tags) -> Self {
        self.tags = tags;
        self
    }

    /// Calls `lookup` whenever the previous answer has expired, and reports the workers. Never returns.
    async fn follow<F, E>(&self, mut lookup: impl FnMut() -> F, updates: WorkerSink)
    where
        F: Future<Output = Result<Answer, E>>,
        E: std::fmt::Display + Send,
    {
        let mut reporter = Reporter::new(format!("SRV records of {}", self.name), updates);
        let mut records = Vec::new();
        loop {
            match lookup().await {
                Ok(mut answer) => {
                    fill_in_addrs(&mut answer.records, &records);
                    records = answer.records;
                    let found = workers(&records, &self.server_name, &self.tags, self.is_tcp_only);
                    reporter.set(found, "no target has an address");
                    reporter.wait_for_refresh(answer.ttl.clamp(LOOKUP_INTERVAL_MIN, LOOKUP_INTERVAL_MAX)).await;
                }
                Err(error) => {
                    let pause = reporter.on_failure(&error).max(LOOKUP_INTERVAL_MIN);
                    sleep(pause).await;
                }
            }
        }
    }
}

impl WorkerSource for SrvWorkers {
    async fn run(self, workers: WorkerSink) {
        let resolver = Resolver::new(&self.name, &self.name_servers);
        self.follow(|| resolver.lookup(), workers).await;
    }
}

/// Returns the name without its leading labels that start with an underscore, which are the service and the protocol.
fn server_name(name: &str) -> Result<Arc<str>, String> {
    resolver::parse(name)?;
    let mut domain = name.trim_end_matches('.');
    while domain.starts_with('_') {
        domain = domain.split_once('.').ok_or("it has no domain")?.1;
    }
    if domain.is_empty() { Err("it has no domain".to_owned()) } else { Ok(domain.into()) }
}

/// The minimum and maximum interval between lookups. Within these limits, the interval is the TTL of the records.
const LOOKUP_INTERVAL_MIN: Duration = Duration::from_secs(1);
const LOOKUP_INTERVAL_MAX: Duration = Duration::from_secs(300);

#[cfg(test)]
mod tests {
    use std::{cell::RefCell, future::ready};

    use tokio::time::Instant;

    use super::{records::Record, *};

    fn answer(last: u8, ttl: u64) -> Answer {
        let record = Record { port: 7443, addrs: Some(vec![[10, 0, 0, last].into()]), ..Record::default() };
        Answer { records: vec![record], ttl: Duration::from_secs(ttl) }
    }

    #[tokio::test(start_paused = true)]
    async fn looks_up_again_when_the_ttl_has_passed() {
        let answers = RefCell::new([answer(1, 30), answer(2, 0), answer(3, 86400), answer(4, 1)].into_iter());
        let lookup = || ready(answers.borrow_mut().next().ok_or("the test has ended"));
        let source = SrvWorkers::new("_greeting._udp.workers.example").expect("a valid name");
        let (updates, mut known) = WorkerSink::channel();
        let began = Instant::now();
        let watch = async {
            let mut seen = Vec::new();
            while seen.len() < 4 {
                known.changed().await.expect("the source runs");
                let addr = known.borrow_and_update().as_ref().map(|workers| workers[0].addr.to_string());
                seen.push((began.elapsed().as_secs(), addr.expect("a report")));
            }
            seen
        };
        let seen = tokio::select! {
            seen = watch => seen,
            () = source.follow(lookup, updates) => unreachable!("it never ends"),
        };
        let expected = [(0, 1), (30, 2), (31, 3), (331, 4)].map(|(at, last)| (at, format!("10.0.0.{last}:7443")));
        assert_eq!(seen, expected);
    }

    #[test]
    fn server_name_omits_the_service_and_the_protocol() {
        let server_name = |name| SrvWorkers::new(name).map(|source| source.server_name.to_string());
        assert_eq!(server_name("_greeting._udp.example.com.").expect("valid"), "example.com");
        assert_eq!(server_name("greeting.service.consul").expect("valid"), "greeting.service.consul");
        for invalid in ["", ".", "_greeting._udp", "_greeting._udp.", "a..b", &"a".repeat(64)] {
            assert!(server_name(invalid).is_err(), "{invalid}");
        }
    }
}
