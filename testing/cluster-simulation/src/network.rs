//! The simulated network.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    time::Duration,
};

use rpcnet_membership::random::Random;

/// The properties of a link in one direction.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Link {
    /// The minimum latency.
    pub delay: Duration,
    /// The maximum additional latency.
    pub jitter: Duration,
    /// The fraction of datagrams that are lost independently of each other.
    pub loss: f64,
    /// Bursts of packet loss.
    pub burst: Option<Burst>,
    /// The fraction of datagrams that arrive three times.
    pub duplicated: f64,
    /// The fraction of datagrams that are delayed to change their order, and the maximum additional delay.
    pub reordered: (f64, Duration),
}

/// Bursts of packet loss (Gilbert 1960, Elliott 1963). No packets are lost between bursts.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Burst {
    /// The average duration of a burst.
    pub bad: Duration,
    /// The average time between bursts.
    pub good: Duration,
    /// The loss rate during a burst, from 0 to 1.
    pub loss: f64,
}

impl Default for Link {
    /// A link in a data centre, with a latency of 0.5 to 1.5 ms.
    fn default() -> Self {
        Self {
            delay: Duration::from_micros(500),
            jitter: Duration::from_micros(1000),
            loss: 0.0,
            burst: None,
            duplicated: 0.0,
            reordered: (0.0, Duration::ZERO),
        }
    }
}

/// The links between all nodes, and the faults of the network.
#[derive(Clone, Debug, Default)]
pub struct Network {
    /// The default link.
    pub link: Link,
    /// Links that differ from the default, keyed by source and destination.
    pub links: BTreeMap<(usize, usize), Link>,
    /// Blocked links, as pairs of source and destination.
    pub cuts: BTreeSet<(usize, usize)>,
    /// Nodes that receive nothing.
    pub deaf: BTreeSet<usize>,
    /// The partition that each node is in. Empty if there is only one.
    pub parts: Vec<u8>,
    /// Nodes that crash together with their hosts. The hosts of other crashed nodes report that the port is closed.
    pub hosts_down: BTreeSet<usize>,
    bad: HashMap<(usize, usize), (bool, u64)>,
}

impl Network {
    /// Returns whether datagrams can get from one node to another.
    pub fn connects(&self, from: usize, to: usize) -> bool {
        let part = |node: usize| self.parts.get(node).copied().unwrap_or(0);
        part(from) == part(to) && !self.cuts.contains(&(from, to)) && !self.deaf.contains(&to)
    }

    pub(crate) fn link(&self, from: usize, to: usize) -> Link {
        if self.links.is_empty() { self.link } else { self.links.get(&(from, to)).copied().unwrap_or(self.link) }
    }

    /// Returns the latency of each copy of a datagram that arrives: no copy if it is lost, and three if it is
    /// duplicated.
    pub(crate) fn send(&mut self, from: usize, to: usize, now: u64, random: &mut Random) -> [Option<Duration>; 3] {
        let link = self.link(from, to);
        let dice = random.unit();
        let loss = self.loss(&link, from, to, now, dice);
        if !self.connects(from, to) || random.chance(loss) {
            return [None; 3];
        }
        let mut delay = || {
            let mut delay = link.delay + random.up_to(link.jitter);
            if link.reordered.0 > 0.0 && random.chance(link.reordered.0) {
                delay += random.up_to(link.reordered.1);
            }
            delay
        };
        let copies = [delay(), delay(), delay()];
        let again = random.chance(link.duplicated);
        [Some(copies[0]), again.then_some(copies[1]), again.then_some(copies[2])]
    }

    fn loss(&mut self, link: &Link, from: usize, to: usize, now: u64, dice: f64) -> f64 {
        let Some(burst) = link.burst else { return link.loss };
        let (bad, good) = (burst.bad.as_secs_f64(), burst.good.as_secs_f64());
        let share = bad / (bad + good);
        let (was_bad, at) = self.bad.get(&(from, to)).copied().unwrap_or((false, 0));
        // A two-state Markov process in continuous time, evaluated when a datagram is sent.
        let memory = (-((now - at) as f64 / 1e6) * (1.0 / bad + 1.0 / good)).exp();
        let is_bad = dice < share + (f64::from(u8::from(was_bad)) - share) * memory;
        self.bad.insert((from, to), (is_bad, now));
        if is_bad { burst.loss.max(link.loss) } else { link.loss }
    }
}
