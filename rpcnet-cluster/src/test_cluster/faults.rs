//! Applies the faults of a test to the simulation.

use turmoil::Sim;

use super::node::World;

/// A fault, with the indexes of its hosts.
pub(super) enum Fault {
    Kill(usize),
    Restart(usize),
    Drain(usize),
    Pause(usize, bool),
    Partition(Vec<usize>),
    Heal,
}

/// The state of a host's links.
#[derive(Clone, Default)]
pub(super) struct Links {
    is_paused: bool,
    /// For each partition, whether the host was listed. Hosts with equal values can reach each other.
    sides: Vec<bool>,
}

impl Fault {
    pub(super) fn apply(self, sim: &mut Sim<'_>, world: &World, links: &mut [Links]) {
        let name = |host: usize| world.names[host].as_str();
        match self {
            Self::Kill(host) => sim.crash(name(host)),
            Self::Restart(host) => {
                sim.crash(name(host));
                world.draining[host].send_replace(false);
                links[host].is_paused = false;
                sim.bounce(name(host));
            }
            Self::Drain(host) => drop(world.draining[host].send_replace(true)),
            Self::Pause(host, is_paused) => links[host].is_paused = is_paused,
            Self::Partition(hosts) => {
                links.iter_mut().enumerate().for_each(|(host, links)| links.sides.push(hosts.contains(&host)));
            }
            Self::Heal => links.iter_mut().for_each(|links| links.sides.clear()),
        }
        // turmoil has one state for each link, so that ending a pause would also end a partition.
        for (one, other) in (0..links.len()).flat_map(|one| (0..one).map(move |other| (one, other))) {
            if links[one].sides != links[other].sides {
                sim.partition(name(one), name(other));
            } else if links[one].is_paused || links[other].is_paused {
                sim.hold(name(one), name(other));
            } else {
                sim.release(name(one), name(other));
            }
        }
    }
}
