//! Compares the performance of rpcnet, tonic and tarpc. Server and client run as two processes. Each round measures all
//! systems. The tables show medians and ratios. See README.md.

mod certificates;
mod child;
mod cli;
mod codecs;
mod message;
mod parent;
mod placement;
mod probe;
mod records;
mod service;
mod systems;

use std::process::ExitCode;

use clap::Parser;

fn main() -> ExitCode {
    let cli = cli::Cli::parse();
    let result = match &cli.child {
        Some(command) => child::run(command),
        None => parent::run(&cli.options),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        // Prints the chain of causes without a backtrace.
        Err(error) => {
            eprintln!("{error:#}");
            ExitCode::FAILURE
        }
    }
}
