//! Reports the result of a run.

use std::fmt;
use std::path::{Component, MAIN_SEPARATOR, Path, PathBuf};

/// The result of a run. `Display` formats it for the terminal.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Report {
    /// The services, in the order of the inputs.
    pub services: Vec<ServiceReport>,
    /// Whether the files were only compared and not written.
    pub is_check: bool,
}

/// The result for one service.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ServiceReport {
    /// The name of the trait.
    pub name: String,
    /// The identifier of the generated module.
    pub module: String,
    /// The directory of the generated files.
    pub folder: PathBuf,
    /// The generated files.
    pub files: Vec<FileReport>,
    /// Files of an earlier run that are no longer part of the module.
    pub orphaned: Vec<PathBuf>,
}

/// The result for one file.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct FileReport {
    /// `client`, `server`, `types` or `module`.
    pub part: &'static str,
    /// The path of the file.
    pub path: PathBuf,
    /// The state of the file before the run.
    pub state: FileState,
    /// A diff from the existing to the generated file, or an empty string if they are equal.
    pub diff: String,
}

/// The state of a file before a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FileState {
    /// The file is up to date.
    Current,
    /// The file differs from the generated code.
    Changed,
    /// The file does not exist.
    New,
}

impl Report {
    /// Returns whether all files were up to date before the run.
    pub fn is_current(&self) -> bool {
        self.files().all(|file| file.state == FileState::Current)
    }

    fn files(&self) -> impl Iterator<Item = &FileReport> {
        self.services.iter().flat_map(|service| &service.files)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_check { self.fmt_check(f) } else { self.fmt_run(f) }
    }
}

impl Report {
    fn fmt_check(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for file in self.files() {
            f.write_str(&file.diff)?;
        }
        if self.is_current() {
            return writeln!(f, "✅ {} generated files are up to date", self.files().count());
        }
        let stale = self.files().filter(|file| file.state != FileState::Current).count();
        writeln!(
            f,
            "❌ {stale} of {} generated files are outdated: run rpcnet-gen without --check",
            self.files().count()
        )
    }

    fn fmt_run(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for service in &self.services {
            service.fmt_files(f)?;
        }
        writeln!(f, "\n✨ Code generation complete!")?;
        let plural = if self.services.len() == 1 { "service" } else { "services" };
        writeln!(f, "\n📝 Add the following to your code to use the generated {plural}:")?;
        for ServiceReport { module, folder, .. } in &self.services {
            let path = folder.join("mod.rs");
            let path = below_src(&path).to_string_lossy().replace(MAIN_SEPARATOR, "/");
            writeln!(f, "    #[path = {path:?}]")?;
            writeln!(f, "    mod {module};")?;
            writeln!(f, "    use {module}::*;")?;
        }
        Ok(())
    }
}

impl ServiceReport {
    fn fmt_files(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "📦 Generating code for service: {}", self.name)?;
        for FileReport { part, path, state, .. } in &self.files {
            let verb = if *state == FileState::Current { "Up to date" } else { "Generated" };
            writeln!(f, "  ✅ {verb} {part}: {}", path.display())?;
        }
        for path in &self.orphaned {
            writeln!(f, "  ⚠️  No longer part of the module, but not deleted: {}", path.display())?;
        }
        Ok(())
    }
}

/// Returns the part of `path` after `src/`.
fn below_src(path: &Path) -> &Path {
    let mut components = path.components();
    while let Some(component) = components.next() {
        if component == Component::Normal("src".as_ref()) {
            return components.as_path();
        }
    }
    path
}
