//! Looks up SRV records and the addresses of their targets.

use std::{
    collections::HashMap,
    net::{IpAddr, SocketAddr},
    time::{Duration, Instant},
};

use futures::{StreamExt, stream};
use hickory_resolver::{
    TokioResolver,
    config::{NameServerConfig, ProtocolConfig, ResolverConfig, ResolverOpts},
    lookup::Lookup,
    net::{DnsError, NetError, runtime::TokioRuntimeProvider},
    proto::{
        self,
        rr::{Name, RData, RecordType},
    },
    system_conf::read_system_conf,
};
use tokio::time::{self, timeout, timeout_at};

use super::records::{Answer, Record};
use crate::reporter::WORKERS_MAX;

/// Looks up the SRV records of one name.
pub(super) struct Resolver<'a> {
    name: &'a str,
    /// The name servers to ask. If empty, the system's name servers are used.
    servers: &'a [SocketAddr],
}

/// Parses a DNS name. Labels may contain underscores, as the names of Consul's services often do.
pub(super) fn parse(name: &str) -> Result<Name, String> {
    Name::from_str_relaxed(name).map_err(|error| error.to_string())
}

impl<'a> Resolver<'a> {
    pub(super) fn new(name: &'a str, servers: &'a [SocketAddr]) -> Self {
        Self { name, servers }
    }

    /// Looks up the records, and then the addresses of their targets. If the lookup of a target fails or takes too
    /// long, its addresses are `None`.
    pub(super) async fn lookup(&self) -> Result<Answer, String> {
        let resolver = self.start(false).map_err(|error| error.to_string())?;
        let found = self.records(&resolver).await?;
        let mut ttl = remaining(found.valid_until());
        let srv_of = |record: &proto::rr::Record| match &record.data {
            // The target `.` means that the service does not exist.
            RData::SRV(srv) if !srv.target.is_root() => Some(srv.clone()),
            _ => None,
        };
        // Collected, because the compiler cannot prove that a stream of references is `Send`.
        let services: Vec<_> = found.answers().iter().filter_map(srv_of).collect();
        // The addresses that the response contains, each with its TTL in seconds. They are grouped by name, because a
        // response can contain thousands of names.
        let mut sent = HashMap::<_, Vec<_>>::new();
        for record in found.additionals() {
            if let Some(addr) = record.data.ip_addr() {
                sent.entry(record.name.clone()).or_default().push((addr, record.ttl));
            }
        }
        let resolver = &resolver;
        let sent = &sent;
        let deadline = time::Instant::now() + LOOKUP_TIMEOUT;
        let mut lookups = stream::iter(services)
            .map(|srv| async move {
                let sent = sent.get(&srv.target).map(Vec::as_slice).unwrap_or_default();
                let addrs = timeout_at(deadline, resolve(resolver, sent, &srv.target)).await;
                (addrs.unwrap_or_else(|_| Err(no_response())), srv)
            })
            // Unordered, so that an unresponsive target does not delay the others.
            .buffer_unordered(LOOKUPS_MAX);
        let mut records = Vec::new();
        let mut workers = 0;
        // Ignore the rest if there are too many workers: thousands of records for a target with thousands of addresses
        // would take hundreds of megabytes.
        while workers <= WORKERS_MAX
            && let Some((addrs, srv)) = lookups.next().await
        {
            let (addrs, valid_for) = match addrs {
                Ok((addrs, valid_for)) => (Some(addrs), valid_for),
                Err(error) => {
                    tracing::debug!(target = %srv.target, %error, "cannot resolve the target of an SRV record");
                    (None, RETRY_INTERVAL)
                }
            };
            ttl = ttl.min(valid_for);
            workers += addrs.as_ref().map_or(0, Vec::len);
            let target = srv.target.to_string();
            records.push(Record { target, priority: srv.priority, weight: srv.weight, port: srv.port, addrs });
        }
        Ok(Answer { records, ttl })
    }

    /// Looks up the SRV records over TCP. Uses `fallback` if no server responds that way.
    async fn records(&self, fallback: &TokioResolver) -> Result<Lookup, String> {
        let name = parse(self.name)?;
        let tcp = self.start(true).map_err(|error| error.to_string())?;
        let found = match timeout(LOOKUP_TIMEOUT / 2, tcp.lookup(name.clone(), RecordType::SRV)).await {
            Ok(found @ (Ok(_) | Err(NetError::Dns(_)))) => found,
            _ => timeout(LOOKUP_TIMEOUT, fallback.lookup(name, RecordType::SRV)).await.map_err(|_| no_response())?,
        };
        found.map_err(|error| error.to_string())
    }

    /// Creates a resolver, which reads the system's current configuration.
    fn start(&self, is_tcp_only: bool) -> Result<TokioResolver, NetError> {
        let (mut config, mut options) = if self.servers.is_empty() {
            read_system_conf()?
        } else {
            let servers = self.servers.iter().map(|addr| {
                let mut server = NameServerConfig::udp_and_tcp(addr.ip());
                server.connections.iter_mut().for_each(|connection| connection.port = addr.port());
                server
            });
            (ResolverConfig::from_name_servers(servers.collect()), ResolverOpts::default())
        };
        for server in &mut config.name_servers {
            server.connections.retain(|connection| !is_tcp_only || matches!(connection.protocol, ProtocolConfig::Tcp));
        }
        options.timeout = ATTEMPT_TIMEOUT;
        TokioResolver::builder_with_config(config, TokioRuntimeProvider::default()).with_options(options).build()
    }
}

/// Returns the addresses of a target, and how long they are valid. A target that does not exist has no addresses.
///
/// Most servers send the addresses together with the SRV records. `sent` contains the addresses of this target.
/// If it is empty, this function looks them up.
async fn resolve(
    resolver: &TokioResolver,
    sent: &[(IpAddr, u32)],
    target: &Name,
) -> Result<(Vec<IpAddr>, Duration), String> {
    for is_ipv4 in [true, false] {
        let (addrs, ttls): (Vec<_>, Vec<_>) =
            sent.iter().copied().filter(|(addr, _)| addr.is_ipv4() == is_ipv4).unzip();
        if let Some(&ttl) = ttls.iter().min() {
            return Ok((addrs, Duration::from_secs(ttl.into())));
        }
    }
    // Look up each address family separately, because `lookup_ip` hides errors: if the lookup of IPv4 addresses fails
    // and there are no IPv6 addresses, it reports that the target has no addresses.
    let mut valid_for = Duration::MAX;
    for record_type in [RecordType::A, RecordType::AAAA] {
        match resolver.lookup(target.clone(), record_type).await {
            Ok(found) => {
                let addrs: Vec<_> = found.answers().iter().filter_map(|record| record.data.ip_addr()).collect();
                if !addrs.is_empty() {
                    return Ok((addrs, remaining(found.valid_until())));
                }
            }
            Err(NetError::Dns(DnsError::NoRecordsFound(missing))) => {
                let ttl = missing.negative_ttl.map_or(RETRY_INTERVAL, |seconds| Duration::from_secs(seconds.into()));
                valid_for = valid_for.min(ttl);
            }
            Err(error) => return Err(error.to_string()),
        }
    }
    Ok((Vec::new(), valid_for))
}

fn no_response() -> String {
    format!("no response within {LOOKUP_TIMEOUT:?}")
}

fn remaining(valid_until: Instant) -> Duration {
    valid_until.saturating_duration_since(Instant::now())
}

/// The time limit for the lookup of the SRV records, and then again for all address lookups together.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// The time after which a target is looked up again if the lookup failed, or if the target has no addresses and the
/// response contains no TTL.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// How long to wait for one name server before the next one is asked.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(1);

/// The maximum number of targets whose addresses are looked up at the same time.
const LOOKUPS_MAX: usize = 16;
