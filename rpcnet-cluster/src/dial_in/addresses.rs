//! Follows the addresses behind the name of a director, with one task for each.

use std::{collections::HashSet, time::Duration};

use parking_lot::Mutex;
use rpcnet::Target;
use tokio::{
    sync::Notify,
    task::JoinSet,
    time::{sleep, timeout},
};

/// One task for each target.
#[derive(Default)]
pub(super) struct Tasks(Vec<(Target, JoinSet<()>)>);

impl Tasks {
    /// Starts the missing tasks, and aborts the tasks of other targets, whose connections close after their calls.
    pub(super) fn set<F>(&mut self, wanted: &[Target], start: impl Fn(Target) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.0.retain(|(target, _)| wanted.contains(target));
        for target in wanted {
            if self.0.iter().all(|(running, _)| running != target) {
                self.0.push((target.clone(), JoinSet::from_iter([start(target.clone())])));
            }
        }
    }
}

/// The addresses of one name, and which of them are unreachable.
#[derive(Default)]
pub(super) struct Addresses {
    known: Mutex<Known>,
    refresh: Notify,
}

#[derive(Default)]
struct Known {
    all: Vec<Target>,
    unreachable: HashSet<Target>,
}

impl Addresses {
    pub(super) fn set(&self, all: &[Target]) {
        let mut known = self.known.lock();
        known.unreachable.retain(|address| all.contains(address));
        known.all = all.to_vec();
    }

    pub(super) fn on_connected(&self, address: &Target) {
        self.known.lock().unreachable.remove(address);
    }

    pub(super) fn on_unreachable(&self, address: &Target) {
        self.known.lock().unreachable.insert(address.clone());
    }

    /// Returns whether the last attempt has failed at every address, or none is known.
    pub(super) fn are_all_unreachable(&self) -> bool {
        let known = self.known.lock();
        known.all.iter().all(|address| known.unreachable.contains(address))
    }

    /// Brings the next lookup forward, because a director may have moved.
    pub(super) fn request_refresh(&self) {
        self.refresh.notify_one();
    }

    pub(super) async fn wait_for_refresh(&self) {
        sleep(LOOKUP_INTERVAL_MIN).await;
        if !self.are_all_unreachable() {
            let _ = timeout(LOOKUP_INTERVAL - LOOKUP_INTERVAL_MIN, self.refresh.notified()).await;
        }
    }
}

const LOOKUP_INTERVAL: Duration = Duration::from_secs(5);
const LOOKUP_INTERVAL_MIN: Duration = Duration::from_millis(500);
