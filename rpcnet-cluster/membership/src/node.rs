//! Node names, member states, and the order of claims about a node.

use std::{fmt, net::SocketAddr, sync::Arc};

use super::random::hash;

/// The name of a node. It is chosen by the operator, stays the same after a restart, and is unique in the cluster.
///
/// Has 1 to [`NodeId::MAX_BYTES`] bytes of UTF-8 without control characters. Clones share the text.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(Arc<str>);

/// An invalid node name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NodeIdError {
    /// The name is empty or too long.
    #[error("a node id has 1 to {} bytes, not {bytes}", NodeId::MAX_BYTES)]
    Length {
        /// The length of the name.
        bytes: usize,
    },
    /// The name contains a control character, such as a line break.
    #[error("a node id must not contain control characters, such as line breaks")]
    ControlCharacter,
}

impl NodeId {
    /// The maximum length in bytes.
    pub const MAX_BYTES: usize = 64;

    /// Creates a name.
    ///
    /// # Errors
    ///
    /// Fails if the name is empty, too long, or contains control characters.
    pub fn new(name: &str) -> Result<Self, NodeIdError> {
        if name.is_empty() || name.len() > Self::MAX_BYTES {
            return Err(NodeIdError::Length { bytes: name.len() });
        }
        if name.contains(char::is_control) {
            return Err(NodeIdError::ControlCharacter);
        }
        Ok(Self(name.into()))
    }

    /// Creates a name for a node that is only known by its address.
    pub fn from_addr(address: SocketAddr) -> Self {
        // This is never too long: an IPv6 address with a scope has at most 58 bytes.
        Self(address.to_string().into())
    }

    /// Returns the name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the name as shared text.
    pub fn text(&self) -> Arc<str> {
        Arc::clone(&self.0)
    }

    /// Returns the hash of the name.
    pub fn to_hash(&self) -> NodeIdHash {
        // All nodes must compute the same hash, because it identifies nodes in datagrams and determines their order on
        // the rings of `monitors`.
        NodeIdHash(hash(self.0.as_bytes()))
    }
}

impl AsRef<str> for NodeId {
    fn as_ref(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

impl fmt::Debug for NodeId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.0, formatter)
    }
}

/// The hash of a [`NodeId`], which identifies nodes in datagrams.
///
/// In a cluster of 100,000 nodes, the probability of a collision is 3 in 10^10. The second of two colliding nodes is
/// rejected and reported as a conflict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeIdHash(pub u64);

impl NodeIdHash {
    /// Returns half of the hash, which is enough to distinguish the nodes that accuse the same node.
    pub(crate) const fn short(self) -> u32 {
        self.0 as u32
    }
}

/// The state of a member. Within an incarnation, a state overrides the states that are listed before it.
///
/// The table shows the condition for each change:
///
/// | from \ to | Alive | Suspect | Failed | Left |
/// |---|---|---|---|---|
/// | Alive | greater incarnation | suspected | only after a suspicion | signed by the node |
/// | Suspect | refuted | further suspicion | timeout expired | signed by the node |
/// | Failed | refuted | suspected after a refutation | greater incarnation | signed by the node |
/// | Left | new generation | new generation | new generation | - |
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum MemberState {
    /// The node answers probes.
    Alive = 0,
    /// A probe of the node has failed. It is still a member, and can refute the suspicion.
    Suspect = 1,
    /// The node has not refuted a suspicion in time. It becomes a member again if it refutes the suspicion later.
    Failed = 2,
    /// The node has left the cluster. It becomes a member again after a restart, with a new generation.
    Left = 3,
}

impl MemberState {
    /// Returns whether the node is a member: alive or suspected.
    pub const fn is_member(self) -> bool {
        matches!(self, Self::Alive | Self::Suspect)
    }

    pub(crate) fn from_byte(byte: u8) -> Option<Self> {
        [Self::Alive, Self::Suspect, Self::Failed, Self::Left].into_iter().find(|state| *state as u8 == byte)
    }
}

/// The status that a claim assigns to a node. If claims differ, the greatest status applies.
///
/// The generation is compared first. It increases with each start of the node. Next is the incarnation, which only the
/// node itself raises, to refute suspicions (Das et al. 2002). Taking the maximum is commutative, associative and
/// idempotent, so the order and number of claims do not matter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Status {
    /// Increases with each start of the node.
    pub generation: u64,
    /// Counts the suspicions that the node has refuted in this generation.
    pub incarnation: u32,
    /// The state of the node.
    pub state: MemberState,
}

/// The greatest valid incarnation. No process refutes sixteen million suspicions, so a claim with a greater incarnation
/// is forged. A node that reaches the limit takes a new generation.
pub(crate) const INCARNATION_MAX: u32 = 1 << 24;

/// The greatest valid generation: milliseconds since 1970 until the year 2109. The limit does not depend on clocks, so
/// all members reject the same claims.
pub(crate) const GENERATION_MAX: u64 = 1 << 42;

/// Returns whether a node that started with the generation `started` may change its generation to `generation` in
/// response to other nodes' claims. The greatest allowed generation is 35 years ahead of the node's clock, or of the
/// year 2020 if the clock is not set. Without this limit, a member could push the node to [`GENERATION_MAX`], after
/// which it could not restart.
pub(crate) fn may_take_generation(generation: u64, started: u64) -> bool {
    const YEAR_2020: u64 = 1_577_836_800_000;
    const AHEAD_MAX: u64 = 1 << 40;
    generation <= (started.max(YEAR_2020) + AHEAD_MAX).min(GENERATION_MAX)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn status() -> impl Strategy<Value = Status> {
        (0..3u64, 0..3u32, 0..4u8).prop_map(|(generation, incarnation, state)| Status {
            generation,
            incarnation,
            state: MemberState::from_byte(state).expect("one of four"),
        })
    }

    proptest! {
        #[test]
        fn merging_claims_is_commutative_associative_and_idempotent(a in status(), b in status(), c in status()) {
            prop_assert_eq!(a.max(b), b.max(a));
            prop_assert_eq!(a.max(b).max(c), a.max(b.max(c)));
            prop_assert_eq!(a.max(b).max(b), a.max(b));
        }
    }

    #[test]
    fn claims_are_ordered_by_generation_incarnation_and_state() {
        let at = |generation, incarnation, state| Status { generation, incarnation, state };
        assert!(at(2, 0, MemberState::Alive) > at(1, 9, MemberState::Left));
        assert!(at(1, 2, MemberState::Alive) > at(1, 1, MemberState::Failed));
        assert!(at(1, 1, MemberState::Suspect) > at(1, 1, MemberState::Alive));
        assert!(at(1, 1, MemberState::Failed) > at(1, 1, MemberState::Suspect));
        assert!(at(1, 1, MemberState::Left) > at(1, 1, MemberState::Failed));
    }

    #[test]
    fn invalid_names_are_rejected() {
        assert_eq!(NodeId::new("").err(), Some(NodeIdError::Length { bytes: 0 }));
        assert_eq!(NodeId::new(&"x".repeat(65)).err(), Some(NodeIdError::Length { bytes: 65 }));
        assert_eq!(NodeId::new("a\nb").err(), Some(NodeIdError::ControlCharacter));
        assert!(NodeId::new(&"x".repeat(64)).is_ok());
    }

    #[test]
    fn generations_are_limited_even_if_the_clock_is_not_set() {
        let today = 1_800_000_000_000;
        assert!(may_take_generation(today, 5));
        assert!(may_take_generation(today + 3_600_000, today));
        assert!(!may_take_generation(GENERATION_MAX, today));
        assert!(!may_take_generation(u64::MAX, 5));
    }
}
