//! Zone-aware routing: prefers workers of the local zone, up to their capacity.

use std::collections::BTreeMap;

use super::{
    candidates::{CandidateOptions, Candidates},
    random::unit,
    worker::Worker,
    worker_stats::HealthLevel,
};

/// The candidates grouped by zone, and the fraction of calls that stays in the local zone, as in Envoy's zone-aware
/// routing.
///
/// If the local zone's share of the capacity is at least its share of the callers, all calls stay there. Otherwise, the
/// excess calls go to zones with spare capacity, in proportion to that capacity.
#[derive(Debug)]
pub(crate) struct Zones {
    local: Box<[u32]>,
    /// The fraction of calls that stays in the local zone.
    local_share: f64,
    /// The zones with spare capacity: for each zone, the running sum of the spare capacity, and the indices of the
    /// zone's workers.
    others: Box<[(f64, Box<[u32]>)]>,
}

#[derive(Default)]
struct Zone {
    members: Vec<u32>,
    capacity: f64,
    callers: f64,
}

impl Zones {
    /// Groups the workers by zone. Returns `None` if the local zone is unknown or has no workers.
    pub(crate) fn new(workers: &[Worker], capacities: &[u32], options: &CandidateOptions) -> Option<Self> {
        let local = options.local_zone.as_deref()?;
        let mut zones = by_zone(workers, capacities, &options.callers_by_zone);
        normalize(&mut zones);
        let near = zones.remove(local).filter(|near| !near.members.is_empty())?;
        let local_share = if near.capacity >= near.callers { 1.0 } else { near.capacity / near.callers };
        let mut sum = 0.0;
        let spare = zones.into_values().filter(|zone| zone.capacity > zone.callers);
        let others = spare.map(|zone| {
            sum += zone.capacity - zone.callers;
            (sum, zone.members.into())
        });
        Some(Self { local: near.members.into(), local_share, others: others.collect() })
    }

    /// Chooses the zone for one call, and returns the indices of its workers. The zone is the local one, or one of the
    /// others, which are chosen in proportion to their spare capacity.
    ///
    /// A call only stays in the local zone if `admits` accepts a randomly chosen local worker. If some local workers
    /// are unavailable, their share of the calls therefore goes to other zones.
    pub(crate) fn members(&self, candidates: &Candidates, admits: impl Fn(usize) -> bool) -> &[u32] {
        let random = &candidates.pool().random;
        let worker = self.local[super::random::below(random.next_u64() as u32, self.local.len())];
        if self.others.is_empty() || (random.unit() < self.local_share && admits(worker as usize)) {
            return &self.local;
        }
        let total = self.others.last().map_or(0.0, |(sum, _)| *sum);
        let at = unit(random.next_u64()) * total;
        let index = self.others.partition_point(|(sum, _)| *sum <= at);
        self.others.get(index).map_or(&self.local, |(_, members)| members)
    }
}

fn by_zone<'a>(workers: &'a [Worker], capacities: &[u32], callers: &'a [(String, f64)]) -> BTreeMap<&'a str, Zone> {
    let mut zones = BTreeMap::<&str, Zone>::new();
    for (index, (worker, capacity)) in workers.iter().zip(capacities).enumerate() {
        let zone = zones.entry(worker.zone().unwrap_or_default()).or_default();
        zone.members.push(index as u32);
        if worker.published_health(worker.stats().pool.now()) == HealthLevel::Healthy {
            zone.capacity += f64::from(*capacity);
        }
    }
    if callers.is_empty() {
        // Without a better guess, no zone has an excess of callers.
        zones.values_mut().for_each(|zone| zone.callers = zone.capacity);
    }
    for (name, callers) in callers {
        zones.entry(name).or_default().callers = callers.max(0.0);
    }
    zones
}

/// Scales the capacities of the zones so that they add up to one, and does the same with the numbers of callers.
fn normalize(zones: &mut BTreeMap<&str, Zone>) {
    let sum =
        |of: fn(&Zone) -> f64, zones: &BTreeMap<&str, Zone>| zones.values().map(of).sum::<f64>().max(f64::MIN_POSITIVE);
    let capacity = sum(|zone| zone.capacity, zones);
    let callers = sum(|zone| zone.callers, zones);
    for zone in zones.values_mut() {
        zone.capacity /= capacity;
        zone.callers /= callers;
    }
}
