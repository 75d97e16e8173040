//! Finds the packages with a table `[package.metadata.rpcnet]`.

use std::{
    env,
    error::Error,
    path::{Path, PathBuf},
    process::Command,
};

use serde::Deserialize;

use super::outputs::Output;

pub(super) struct Project {
    pub(super) folder: PathBuf,
    pub(super) cargo_lock: PathBuf,
    pub(super) schema_lock: PathBuf,
    /// The arguments with which `cargo test` builds the services.
    pub(super) test_args: Vec<String>,
    /// The libraries and programs of the packages that these arguments select.
    pub(super) sources: Vec<Source>,
    pub(super) outputs: Vec<Output>,
}

pub(super) struct Source {
    /// The folder of the package.
    pub(super) package: PathBuf,
    /// The first file of the crate.
    pub(super) root: PathBuf,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct Table {
    lock: Option<PathBuf>,
    test_args: Option<Vec<String>>,
    #[serde(default)]
    outputs: Vec<Output>,
}

/// The output of `cargo metadata`.
#[derive(Deserialize)]
struct Workspace {
    workspace_root: PathBuf,
    packages: Vec<Package>,
}

#[derive(Deserialize)]
struct Package {
    name: String,
    manifest_path: PathBuf,
    metadata: serde_json::Value,
    targets: Vec<Target>,
}

#[derive(Deserialize)]
struct Target {
    kind: Vec<String>,
    src_path: PathBuf,
}

impl Workspace {
    /// Returns the libraries and programs of `own`, and of the packages that `test_args` select.
    fn sources(&self, own: &Package, test_args: &[String]) -> Vec<Source> {
        let has_argument = |wanted: &str| test_args.iter().any(|argument| argument == wanted);
        let is_named = |name: &str| ["", "-p", "--package="].iter().any(|flag| has_argument(&format!("{flag}{name}")));
        let selects_all = has_argument("--workspace") || has_argument("--all");
        let is_selected = |package: &&Package| selects_all || package.name == own.name || is_named(&package.name);
        self.packages.iter().filter(is_selected).flat_map(Package::sources).collect()
    }
}

impl Package {
    fn sources(&self) -> impl Iterator<Item = Source> {
        let is_product = |target: &&Target| target.kind.iter().any(|kind| kind == "bin" || kind.ends_with("lib"));
        let source =
            |target: &Target| Source { package: self.manifest_path.with_file_name(""), root: target.src_path.clone() };
        self.targets.iter().filter(is_product).map(source)
    }
}

/// Returns the projects of the Cargo workspace around the folder.
pub(super) fn find(folder: &Path) -> Result<Vec<Project>, Box<dyn Error>> {
    let output = cargo(folder).args(["metadata", "--no-deps", "--format-version=1", "--color=never"]).output();
    let output = output.map_err(|error| format!("cannot run Cargo: {error}"))?;
    if !output.status.success() {
        let reason = String::from_utf8_lossy(&output.stderr);
        return Err(format!("cannot read the project: {}", reason.trim().trim_start_matches("error: ")).into());
    }
    let workspace: Workspace = serde_json::from_slice(&output.stdout)?;

    let mut projects = Vec::new();
    for package in &workspace.packages {
        let Some(table) = package.metadata.get("rpcnet") else { continue };
        let manifest = &package.manifest_path;
        let table = Table::deserialize(table)
            .map_err(|error| format!("invalid [package.metadata.rpcnet] in `{}`: {error}", manifest.display()))?;
        let folder = manifest.with_file_name("");
        // After a change of the trait, the programs beside a library may not compile yet.
        let has_library = package.targets.iter().flat_map(|target| &target.kind).any(|kind| kind.ends_with("lib"));
        let targets = if has_library { "--lib" } else { "--bins" };
        let test_args = table.test_args.unwrap_or_else(|| vec![targets.into()]);
        projects.push(Project {
            cargo_lock: workspace.workspace_root.join("Cargo.lock"),
            schema_lock: folder.join(table.lock.unwrap_or_else(|| "schema.lock".into())),
            sources: workspace.sources(package, &test_args),
            test_args,
            outputs: table.outputs,
            folder,
        });
    }
    if projects.is_empty() {
        return Err(NO_TABLE.into());
    }
    Ok(projects)
}

/// Returns a command that runs Cargo in the folder.
pub(super) fn cargo(folder: &Path) -> Command {
    let mut command = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.current_dir(folder);
    command
}

const NO_TABLE: &str = r#"no package lists its clients: add this table to the Cargo.toml of the crate with the trait.
Without `outputs`, only the lock file is updated.

[package.metadata.rpcnet]
outputs = [{ language = "python", file = "python/api.py", runtime = "python/rpcnet" }]"#;
