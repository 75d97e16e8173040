//! Compares the errors of the invalid programs with the expected ones.

use std::{env, fs, io, path::Path, process::Command};

use crate::compiler::library_flags;

#[test]
fn invalid_services_have_the_expected_errors() -> io::Result<()> {
    run_in_new_process("ui::check_invalid_services", &[])
}

#[test]
fn valid_methods_are_expanded_in_an_editor_despite_invalid_ones() -> io::Result<()> {
    // rust-analyzer sets this variable when it expands macros.
    run_in_new_process("ui::check_editor_programs", &[("RUST_ANALYZER_INTERNALS_DO_NOT_USE", "this is unstable")])
}

#[test]
#[ignore = "another test starts it, with environment variables"]
fn check_invalid_services() -> io::Result<()> {
    // trybuild compiles the programs as parts of a crate in this folder, where the macro looks for the lock file.
    let root = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("tests").join("trybuild").join("ui-tests");
    fs::create_dir_all(&root)?;
    fs::copy("schema.lock", root.join("schema.lock"))?;
    // rustc looks there for the files of rpcnet that the errors quote, too.
    for (folder, file) in [("rpcnet/src/call", "outcome.rs"), ("rpcnet/src/service", "mod.rs")] {
        fs::create_dir_all(root.join(folder))?;
        fs::copy(Path::new("..").join(folder).join(file), root.join(folder).join(file))?;
    }

    // Without programs that must pass, trybuild runs one `cargo check` for all of them.
    let cases = trybuild::TestCases::new();
    cases.compile_fail("fail/*.rs");
    // Further cases of `type_item_name_taken`.
    cases.compile_fail("name_conflicts/*.rs");
    Ok(())
}

#[test]
#[ignore = "another test starts it, with environment variables"]
fn check_editor_programs() {
    trybuild::TestCases::new().compile_fail("editor/*.rs");
}

/// Runs an ignored test with these variables. Setting variables of this process would be unsafe.
fn run_in_new_process(test: &str, variables: &[(&str, &str)]) -> io::Result<()> {
    let flags = [library_flags()?, RUSTFLAGS.map(String::from).into()].concat();
    let output = Command::new(env::current_exe()?)
        .env("CARGO_ENCODED_RUSTFLAGS", flags.join("\x1f"))
        .env("CARGO_PROFILE_DEV_DEBUG", "false")
        .envs(variables.iter().copied())
        .args(["--exact", "--ignored", test])
        .output()?;
    let [results, log] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    assert!(output.status.success() && results.contains(" 1 passed;"), "{log}\n{results}");
    Ok(())
}

/// The flags with which trybuild checks the programs. The variable above replaces its own list.
const RUSTFLAGS: [&str; 6] = ["--cfg", "trybuild", "--verbose", "-A", "dead_code", "--diagnostic-width=140"];
