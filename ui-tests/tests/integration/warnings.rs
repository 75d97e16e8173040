//! Checks the warnings of the macro, which must not stop a build.

use std::{fs, io, path::Path};

use crate::compiler;

/// Compiles a program that denies warnings, and returns those that remain.
fn warnings(name: &str, program: &str) -> io::Result<Vec<String>> {
    let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("warnings_{name}.rs"));
    fs::write(&file, format!("#![deny(warnings, future_incompatible)] {program}"))?;
    let output = compiler::check("rustc", &file, "2024")?.arg("--error-format=short").output()?;
    let log = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{log}");
    Ok(log.lines().filter(|line| line.contains(": warning: ")).map(str::to_owned).collect())
}

#[test]
fn globs_that_bring_a_trait_back_cause_no_warning() -> io::Result<()> {
    let program = concat!(env!("CARGO_MANIFEST_DIR"), "/pass/glob_imports.rs");
    let program = format!("#![allow(dead_code)] #[path = {program:?}] pub mod domain;");
    assert_eq!(warnings("globs", &program)?, [""; 0]);
    Ok(())
}
