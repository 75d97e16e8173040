//! Lets `cargo run --bin NAME` and `cargo test --workspace` share one build of rpcnet and its dependencies.
//!
//! Both commands unite the features that the workspace's packages enable, but only the second counts dev-dependencies.
//! This package's manifest enables the difference.

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, process::Command};

    #[test]
    fn tests_enable_no_further_feature() {
        let different = &tree(&["--edges=no-dev"]) - &tree(&[]);
        assert!(
            different.is_empty(),
            "tests enable more features than {different:?}: add them to this package's manifest"
        );
    }

    /// Returns the packages that `cargo tree` lists, each with its features.
    fn tree(options: &[&str]) -> BTreeSet<String> {
        let format = ["tree", "--workspace", "--color=never", "--prefix=none", "--format={p} {f}"];
        let output = Command::new(env!("CARGO")).args(format).args(options).output().expect("cargo starts");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(text.contains("tokio"), "{text}");
        text.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
    }
}
