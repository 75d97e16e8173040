//! Tests the command line: its output and the files that it writes.

use std::fs;
use std::path::{MAIN_SEPARATOR, Path};
use std::process::{Command, Output};

use tempfile::TempDir;

const GREETING: &str = "#[derive(serde::Serialize, serde::Deserialize)]
pub struct Request;

#[rpcnet::service]
pub trait Greeting {
    async fn greet(&self, request: Request) -> Result<String, String>;
}
";

/// A temporary crate with one service definition.
struct Crate(TempDir);

impl Crate {
    fn new(definition: &str) -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        fs::create_dir(folder.path().join("src")).expect("a folder");
        let created = Self(folder);
        created.write("src/greeting.rpc.rs", definition);
        created
    }

    fn path(&self, path: &str) -> std::path::PathBuf {
        self.0.path().join(path)
    }

    fn write(&self, path: &str, text: &str) {
        fs::create_dir_all(self.path(path).parent().expect("a folder")).expect("a folder");
        fs::write(self.path(path), text).expect("a file");
    }

    fn read(&self, path: &str) -> String {
        fs::read_to_string(self.path(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
    }

    fn generate(&self, arguments: &[&str]) -> Output {
        let input = ["--input", "src/greeting.rpc.rs"];
        self.run(&[&input, arguments].concat())
    }

    fn run(&self, arguments: &[&str]) -> Output {
        let mut command = Command::new(env!("CARGO_BIN_EXE_rpcnet-gen"));
        command.args(arguments).current_dir(self.0.path()).output().expect("a command that runs")
    }

    /// Returns the names of the generated files in alphabetical order.
    fn files(&self) -> Vec<String> {
        let names = fs::read_dir(self.path("src/generated/greeting")).into_iter().flatten();
        let mut names: Vec<_> =
            names.map(|entry| entry.expect("a file").file_name().to_string_lossy().into_owned()).collect();
        names.sort();
        names
    }
}

/// Returns printed text, with the paths of generated files as Unix writes them.
fn text(printed: &[u8]) -> String {
    let folder = format!("src/generated{MAIN_SEPARATOR}greeting{MAIN_SEPARATOR}");
    String::from_utf8_lossy(printed).replace(&folder, "src/generated/greeting/")
}

fn stdout(output: &Output) -> String {
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    text(&output.stdout)
}

fn stderr(output: &Output) -> String {
    assert_eq!(output.status.code(), Some(1), "{}", String::from_utf8_lossy(&output.stdout));
    text(&output.stderr)
}

#[test]
fn prints_the_generated_files_and_their_usage() {
    let greeting = Crate::new(GREETING);
    let output = stdout(&greeting.generate(&[]));
    let expected = "📦 Generating code for service: Greeting
  ✅ Generated server: src/generated/greeting/server.rs
  ✅ Generated client: src/generated/greeting/client.rs
  ✅ Generated types: src/generated/greeting/types.rs
  ✅ Generated module: src/generated/greeting/mod.rs

✨ Code generation complete!

📝 Add the following to your code to use the generated service:
    #[path = \"generated/greeting/mod.rs\"]
    mod greeting;
    use greeting::*;
";
    assert_eq!(output, expected);
    assert_eq!(greeting.files(), ["client.rs", "mod.rs", "server.rs", "types.rs"]);
}

#[test]
fn does_not_write_files_that_are_up_to_date() {
    let greeting = Crate::new(GREETING);
    stdout(&greeting.generate(&[]));
    let modified = |path: &str| fs::metadata(greeting.path(path)).and_then(|data| data.modified()).expect("a date");
    let before = modified("src/generated/greeting/mod.rs");
    let output = stdout(&greeting.generate(&[]));
    assert!(output.contains("✅ Up to date client:"), "{output}");
    assert_eq!(modified("src/generated/greeting/mod.rs"), before);
}

#[test]
fn options_select_the_generated_files() {
    let check = |options: &[&str], files: &[&str], uses: &[&str]| {
        let greeting = Crate::new(GREETING);
        stdout(&greeting.generate(options));
        assert_eq!(greeting.files(), files, "{options:?}");
        let module = greeting.read("src/generated/greeting/mod.rs");
        for part in ["client", "server", "types"] {
            let is_used = uses.contains(&part);
            assert_eq!(module.contains(&format!("pub mod {part};")), is_used, "{options:?}\n{module}");
            assert_eq!(module.contains(&format!("pub use {part}::*;")), is_used, "{options:?}\n{module}");
        }
    };
    check(&["--types-only"], &["mod.rs", "types.rs"], &["types"]);
    check(&["--client-only"], &["client.rs", "mod.rs"], &["client"]);
    check(&["--server-only"], &["mod.rs", "server.rs"], &["server"]);
    check(&["--server-only", "--client-only"], &["client.rs", "mod.rs", "server.rs"], &["client", "server"]);
    check(&["--client-only", "--types-only"], &["client.rs", "mod.rs", "types.rs"], &["client", "types"]);
}

#[test]
fn check_prints_a_diff_of_outdated_files() {
    let greeting = Crate::new(GREETING);
    let missing = greeting.generate(&["--check"]);
    assert_eq!(missing.status.code(), Some(1));
    assert!(greeting.files().is_empty(), "a check writes nothing");

    stdout(&greeting.generate(&[]));
    assert!(stdout(&greeting.generate(&["--check"])).contains("4 generated files are up to date"));

    greeting.write("src/greeting.rpc.rs", &GREETING.replace("struct Request;", "struct Request(u8);"));
    let stale = greeting.generate(&["--check"]);
    assert_eq!(stale.status.code(), Some(1));
    let output = text(&stale.stdout);
    assert!(output.contains("--- src/generated/greeting/types.rs (committed)\n+++ src/generated/greeting/types.rs"));
    assert!(output.contains("-pub struct Request;\n+pub struct Request(u8);\n"), "{output}");
    assert!(output.contains("❌ 1 of 4 generated files are outdated"), "{output}");
    assert!(greeting.read("src/generated/greeting/types.rs").contains("pub struct Request;"));
}

#[test]
fn refuses_to_overwrite_other_files() {
    let greeting = Crate::new(GREETING);
    greeting.write("src/generated/greeting/types.rs", "// mine\n");
    let output = stderr(&greeting.generate(&[]));
    let expected =
        "Error: refusing to overwrite files that were not generated: move them, or choose another output directory
  src/generated/greeting/types.rs
";
    assert_eq!(output, expected);
    assert_eq!(greeting.read("src/generated/greeting/types.rs"), "// mine\n");
    assert_eq!(greeting.files(), ["types.rs"]);
    let checked = text(&greeting.generate(&["--check"]).stdout);
    assert!(checked.contains("--- src/generated/greeting/types.rs (not written by rpcnet-gen)\n"), "{checked}");
}

#[test]
fn lists_files_that_are_no_longer_needed() {
    let greeting = Crate::new(GREETING);
    stdout(&greeting.generate(&[]));
    let output = stdout(&greeting.generate(&["--client-only", "--types-only"]));
    assert!(
        output.contains("⚠️  No longer part of the module, but not deleted: src/generated/greeting/server.rs"),
        "{output}"
    );
    assert_eq!(greeting.files(), ["client.rs", "mod.rs", "server.rs", "types.rs"]);
}

#[test]
fn errors_have_a_file_and_a_line_and_mark_the_token() {
    let greeting = Crate::new(
        "use super::Missing;
#[rpcnet::service]
trait Greeting {
    async fn greet(request: String) -> Result<String, String>;
}
",
    );
    let output = stderr(&greeting.generate(&[]));
    let expected = "Error: this path leaves the file, and the generated code is in a different module: write `crate::`, or `pub(crate)`
 --> src/greeting.rpc.rs:1:5
  |
1 | use super::Missing;
  |     ^^^^^

Error: the generated code is in a separate module, where a private trait would not be visible: write `pub trait`, or `pub(crate) trait`
 --> src/greeting.rpc.rs:3:1
  |
3 | trait Greeting {
  | ^^^^^

Error: methods of a service need `&self`: write `fn greet(&self, ..)`
 --> src/greeting.rpc.rs:4:14
  |
4 |     async fn greet(request: String) -> Result<String, String>;
  |              ^^^^^
";
    assert_eq!(output, expected);
    assert!(!greeting.path("src/generated").exists());
}

#[test]
fn reports_changes_that_break_clients_of_the_locked_version() {
    let greeting = Crate::new(
        "#[rpcnet::service(lock = \"schema.lock\")]
pub trait Greeting {
    async fn greet(&self, name: String) -> Result<String, String>;
}
",
    );
    greeting.write("Cargo.toml", "");
    stdout(&greeting.generate(&[]));
    let lock = r#"[{"name": "Greeting", "methods": [{"name": "greet", "arguments": []}]}]"#;
    greeting.write("schema.lock", lock);
    let output = stderr(&greeting.generate(&["--check"]));
    assert!(output.starts_with("Error: existing clients do not send `name`"), "{output}");
    assert!(output.contains("\n --> src/greeting.rpc.rs:3:27\n"), "{output}");
    assert!(output.ends_with("set `RPCNET_LOCK=write` for rpcnet-gen as well.\n"), "{output}");
    // The generated code does not depend on whether there is a lock file.
    greeting.write("schema.lock", &lock.replace("[]", r#"[{"name": "name", "type": {"primitive": "string"}}]"#));
    assert!(stdout(&greeting.generate(&["--check"])).contains("up to date"));
}

#[test]
fn refuses_code_that_would_mean_something_else_in_the_generated_files() {
    let check = |definition: &str, place: &str, text: &str| {
        let greeting = Crate::new(
            &definition.replace("SERVICE", "#[rpcnet::service] pub trait S { async fn f(&self, a: A) -> R; }"),
        );
        let output = stderr(&greeting.generate(&[]));
        assert!(output.contains(&format!("greeting.rpc.rs:{place}\n")), "{output}");
        assert!(output.contains(text), "{output}");
        assert_eq!(output.matches("Error").count(), 1, "{output}");
    };
    check("SERVICE\npub mod a { type B = super::super::C; }", "2:22", "leaves the file");
    check("SERVICE\npub(super) struct B;", "2:5", "`pub(crate)`");
    check("SERVICE\npub mod files;", "2:9", "next to the generated code");
    check("SERVICE\npub mod types {}", "2:9", "has the same name");
    check("struct A;\nSERVICE", "2:55", "`A` would be private to the generated `types.rs`");
    check("mod a { pub struct A; }\nuse self::a::A;\nSERVICE", "3:55", "`A` would be private");
    check("#[cfg(test)]\nSERVICE", "1:1", "put it on the `mod` item");
    check("#[cfg_attr(a, cfg_attr(b, inline, cfg(c)))]\nSERVICE", "1:1", "put it on the `mod` item");
    check("SERVICE\nuse http::{client};", "2:12", "has the same name");
    check("SERVICE\nimpl S for () {}", "2:6", "`S` is generated into another module");
    check("SERVICE\npub struct B(SClient);", "2:14", "`SClient` is generated into another module");
    check("SERVICE\nconst B: &str = include_str!(\"greeting.rpc.rs\");", "2:30", "CARGO_MANIFEST_DIR");
    let second = "#[rpcnet::service] pub trait T { async fn f(&self) -> id!(); }";
    check(&format!("macro_rules! id {{ () => {{ u8 }} }}\nSERVICE\n{second}"), "3:55", "`pub(crate) use id;`");
    check("SERVICE\npub struct 3;", "2:12", "expected identifier");
}

#[test]
fn reports_an_item_once_however_often_it_is_used() {
    let check = |items: &str, ty: &str, count: usize| {
        let methods = format!("async fn f(&self, a: {ty}) -> Vec<{ty}>; async fn g(&self) -> {ty};");
        let services = ["S", "T", "U"].map(|name| format!("#[rpcnet::service] pub trait {name} {{ {methods} }}"));
        let output = stderr(&Crate::new(&format!("{items}\n{}", services.join("\n"))).generate(&[]));
        assert_eq!(output.matches("Error").count(), count, "{output}");
    };
    check("mod a { pub struct A; pub struct B; }", "(a::A, a::B)", 1);
    check("struct A;", "A", 1);
    check("pub mod a { pub struct A; } use self::a::A;", "A", 1);
    check("macro_rules! id { () => { u8 } }", "id!()", 1);
    check("struct A; struct B;", "(A, B)", 2);
}

#[test]
fn accepts_an_imported_function_with_the_name_of_a_generated_module() {
    let service = "#[rpcnet::service] pub trait Greeting { async fn id(&self) -> u8 { client() } }";
    let greeting = Crate::new(&format!("use crate::util::client;\n{service}"));
    stdout(&greeting.generate(&[]));
    assert!(greeting.read("src/generated/greeting/mod.rs").contains("use crate::util::client;"));
}

#[test]
fn refuses_missing_inputs_and_inputs_without_a_service() {
    let greeting = Crate::new("pub struct Request;");
    assert_eq!(stderr(&greeting.run(&["-i", "none.rpc.rs"])), "Error: Input file 'none.rpc.rs' does not exist\n");
    let output = stderr(&greeting.generate(&[]));
    let expected = "defines no service: put `#[rpcnet::service]` on a trait outside of any `mod`";
    assert_eq!(output, format!("Error: `src/greeting.rpc.rs` {expected}\n"));
}

#[test]
fn refuses_two_services_with_the_same_name() {
    let greeting = Crate::new(GREETING);
    fs::copy(greeting.path("src/greeting.rpc.rs"), greeting.path("src/again.rpc.rs")).expect("a copy");
    let output = stderr(&greeting.generate(&["--input", "src/again.rpc.rs"]));
    assert!(
        output.contains(
            "`src/greeting.rpc.rs` and `src/again.rpc.rs` both define a service with the directory `greeting`"
        ),
        "{output}"
    );
    assert!(!Path::new(&greeting.path("src/generated")).exists());
}

#[test]
fn a_lock_file_in_another_encoding_is_not_ignored() {
    let greeting = Crate::new(&GREETING.replace("service]", "service(lock = \"schema.lock\")]"));
    greeting.write("Cargo.toml", "");
    let lock = "\u{feff}[{\"name\": \"Greeting\", \"methods\": [{\"name\": \"removed\"}]}]";
    let utf16 = lock.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (bytes, expected) in
        [(lock.as_bytes().to_vec(), "existing clients call `removed`"), (utf16, "save the file as UTF-8")]
    {
        fs::write(greeting.path("schema.lock"), bytes).expect("a file");
        let error = String::from_utf8(greeting.generate(&[]).stderr).expect("text");
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn oversized_and_deeply_nested_definitions_are_refused() {
    let deep = format!("pub struct Deep({}u8{});\n{GREETING}", "Vec<".repeat(500), ">".repeat(500));
    for (definition, expected) in [(deep, "more than 64 levels deep"), (" ".repeat(17 << 20), "larger than 16 MiB")] {
        let output = Crate::new(&definition).generate(&[]);
        assert_eq!(output.status.code(), Some(1));
        assert!(String::from_utf8_lossy(&output.stderr).contains(expected), "{expected}");
    }
}
