//! The network between server and client: loopback, or two network namespaces that a veth pair or an
//! emulated link joins.

use std::ffi::OsStr;
use std::net::Ipv4Addr;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::link::{Emulator, Link};

/// One end of the network.
#[derive(Clone, Copy)]
pub(super) enum Side {
    Server,
    Client,
}

/// The network of a run. Dropping it deletes the namespaces.
pub(super) struct Network {
    /// The namespace of each [`Side`]. `None` for loopback.
    namespaces: Option<[String; 2]>,
    emulator: Option<Emulator>,
}

impl Network {
    pub(super) fn loopback() -> Self {
        Self { namespaces: None, emulator: None }
    }

    /// Creates two namespaces and a veth pair with the MTU of Ethernet.
    pub(super) fn veth() -> Result<Self> {
        let (network, [server, client]) = Self::unconnected()?;
        ip(&format!("link add {DEVICE} netns {server} type veth peer {DEVICE} netns {client}"))?;
        network.start_devices()?;
        Ok(network)
    }

    /// Creates two namespaces and an emulated link, on which TCP uses the congestion control `tcp`.
    pub(super) fn emulated(link: Link, seed: u64, tcp: &str) -> Result<Self> {
        let (mut network, namespaces) = Self::unconnected()?;
        network.emulator = Some(Emulator::start(link, seed, namespaces.clone())?);
        network.start_devices()?;
        for (namespace, peer) in namespaces.iter().zip(ADDRESSES.iter().rev()) {
            ip(&format!("-netns {namespace} link set {DEVICE} txqueuelen {UNREAD_PACKETS_MAX}"))?;
            ip(&format!("-netns {namespace} route add {peer} dev {DEVICE} congctl {tcp}"))?;
        }
        Ok(network)
    }

    fn unconnected() -> Result<(Self, [String; 2])> {
        let namespaces = ["server", "client"].map(|side| format!("peers-{}-{side}", std::process::id()));
        let network = Self { namespaces: Some(namespaces.clone()), emulator: None };
        for namespace in &namespaces {
            ip(&format!("netns add {namespace}"))?;
        }
        Ok((network, namespaces))
    }

    fn start_devices(&self) -> Result<()> {
        for (namespace, address) in self.namespaces.iter().flatten().zip(ADDRESSES) {
            ip(&format!("-netns {namespace} address add {address}/24 dev {DEVICE}"))?;
            ip(&format!("-netns {namespace} link set {DEVICE} mtu {MTU} up"))?;
            ip(&format!("-netns {namespace} link set lo up"))?;
        }
        Ok(())
    }

    /// Returns the address of a side.
    pub(super) fn address(&self, side: Side) -> Ipv4Addr {
        if self.namespaces.is_some() { ADDRESSES[side as usize] } else { Ipv4Addr::LOCALHOST }
    }

    /// Returns a command that runs `program` on a side. The program keeps the process id of the command.
    pub(super) fn command(&self, side: Side, program: impl AsRef<OsStr>) -> Command {
        let Some(namespaces) = &self.namespaces else {
            return Command::new(program);
        };
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &namespaces[side as usize]]).arg(program);
        command
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        for namespace in self.namespaces.iter().flatten() {
            // This fails if the namespace could not be created.
            let _ = ip(&format!("netns delete {namespace}"));
        }
    }
}

fn ip(arguments: &str) -> Result<()> {
    let output = Command::new("ip").args(arguments.split(' ')).output();
    let output = output.context("cannot run `ip`: --veth, --links and --overload need iproute2")?;
    let reason = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "`ip {arguments}` failed: {}. Network namespaces need root", reason.trim());
    Ok(())
}

/// The name of the device in each namespace.
pub(super) const DEVICE: &str = "eth0";
pub(super) const MTU: usize = 1_500;
/// Enough for any burst, so that only the emulated queue drops packets.
const UNREAD_PACKETS_MAX: u32 = 10_000;

/// The address of each [`Side`], from the range for benchmarks in RFC 2544.
const ADDRESSES: [Ipv4Addr; 2] = [Ipv4Addr::new(198, 18, 0, 1), Ipv4Addr::new(198, 18, 0, 2)];
