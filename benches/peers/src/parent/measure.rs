//! Measures all comparisons in several rounds, and rotates the order of the contenders.

use anyhow::Result;

use super::bench::Bench;
use super::children;
use super::plan::{Arrangement, Cell, Plan, Section};
use crate::child::LoadReport;

/// The results of a comparison.
#[derive(Debug)]
pub(super) struct Outcome {
    pub(super) section: Section,
    /// The contenders in the order of the plan. The first one is the reference.
    pub(super) contenders: Vec<Measured>,
}

/// The results of a contender in each round.
#[derive(Debug)]
pub(super) struct Measured {
    pub(super) cell: Cell,
    pub(super) arrangement: Arrangement,
    pub(super) rounds: Vec<LoadReport>,
}

/// Runs all comparisons in several rounds.
pub(super) fn run(plan: &Plan, bench: &Bench) -> Result<Vec<Outcome>> {
    let mut outcomes = unmeasured(plan);
    let times = (plan.timing.warm_up, plan.timing.measure);
    for round in 0..plan.timing.rounds {
        for outcome in &mut outcomes {
            let count = outcome.contenders.len();
            for turn in 0..count {
                // Rotates the order, so that the first contender of a round is the last one of the next round.
                let contender = &mut outcome.contenders[(turn + round) % count];
                let Measured { cell, arrangement, rounds } = contender;
                bench.now(format!("round {}: {}", round + 1, cell.name()));
                rounds.push(children::measure(cell, *arrangement, bench, times)?);
                bench.done();
            }
        }
    }
    Ok(outcomes)
}

fn unmeasured(plan: &Plan) -> Vec<Outcome> {
    let contender = |cell: &Cell| Measured {
        cell: cell.clone(),
        arrangement: cell.arrangement.unwrap_or(plan.arrangement),
        rounds: Vec::new(),
    };
    plan.comparisons
        .iter()
        .map(|comparison| Outcome {
            section: comparison.section,
            contenders: comparison.contenders.iter().map(contender).collect(),
        })
        .collect()
}
