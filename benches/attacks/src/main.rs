//! Attacks an rpcnet server on loopback and measures the effect on a well-behaved client. README.md explains the
//! output.

mod attacks;
mod bystander;
mod cli;
mod hostile;
mod run;
mod server;

use std::{io::Read, process::ExitCode};

use anyhow::Result;
use clap::Parser;
use serde::Serialize;

use self::cli::{Cli, Role};

fn main() -> ExitCode {
    let cli = Cli::parse();
    let result = match cli.role {
        None => run::run(&cli.options),
        Some(Role::Serve { carrier }) => server::run(carrier).map(|()| true),
        Some(Role::Bystander { server, carrier }) => bystander::run(server, carrier).map(|()| true),
        Some(Role::Attack { name, server, carrier, seconds }) => {
            attacks::run(&name, server, carrier, seconds).map(|()| true)
        }
    };
    match result {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("{error:#}");
            ExitCode::from(2)
        }
    }
}

/// Prints one line of JSON for the parent process.
fn say(line: &impl Serialize) -> Result<()> {
    println!("{}", serde_json::to_string(line)?);
    Ok(())
}

/// Ends this process when its parent closes the pipe or dies.
fn exit_with_parent() {
    std::thread::spawn(|| {
        let _ = std::io::stdin().read_to_end(&mut Vec::new());
        std::process::exit(0);
    });
}
