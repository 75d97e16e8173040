//! Checks that each rule of the macro has a test program in `fail/` with an explanation.

use std::path::{Path, PathBuf};
use std::{fs, io};

#[test]
fn each_rule_has_a_case_with_its_name() -> io::Result<()> {
    let cases: Vec<String> = files("fail")?.iter().map(|path| stem(path)).collect();
    let mut missing = Vec::new();
    for file in files("../rpcnet-macros/codegen/src/check")? {
        let source = fs::read_to_string(&file)?;
        missing.extend(rules(&source).filter(|rule| !cases.contains(rule)));
    }
    assert!(missing.is_empty(), "write fail/<rule>.rs for {missing:?}");
    Ok(())
}

#[test]
fn each_case_starts_with_its_reason_and_remedy() -> io::Result<()> {
    for case in files("fail")? {
        let source = fs::read_to_string(&case)?;
        let comment: Vec<&str> = source.lines().take_while(|line| line.starts_with("// ")).collect();
        assert!(comment.len() > 1, "{} does not start with a comment", case.display());
        let has_remedy = stem(&case) == "all_at_once" || comment.iter().any(|line| line.starts_with("// Remedy: "));
        assert!(has_remedy, "{} has no remedy", case.display());
    }
    Ok(())
}

#[test]
fn each_case_has_a_corrected_version() -> io::Result<()> {
    let (mut wrong, mut right) = (files("fail")?, files("fixed")?);
    wrong.sort();
    right.sort();
    let stems = |paths: &[PathBuf]| paths.iter().map(|path| stem(path)).collect::<Vec<_>>();
    assert_eq!(stems(&wrong), stems(&right));
    let compiled = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/integration/fixed.rs"))?;
    for case in stems(&right) {
        assert!(compiled.contains(&format!("\nmod {case};\n")), "fixed.rs does not compile {case}");
    }
    Ok(())
}

#[test]
fn each_valid_program_is_compiled() -> io::Result<()> {
    for case in files("pass")?.iter().map(|path| stem(path)).filter(|case| case != "strict_lints") {
        assert!(include_str!("pass.rs").contains(&format!("\npub mod {case};\n")), "pass.rs does not compile {case}");
    }
    Ok(())
}

/// Checks that no token causes two errors. To see the number of errors of each case, run
/// `cargo test -p ui-tests --test integration rules:: -- --nocapture`.
#[test]
#[expect(clippy::print_stderr, reason = "prints the number of errors")]
fn each_token_has_at_most_one_error() -> io::Result<()> {
    let mut cases = files("fail")?;
    cases.sort();
    for case in cases {
        let output = fs::read_to_string(case.with_extension("stderr"))?;
        let errors = output.lines().filter(|line| line.starts_with("error")).count();
        let mut places: Vec<&str> = primary_places(&output).collect();
        eprintln!("{:36} {errors}", stem(&case));
        assert_eq!(places.len(), errors, "{}", case.display());
        places.sort_unstable();
        places.dedup();
        assert_eq!(places.len(), errors, "{} has two errors at one token", case.display());
    }
    Ok(())
}

/// Returns the location of each error.
fn primary_places(output: &str) -> impl Iterator<Item = &str> {
    let lines: Vec<&str> = output.lines().collect();
    let arrow = |pair: &[&'_ str]| pair.first().is_some_and(|line| line.starts_with("error"));
    let places: Vec<&str> =
        lines.windows(2).filter(|pair| arrow(pair)).filter_map(|pair| pair.last().copied()).collect();
    places.into_iter()
}

/// Returns the names of the functions in a module of `check` that report errors. Each of them is a rule.
fn rules(source: &str) -> impl Iterator<Item = String> {
    let functions = source.lines().filter_map(|line| line.strip_prefix("fn "));
    let reporting = functions.filter(|line| line.contains("errors: &mut Errors"));
    reporting.filter_map(|line| line.split('(').next()).map(str::to_owned)
}

/// Returns the Rust files in a directory of this crate.
fn files(folder: &str) -> io::Result<Vec<PathBuf>> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder);
    let paths = fs::read_dir(folder)?.map(|entry| entry.map(|entry| entry.path())).collect::<io::Result<Vec<_>>>()?;
    Ok(paths.into_iter().filter(|path| path.extension().is_some_and(|extension| extension == "rs")).collect())
}

fn stem(path: &Path) -> String {
    path.file_stem().unwrap_or_default().to_string_lossy().into_owned()
}
