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

const SCRIPTS_HELP: &str = r#"Scripts:
  The exit code is 0 for success, 2 for an invalid command line, and 1 for other failures, including a negative result
  of `probe`, `schema check` or `--check`. `call` also exits with 3, 4 or 5: see `rpcnet call --help`.

  With `--format json`, an error other than an invalid command line is the last line of stderr, as JSON:

    {"kind":"APPLICATION","executed":"yes","class":"NOT_FOUND","message":"the handler returned an error: 7","error":7}

  `executed` says whether the handler ran: `no`, `maybe` or `yes`. `kind` and `executed` are `null` unless a call or a
  connection has failed. `class` and `error` describe the error that the handler returned.

  If the reader of a pipe exits, as `| head -1` does, `call`, `cluster watch` and `cluster events` stop their stream
  and exit with 0. Other commands finish their work, and keep their exit code."#;

/// Create rpcnet projects, and inspect running servers
#[derive(Debug, Parser)]
#[command(name = "rpcnet", version, after_long_help = SCRIPTS_HELP)]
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
