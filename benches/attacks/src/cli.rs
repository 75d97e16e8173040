//! The command lines of the program and of its child processes.

use std::{net::SocketAddr, path::PathBuf};

use clap::{Args, Parser, Subcommand, ValueEnum};

/// Attacks an rpcnet server on loopback and measures the effect on a well-behaved client.
#[derive(Parser, Debug)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) options: Options,
    #[command(subcommand)]
    pub(crate) role: Option<Role>,
}

/// Options for a run.
#[derive(Args, Debug)]
pub(crate) struct Options {
    /// Attacks to run; all of them by default.
    pub(crate) attacks: Vec<String>,
    /// The carrier of the attacker and of the well-behaved client.
    #[arg(long, value_enum, default_value_t = Carrier::Quic)]
    pub(crate) carrier: Carrier,
    /// Length of each attack in seconds. `many-connections` runs 1.5 times as long.
    #[arg(long, default_value_t = 10)]
    pub(crate) seconds: u64,
    /// Length in seconds of the baseline measurement before each attack.
    #[arg(long, default_value_t = 3)]
    pub(crate) quiet_seconds: u64,
    /// Niceness of the attacker, as passed to the `nice` command.
    #[arg(long, default_value_t = 5)]
    pub(crate) nice: u8,
    /// Also writes the results to this file.
    #[arg(long, value_name = "FILE")]
    pub(crate) json: Option<PathBuf>,
    /// Lists the attacks and exits.
    #[arg(long)]
    pub(crate) list: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Carrier {
    Quic,
    Tcp,
}

impl Carrier {
    /// Returns the name on the command line.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Quic => "quic",
            Self::Tcp => "tcp",
        }
    }
}

/// The child processes that the suite starts from its own binary.
#[derive(Subcommand, Debug)]
pub(crate) enum Role {
    /// Runs the server.
    #[command(hide = true)]
    Serve { carrier: Carrier },
    /// Runs the well-behaved client.
    #[command(hide = true)]
    Bystander { server: SocketAddr, carrier: Carrier },
    /// Runs one attack against a server.
    #[command(hide = true)]
    Attack { name: String, server: SocketAddr, carrier: Carrier, seconds: u64 },
}
