//! A simulated caller, which uses the same components as a cluster client.

use std::{net::SocketAddr, sync::Arc};

use super::{
    simulation::Setup,
    system::{OwnCounts, System},
    workers::SimulatedWorker,
};
use rpcnet_cluster::{
    __internal::{CandidateOptions, Hedging, LoadReport, OutlierDetector, RetryBudget, TriedWorkers, WorkerTracker},
    balance::{Balancer, Candidates, PickRequest, Worker, WorkerInfo},
};
use rpcnet_membership::{Time, random::Random};

pub(crate) struct Caller {
    roster: WorkerTracker,
    infos: Vec<WorkerInfo>,
    workers: Arc<[Worker]>,
    candidates: Candidates,
    options: CandidateOptions,
    system: System,
    pub(crate) budget: RetryBudget,
    pub(crate) hedging: Hedging,
    outliers: OutlierDetector,
    random: Random,
}

impl Caller {
    pub(crate) fn new(system: System, setup: &Setup, seed: u64) -> Self {
        let mut roster = WorkerTracker::new(seed);
        let infos: Vec<_> = (0..setup.speeds.len()).map(|index| info(setup, index)).collect();
        let mut options = CandidateOptions::default();
        options.local_zone = setup.local_workers.map(|_| "near".to_owned());
        let workers = roster.set_workers(Time::ZERO, infos.iter().cloned());
        Self {
            candidates: Candidates::new(workers.iter().cloned(), &options),
            options,
            roster,
            infos,
            workers,
            system,
            budget: RetryBudget::default(),
            hedging: Hedging::default(),
            outliers: OutlierDetector::default(),
            random: Random::new(seed),
        }
    }

    /// Tells the caller that a worker has restarted.
    pub(crate) fn renew(&mut self, now: Time, worker: usize) {
        self.infos[worker].generation += 1;
        self.workers = self.roster.set_workers(now, self.infos.iter().cloned());
        self.candidates = Candidates::new(self.workers.iter().cloned(), &self.options);
    }

    pub(crate) fn worker(&self, index: usize) -> &Worker {
        &self.workers[index]
    }

    /// Picks the worker for an attempt. Only the idealized strategies read the actual state in `simulation`.
    pub(crate) fn pick(
        &mut self,
        now: Time,
        tried: &TriedWorkers,
        work: f64,
        simulation: &[SimulatedWorker],
    ) -> Option<usize> {
        let request = PickRequest::new(now).with_tried(tried);
        let balancer: &dyn Balancer = match &self.system {
            System::Strategy(strategy) | System::Unreported(strategy) | System::Gossiped(strategy) => strategy,
            System::OwnCounts => &OwnCounts,
            System::TrueCounts => {
                let (one, other) = (self.random.below(simulation.len()), self.random.below(simulation.len()));
                return Some(if simulation[other].held < simulation[one].held { other } else { one });
            }
            System::ShortestQueue => {
                let start = self.random.below(simulation.len());
                return (start..simulation.len()).chain(0..start).min_by_key(|&index| simulation[index].held);
            }
            System::TrueWork => {
                let both = [self.random.below(simulation.len()), self.random.below(simulation.len())];
                return least_work(both.into_iter(), now, work, simulation);
            }
            System::Oracle => return least_work(0..simulation.len(), now, work, simulation),
        };
        let picked = self.candidates.pick_or_fallback(balancer, &request)?;
        self.candidates.all_workers().iter().position(|worker| std::ptr::eq(worker, picked))
    }

    /// Records a response. `others` is the worker's number of calls from other callers, as reported in the response.
    /// Some strategies ignore it.
    pub(crate) fn on_answer(&self, now: Time, worker: usize, others: u32) {
        let tells = !matches!(self.system, System::Unreported(_) | System::Gossiped(_));
        self.workers[worker].on_response(now, tells.then_some(others));
    }

    /// Returns whether this caller receives load reports by gossip.
    pub(crate) fn listens(&self) -> bool {
        matches!(self.system, System::Gossiped(_))
    }

    pub(crate) fn on_gossiped_load(&self, now: Time, worker: usize, in_flight: u32) {
        self.workers[worker].on_gossiped_load(now, &LoadReport::new(in_flight));
    }

    pub(crate) fn sweep(&self, now: Time) {
        self.outliers.eject_outliers(now, &self.workers);
    }
}

/// Returns the worker that would finish the call first.
fn least_work(
    indices: impl Iterator<Item = usize>,
    now: Time,
    work: f64,
    simulation: &[SimulatedWorker],
) -> Option<usize> {
    let at = now.as_micros() as f64 / 1e6;
    let finish = |index: &usize| simulation[*index].would_finish(at, work);
    indices.min_by(|one, other| finish(one).total_cmp(&finish(other)))
}

fn info(setup: &Setup, index: usize) -> WorkerInfo {
    let mut info = WorkerInfo::at(SocketAddr::from(([10, 0, (index >> 8) as u8, index as u8], 8948)));
    let zone = setup.local_workers.map(|local| ("zone", if index < local { "near" } else { "far" }.to_owned()));
    let capacity = setup.capacities.get(index).map(|capacity| ("capacity", capacity.to_string()));
    for (name, value) in zone.into_iter().chain(capacity) {
        info.tags = info.tags.with(name, &value).expect("a short tag");
    }
    info
}
