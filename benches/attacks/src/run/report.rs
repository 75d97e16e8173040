//! Checks the limits and prints the table.

use std::time::Duration;

use comfy_table::{Table, presets::ASCII_MARKDOWN};
use serde::Serialize;

use super::probe::Usage;
use crate::{
    attacks::{Answer, Attack},
    bystander::Report,
    hostile::Observations,
};

/// The measurements of an attack.
pub(super) struct Measured {
    pub(super) quiet: Report,
    pub(super) during: Report,
    pub(super) observations: Observations,
    pub(super) before: Usage,
    /// The usage after the attack, or `None` if the server has exited.
    pub(super) after: Option<Usage>,
    pub(super) memory_later: u64,
    pub(super) log: u64,
}

/// The results of an attack.
#[derive(Debug, Serialize)]
pub(super) struct Outcome {
    attack: &'static str,
    /// The peak of the server's resident memory in megabytes.
    memory_mb: u64,
    /// The server's resident memory in megabytes, two seconds after the attack.
    memory_later_mb: u64,
    /// The average number of cores that the server used.
    server_cores: f64,
    /// The average number of cores that all other processes used.
    other_cores: f64,
    quiet: Report,
    during: Report,
    push_back: Option<String>,
    log_lines: u64,
    observations: Observations,
    /// The limits that the server has exceeded.
    pub(super) missed: Vec<String>,
}

impl Outcome {
    pub(super) fn new(attack: &Attack, length: Duration, measured: Measured) -> Self {
        let Measured { quiet, during, observations, before, after, memory_later, log } = measured;
        let (server_cores, machine_cores) = after.map_or((0.0, 0.0), |after| after.cores_since(&before));
        let push_back = match attack.answer {
            Answer::Throttle(limit) => {
                observations.throttled_rate(limit, length).map(|rate| format!("slowed to {rate}/s"))
            }
            _ => observations.first_push_back(length).map(|(after, how)| format!("{how} after {after:.1} s")),
        };
        let mut outcome = Self {
            attack: attack.name,
            memory_mb: after.map_or(0, |after| after.memory_peak / 1_000_000),
            memory_later_mb: memory_later / 1_000_000,
            server_cores,
            other_cores: (machine_cores - server_cores).max(0.0),
            quiet,
            during,
            push_back,
            log_lines: log,
            observations,
            missed: Vec::new(),
        };
        if after.is_none() {
            outcome.missed.push("the server ended".into());
        }
        outcome.check(attack.answer, length);
        outcome
    }

    fn check(&mut self, answer: Answer, length: Duration) {
        let Report { calls, refused, failed, .. } = self.during;
        let p99_max = P99_MS_MAX.max(3.0 * self.quiet.p99_ms);
        let must_stop = matches!(answer, Answer::Stop | Answer::Throttle(_) | Answer::Reject) && length >= STALL;
        let unanswered = self.push_back.is_none();
        let bars = [
            (refused + failed > 0, format!("{refused} calls refused and {failed} failed, of {calls}")),
            (self.during.p99_ms > p99_max, format!("p99 of {:.1} ms, above {p99_max:.1}", self.during.p99_ms)),
            (self.memory_mb >= MEMORY_MB_MAX, format!("{} MB of memory", self.memory_mb)),
            (must_stop && unanswered, "no refusal, disconnection or slowdown of the attacker was detected".into()),
            (must_stop && !LOG_LINES.contains(&self.log_lines), format!("{} log lines", self.log_lines)),
            (
                answer == Answer::Serve && (self.observations.broken > 0 || self.observations.closed > 0),
                format!("{} legitimate calls of the attacker got no response", self.observations.broken),
            ),
            (
                answer != Answer::Reject && self.observations.invalid > 0,
                "the attack is faulty: the server did not understand it".into(),
            ),
        ];
        self.missed.extend(bars.into_iter().filter(|(missed, _)| *missed).map(|(_, bar)| bar));
    }
}

/// Formats the results as a table.
pub(super) fn table(outcomes: &[Outcome]) -> Table {
    let mut table = Table::new();
    table.load_style(ASCII_MARKDOWN).set_header([
        "attack",
        "memory MB",
        "2 s later",
        "server cores",
        "others",
        "p50 ms",
        "p99 ms",
        "quiet p99",
        "refused",
        "failed",
        "attacker",
        "log",
        "held",
    ]);
    for outcome in outcomes {
        let Outcome { quiet, during, .. } = outcome;
        table.add_row([
            outcome.attack.to_owned(),
            outcome.memory_mb.to_string(),
            outcome.memory_later_mb.to_string(),
            format!("{:.2}", outcome.server_cores),
            format!("{:.2}", outcome.other_cores),
            format!("{:.2}", during.p50_ms),
            format!("{:.2}", during.p99_ms),
            format!("{:.2}", quiet.p99_ms),
            during.refused.to_string(),
            during.failed.to_string(),
            outcome.push_back.clone().unwrap_or_else(|| "not stopped".into()),
            outcome.log_lines.to_string(),
            if outcome.missed.is_empty() { "yes" } else { "NO" }.to_owned(),
        ]);
    }
    table
}

const P99_MS_MAX: f64 = 100.0;
const MEMORY_MB_MAX: u64 = 400;

/// The minimum attack duration for checking whether the server stops the attacker. The server disconnects stalled
/// clients after 30 s, so shorter attacks cannot check this.
const STALL: Duration = Duration::from_secs(40);

/// The acceptable number of log lines for an attack that the server stops: one line if the attacker uses a single
/// connection, and a few lines if it uses several.
const LOG_LINES: std::ops::RangeInclusive<u64> = 1..=10;
