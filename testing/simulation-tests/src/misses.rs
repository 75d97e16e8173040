//! Compares the bounds that a seed misses with the list in `known-misses.txt`.

use std::{fmt, str::FromStr};

/// The result of a plan that has bounds.
#[derive(Debug, Default)]
pub struct Findings {
    /// Violations that the list cannot excuse, such as wrong data or a call that hangs.
    pub faults: Vec<String>,
    pub misses: Vec<Miss>,
}

/// A figure above its bound.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Miss {
    kind: MissKind,
    figure: f64,
}

impl Miss {
    /// Returns a miss if `figure` exceeds `bound`. Its figure is rounded up to the two decimals of the list.
    pub fn above(bound: f64, kind: MissKind, figure: f64) -> Option<Self> {
        (figure > bound).then(|| Self { kind, figure: (figure * 100.0).ceil() / 100.0 })
    }
}

impl fmt::Display for Miss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:.2}", self.kind.name(), self.figure)
    }
}

/// The figure that a bound limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MissKind {
    /// The most memory of a server, as a multiple of its budget.
    Memory,
    /// The slowest round of the light client, or a transfer, as a multiple of its time alone.
    Slowdown,
    /// The failed calls beyond the reference's, as a percentage of all calls.
    FailedCalls,
    /// The seconds for which calls fail after the reference has recovered.
    Lag,
    /// The number of calls whose deadline passes during pauses.
    ExpiredCalls,
    /// The number of calls that other workers serve after a worker has recovered.
    DivertedCalls,
    /// The seconds until the last nested call ends at a full budget.
    Stall,
}

impl MissKind {
    const ALL: [Self; 7] = [
        Self::Memory,
        Self::Slowdown,
        Self::FailedCalls,
        Self::Lag,
        Self::ExpiredCalls,
        Self::DivertedCalls,
        Self::Stall,
    ];

    fn name(self) -> &'static str {
        match self {
            Self::Memory => "memory",
            Self::Slowdown => "slowdown",
            Self::FailedCalls => "failed-calls",
            Self::Lag => "lag",
            Self::ExpiredCalls => "expired-calls",
            Self::DivertedCalls => "diverted-calls",
            Self::Stall => "stall",
        }
    }
}

/// A scenario whose seeds can be listed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scenario {
    BrokenMethod,
    Endurance,
    Heavy,
    Ordinary,
    Transfers,
}

impl Scenario {
    const ALL: [Self; 5] = [Self::BrokenMethod, Self::Endurance, Self::Heavy, Self::Ordinary, Self::Transfers];

    fn name(self) -> &'static str {
        match self {
            Self::BrokenMethod => "broken-method",
            Self::Endurance => "endurance",
            Self::Heavy => "heavy",
            Self::Ordinary => "ordinary",
            Self::Transfers => "transfers",
        }
    }
}

/// A line of the list.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Entry {
    pub scenario: Scenario,
    pub seed: u64,
    pub miss: Miss,
}

impl Entry {
    /// Returns whether `list` has this miss with the same or a worse figure.
    pub fn is_covered_by(&self, list: &[Self]) -> bool {
        let key = |entry: &Self| (entry.scenario, entry.seed, entry.miss.kind);
        list.iter().any(|listed| key(listed) == key(self) && listed.miss.figure >= self.miss.figure)
    }
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.scenario.name(), self.seed, self.miss)
    }
}

impl FromStr for Entry {
    type Err = String;

    fn from_str(line: &str) -> Result<Self, String> {
        let parse = || {
            let [scenario, seed, kind, figure] = Vec::from_iter(line.split_whitespace())[..] else { return None };
            let scenario = Scenario::ALL.into_iter().find(|known| known.name() == scenario)?;
            let kind = MissKind::ALL.into_iter().find(|known| known.name() == kind)?;
            let figure = figure.parse().ok().filter(|figure: &f64| figure.is_finite())?;
            Some(Self { scenario, seed: seed.parse().ok()?, miss: Miss { kind, figure } })
        };
        parse().ok_or_else(|| format!("invalid line {line:?}: write a scenario, a seed, a kind and a figure"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(line: &str) -> Entry {
        line.parse().expect("a valid line")
    }

    #[test]
    fn list_covers_only_the_same_miss_with_no_worse_figure() {
        let list = [entry("heavy 7 memory 1.63"), entry("heavy 8 slowdown 5.20")];
        for line in ["heavy 7 memory 1.63", "heavy 7 memory 1.51", "heavy 8 slowdown 2.01"] {
            assert!(entry(line).is_covered_by(&list), "{line}");
        }
        for line in ["heavy 7 memory 1.64", "heavy 9 memory 1.51", "heavy 8 memory 1.51", "ordinary 7 memory 1.51"] {
            assert!(!entry(line).is_covered_by(&list), "{line}");
        }
    }

    #[test]
    fn printed_line_covers_its_miss() {
        assert_eq!(Miss::above(2.0, MissKind::Slowdown, 2.0), None);
        let miss = Miss::above(2.0, MissKind::Slowdown, 2.0201).expect("above the bound");
        let found = Entry { scenario: Scenario::Heavy, seed: 7, miss };
        assert_eq!(found.to_string(), "heavy 7 slowdown 2.03");
        assert!(found.is_covered_by(&[entry(&found.to_string())]));
    }

    #[test]
    fn faults_and_unbounded_figures_cannot_be_listed() {
        for line in ["heavy 7 hang 1", "heavy 7 slowdown inf", "heavy 7 slowdown", "unknown 7 lag 2"] {
            assert!(line.parse::<Entry>().is_err(), "{line}");
        }
    }
}
