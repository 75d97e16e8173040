//! Runs named cases and prints their results.

use std::{
    io::{Write, stdout},
    process::ExitCode,
    time::Duration,
};

use tokio::time::timeout;

use crate::{Outcome, case::Case};

/// The time after which a case fails. Cases wait for events, so it only ends cases that hang.
pub(crate) const CASE_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) fn list<P>(cases: &[Case<P>]) -> Outcome {
    Ok(cases.iter().try_for_each(|case| writeln!(stdout(), "{}", case.name))?)
}

/// Runs the cases with the given names one after another, or all cases if there are no names.
pub(crate) async fn run<P: Clone>(cases: &[Case<P>], names: &[&str], peer: P) -> Outcome<ExitCode> {
    if let Some(name) = names.iter().find(|&&name| cases.iter().all(|case| case.name != name)) {
        return Err(format!("unknown case `{name}`: `--list` prints the names").into());
    }
    let (mut passed, mut failed) = (0, 0);
    for case in cases.iter().filter(|case| names.is_empty() || names.contains(&case.name)) {
        let outcome = timeout(CASE_TIMEOUT, (case.run)(peer.clone())).await;
        match outcome.unwrap_or_else(|_| Err(format!("no result within {CASE_TIMEOUT:?}").into())) {
            Ok(()) => {
                passed += 1;
                writeln!(stdout(), "pass {}", case.name)?;
            }
            Err(error) => {
                failed += 1;
                writeln!(stdout(), "FAIL {}: {}", case.name, error.to_string().replace('\n', " "))?;
            }
        }
    }
    writeln!(stdout(), "{passed} passed, {failed} failed")?;
    Ok(if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
