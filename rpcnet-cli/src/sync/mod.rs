//! `rpcnet sync`, which updates the lock file, the generated clients and their runtimes.

pub(crate) mod change;
mod declarations;
mod lock;
mod modules;
pub(crate) mod outputs;
mod project;
mod runtime;
mod skipped;

use std::{
    collections::BTreeMap,
    env,
    error::Error,
    fmt,
    path::{Path, PathBuf},
};

use serde::Serialize;

use self::{change::Change, outputs::Plan, project::Project, skipped::Skipped};
use crate::output::printable;

const DETAILS_HELP: &str = r#"Keys of [package.metadata.rpcnet]:
  The command covers each package of the workspace that has this table. Paths are relative to the package.

  lock       The lock file that the traits name [default: "schema.lock"]
  test-args  The arguments with which `cargo test` builds all of these traits; only the tests of the lock file run
             [default: ["--lib"], or ["--bins"] without a library]
  outputs    The generated clients; without any, only the lock file is updated

Keys of an output:
  language   "python", "typescript" or "proto"
  file       The file to generate
  runtime    A folder for a copy of rpcnet's Python or TypeScript package [default: no copy]
  services   The services to generate [default: all]
  package    The Protobuf package, as for `rpcnet gen proto`

Report:
  Below each module, the report lists the types and classes whose declarations have changed (`changed_types` in JSON).
  Check the code that uses them. Traits without `#[rpcnet::service(lock = "schema.lock")]` are reported as skipped
  (`skipped` in JSON). If no trait has a lock file, the command fails with "no service has a lock file".

Doc comments:
  Clients get the doc comments of traits and methods if an entry of the lock file has `"documented": true`, as in a new
  project. A changed comment then makes the lock file outdated. Comments of types also need `schemars::JsonSchema`.

Edited files:
  A module is replaced only if its first comment marks it as generated. A file in a `runtime` folder is replaced only
  if it matches its checksum in `generated.sum`. Otherwise the command names the file, and changes no client of that
  Cargo package.

Building without the CLI:
  In a new project, Git ignores the `runtime` folders. To build a clone without the CLI, remove `/rpcnet` from the
  `.gitignore` files, and commit these folders."#;

/// Update the lock file, the generated clients and their copies of rpcnet after a change of a service
///
/// Works in any folder of a project whose Cargo.toml lists its `outputs` in the table `[package.metadata.rpcnet]`.
#[derive(Debug, clap::Args)]
#[command(after_long_help = DETAILS_HELP)]
pub(crate) struct Synchronize {
    /// Write nothing outside Cargo's build folder; fail if a file is outdated
    #[arg(long)]
    check: bool,

    /// Also accept changes that break existing clients, including a removed service
    #[arg(long, conflicts_with = "check")]
    accept_breaking: bool,

    /// Write only the Python and TypeScript packages of rpcnet, without compiling the project, as in a new clone
    #[arg(long, conflicts_with_all = ["check", "accept_breaking"])]
    runtimes: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Check,
    Update,
    AcceptBreaking,
}

/// The result of the command.
#[derive(Debug, Serialize)]
pub(crate) struct Report {
    #[serde(flatten)]
    files: Files,
    /// The types that each module declares differently, or no longer.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    changed_types: BTreeMap<PathBuf, Vec<String>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    skipped: Vec<Skipped>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "lowercase")]
enum Files {
    Updated(Vec<PathBuf>),
    Outdated(Vec<PathBuf>),
}

impl Synchronize {
    pub(crate) fn run(self) -> Result<Report, Box<dyn Error>> {
        let mode = match self {
            Self { check: true, .. } => Mode::Check,
            Self { accept_breaking: true, .. } => Mode::AcceptBreaking,
            _ => Mode::Update,
        };
        let here = env::current_dir()?;
        let mut paths = Vec::new();
        let mut changed_types = BTreeMap::new();
        let mut skipped = Vec::new();
        for project in project::find(&here)? {
            if self.runtimes {
                paths.extend(write_runtimes(&project)?);
            } else {
                paths.extend(synchronize(&project, mode, &mut changed_types, &mut skipped)?);
            }
        }
        let relative = |path: &Path| path.strip_prefix(&here).unwrap_or(path).to_owned();
        for service in &mut skipped {
            service.file = relative(&service.file);
        }
        let paths = paths.iter().map(|path| relative(path)).collect();
        let files = if mode == Mode::Check { Files::Outdated(paths) } else { Files::Updated(paths) };
        let changed_types = changed_types.into_iter().map(|(path, names)| (relative(&path), names)).collect();
        Ok(Report { files, changed_types, skipped })
    }
}

/// Updates or checks one package. Returns the files and runtimes that were outdated, and adds the types that change
/// and the services that it skips.
fn synchronize(
    project: &Project,
    mode: Mode,
    changed_types: &mut BTreeMap<PathBuf, Vec<String>>,
    skipped: &mut Vec<Skipped>,
) -> Result<Vec<PathBuf>, Box<dyn Error>> {
    let mut paths = Vec::new();
    let earlier_lock = change::read(&project.schema_lock)?;
    let services = lock::update(project, mode)?;
    skipped.extend(skipped::find(project, &services));
    if change::read(&project.schema_lock)? != earlier_lock {
        paths.push(project.schema_lock.clone());
    }
    let Plan { changes, changed_types: own } = outputs::plan(&project.folder, &project.outputs, &services)?;
    if mode != Mode::Check {
        changes.values().flatten().try_for_each(Change::apply)?;
    }
    changed_types.extend(own);
    paths.extend(changes.into_keys());
    Ok(paths)
}

/// Updates the runtimes of one package. Returns the runtimes that were missing or outdated.
fn write_runtimes(project: &Project) -> Result<Vec<PathBuf>, Box<dyn Error>> {
    let plan = outputs::plan_runtimes(&project.folder, &project.outputs)?;
    plan.values().flatten().try_for_each(Change::apply)?;
    Ok(plan.into_keys().collect())
}

impl Report {
    pub(crate) fn is_outdated(&self) -> bool {
        matches!(&self.files, Files::Outdated(paths) if !paths.is_empty())
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for service in &self.skipped {
            writeln!(f, "{service}")?;
        }
        let (heading, paths) = match &self.files {
            Files::Updated(paths) => ("updated:", paths),
            Files::Outdated(paths) => ("outdated; run `rpcnet sync`:", paths),
        };
        let current = match *self.skipped {
            [] => "all files are up to date",
            _ => "the files of the other services are up to date",
        };
        f.write_str(if paths.is_empty() { current } else { heading })?;
        for path in paths {
            write!(f, "\n  {}", path.display())?;
            if let Some(names) = self.changed_types.get(path) {
                write!(f, "\n    changed types: {}", printable(&names.join(", ")))?;
            }
        }
        Ok(())
    }
}
