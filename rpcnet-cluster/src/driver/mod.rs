//! The driver: connects the membership protocol to the socket, the clock and DNS.
//!
//! One task owns the socket, the authenticator and the state machine of the protocol ([`Membership`]), so none of them
//! needs a lock ([`task`]). It publishes an immutable view for readers ([`view_publisher`]). A second task resolves
//! seeds ([`seeds`]), and each bulk exchange and port check has a task of its own.

mod command;
mod port_check;
mod rejections;
mod seed_resolver;
mod seeds;
mod socket;
mod task;
mod view_publisher;

use std::{
    collections::BTreeSet,
    net::SocketAddr,
    sync::{Arc, atomic::Ordering},
};

use aws_lc_rs::rand::{SecureRandom, SystemRandom};
pub(crate) use command::Command;
use rpcnet::__internal::random::{is_seeded, random};
pub(crate) use seed_resolver::SeedResolver;
use tokio::sync::{broadcast, mpsc};

use crate::{
    ClusterConfig, NodeId, Seed, StartError,
    bulk::{BulkClient, MembershipSyncService},
    config::ClusterSettings,
    datagram::{Authenticator, BootId},
    environment,
    membership::{Identity, Membership, NodeSecrets, Time},
    node_state::{DesiredState, NodeState},
};
use seeds::SeedsTask;
use socket::Socket;
use task::Driver;
use view_publisher::ViewPublisher;

/// Access to a running driver: the state that it shares, and the channels to it.
pub(crate) struct Started {
    pub(crate) shared: Arc<NodeState>,
    /// Sends commands to the driver, which ends when the last clone of this sender is dropped.
    pub(crate) commands: mpsc::Sender<Command>,
    /// Adds seeds to the configured ones.
    pub(crate) seeds: mpsc::Sender<Vec<Seed>>,
    pub(crate) seed_resolver: Arc<SeedResolver>,
}

/// Binds the gossip port and starts the node's tasks on the current runtime.
pub(crate) fn start(config: &ClusterConfig, bulk: Option<&MembershipSyncService>) -> Result<Started, StartError> {
    let settings = config.settings();
    let socket = Socket::bind(settings.gossip_bind)?;
    let identity = identity(settings, socket.local_addr())?;
    let refused = |error: crate::membership::SettingsError| StartError::Settings { reason: error.to_string() };
    let core =
        Membership::new(settings.timing.core_settings(), identity, random_u64()?, Time::ZERO).map_err(refused)?;
    let desired = DesiredState {
        tags: settings.tags.clone(),
        reports_load: false,
        degraded: false,
        unhealthy: BTreeSet::new(),
        draining: false,
        keyring: settings.keyring.clone(),
    };
    let events = broadcast::Sender::new(settings.events_max);
    let publisher = ViewPublisher::new(&core, events.clone());
    let gossip_address = core.local().gossip_address;
    let shared =
        NodeState::new(core.local().id.clone(), socket.local_addr(), publisher.view(), desired.clone(), &events);
    shared.has_seeds.store(!settings.seeds.is_empty(), Ordering::Relaxed);
    shared.is_founder.store(settings.seeds.is_empty(), Ordering::Relaxed);
    let shared = Arc::new(shared);

    let (commands, commands_received) = mpsc::channel(COMMANDS_MAX);
    let (seeds, seeds_received) = mpsc::channel(4);
    let bulk_client = BulkClient::new(settings, Arc::clone(&shared)).map(Arc::new);
    let seed_resolver = Arc::new(SeedResolver::new(Arc::clone(&shared), bulk_client.clone()));
    let seeds_task =
        SeedsTask::new(settings.seeds.clone(), commands.downgrade(), Arc::clone(&shared), Arc::clone(&seed_resolver));
    let driver = Driver::new(
        socket,
        gate(settings)?,
        core,
        publisher,
        Arc::clone(&shared),
        desired,
        bulk_client,
        commands.downgrade(),
    );
    if let Some(bulk) = bulk {
        bulk.attach(&shared, commands.downgrade(), gossip_address);
    }
    tokio::spawn(driver.run(commands_received, tokio::spawn(seeds_task.run(seeds_received))));
    Ok(Started { shared, commands, seeds, seed_resolver })
}

fn identity(settings: &ClusterSettings, gossip_addr: SocketAddr) -> Result<Identity, StartError> {
    let gossip_address = match settings.gossip_advertise {
        // Port 0 stands for the port of the gossip socket, which the system may have chosen.
        Some((ip, 0)) => SocketAddr::new(ip, gossip_addr.port()),
        Some((ip, port)) => SocketAddr::new(ip, port),
        None => gossip_addr,
    };
    let mut secrets = NodeSecrets::new(random_bytes()?);
    if let Some(key) = settings.identity_key {
        secrets = secrets.with_identity_key(key.0);
    }
    Ok(Identity {
        id: node_id(settings)?,
        gossip_address,
        rpc_address: settings.rpc_addr,
        generation: u64::try_from(environment::since_1970().as_millis()).unwrap_or(u64::MAX),
        tags: settings.tags.clone(),
        secrets,
    })
}

fn gate(settings: &ClusterSettings) -> Result<Authenticator, StartError> {
    match &settings.keyring {
        None => Ok(Authenticator::loopback_only()),
        Some(keyring) => {
            let boot = BootId::from_bytes(random_bytes()?);
            Ok(Authenticator::new(keyring.clone(), boot, &random_bytes()?, PEERS_MAX))
        }
    }
}

/// Returns the configured name, or a random one.
pub(crate) fn node_id(settings: &ClusterSettings) -> Result<NodeId, StartError> {
    if let Some(id) = &settings.node_id {
        return Ok(id.clone());
    }
    let name = format!("node-{:016x}", random_u64()?);
    Ok(NodeId::new(&name).unwrap_or_else(|_| unreachable!("a name may have 21 bytes")))
}

fn random_u64() -> Result<u64, StartError> {
    random_bytes().map(u64::from_le_bytes)
}

fn random_bytes<const N: usize>() -> Result<[u8; N], StartError> {
    if is_seeded() {
        return Ok(random());
    }
    let mut bytes = [0; N];
    SystemRandom::new().fill(&mut bytes).map_err(|_| StartError::NoRandomness)?;
    Ok(bytes)
}

/// The capacity of the command queue.
const COMMANDS_MAX: usize = 64;
/// The maximum number of senders with a replay window, which detects replayed packets. This is more than the number of
/// nodes in any measured cluster. Each window takes 200 bytes.
const PEERS_MAX: usize = 16_384;
