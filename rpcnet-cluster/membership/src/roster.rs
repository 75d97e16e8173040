//! The table of all other nodes that this node knows.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use hashbrown::HashTable;

use super::{
    datagram::is_loopback,
    hosts::{HostUsage, host},
    node::{MemberState, NodeIdHash, Status},
    random::{hash, mix},
    record::Record,
    signing::Signature,
    time::Time,
};

/// The state of another node, as far as this node knows it.
#[derive(Clone, Debug)]
pub(crate) struct Member {
    pub(crate) key: NodeIdHash,
    pub(crate) record: Arc<Record>,
    pub(crate) incarnation: u32,
    /// The node's signature of its incarnation or departure. `None` at incarnation 0, for which the signature of the
    /// record is sufficient.
    pub(crate) proof: Option<Box<Signature>>,
    pub(crate) state: MemberState,
    /// When the node entered its current `state`.
    pub(crate) since: Time,
    /// When this node first saw the member join. A restart with the same identity key does not count as a new join.
    pub(crate) joined: Time,
}

impl Member {
    /// Creates the state of a node that joins now.
    pub(crate) fn new(now: Time, record: Arc<Record>) -> Self {
        let key = record.id.to_hash();
        Self { key, record, incarnation: 0, proof: None, state: MemberState::Alive, since: now, joined: now }
    }

    pub(crate) fn status(&self) -> Status {
        Status { generation: self.record.generation, incarnation: self.incarnation, state: self.state }
    }

    /// Returns whether the name of this node is reserved for its identity key.
    ///
    /// After the node has departed, the name stays reserved for as long as the node was a member, and at least for a
    /// minute. Otherwise, a hostile member could block many names by joining with each of them for a moment.
    pub(crate) fn is_reserved(&self, now: Time) -> bool {
        let reserved_for = self.since.since(self.joined).max(RESERVED_MIN);
        self.record.identity_key().is_some() && (self.state.is_member() || now.since(self.since) < reserved_for)
    }
}

/// All known nodes, live ones first, so that random ones can be picked by index. A hash table maps keys to indices.
///
/// The digest covers the state that is equal on all nodes after gossip has settled: the live members, and their
/// generations, incarnations and record versions. It excludes suspicions, which are temporary, and departed nodes,
/// which are forgotten at different times.
#[derive(Debug, Default)]
pub(crate) struct Roster {
    members: Vec<Member>,
    live: usize,
    positions: HashTable<u32>,
    /// The node that last joined at each gossip address, keyed by the hash of the address.
    owners: BTreeMap<u64, NodeIdHash>,
    digest: u64,
    /// The number of live members on each host, and the size of their tags.
    by_host: HostUsage,
    tag_bytes: HostUsage,
    departed_tag_bytes: usize,
    /// The number of departed members of each host.
    departed_by_host: HostUsage,
}

impl Roster {
    pub(crate) fn get(&self, key: NodeIdHash) -> Option<&Member> {
        self.position(key).map(|position| &self.members[position])
    }

    /// Returns alive and suspected nodes.
    pub(crate) fn live(&self) -> &[Member] {
        &self.members[..self.live]
    }

    /// Returns nodes that have failed or left.
    pub(crate) fn departed(&self) -> &[Member] {
        &self.members[self.live..]
    }

    pub(crate) fn all(&self) -> &[Member] {
        &self.members
    }

    pub(crate) fn digest(&self) -> u64 {
        self.digest
    }

    /// Returns whether another node may become a live member. `free` is the number of nodes that may still be added.
    pub(crate) fn has_room(&self, record: &Record, free: usize) -> bool {
        let address = record.gossip_address;
        // This limit does not apply to IPv6, because a /64 prefix counts as one host, but may contain a whole network.
        let is_limited = !is_loopback(address) && address.ip().to_canonical().is_ipv4();
        let free = if is_limited { free.min(HOST_MEMBERS_MAX) } else { free };
        self.by_host.fits(address, 1, free) && self.has_room_for_tags(record, 0)
    }

    /// Returns whether there is room for the tags of `record`. `old` is the size in bytes of the tags that they
    /// replace.
    pub(crate) fn has_room_for_tags(&self, record: &Record, old: usize) -> bool {
        let more = record.tags.encoded_len().saturating_sub(old);
        let free = TAG_BYTES_MAX.saturating_sub(self.tag_bytes.total());
        more == 0 || self.tag_bytes.fits(record.gossip_address, more, free)
    }

    /// Returns whether the tags of departed nodes take too much memory.
    pub(crate) fn has_too_many_departed_tags(&self) -> bool {
        self.departed_tag_bytes > DEPARTED_TAG_BYTES_MAX
    }

    /// Returns the departed node to forget first: the oldest of the host with the most departed nodes. So a host that
    /// starts and stops many nodes cannot displace the nodes of other hosts.
    pub(crate) fn first_to_forget(&self) -> Option<NodeIdHash> {
        let (largest, count) = self.departed_by_host.largest()?;
        let is_candidate = |member: &&Member| count == 1 || host(member.record.gossip_address) == largest;
        let oldest = self.departed().iter().filter(is_candidate).min_by_key(|member| member.since)?;
        Some(oldest.key)
    }

    /// Adds a node and its tags to the usage counters.
    fn count(&mut self, position: usize) {
        let member = &self.members[position];
        let address = member.record.gossip_address;
        let tags = member.record.tags.encoded_len();
        if member.state.is_member() {
            self.by_host.add(address, 1);
            self.tag_bytes.add(address, tags);
        } else {
            self.departed_tag_bytes += tags;
            self.departed_by_host.add(address, 1);
        }
    }

    /// Reverts [`Self::count`], before a node is changed or removed.
    fn uncount(&mut self, position: usize) {
        let member = &self.members[position];
        let address = member.record.gossip_address;
        let tags = member.record.tags.encoded_len();
        if member.state.is_member() {
            self.by_host.remove(address, 1);
            self.tag_bytes.remove(address, tags);
        } else {
            self.departed_tag_bytes -= tags;
            self.departed_by_host.remove(address, 1);
        }
    }

    /// Adds a node, which must be new.
    pub(crate) fn insert(&mut self, member: Member) {
        debug_assert!(self.get(member.key).is_none(), "the member is new");
        let position = self.members.len();
        let key = member.key;
        let is_live = member.state.is_member();
        self.digest ^= contribution(&member);
        self.members.push(member);
        self.count(position);
        let members = &self.members;
        self.positions.insert_unique(key.0, position as u32, |other| members[*other as usize].key.0);
        if is_live {
            self.swap(position, self.live);
            self.live += 1;
        }
    }

    /// Applies `change` to a node. It must not change the node's key.
    pub(crate) fn update(&mut self, key: NodeIdHash, change: impl FnOnce(&mut Member)) {
        let Some(position) = self.position(key) else {
            debug_assert!(false, "the member exists");
            return;
        };
        self.uncount(position);
        let member = &mut self.members[position];
        let was_live = member.state.is_member();
        self.digest ^= contribution(member);
        change(member);
        self.digest ^= contribution(member);
        debug_assert_eq!(member.key, key, "the key is unchanged");
        let is_live = member.state.is_member();
        self.count(position);
        match (was_live, is_live) {
            (true, false) => {
                self.live -= 1;
                self.swap(position, self.live);
            }
            (false, true) => {
                self.swap(position, self.live);
                self.live += 1;
            }
            (true, true) | (false, false) => {}
        }
    }

    /// Returns the node that last joined at a gossip address, unless that node has moved to another address.
    pub(crate) fn at_address(&self, address: SocketAddr) -> Option<&Member> {
        let member = self.get(*self.owners.get(&place(address))?)?;
        is_same_place(member.record.gossip_address, address).then_some(member)
    }

    /// Records that a node now owns its gossip address. Returns the live node that had the address before.
    pub(crate) fn take_address(&mut self, key: NodeIdHash) -> Option<NodeIdHash> {
        let address = self.get(key)?.record.gossip_address;
        let before = self.owners.insert(place(address), key).filter(|before| *before != key)?;
        let former = self.get(before)?;
        (former.state.is_member() && is_same_place(former.record.gossip_address, address)).then_some(before)
    }

    /// Releases the gossip address of a record.
    pub(crate) fn leave_address(&mut self, record: &Record) {
        let place = place(record.gossip_address);
        if self.owners.get(&place) == Some(&record.id.to_hash()) {
            self.owners.remove(&place);
        }
    }

    /// Removes a departed node.
    pub(crate) fn forget(&mut self, key: NodeIdHash) {
        let Some(position) = self.position(key).filter(|position| *position >= self.live) else {
            debug_assert!(false, "the member has departed");
            return;
        };
        self.uncount(position);
        let record = Arc::clone(&self.members[position].record);
        self.leave_address(&record);
        let last = self.members.len() - 1;
        self.swap(position, last);
        if let Ok(entry) = self.positions.find_entry(key.0, |candidate| *candidate as usize == last) {
            entry.remove();
        }
        self.members.pop();
    }

    fn position(&self, key: NodeIdHash) -> Option<usize> {
        let found = self.positions.find(key.0, |position| self.members[*position as usize].key == key);
        found.map(|position| *position as usize)
    }

    fn swap(&mut self, one: usize, other: usize) {
        if one == other {
            return;
        }
        let moves = [(one, other as u32 | MOVED), (other, one as u32 | MOVED)];
        for (from, marked) in moves {
            // Mark the new indices, so that the second search does not find the entry that the first one has changed.
            self.reposition(from, from as u32, marked);
        }
        for (from, marked) in moves {
            self.reposition(from, marked, marked & !MOVED);
        }
        self.members.swap(one, other);
    }

    /// Changes the hash table entry of the node at index `place` from `old` to `new`. Either may be marked with
    /// [`MOVED`].
    fn reposition(&mut self, place: usize, old: u32, new: u32) {
        let key = self.members[place].key;
        if let Some(slot) = self.positions.find_mut(key.0, |position| *position == old) {
            *slot = new;
        }
    }
}

/// The minimum time for which the name of a departed node with an identity key stays reserved. Most nodes restart
/// within this time.
pub(crate) const RESERVED_MIN: Duration = Duration::from_secs(60);

/// The maximum number of members at one IPv4 address: enough for one process per core of a large machine. Loopback
/// addresses have no such limit, since only tests use them.
const HOST_MEMBERS_MAX: usize = 256;

/// The maximum size of the tags of all members: enough for 65,000 nodes with a kilobyte each.
const TAG_BYTES_MAX: usize = 64 * 1024 * 1024;
const DEPARTED_TAG_BYTES_MAX: usize = TAG_BYTES_MAX / 4;

/// Marks an index that [`Roster::swap`] is changing. Actual indices are far smaller.
const MOVED: u32 = 1 << 31;

/// Returns whether two addresses have the same IP address and port, even if only one of them is an IPv4 address in IPv6
/// form. The scope and flow label of IPv6 addresses are ignored, because they are local to each host.
pub(crate) fn is_same_place(one: SocketAddr, other: SocketAddr) -> bool {
    (one.ip().to_canonical(), one.port()) == (other.ip().to_canonical(), other.port())
}

fn place(address: SocketAddr) -> u64 {
    let ip = match address.ip().to_canonical() {
        IpAddr::V4(ip) => hash(&ip.octets()),
        IpAddr::V6(ip) => hash(&ip.octets()),
    };
    mix(ip ^ u64::from(address.port()))
}

/// Returns the part of a view's digest that represents a node.
pub(crate) fn contribution(member: &Member) -> u64 {
    if !member.state.is_member() {
        return 0;
    }
    contribution_of(member.key, member.record.generation, member.incarnation, member.record.version)
}

pub(crate) fn contribution_of(key: NodeIdHash, generation: u64, incarnation: u32, version: u32) -> u64 {
    mix(mix(key.0 ^ generation.rotate_left(16)) ^ (u64::from(incarnation) << 32 | u64::from(version)))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::{
        super::{
            claims::may_follow,
            node::NodeId,
            record::Identity,
            signing::{NodeSecrets, Signer},
        },
        *,
    };

    fn member(number: u32) -> Member {
        let secrets = NodeSecrets::new([1; 32]);
        let signer = Signer::new(&secrets);
        let identity = Identity {
            id: NodeId::new(&format!("node-{number}")).expect("short"),
            gossip_address: ([127, 0, 0, 1], 1).into(),
            rpc_address: ([127, 0, 0, 1], 2).into(),
            generation: 1,
            tags: Default::default(),
            secrets,
        };
        Member::new(Time::ZERO, Record::new(identity, &signer).into())
    }

    #[test]
    fn a_departed_node_does_not_block_another_name_with_the_same_hash() {
        let mut departed = member(1);
        let other = Record { generation: 2, ..Record::clone(&member(2).record) };
        assert!(!may_follow(Time::ZERO, &departed, &other));
        departed.state = MemberState::Left;
        assert!(may_follow(Time::ZERO, &departed, &other));
    }

    proptest! {
        #[test]
        fn the_roster_finds_all_members_and_keeps_live_ones_first(steps in prop::collection::vec((0..20u32, 0..4u8), 0..200)) {
            let mut roster = Roster::default();
            let mut model = std::collections::BTreeMap::new();
            for (number, state) in steps {
                let member = member(number);
                let key = member.key;
                let state = MemberState::from_byte(state).expect("one of four");
                match model.get(&key) {
                    None => roster.insert(Member { state, ..member }),
                    Some(MemberState::Left) => {
                        roster.forget(key);
                        model.remove(&key);
                        prop_assert!(roster.get(key).is_none());
                        continue;
                    }
                    Some(_) => roster.update(key, |member| member.state = state),
                }
                model.insert(key, state);
            }
            prop_assert_eq!(roster.all().len(), model.len());
            for (key, state) in &model {
                prop_assert_eq!(roster.get(*key).map(|member| member.state), Some(*state));
            }
            prop_assert!(roster.live().iter().all(|member| member.state.is_member()));
            prop_assert!(roster.departed().iter().all(|member| !member.state.is_member()));
            let digest = roster.all().iter().fold(0, |digest, member| digest ^ contribution(member));
            prop_assert_eq!(roster.digest(), digest);
        }
    }
}
