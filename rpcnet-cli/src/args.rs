//! The command line.

use std::io::{self, IsTerminal};

use clap::{Parser, Subcommand};

use crate::{
    bench::Bench,
    call::Call,
    cert::Cert,
    cluster::Cluster,
    describe::{Describe, List},
    generate::Gen,
    import::Import,
    new::New,
    output::Format,
    probe::Probe,
    schema::Schema,
    status::Status,
    sync::Synchronize,
};

/// Create rpcnet projects, and inspect running servers
#[derive(Debug, Parser)]
#[command(name = "rpcnet", version)]
pub(crate) struct Args {
    #[command(subcommand)]
    pub(crate) command: Command,

    /// Output format, also of errors [default: text on a terminal and for errors, otherwise json]
    #[arg(long, global = true, value_enum)]
    format: Option<Format>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    New(New),
    Probe(Probe),
    Status(Status),
    List(List),
    Describe(Describe),
    Call(Call),
    Bench(Bench),
    Schema(Schema),
    Cert(Cert),
    Cluster(Cluster),
    Gen(Gen),
    Import(Import),
    Sync(Synchronize),
    /// Print a script that completes commands and options in a shell
    Completions {
        shell: clap_complete::Shell,
    },
}

impl Args {
    pub(crate) fn format(&self) -> Format {
        let default = || if io::stdout().is_terminal() { Format::Text } else { Format::Json };
        self.format.unwrap_or_else(default)
    }

    /// People read stderr even if stdout is a pipe, so errors are JSON only on request.
    pub(crate) fn error_format(&self) -> Format {
        self.format.unwrap_or(Format::Text)
    }
}
