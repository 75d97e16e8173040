//! Invariants of the state machine, for tests.

use super::{MemberState, Membership, NodeIdHash, leaving::MembershipPhase};

impl Membership {
    /// Panics if an invariant is violated.
    pub(crate) fn assert_invariants(&self) {
        let own = self.own_claim(false).status.state;
        // Claims of other nodes cannot remove a node from its own view.
        assert_eq!(own == MemberState::Alive, self.local.phase == MembershipPhase::Member);
        assert!(self.other_members().all(|member| member.state.is_member()));
        assert!(self.departed().all(|member| !member.state.is_member()));
        let max_members = self.settings.max_members;
        let max_departed = self.settings.max_departed;
        assert!(self.departed().len() <= max_departed, "the oldest departed nodes are removed");
        assert!(self.member_count() <= max_members + max_departed, "only returning nodes can exceed the limit");
        let state = |key: &NodeIdHash| self.roster.get(*key).map(|member| member.state);
        assert!(self.suspicions.keys().all(|key| state(key) == Some(MemberState::Suspect)));
        let suspects = self.other_members().filter(|member| member.state == MemberState::Suspect).count();
        assert_eq!(suspects, self.suspicions.len(), "each suspect has a suspicion");
    }
}
