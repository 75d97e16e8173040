//! Counters of datagrams.

use serde::{Deserialize, Serialize};

/// Counters of datagrams that were sent, received or dropped since the start of the node.
///
/// A dropped datagram has no effect and gets no reply, except that datagrams counted in `without_ticket` may get a
/// challenge.
// The aliases are the names in snapshots of the release 5fea051.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct DatagramCounters {
    /// Encrypted datagrams that were sent.
    #[serde(alias = "sealed")]
    pub sent: u64,
    /// Received datagrams that were accepted.
    #[serde(alias = "opened")]
    pub accepted: u64,
    /// Challenges sent to peers that had no valid ticket.
    pub challenges_sent: u64,
    /// Challenges received in response to datagrams that this node sent.
    pub challenges_received: u64,
    /// Dropped: not a datagram of this protocol version.
    pub malformed: u64,
    /// Dropped: not encrypted although this node has a key, encrypted although it has none, or not encrypted and from
    /// another machine.
    pub refused: u64,
    /// Dropped: encrypted with an unknown key.
    pub unknown_key: u64,
    /// Dropped: authentication failed. The datagram was forged or damaged, or another key has the same id.
    pub forged: u64,
    /// Dropped: already received, older than the replay window, or sent by this node itself.
    pub replayed: u64,
    /// Dropped: authentic, but without a valid ticket.
    #[serde(alias = "unproven")]
    pub without_ticket: u64,
    /// Dropped: a challenge that does not match any recent datagram of this node.
    #[serde(alias = "unasked")]
    pub unsolicited: u64,
    /// Dropped: the table of senders is full.
    #[serde(alias = "crowded")]
    pub overflowed: u64,
}

/// The reason for dropping a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DropReason {
    Malformed,
    Refused,
    UnknownKey,
    Forged,
    Replayed,
    WithoutTicket,
    Unsolicited,
    Overflowed,
}

impl DatagramCounters {
    /// Returns the number of dropped datagrams.
    pub fn dropped(&self) -> u64 {
        self.malformed
            + self.refused
            + self.unknown_key
            + self.forged
            + self.replayed
            + self.without_ticket
            + self.unsolicited
            + self.overflowed
    }

    pub(crate) fn count(&mut self, reason: DropReason) {
        *match reason {
            DropReason::Malformed => &mut self.malformed,
            DropReason::Refused => &mut self.refused,
            DropReason::UnknownKey => &mut self.unknown_key,
            DropReason::Forged => &mut self.forged,
            DropReason::Replayed => &mut self.replayed,
            DropReason::WithoutTicket => &mut self.without_ticket,
            DropReason::Unsolicited => &mut self.unsolicited,
            DropReason::Overflowed => &mut self.overflowed,
        } += 1;
    }
}
