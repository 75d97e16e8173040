//! The command `rpcnet`, which creates projects and inspects running servers.

mod args;
mod arguments;
mod bench;
mod call;
mod cert;
mod cluster;
mod connection;
mod converted;
mod describe;
mod duration;
mod failure;
mod generate;
mod import;
mod json_text;
mod metadata;
mod new;
mod output;
mod package_name;
mod probe;
mod requests;
mod schema;
mod status;
mod sync;
mod tensors;

use std::{error::Error, process::ExitCode};

use clap::{CommandFactory, Parser};

use crate::{
    args::{Args, Command},
    output::ReaderGone,
};

fn main() -> ExitCode {
    let args = Args::parse();
    let error_format = args.error_format();
    let is_call = matches!(args.command, Command::Call(_));
    match run(args) {
        Ok(code) => code,
        Err(error) if error.is::<ReaderGone>() => ExitCode::SUCCESS,
        Err(error) => {
            // Fails if stderr is closed. The exit code still reports the error.
            let _ = failure::print(error_format, &*error);
            if is_call { failure::exit_code_of_call(&*error) } else { ExitCode::FAILURE }
        }
    }
}

fn run(args: Args) -> Result<ExitCode, Box<dyn Error>> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let format = args.format();
    match args.command {
        Command::New(new) => output::print(format, &new.run()?)?,
        Command::Probe(probe) => {
            let status = runtime.block_on(probe.run())?;
            output::print(format, &status)?;
            if !status.is_healthy() {
                return Ok(ExitCode::FAILURE);
            }
        }
        Command::Schema(schema) => {
            if !runtime.block_on(schema.run(format))? {
                return Ok(ExitCode::FAILURE);
            }
        }
        Command::Cert(cert) => output::print(format, &cert.run()?)?,
        Command::Sync(sync) => {
            let report = sync.run()?;
            output::print(format, &report)?;
            if report.is_outdated() {
                return Ok(ExitCode::FAILURE);
            }
        }
        Command::Status(status) => output::print(format, &runtime.block_on(status.run())?)?,
        Command::List(list) => output::print(format, &runtime.block_on(list.run())?)?,
        Command::Call(call) => runtime.block_on(call.run(format))?,
        Command::Completions { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Args::command(), "rpcnet", &mut script);
            output::print_line(String::from_utf8(script)?.trim_end())?;
        }
        Command::Gen(generate) => return runtime.block_on(generate.run()),
        Command::Import(import) => return import.run(),
        Command::Cluster(cluster) => runtime.block_on(cluster.run(format))?,
        Command::Bench(bench) => output::print(format, &bench.runtime()?.block_on(bench.run())?)?,
        Command::Describe(describe) => output::print(format, &runtime.block_on(describe.run())?)?,
    }
    Ok(ExitCode::SUCCESS)
}
