//! Anti-entropy: finding and exchanging updates that gossip has missed.
//!
//! Each ping and ack has a digest of its sender's view. Views differ for a second or two after each change. If the
//! digests differ for longer, this node sends digests of parts of its view ("buckets") over the bulk channel. The other
//! node returns its claims about the nodes in the buckets that differ. Then each node sends the records that the other
//! one lacks.
//!
//! If a comparison fails, for example because no member accepts requests on the bulk channel, this node gossips its own
//! record again.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use super::{
    BulkRequest, MemberState, Membership, NodeIdHash, Record, Time,
    roster::{Member, contribution},
    timers::Timer,
    wire::{Bulk, Claim, ClaimsWriter},
};

#[derive(Debug, Default)]
pub(crate) struct Repair {
    pub(super) wanted: Wanted,
    under_way: Option<UnderWay>,
    ids: u64,
    /// The earliest time of the next exchange.
    next: Time,
    joined: Option<Time>,
    digest: u64,
    /// When this node's digest last changed.
    changed: Time,
    /// The time since which all received digests have differed from this node's digest.
    differs: Option<Time>,
}

/// Nodes whose records are missing, grouped by the member that mentioned them.
#[derive(Debug, Default)]
pub(super) struct Wanted(BTreeMap<NodeIdHash, BTreeSet<NodeIdHash>>);

impl Wanted {
    /// Adds a node, unless the member has already mentioned more than its share.
    fn add(&mut self, source: NodeIdHash, key: NodeIdHash) {
        let others = self.0.len() - usize::from(self.0.contains_key(&source));
        let share = WANTED_MAX / (others + 1);
        if share > 0 {
            let wanted = self.0.entry(source).or_default();
            if wanted.len() < share {
                wanted.insert(key);
            }
        }
    }

    /// Removes a node whose record has arrived.
    pub(super) fn remove(&mut self, key: NodeIdHash) {
        self.0.retain(|_, wanted| {
            wanted.remove(&key);
            !wanted.is_empty()
        });
    }

    /// Removes several nodes, like [`Self::remove`].
    fn remove_all(&mut self, keys: &BTreeSet<NodeIdHash>) {
        self.0.retain(|_, wanted| {
            wanted.retain(|key| !keys.contains(key));
            !wanted.is_empty()
        });
    }

    /// Removes and returns the nodes that a member has mentioned.
    fn take(&mut self, source: NodeIdHash) -> Vec<NodeIdHash> {
        self.0.remove(&source).into_iter().flatten().collect()
    }
}

#[derive(Clone, Copy, Debug)]
struct UnderWay {
    id: u64,
    peer: NodeIdHash,
    stage: Stage,
    started: Time,
}

/// The purpose of a request, from the least to the most important one.
///
/// A request replaces a pending one that is less important. Otherwise, a hostile member could delay important requests
/// by not answering others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    /// Requests records that the peer has mentioned.
    Records,
    /// Compares the views.
    Digests,
    /// Exchanges the records that differ, after a comparison.
    Exchange,
    /// Requests the whole view.
    Snapshot,
    /// A joining node requests its first snapshot of the view from a seed.
    Join,
}

impl Repair {
    pub(super) fn on_joined(&mut self, now: Time) {
        self.joined = Some(now);
        self.next = now;
    }
}

impl Membership {
    /// Handles a request from the bulk channel. Returns the response, or `None` if the request is malformed or this
    /// node has left.
    pub fn handle_bulk_request(&mut self, now: Time, payload: &[u8]) -> Option<Vec<u8>> {
        self.observe(now);
        if self.local.phase != super::leaving::MembershipPhase::Member {
            return None;
        }
        let Ok(request) = Bulk::decode(payload) else {
            self.out.counters.malformed += 1;
            return None;
        };
        self.newcomers.source = None;
        match request {
            Bulk::Snapshot { claims } => {
                self.apply_all(now, claims, true);
                self.complete_join(now);
                Some(self.snapshot())
            }
            Bulk::Digests { digests } => Some(self.compare(&digests)?.encode()),
            Bulk::Exchange { wanted, claims } => {
                self.apply_all(now, claims, false);
                // Return each record only once, even if the request repeats its key, because records are much larger
                // than keys.
                let mut wanted = Vec::from_iter(BTreeSet::from_iter(wanted));
                // Small records come first, so that large ones cannot displace them. The size of each is looked up only
                // once, because a request can contain half a million keys.
                wanted.sort_by_cached_key(|key| self.roster.get(*key).map(|member| member.record.tags.encoded_len()));
                // Limit the size of the response. The next exchange continues with the rest.
                let mut response = ClaimsWriter::new();
                response.add_within(SNAPSHOT_BYTES_MAX, wanted.into_iter().filter_map(|key| self.full_claim(key)));
                Some(response.finish())
            }
            Bulk::Claims { .. } => None,
        }
    }

    /// Handles the response to a [`BulkRequest`].
    pub fn handle_bulk_response(&mut self, now: Time, id: u64, payload: &[u8]) {
        self.observe(now);
        let Some(under_way) = self.repair.under_way.filter(|under_way| under_way.id == id) else { return };
        self.repair.under_way = None;
        let Ok(Bulk::Claims { buckets, claims }) = Bulk::decode(payload) else {
            self.out.counters.malformed += 1;
            return;
        };
        self.newcomers.source = Some(under_way.peer);
        // The records of unknown nodes are sufficient to contact them. Do not request them again: a node that has just
        // crashed never answers, so all members that have mentioned it would be asked in turn.
        let unknown = claims.iter().filter(|claim| claim.record.is_some() && self.roster.get(claim.key).is_none());
        let unknown: BTreeSet<NodeIdHash> = unknown.map(|claim| claim.key).collect();
        self.repair.wanted.remove_all(&unknown);
        match under_way.stage {
            Stage::Join => {
                self.learn_names(now, &claims);
                self.apply_all(now, claims, false);
                self.on_welcomed(now);
            }
            Stage::Records | Stage::Exchange | Stage::Snapshot => self.apply_all(now, claims, false),
            Stage::Digests => {
                let lacking = self.missing_claims(&buckets, &claims);
                // Request the records that the peer has mentioned in this response. Records that were missing before
                // are requested later, so that they do not take up the peer's share.
                let earlier = std::mem::take(&mut self.repair.wanted);
                self.apply_all(now, claims, false);
                let wanted = std::mem::replace(&mut self.repair.wanted, earlier).take(under_way.peer);
                if !wanted.is_empty() || !lacking.is_empty() {
                    let exchange = Bulk::Exchange { wanted, claims: lacking };
                    self.request(now, under_way.peer, Stage::Exchange, &exchange);
                }
            }
        }
    }

    /// Handles the failure of a [`BulkRequest`], for example because the node was unreachable or overloaded.
    pub fn handle_bulk_failure(&mut self, now: Time, id: u64) {
        self.observe(now);
        let Some(under_way) = self.repair.under_way.take_if(|under_way| under_way.id == id) else { return };
        match under_way.stage {
            // The join continues, because the seed has admitted this node. Gossip and later exchanges will provide the
            // view.
            Stage::Join => self.on_welcomed(now),
            // The views may differ because all packets with this node's latest record were lost, so gossip it again.
            Stage::Digests => self.spread(now, self.local.key, true),
            // Gossip could cause requests for records at other nodes. If these failed and caused gossip, too, it would
            // never end.
            Stage::Records | Stage::Exchange | Stage::Snapshot => {}
        }
    }

    /// Requests the whole view of a random member. Returns false if there is no other member.
    pub fn resync(&mut self, now: Time) -> bool {
        self.observe(now);
        let Some(peer) = self.random_member() else { return false };
        self.request_snapshot(now, peer, false);
        true
    }

    fn random_member(&mut self) -> Option<NodeIdHash> {
        let members = self.roster.live();
        if members.is_empty() {
            return None;
        }
        Some(members[self.random.below(members.len())].key)
    }

    /// Merges the claims of one message. If several are about the same node, only the latest is used. Stops after
    /// checking [`SIGNATURES_PER_MESSAGE_MAX`] signatures, or after more than [`FORGED_PER_MESSAGE_MAX`] invalid ones.
    pub(super) fn apply_all(&mut self, now: Time, claims: impl IntoIterator<Item = Claim>, spread: bool) {
        let forged = self.out.forged;
        let checked = self.out.checked;
        let mut claims = Vec::from_iter(greatest_claims(claims));
        if claims.len() as u64 > SIGNATURES_PER_MESSAGE_MAX {
            // Begin anywhere. Otherwise, nodes that change all the time could keep the last claims from being checked.
            let start = self.random.below(claims.len());
            claims.rotate_left(start);
        }
        for claim in claims {
            self.apply(now, claim, spread);
            if self.out.forged > forged + FORGED_PER_MESSAGE_MAX
                || self.out.checked >= checked + SIGNATURES_PER_MESSAGE_MAX
            {
                break;
            }
        }
    }

    /// Compares the digest in a ping or an ack with that of this node's view. If they differ for too long, requests the
    /// differences.
    pub(super) fn on_digest(&mut self, now: Time, sender: NodeIdHash, digest: u64) {
        let own = self.digest();
        if own != self.repair.digest {
            self.repair.digest = own;
            self.repair.changed = now;
        }
        if own == digest {
            self.repair.differs = None;
            return;
        }
        let differs = now.since(*self.repair.differs.get_or_insert(now));
        if now < self.repair.next || !self.may_request(now, Stage::Digests) {
            return;
        }
        let fresh = self.repair.joined.is_some_and(|joined| now.since(joined) < FRESH_FOR);
        let settled = now.since(self.repair.changed) >= SETTLED_AFTER;
        if !(fresh || settled || differs >= DIFFERS_TOO_LONG) || self.roster.get(sender).is_none() {
            return;
        }
        let pause = if fresh { FRESH_PAUSE } else { self.settings.repair_interval };
        self.repair.next = now + self.random.jittered(pause);
        let digests = self.bucket_digests(bucket_count(self.member_count()));
        // The sender may be unable to send requests, and depend on this one. But a hostile member could always be the
        // first to report a difference, and then not help, so half of the requests go to random members.
        let other = if self.random.chance(0.5) { self.random_member() } else { None };
        self.request(now, other.unwrap_or(sender), Stage::Digests, &Bulk::Digests { digests });
    }

    /// Returns whether a request for `stage` may start. It may not while an equally or more important request is
    /// pending.
    fn may_request(&self, now: Time, stage: Stage) -> bool {
        let pending = self.repair.under_way.filter(|under_way| now.since(under_way.started) <= GIVE_UP_AFTER);
        pending.is_none_or(|under_way| under_way.stage < stage)
    }

    pub(super) fn request_snapshot(&mut self, now: Time, peer: NodeIdHash, joins: bool) {
        let stage = if joins { Stage::Join } else { Stage::Snapshot };
        if self.may_request(now, stage) {
            let claims = self.full_claim(self.local.key).into_iter().collect();
            self.request(now, peer, stage, &Bulk::Snapshot { claims });
        }
    }

    fn request(&mut self, now: Time, peer: NodeIdHash, stage: Stage, bulk: &Bulk) {
        let Some(to) = self.roster.get(peer).map(|member| Arc::clone(&member.record)) else { return };
        self.repair.ids += 1;
        self.out.counters.bulk_requests += 1;
        let id = self.repair.ids;
        self.repair.under_way = Some(UnderWay { id, peer, stage, started: now });
        self.out.bulk.push_back(BulkRequest { id, to, payload: bulk.encode() });
    }

    /// Requests the record of a node later, unless gossip delivers it first.
    pub(super) fn want(&mut self, now: Time, key: NodeIdHash) {
        let Some(source) = self.newcomers.source else { return };
        if self.repair.wanted.0.is_empty() {
            self.schedule_repair(now);
        }
        self.repair.wanted.add(source, key);
    }

    fn schedule_repair(&mut self, now: Time) {
        let wait = self.random.jittered(WANT_AFTER);
        self.timers.set(now + wait, Timer::Repair);
    }

    pub(super) fn on_repair_due(&mut self, now: Time) {
        let sources = self.repair.wanted.0.len();
        if sources == 0 {
            return;
        }
        // Each member has the same chance, however many nodes it has mentioned. Otherwise, a hostile member that
        // mentions many invented nodes could keep this node from asking others.
        let index = self.random.below(sources);
        if self.may_request(now, Stage::Records)
            && let Some(source) = self.repair.wanted.0.keys().nth(index).copied()
        {
            let wanted = self.repair.wanted.take(source);
            self.request(now, source, Stage::Records, &Bulk::Exchange { wanted, claims: Vec::new() });
        }
        if !self.repair.wanted.0.is_empty() {
            self.schedule_repair(now);
        }
    }

    /// Encodes claims about this node, and about as many live and departed members as fit into a response. If the
    /// records of live members are too large, large tags are omitted.
    ///
    /// Long-lived nodes come first. Otherwise, one host with many nodes could prevent joining nodes from learning the
    /// owners of names.
    fn snapshot(&self) -> Vec<u8> {
        let abridged = |claim: Claim| Claim { record: claim.record.map(|record| record.abridged()), ..claim };
        let mut members: Vec<_> = self.roster.live().iter().collect();
        members.sort_by_key(|member| member.joined);
        let live = || {
            let keys = [self.local.key].into_iter().chain(members.iter().map(|member| member.key));
            keys.filter_map(|key| self.full_claim(key))
        };
        let mut response = ClaimsWriter::new();
        if !response.add_within(LIVE_BYTES_MAX, live()) {
            response = ClaimsWriter::new();
            response.add_within(LIVE_BYTES_MAX, live().map(abridged));
        }
        let mut departed: Vec<_> = self.roster.departed().iter().collect();
        departed.sort_by_key(|member| Reverse(member.since.since(member.joined)));
        let departed = departed.into_iter().filter_map(|member| self.full_claim(member.key));
        response.add_within(SNAPSHOT_BYTES_MAX, departed.map(abridged));
        response.finish()
    }

    /// Returns a claim with the whole record, for the bulk channel.
    fn full_claim(&self, key: NodeIdHash) -> Option<Claim> {
        let claim = self.claim_of(key, false)?;
        let (record, proof) = match self.roster.get(key) {
            Some(member) => (&member.record, member.proof.as_deref().copied()),
            None => (&self.local.record, claim.proof),
        };
        Some(Claim { record: Some(Record::clone(record)), proof, ..claim })
    }

    fn bucket_digests(&self, count: usize) -> Vec<u64> {
        let mut digests = vec![0; count];
        digests[bucket_of(self.local.key, count)] ^= self.own_contribution();
        for member in self.roster.live() {
            digests[bucket_of(member.key, count)] ^= contribution(member);
        }
        digests
    }

    /// Compares another node's bucket digests with this node's own. Returns this node's claims about the nodes in the
    /// buckets that differ.
    fn compare(&self, theirs: &[u64]) -> Option<Bulk> {
        if theirs.len() > BUCKETS_MAX || !theirs.len().is_power_of_two() {
            return None;
        }
        let own = self.bucket_digests(theirs.len());
        let differing: Vec<bool> = own.iter().zip(theirs).map(|(own, their)| own != their).collect();
        let members = self.roster.all().iter().map(|member| member.key).chain([self.local.key]);
        let claims = members.filter(|key| differing[bucket_of(*key, theirs.len())]);
        let claims = claims.filter_map(|key| self.claim_of(key, false)).collect();
        let buckets = (0u32..).zip(&differing).filter(|(_, differs)| **differs).map(|(bucket, _)| bucket);
        // The number of buckets comes first, since the requester does not store it.
        Some(Bulk::Claims { buckets: [theirs.len() as u32].into_iter().chain(buckets).collect(), claims })
    }

    /// Returns claims that the other node lacks, according to its claims about some buckets.
    fn missing_claims(&self, buckets: &[u32], theirs: &[Claim]) -> Vec<Claim> {
        let Some((count, buckets)) = buckets.split_first() else { return Vec::new() };
        let count = *count as usize;
        if count > BUCKETS_MAX || !count.is_power_of_two() {
            return Vec::new();
        }
        let mut differing = vec![false; count];
        for bucket in buckets {
            if let Some(differs) = differing.get_mut(*bucket as usize) {
                *differs = true;
            }
        }
        let said: BTreeMap<NodeIdHash, &Claim> = theirs.iter().map(|claim| (claim.key, claim)).collect();
        let news = |member: &&Member| match said.get(&member.key) {
            None => member.state.is_member(),
            Some(claim) => {
                let settled = member.state != MemberState::Suspect;
                member.record.version > claim.version || member.status() > claim.status && settled
            }
        };
        let members = self.roster.all().iter();
        let members = members.filter(|member| differing[bucket_of(member.key, count)]);
        let mut members = Vec::from_iter(members.filter(news));
        // Small records come first, so that large ones cannot displace them. The next exchange continues with the rest.
        members.sort_by_key(|member| member.record.tags.encoded_len());
        let mut left = LIVE_BYTES_MAX;
        let fits = |member: &&Member| {
            // A record without tags takes up to about 500 bytes.
            left = left.saturating_sub(500 + member.record.tags.encoded_len());
            left > 0
        };
        members.into_iter().take_while(fits).filter_map(|member| self.full_claim(member.key)).collect()
    }
}

/// Returns one claim about each node: the one that supersedes the others. Honest nodes send only one, but a hostile one
/// could send thousands, each of which needs a signature check.
fn greatest_claims(claims: impl IntoIterator<Item = Claim>) -> impl Iterator<Item = Claim> {
    let rank = |claim: &Claim| {
        let version = claim.record.as_ref().map_or(claim.version, Record::signed_version);
        (claim.status, version, claim.record.is_some())
    };
    // If `claims` is a `Vec`, this reuses its memory, so that a large message is not stored twice.
    let mut claims: Vec<Claim> = claims.into_iter().collect();
    claims.sort_by(|one, other| one.key.cmp(&other.key).then_with(|| rank(other).cmp(&rank(one))));
    claims.dedup_by_key(|claim| claim.key);
    claims.into_iter()
}

/// Returns the bucket of a node. `count` is a power of two.
fn bucket_of(key: NodeIdHash, count: usize) -> usize {
    key.0 as usize & (count - 1)
}

/// Returns the number of buckets. With about eight nodes per bucket, the claims of one bucket fit into one datagram.
fn bucket_count(members: usize) -> usize {
    (members / 8).next_power_of_two().clamp(16, BUCKETS_MAX)
}

/// The maximum number of signatures to check for one message. Each check takes about 70 us, during which other packets
/// wait. The next exchange continues with the remaining claims.
const SIGNATURES_PER_MESSAGE_MAX: u64 = 500;

/// The number of invalid signatures after which the rest of a message is dropped. Honest members may forward some: if a
/// hostile node introduces itself to each member with another key, its signatures are valid for only one of them. A
/// datagram has room for fewer, so only bulk messages reach the limit.
const FORGED_PER_MESSAGE_MAX: u64 = 16;

/// The maximum size of a response with records, in bytes. Slightly less than the default limit of rpcnet for messages,
/// which is 4 MiB.
const SNAPSHOT_BYTES_MAX: usize = 4_000_000;

/// The maximum size of the live members in a snapshot, in bytes. The rest of [`SNAPSHOT_BYTES_MAX`] is for departed
/// members, so that the receiver can reserve their names. Also limits the records that this node sends after a
/// comparison.
const LIVE_BYTES_MAX: usize = 3_000_000;

/// The maximum number of buckets into which a view is divided for comparison. Their digests take 16 KiB, and suffice
/// for 16,000 nodes.
const BUCKETS_MAX: usize = 2048;

/// How long a view must be unchanged before it is compared with others. Gossip reaches all nodes within about two
/// seconds, so later differences are permanent.
const SETTLED_AFTER: Duration = Duration::from_secs(3);

/// How long views may differ before they are compared without waiting for [`SETTLED_AFTER`].
const DIFFERS_TOO_LONG: Duration = Duration::from_secs(10);

/// The time after joining in which a node compares its view more often, and the pause between these comparisons.
const FRESH_FOR: Duration = Duration::from_secs(20);
const FRESH_PAUSE: Duration = Duration::from_millis(700);

/// The time after which a pending request no longer prevents new requests.
const GIVE_UP_AFTER: Duration = Duration::from_secs(15);

/// How long to wait for a missing record before it is requested. Gossip usually delivers it.
const WANT_AFTER: Duration = Duration::from_millis(300);

/// Limits the number of missing records to remember. The k-th member that mentions some can add up to `WANTED_MAX / k`
/// of them, so the maximum is about 35,000. Further missing records are found later, when views are compared.
const WANTED_MAX: usize = 4096;
