//! Five nodes that detect when one of them is paused, killed or restarted, or leaves the cluster.
//!
//! ```text
//! cargo run --release -p membership
//! ```
//!
//! Starts five nodes as processes on this machine, and shows how each node sees the others. Then it pauses one node for
//! a second, kills another, restarts it at its old address, and makes a third one leave. Exits in under a minute, with
//! code 0 only if every view was correct after every step.

#[cfg(not(unix))]
compile_error!("this example needs Linux or macOS, because it pauses processes with signals");

mod display;
mod node;
mod processes;
mod scenario;

use std::{error::Error, io::Write, process::ExitCode};

#[tokio::main]
async fn main() -> ExitCode {
    let mut arguments = std::env::args().skip(1);
    let result = match arguments.next().as_deref() {
        None => scenario::run().await,
        Some("node") => node::run(arguments).await,
        Some(other) => Err(format!("unknown argument `{other}`: run without arguments").into()),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => report_error(&*error),
    }
}

fn report_error(error: &dyn Error) -> ExitCode {
    // If standard error is closed, the message cannot be reported anywhere else.
    let _ = writeln!(std::io::stderr(), "{error}");
    ExitCode::FAILURE
}
