//! Tests whether two versions or implementations of rpcnet work together. The README describes the service and the
//! cases.

mod carrier;
mod case;
mod cases;
mod changes;
mod dialer;
mod handler;
mod host;
mod pair;
mod platform;
mod reverse;
mod runner;
mod samples;
mod server;
mod service;

use std::{
    env,
    error::Error,
    io::{self, Write},
    net::SocketAddr,
    process::ExitCode,
};

use case::Case;

type Outcome<T = ()> = Result<T, Box<dyn Error + Send + Sync>>;

const USAGE: &str = "usage:
  conformance server [ADDRESS]          serve on a loopback address, by default on a free port
  conformance director ADDRESS          forward the calls of the service to a server
  conformance client ADDRESS [CASE...]  run cases against a server
  conformance client ADDRESS --flow     run the cases that need credit; also with `host`
  conformance client --list
  conformance host [CASE...]            run the basic cases against a program that dials in
  conformance host --list
  conformance pair PROGRAM [CASE...]    run the cluster, hand-over and login cases with another build of this program
  conformance pair --list";

#[tokio::main]
async fn main() -> ExitCode {
    let arguments: Vec<String> = env::args().skip(1).collect();
    match run(&arguments.iter().map(String::as_str).collect::<Vec<_>>()).await {
        Ok(code) => code,
        Err(error) => {
            // Fails if stderr is closed. The exit code still reports the error.
            let _ = writeln!(io::stderr(), "{error}");
            ExitCode::from(2)
        }
    }
}

async fn run(arguments: &[&str]) -> Outcome<ExitCode> {
    match *arguments {
        ["server"] => server::run("127.0.0.1:0").await?,
        ["server", address] => server::run(address).await?,
        ["director", worker] => server::run_director(worker).await?,
        ["client", "--list"] => runner::list(&cases::all())?,
        ["client", address, ref names @ ..] => {
            let address = address.parse().map_err(|_| format!("`{address}` is not an IP address with a port"))?;
            let (cases, names) = select(cases::all(), names);
            return runner::run(&cases, names, address).await;
        }
        ["host", "--list"] => runner::list(&cases::basic())?,
        ["host", ref names @ ..] => {
            let (cases, names) = select(cases::basic(), names);
            return host::run(&cases, names).await;
        }
        ["pair", "--list"] => runner::list(&pair::all())?,
        ["pair", program, ref names @ ..] => return runner::run(&pair::all(), names, program.into()).await,
        // The cases of `pair` start processes with these roles.
        ["node", seed] => pair::run_node(seed).await?,
        ["handover-server", socket] => pair::run_handover_server(socket).await?,
        ["login-server", director] => pair::run_login_server(director).await?,
        _ => return Err(USAGE.into()),
    }
    Ok(ExitCode::SUCCESS)
}

/// Returns the cases that `arguments` choose from, and the chosen names.
fn select<'a>(usual: Vec<Case<SocketAddr>>, arguments: &'a [&'a str]) -> (Vec<Case<SocketAddr>>, &'a [&'a str]) {
    match arguments {
        ["--flow", names @ ..] => (cases::flow::CASES.to_vec(), names),
        names => (usual, names),
    }
}
