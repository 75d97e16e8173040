//! `rpcnet new`, which creates a project from the files in `templates`.

mod source;
mod url;

use std::{
    error::Error,
    fmt, fs, io,
    path::{Path, PathBuf},
};

use serde::Serialize;

use self::source::Source;
use crate::package_name;

/// Create a project with a service, a server and a client
///
/// The project depends on the source of rpcnet that this command was installed from: a folder, a commit of a Git
/// repository, or unpacked packages.
#[derive(Debug, clap::Args)]
pub(crate) struct New {
    /// Name of the project and its new folder, or a path that ends with this name
    name: PathBuf,

    /// Folder to depend on instead: a clone of rpcnet, or its unpacked packages
    #[arg(long, value_name = "DIR")]
    path: Option<PathBuf>,

    /// Commit to depend on instead, in the Git repository that this command was installed from
    #[arg(long, value_name = "COMMIT", conflicts_with = "path")]
    rev: Option<String>,
}

/// The result of the command.
#[derive(Debug, Serialize)]
pub(crate) struct Created {
    folder: PathBuf,
    files: Vec<&'static str>,
}

impl New {
    pub(crate) fn run(self) -> Result<Created, Box<dyn Error>> {
        let folder = self.name.as_path();
        let name = folder.file_name().unwrap_or(folder.as_os_str()).to_string_lossy();
        package_name::check(&name).map_err(|reason| format!("`{name}` cannot be the name of a project: {reason}"))?;
        let source = self.source()?;
        let (dependency, patches) = (source.dependency()?, source.patches()?);
        create_folder(folder).map_err(|error| format!("cannot create `{}`: {error}", folder.display()))?;

        for (path, template) in TEMPLATES {
            let mut text = fill(template, &name, &dependency);
            if path == "Cargo.toml" {
                text.push_str(&patches);
                if is_in_workspace(folder)? {
                    text.push_str(SEPARATE_WORKSPACE);
                }
            }
            let file = folder.join(path);
            write(&file, &text).map_err(|error| format!("cannot write `{}`: {error}", file.display()))?;
        }
        let files = TEMPLATES.map(|(path, _)| path).to_vec();
        Ok(Created { folder: self.name, files })
    }

    /// Returns the source of rpcnet that the options select.
    fn source(&self) -> Result<Source, String> {
        match (&self.path, &self.rev) {
            (Some(folder), _) => Source::in_folder(folder).ok_or_else(|| {
                format!(
                    "`{}` is not a clone of rpcnet; pass the folder that contains `rpcnet/src/lib.rs`, or the one with \
                     all unpacked packages",
                    folder.display()
                )
            }),
            (None, Some(rev)) => Source::installed()?.at_rev(rev.clone()),
            (None, None) => Source::installed(),
        }
    }
}

/// Creates the folder and its parents. Fails if it contains files.
fn create_folder(folder: &Path) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    if fs::read_dir(folder)?.next().is_some() {
        return Err(io::Error::other("the folder exists and is not empty; choose another name"));
    }
    Ok(())
}

fn write(file: &Path, text: &str) -> io::Result<()> {
    if let Some(folder) = file.parent() {
        fs::create_dir_all(folder)?;
    }
    fs::write(file, text)
}

/// Inserts the project's name and its dependency on rpcnet into a template.
fn fill(template: &str, name: &str, dependency: &str) -> String {
    // Replaces `hello_rpc` first, because the new package name may contain this text.
    template
        .replace("hello_rpc", &name.replace('-', "_"))
        .replace("hello-rpc", name)
        .replace(r#"{ path = "../rpcnet/rpcnet", features = ["tcp"] }"#, dependency)
}

/// Returns whether a parent of the folder is a Cargo workspace.
fn is_in_workspace(folder: &Path) -> io::Result<bool> {
    let folder = fs::canonicalize(folder)?;
    let mut manifests = folder.ancestors().skip(1).map(|parent| fs::read_to_string(parent.join("Cargo.toml")));
    Ok(manifests.any(|manifest| manifest.is_ok_and(|text| text.lines().any(|line| line.starts_with("[workspace")))))
}

impl fmt::Display for Created {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let folder = self.folder.display();
        writeln!(f, "created `{folder}`; run it with these commands:\n")?;
        writeln!(f, "  cd {folder}")?;
        writeln!(f, "  cargo run --bin server    # in one terminal")?;
        write!(f, "  cargo run --bin client    # in another terminal")
    }
}

/// The files of a new project, with their templates. Some templates are stored under different names, so that Cargo and
/// Git do not use them in this repository.
const TEMPLATES: [(&str, &str); 6] = [
    ("Cargo.toml", include_str!("../../templates/manifest.toml")),
    (".gitignore", include_str!("../../templates/gitignore")),
    ("README.md", include_str!("../../templates/README.md")),
    ("src/lib.rs", include_str!("../../templates/src/lib.rs")),
    ("src/bin/server.rs", include_str!("../../templates/src/bin/server.rs")),
    ("src/bin/client.rs", include_str!("../../templates/src/bin/client.rs")),
];

/// The part of `Cargo.toml` that makes the project a workspace of its own. Without this table, Cargo refuses to build a
/// project inside a workspace that does not list it as a member.
const SEPARATE_WORKSPACE: &str = "
# Separates the project from the workspace around it. Remove this table to make it a member.
[workspace]
";
