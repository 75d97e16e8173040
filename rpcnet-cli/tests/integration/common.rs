//! Runs the `rpcnet` command for the tests.

use std::{
    error::Error,
    io::Write,
    process::{Command, Stdio},
};

pub(crate) type TestResult = Result<(), Box<dyn Error>>;

/// Runs the command. Returns its exit code and its output.
pub(crate) fn run(args: &[&str]) -> Result<(Option<i32>, String), Box<dyn Error>> {
    run_with_env(args, &[])
}

/// Returns the command. One that calls a server gets a minute, unless `args` set its timeout: on a busy machine, a
/// server without optimizations needs more than the default to describe its services.
fn command(args: &[&str]) -> Command {
    let can_connect = matches!(args, ["probe" | "list" | "describe" | "call" | "bench" | "schema" | "gen", ..]);
    let names_server = args.iter().any(|arg| ["127.0.0.1:", "localhost:", "unix:"].iter().any(|to| arg.contains(to)));
    let has_timeout = args.iter().any(|arg| arg.starts_with("--timeout"));
    let mut command = Command::new(env!("CARGO_BIN_EXE_rpcnet"));
    command.args(args);
    if can_connect && names_server && !has_timeout {
        command.arg("--timeout=60s");
    }
    command
}

/// Runs the command with environment variables. Returns its exit code and its output.
pub(crate) fn run_with_env(args: &[&str], env: &[(&str, &str)]) -> Result<(Option<i32>, String), Box<dyn Error>> {
    let output = command(args).envs(env.iter().copied()).output()?;
    Ok((output.status.code(), String::from_utf8([output.stdout, output.stderr].concat())?))
}

/// Runs the command with `input` on its stdin. Returns its exit code and its output.
#[allow(dead_code, reason = "each test file uses its own part")]
pub(crate) fn run_with_stdin(args: &[&str], input: &str) -> Result<(Option<i32>, String), Box<dyn Error>> {
    let mut command = command(args);
    let command = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn()?;
    child.stdin.take().ok_or("no stdin")?.write_all(input.as_bytes())?;
    let output = child.wait_with_output()?;
    Ok((output.status.code(), String::from_utf8([output.stdout, output.stderr].concat())?))
}

/// Runs the command, and checks its exit code and a part of its output.
pub(crate) fn check(args: &[&str], code: i32, expected: &str) -> TestResult {
    let (actual, text) = run(args)?;
    assert_eq!(actual, Some(code), "{args:?}: {text}");
    assert!(text.contains(expected), "{args:?}: {text}");
    Ok(())
}

/// Returns the path of a file that a released CLI has written. `file` starts with the commit of the release.
pub(crate) fn released(file: &str) -> String {
    format!("{}/../testing/compatibility/stored/{file}", env!("CARGO_MANIFEST_DIR"))
}
