//! `rpcnet new`, which creates a project from the files in `templates`.

mod source;
mod templates;
mod url;

use std::{
    error::Error,
    fmt, fs,
    io::{self, Write},
    path::{MAIN_SEPARATOR, Path, PathBuf},
};

use rpcnet::reflection::ServiceDescription;
use serde::Serialize;

use self::{
    source::{CLUSTER_PACKAGES, Source},
    templates::Client,
};
use crate::{
    package_name,
    sync::{change::Change, outputs},
};

/// Create a project with a service, a server, a client, a Dockerfile and a manifest for Kubernetes
///
/// The project depends on the source of rpcnet that the CLI was installed from: a folder, a commit of a Git
/// repository, or unpacked packages.
///
/// The CLI finds that source in the file `.crates2.json` of `cargo install`, or else uses the folder in which it was
/// compiled. It asks for `--path` if the source has moved, or if you installed the CLI from a Git URL and then copied
/// it. The Python and TypeScript packages always have the version of the CLI.
///
/// The server has logs, health checks and reflection, and lets its calls finish after Ctrl-C or SIGTERM. The Dockerfile
/// builds the server in release mode, into a Debian slim image.
#[derive(Debug, clap::Args)]
pub(crate) struct New {
    /// Name of the project and its new folder, or a path that ends with this name
    ///
    /// The name must be ASCII, and follow the rules of `cargo new`. If the folder exists, it must be empty.
    name: PathBuf,

    /// Add a Python client in the folder `python`
    #[arg(long)]
    python: bool,

    /// Add a browser client in the folder `web`, with an HTTP port and an optional login
    ///
    /// The client uses Vite. The server gets one HTTP port for the page and its calls, and `nginx.conf` adds TLS.
    #[arg(long)]
    web: bool,

    /// Also depend on `rpcnet-cluster`
    #[arg(long)]
    cluster: bool,

    /// Folder to depend on instead: a clone of rpcnet, or its unpacked packages
    #[arg(long, value_name = "DIR")]
    path: Option<PathBuf>,

    /// Git repository to depend on instead. Credentials in the URL are left out
    #[arg(long, value_name = "URL", conflicts_with = "path")]
    git: Option<String>,

    /// Commit to depend on instead, in the repository of `--git`, or the one that the CLI was installed from
    #[arg(long, value_name = "COMMIT", conflicts_with = "path")]
    rev: Option<String>,
}

/// The result of the command.
#[derive(Debug, Serialize)]
pub(crate) struct Created {
    folder: PathBuf,
    files: Vec<&'static str>,
    /// The commands that run the server and each client.
    commands: Vec<String>,
}

impl New {
    pub(crate) fn run(self) -> Result<Created, Box<dyn Error>> {
        let folder = self.name.as_path();
        let name = folder.file_name().unwrap_or(folder.as_os_str()).to_string_lossy();
        package_name::check(&name).map_err(|reason| format!("`{name}` cannot be the name of a project: {reason}"))?;
        let source = self.source()?;
        let dependencies = self.dependencies(&source)?;
        let patches = source.patches(if self.cluster { CLUSTER_PACKAGES } else { &[] })?;
        create_folder(folder).map_err(|error| format!("cannot create `{}`: {error}", folder.display()))?;

        let clients = self.clients();
        let mut files = Vec::new();
        for &(path, template) in templates::RUST.iter().chain(clients.iter().flat_map(|client| client.files)) {
            let template = templates::with_line_feeds(template);
            let template = if self.web { templates::with_web(path, &template) } else { template };
            let mut text = templates::fill(&template, &name);
            match path {
                "Cargo.toml" => {
                    text = templates::with_versions(&text)?;
                    let outputs: String = clients.iter().map(Client::manifest_line).collect();
                    let line_break = if outputs.is_empty() { "" } else { "\n" };
                    text = text.replace("{outputs}", &format!("{line_break}{outputs}"));
                    text = text.replace("{dependencies}", &dependencies);
                    text.push_str(&patches);
                    if is_in_workspace(folder)? {
                        text.push_str(SEPARATE_WORKSPACE);
                    }
                }
                "README.md" => text.extend(clients.iter().map(|client| templates::with_line_feeds(client.readme))),
                _ => {}
            }
            let file = folder.join(path);
            write(&file, &text).map_err(|error| format!("cannot write `{}`: {error}", file.display()))?;
            files.push(path);
        }

        let services: Vec<ServiceDescription> = serde_json::from_str(&templates::fill(templates::LOCK, &name))?;
        let outputs: Vec<_> = clients.iter().map(Client::output).collect();
        outputs::plan(folder, &outputs, &services)?.changes.values().flatten().try_for_each(Change::apply)?;
        files.extend(clients.iter().flat_map(|client| [client.module, client.runtime]));
        Ok(Created { commands: self.commands(), folder: self.name, files })
    }

    fn clients(&self) -> Vec<Client> {
        self.python.then_some(templates::PYTHON).into_iter().chain(self.web.then_some(templates::WEB)).collect()
    }

    /// Returns the lines of `Cargo.toml` for the crates of rpcnet.
    fn dependencies(&self, source: &Source) -> Result<String, String> {
        let mut lines = vec![source.dependency("rpcnet", &["config", "json", "reflection", "websocket"])?];
        if self.cluster {
            lines.push(source.dependency("rpcnet-cluster", &["config"])?);
        }
        Ok(lines.join("\n"))
    }

    fn commands(&self) -> Vec<String> {
        let path = |file| shell_word(&self.name.join(file).to_string_lossy());
        let run = |program| format!("cargo run --manifest-path {} --bin {program}", path("Cargo.toml"));
        let mut commands = vec![run("server"), run("client")];
        if self.python {
            let launcher = if cfg!(windows) { "py " } else { "" };
            commands.push(format!("{launcher}{} client.py", path("python/run")));
        }
        if self.web {
            commands.push(format!("npm start --prefix {}", path("web")));
        }
        commands
    }

    /// Returns the source of rpcnet that the options select.
    fn source(&self) -> Result<Source, String> {
        if let Some(url) = &self.git {
            return Source::in_repository(url, self.rev.clone());
        }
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
    let mut options = fs::File::options();
    #[cfg(unix)]
    if text.starts_with("#!") {
        // The umask applies as well.
        const EXECUTABLE: u32 = 0o777;
        std::os::unix::fs::OpenOptionsExt::mode(&mut options, EXECUTABLE);
    }
    options.write(true).create_new(true).open(file)?.write_all(text.as_bytes())
}

/// Quotes a path for this system's shells, if necessary.
fn shell_word(path: &str) -> String {
    let path = path.replace(MAIN_SEPARATOR, "/");
    if path.chars().all(|character| character.is_alphanumeric() || "/:._-".contains(character)) {
        path
    } else if cfg!(windows) {
        // A path cannot contain this quote, and the command prompt knows no other.
        format!("\"{path}\"")
    } else {
        format!("'{}'", path.replace('\'', r"'\''"))
    }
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
        writeln!(f, "created `{folder}`; start the server, and then a client in another terminal:\n")?;
        self.commands.iter().try_for_each(|command| writeln!(f, "  {command}"))?;
        write!(f, "\nafter a change of the trait in src/lib.rs, run `rpcnet sync` in the project")
    }
}

/// The part of `Cargo.toml` that makes the project a workspace of its own. Without this table, Cargo refuses to build a
/// project inside a workspace that does not list it as a member. A copy of rpcnet in `vendor` has its own workspace.
const SEPARATE_WORKSPACE: &str = "
# Separates the project from the workspace around it. Remove this table to make it a member.
[workspace]
exclude = [\"vendor\"]
";
