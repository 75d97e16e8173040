//! `rpcnet sync`, which updates the lock file, the generated clients and their runtimes.

pub(crate) mod change;
mod lock;
pub(crate) mod outputs;
mod project;
mod runtime;

use std::{
    env,
    error::Error,
    fmt,
    path::{Path, PathBuf},
};

use serde::Serialize;

use self::{change::Change, project::Project};

/// Update the lock file, the generated clients and their runtimes after a change of a service
///
/// Works in any folder of a project whose Cargo.toml lists its `outputs` in the table `[package.metadata.rpcnet]`.
#[derive(Debug, clap::Args)]
pub(crate) struct Synchronize {
    /// Write nothing; fail if a file is outdated
    #[arg(long)]
    check: bool,

    /// Also accept changes that break existing clients
    #[arg(long, conflicts_with = "check")]
    accept_breaking: bool,

    /// Write only the runtimes, without compiling the project, as in a new clone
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
#[serde(rename_all = "lowercase")]
pub(crate) enum Report {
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
        for project in project::find(&here)? {
            paths.extend(if self.runtimes { write_runtimes(&project)? } else { synchronize(&project, mode)? });
        }
        let paths = paths.iter().map(|path| path.strip_prefix(&here).unwrap_or(path)).map(Path::to_owned).collect();
        Ok(if mode == Mode::Check { Report::Outdated(paths) } else { Report::Updated(paths) })
    }
}

/// Updates or checks one package. Returns the files and runtimes that were outdated.
fn synchronize(project: &Project, mode: Mode) -> Result<Vec<PathBuf>, Box<dyn Error>> {
    let mut paths = Vec::new();
    let earlier_lock = change::read(&project.schema_lock)?;
    let services = lock::update(project, mode)?;
    if change::read(&project.schema_lock)? != earlier_lock {
        paths.push(project.schema_lock.clone());
    }
    let plan = outputs::plan(&project.folder, &project.outputs, &services)?;
    if mode != Mode::Check {
        plan.values().flatten().try_for_each(Change::apply)?;
    }
    paths.extend(plan.into_keys());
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
        matches!(self, Self::Outdated(paths) if !paths.is_empty())
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (heading, paths) = match self {
            Self::Updated(paths) => ("updated:", paths),
            Self::Outdated(paths) => ("outdated; run `rpcnet sync`:", paths),
        };
        f.write_str(if paths.is_empty() { "all files are up to date" } else { heading })?;
        paths.iter().try_for_each(|path| write!(f, "\n  {}", path.display()))
    }
}
