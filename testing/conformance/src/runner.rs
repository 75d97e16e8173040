//! Runs named cases and prints their results.

use std::{
    fmt::Debug,
    io::{Write, stdout},
    process::ExitCode,
    time::Duration,
};

use futures::future::BoxFuture;
use tokio::time::timeout;

use crate::Outcome;

/// The time after which a case fails. Cases wait for events, so it only ends cases that hang.
pub(crate) const CASE_TIMEOUT: Duration = Duration::from_secs(30);

/// A test against a peer, which a `P` identifies.
#[derive(Clone)]
pub(crate) struct Case<P> {
    pub(crate) name: &'static str,
    pub(crate) run: fn(P) -> BoxFuture<'static, Outcome>,
}

/// Creates a slice of cases from async functions. Each case has the name of its function.
macro_rules! cases {
    ($($function:ident),* $(,)?) => {
        &[$($crate::runner::Case { name: stringify!($function), run: |peer| Box::pin($function(peer)) }),*]
    };
}
pub(crate) use cases;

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

/// Fails unless both values are equal. The error shows only the start of long values.
pub(crate) fn equal<T: Debug + PartialEq<U>, U: Debug>(actual: T, expected: U) -> Outcome {
    if actual == expected {
        return Ok(());
    }
    Err(format!("expected {:.300}, got {:.300}", format!("{expected:?}"), format!("{actual:?}")).into())
}

/// Fails with `message` unless `condition` holds.
pub(crate) fn ensure(condition: bool, message: String) -> Outcome {
    if condition { Ok(()) } else { Err(message.into()) }
}
