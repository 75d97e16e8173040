//! The network and the faults of one seed.

use std::time::Duration;

use rand::{Rng, RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};

use crate::link::{FaultKind, Speed};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Topology {
    Plain,
    Cluster,
    DialIn,
}

#[derive(Clone, Debug)]
pub(super) struct Plan {
    pub(super) topology: Topology,
    pub(super) workers: usize,
    pub(super) speed: Speed,
    pub(super) faults: Vec<Fault>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Fault {
    /// The time without a fault before this one.
    pub(super) after: Duration,
    pub(super) duration: Duration,
    pub(super) kind: FaultKind,
    /// The affected worker, or `None` for all.
    pub(super) worker: Option<usize>,
}

impl Plan {
    /// Six consecutive seeds have each topology twice: once with pauses only, and once with all kinds of faults.
    pub(super) fn new(seed: u64) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        let topology = [Topology::Plain, Topology::Cluster, Topology::DialIn][seed as usize % 3];
        let kinds: &[_] = match seed % 6 < 3 {
            true => &[FaultKind::Pause],
            false => &[FaultKind::Pause, FaultKind::Outage, FaultKind::Crash],
        };
        let workers = if topology == Topology::Plain { 1 } else { random.random_range(1..=2) };
        Self {
            topology,
            workers,
            speed: Speed {
                bits_per_second: one_of(&[64_000, 64_000, 1_000_000, 100_000_000], &mut random),
                round_trip: Duration::from_millis(one_of(&[0, 40, 250, 600, 600], &mut random)),
            },
            faults: (0..FAULTS).map(|_| Fault::new(one_of(kinds, &mut random), workers, &mut random)).collect(),
        }
    }

    pub(super) fn has_only_pauses(&self) -> bool {
        self.faults.iter().all(|fault| fault.kind == FaultKind::Pause)
    }
}

impl Fault {
    fn new(kind: FaultKind, workers: usize, random: &mut impl Rng) -> Self {
        let longest = match kind {
            FaultKind::Pause => PAUSE_MAX,
            FaultKind::Outage | FaultKind::Crash => one_of(&[OUTAGE_MAX / 100, OUTAGE_MAX / 10, OUTAGE_MAX], random),
        };
        Self {
            after: Duration::from_millis(random.random_range(3_000..10_000)),
            duration: longest.mul_f64(random.random_range(0.02..1.2_f64).min(1.0)),
            kind,
            worker: random.random_bool(0.5).then(|| random.random_range(0..workers)),
        }
    }
}

fn one_of<T: Copy>(values: &[T], random: &mut impl Rng) -> T {
    *values.choose(random).expect("there are values")
}

const FAULTS: usize = 3;
const PAUSE_MAX: Duration = Duration::from_secs(20);
const OUTAGE_MAX: Duration = Duration::from_secs(300);
