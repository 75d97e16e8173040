//! Encryption of bulk messages with the cluster key.
//!
//! TLS protects the connection and authenticates the server. The cluster key proves that both sides are members.
//!
//! ```text
//! kind u8 | key u16 | salt, 16 random bytes | ... ciphertext under HKDF(cluster key, salt), AAD = label, head, context ... | tag
//! ```
//!
//! Each message is authenticated together with a context, which binds a response to the salt of its request, and a
//! request to the ticket that the server has just issued. Therefore, an old response can't be replayed for a new
//! request, and an old request can't be replayed to a restarted server.

use std::time::Duration;

use aws_lc_rs::{
    hmac,
    rand::{SecureRandom, SystemRandom},
};

use crate::datagram::{DerivedKey, KeyId, Keyring};

/// The kind of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// A request for the server's gossip address and a ticket.
    Hello,
    /// The response to `Hello`.
    Welcome,
    /// A request of the membership protocol.
    Request,
    /// The response to a request.
    Answer,
}

/// Random bytes from which the key of a message is derived. They also identify the message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Salt([u8; SALT_BYTES]);

/// The reason why a message could not be encrypted or decrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum SealError {
    #[error("malformed message, or unsupported version")]
    Malformed,
    #[error("encrypted with an unknown key, or not encrypted")]
    UnknownKey,
    #[error("forged, corrupted, or replayed")]
    Forged,
    #[error("the system's random number generator failed")]
    NoRandomness,
}

/// A decrypted message.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Opened {
    pub(super) salt: Salt,
    pub(super) body: Vec<u8>,
}

impl Salt {
    pub(super) fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

/// Encrypts `body`, and returns the message and its salt. Without a keyring, only adds a header.
pub(super) fn seal(
    keyring: Option<&Keyring>,
    kind: Kind,
    context: &[u8],
    body: &[u8],
) -> Result<(Vec<u8>, Salt), SealError> {
    let mut salt = [0; SALT_BYTES];
    SystemRandom::new().fill(&mut salt).map_err(|_| SealError::NoRandomness)?;
    let key_id = keyring.map_or(0, |keyring| keyring.in_use().to_bits());
    let mut message = Vec::with_capacity(HEAD_BYTES + body.len() + TAG_BYTES);
    message.push(kind.to_byte(keyring.is_some()));
    message.extend_from_slice(&key_id.to_be_bytes());
    message.extend_from_slice(&salt);
    message.extend_from_slice(body);
    if let Some(keyring) = keyring {
        let key = message_key(keyring, keyring.in_use(), &salt)?;
        let aad = aad(&message[..HEAD_BYTES], context);
        key.seal(0, &aad, HEAD_BYTES, &mut message);
    }
    Ok((message, Salt(salt)))
}

/// Decrypts a message that was encrypted with the given kind and context.
pub(super) fn open(keyring: Option<&Keyring>, kind: Kind, context: &[u8], message: &[u8]) -> Result<Opened, SealError> {
    let (head, sealed) = message.split_at_checked(HEAD_BYTES).ok_or(SealError::Malformed)?;
    if head[0] != kind.to_byte(true) && head[0] != kind.to_byte(false) {
        return Err(SealError::Malformed);
    }
    if head[0] != kind.to_byte(keyring.is_some()) {
        return Err(SealError::UnknownKey);
    }
    let salt: [u8; SALT_BYTES] = head[3..].try_into().map_err(|_| SealError::Malformed)?;
    let mut body = sealed.to_vec();
    if let Some(keyring) = keyring {
        let id = KeyId::from_bits(u16::from_be_bytes([head[1], head[2]]));
        let opened = message_key(keyring, id, &salt)?.open(0, &aad(head, context), &mut body).map(|body| body.len());
        body.truncate(opened.ok_or(SealError::Forged)?);
    }
    Ok(Opened { salt: Salt(salt), body })
}

/// Issues and verifies tickets for requests, without storing the tickets.
pub(super) struct Tickets {
    secret: hmac::Key,
}

impl Tickets {
    pub(super) fn new() -> Result<Self, SealError> {
        let secret = hmac::Key::generate(hmac::HMAC_SHA256, &SystemRandom::new());
        Ok(Self { secret: secret.map_err(|_| SealError::NoRandomness)? })
    }

    /// Returns the current ticket.
    pub(super) fn issue(&self, now: Duration) -> Vec<u8> {
        self.make(epoch(now))
    }

    /// Returns the tickets of the current and the previous epoch, which are both valid.
    pub(super) fn current(&self, now: Duration) -> [Vec<u8>; 2] {
        [self.make(epoch(now)), self.make(epoch(now).wrapping_sub(1))]
    }

    fn make(&self, epoch: u64) -> Vec<u8> {
        hmac::sign(&self.secret, &epoch.to_be_bytes()).as_ref()[..TICKET_BYTES].to_vec()
    }
}

impl Kind {
    fn to_byte(self, sealed: bool) -> u8 {
        let kind = match self {
            Self::Hello => 1,
            Self::Welcome => 2,
            Self::Request => 3,
            Self::Answer => 4,
        };
        VERSION << 4 | u8::from(sealed) << 3 | kind
    }
}

fn message_key(keyring: &Keyring, id: KeyId, salt: &[u8]) -> Result<DerivedKey, SealError> {
    keyring.bulk_message_key(id, salt).ok_or(SealError::UnknownKey)
}

fn aad(head: &[u8], context: &[u8]) -> Vec<u8> {
    [LABEL, head, context].concat()
}

fn epoch(now: Duration) -> u64 {
    now.as_secs() / EPOCH_SECONDS
}

const VERSION: u8 = 1;
const LABEL: &[u8] = b"rpcnet bulk";
const SALT_BYTES: usize = 16;
const HEAD_BYTES: usize = 1 + 2 + SALT_BYTES;
const TAG_BYTES: usize = 16;
pub(super) const TICKET_BYTES: usize = 16;
/// The length of an epoch in seconds. A ticket is valid for at least this long, which is longer than an exchange takes.
const EPOCH_SECONDS: u64 = 30;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::ClusterKey;

    fn ring(seed: u8) -> Keyring {
        Keyring::new(ClusterKey::from_bytes([seed; 32]))
    }

    #[test]
    fn messages_are_decrypted_only_if_the_key_the_kind_and_the_context_match() {
        let (message, salt) = seal(Some(&ring(1)), Kind::Request, b"ticket", b"state").expect("sealed");
        let open = |ring: Option<&Keyring>, kind, context: &[u8]| open(ring, kind, context, &message);
        assert_eq!(open(Some(&ring(1)), Kind::Request, b"ticket"), Ok(Opened { salt, body: b"state".to_vec() }));
        assert_eq!(open(Some(&ring(2)), Kind::Request, b"ticket"), Err(SealError::UnknownKey));
        assert_eq!(open(None, Kind::Request, b"ticket"), Err(SealError::UnknownKey));
        assert_eq!(open(Some(&ring(1)), Kind::Answer, b"ticket"), Err(SealError::Malformed));
        assert_eq!(open(Some(&ring(1)), Kind::Request, b"another"), Err(SealError::Forged));
    }

    /// Checks the example in docs/GOSSIP.md, which a separate implementation has generated.
    #[test]
    fn messages_are_encrypted_as_documented() {
        let example = "1baccd02020202020202020202020202020202088f6b04e85540a9d705fa6cabc6b7166e659b15b4";
        let document = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/GOSSIP.md"));
        assert!(document.expect("it exists").contains(example));
        let digit = |digit: &u8| char::from(*digit).to_digit(16).expect("hexadecimal") as u8;
        let message: Vec<_> = example.as_bytes().chunks(2).map(|pair| digit(&pair[0]) << 4 | digit(&pair[1])).collect();
        let opened = open(Some(&ring(7)), Kind::Request, &[3; TICKET_BYTES], &message);
        assert_eq!(opened.map(|opened| opened.body), Ok(b"state".to_vec()));
    }

    #[test]
    fn nodes_with_keys_reject_unencrypted_messages() {
        let (message, _) = seal(None, Kind::Hello, b"", b"hello").expect("random bytes");
        assert_eq!(open(None, Kind::Hello, b"", &message).map(|opened| opened.body), Ok(b"hello".to_vec()));
        assert_eq!(open(Some(&ring(1)), Kind::Hello, b"", &message), Err(SealError::UnknownKey));
    }

    #[test]
    fn tickets_expire_and_are_bound_to_their_server() {
        let tickets = Tickets::new().expect("random");
        let other = Tickets::new().expect("random");
        let ticket = tickets.issue(Duration::from_secs(100));
        assert!(tickets.current(Duration::from_secs(130)).contains(&ticket));
        assert!(!tickets.current(Duration::from_secs(160)).contains(&ticket));
        assert!(!other.current(Duration::from_secs(100)).contains(&ticket));
    }

    proptest! {
        #[test]
        fn rejects_arbitrary_bytes_and_corrupted_messages(bytes in proptest::collection::vec(any::<u8>(), 0..200), bit in 0_usize..400) {
            prop_assert!(open(Some(&ring(1)), Kind::Answer, b"", &bytes).is_err());
            let (mut message, _) = seal(Some(&ring(1)), Kind::Answer, b"", b"some state").expect("sealed");
            let bit = bit % (8 * message.len());
            message[bit / 8] ^= 1 << (bit % 8);
            prop_assert!(open(Some(&ring(1)), Kind::Answer, b"", &message).is_err());
        }
    }
}
