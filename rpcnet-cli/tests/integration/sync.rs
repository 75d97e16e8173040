//! Tests the clients of `rpcnet new`, and `rpcnet sync`. To compile quickly, the projects have a stand-in for the test
//! of the lock file. The script `testing/install` uses the real one.

use std::{
    collections::BTreeMap,
    error::Error,
    fs, io,
    path::{Path, PathBuf},
    process::Command,
};

use tempfile::TempDir;

use crate::{
    common::{TestResult, check, released},
    new::{files_in, project},
};

#[test]
fn a_new_project_has_every_file_of_both_runtimes() -> TestResult {
    let project = Project::new()?;
    let clients = Path::new(env!("CARGO_MANIFEST_DIR")).join("../clients");
    for (source, copy) in [("python/src", "python"), ("typescript/src", "web/rpcnet/src")] {
        let source = clients.join(source);
        for file in files_in(&source)? {
            let copy = project.path(copy).join(file.strip_prefix(&source)?);
            let is_cache = file.extension().is_some_and(|extension| extension == "pyc");
            assert_eq!(fs::read(&copy).ok(), (!is_cache).then_some(fs::read(&file)?), "{}", copy.display());
        }
    }
    assert!(project.read("python/rpcnet/requirements.txt")?.starts_with("msgpack"));
    assert!(project.read("web/rpcnet/package.json")?.contains("\"prepare\""));
    assert!(project.read("src/bin/server.rs")?.contains(".authenticate("));
    let package: serde_json::Value = serde_json::from_str(&project.read("web/rpcnet/package.json")?)?;
    assert!(package["dependencies"]["typescript"].is_string(), "{package}");
    assert_eq!(package["scripts"]["prepare"], "tsc --noCheck && npm run --silent commonjs");
    Ok(())
}

#[test]
fn a_checkout_with_crlf_keeps_its_script_and_gets_the_runtimes_without_a_build() -> TestResult {
    let project = Project::new()?;
    for arguments in ["init --quiet", "add .", "-c core.autocrlf=true checkout-index --all --prefix=../clone/"] {
        assert!(Command::new("git").args(arguments.split(' ')).current_dir(&project.folder).status()?.success());
    }
    let clone = Project { folder: project.folder.with_file_name("clone"), ..project };
    assert!(clone.read("python/client.py")?.contains('\r') && !clone.read("python/run")?.contains('\r'));
    assert!(!clone.path("python/rpcnet").exists() && !clone.path("web/rpcnet").exists());

    clone.sync(&["--runtimes"], 0, "web/rpcnet")?;
    assert!(!clone.parent.path().join("target/debug").exists());
    clone.sync(&["--check"], 0, r#"{"outdated":[]}"#)
}

#[test]
fn clients_have_the_doc_comments_of_the_lock_file() -> TestResult {
    let project = Project::new()?;
    project.replace("schema.lock", "Greets one person.", "Says hello.")?;
    project.sync(&[], 0, "api.ts")?;
    for file in ["python/api.py", "web/api.ts"] {
        assert!(project.read(file)?.contains("Says hello."), "{file}");
    }
    Ok(())
}

#[test]
fn check_writes_nothing_and_sync_updates_all_outputs() -> TestResult {
    let project = Project::new()?;
    project.sync(&["--check"], 0, r#"{"outdated":[]}"#)?;
    project.replace("schema.lock", "\"greet\"", "\"welcome\"")?;
    project.replace("Cargo.toml", "outputs = [", r#"outputs = [{ language = "proto", file = "api.proto" },"#)?;
    fs::remove_file(project.path("python/rpcnet/codec.py"))?;

    let before = project.files()?;
    project.sync(&["--check"], 1, "python/rpcnet")?;
    assert!(project.files()? == before && !project.path("Cargo.lock").exists());

    project.sync(&[], 0, "python/rpcnet")?;
    for file in ["python/api.py", "web/api.ts", "api.proto"] {
        assert!(project.read(file)?.to_lowercase().contains("welcome"), "{file}");
    }
    project.sync(&["--check"], 0, r#"{"outdated":[]}"#)
}

#[test]
fn a_file_of_the_user_stops_all_changes() -> TestResult {
    let project = Project::new()?;
    project.sync(&[], 0, r#"{"updated":[]}"#)?;
    fs::remove_file(project.path("python/api.py"))?;
    for (file, text) in [
        ("web/api.ts", "mine"),
        ("web/rpcnet/package.json", "mine"),
        ("web/rpcnet/generated.sum", "mine"),
        ("web/rpcnet/generated.sum", "0 ../main.ts"),
    ] {
        let generated = project.read(file)?;
        fs::write(project.path(file), text)?;
        let before = project.files()?;
        project.sync(&[], 1, &format!("{file}` was "))?;
        assert!(project.files()? == before, "{file}");
        fs::write(project.path(file), generated)?;
    }
    Ok(())
}

#[test]
fn replaces_an_earlier_runtime_and_keeps_added_files() -> TestResult {
    let project = Project::new()?;
    let current = project.read("python/rpcnet/codec.py")?;
    for file in ["codec.py", "obsolete.py", "mine.py"] {
        fs::write(project.path("python/rpcnet").join(file), "earlier")?;
    }
    let sum = rpcnet::__internal::encoding::method_id("earlier");
    fs::write(project.path("python/rpcnet/generated.sum"), format!("{sum:x} codec.py\n{sum:x} obsolete.py\n"))?;

    project.sync(&[], 0, "python/rpcnet")?;
    assert_eq!(project.read("python/rpcnet/codec.py")?, current);
    assert!(!project.path("python/rpcnet/obsolete.py").exists());
    assert!(project.path("python/rpcnet/mine.py").exists());
    Ok(())
}

#[test]
fn updates_a_released_project() -> TestResult {
    updates_the_project_of("2a1e2e93")?;
    updates_the_project_of("94b79367")
}

fn updates_the_project_of(commit: &str) -> TestResult {
    let project = Project::new()?;
    let current = project.read("web/rpcnet/src/proxy.ts")?;
    let stored = PathBuf::from(released(&format!("{commit}/sync")));
    for file in files_in(&stored)? {
        fs::copy(&file, project.folder.join(file.strip_prefix(&stored)?).with_extension(""))?;
    }
    project.sync(&[], 0, "updated")?;
    assert_eq!(project.read("web/rpcnet/src/proxy.ts")?, current);
    project.sync(&["--check"], 0, r#"{"outdated":[]}"#)
}

#[test]
fn the_key_native_has_no_effect() -> TestResult {
    let project = Project::new()?;
    project.replace("Cargo.toml", "api.py\",", "api.py\", native = true,")?;
    project.replace("Cargo.toml", "api.ts\",", "api.ts\", native = false,")?;
    assert_eq!(project.read("Cargo.toml")?.matches("native").count(), 2);
    project.sync(&["--check"], 0, r#"{"outdated":[]}"#)
}

#[test]
fn lists_the_types_whose_declarations_change() -> TestResult {
    let project = Project::new()?;
    project.replace("schema.lock", "Greets one person.", "Says hello.")?;
    project.sync(&["--check"], 1, r#"api.ts"]}"#)?;
    let field = |ty: &str| format!(r#""name": "message", "type": {ty}"#);
    project.replace("schema.lock", &field(r#"{ "primitive": "string" }"#), &field(r#"{ "text": "DateTime" }"#))?;
    project.sync(&["--check"], 1, r#"api.py":["GreetResponse"],"#)?;
    project.sync(&[], 0, r#"api.ts":["GreetResponse","GreetingHandler"]}"#)
}

#[test]
fn removing_a_service_needs_consent() -> TestResult {
    let project = Project::new()?;
    let lock = project.read("schema.lock")?;
    project.replace("schema.lock", "\n]", r#", { "name": "Old", "methods": [], "types": {} }]"#)?;
    project.sync(&[], 1, "removing `Old` breaks existing clients")?;
    project.sync(&["--check"], 1, "removing `Old`")?;
    project.sync(&["--accept-breaking"], 0, "schema.lock")?;
    assert_eq!(project.read("schema.lock")?, lock);
    Ok(())
}

#[test]
fn a_removed_service_beside_one_with_another_wire_name_is_an_error() -> TestResult {
    let project = Project::new()?;
    project.replace("schema.lock", "\"Greeting\"", "\"hello.Greeting\"")?;
    project.sync(&[], 0, "api.py")?;
    project.replace("schema.lock", "\n]", r#", { "name": "Old", "methods": [], "types": {} }]"#)?;
    for options in [&[][..], &["--check"], &["--accept-breaking"]] {
        project.sync(options, 1, "at least one of `hello.Greeting`, `Old` was removed")?;
    }
    Ok(())
}

#[test]
fn skipped_services_are_named_with_a_remedy() -> TestResult {
    let project = Project::new()?;
    let service = |options: &str, name: &str| format!("#[rpcnet::service{options}] pub trait {name} {{}}");
    let services = [
        service("(lock = \"schema.lock\")", "Greeting"),
        service("", "Billing"),
        service("(name = \"shop.Stock\", lock = \"stock.lock\")", "Stock"),
        format!("#[cfg(feature = \"admin\")] mod admin {{ {} }}", service("(lock = \"schema.lock\")", "Admin")),
        format!("#[cfg(test)] mod tests {{ {} }}", service("", "Mock")),
        "#[tarpc::service] trait Foreign {}".to_owned(),
    ];
    fs::write(project.path("src/api.rs"), services.join("\n"))?;
    // The project has no dependencies, so it must not compile the module.
    project.replace("src/lib.rs", "#[test]", "#[cfg(false)] mod api; #[test]")?;
    for expected in [
        r#"{"updated":[],"skipped":[{"service":"Billing","#,
        "it has no lock file: write `#[rpcnet::service(lock = ",
        r#""service":"shop.Stock""#,
        "it has another lock file",
        r#"`test-args` in [package.metadata.rpcnet]"}]}"#,
    ] {
        project.sync(&[], 0, expected)?;
    }

    project.replace("src/lib.rs", "#[test]", "#[cfg(false)]")?;
    project.sync(&[], 1, "skipped `Billing` in ")
}

#[test]
fn mistakes_in_the_table_name_their_cause() -> TestResult {
    let project = Project::new()?;
    let manifest = project.read("Cargo.toml")?;
    for (right, wrong, error) in [
        ("metadata.rpcnet", "metadata.other", "no package lists its clients"),
        ("runtime =", "runtim =", "unknown field `runtim`"),
        ("python/rpcnet", "python", "must be a folder named `rpcnet`"),
        ("web/api.ts", "python/api.py", "listed twice"),
        ("outputs =", "lock = 'other.lock'\noutputs =", "other.lock` does not exist"),
    ] {
        fs::write(project.path("Cargo.toml"), manifest.replace(right, wrong))?;
        project.sync(&[], 1, error)?;
    }
    Ok(())
}

/// A new project without dependencies, so its programs do not compile.
struct Project {
    parent: TempDir,
    folder: PathBuf,
}

impl Project {
    fn new() -> Result<Self, Box<dyn Error>> {
        let (parent, folder) = project("my-app")?;
        check(&["new", &folder, "--python", "--web"], 0, "python/run client.py")?;
        let project = Self { parent, folder: folder.into() };
        project.replace("Cargo.toml", "[dependencies]", "[package.metadata.unused]")?;
        fs::write(project.path("src/lib.rs"), "#[test] fn schema_lock_of_Greeting() {}")?;
        Ok(project)
    }

    /// Runs the command in a subfolder, and checks its exit code and a part of its output.
    fn sync(&self, options: &[&str], code: i32, expected: &str) -> TestResult {
        let target = self.parent.path().join("target");
        let mut command = Command::new(env!("CARGO_BIN_EXE_rpcnet"));
        command.env("CARGO_TARGET_DIR", &target).env("CARGO_BUILD_BUILD_DIR", &target).env_remove("RUSTFLAGS");
        let output = command.arg("sync").args(options).current_dir(self.path("src/bin")).output()?;
        let text = String::from_utf8([output.stdout, output.stderr].concat())?;
        assert_eq!(output.status.code(), Some(code), "{text}");
        assert!(text.contains(expected), "{text}");
        Ok(())
    }

    fn path(&self, file: &str) -> PathBuf {
        self.folder.join(file)
    }

    fn read(&self, file: &str) -> io::Result<String> {
        fs::read_to_string(self.path(file))
    }

    fn replace(&self, file: &str, old: &str, new: &str) -> io::Result<()> {
        fs::write(self.path(file), self.read(file)?.replace(old, new))
    }

    fn files(&self) -> io::Result<BTreeMap<PathBuf, Vec<u8>>> {
        files_in(&self.folder)?.into_iter().map(|file| fs::read(&file).map(|content| (file, content))).collect()
    }
}
