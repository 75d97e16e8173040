//! A Redis server on the loopback interface of the servers' network namespace.

use std::io::BufRead;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};

use anyhow::{Context, Result, ensure};

use super::children::ChildProcess;
use super::network::{Network, Side};
use crate::placement;

/// A running Redis without persistence, which is killed on drop.
pub(super) struct Redis {
    pub(super) address: SocketAddr,
    _process: ChildProcess,
}

impl Redis {
    /// Starts Redis on `core`, which should be the client's, as if it ran on another machine than the server.
    pub(super) fn start(network: &Network, core: Option<usize>) -> Result<Self> {
        let address = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?;
        let mut command = network.command(Side::Server, "redis-server");
        command.args(["--bind", "127.0.0.1", "--port", &address.port().to_string(), "--save", ""]);
        let mut process = ChildProcess::spawn(command).context(MISSING)?;
        let mut log = (&mut process.stdout).lines().map_while(Result::ok);
        ensure!(log.any(|line| line.contains("Ready to accept connections")), MISSING);
        if let Some(core) = core {
            placement::pin(process.child.id(), core)?;
        }
        Ok(Self { address, _process: process })
    }
}

const MISSING: &str = "cannot start Redis: the part `service` needs `redis-server`, from Debian or conda-forge";
