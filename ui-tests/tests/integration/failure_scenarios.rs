//! Checks that the tests named in `testing/failure-scenarios.md` exist.

use std::{fs, path::Path};

/// Returns the source code that should contain the tests of `path`. For `server::tests`, this is the content of
/// `server/mod.rs`. For an integration test, such as `failures::panic`, this is the content of all test files named
/// `panic.rs`.
fn sources(root: &Path, path: &str) -> String {
    if let Some(module) = path.strip_suffix("::tests") {
        let file = root.join("rpcnet/src").join(module.replace("::", "/")).join("mod.rs");
        return fs::read_to_string(file).unwrap_or_default();
    }
    let module = path.rsplit("::").next().unwrap_or(path);
    let folders = [
        "rpcnet/tests",
        "rpcnet/tests/integration",
        "rpcnet/tests/integration/failures",
        "rpcnet/tests/integration/interceptors",
        "rpcnet-cluster/tests/integration/calls",
        "testing/cluster-simulation/tests/integration",
        "testing/simulation-tests/tests/integration",
    ];
    let files = folders.iter().map(|folder| root.join(folder).join(module).with_extension("rs"));
    files.filter_map(|file| fs::read_to_string(file).ok()).collect()
}

#[test]
fn every_failure_scenario_names_an_existing_test() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let table = fs::read_to_string(root.join("testing/failure-scenarios.md")).expect("the document");
    let names: Vec<_> =
        table.split('`').filter(|code| code.contains("::") && !code.contains(['(', ' ', '*'])).collect();
    // The table also names functions, such as `Client::connect`.
    let tests = names.iter().filter(|name| !name.starts_with("tokio::") && !name.starts_with(char::is_uppercase));
    let missing: Vec<_> = tests
        .filter(|name| {
            let (path, test) = name.rsplit_once("::").expect("a path");
            // Some tests exist for each kind of call, which is a parameter.
            !sources(&root, path).contains(&format!("fn {test}("))
        })
        .collect();
    assert!(names.len() > 20 && missing.is_empty(), "{missing:?}");
}
