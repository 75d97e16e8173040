//! The peers that this node sends to, and their tickets.

use std::{collections::HashMap, net::SocketAddr, time::Duration};

use super::{boot::BootId, ticket::Ticket};

/// The peers that this node sends to, by address. Limited in size.
pub(crate) struct Recipients {
    table: HashMap<SocketAddr, Recipient>,
    /// Recently sent datagrams, indexed by their counters.
    sent: Box<[Option<Sent>; SENT]>,
    capacity: usize,
}

/// A sent datagram, which the receiver may answer with a challenge.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Sent {
    counter: u64,
    /// The ticket in the datagram. A challenge must repeat it, and only the receiver of the datagram knows it.
    ticket: Ticket,
    addr: SocketAddr,
}

/// A ticket, and the process that has issued it.
#[derive(Clone, Copy)]
pub(crate) struct Issued {
    pub(crate) ticket: Ticket,
    pub(crate) boot: BootId,
    /// The address from which the process sends. It may differ from the address at which it receives.
    pub(crate) source: SocketAddr,
}

#[derive(Default)]
struct Recipient {
    ticket: Option<Issued>,
    /// The last payload that could not be sent without a ticket, and when it was stored. It is sent when a ticket
    /// arrives.
    waiting: Option<(Duration, Vec<u8>)>,
    used: Duration,
}

impl Recipients {
    pub(crate) fn new(capacity: usize) -> Self {
        Self { table: HashMap::new(), sent: Box::new([None; SENT]), capacity }
    }

    /// Returns the ticket for `addr`.
    pub(crate) fn ticket(&mut self, now: Duration, addr: SocketAddr) -> Option<Issued> {
        let recipient = self.table.get_mut(&addr)?;
        recipient.used = now;
        recipient.ticket
    }

    /// Stores a payload until a ticket arrives. Replaces an earlier payload, which is outdated.
    pub(crate) fn keep(&mut self, now: Duration, addr: SocketAddr, payload: &[u8]) {
        self.entry(now, addr).waiting = Some((now, payload.to_vec()));
    }

    /// Records a sent datagram.
    pub(crate) fn note(&mut self, counter: u64, ticket: Ticket, addr: SocketAddr) {
        self.sent[slot(counter)] = Some(Sent { counter, ticket, addr });
    }

    /// Returns the destination of a recent datagram with this counter and ticket, and forgets the datagram.
    pub(crate) fn take_sent(&mut self, counter: u64, ticket: Ticket) -> Option<SocketAddr> {
        let sent = &mut self.sent[slot(counter)];
        sent.take_if(|sent| (sent.counter, sent.ticket) == (counter, ticket)).map(|sent| sent.addr)
    }

    /// Stores the ticket for an address.
    pub(crate) fn learn(&mut self, now: Duration, addr: SocketAddr, issued: Issued) {
        self.entry(now, addr).ticket = Some(issued);
    }

    /// Returns the payload that was waiting for a ticket, unless it is outdated.
    pub(crate) fn take_waiting(&mut self, now: Duration, addr: SocketAddr) -> Option<Vec<u8>> {
        let (kept, payload) = self.table.get_mut(&addr)?.waiting.take()?;
        (now <= kept + WAITING_MAX).then_some(payload)
    }

    fn entry(&mut self, now: Duration, addr: SocketAddr) -> &mut Recipient {
        if self.table.len() >= self.capacity && !self.table.contains_key(&addr) {
            // Remove a peer that was not used recently. If this node sends to it again, requesting a new ticket takes a
            // round trip.
            let unused = self.table.iter().take(EVICTION_SAMPLE).min_by_key(|(_, recipient)| recipient.used);
            if let Some(addr) = unused.map(|(addr, _)| *addr) {
                self.table.remove(&addr);
            }
        }
        let recipient = self.table.entry(addr).or_default();
        recipient.used = now;
        recipient
    }
}

fn slot(counter: u64) -> usize {
    (counter % SENT as u64) as usize
}

/// The number of recent datagrams whose destinations are stored. This is more than a node sends within a round trip,
/// even when it starts.
const SENT: usize = 1024;
/// How long a payload waits for a ticket. This is longer than any round trip, and later packets have replaced the
/// payload by then.
const WAITING_MAX: Duration = Duration::from_secs(2);
const EVICTION_SAMPLE: usize = 32;
