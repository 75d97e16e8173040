//! Runs the cases on the carriers besides QUIC, which `testing/compatibility/protocol` covers, and on all carriers in
//! the reverse direction. Also runs the cases for logins, which choose their carriers.

// The service has a generated test for its lock file.
#[path = "../src/dialer.rs"]
mod dialer;

use std::{
    io::{BufRead, BufReader},
    process::{Command, Stdio},
    thread,
};

#[test]
fn all_cases_pass_on_each_carrier() {
    thread::scope(|scope| {
        for carrier in ["tcp", "wss", "stream"].into_iter().chain(cfg!(unix).then_some("unix")) {
            scope.spawn(move || run_cases(carrier, "forward", &[]));
        }
    });
}

#[test]
fn all_cases_pass_on_each_carrier_if_the_called_side_connects() {
    for carrier in ["quic", "tcp", "wss", "stream"].into_iter().chain(cfg!(unix).then_some("unix")) {
        run_cases(carrier, "reverse", &[]);
    }
}

#[test]
fn flow_cases_pass_in_both_directions() {
    for carrier in ["quic", "tcp"] {
        run_cases(carrier, "forward", &["--flow"]);
        run_cases(carrier, "reverse", &["--flow"]);
    }
}

#[test]
fn login_cases_pass_with_the_same_build() {
    let program = env!("CARGO_BIN_EXE_conformance");
    let list = Command::new(program).args(["pair", "--list"]).output().expect("a process");
    let names = String::from_utf8_lossy(&list.stdout);
    let cases = names.lines().filter(|name| name.starts_with("login_"));
    let pair = Command::new(program).args(["pair", program]).args(cases).output().expect("a process");
    let [out, errors] = [&pair.stdout, &pair.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    assert!(pair.status.success() && out.contains("pass login_of_connection"), "{out}{errors}");
}

fn run_cases(carrier: &str, direction: &str, arguments: &[&str]) {
    let directory = tempfile::tempdir().expect("a directory");
    let command = |role| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_conformance"));
        command.arg(role).env("CARRIER", carrier).env("DIRECTION", direction).env("TMPDIR", directory.path());
        command
    };
    let mut server = command("server").stdout(Stdio::piped()).spawn().expect("a process");
    let address = BufReader::new(server.stdout.take().expect("piped")).lines().next().and_then(Result::ok);
    let client = command("client").arg(address.unwrap_or_default()).args(arguments).output();
    server.kill().and_then(|()| server.wait()).expect("it ends");
    let client = client.expect("a process");
    let [out, errors] = [&client.stdout, &client.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    let last = if arguments.is_empty() { "pass go_away" } else { "pass full_budget_makes_senders_wait" };
    assert!(client.status.success() && out.contains(last), "{carrier}, {direction}:\n{out}{errors}");
}
