//! Attacks a cluster of eight real nodes from one of them, and prints the effect on calls.
//!
//! ```text
//! cargo run --release -p cluster-simulation -F programs --example member_attacks
//! cargo run --release -p cluster-simulation -F programs --example member_attacks -- --seconds 60 restarts names
//! cargo run --release -p cluster-simulation -F programs --example member_attacks -- --without-identity-keys names
//! ```
//!
//! Six workers and the hostile member are separate processes. This process is the eighth node. It calls the workers,
//! and measures how long a worker is missing from the view of any honest node while the worker is running. During
//! each attack, it kills one worker, starts it again, and starts a new one. The program exits with code 1 if an attack
//! has succeeded. It needs Linux, where all of 127.0.0.0/8 is the loopback interface.
#![expect(clippy::print_stdout, clippy::print_stderr, reason = "its results go to the terminal")]

mod hostile;
mod trial;
mod views;
mod worker;

use std::{error::Error, io::Read, net::Ipv4Addr, process::ExitCode};

use clap::{Parser, ValueEnum};
use comfy_table::Table;
use rpcnet::ClientConfig;
use rpcnet_cluster::{ClusterConfig, ClusterConfigBuilder, ClusterKey};

type Outcome<T> = Result<T, Box<dyn Error + Send + Sync>>;

#[derive(Parser)]
struct Arguments {
    /// The attacks to run. All by default.
    attacks: Vec<Attack>,
    /// The duration of each attack before a worker is killed.
    #[arg(long, default_value_t = 10)]
    seconds: u64,
    /// Starts the workers without identity keys.
    #[arg(long)]
    without_identity_keys: bool,
    /// Makes this process a worker.
    #[arg(long, hide = true)]
    worker: Option<u8>,
    /// Makes this process the hostile member.
    #[arg(long, hide = true)]
    hostile: Option<Attack>,
    /// The second and third byte of the cluster's IP addresses, as one number.
    #[arg(long, hide = true, default_value_t = std::process::id() as u16 | 0x8000)]
    network: u16,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Attack {
    /// Does nothing, for comparison.
    None,
    /// Claims that all other members have left.
    Departures,
    /// Claims that all other members have failed.
    Failures,
    /// Announces its own address as the address of the other members.
    Addresses,
    /// Claims that the other members were started in the far future.
    Generations,
    /// Invents 1,800 members per second.
    Inventions,
    /// Claims that the other members have restarted.
    Restarts,
    /// Starts nodes with the names of the other members.
    Names,
}

impl Attack {
    fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }
}

#[tokio::main]
async fn main() -> Outcome<ExitCode> {
    let arguments = Arguments::parse();
    let cluster = Network(arguments.network);
    match (arguments.worker, arguments.hostile) {
        (Some(number), _) => worker::run(cluster, number, !arguments.without_identity_keys).await?,
        (None, Some(attack)) => hostile::run(cluster, attack).await?,
        (None, None) => return attack_all(&arguments).await,
    }
    Ok(ExitCode::SUCCESS)
}

async fn attack_all(arguments: &Arguments) -> Outcome<ExitCode> {
    let attacks = if arguments.attacks.is_empty() { Attack::value_variants() } else { &arguments.attacks[..] };
    let mut table = Table::new();
    table.set_header([
        "attack",
        "calls",
        "failed",
        "to a wrong node",
        "missing",
        "crash detected",
        "restart seen",
        "join seen",
        "",
    ]);
    let mut all_hold = true;
    for attack in attacks {
        let result = trial::run(arguments, *attack).await?;
        all_hold &= result.holds();
        table.add_row(result.row(*attack));
        println!("{}: {}", attack.name(), if result.holds() { "no effect" } else { "SUCCEEDED" });
    }
    println!("{table}");
    Ok(if all_hold { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// The second and third byte of a cluster's IP addresses, which are the same for all nodes.
#[derive(Clone, Copy)]
struct Network(u16);

impl Network {
    fn ip(self, node: u8) -> Ipv4Addr {
        let [high, low] = self.0.to_be_bytes();
        Ipv4Addr::new(127, high, low, node)
    }

    /// Returns the configuration of a node that joins through the first two workers.
    fn member(self, name: &str) -> Outcome<ClusterConfigBuilder> {
        let seeds = [1, 2].map(|seed| format!("{}:{PORT}", self.ip(seed)));
        let key = ClusterKey::from_bytes([7; 32]);
        let builder = ClusterConfig::builder().with_node_id(name).with_key(key).with_seeds(seeds);
        Ok(builder.with_membership_sync_client(ClientConfig::development().build()?))
    }
}

/// Ends this process when its parent closes the pipe or dies.
fn exit_with_parent() {
    std::thread::spawn(|| {
        let _ = std::io::stdin().read_to_end(&mut Vec::new());
        std::process::exit(0);
    });
}

/// The RPC port of all workers.
const PORT: u16 = 7443;
const WORKERS: u8 = 6;
/// The number of the worker that joins during the attack.
const NEWCOMER: u8 = WORKERS + 1;
/// The number of nodes, including the hostile member and the client.
const NODES: usize = WORKERS as usize + 2;
