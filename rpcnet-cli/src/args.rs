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

    /// Output format [default: text on a terminal, otherwise json]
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
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn both_commands_accept_the_released_subcommands_and_flags() {
        let mut current = Vec::new();
        for mut command in [Args::command(), rpcnet_gen::__command::Args::command()] {
            // Adds `--help`, `--version` and the global flags.
            command.build();
            list(&command, command.get_name(), &mut current);
        }
        let released = include_str!("../../testing/compatibility/flags.txt").lines();
        let released: Vec<_> = released.filter(|line| !line.starts_with('#')).collect();
        assert!(released.contains(&"rpcnet-gen --check"), "the list is incomplete");
        let missing: Vec<_> = released.iter().filter(|&line| !current.iter().any(|other| other == line)).collect();
        assert!(missing.is_empty(), "released, but removed or changed: {missing:#?}");
    }

    /// Lists everything that `command` accepts, including aliases, in the format of `flags.txt`.
    fn list(command: &clap::Command, path: &str, lines: &mut Vec<String>) {
        lines.push(path.to_owned());
        for arg in command.get_arguments() {
            let longs = arg.get_long().into_iter().chain(arg.get_all_aliases().unwrap_or_default());
            let shorts = arg.get_short().into_iter().chain(arg.get_all_short_aliases().unwrap_or_default());
            let names = longs.map(|long| format!("--{long}")).chain(shorts.map(|short| format!("-{short}")));
            let value = if arg.get_action().takes_values() { " VALUE" } else { "" };
            let position = arg.get_index().map(|index| format!("ARGUMENT{index}"));
            for usage in names.map(|name| name + value).chain(position) {
                lines.push(format!("{path} {usage}"));
                lines.extend(arg.get_env().map(|variable| format!("{path} {usage} ${}", variable.display())));
                let choices = arg.get_possible_values();
                let choices = choices.iter().flat_map(|choice| choice.get_name_and_aliases());
                lines.extend(choices.map(|choice| format!("{path} {usage} ={choice}")));
            }
        }
        for subcommand in command.get_subcommands() {
            for name in subcommand.get_all_aliases().chain([subcommand.get_name()]) {
                list(subcommand, &format!("{path} {name}"), lines);
            }
        }
    }
}
