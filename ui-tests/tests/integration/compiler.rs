//! Runs rustc and clippy with the libraries that cargo has already built.

use std::{io, path::Path, process::Command};

use serde_json::Value;

/// Returns a command that checks the library or test in `file`. `program` is `rustc` or `clippy-driver`.
pub(crate) fn check(program: &str, file: &Path, edition: &str) -> io::Result<Command> {
    let mut command = Command::new(program);
    command
        .args(["--edition", edition, "--crate-type=lib", "--emit=metadata", "--out-dir"])
        .arg(file.with_extension(""));
    command.args(library_flags()?).arg(file);
    Ok(command)
}

/// Returns the flags of rustc that provide the libraries of the programs.
///
/// Cargo lists the dependencies of a test of this package. After `cargo test --workspace`, it has nothing to build.
pub(crate) fn library_flags() -> io::Result<Vec<String>> {
    let output = Command::new(env!("CARGO"))
        .args(["build", "--workspace", "--test=strict_lints", "--message-format=json"])
        .output()?;
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    let mut flags = Vec::new();
    for message in serde_json::Deserializer::from_slice(&output.stdout).into_iter::<Value>() {
        let message = message?;
        let (Some(name), Some(file)) = (message["target"]["name"].as_str(), message["filenames"][0].as_str()) else {
            continue;
        };
        if !message["executable"].is_null() || message["target"]["kind"][0] == "custom-build" {
            continue;
        }
        if ["async_trait", "futures", "rpcnet", "serde", "tokio"].contains(&name) {
            flags.push(format!("--extern={name}={file}"));
        }
        // Cargo builds each library in a folder of its own.
        flags.extend(Path::new(file).parent().map(|folder| format!("-Ldependency={}", folder.display())));
    }
    Ok(flags)
}
