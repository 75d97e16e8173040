//! `rpcnet gen`, which writes code for Rust, TypeScript and Python, and `.proto` files.

mod arrays;
mod file;
mod input;
mod kind;
mod names;
mod peer_schema;
mod proto;
mod proto_edits;
mod python;
mod typescript;
mod unify;

use std::{error::Error, path::PathBuf, process::ExitCode};

use rpcnet::reflection::{MethodDescription, ServiceDescription};

pub(crate) use self::kind::Kind;
use crate::{
    connection::ConnectionOptions,
    output::{print_line, print_warnings, printable},
    schema::source::Source,
};

/// Generate client and server code: Rust from service definitions, or another language from their descriptions
///
/// `gen python`, `gen typescript` and `gen proto` never replace a file that they have not written. They keep the lines
/// above their first comment, such as a licence. The output has doc comments only if the input is a server, or a lock
/// file with `"documented": true`.
#[derive(Debug, clap::Args)]
#[command(version, args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(crate) struct Gen {
    #[command(subcommand)]
    language: Option<Language>,

    #[command(flatten)]
    rust: Option<rpcnet_gen::__command::Args>,
}

#[derive(Debug, clap::Subcommand)]
enum Language {
    /// Write a TypeScript module with types, clients and handler interfaces
    Typescript(Job),
    /// Write a Python module with types, clients and handler protocols
    Python(Job),
    /// Write a .proto file for gRPC clients, which keeps the field numbers of the existing file
    Proto(proto::ProtoFile),
}

// Not a doc comment, because clap would use it as the description of the commands.
#[derive(Debug, clap::Args)]
struct Job {
    /// Lock file, server such as `localhost:7443`, or file in a git revision, such as `main:schema.lock`
    #[arg(short, long, value_name = "SOURCE", default_value = "schema.lock")]
    input: Source,

    /// File to write
    #[arg(short, long, value_name = "FILE")]
    output: PathBuf,

    /// Service to generate; can be repeated [default: all]
    #[arg(long = "service", value_name = "NAME")]
    services: Vec<String>,

    /// Write nothing; print a diff and fail if the generated code is outdated
    #[arg(long)]
    check: bool,

    #[command(flatten)]
    options: ConnectionOptions,
}

impl Gen {
    pub(crate) async fn run(self) -> Result<ExitCode, Box<dyn Error>> {
        match self.language {
            Some(Language::Typescript(job)) => job.run(Kind::Typescript).await,
            Some(Language::Python(job)) => job.run(Kind::Python).await,
            Some(Language::Proto(file)) => file.run().await,
            None => Ok(self.rust.ok_or("pass `--input FILE`, or a language")?.run()),
        }
    }
}

impl Job {
    /// Writes or checks the file.
    async fn run(&self, kind: Kind<'_>) -> Result<ExitCode, Box<dyn Error>> {
        let services = select(self.input.read_documented(&self.options).await?, &self.services)?;
        print_warnings(services.iter().flat_map(ServiceDescription::warnings))?;
        let (file, warning) = kind.generate(services, &self.output)?;
        let path = printable(&self.output.to_string_lossy());
        if file.is_current() {
            print_line(&format!("{path} is up to date"))?;
        } else if self.check {
            print_line(&format!("{}{path} is outdated: run the command without --check", printable(&file.diff())))?;
            return Ok(ExitCode::FAILURE);
        } else {
            file.write()?;
            print_warnings(warning)?;
            print_line(&format!("wrote {path}"))?;
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// Returns the services with the given names, or all if there are none. Sorts services and methods by name, as lock
/// files do.
pub(crate) fn select(
    mut services: Vec<ServiceDescription>,
    names: &[String],
) -> Result<Vec<ServiceDescription>, String> {
    services.sort_by(|left, right| left.name.cmp(&right.name));
    let known: Vec<_> = services.iter().map(|service| &*service.name).collect();
    if known.is_empty() {
        return Err("the input describes no service".into());
    }
    if let Some(name) = names.iter().find(|name| !known.contains(&name.as_str())) {
        return Err(format!("the input has no service `{name}`: it has {}", known.join(", ")));
    }
    services.retain(|service| names.is_empty() || names.contains(&service.name));
    services.iter_mut().for_each(|service| service.methods.sort_by(|left, right| left.name.cmp(&right.name)));
    Ok(services)
}

/// Returns the id of a method on the wire.
fn method_id(service: &ServiceDescription, method: &MethodDescription) -> u64 {
    rpcnet::__internal::encoding::method_id(&format!("{}.{}", service.name, method.name))
}
