//! The peers that have proved that they are alive, and their replay windows.

use std::{collections::HashMap, net::SocketAddr, time::Duration};

use super::{
    boot::{BootId, DerivedKey},
    keyring::KeyId,
    ticket::{TICKET_LIFETIME, Ticket},
    window::ReplayWindow,
};
use crate::hosts::HostUsage;

/// The peers from which this node has received datagrams, by boot id and source address. Limited in size.
///
/// Any member can send datagrams with the boot id of another member, but gets no ticket for that member's address. So
/// these datagrams have their own replay window, and do not affect the window of the other member.
pub(crate) struct Senders {
    table: HashMap<(BootId, SocketAddr), Sender>,
    by_host: HostUsage,
    capacity: usize,
    /// The earliest time of the next search for silent senders.
    next_search: Duration,
}

/// The state of a peer with one boot id and source address.
pub(crate) struct Sender {
    /// The cluster key that `key` is derived from.
    pub(crate) key_id: KeyId,
    pub(crate) key: DerivedKey,
    pub(crate) window: ReplayWindow,
    /// The last ticket that was verified.
    pub(crate) ticket: Ticket,
    last_received: Duration,
}

impl Senders {
    pub(crate) fn new(capacity: usize) -> Self {
        Self { table: HashMap::new(), by_host: HostUsage::default(), capacity, next_search: Duration::ZERO }
    }

    pub(crate) fn get(&mut self, boot: BootId, addr: SocketAddr) -> Option<&mut Sender> {
        self.table.get_mut(&(boot, addr))
    }

    pub(crate) fn knows(&self, boot: BootId, addr: SocketAddr) -> bool {
        self.table.contains_key(&(boot, addr))
    }

    /// Returns whether there is room for another sender on the host of `addr`. If there is no room, first removes
    /// silent senders.
    pub(crate) fn make_room(&mut self, now: Duration, addr: SocketAddr) -> bool {
        if !self.has_room(addr) && now >= self.next_search {
            self.next_search = now + SEARCH_EVERY;
            self.remove_silent(now);
        }
        self.has_room(addr)
    }

    /// Adds a sender whose ticket was verified.
    pub(crate) fn add(&mut self, boot: BootId, addr: SocketAddr, sender: Sender) {
        if self.table.insert((boot, addr), sender).is_none() {
            self.by_host.add(addr, 1);
        }
    }

    fn has_room(&self, addr: SocketAddr) -> bool {
        self.by_host.fits(addr, 1, self.capacity.saturating_sub(self.by_host.total()))
    }

    /// Removes the senders that were silent for [`TICKET_LIFETIME`]. Their replay windows are no longer needed, because
    /// the tickets in all their earlier datagrams have expired.
    fn remove_silent(&mut self, now: Duration) {
        let by_host = &mut self.by_host;
        self.table.retain(|(_, addr), sender| {
            let is_recent = now < sender.last_received + TICKET_LIFETIME;
            if !is_recent {
                by_host.remove(*addr, 1);
            }
            is_recent
        });
    }
}

impl Sender {
    pub(crate) fn new(now: Duration, ticket: Ticket, key_id: KeyId, key: DerivedKey) -> Self {
        Self { key_id, key, window: ReplayWindow::new(), ticket, last_received: now }
    }

    /// Records a datagram with a valid ticket.
    pub(crate) fn on_received(&mut self, now: Duration, ticket: Ticket, key_id: KeyId, key: &DerivedKey) {
        self.ticket = ticket;
        self.last_received = now;
        if self.key_id != key_id {
            self.key_id = key_id;
            self.key = key.clone();
        }
    }
}

/// The minimum time between two searches for silent senders. A search takes about a millisecond if the table is large.
const SEARCH_EVERY: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::*;

    fn admit(senders: &mut Senders, seconds: u64, id: u8) -> bool {
        let now = Duration::from_secs(seconds);
        let addr = ([127, 0, 0, id], 1).into();
        let has_room = senders.make_room(now, addr);
        if has_room {
            let sender = Sender::new(now, Ticket::from_bytes([0; 6]), KeyId::from_bits(0), DerivedKey::new([0; 32]));
            senders.add(BootId::from_bytes([id; 8]), addr, sender);
        }
        has_room
    }

    #[test]
    fn senders_are_removed_only_after_their_ticket_has_expired() {
        let mut senders = Senders::new(2);
        assert!(admit(&mut senders, 0, 1) && admit(&mut senders, 5, 2));
        assert!(!admit(&mut senders, 19, 3), "both tickets are still valid");
        assert!(admit(&mut senders, 20, 3));
        let knows = |id: u8| senders.knows(BootId::from_bytes([id; 8]), ([127, 0, 0, id], 1).into());
        assert_eq!([1, 2, 3].map(knows), [false, true, true]);
    }
}
