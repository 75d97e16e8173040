//! `rpcnet schema`, which compares versions of services, and shows which of them are in use.

pub(crate) mod source;
mod usage;

use std::{error::Error, fmt, fs, path::PathBuf};

use rpcnet::{
    __internal::encoding::{Changes, Revision, schema_lock},
    reflection::ServiceDescription,
};
use serde::Serialize;
use similar::TextDiff;

use self::{source::Source, usage::Usage};
use crate::{
    connection::{ConnectionArgs, ConnectionOptions},
    output::{self, Format},
};

/// Check whether existing clients can call a new version of a service, and which versions are in use
#[derive(Debug, clap::Args)]
pub(crate) struct Schema {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    Lock(Lock),
    /// Find changes that break clients of an earlier version
    ///
    /// Exits with 1 if there are any, or changes whose effect is unknown.
    ///
    /// The command does not read your code. In `REVISION:PATH`, the path starts at the root of the repository, so in a
    /// workspace, write `rpcnet schema check api/schema.lock --against origin/main:api/schema.lock`.
    ///
    /// Tests can make the same check with `rpcnet::reflection::describe` and `ServiceDescription::breaking_changes`.
    Check(Versions),
    /// Print the differences between two versions, including compatible ones
    Diff(Versions),
    Usage(Usage),
}

/// Write a description of a server's services to a file that you can commit
///
/// The file has the same format as that of `#[rpcnet::service(lock = "…")]`. An existing file is replaced, even if the
/// new version contains breaking changes. The new file has no doc comments.
#[derive(Debug, clap::Args)]
struct Lock {
    #[command(flatten)]
    connection: ConnectionArgs,

    /// File to write
    #[arg(default_value = DEFAULT_FILE)]
    file: PathBuf,
}

// The new and the earlier version. Not a doc comment, because clap would use it as the description of both commands.
#[derive(Debug, clap::Args)]
struct Versions {
    /// New version: a server such as `localhost:7443`, or a file
    #[arg(default_value = DEFAULT_FILE)]
    source: Source,

    /// Earlier version: a server, a file, or a file in a git revision, such as `main:schema.lock`
    #[arg(long, value_name = "SOURCE")]
    against: Source,

    #[command(flatten)]
    options: ConnectionOptions,
}

/// The names of the services in the written file.
#[derive(Debug, Serialize)]
struct Written {
    written: Vec<String>,
}

/// The changes that break clients. Empty if the versions are compatible.
#[derive(Debug, Serialize)]
struct BreakingChanges {
    breaking_changes: Vec<String>,
    /// The changes whose effect is unknown.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    uncertain_changes: Vec<String>,
}

/// The differences between two versions as Rust code, in the unified format.
#[derive(Debug, Serialize)]
struct Differences {
    diff: String,
}

impl Schema {
    /// Runs the command. Returns `false` if it has found breaking or uncertain changes.
    pub(crate) async fn run(self, format: Format) -> Result<bool, Box<dyn Error>> {
        match self.command {
            Command::Lock(lock) => output::print(format, &lock.run().await?)?,
            Command::Usage(usage) => output::print(format, &usage.run().await?)?,
            Command::Diff(versions) => {
                let (old, new) = versions.read().await?;
                output::print(format, &Differences::between(&old, &new))?;
            }
            Command::Check(versions) => {
                let old = versions.against.read_revised(&versions.options).await?;
                let new = versions.source.read(&versions.options).await?;
                let Changes { breaking, uncertain, warnings, .. } = changes(&old, &new);
                let is_compatible = breaking.is_empty() && uncertain.is_empty();
                output::print_warnings(new.iter().flat_map(ServiceDescription::warnings).chain(warnings))?;
                output::print(format, &BreakingChanges { breaking_changes: breaking, uncertain_changes: uncertain })?;
                return Ok(is_compatible);
            }
        }
        Ok(true)
    }
}

impl Lock {
    async fn run(self) -> Result<Written, Box<dyn Error>> {
        // Users write a lock again to resolve its merge conflict.
        let is_replaceable =
            |text: String| text.trim().is_empty() || text.contains("<<<<<<<") && text.contains("\"methods\"");
        if self.file.is_file() && !fs::read_to_string(&self.file).is_ok_and(is_replaceable) {
            let refusal = |error| format!("{error}; choose another file, or delete this one");
            source::of_file(&self.file).map_err(refusal)?;
        }
        let services = source::of_server(&self.connection.connect().await?).await?;
        output::print_warnings(services.iter().flat_map(ServiceDescription::warnings))?;
        let path = self.file.display();
        fs::write(&self.file, schema_lock(&services)?).map_err(|error| format!("cannot write `{path}`: {error}"))?;
        Ok(Written { written: services.into_iter().map(|service| service.name).collect() })
    }
}

impl Versions {
    /// Reads the earlier and the new version.
    async fn read(&self) -> Result<(Vec<ServiceDescription>, Vec<ServiceDescription>), Box<dyn Error>> {
        Ok((self.against.read(&self.options).await?, self.source.read(&self.options).await?))
    }
}

/// Returns the changes of all services, each after the name of its service.
fn changes(earlier: &[(ServiceDescription, Revision)], current: &[ServiceDescription]) -> Changes {
    let mut all = Changes::default();
    for (old, revision) in earlier {
        let changes = match current.iter().find(|new| new.name == old.name) {
            Some(new) => old.changes(*revision, new),
            None => Changes { breaking: vec!["the service was removed".to_owned()], ..Changes::default() },
        };
        let named = |change| format!("{}: {change}", old.name);
        all.breaking.extend(changes.breaking.into_iter().map(named));
        all.uncertain.extend(changes.uncertain.into_iter().map(named));
        all.warnings.extend(changes.warnings.into_iter().map(named));
    }
    all
}

impl Differences {
    fn between(earlier: &[ServiceDescription], current: &[ServiceDescription]) -> Self {
        let code = |services: &[ServiceDescription]| services.iter().map(|service| format!("{service}\n\n")).collect();
        let earlier: String = code(earlier);
        let current: String = code(current);
        let diff = TextDiff::from_lines(&earlier, &current);
        Self { diff: diff.unified_diff().header("earlier", "new").to_string() }
    }
}

impl fmt::Display for Written {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "wrote the description of {}", self.written.join(", "))
    }
}

impl fmt::Display for BreakingChanges {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |changes: &[String]| changes.iter().map(|change| format!("\n  {}", output::cell(change))).collect();
        let breaking: String = list(&self.breaking_changes);
        let uncertain: String = list(&self.uncertain_changes);
        match (breaking.is_empty(), uncertain.is_empty()) {
            (true, true) => f.write_str("compatible"),
            (true, false) => write!(f, "no change is known to break clients, but these are uncertain:{uncertain}"),
            (false, true) => write!(f, "breaking changes:{breaking}"),
            (false, false) => {
                write!(f, "breaking changes:{breaking}\nuncertain changes:{uncertain}")
            }
        }
    }
}

impl fmt::Display for Differences {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.diff.is_empty() { "no differences" } else { self.diff.trim_end() })
    }
}

const DEFAULT_FILE: &str = "schema.lock";
