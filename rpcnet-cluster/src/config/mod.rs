//! The configuration of a node, validated once by [`ClusterConfigBuilder::build`].

mod health;
mod identity_key;
#[cfg(feature = "config")]
mod loader;
mod profile;
mod seed;

use std::{net::SocketAddr, sync::Arc, time::Duration};

pub use health::FailureDetectorConfig;
pub(crate) use identity_key::IdentityKey;
pub use profile::Profile;
pub use seed::Seed;
pub(crate) use seed::SeedKind;

use rpcnet::__internal::input::{Places, in_range};
pub use rpcnet::ConfigError;
use rpcnet::transport::IpAndPort;

use crate::{
    ClusterKey, Keyring, NodeId, Tags,
    datagram::is_loopback,
    membership::{MAX_INDIRECT_PROBES, NodeIdError},
};

/// A validated configuration of a node. Cloning is cheap.
///
/// ```
/// use rpcnet_cluster::{ClusterConfig, ClusterKey, Profile};
///
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let key = ClusterKey::generate()?.to_hex();
/// let config = ClusterConfig::builder()
///     .with_node_id("worker-7")
///     .with_server_addr("0.0.0.0:7946")
///     .with_advertise_server_addr("10.0.0.7:7946")
///     .with_key(key.parse::<ClusterKey>()?)
///     .with_seeds(["director.example.com:7946"])
///     .with_tag("role", "worker")
///     .with_profile(Profile::Lan)
///     .build()?;
/// # let _ = config; Ok(()) }
/// ```
#[derive(Clone, Debug)]
pub struct ClusterConfig(Arc<ClusterSettings>);

/// The validated settings.
#[derive(Debug)]
pub(crate) struct ClusterSettings {
    /// The node's name, or `None` for a random one.
    pub(crate) node_id: Option<NodeId>,
    /// The address of the gossip socket. With port 0, the system chooses one.
    pub(crate) gossip_bind: SocketAddr,
    /// The advertised address of the RPC server.
    pub(crate) rpc_addr: SocketAddr,
    /// The advertised gossip address; `None` for the address of the socket.
    pub(crate) gossip_advertise: Option<(std::net::IpAddr, u16)>,
    pub(crate) keyring: Option<Keyring>,
    pub(crate) identity_key: Option<IdentityKey>,
    pub(crate) seeds: Vec<Seed>,
    pub(crate) tags: Tags,
    pub(crate) timing: Timing,
    pub(crate) client: Option<rpcnet::ClientConfig>,
    pub(crate) events_max: usize,
    /// The builder that these settings were made from.
    given: ClusterConfigBuilder,
}

/// Settings of the membership protocol that override the profile.
#[derive(Clone, Debug, Default)]
pub(crate) struct Timing {
    pub(crate) profile: Profile,
    pub(crate) gossip_interval: Option<Duration>,
    pub(crate) probe_timeout: Option<Duration>,
    pub(crate) indirect_probes: Option<usize>,
    pub(crate) suspicion_timeout: Option<Duration>,
    pub(crate) fanout: Option<usize>,
    pub(crate) health: FailureDetectorConfig,
    pub(crate) partition_majority_of: Option<usize>,
}

impl ClusterConfig {
    /// Returns a builder. With its defaults, the cluster is limited to this machine.
    pub fn builder() -> ClusterConfigBuilder {
        ClusterConfigBuilder::new()
    }

    pub(crate) fn settings(&self) -> &ClusterSettings {
        &self.0
    }

    /// Returns this configuration with the server address `addr` and the node id `id`.
    ///
    /// # Errors
    ///
    /// Returns an error if the settings conflict with that address.
    pub(crate) fn served_at(&self, addr: SocketAddr, id: &NodeId) -> Result<Self, ConfigError> {
        self.0.given.clone().with_server_addr(addr).with_node_id(id.as_str()).build()
    }

    /// Returns this configuration with a gossip port chosen by the system, or `None` if the port was configured.
    pub(crate) fn with_any_gossip_port(&self) -> Option<Self> {
        let given = self.0.given.clone();
        if given.gossip_port.is_some() { None } else { given.with_gossip_port(0).build().ok() }
    }
}

/// A builder for [`ClusterConfig`]. [`build`](Self::build) validates all settings.
///
/// Most nodes need only the first row. A cluster can have up to 65,536 members.
///
/// | purpose | settings |
/// |---|---|
/// | **start here** | [`with_server_addr`](Self::with_server_addr), [`with_seeds`](Self::with_seeds), [`with_key`](Self::with_key), [`with_tag`](Self::with_tag) |
/// | identity and keys | [`with_node_id`](Self::with_node_id), [`with_identity_key`](Self::with_identity_key), [`with_keyring`](Self::with_keyring) |
/// | addresses | [`with_gossip_port`](Self::with_gossip_port), [`with_advertise_server_addr`](Self::with_advertise_server_addr), [`with_advertise_gossip_addr`](Self::with_advertise_gossip_addr) |
/// | timing; the profile sets the defaults | [`with_profile`](Self::with_profile), [`with_gossip_interval`](Self::with_gossip_interval), [`with_fanout`](Self::with_fanout), [`with_probe_timeout`](Self::with_probe_timeout), [`with_indirect_probes`](Self::with_indirect_probes), [`with_max_suspicion_timeout`](Self::with_max_suspicion_timeout), [`with_failure_detector`](Self::with_failure_detector) |
/// | partitions | [`with_partition_majority_of`](Self::with_partition_majority_of) |
/// | state transfers and events | [`with_membership_sync_client`](Self::with_membership_sync_client), [`with_max_buffered_events`](Self::with_max_buffered_events) |
#[derive(Clone, Debug)]
#[must_use = "nothing is configured until `build()` is called"]
pub struct ClusterConfigBuilder {
    node_id: Option<String>,
    bind_addr: IpAndPort,
    gossip_port: Option<u16>,
    advertise_server_addr: Option<IpAndPort>,
    advertise_gossip_addr: Option<IpAndPort>,
    keyring: Option<Keyring>,
    identity_key: Option<Result<IdentityKey, ConfigError>>,
    seeds: Vec<Result<Seed, ConfigError>>,
    tags: Vec<(String, String)>,
    pub(crate) timing: Timing,
    client: Option<rpcnet::ClientConfig>,
    events_max: usize,
    places: Places,
}

impl ClusterConfigBuilder {
    fn new() -> Self {
        Self {
            node_id: None,
            bind_addr: "127.0.0.1:0".into(),
            gossip_port: None,
            advertise_server_addr: None,
            advertise_gossip_addr: None,
            keyring: None,
            identity_key: None,
            seeds: Vec::new(),
            tags: Vec::new(),
            timing: Timing::default(),
            client: None,
            events_max: 1024,
            places: Places::default(),
        }
    }

    /// Removes the settings that identify a node, so that a tool can join with the configuration of a running one.
    #[doc(hidden)]
    pub fn for_tool(mut self) -> Self {
        self.node_id = None;
        self.identity_key = None;
        self.advertise_server_addr = None;
        self.advertise_gossip_addr = None;
        self.tags.clear();
        self
    }

    /// Sets the node's id, which must be unique and stay the same after a restart (default: a random name at each
    /// start). 1 to 64 bytes.
    ///
    /// With a random name, the other nodes consider a restarted node as a new one, and the old one as failed.
    pub fn with_node_id(mut self, id: impl Into<String>) -> Self {
        self.node_id = Some(id.into());
        self
    }

    /// Sets the address of the RPC server (default: `127.0.0.1:0`). Gossip uses the same IP address.
    ///
    /// The node does not bind this port. If the server was started with port 0, pass its `local_addr()`.
    ///
    /// [`enable_cluster`](crate::ServerBuilderExt::enable_cluster) sets this address for you. A node without a server
    /// passes its IP address with port 0.
    pub fn with_server_addr(mut self, addr: impl Into<IpAndPort>) -> Self {
        self.bind_addr = addr.into();
        self
    }

    /// Sets the UDP port for gossip (default: the RPC port + 1, or a free one if the RPC port is 0).
    ///
    /// If you run several servers on one machine, leave a gap between their RPC ports, or set this port. With
    /// [`enable_cluster`](crate::ServerBuilderExt::enable_cluster), gossip uses a free port if the default port is
    /// still in use after 1.5 s. Other nodes may then not find this node as a seed.
    pub fn with_gossip_port(mut self, port: u16) -> Self {
        self.gossip_port = Some(port);
        self
    }

    /// Sets the address at which other nodes call this one (default: the bind address). Required if the bind address is
    /// `0.0.0.0` or `[::]`, or if the node is behind NAT.
    pub fn with_advertise_server_addr(mut self, addr: impl Into<IpAndPort>) -> Self {
        self.advertise_server_addr = Some(addr.into());
        self
    }

    /// Sets the gossip address that other nodes use (default: the advertised IP address with the gossip port).
    pub fn with_advertise_gossip_addr(mut self, addr: impl Into<IpAndPort>) -> Self {
        self.advertise_gossip_addr = Some(addr.into());
        self
    }

    /// Sets the secret key of the cluster (default: none).
    ///
    /// Without a key, a node only communicates over loopback addresses.
    pub fn with_key(self, key: ClusterKey) -> Self {
        self.with_keyring(Keyring::new(key))
    }

    /// Sets the keys of a cluster during key rotation (default: none). A node that starts during a rotation needs both
    /// the old and the new key.
    pub fn with_keyring(mut self, keyring: Keyring) -> Self {
        self.keyring = Some(keyring);
        self
    }

    /// Protects the node's name with a key that stays the same after a restart (default: none).
    ///
    /// `secret` consists of at least 32 secret bytes, for example the content of a file that `openssl rand -hex 32` has
    /// created. Each node needs a secret of its own. Store it where it survives restarts, which a container's own file
    /// system does not.
    ///
    /// Without an identity key, any other holder of the cluster key can take the node's name, and receive its calls,
    /// while the node is not running. With one, members that know the node reject others with its name. After the node
    /// has failed or left, its name stays reserved for a period as long as its membership, but for at least one minute
    /// and at most 24 hours. A member that joins during this period protects the name only for one minute.
    ///
    /// If the secret is lost, replaced or removed, the node cannot join during this time, and reports
    /// [`ClusterEvent::NameTaken`](crate::ClusterEvent::NameTaken). There are three remedies:
    ///
    /// - Call [`ClusterMembership::forget_node`](crate::ClusterMembership::forget_node) on all members while the node
    ///   is not running.
    /// - Restart all members one by one, and wait for a minute.
    /// - Start the node under a new name.
    ///
    /// Nodes of earlier versions reject nodes with an identity key, so update all nodes first.
    pub fn with_identity_key(mut self, secret: impl AsRef<[u8]>) -> Self {
        self.identity_key = Some(IdentityKey::derive(secret.as_ref()));
        self
    }

    /// Adds members through which to join the cluster (default: none). A seed is `host:port` with the RPC port, or
    /// `gossip://host:port` with the gossip port. See [`Seed`].
    ///
    /// The node contacts them when it starts, whenever it knows no other live node, and periodically, so that a
    /// partitioned cluster merges again. Host names are resolved each time.
    ///
    /// A node may list itself. If no seed responds, the node keeps trying and reports no error.
    pub fn with_seeds<S: AsRef<str>>(mut self, seeds: impl IntoIterator<Item = S>) -> Self {
        self.places.override_list("seeds", &mut self.seeds);
        self.seeds.extend(seeds.into_iter().map(|seed| seed.as_ref().parse()));
        self
    }

    /// Adds a tag (default: none). Setting the same name again replaces its value. All tags together can have 8 KiB.
    ///
    /// [`WorkerInfo::tags`](crate::WorkerInfo::tags) lists the tags with a predefined meaning.
    pub fn with_tag(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.tags.push((name.into(), value.into()));
        self
    }

    /// Sets the network profile, which determines the default timing (default: [`Profile::Lan`]). Settings for
    /// individual intervals and timeouts override it.
    pub fn with_profile(mut self, profile: Profile) -> Self {
        self.timing.profile = profile;
        self
    }

    /// Sets the interval between rounds of gossip, each of which forwards recent changes (default: set by the profile,
    /// 200 ms with [`Profile::Lan`]). Valid values: 20 ms to 60 s.
    pub fn with_gossip_interval(mut self, interval: Duration) -> Self {
        self.timing.gossip_interval = Some(interval);
        self
    }

    /// Sets how long a probe may take (default: set by the profile, 500 ms with [`Profile::Lan`]). Valid values: 10 ms
    /// to 60 s.
    ///
    /// If the node does not respond within half of this time, other nodes are asked to probe it as well. Use several
    /// times the longest usual round-trip time.
    pub fn with_probe_timeout(mut self, timeout: Duration) -> Self {
        self.timing.probe_timeout = Some(timeout);
        self
    }

    /// Sets how many other nodes are asked to probe an unresponsive node (default: 3). Valid values: 0 to 3.
    pub fn with_indirect_probes(mut self, helpers: usize) -> Self {
        self.timing.indirect_probes = Some(helpers);
        self
    }

    /// Sets the maximum time in which a suspected node can refute the suspicion (default: set by the profile, 15 s with
    /// [`Profile::Lan`]). Valid values: 100 ms to 10 min.
    ///
    /// The time is shorter if other nodes confirm the suspicion, or if the cluster has only two nodes. A longer maximum
    /// also extends these shorter times in proportion. For example, with [`Profile::Lan`] and a maximum of 60 s, a node
    /// has at least 14 s, and 20 s in a cluster of two nodes.
    pub fn with_max_suspicion_timeout(mut self, timeout: Duration) -> Self {
        self.timing.suspicion_timeout = Some(timeout);
        self
    }

    /// Sets how many nodes receive the changes in each round of gossip (default: 3). Valid values: 1 to 16.
    #[doc(alias = "with_gossip_fanout")]
    pub fn with_fanout(mut self, fanout: usize) -> Self {
        self.timing.fanout = Some(fanout);
        self
    }

    /// Sets the failure detector's settings (default: the defaults of [`FailureDetectorConfig`]).
    #[doc(alias = "with_health_check")]
    pub fn with_failure_detector(mut self, config: FailureDetectorConfig) -> Self {
        self.timing.health = config;
        self
    }

    /// Sets the number of nodes in the whole cluster (default: the largest number seen at once).
    ///
    /// Determines which side of a partition is the majority. Valid values: 1 to 1,000,000.
    pub fn with_partition_majority_of(mut self, nodes: usize) -> Self {
        self.timing.partition_majority_of = Some(nodes);
        self
    }

    /// Sets the client configuration for connections to the RPC servers of other nodes (default: the development
    /// configuration, or no client with a key or without the feature `development`). The node uses them to fetch state
    /// that is too large for datagrams.
    ///
    /// By default, a node without a key uses `ClientConfig::development()`, since nodes without a key must all be on
    /// one machine. A node with a key, or without rpcnet's feature `development`, makes no such connections by default,
    /// and uses only gossip.
    ///
    /// Set this in large clusters, and on every node that reads the tags of a node with more than 512 bytes of tags.
    /// Until those tags arrive, their node matches only the empty filter. A node with a key also needs this client to
    /// ask a [`Seed`] for its gossip address.
    pub fn with_membership_sync_client(mut self, config: rpcnet::ClientConfig) -> Self {
        self.client = Some(config);
        self
    }

    /// Sets how many events are buffered for each subscriber (default: 1024). A subscriber that falls further behind
    /// gets the whole state instead.
    ///
    /// Valid values: 16 to 1,000,000.
    pub fn with_max_buffered_events(mut self, events: usize) -> Self {
        self.events_max = events;
        self
    }

    /// Validates the settings.
    ///
    /// # Errors
    ///
    /// Returns an error for the first invalid setting.
    pub fn build(self) -> Result<ClusterConfig, ConfigError> {
        let places = self.places.clone();
        self.validate().map_err(|error| places.locate(error))
    }

    fn validate(self) -> Result<ClusterConfig, ConfigError> {
        let given = self.clone();
        let node_id = self.node_id.as_deref().map(parse_node_id).transpose()?;
        let identity_key = self.identity_key.transpose()?;
        if identity_key.is_some() && node_id.is_none() {
            let reason = "protects the name of a node, but no name is set: set one with `with_node_id`";
            return Err(ConfigError::setting("with_identity_key", reason));
        }
        let bind = parsed("with_server_addr", &self.bind_addr)?;
        let gossip_bind = SocketAddr::new(bind.ip(), gossip_port(bind, self.gossip_port)?);
        let advertised =
            self.advertise_server_addr.as_ref().map(|addr| parsed("with_advertise_server_addr", addr)).transpose()?;
        let rpc_addr = advertised.unwrap_or(bind);
        check_reachable(
            if advertised.is_some() { "with_advertise_server_addr" } else { "with_server_addr" },
            bind,
            rpc_addr,
        )?;
        let gossip_advertise = match &self.advertise_gossip_addr {
            None => (advertised.is_some()).then_some((rpc_addr.ip(), gossip_bind.port())),
            Some(addr) => {
                let addr = parsed("with_advertise_gossip_addr", addr)?;
                check_reachable("with_advertise_gossip_addr", bind, addr)?;
                Some((addr.ip(), addr.port()))
            }
        };
        if self.keyring.is_none() {
            check_loopback("with_server_addr", bind)?;
            check_loopback("with_advertise_server_addr", rpc_addr)?;
        }
        self.timing.check()?;
        in_range("with_max_buffered_events", self.events_max, 16..=1_000_000)?;
        Ok(ClusterConfig(Arc::new(ClusterSettings {
            node_id,
            gossip_bind,
            rpc_addr,
            gossip_advertise,
            keyring: self.keyring,
            identity_key,
            seeds: self.seeds.into_iter().collect::<Result<_, _>>()?,
            tags: collect_tags(self.tags)?,
            timing: self.timing,
            client: self.client,
            events_max: self.events_max,
            given,
        })))
    }
}

impl Timing {
    fn check(&self) -> Result<(), ConfigError> {
        let milliseconds = Duration::from_millis;
        if let Some(interval) = self.gossip_interval {
            in_range("with_gossip_interval", interval, milliseconds(20)..=milliseconds(60_000))?;
        }
        if let Some(timeout) = self.probe_timeout {
            in_range("with_probe_timeout", timeout, milliseconds(10)..=milliseconds(60_000))?;
        }
        if let Some(timeout) = self.suspicion_timeout {
            in_range("with_max_suspicion_timeout", timeout, milliseconds(100)..=milliseconds(600_000))?;
        }
        if let (Some(probe), Some(suspicion)) = (self.probe_timeout, self.suspicion_timeout)
            && suspicion < probe
        {
            let reason = format!(
                "{suspicion:?} is shorter than the probe timeout of {probe:?}, so a suspected node could not respond in time: use at least {probe:?}"
            );
            return Err(ConfigError::setting("with_max_suspicion_timeout", reason));
        }
        in_range("with_indirect_probes", self.indirect_probes.unwrap_or(MAX_INDIRECT_PROBES), 0..=MAX_INDIRECT_PROBES)?;
        in_range("with_fanout", self.fanout.unwrap_or(3), 1..=16)?;
        in_range("with_partition_majority_of", self.partition_majority_of.unwrap_or(1), 1..=1_000_000)?;
        self.health.check()
    }
}

/// Returns the port for gossip.
fn gossip_port(bind: SocketAddr, port: Option<u16>) -> Result<u16, ConfigError> {
    let conflict = |reason: &str| Err(ConfigError::setting("with_gossip_port", reason));
    match (bind.port(), port) {
        (0, None) => Ok(0),
        (u16::MAX, None) => conflict("the default is the RPC port plus one, but 65535 is the highest port: set a port"),
        (rpc, None) => Ok(rpc + 1),
        (rpc, Some(port)) if rpc != 0 && rpc == port => {
            conflict("gossip can't share the RPC port, which QUIC uses: set another port")
        }
        (_, Some(port)) => Ok(port),
    }
}

fn parse_node_id(id: &str) -> Result<NodeId, ConfigError> {
    NodeId::new(id).map_err(|error| {
        let advice = match error {
            NodeIdError::Length { bytes } => format!("has {bytes} bytes, but a name must have 1 to 64: choose another"),
            NodeIdError::ControlCharacter => {
                "has control characters, such as tabs or line breaks: choose a name without them".to_owned()
            }
        };
        ConfigError::setting("with_node_id", format!("`{}` {advice}", id.escape_debug()))
    })
}

fn parsed(setting: &str, addr: &IpAndPort) -> Result<SocketAddr, ConfigError> {
    let advice = "use an IP address and a port such as `10.0.0.7:7946` or `[::1]:0`";
    addr.parsed().map_err(|given| ConfigError::setting(setting, format!("`{given}` is not a socket address: {advice}")))
}

/// Rejects an address at which other nodes could not reach this one.
fn check_reachable(setting: &str, bind: SocketAddr, addr: SocketAddr) -> Result<(), ConfigError> {
    let unreachable = |reason| Err(ConfigError::setting(setting, format!("{addr} {reason}")));
    if addr.ip().is_unspecified() {
        return unreachable(
            "is not reachable from other nodes: set this machine's address with `with_advertise_server_addr`",
        );
    }
    if setting != "with_server_addr" && addr.port() == 0 {
        return unreachable("has port 0, which is not reachable: use the real port");
    }
    if bind.is_ipv4() && addr.is_ipv6() {
        return unreachable(
            "is an IPv6 address, but with_server_addr is an IPv4 one: bind to [::], which accepts both",
        );
    }
    Ok(())
}

fn check_loopback(setting: &str, addr: SocketAddr) -> Result<(), ConfigError> {
    if is_loopback(addr) {
        return Ok(());
    }
    let reason = format!(
        "{addr} is reachable from other machines, so a key is required to protect the cluster: set the same key on \
         every node with `with_key` (create one with `openssl rand -hex 32`), or use 127.0.0.1 or [::1]"
    );
    Err(ConfigError::setting(setting, reason))
}

fn collect_tags(given: Vec<(String, String)>) -> Result<Tags, ConfigError> {
    let mut tags = Tags::default();
    for (name, value) in given {
        tags =
            tags.with(&name, &value).map_err(|error| ConfigError::setting("with_tag", format!("`{name}`: {error}")))?;
    }
    Ok(tags)
}

#[cfg(test)]
mod tests;
