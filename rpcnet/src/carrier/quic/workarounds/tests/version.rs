//! Checks that the workspace uses the version of s2n-quic for which the workarounds were reviewed.

const REVIEWED_VERSION: &str = "1.91.0";

/// s2n-quic requires exact versions of its other crates.
#[test]
fn locked_version_of_s2n_quic_is_the_reviewed_one() {
    let lock = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../Cargo.lock")).expect("a lock file");
    let locked = lock.lines().skip_while(|line| *line != r#"name = "s2n-quic""#).nth(1);
    assert_eq!(
        locked,
        Some(&*format!(r#"version = "{REVIEWED_VERSION}""#)),
        "review the workarounds for this version of s2n-quic: see `carrier/quic/workarounds/mod.rs`"
    );
}
