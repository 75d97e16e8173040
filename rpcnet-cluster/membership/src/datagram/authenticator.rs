//! Encryption and authentication of datagrams.

use std::{net::SocketAddr, time::Duration};

use super::{
    boot::{BootId, DerivedKey},
    challenge_limiter::ChallengeLimiter,
    counters::{DatagramCounters, DropReason},
    keyring::Keyring,
    layout::{
        CHALLENGE_BYTES, COUNTER_BYTES, COUNTER_MAX, DATAGRAM_BYTES_MAX, HEAD_BYTES, Head, Kind, PAYLOAD_BYTES_MAX,
        TAG_BYTES, read_counter, write_counter,
    },
    recipients::{Issued, Recipients},
    senders::{Sender, Senders},
    ticket::{TICKET_BYTES, Ticket, TicketIssuer},
};
use crate::{Time, roster::is_same_place};

/// Encrypts and authenticates the datagrams of one node, without IO. See the [module](super).
pub struct Authenticator {
    sealing: Option<Sealing>,
    counters: DatagramCounters,
}

/// The state of a node with a cluster key.
struct Sealing {
    keyring: Keyring,
    boot: BootId,
    /// The key that encrypts this node's datagrams, derived from the current cluster key.
    own_key: DerivedKey,
    next_counter: u64,
    issuer: TicketIssuer,
    senders: Senders,
    recipients: Recipients,
    challenge_limiter: ChallengeLimiter,
}

/// The result of receiving a datagram.
#[derive(Debug, PartialEq, Eq)]
pub enum Opened<'a> {
    /// The payload of a datagram that is authentic, new, and meant for this node.
    Payload(&'a [u8]),
    /// A datagram that the driver must send to this address. It is a challenge, or the answer to one.
    Send(SocketAddr, Vec<u8>),
    /// There is no payload. The datagram was dropped, or was a challenge that needs no answer.
    Nothing,
}

/// The reason why a payload was not encrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SealError {
    /// The destination is another machine, and there is no cluster key.
    #[error("cannot send gossip to {0} without a cluster key: configure a keyring")]
    NotLoopback(SocketAddr),
    /// The payload is too large. Contains its size in bytes.
    #[error("a payload of {0} bytes does not fit into a datagram")]
    TooLarge(usize),
    /// The datagram counter has reached its maximum. Each datagram since the start of the node has incremented it.
    #[error("the datagram counter is exhausted: restart the node")]
    Exhausted,
}

/// An authentic datagram.
struct Authentic<'a> {
    head: Head,
    key: DerivedKey,
    from: SocketAddr,
    datagram_bytes: usize,
    body: &'a [u8],
}

impl Authenticator {
    /// Creates an authenticator for a node with a cluster key.
    ///
    /// `boot` and `secret` must be random and new at each start of the node. `peers_max` limits the number of stored
    /// replay windows and tickets.
    pub fn new(keyring: Keyring, boot: BootId, secret: &[u8; 32], peers_max: usize) -> Self {
        let own_key = own_key(&keyring, boot);
        let sealing = Sealing {
            keyring,
            boot,
            own_key,
            next_counter: 0,
            issuer: TicketIssuer::new(secret),
            senders: Senders::new(peers_max),
            recipients: Recipients::new(peers_max),
            challenge_limiter: ChallengeLimiter::new(),
        };
        Self { sealing: Some(sealing), counters: DatagramCounters::default() }
    }

    /// Creates an authenticator without a cluster key. It accepts and sends only loopback datagrams, which are not
    /// encrypted.
    pub fn loopback_only() -> Self {
        Self { sealing: None, counters: DatagramCounters::default() }
    }

    /// Returns the counters since the start of the node.
    pub fn counters(&self) -> DatagramCounters {
        self.counters
    }

    /// Replaces the cluster keys. The replay windows remain.
    pub fn set_keyring(&mut self, keyring: Keyring) {
        if let Some(sealing) = &mut self.sealing {
            sealing.own_key = own_key(&keyring, sealing.boot);
            sealing.keyring = keyring;
        }
    }

    /// Encrypts a payload for `to` into `datagram`.
    ///
    /// If this node has no ticket of the receiver, the payload is stored, and `datagram` only requests a challenge.
    ///
    /// # Errors
    ///
    /// Fails if the payload is too large, or if `to` is another machine and there is no cluster key.
    pub fn seal(&mut self, now: Time, to: SocketAddr, payload: &[u8], datagram: &mut Vec<u8>) -> Result<(), SealError> {
        datagram.clear();
        if payload.len() > PAYLOAD_BYTES_MAX {
            return Err(SealError::TooLarge(payload.len()));
        }
        match &mut self.sealing {
            Some(sealing) => sealing.seal(now.since(Time::ZERO), to, payload, datagram)?,
            None if is_loopback(to) => {
                datagram.push(Kind::Plain.to_byte());
                datagram.extend_from_slice(payload);
            }
            None => return Err(SealError::NotLoopback(to)),
        }
        self.counters.sent += 1;
        Ok(())
    }

    /// Decrypts a datagram in place.
    pub fn open<'a>(&mut self, now: Time, from: SocketAddr, datagram: &'a mut [u8]) -> Opened<'a> {
        match self.check(now.since(Time::ZERO), from, datagram) {
            Ok(Opened::Payload(payload)) => {
                self.counters.accepted += 1;
                Opened::Payload(payload)
            }
            Ok(other) => other,
            Err(reason) => {
                self.counters.count(reason);
                Opened::Nothing
            }
        }
    }

    fn check<'a>(&mut self, now: Duration, from: SocketAddr, datagram: &'a mut [u8]) -> Result<Opened<'a>, DropReason> {
        let kind = Kind::of(datagram).ok_or(DropReason::Malformed)?;
        if datagram.len() > DATAGRAM_BYTES_MAX {
            return Err(DropReason::Malformed);
        }
        match (&mut self.sealing, kind) {
            (None, Kind::Plain) if is_loopback(from) => Ok(Opened::Payload(&datagram[1..])),
            (None, _) | (Some(_), Kind::Plain) => Err(DropReason::Refused),
            (Some(sealing), kind) => {
                let authentic = sealing.authenticate(kind, from, datagram)?;
                if kind == Kind::Challenge {
                    return sealing.take_challenge(now, &authentic, &mut self.counters);
                }
                sealing.admit(now, &authentic, &mut self.counters)
            }
        }
    }
}

impl Sealing {
    fn seal(&mut self, now: Duration, to: SocketAddr, payload: &[u8], datagram: &mut Vec<u8>) -> Result<(), SealError> {
        let Some(Issued { ticket, boot, source }) = self.recipients.ticket(now, to) else {
            self.recipients.keep(now, to, payload);
            return self.seal_hello(now, to, datagram);
        };
        // An introduction also contains a ticket with which the receiver can reply. The receiver needs none if it has
        // already sent a datagram with a valid ticket. It gets none if its challenge came from another address than
        // `to`, because that address may be forged. To reply, it then has to request a challenge, which proves the
        // address.
        let is_introduced = !is_same_place(source, to) || self.senders.knows(boot, source);
        let kind = if is_introduced { Kind::Data } else { Kind::Introduction };
        let head = self.begin(kind, datagram)?;
        datagram.extend_from_slice(ticket.as_bytes());
        if kind == Kind::Introduction {
            datagram.extend_from_slice(self.issuer.issue(now, boot, source).as_bytes());
        }
        datagram.extend_from_slice(payload);
        self.finish(head, None, datagram);
        self.recipients.note(head.counter, ticket, to);
        Ok(())
    }

    /// Creates a datagram that requests a challenge. It has no payload, since the receiver would drop the payload.
    fn seal_hello(&mut self, now: Duration, to: SocketAddr, datagram: &mut Vec<u8>) -> Result<(), SealError> {
        let head = self.begin(Kind::Hello, datagram)?;
        // This number takes the place of the ticket. Other nodes cannot predict it, so only the receiver can answer.
        let number = self.issuer.issue(now, self.boot, to);
        datagram.extend_from_slice(number.as_bytes());
        // Pad the datagram to the size of a challenge, since the answer must not be larger than the datagram.
        datagram.resize(CHALLENGE_BYTES - TAG_BYTES, 0);
        self.finish(head, None, datagram);
        self.recipients.note(head.counter, number, to);
        Ok(())
    }

    fn begin(&mut self, kind: Kind, datagram: &mut Vec<u8>) -> Result<Head, SealError> {
        let counter = self.next_counter;
        if counter > COUNTER_MAX {
            return Err(SealError::Exhausted);
        }
        self.next_counter += 1;
        let head = Head { kind, key: self.keyring.in_use(), boot: self.boot, counter };
        datagram.clear();
        datagram.extend_from_slice(&head.encode());
        Ok(head)
    }

    fn finish(&self, head: Head, addressee: Option<BootId>, datagram: &mut Vec<u8>) {
        self.own_key.seal(head.counter, head.aad(addressee).as_slice(), HEAD_BYTES, datagram);
    }

    /// Decrypts and authenticates a datagram without changing any state.
    fn authenticate<'a>(
        &mut self,
        kind: Kind,
        from: SocketAddr,
        datagram: &'a mut [u8],
    ) -> Result<Authentic<'a>, DropReason> {
        let datagram_bytes = datagram.len();
        let head = Head::decode(kind, datagram).ok_or(DropReason::Malformed)?;
        if head.boot == self.boot {
            return Err(DropReason::Replayed);
        }
        let known = self.senders.get(head.boot, from).filter(|sender| sender.key_id == head.key);
        let key = match known {
            // Detects a replay before decryption.
            Some(sender) if !sender.window.is_new(head.counter) => return Err(DropReason::Replayed),
            // A removed key becomes invalid immediately, even for known senders.
            Some(sender) if self.keyring.holds(head.key) => sender.key.clone(),
            _ => self.keyring.boot_key(head.key, head.boot).ok_or(DropReason::UnknownKey)?,
        };
        let addressee = (kind == Kind::Challenge).then_some(self.boot);
        let aad = head.aad(addressee);
        // A challenge also fails if it is for this node's previous run.
        let failure = if addressee.is_some() { DropReason::Unsolicited } else { DropReason::Forged };
        let body = key.open(head.counter, aad.as_slice(), &mut datagram[HEAD_BYTES..]).ok_or(failure)?;
        Ok(Authentic { head, key, from, datagram_bytes, body })
    }

    /// Accepts an authentic datagram if its sender has a valid ticket, and challenges the sender otherwise.
    fn admit<'a>(
        &mut self,
        now: Duration,
        authentic: &Authentic<'a>,
        counters: &mut DatagramCounters,
    ) -> Result<Opened<'a>, DropReason> {
        let Head { kind, boot, counter, key: key_id } = authentic.head;
        let from = authentic.from;
        let (ticket, body) = split_ticket(authentic.body).ok_or(DropReason::Malformed)?;
        let is_valid = match self.senders.get(boot, from) {
            Some(sender) if !sender.window.is_new(counter) => return Err(DropReason::Replayed),
            Some(sender) if sender.ticket == ticket => true,
            _ => self.issuer.is_current(ticket, now, boot, from),
        };
        if kind == Kind::Hello || !is_valid {
            return self.challenge(now, authentic, ticket, counters);
        }
        if !self.senders.knows(boot, from) {
            if !self.senders.make_room(now, from) {
                return Err(DropReason::Overflowed);
            }
            self.senders.add(boot, from, Sender::new(now, ticket, key_id, authentic.key.clone()));
        }
        if let Some(sender) = self.senders.get(boot, from) {
            // Mark the counter only after the ticket was checked. Otherwise, any member could send datagrams in the
            // name of another one, whose own datagrams would then be dropped as replayed.
            sender.window.mark(counter);
            sender.on_received(now, ticket, key_id, &authentic.key);
        }
        if kind == Kind::Data {
            return Ok(Opened::Payload(body));
        }
        let (offered, body) = split_ticket(body).ok_or(DropReason::Malformed)?;
        self.recipients.learn(now, authentic.from, Issued { ticket: offered, boot, source: authentic.from });
        Ok(Opened::Payload(body))
    }

    /// Returns a datagram with a ticket for a peer that has no valid one.
    fn challenge<'a>(
        &mut self,
        now: Duration,
        authentic: &Authentic<'_>,
        ticket: Ticket,
        counters: &mut DatagramCounters,
    ) -> Result<Opened<'a>, DropReason> {
        let Authentic { head, from, datagram_bytes, .. } = *authentic;
        let is_wanted =
            datagram_bytes >= CHALLENGE_BYTES && self.challenge_limiter.admit(head.boot, from, head.counter, ticket);
        if !is_wanted {
            return Err(DropReason::WithoutTicket);
        }
        counters.count(DropReason::WithoutTicket);
        let mut datagram = Vec::with_capacity(CHALLENGE_BYTES);
        let answer = self.begin(Kind::Challenge, &mut datagram).map_err(|_| DropReason::WithoutTicket)?;
        datagram.extend_from_slice(self.issuer.issue(now, head.boot, from).as_bytes());
        datagram.extend_from_slice(ticket.as_bytes());
        datagram.extend_from_slice(&write_counter(head.counter));
        self.finish(answer, Some(head.boot), &mut datagram);
        counters.challenges_sent += 1;
        Ok(Opened::Send(from, datagram))
    }

    /// Stores the ticket of a challenge, and returns a datagram with the payload that was waiting for the ticket.
    fn take_challenge<'a>(
        &mut self,
        now: Duration,
        authentic: &Authentic<'_>,
        counters: &mut DatagramCounters,
    ) -> Result<Opened<'a>, DropReason> {
        let (ticket, rest) = split_ticket(authentic.body).ok_or(DropReason::Malformed)?;
        let (repeated, rest) = split_ticket(rest).ok_or(DropReason::Malformed)?;
        let counter: &[u8; COUNTER_BYTES] = rest.try_into().map_err(|_| DropReason::Malformed)?;
        // A challenge has to repeat the ticket of a datagram that this node has sent, which only the receiver of the
        // datagram knows. Each datagram allows one challenge, so a replayed challenge has no effect.
        let addr = self.recipients.take_sent(read_counter(counter), repeated).ok_or(DropReason::Unsolicited)?;
        counters.challenges_received += 1;
        self.recipients.learn(now, addr, Issued { ticket, boot: authentic.head.boot, source: authentic.from });
        let Some(payload) = self.recipients.take_waiting(now, addr) else {
            return Ok(Opened::Nothing);
        };
        let mut datagram = Vec::new();
        match self.seal(now, addr, &payload, &mut datagram) {
            Ok(()) => {
                counters.sent += 1;
                Ok(Opened::Send(addr, datagram))
            }
            Err(_) => Ok(Opened::Nothing),
        }
    }
}

fn own_key(keyring: &Keyring, boot: BootId) -> DerivedKey {
    match keyring.boot_key(keyring.in_use(), boot) {
        Some(key) => key,
        None => unreachable!("the key in use is in the ring"),
    }
}

fn split_ticket(body: &[u8]) -> Option<(Ticket, &[u8])> {
    let (ticket, rest) = body.split_first_chunk::<TICKET_BYTES>()?;
    Some((Ticket::from_bytes(*ticket), rest))
}

/// Returns whether this is a loopback address, including IPv4 addresses in IPv6 form.
pub fn is_loopback(addr: SocketAddr) -> bool {
    addr.ip().to_canonical().is_loopback()
}
