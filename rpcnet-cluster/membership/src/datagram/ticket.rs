//! Tickets, with which peers prove that they are alive and can be reached at their addresses.

use std::{net::SocketAddr, time::Duration};

use aws_lc_rs::hmac;

use super::boot::BootId;

/// A ticket for sending datagrams to one receiver.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Ticket([u8; TICKET_BYTES]);

impl Ticket {
    pub(crate) fn from_bytes(bytes: [u8; TICKET_BYTES]) -> Self {
        Self(bytes)
    }

    pub(crate) fn as_bytes(&self) -> &[u8; TICKET_BYTES] {
        &self.0
    }
}

/// Issues and verifies tickets, without storing any.
pub(crate) struct TicketIssuer {
    secret: hmac::Key,
}

impl TicketIssuer {
    /// Creates an issuer. `secret` must be random and new at each start.
    pub(crate) fn new(secret: &[u8; 32]) -> Self {
        Self { secret: hmac::Key::new(hmac::HMAC_SHA256, secret) }
    }

    /// Returns the current ticket for a peer.
    pub(crate) fn issue(&self, now: Duration, boot: BootId, addr: SocketAddr) -> Ticket {
        self.make(epoch(now), boot, addr)
    }

    /// Returns whether the ticket was issued for this peer and address, and has not expired. Tickets expire after 10 to
    /// 20 seconds.
    pub(crate) fn is_current(&self, ticket: Ticket, now: Duration, boot: BootId, addr: SocketAddr) -> bool {
        let epoch = epoch(now);
        ticket == self.make(epoch, boot, addr)
            || epoch.checked_sub(1).is_some_and(|last| ticket == self.make(last, boot, addr))
    }

    fn make(&self, epoch: u64, boot: BootId, addr: SocketAddr) -> Ticket {
        let mut context = hmac::Context::with_key(&self.secret);
        context.update(boot.as_bytes());
        match addr.ip().to_canonical() {
            std::net::IpAddr::V4(ip) => context.update(&ip.octets()),
            std::net::IpAddr::V6(ip) => context.update(&ip.octets()),
        }
        context.update(&addr.port().to_be_bytes());
        context.update(&epoch.to_be_bytes());
        let mut ticket = [0; TICKET_BYTES];
        for (byte, mac) in ticket.iter_mut().zip(context.sign().as_ref()) {
            *byte = *mac;
        }
        Ticket(ticket)
    }
}

/// Maximum validity of a ticket.
pub(crate) const TICKET_LIFETIME: Duration = Duration::from_secs(2 * EPOCH_SECONDS);

fn epoch(now: Duration) -> u64 {
    now.as_secs() / EPOCH_SECONDS
}

/// The size of a ticket: 48 bits. The probability that another process issues the same ticket is 2 in 281 trillion.
pub(crate) const TICKET_BYTES: usize = 6;
const EPOCH_SECONDS: u64 = 10;
