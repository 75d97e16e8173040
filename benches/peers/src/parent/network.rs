//! The network between server and client: loopback, or two network namespaces that a veth pair joins.

use std::ffi::OsStr;
use std::net::Ipv4Addr;
use std::process::Command;

use anyhow::{Context, Result, ensure};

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
}

impl Network {
    pub(super) fn loopback() -> Self {
        Self { namespaces: None }
    }

    /// Creates two namespaces and a veth pair with the MTU of Ethernet.
    pub(super) fn veth() -> Result<Self> {
        let [server, client] = ["server", "client"].map(|side| format!("peers-{}-{side}", std::process::id()));
        let network = Self { namespaces: Some([server.clone(), client.clone()]) };
        ip(&format!("netns add {server}"))?;
        ip(&format!("netns add {client}"))?;
        ip(&format!("link add eth0 netns {server} type veth peer eth0 netns {client}"))?;
        for (namespace, address) in [server, client].iter().zip(ADDRESSES) {
            ip(&format!("-netns {namespace} address add {address}/24 dev eth0"))?;
            ip(&format!("-netns {namespace} link set eth0 mtu 1500 up"))?;
            ip(&format!("-netns {namespace} link set lo up"))?;
        }
        Ok(network)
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
    let output = output.context("cannot run `ip`: --veth needs iproute2")?;
    let reason = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "`ip {arguments}` failed: {}. --veth needs root", reason.trim());
    Ok(())
}

/// The address of each [`Side`], from the range for benchmarks in RFC 2544.
const ADDRESSES: [Ipv4Addr; 2] = [Ipv4Addr::new(198, 18, 0, 1), Ipv4Addr::new(198, 18, 0, 2)];
