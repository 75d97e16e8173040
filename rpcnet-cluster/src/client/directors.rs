//! Prefers directors that have a worker for the call.

use rpcnet::{__internal::channel::Outlook, RpcError};

use super::worker_group::{Member, Snapshot};
use crate::balance::{PickRequest, TriedWorkers};

impl Member {
    /// Returns whether this is a director that has announced that it cannot serve the method now.
    #[inline]
    pub(super) fn lacks_workers(&self, method_id: u64) -> bool {
        self.connection.health().announced(method_id) != Outlook::Served
    }
}

impl Snapshot {
    /// Returns the best outlook of the workers for a method.
    pub(super) fn outlook(&self, method_id: u64, version_id: u64) -> Outlook {
        let excluded = self.workers_without(version_id);
        let able = self.members().iter().filter(|member| !excluded.contains(&member.worker.key()));
        let healths = able.map(|member| member.connection.health()).chain(&self.unconnected.silent);
        let is_connecting = self.unconnected.connecting.len() > self.unconnected.silent.len();
        let mut best = if is_connecting { Outlook::Interrupted } else { Outlook::Stalled };
        for health in healths {
            best = best.min(health.outlook(method_id));
            if best == Outlook::Served {
                break;
            }
        }
        best
    }

    /// Returns whether a call should avoid `member`, because it lacks workers while another one can serve the call.
    #[inline]
    pub(super) fn has_better_than(&self, member: &Member, method_id: u64, request: &PickRequest<'_>) -> bool {
        let serves = |other: &Member| other.connection.health().outlook(method_id) == Outlook::Served;
        member.lacks_workers(method_id)
            && self.members().iter().any(|other| serves(other) && !request.avoids(&other.worker))
    }

    /// Returns the keys that `request` excludes, and the keys of the directors that lack workers.
    #[cold]
    pub(super) fn unable_to_serve(&self, method_id: u64, request: &PickRequest<'_>) -> Vec<u64> {
        let lacking = self.members().iter().filter(|member| member.lacks_workers(method_id));
        lacking.map(|member| member.worker.key()).chain(request.excluded.iter().copied()).collect()
    }
}

/// Returns whether a call ends with `refusal` after it has failed at `failures` servers.
///
/// Only the call itself remembers the directors whose workers lack its method. Once its list is full, it would ask them
/// in circles.
pub(super) fn is_last_refusal(refusal: &RpcError, failures: usize) -> bool {
    refusal.is_behind_director() && failures >= TriedWorkers::MAX
}
