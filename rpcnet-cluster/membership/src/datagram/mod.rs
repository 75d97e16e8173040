//! Encryption and authentication of gossip datagrams.
//!
//! [`Authenticator`] encrypts payloads and accepts only datagrams that are authentic, new, and meant for this node. It
//! uses no sockets or clocks.
//!
//! # Envelope
//!
//! ```text
//! kind: u8       version in the upper half, kind in the lower half
//! key: u16       id of the cluster key
//! boot: u64      id of the sender's run, drawn at random at each start
//! counter: u40   incremented with each datagram of this run, whatever its destination
//! ... encrypted with ChaCha20-Poly1305; key = HKDF(cluster key, boot), nonce = counter, AAD = label and the above ...
//!   ticket: 6 bytes, issued by the receiver for this sender
//!   payload
//! tag: 16 bytes
//! ```
//!
//! The overhead is 38 bytes. ChaCha20 needs no key schedule, so a peer's state is a key of 32 bytes, and it runs in
//! constant time on every processor.
//!
//! # Tickets
//!
//! A replay window detects datagrams that this process has already received. It does not detect datagrams that were
//! sent to another node, or before this process started. Tickets detect both. A ticket is a MAC over the sender's boot
//! id, its address, and the time in steps of ten seconds. Its key is known only to the process that issues it. So a
//! datagram with a valid ticket was created for this process after its start. Unlike a destination address in the
//! datagram, this also works behind NAT.
//!
//! A sender without a valid ticket gets a *challenge*, which contains one. A challenge is no larger than the datagram
//! that it answers, and only peers with the cluster key get one. The only state that it needs is an entry in a small
//! table of answered datagrams. A datagram with the new ticket proves that the sender is alive and receives packets at
//! its address. Only then does the sender get a replay window. A window is evicted only after its ticket has expired,
//! so an evicted peer has to prove itself again.
//!
//! Every member can derive the key of every run, and so send datagrams in the name of another node. Tickets limit this
//! to the member's own addresses, and replay windows belong to a run at one address. So such datagrams do not affect
//! the other node.

mod authenticator;
mod boot;
mod challenge_limiter;
mod counters;
mod keyring;
mod layout;
mod recipients;
mod senders;
mod ticket;
mod window;

#[cfg(test)]
mod tests;

pub use authenticator::{Authenticator, Opened, SealError, is_loopback};
pub use boot::{BootId, DerivedKey};
pub use counters::DatagramCounters;
pub use keyring::{ClusterKey, KeyId, Keyring, KeyringError, ParseKeyError};
