//! Connection ids of servers.

use s2n_quic::provider::connection_id::{ConnectionInfo, Generator, LocalId, Validator};

use crate::sys::random;

/// The first bytes of all connection ids of an endpoint, which identify the endpoint among all that share the port.
///
/// They reveal to observers which endpoint a connection uses, and nothing else.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Tag(pub(crate) [u8; TAG_BYTES]);

impl Tag {
    pub(crate) fn random() -> Self {
        Self(random())
    }

    /// Returns the start of a packet's destination connection id (RFC 8999, section 5).
    ///
    /// In its first packets, a client uses a random id. The probability that it starts with a given tag is one in 4
    /// billion.
    pub(crate) fn of_destination(packet: &[u8]) -> Option<Self> {
        const LONG_HEADER: u8 = 0x80;
        let id = if packet.first()? & LONG_HEADER == 0 {
            packet.get(1..)?
        } else {
            let (length, id) = packet.get(5..)?.split_first()?;
            id.get(..usize::from(*length))?
        };
        id.first_chunk().copied().map(Self)
    }
}

/// Generates random connection ids, prefixed with the endpoint's tag if there is one.
pub(super) struct ConnectionIds {
    tag: Option<Tag>,
    /// The length of an id. Short headers omit it, so it must not depend on the number of endpoints:
    /// a restarted server could not [reset](super::reset) the connections of its predecessor.
    bytes: usize,
}

impl ConnectionIds {
    pub(super) fn new(tag: Option<Tag>) -> Self {
        Self { tag, bytes: ID_BYTES }
    }

    #[cfg(linux)]
    pub(super) fn for_handovers(tag: Tag) -> Self {
        Self { tag: Some(tag), bytes: ID_BYTES_MAX }
    }
}

impl Generator for ConnectionIds {
    fn generate(&mut self, _: &ConnectionInfo<'_>) -> LocalId {
        let mut id: [u8; ID_BYTES_MAX] = random();
        if let Some(Tag(tag)) = self.tag {
            id[..TAG_BYTES].copy_from_slice(&tag);
        }
        // Both lengths are valid.
        LocalId::try_from_bytes(&id[..self.bytes]).unwrap_or_else(|| id.into())
    }
}

impl Validator for ConnectionIds {
    fn validate(&self, connection: &ConnectionInfo<'_>, buffer: &[u8]) -> Option<usize> {
        self.bytes.validate(connection, buffer)
    }
}

const TAG_BYTES: usize = 4;

/// The length in bytes of connection ids, including the tag.
const ID_BYTES: usize = 16;

/// The length in bytes of connection ids on a port that can be handed over.
const ID_BYTES_MAX: usize = 20;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_destination_of_short_and_long_headers() {
        let long = |length: u8| [&[0xc0, 0, 0, 0, 1, length], &[7; 20][..usize::from(length)]].concat();
        let cases = [
            (vec![0x40, 7, 7, 7, 7, 9], Some([7; 4])),
            (vec![0x40, 7, 7, 7], None),
            (long(20), Some([7; 4])),
            (long(3), None),
            (long(20)[..20].to_vec(), None),
            (vec![0xc0, 0, 0, 0, 1], None),
            (vec![], None),
        ];
        for (packet, expected) in cases {
            assert_eq!(Tag::of_destination(&packet), expected.map(Tag), "{packet:?}");
        }
    }

    #[test]
    fn ids_start_with_the_tag_and_are_unique() {
        let remote = Default::default();
        let connection = ConnectionInfo::new(&remote);
        let tag = Tag([1, 2, 3, 4]);
        let mut ids = ConnectionIds::new(Some(tag));
        let [first, second] = [ids.generate(&connection), ids.generate(&connection)];
        assert!([first, second].iter().all(|id| id.as_bytes().starts_with(&tag.0)));
        assert_ne!(first.as_bytes()[4..8], second.as_bytes()[4..8]);
        assert_eq!(ids.validate(&connection, &[0; 30]), Some(first.len()));
    }
}
