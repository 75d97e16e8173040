//! Creates projects with `rpcnet new`. The script `testing/install` also compiles them and runs their test.

use std::{
    env::consts::EXE_SUFFIX,
    error::Error,
    fs, io,
    path::{Path, PathBuf},
    process::Command,
};

use tempfile::TempDir;

use crate::common::{TestResult, check, run};

#[test]
fn creates_a_project_that_depends_on_the_source_of_the_command() -> TestResult {
    let (_parent, folder) = project("my-app")?;
    let files = [
        ".dockerignore",
        ".gitignore",
        "Cargo.toml",
        "Dockerfile",
        "README.md",
        "kubernetes.yaml",
        "schema.lock",
        "src/bin/client.rs",
        "src/bin/server.rs",
        "src/lib.rs",
    ];

    let (code, text) = run(&["new", &folder, "--format", "text"])?;
    assert_eq!(code, Some(0), "{text}");
    // The path has quotes if that of the temporary folder needs them.
    let command = format!("cargo run --manifest-path {}/Cargo.toml --bin server", with_slashes(&folder));
    assert!(text.replace(['"', '\''], "").contains(&command), "{text}");

    assert_eq!(files_in(Path::new(&folder))?, files.map(|file| Path::new(&folder).join(file)));
    let manifest = fs::read_to_string(format!("{folder}/Cargo.toml"))?;
    assert!(manifest.contains("name = \"my-app\""), "{manifest}");
    let package = dunce::canonicalize(Path::new(env!("CARGO_MANIFEST_DIR")).join("../rpcnet"))?;
    let dependency = &format!(r#"rpcnet = {{ path = {package:?}, features = {FEATURES} }}"#);
    assert!(manifest.contains(dependency), "{manifest}");
    assert!(!manifest.contains("[workspace]"), "{manifest}");
    assert!(fs::read_to_string(format!("{folder}/src/bin/server.rs"))?.contains("use my_app::"));
    Ok(())
}

#[test]
fn deployment_has_a_versioned_image_and_listens_on_both_ip_families() -> TestResult {
    let (_parent, folder) = project("my-app")?;
    check(&["new", &folder], 0, "Dockerfile")?;
    let manifest = fs::read_to_string(format!("{folder}/kubernetes.yaml"))?;
    for text in ["image: my-app:0.1.0", r#"BIND_ADDR, value: "[::]:7443""#, r#"PROBE_ADDR, value: "[::]:9464""#] {
        assert!(manifest.contains(text), "{manifest}");
    }
    Ok(())
}

#[test]
fn commands_for_docker_have_an_image_name_that_it_accepts() -> TestResult {
    for (name, options) in [("My-App", &[][..]), ("_my_app", &[]), ("my-_app-", &["--web"])] {
        let (_parent, folder) = project(name)?;
        check(&[&["new", &folder], options].concat(), 0, "Dockerfile")?;

        let dockerfile = fs::read_to_string(format!("{folder}/Dockerfile"))?;
        assert!(dockerfile.contains("docker build --tag my-app ."), "{dockerfile}");
        let readme = fs::read_to_string(format!("{folder}/README.md"))?;
        assert!(readme.contains("docker build --tag my-app ."), "{readme}");
        assert!(!readme.contains("certs:/"), "the folder with the CA's key is mounted: {readme}");
        assert!(readme.contains(" my-app\n```"), "{readme}");
    }
    Ok(())
}

#[test]
fn rejects_invalid_arguments_without_creating_files() -> TestResult {
    let (parent, folder) = project("async")?;
    check(&["new", &folder], 1, "`async` cannot be the name of a project: it is a Rust keyword")?;
    let (other, folder) = project("my-app")?;
    check(&["new", &folder, "--path", "src"], 1, "`src` is not a clone of rpcnet; pass the folder")?;

    assert!(!parent.path().join("async").exists() && !other.path().join("my-app").exists());
    Ok(())
}

#[test]
fn does_not_overwrite_an_existing_project() -> TestResult {
    let (_parent, folder) = project("my-app")?;
    fs::create_dir(&folder)?;
    check(&["new", &folder], 0, "Cargo.toml")?;
    check(&["new", &folder], 1, "the folder exists and is not empty; choose another name")
}

#[test]
fn a_project_inside_a_workspace_gets_its_own_workspace() -> TestResult {
    let (parent, folder) = project("my-app")?;
    fs::write(parent.path().join("Cargo.toml"), "[workspace]\nmembers = []\n")?;
    check(&["new", &folder], 0, "Cargo.toml")?;
    assert!(fs::read_to_string(format!("{folder}/Cargo.toml"))?.contains("\n[workspace]\n"));
    Ok(())
}

#[test]
fn a_command_from_a_git_url_pins_the_commit_and_omits_credentials() -> TestResult {
    let command = Installed::from("git+https://ada:secret@example.com/rpcnet.git?branch=main#0123abcd")?;
    for (options, rev) in [(&[][..], "0123abcd"), (&["--rev", "1234abc"][..], "1234abc")] {
        let manifest = command.manifest(options)?;
        let dependency =
            format!(r#"rpcnet = {{ git = "https://example.com/rpcnet.git", rev = "{rev}", features = {FEATURES} }}"#);
        assert!(manifest.contains(&dependency) && !manifest.contains("secret"), "{manifest}");
    }
    Ok(())
}

#[test]
fn git_option_replaces_the_source_of_the_command() -> TestResult {
    let command = Installed::from("git+https://example.com/rpcnet.git#0123abcd")?;
    for (options, rev) in [(&[][..], ""), (&["--rev", "1234abc"][..], r#"rev = "1234abc", "#)] {
        let manifest = command.manifest(&[&["--git", "https://ada:secret@example.org/fork"], options].concat())?;
        let dependency = format!(r#"rpcnet = {{ git = "https://example.org/fork", {rev}features = {FEATURES} }}"#);
        assert!(manifest.contains(&dependency), "{manifest}");
    }
    assert!(command.error(&["--git", "git@example.org:fork"])?.contains("`ssh://git@HOST/PATH`"));
    Ok(())
}

#[test]
fn a_command_from_a_folder_uses_its_path_and_needs_a_git_clone_for_rev() -> TestResult {
    let (_parent, parent) = folder_with_crates(&["my clone/rpcnet"])?;
    let url = file_url(&parent);
    let command = Installed::from(&format!("path+{url}/my%20clone/rpcnet-cli"))?;

    let manifest = command.manifest(&[])?;
    assert!(
        manifest.contains(&format!(r#"rpcnet = {{ path = "{parent}/my clone/rpcnet", features = {FEATURES} }}"#)),
        "{manifest}"
    );
    let error = command.error(&["--rev", "1234abc"])?;
    assert!(error.contains("my clone`, which is not a Git clone of rpcnet; omit `--rev`"), "{error}");

    fs::create_dir(format!("{parent}/my clone/.git"))?;
    let manifest = command.manifest(&["--rev", "1234abc"])?;
    let dependency = format!(r#"rpcnet = {{ git = "{url}/my%20clone", rev = "1234abc", features = {FEATURES} }}"#);
    assert!(manifest.contains(&dependency), "{manifest}");
    Ok(())
}

#[test]
fn a_command_from_unpacked_packages_patches_crates_io() -> TestResult {
    let names = ["rpcnet", "rpcnet-codegen", "rpcnet-macros", "rpcnet-schema"];
    let (_parent, parent) = folder_with_crates(&names.map(|name| format!("{name}-{VERSION}")))?;
    let command = Installed::from(&format!("path+{}/rpcnet-cli-{VERSION}", file_url(&parent)))?;

    let manifest = command.manifest(&[])?;
    assert!(
        manifest.contains(&format!(r#"rpcnet = {{ version = "={VERSION}", features = {FEATURES} }}"#)),
        "{manifest}"
    );
    let patches = names.map(|name| format!("{name} = {{ path = \"{parent}/{name}-{VERSION}\" }}\n")).concat();
    assert!(manifest.contains(&format!("[patch.crates-io]\n{patches}")), "{manifest}");
    assert_eq!(command.manifest(&["--path", &parent])?, manifest);
    assert!(command.error(&["--rev", "1234abc"])?.contains("not a Git clone of rpcnet"));

    fs::remove_dir_all(format!("{parent}/rpcnet-macros-{VERSION}"))?;
    assert!(command.error(&[])?.contains("is incomplete"));
    Ok(())
}

#[test]
fn the_cluster_crate_comes_from_the_same_source() -> TestResult {
    let names = ["", "-codegen", "-macros", "-schema", "-cluster", "-membership"];
    let (_packages, packages) = folder_with_crates(&names.map(|name| format!("rpcnet{name}-{VERSION}")))?;
    let (_clone, clone) = folder_with_crates(&["rpcnet"])?;
    let command = Installed::from("git+file:///rpcnet#0123abcd")?;

    let manifest = command.manifest(&["--cluster"])?;
    assert!(manifest.contains(r#"rpcnet-cluster = { git = "file:///rpcnet", rev = "0123abcd""#), "{manifest}");
    let manifest = command.manifest(&["--cluster", "--path", &clone])?;
    assert!(manifest.contains(&format!(r#"rpcnet-cluster = {{ path = "{clone}/rpcnet-cluster""#)), "{manifest}");
    let manifest = command.manifest(&["--cluster", "--path", &packages])?;
    for line in ["rpcnet-cluster = { version", "rpcnet-cluster = { path", "rpcnet-membership = { path"] {
        assert!(manifest.contains(line), "{manifest}");
    }

    fs::remove_dir_all(format!("{packages}/rpcnet-membership-{VERSION}"))?;
    assert!(command.error(&["--cluster", "--path", &packages])?.contains("unpack the package `rpcnet-membership`"));
    Ok(())
}

#[test]
fn a_command_whose_source_was_moved_needs_the_option_path() -> TestResult {
    let (_parent, parent) = folder_with_crates(&["new/rpcnet"])?;
    let command = Installed::from(&format!("path+{}/old/rpcnet-cli", file_url(&parent)))?;

    let error = command.error(&[])?;
    assert!(error.contains(&format!("`{parent}/old`, which was moved or deleted")), "{error}");
    assert!(error.contains("pass its folder with `--path DIR`"), "{error}");
    let manifest = command.manifest(&["--path", &format!("{parent}/new")])?;
    assert!(
        manifest.contains(&format!(r#"rpcnet = {{ path = "{parent}/new/rpcnet", features = {FEATURES} }}"#)),
        "{manifest}"
    );
    Ok(())
}

#[test]
fn the_error_for_an_unsupported_source_omits_its_url() -> TestResult {
    let error = Installed::from("sparse+https://secret@example.com/index/")?.error(&[])?;
    assert!(error.contains("neither a folder nor a Git URL") && !error.contains("secret"), "{error}");
    Ok(())
}

const FEATURES: &str = r#"["config", "json", "reflection", "websocket"]"#;
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The command in a temporary installation root, with the record that `cargo install` writes.
struct Installed(TempDir);

impl Installed {
    fn from(source: &str) -> Result<Self, Box<dyn Error>> {
        // Uses a hard link, which needs the same file system. A fresh copy cannot be executed while the child process
        // of another test has inherited its file descriptor.
        let command = Path::new(env!("CARGO_BIN_EXE_rpcnet"));
        let root = tempfile::tempdir_in(command.parent().ok_or("the command has no folder")?)?;
        fs::create_dir(root.path().join("bin"))?;
        fs::hard_link(command, root.path().join(format!("bin/rpcnet{EXE_SUFFIX}")))?;
        let record = serde_json::json!({ "installs": {
            "other 1.0.0 (path+file:///other)": { "bins": ["other"] },
            format!("rpcnet-cli {VERSION} ({source})"): { "bins": ["rpcnet"] },
        }});
        fs::write(root.path().join(".crates2.json"), record.to_string())?;
        Ok(Self(root))
    }

    /// Creates a project, and returns its manifest.
    fn manifest(&self, options: &[&str]) -> Result<String, Box<dyn Error>> {
        let (_parent, folder) = project("my-app")?;
        let output = self.command(&folder).args(options).output()?;
        assert!(output.status.success(), "{output:?}");
        Ok(with_slashes(&fs::read_to_string(format!("{folder}/Cargo.toml"))?))
    }

    /// Checks that the command fails without creating a project, and returns its error.
    fn error(&self, options: &[&str]) -> Result<String, Box<dyn Error>> {
        let (_parent, folder) = project("my-app")?;
        let output = self.command(&folder).args(options).output()?;
        assert_eq!(output.status.code(), Some(1), "{output:?}");
        assert!(!Path::new(&folder).exists());
        Ok(with_slashes(&String::from_utf8(output.stderr)?))
    }

    fn command(&self, folder: &str) -> Command {
        let mut command = Command::new(self.0.path().join(format!("bin/rpcnet{EXE_SUFFIX}")));
        command.args(["new", folder]);
        command
    }
}

/// Replaces the separators of Windows, which are doubled in TOML.
fn with_slashes(text: &str) -> String {
    text.replace(r"\\", "/").replace('\\', "/")
}

fn file_url(path: &str) -> String {
    format!("file:///{}", path.trim_start_matches('/'))
}

/// Returns a temporary folder that contains empty crates, and its canonical path.
fn folder_with_crates(crates: &[impl AsRef<Path>]) -> io::Result<(TempDir, String)> {
    let folder = tempfile::tempdir()?;
    for name in crates {
        let src = folder.path().join(name).join("src");
        fs::create_dir_all(&src)?;
        fs::write(src.join("lib.rs"), "")?;
    }
    let path = with_slashes(&dunce::canonicalize(&folder)?.to_string_lossy());
    Ok((folder, path))
}

/// Returns a temporary folder, and the path of a project in it.
pub(crate) fn project(name: &str) -> Result<(TempDir, String), Box<dyn Error>> {
    let parent = tempfile::tempdir()?;
    let folder = parent.path().join(name).to_string_lossy().into_owned();
    Ok((parent, folder))
}

/// Returns all files in the folder and its subfolders, in alphabetical order.
pub(crate) fn files_in(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() { files.extend(files_in(&path)?) } else { files.push(path) }
    }
    files.sort();
    Ok(files)
}
