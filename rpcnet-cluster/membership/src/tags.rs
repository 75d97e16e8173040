//! Tags of nodes.

use std::{collections::BTreeMap, fmt};

use super::wire::{Malformed, Reader, Writer};

/// The tags of a node, such as `role=worker`: pairs of names and values, sorted by name.
///
/// Stored in their encoded form, because a node stores the tags of thousands of others and rarely reads them. Limited
/// to [`Tags::MAX_BYTES`] bytes. Up to 512 bytes are sent by gossip. Each node fetches larger tags over a reliable
/// connection.
#[derive(Clone, PartialEq, Eq)]
pub struct Tags(Option<Box<[u8]>>);

/// An invalid tag.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TagError {
    /// The name is empty or longer than 255 bytes.
    #[error("a tag's name has 1 to 255 bytes, not {bytes}")]
    Name {
        /// The length of the name.
        bytes: usize,
    },
    /// The tag was not set, because the tags of the node would be too large.
    #[error("the node's tags would take {bytes} bytes, but the limit is {}", Tags::MAX_BYTES)]
    TooLarge {
        /// The size that the tags would have, in bytes.
        bytes: usize,
    },
}

impl Tags {
    /// Maximum encoded size of all tags of a node: names, values, and two or three bytes per tag.
    pub const MAX_BYTES: usize = 8 * 1024;

    /// Maximum size of tags that are sent by gossip.
    pub(crate) const MAX_GOSSIPED_BYTES: usize = 512;

    /// Stands for large tags that this node has not fetched.
    pub(crate) const OMITTED: Self = Self(None);

    /// Returns `false` for the large tags of another node, until they have been fetched. Such tags appear empty, and
    /// match only the empty filter.
    pub fn have_arrived(&self) -> bool {
        self.0.is_some()
    }

    /// Creates tags from names and values. For many tags, this is much faster than [`with`](Self::with).
    ///
    /// # Errors
    ///
    /// Fails if a name is empty or too long, or the tags would be too large.
    pub fn from_map(tags: &BTreeMap<String, String>) -> Result<Self, TagError> {
        tags.keys().try_for_each(|name| check_name(name))?;
        Self::from_sorted(&tags.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect::<Vec<_>>())
    }

    /// Returns the value of a tag.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.iter().find(|(candidate, _)| *candidate == name).map(|(_, value)| value)
    }

    /// Returns all tags, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        let mut reader = Reader::new(self.as_bytes());
        std::iter::from_fn(move || read_tag(&mut reader).ok())
    }

    /// Returns the encoded size in bytes.
    pub fn encoded_len(&self) -> usize {
        self.as_bytes().len()
    }

    /// Returns a copy with `name` set to `value`.
    ///
    /// # Errors
    ///
    /// Fails if the name is empty or too long, or the tags would be too large.
    pub fn with(&self, name: &str, value: &str) -> Result<Self, TagError> {
        check_name(name)?;
        let mut tags: Vec<_> = self.iter().filter(|(candidate, _)| *candidate != name).collect();
        tags.push((name, value));
        tags.sort_unstable();
        Self::from_sorted(&tags)
    }

    fn from_sorted(tags: &[(&str, &str)]) -> Result<Self, TagError> {
        let encoded = encode(tags);
        if encoded.len() > Self::MAX_BYTES {
            return Err(TagError::TooLarge { bytes: encoded.len() });
        }
        Ok(Self(Some(encoded)))
    }

    /// Returns a copy without the tag `name`.
    #[must_use]
    pub fn without(&self, name: &str) -> Self {
        let tags: Vec<_> = self.iter().filter(|(candidate, _)| *candidate != name).collect();
        Self(Some(encode(&tags)))
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        self.0.as_deref().unwrap_or_default()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        if bytes.len() > Self::MAX_BYTES {
            return Err(Malformed);
        }
        let mut reader = Reader::new(bytes);
        let mut last = "";
        while !reader.is_empty() {
            let (name, _) = read_tag(&mut reader)?;
            if name <= last {
                return Err(Malformed);
            }
            last = name;
        }
        Ok(Self(Some(bytes.into())))
    }
}

impl Default for Tags {
    fn default() -> Self {
        Self(Some(Box::default()))
    }
}

impl fmt::Debug for Tags {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_map().entries(self.iter()).finish()
    }
}

fn check_name(name: &str) -> Result<(), TagError> {
    if name.is_empty() || name.len() > 255 { Err(TagError::Name { bytes: name.len() }) } else { Ok(()) }
}

fn encode(tags: &[(&str, &str)]) -> Box<[u8]> {
    let mut writer = Writer::default();
    for (name, value) in tags {
        writer.u8(name.len() as u8);
        writer.raw(name.as_bytes());
        writer.bytes(value.as_bytes());
    }
    writer.finish().into()
}

fn read_tag<'a>(reader: &mut Reader<'a>) -> Result<(&'a str, &'a str), Malformed> {
    let length = usize::from(reader.u8()?);
    let name = str::from_utf8(reader.take(length)?).map_err(|_| Malformed)?;
    let value = str::from_utf8(reader.bytes()?).map_err(|_| Malformed)?;
    Ok((name, value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tags_are_sorted_and_unique() {
        let tags = Tags::default().with("zone", "eu").and_then(|tags| tags.with("role", "worker")).expect("short");
        let tags = tags.with("zone", "us").expect("short");
        assert_eq!(tags.iter().collect::<Vec<_>>(), [("role", "worker"), ("zone", "us")]);
        assert_eq!((tags.get("zone"), tags.get("none")), (Some("us"), None));
        assert_eq!(tags.without("zone").iter().count(), 1);
        assert_eq!(Tags::decode(tags.as_bytes()).as_ref(), Ok(&tags));
    }

    #[test]
    fn maps_are_converted_to_tags() {
        let from_map = |name: &str, value: &str| {
            let tags = [("zone", "eu"), (name, value)];
            Tags::from_map(&tags.map(|(name, value)| (name.to_owned(), value.to_owned())).into())
        };
        let expected = Tags::default().with("zone", "eu").and_then(|tags| tags.with("role", "worker"));
        assert_eq!(from_map("role", "worker"), expected);
        assert!(matches!(from_map("big", &"x".repeat(9000)), Err(TagError::TooLarge { .. })));
        assert!(matches!(from_map("", "x"), Err(TagError::Name { bytes: 0 })));
    }

    #[test]
    fn invalid_tags_are_rejected() {
        let tags = Tags::default().with("role", "worker").expect("short");
        assert!(matches!(tags.with("big", &"x".repeat(9000)), Err(TagError::TooLarge { .. })));
        assert!(matches!(tags.with("", "x"), Err(TagError::Name { bytes: 0 })));
    }

    #[test]
    fn unsorted_and_repeated_tags_are_malformed() {
        assert!(Tags::decode(&encode(&[("b", "1"), ("a", "2")])).is_err());
        assert!(Tags::decode(&encode(&[("a", "1"), ("a", "2")])).is_err());
        assert!(Tags::decode(&[200, b'x']).is_err());
    }
}
