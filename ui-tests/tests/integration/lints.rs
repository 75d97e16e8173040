//! Checks the generated code of the programs in `pass/` with all lints of rustc, and with clippy's strict groups.

use std::{fs, io, path::Path, process::Command};

use serde_json::Value;

use crate::compiler;

#[test]
#[ignore = "needs clippy"]
fn generated_code_has_no_warnings() -> io::Result<()> {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    let root = Path::new(env!("CARGO_TARGET_TMPDIR")).join("all_lints.rs");
    // `pass.rs` is not used, because it allows lints.
    let mut programs = String::new();
    for file in fs::read_dir(package.join("pass"))? {
        let file = file?.path();
        programs += &format!("#[path = {file:?}] pub mod {};", file.file_stem().unwrap_or_default().display());
    }
    let forms = package.join("tests/forbidden_lints.rs");
    fs::write(
        &root,
        format!("pub extern crate rpcnet as renamed; pub mod pass {{ {programs} }} #[path = {forms:?}] pub mod forms;"),
    )?;

    let groups = ["clippy::all", "clippy::pedantic", "clippy::nursery", "clippy::restriction"].map(String::from);
    let lints = rustc_lints()?.into_iter().filter(|lint| lint != "warnings").chain(groups);
    let mut command = compiler::check("clippy-driver", &root, "2024")?;
    command
        .args(["--test", "--error-format=json", "--cap-lints=warn"])
        .args(lints.map(|lint| format!("--warn={lint}")));
    // These report the programs' own choices: a method named `clone`, and a service in a test function.
    command.args(["--allow=clippy::same_name_method", "--allow=clippy::tests_outside_test_module"]);
    let output = command.output()?;

    let diagnostics = serde_json::Deserializer::from_slice(&output.stderr).into_iter::<Value>();
    let diagnostics = diagnostics.collect::<Result<Vec<_>, _>>()?;
    assert!(diagnostics.iter().any(|found| found["code"]["code"] == "missing_docs"), "the lints have not run");
    let is_wrong =
        |found: &&Value| found["level"] == "error" || (is_in_generated_code(found) && !is_about_trait(found));
    let wrong = diagnostics.iter().filter(is_wrong);
    let wrong: Vec<_> = wrong.filter_map(|found| found["rendered"].as_str()).collect();
    assert!(wrong.is_empty(), "{}", wrong.concat());
    Ok(())
}

/// Returns the names of all lints of rustc.
fn rustc_lints() -> io::Result<Vec<String>> {
    let help = Command::new("rustc").args(["-W", "help"]).output()?.stdout;
    let name = |line: &str| match line.split_whitespace().collect::<Vec<_>>()[..] {
        [name, "allow" | "warn", ..] => Some(name.to_owned()),
        _ => None,
    };
    Ok(String::from_utf8_lossy(&help).lines().filter_map(name).collect())
}

fn is_in_generated_code(diagnostic: &Value) -> bool {
    let mut spans = diagnostic["spans"].as_array().into_iter().flatten();
    spans.any(|span| span["is_primary"] == true && span["expansion"].to_string().contains("service]"))
}

/// Returns whether a warning is about the user's own trait, whose span ends with a generated bound.
fn is_about_trait(diagnostic: &Value) -> bool {
    diagnostic["message"] == "missing documentation for a trait"
}
