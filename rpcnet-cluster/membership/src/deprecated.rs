//! The names of the release 5fea051, as hidden aliases. `CHANGELOG.md` lists the changes without an alias.

#![allow(deprecated, non_upper_case_globals)]

#[cfg(test)]
mod tests;

use std::time::Duration;

use crate::{Event, FailureDetector, MemberState, Membership, NodeId, NodeIdHash, NodeView, Settings, Tags, Time};

/// Hides each item, and deprecates it with the note in front of it.
macro_rules! deprecated {
    ($($note:literal $item:item)*) => {
        $(#[deprecated(note = $note)] #[doc(hidden)] $item)*
    };
}

// A type alias provides neither imports of variants nor the constructor of a tuple struct, so such types are
// re-exported. rustc does not warn about the use of a deprecated re-export.
deprecated! {
    "use `FailureDetector`" pub use crate::FailureDetector as Detection;
    "use `NodeIdHash`" pub use crate::NodeIdHash as NodeKey;
    "use `NodeView`" pub type MemberView<'a> = NodeView<'a>;
    "use `MAX_BULK_BYTES`" pub const BULK_BYTES_MAX: usize = crate::MAX_BULK_BYTES;
    "use `IPV4_UDP_HEADER_BYTES`" pub const HEADER_BYTES: usize = crate::IPV4_UDP_HEADER_BYTES;
    "use `MAX_SEEDS`" pub const SEEDS_MAX: usize = crate::MAX_SEEDS;
}

impl Event {
    deprecated! {
        "use `Lagged`" pub const Resync: Self = Self::Lagged;
    }
}

impl FailureDetector {
    deprecated! {
        "use `PlainSwim`" pub const Plain: Self = Self::PlainSwim;
    }
}

impl MemberState {
    deprecated! {
        "use `is_member`" pub const fn is_live(self) -> bool { self.is_member() }
    }
}

impl Membership {
    deprecated! {
        "use `other_members`"
        pub fn members(&self) -> impl ExactSizeIterator<Item = NodeView<'_>> { self.other_members() }
        "use `other_node`" pub fn member(&self, id: &NodeId) -> Option<NodeView<'_>> { self.other_node(id) }
        "use `member_count`" pub fn node_count(&self) -> usize { self.member_count() }
        "use `monitored`" pub fn watched(&self) -> impl Iterator<Item = &NodeId> { self.monitored() }
        "use `health_penalty`" pub fn local_health(&self) -> u32 { self.health_penalty() }
        "use `Event::PartitionDetected` and `Event::PartitionHealed`"
        pub fn is_partitioned(&self) -> bool { self.partition.is_active() }
    }
}

impl NodeId {
    deprecated! {
        "use `MAX_BYTES`" pub const BYTES_MAX: usize = Self::MAX_BYTES;
        "use `to_hash`" pub fn key(&self) -> NodeIdHash { self.to_hash() }
    }
}

impl Settings {
    deprecated! {
        "use `plain_swim`" pub fn plain() -> Self { Self::plain_swim() }
        "use `pause_tolerant`" pub fn tolerant() -> Self { Self::pause_tolerant() }
    }
}

impl Tags {
    deprecated! {
        "use `MAX_BYTES`" pub const BYTES_MAX: usize = Self::MAX_BYTES;
        "use `MAX_BYTES`: nodes fetch tags that are too large for gossip"
        pub const INLINE_BYTES_MAX: usize = Self::MAX_GOSSIPED_BYTES;
    }
}

impl Time {
    deprecated! {
        "use `from_elapsed`" pub fn since_start(since_start: Duration) -> Self { Self::from_elapsed(since_start) }
    }
}
