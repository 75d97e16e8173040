//! `rpcnet new`, which creates a project from the files in `templates`.

use std::{
    error::Error,
    fmt, fs, io,
    path::{Path, PathBuf},
};

use serde::Serialize;

use crate::package_name;

/// Create a project with a service, a server and a client
///
/// Until rpcnet is released, the project depends on its Git repository, or on a local clone with `--path`.
#[derive(Debug, clap::Args)]
pub(crate) struct New {
    /// Name of the project and its new folder, or a path that ends with this name
    name: PathBuf,

    /// Local clone of rpcnet to depend on
    #[arg(long, value_name = "DIR")]
    path: Option<PathBuf>,

    /// Commit of rpcnet's repository to depend on [default: the latest one]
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
        let dependency = self.dependency()?;
        create_folder(folder).map_err(|error| format!("cannot create `{}`: {error}", folder.display()))?;

        for (path, template) in TEMPLATES {
            let mut text = fill(template, &name, &dependency);
            if path == "Cargo.toml" && is_in_workspace(folder)? {
                text.push_str(SEPARATE_WORKSPACE);
            }
            let file = folder.join(path);
            write(&file, &text).map_err(|error| format!("cannot write `{}`: {error}", file.display()))?;
        }
        let files = TEMPLATES.map(|(path, _)| path).to_vec();
        Ok(Created { folder: self.name, files })
    }

    /// Returns the dependency on rpcnet as an inline table for `Cargo.toml`.
    fn dependency(&self) -> Result<String, Box<dyn Error>> {
        // A JSON string is also a valid TOML string.
        if let Some(clone) = &self.path {
            let package = clone.join("rpcnet");
            if !package.join("src/lib.rs").is_file() {
                return Err(format!("`{}` is not a clone of {REPOSITORY}", clone.display()).into());
            }
            return Ok(format!("{{ path = {} }}", serde_json::to_string(&fs::canonicalize(package)?)?));
        }
        let rev = match &self.rev {
            Some(rev) => format!(", rev = {}", serde_json::to_string(rev)?),
            None => String::new(),
        };
        Ok(format!("{{ git = \"{REPOSITORY}\"{rev} }}"))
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
        .replace(r#"{ path = "../rpcnet/rpcnet" }"#, dependency)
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

const REPOSITORY: &str = "https://github.com/jsam/rpcnet";

/// The files of a new project, with their templates. Some templates are stored under different names, so that Cargo and
/// Git do not use them in this repository.
const TEMPLATES: [(&str, &str); 6] = [
    ("Cargo.toml", include_str!("../templates/manifest.toml")),
    (".gitignore", include_str!("../templates/gitignore")),
    ("README.md", include_str!("../templates/README.md")),
    ("src/lib.rs", include_str!("../templates/src/lib.rs")),
    ("src/bin/server.rs", include_str!("../templates/src/bin/server.rs")),
    ("src/bin/client.rs", include_str!("../templates/src/bin/client.rs")),
];

/// The part of `Cargo.toml` that makes the project a workspace of its own. Without this table, Cargo refuses to build a
/// project inside a workspace that does not list it as a member.
const SEPARATE_WORKSPACE: &str = "
# Separates the project from the workspace around it. Remove this table to make it a member.
[workspace]
";
