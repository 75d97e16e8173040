//! The calls of a run, which are the same for all strategies.

use super::simulation::{Setup, Traffic};
use rpcnet_membership::random::Random;

/// A call.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Arrival {
    pub(crate) at_us: u64,
    pub(crate) caller: usize,
    /// The service time in seconds, on a worker with speed 1.
    pub(crate) work: f64,
}

/// Returns the calls for open traffic, which arrive as a Poisson process from random callers.
pub(crate) fn trace(setup: &Setup, seed: u64) -> Vec<Arrival> {
    let Traffic::Open(load) = setup.traffic else {
        return Vec::new();
    };
    let mut random = Random::new(seed);
    let speed: f64 = setup.speeds.iter().sum();
    let gap = setup.service.mean() / (load * speed);
    let mut at = 0.0;
    let mut arrivals = Vec::new();
    loop {
        at += -gap * (1.0 - random.unit()).ln();
        if at >= setup.seconds {
            return arrivals;
        }
        let (caller, work) = (random.below(setup.callers), setup.service.draw(&mut random));
        arrivals.push(Arrival { at_us: (at * 1e6) as u64, caller, work });
    }
}
