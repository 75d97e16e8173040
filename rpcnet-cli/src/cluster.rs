//! `rpcnet cluster`, which shows the members of a cluster and their changes.

use std::{
    error::Error,
    fmt::{self, Write},
    net::{IpAddr, Ipv4Addr, SocketAddr},
    time::Duration,
};

use rpcnet::__internal::input::split_host_and_port;
use rpcnet_cluster::{ClusterConfig, ClusterEvent, ClusterMembership, Events, Filter, NodeSnapshot, View};
use serde::Serialize;
use tokio::{net::UdpSocket, time::timeout};

use crate::{
    connection::ConnectionArgs,
    output::{self, Format, cell},
};

/// Show the members of a cluster, or their changes
///
/// The command joins the cluster as a node without a server, and leaves it at the end. The key of the cluster and other
/// settings are read from the variables `RPCNET_CLUSTER_*`, and from the file in `RPCNET_CONFIG`.
///
/// The command uses a free port, and ignores the settings for the node's name, identity key, tags, addresses and port.
#[derive(Debug, clap::Args)]
pub(crate) struct Cluster {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Show all known nodes
    Members(ConnectionArgs),
    /// Show all known nodes, and show them again after each change
    Watch(ConnectionArgs),
    /// Show each change as it happens
    Events(ConnectionArgs),
    /// Wait until enough nodes are alive and accept work, for example during an update
    ///
    /// Fails if that takes longer than `--timeout`.
    Wait(Wait),
}

#[derive(Debug, clap::Args)]
struct Wait {
    #[command(flatten)]
    connection: ConnectionArgs,

    /// Name of a node that must be ready; can be repeated
    #[arg(long, value_name = "NAME")]
    node: Vec<String>,

    /// Tags that the nodes must have, such as `role=worker`
    #[arg(long, default_value = "")]
    filter: Filter,

    /// How many nodes must be ready
    #[arg(long, value_name = "NUMBER", default_value_t = 1)]
    at_least: usize,
}

/// All known nodes, except for the node of this command.
#[derive(Debug, Serialize)]
#[serde(transparent)]
struct Members(Vec<NodeSnapshot>);

/// A change in the cluster, as the command prints it.
#[derive(Debug, Serialize)]
struct Change {
    event: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    node: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    addr: Option<SocketAddr>,
}

impl Cluster {
    pub(crate) async fn run(self, format: Format) -> Result<(), Box<dyn Error>> {
        let (Command::Members(connection)
        | Command::Watch(connection)
        | Command::Events(connection)
        | Command::Wait(Wait { connection, .. })) = &self.command;
        let (cluster, mut events) = join(connection).await?;
        let is_endless = matches!(self.command, Command::Watch(_) | Command::Events(_));
        let shown = tokio::select! {
            gone = output::reader_gone(), if is_endless => Err(gone.into()),
            shown = self.show(format, &cluster, &mut events) => shown,
            interrupted = tokio::signal::ctrl_c() => interrupted.map_err(Into::into),
        };
        // Without this, the other nodes would report this one as failed.
        cluster.leave().await?;
        shown
    }

    async fn show(
        &self,
        format: Format,
        cluster: &ClusterMembership,
        events: &mut Events,
    ) -> Result<(), Box<dyn Error>> {
        if let Command::Events(_) = self.command {
            while let Some(event) = events.recv().await {
                output::print_item(&output::formatted(format, &Change::from(&event))?)?;
            }
            return Ok(());
        }
        if let Command::Wait(wait) = &self.command {
            return Ok(output::print(format, &wait.run(cluster).await?)?);
        }
        loop {
            // Waits until no more changes arrive, because there are often several at once, for example after joining.
            while timeout(SETTLE_TIME, events.recv()).await.is_ok_and(|event| event.is_some()) {}
            output::print_item(&output::formatted(format, &Members::of(cluster))?)?;
            if let Command::Members(_) = self.command {
                return Ok(());
            }
            if events.recv().await.is_none() {
                return Ok(());
            }
        }
    }
}

impl Wait {
    /// Waits until enough nodes are ready, and returns them.
    async fn run(&self, cluster: &ClusterMembership) -> Result<Members, Box<dyn Error>> {
        let own = cluster.local_node_id();
        let ready = |view: &View| {
            let others = view.members().filter(|node| node.id != *own && self.filter.matches(&node.tags));
            let ready = others.filter(|node| node.is_healthy() && !node.draining);
            ready.map(|node| node.id.to_string()).collect::<Vec<_>>()
        };
        let has_enough =
            |ready: &[String]| ready.len() >= self.at_least && self.node.iter().all(|name| ready.contains(name));
        let waited = timeout(self.connection.timeout(), cluster.wait_until(|view| has_enough(&ready(view)))).await;
        let names = ready(&cluster.view());
        if waited.is_err() {
            return Err(match names.is_empty() {
                true => "no node is ready".into(),
                false => format!("only these nodes are ready: {}", cell(&names.join(", "))).into(),
            });
        }
        let mut members = Members::of(cluster);
        members.0.retain(|node| names.contains(&node.id));
        Ok(members)
    }
}

/// Joins the cluster of the node at `connection`'s address, from an address that all its members can reach.
async fn join(connection: &ConnectionArgs) -> Result<(ClusterMembership, Events), Box<dyn Error>> {
    let ip = local_ip(connection.target()).await?;
    let (cluster, events) = join_from(ip, connection).await?;
    if !ip.is_loopback() {
        return Ok((cluster, events));
    }
    // Members on other machines cannot be reached from a loopback address. If the local node has another address, this
    // is one of this machine.
    let Some(public) = cluster.nodes().iter().map(|node| node.addr().ip()).find(|ip| !ip.is_loopback()) else {
        return Ok((cluster, events));
    };
    cluster.leave().await?;
    match join_from(public, connection).await {
        Ok(joined) => Ok(joined),
        Err(_) => join_from(ip, connection).await,
    }
}

/// Joins the cluster with the given local address.
async fn join_from(ip: IpAddr, connection: &ConnectionArgs) -> Result<(ClusterMembership, Events), Box<dyn Error>> {
    let config = ClusterConfig::from_env()?.for_tool().with_server_addr(SocketAddr::new(ip, 0)).with_gossip_port(0);
    let cluster = ClusterMembership::new(config.with_membership_sync_client(connection.config()?).build()?).await?;
    let events = cluster.subscribe();
    let joined = timeout(connection.timeout(), cluster.join([connection.target()])).await;
    joined.map_err(|_| {
        format!("no member of a cluster responds at {}: check the address and the key", connection.target())
    })??;
    Ok((cluster, events))
}

/// Returns the local IP address from which this machine reaches `target`.
async fn local_ip(target: &str) -> Result<IpAddr, Box<dyn Error>> {
    let host = split_host_and_port(target.trim_start_matches("gossip://"));
    let host = host.map_err(|reason| format!("`{target}` {reason}: write `host:port`"))?;
    // IPv4 comes first, because a node that listens on 127.0.0.1 cannot be reached through `::1`.
    let addr = tokio::net::lookup_host(host).await?.min_by_key(SocketAddr::is_ipv6);
    let addr = addr.ok_or_else(|| format!("{target} has no address"))?;
    let any = if addr.is_ipv4() { IpAddr::from(Ipv4Addr::UNSPECIFIED) } else { "::".parse()? };
    // Connecting a UDP socket selects its local address without sending a packet.
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(addr).await?;
    Ok(socket.local_addr()?.ip())
}

impl Members {
    fn of(cluster: &ClusterMembership) -> Self {
        let snapshot = cluster.snapshot();
        let own = snapshot.local_node_id;
        // Earlier runs of this command are nodes without a server that have left.
        let is_shown = |node: &NodeSnapshot| node.id != own && (node.state != "left" || node.addr.port() != 0);
        Self(snapshot.nodes.into_iter().filter(is_shown).collect())
    }
}

impl fmt::Display for Members {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let width = self.0.iter().map(|node| cell(&node.id).chars().count()).max().unwrap_or_default().max(4);
        write!(f, "{:width$}  {:8}  {:21}  tags", "node", "state", "address")?;
        for node in &self.0 {
            let state = match node {
                NodeSnapshot { state, .. } if state != "alive" => state,
                NodeSnapshot { draining: true, .. } => "draining",
                NodeSnapshot { degraded: true, .. } => "degraded",
                _ => "alive",
            };
            let mut tags = String::new();
            for (name, value) in &node.tags {
                write!(tags, "  {}={}", cell(name), cell(value))?;
            }
            write!(f, "\n{:width$}  {state:8}  {:21}{tags}", cell(&node.id), node.addr.to_string())?;
        }
        Ok(())
    }
}

impl From<&ClusterEvent> for Change {
    fn from(event: &ClusterEvent) -> Self {
        let name = match event {
            ClusterEvent::NodeJoined(_) => "joined",
            ClusterEvent::NodeLeft(_) => "left",
            ClusterEvent::NodeFailed(_) => "failed",
            ClusterEvent::NodeUpdated(_) => "updated",
            ClusterEvent::NodeSuspect(..) => "suspected",
            ClusterEvent::NodeRecovered(_) => "recovered",
            ClusterEvent::NameTaken(_) => "name conflict",
            ClusterEvent::PartitionDetected(..) => "partition detected",
            ClusterEvent::PartitionHealed => "partition healed",
            ClusterEvent::Joined => "connected",
            ClusterEvent::Lagged(_) => "some events were missed",
            _ => "other",
        };
        let node = event.node();
        Self { event: name, node: node.map(|node| node.id.to_string()), addr: node.map(|node| node.addr()) }
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.event)?;
        self.node.iter().try_for_each(|node| write!(f, ": {}", cell(node)))?;
        self.addr.iter().try_for_each(|addr| write!(f, " ({addr})"))
    }
}

/// The members are printed after the cluster has not changed for this long.
const SETTLE_TIME: Duration = Duration::from_millis(300);
