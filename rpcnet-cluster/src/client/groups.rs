//! The groups of a client, by their filters, and which of them a change concerns. This module performs no IO.

use std::{collections::HashSet, mem, sync::Arc};

use rpcnet::__internal::random::RepeatableMap;

use super::worker_group::Group;
use crate::{Filter, Tags, WorkerInfo};

/// One group for each filter in use.
#[derive(Default)]
pub(super) struct Groups {
    by_filter: RepeatableMap<Filter, Arc<Group>>,
    /// The groups that have no workers yet.
    added: Vec<Arc<Group>>,
    /// The number of groups at which the unused ones are counted again.
    next_count: usize,
}

impl Groups {
    pub(super) fn get(&self, filter: &Filter) -> Option<Arc<Group>> {
        self.by_filter.get(filter).cloned()
    }

    pub(super) fn all(&self) -> Vec<Arc<Group>> {
        self.by_filter.values().cloned().collect()
    }

    pub(super) fn add(&mut self, group: &Arc<Group>) {
        self.by_filter.insert(group.filter.clone(), Arc::clone(group));
        self.added.push(Arc::clone(group));
    }

    pub(super) fn take_added(&mut self) -> Vec<Arc<Group>> {
        mem::take(&mut self.added)
    }

    /// Removes the unused groups if there are too many, because filters may come from requests. Returns whether it has
    /// removed any. The source limits the groups of one worker that `is_listed`, so those stay.
    pub(super) fn evict(&mut self, is_listed: impl Fn(&Filter) -> bool) -> bool {
        let before = self.by_filter.len();
        if before < self.next_count {
            return false;
        }
        let mut unlisted = self.by_filter.keys().filter(|filter| !is_listed(filter)).count();
        if unlisted >= GROUPS_KEPT {
            self.by_filter.retain(|filter, group| Arc::strong_count(group) > 1 || is_listed(filter));
            unlisted -= before - self.by_filter.len();
        }
        let after = self.by_filter.len();
        self.next_count = after + GROUPS_KEPT.saturating_sub(unlisted).max(after / COUNT_PART);
        after < before
    }
}

/// The changes that the groups do not show yet.
pub(super) enum Changes {
    /// The names and the tags of the workers that have changed.
    Workers(HashSet<Arc<str>>, Vec<Tags>),
    All,
}

impl Default for Changes {
    fn default() -> Self {
        Self::Workers(HashSet::new(), Vec::new())
    }
}

impl Changes {
    pub(super) fn add(&mut self, worker: &WorkerInfo) {
        if let Self::Workers(names, tags) = self {
            names.insert(worker.id.text());
            if tags.last() != Some(&worker.tags) {
                tags.push(worker.tags.clone());
            }
        }
    }

    /// Returns whether the group of `filter` may need an update.
    pub(super) fn concern(&self, filter: &Filter) -> bool {
        let Self::Workers(names, tags) = self else { return true };
        filter.only_worker().map_or_else(|| tags.iter().any(|tags| filter.matches(tags)), |name| names.contains(name))
    }
}

/// If there are at least this many groups, unused ones are evicted before a new one is added.
const GROUPS_KEPT: usize = 128;

/// The groups are counted again once their number has grown by this part, so that adding one takes constant time.
const COUNT_PART: usize = 8;
