//! The interface for build scripts and the command line.

use std::fmt::Display;
use std::path::{Path, PathBuf};

use crate::error::{Error, Kind};
use crate::files;
use crate::folder;
use crate::input::{Input, Service};
use crate::output::{self, OutputFile};
use crate::parts::Parts;
use crate::report::{FileReport, Report, ServiceReport};

/// Generates code from service definitions.
///
/// ```no_run
/// // build.rs
/// rpcnet_gen::Builder::new()
///     .input("rpc/user.rpc.rs")
///     .input("rpc/billing.rpc.rs")
///     .output("src/generated")
///     .build()
///     .expect("service definitions that rpcnet-gen accepts");
/// ```
#[derive(Clone, Debug)]
#[must_use]
pub struct Builder {
    inputs: Vec<PathBuf>,
    output: PathBuf,
    parts: Parts,
}

impl Builder {
    /// Creates a builder without inputs. The output directory is `src/generated`.
    pub fn new() -> Self {
        Self { inputs: Vec::new(), output: PathBuf::from("src/generated"), parts: Parts::ALL }
    }

    /// Adds a service definition.
    pub fn input(mut self, path: impl Into<PathBuf>) -> Self {
        self.inputs.push(path.into());
        self
    }

    /// Sets the output directory, in which each service gets a subdirectory.
    pub fn output(mut self, path: impl Into<PathBuf>) -> Self {
        self.output = path.into();
        self
    }

    /// Sets which files are generated.
    pub fn parts(mut self, parts: Parts) -> Self {
        self.parts = parts;
        self
    }

    /// Generates the files in a build script, which cargo reruns when a definition or a lock file changes.
    ///
    /// # Errors
    ///
    /// Returns an error if a definition cannot be read or is invalid, if a file cannot be written, or if it would
    /// overwrite a file that was not generated.
    pub fn build(self) -> Result<Report, Error> {
        for input in &self.inputs {
            rerun_if("changed", input.display());
        }
        rerun_if("env-changed", "RPCNET_LOCK");
        let outputs = self.outputs()?;
        for lock in outputs.iter().filter_map(|output| output.lock.as_deref()) {
            rerun_if("changed", lock.display());
        }
        write(outputs)
    }

    /// Generates the files.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`build`](Self::build).
    pub fn write(self) -> Result<Report, Error> {
        write(self.outputs()?)
    }

    /// Compares the existing files with the generated code without writing anything. See [`Report::is_current`] for the
    /// result.
    ///
    /// # Errors
    ///
    /// Returns an error if a definition or an existing file cannot be read, or if a definition is invalid.
    pub fn check(self) -> Result<Report, Error> {
        let outputs = self.outputs()?;
        Ok(Report { services: outputs.into_iter().map(|output| output.report).collect(), is_check: true })
    }

    fn outputs(&self) -> Result<Vec<ServiceOutput>, Error> {
        if self.inputs.is_empty() {
            return Err(Error(Kind::NoInput));
        }
        let mut outputs: Vec<ServiceOutput> = Vec::new();
        for path in &self.inputs {
            let input = Input::read(path)?;
            for service in &input.services {
                if let Some(earlier) = outputs.iter().find(|output| output.folder == service.folder) {
                    let inputs = [earlier.input.clone(), path.clone()];
                    return Err(Error(Kind::SameFolder { folder: service.folder.clone(), inputs }));
                }
                outputs.push(ServiceOutput::of(&input, service, &self.output, self.parts)?);
            }
        }
        Ok(outputs)
    }
}

impl Default for Builder {
    fn default() -> Self {
        Self::new()
    }
}

fn write(outputs: Vec<ServiceOutput>) -> Result<Report, Error> {
    let foreign: Vec<PathBuf> = outputs.iter().flat_map(ServiceOutput::foreign).collect();
    if !foreign.is_empty() {
        return Err(Error(Kind::Foreign(foreign)));
    }
    outputs.iter().flat_map(|output| &output.files).try_for_each(OutputFile::write)?;
    Ok(Report { services: outputs.into_iter().map(|output| output.report).collect(), is_check: false })
}

/// The generated files of one service.
struct ServiceOutput {
    input: PathBuf,
    lock: Option<PathBuf>,
    folder: String,
    files: Vec<OutputFile>,
    report: ServiceReport,
}

impl ServiceOutput {
    fn of(input: &Input, service: &Service, output: &Path, parts: Parts) -> Result<Self, Error> {
        let folder = output.join(&service.folder);
        let generated = files::of(input, service, parts);
        let files: Vec<OutputFile> =
            generated.into_iter().map(|file| OutputFile::read(&folder, file)).collect::<Result<_, _>>()?;
        let report = ServiceReport {
            name: service.name.to_string(),
            module: folder::module(&service.folder),
            files: files.iter().map(file).collect(),
            orphaned: output::orphaned(&folder, &files)?,
            folder,
        };
        let input = input.path.clone();
        let lock = service.lock.clone();
        Ok(Self { input, lock, folder: service.folder.clone(), files, report })
    }

    fn foreign(&self) -> impl Iterator<Item = PathBuf> {
        self.files.iter().filter(|entry| entry.is_foreign()).map(|entry| entry.path.clone())
    }
}

fn file(entry: &OutputFile) -> FileReport {
    FileReport { part: entry.part, path: entry.path.clone(), state: entry.state(), diff: entry.diff() }
}

/// Makes cargo rerun the build script when a file or an environment variable changes.
#[expect(clippy::print_stdout, reason = "cargo reads what a build script prints")]
fn rerun_if(change: &str, name: impl Display) {
    println!("cargo:rerun-if-{change}={name}");
}
