//! Decides which connections hold the slots of a pool. This module does no IO.

use std::{collections::BTreeMap, mem, time::Duration};

use super::Claim;
use crate::{limits::waiting::Rank, sys::Instant};

/// The id of a connection.
pub(crate) type Holder = u64;

/// How often the holders of idle slots are checked while others wait. A wrong verdict only makes a call wait at the
/// server.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The holders of a pool's slots, and the claims to them. Call [`SlotLedger::settle`] after each change.
pub(super) struct SlotLedger {
    size: u32,
    /// The connections that hold or use a slot, or for which an offer is due. Each change visits all of them.
    accounts: BTreeMap<Holder, HolderEntry>,
    /// The connections that only claim a slot. No change visits all of them.
    waiting: BTreeMap<Holder, HolderEntry>,
    /// The number of calls in each claim, in the order of service.
    claims: BTreeMap<(Rank, Holder), u32>,
    /// The sum of `claims`.
    claimed_calls: u64,
    /// The number of slots that count for no connection: their work has outlived its call, or a ticket has them.
    lingering: u32,
    checked_at: Option<Instant>,
    /// The rank with which surplus slots are recalled. It precedes every call.
    recall: Rank,
}

#[derive(Default)]
struct HolderEntry {
    held: u32,
    running: u32,
    claim: Option<Claim>,
    activity: Responsiveness,
    /// The slots that were granted since the last offer.
    granted: u32,
    /// The claims of the other connections, as in the last or the next offer.
    rivals: Option<Claim>,
    is_offer_due: bool,
}

#[derive(Clone, Copy, Default, PartialEq)]
enum Responsiveness {
    #[default]
    Active,
    /// The connection had an idle slot at the last check, and has done nothing since.
    Idle,
    /// The connection has not returned an idle slot. Its slots do not count as held.
    Silent,
}

impl HolderEntry {
    fn counted_held(&self) -> u32 {
        if self.activity == Responsiveness::Silent { 0 } else { self.held }
    }

    /// Returns whether the connection holds or uses a slot, or has a claim and an offer that is due.
    fn needs_visits(&self) -> bool {
        self.held > 0 || self.running > 0 || (self.claim.is_some() && self.is_offer_due)
    }
}

impl SlotLedger {
    pub(super) fn new(size: u32, now: Instant) -> Self {
        Self {
            size,
            accounts: BTreeMap::new(),
            waiting: BTreeMap::new(),
            claims: BTreeMap::new(),
            claimed_calls: 0,
            lingering: 0,
            checked_at: None,
            recall: Rank::new(i16::MAX, now),
        }
    }

    /// Sets the number of slots to lend. Surplus ones are recalled.
    pub(super) fn resize(&mut self, size: u32) {
        self.size = size;
    }

    /// Grants the free slots to a new connection, and returns their number.
    pub(super) fn join(&mut self, holder: Holder) -> u32 {
        let free = self.free();
        self.active(holder).held = free;
        free
    }

    /// Ends the slots and the claim of a connection. Its running calls still count.
    pub(super) fn leave(&mut self, holder: Holder) {
        self.set_claim(holder, None);
        let account = self.active(holder);
        *account = HolderEntry { running: account.running, ..HolderEntry::default() };
    }

    pub(super) fn on_demand(&mut self, holder: Holder, returned: u32, claim: Option<Claim>) {
        self.set_claim(holder, claim);
        let account = if returned > 0 { self.active(holder) } else { self.account_mut(holder) };
        // A client cannot return slots of which it has not been told.
        account.held = account.held.saturating_sub(returned).max(account.granted);
        account.is_offer_due |= returned > 0 && account.held > 0;
    }

    /// Counts a used slot for a connection, or else by itself.
    pub(super) fn start_call(&mut self, holder: Option<Holder>) {
        *self.running(holder) += 1;
    }

    pub(super) fn end_call(&mut self, holder: Option<Holder>) {
        *self.running(holder) -= 1;
    }

    fn running(&mut self, holder: Option<Holder>) -> &mut u32 {
        match holder {
            Some(holder) => &mut self.active(holder).running,
            None => &mut self.lingering,
        }
    }

    /// Finds the silent holders, if `claimant` still waits. Returns whether it does.
    pub(super) fn check(&mut self, claimant: Holder, now: Instant) -> bool {
        let is_waiting = self.account(claimant).is_some_and(|account| account.claim.is_some());
        if is_waiting && self.checked_at.is_none_or(|last| now >= last + CHECK_INTERVAL) {
            self.checked_at = Some(now);
            for account in self.accounts.values_mut().filter(|account| account.held > account.running) {
                account.activity = match account.activity {
                    Responsiveness::Active => Responsiveness::Idle,
                    Responsiveness::Idle | Responsiveness::Silent => Responsiveness::Silent,
                };
            }
        }
        is_waiting
    }

    /// Grants the free slots, and returns the connections for which an offer is due.
    pub(super) fn settle(&mut self) -> impl Iterator<Item = Holder> {
        let without_slots = self.accounts.extract_if(.., |_, account| !account.needs_visits());
        self.waiting.extend(without_slots.filter(|(_, account)| account.claim.is_some()));
        self.grant();
        self.update_rivals();
        self.accounts.iter().filter(|(_, account)| account.is_offer_due).map(|(holder, _)| *holder)
    }

    /// Returns the granted slots and the rivals of a connection, if an offer is due.
    pub(super) fn take_offer(&mut self, holder: Holder) -> Option<(u32, Option<Claim>)> {
        let account = self.accounts.get_mut(&holder)?;
        mem::take(&mut account.is_offer_due).then(|| (mem::take(&mut account.granted), account.rivals))
    }

    /// Returns the rivals of a connection, as in its last offer.
    pub(super) fn rivals_of(&self, holder: Holder) -> Option<Claim> {
        self.account(holder)?.rivals
    }

    fn set_claim(&mut self, holder: Holder, claim: Option<Claim>) {
        if let Some(old) = mem::replace(&mut self.account_mut(holder).claim, claim) {
            self.claims.remove(&(old.rank, holder));
            self.claimed_calls -= u64::from(old.calls);
        }
        if let Some(new) = claim {
            self.claims.insert((new.rank, holder), new.calls);
            self.claimed_calls += u64::from(new.calls);
        }
    }

    /// Grants the free slots to the first claims. The last claim gets all that are left.
    fn grant(&mut self) {
        let mut free = self.free();
        while free > 0
            && let Some((&(_, holder), &calls)) = self.claims.first_key_value()
        {
            self.set_claim(holder, None);
            let granted = if self.claims.is_empty() { free } else { free.min(calls) };
            free -= granted;
            let account = self.active(holder);
            account.held += granted;
            account.granted += granted;
            account.is_offer_due = true;
        }
    }

    fn update_rivals(&mut self) {
        let promised = self.accounts.values().map(HolderEntry::counted_held).fold(self.lingering, u32::saturating_add);
        let surplus = (promised > self.size).then(|| Claim { calls: promised - self.size, rank: self.recall });
        let calls = u32::try_from(self.claimed_calls).unwrap_or(u32::MAX);
        for (holder, account) in self.accounts.iter_mut().filter(|(_, account)| account.held > 0) {
            let calls = calls - account.claim.map_or(0, |own| own.calls);
            let first = self.claims.keys().find(|(_, other)| other != holder);
            let rivals = surplus.or(first.map(|&(rank, _)| Claim { calls, rank }));
            account.is_offer_due |= account.rivals != rivals;
            account.rivals = rivals;
        }
    }

    fn free(&self) -> u32 {
        let used = self.accounts.values().map(|account| account.counted_held().max(account.running));
        self.size.saturating_sub(used.fold(self.lingering, u32::saturating_add))
    }

    fn account(&self, holder: Holder) -> Option<&HolderEntry> {
        self.accounts.get(&holder).or_else(|| self.waiting.get(&holder))
    }

    /// Returns an account, which is in `accounts` at least until the ledger is settled.
    fn account_mut(&mut self, holder: Holder) -> &mut HolderEntry {
        self.accounts.entry(holder).or_insert_with(|| self.waiting.remove(&holder).unwrap_or_default())
    }

    fn active(&mut self, holder: Holder) -> &mut HolderEntry {
        let account = self.account_mut(holder);
        account.activity = Responsiveness::Active;
        account
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST_HOLDER: Holder = 0;

    /// Returns a ledger whose only slot is held, and a claim of one call.
    fn full_ledger() -> (SlotLedger, Claim) {
        let now = Instant::now();
        let mut ledger = SlotLedger::new(1, now);
        assert_eq!(ledger.join(FIRST_HOLDER), 1);
        (ledger, Claim { calls: 1, rank: Rank::new(0, now) })
    }

    /// Returns the connections for which an offer is due after a demand.
    fn demand(ledger: &mut SlotLedger, holder: Holder, returned: u32, claim: Option<Claim>) -> Vec<Holder> {
        ledger.on_demand(holder, returned, claim);
        ledger.settle().collect()
    }

    #[test]
    fn changes_visit_no_waiting_connections() {
        const WAITING: u32 = 1000;
        let (mut ledger, claim) = full_ledger();
        for holder in 1..=WAITING {
            assert_eq!(demand(&mut ledger, holder.into(), 0, Some(claim)), [FIRST_HOLDER]);
            assert_eq!(ledger.accounts.len(), 1);
        }
        assert_eq!(ledger.take_offer(FIRST_HOLDER), Some((0, Some(Claim { calls: WAITING, ..claim }))));
    }

    #[test]
    fn equal_claims_are_served_in_the_order_of_their_connections() {
        let (mut ledger, claim) = full_ledger();
        for holder in [3, 1, 4, 2] {
            demand(&mut ledger, holder, 0, Some(claim));
        }
        ledger.leave(4);
        for (holder, calls) in [(1, 2), (2, 1), (3, 0)] {
            assert_eq!(demand(&mut ledger, holder - 1, 1, None), [holder]);
            assert_eq!(ledger.take_offer(holder), Some((1, (calls > 0).then_some(Claim { calls, ..claim }))));
        }
        assert!(ledger.waiting.is_empty() && ledger.claims.is_empty());
    }

    #[test]
    fn connection_that_returns_its_last_slot_keeps_its_offer_and_its_rivals() {
        let (mut ledger, claim) = full_ledger();
        let urgent = Claim { rank: Rank::new(1, claim.rank.since), ..claim };
        demand(&mut ledger, 1, 0, Some(urgent));
        assert_eq!(demand(&mut ledger, FIRST_HOLDER, 1, Some(claim)), [FIRST_HOLDER, 1]);
        assert_eq!(ledger.take_offer(FIRST_HOLDER), Some((0, Some(urgent))));
        assert_eq!(ledger.settle().collect::<Vec<_>>(), [1]);
        assert_eq!(ledger.rivals_of(FIRST_HOLDER), Some(urgent));
        assert!(ledger.check(FIRST_HOLDER, claim.rank.since));
    }

    #[test]
    fn count_of_rivals_recovers_from_saturation() {
        let (mut ledger, claim) = full_ledger();
        let huge = Claim { calls: u32::MAX, ..claim };
        demand(&mut ledger, 1, 0, Some(huge));
        demand(&mut ledger, 2, 0, Some(claim));
        assert_eq!(ledger.rivals_of(FIRST_HOLDER), Some(huge));
        demand(&mut ledger, 1, 0, None);
        assert_eq!(ledger.rivals_of(FIRST_HOLDER), Some(claim));
    }
}
