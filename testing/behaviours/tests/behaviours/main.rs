//! Runs one table of behaviours through every entrance to a handler.
#![cfg(unix)]

mod callers;
mod columns;
mod entrances;
mod log;
mod rig;
mod rows;
mod runner;
mod service;
mod sessions;
mod settings;
mod single_logins;
mod single_routes;
mod single_timeouts;

use std::{collections::BTreeMap, env};

use runner::Verdict;

#[test]
#[expect(clippy::print_stdout, reason = "reports the numbers of cells")]
fn every_entrance_has_every_behaviour() {
    let filter = env::var("CELLS").unwrap_or_default();
    let cells = runner::run_table(&filter);
    assert!(!cells.is_empty(), "no cell has `{filter}` in its name");

    let mut totals = BTreeMap::<&str, usize>::new();
    let mut reasons = BTreeMap::<String, usize>::new();
    let mut failures = Vec::new();
    for (name, verdict) in &cells {
        *totals.entry(verdict.label()).or_default() += 1;
        match verdict {
            Verdict::Passed => {}
            Verdict::Failed(message) => failures.push(format!("{name}: {message}")),
            Verdict::NotApplicable(reason) | Verdict::ExpectedFailure(reason) => {
                *reasons.entry(format!("{}: {reason}", verdict.label())).or_default() += 1;
            }
        }
    }
    for (reason, count) in reasons {
        println!("{count:5} {reason}");
    }
    println!("{} cells: {totals:?}", cells.len());
    failures.sort();
    assert!(failures.is_empty(), "these cells have failed:\n{}", failures.join("\n"));
}
