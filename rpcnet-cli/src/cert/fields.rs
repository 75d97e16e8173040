//! Reads the fields of an authority's certificate that issuing needs (RFC 5280, section 4.1).
//!
//! rcgen can do this only with x509-parser, which would be compiled for every installation of the command.

use rcgen::{DistinguishedName, DnType, DnValue};
use time::OffsetDateTime;
use yasna::{parse_ber, tags};

const SUBJECT_KEY_IDENTIFIER: &[u64] = &[2, 5, 29, 14];
const KEY_USAGE: &[u64] = &[2, 5, 29, 15];
const BASIC_CONSTRAINTS: &[u64] = &[2, 5, 29, 19];
/// A bit in the first byte of the key usage.
const KEY_CERT_SIGN: u8 = 0b100;
/// The first byte of the field with the extensions.
const EXTENSIONS_TAG: u8 = 0xa3;

pub(super) struct Fields {
    pub(super) not_before: OffsetDateTime,
    pub(super) not_after: OffsetDateTime,
    /// The encoded `SubjectPublicKeyInfo`.
    pub(super) public_key: Vec<u8>,
    subject: Vec<u8>,
    extensions: Vec<Vec<u8>>,
}

impl Fields {
    /// Returns `None` unless the certificate has version 3 and extensions.
    pub(super) fn parse(certificate: &[u8]) -> Option<Self> {
        let fields = elements(elements(certificate)?.first()?)?;
        let [_version, _serial, _algorithm, _issuer, validity, subject, public_key, .., extensions] = &*fields else {
            return None;
        };
        let validity = elements(validity)?;
        let extensions = elements(extensions).filter(|_| extensions.starts_with(&[EXTENSIONS_TAG]))?;
        Some(Self {
            not_before: time(validity.first()?)?,
            not_after: time(validity.last()?)?,
            public_key: public_key.clone(),
            subject: subject.clone(),
            extensions: elements(extensions.first()?)?,
        })
    }

    /// Returns the subject, or `None` if rcgen cannot write it again byte for byte.
    pub(super) fn subject(&self) -> Option<DistinguishedName> {
        let mut name = DistinguishedName::new();
        for set in elements(&self.subject)? {
            let [attribute] = &*elements(&set)? else { return None };
            let (id, value) = id_and_value(attribute)?;
            let kind = DnType::from_oid(&id);
            if name.get(&kind).is_some() {
                return None;
            }
            name.push(kind, string(&value)?);
        }
        Some(name)
    }

    pub(super) fn key_id(&self) -> Option<Vec<u8>> {
        bytes(&self.extension(SUBJECT_KEY_IDENTIFIER)?)
    }

    /// Returns the first eight bits of the key usage.
    pub(super) fn key_usage(&self) -> Option<u8> {
        let (bits, _) = parse_ber(&self.extension(KEY_USAGE)?, |reader| reader.read_bitvec_bytes()).ok()?;
        bits.first().copied()
    }

    pub(super) fn may_issue(&self) -> bool {
        let constraints = self.extension(BASIC_CONSTRAINTS).and_then(|value| elements(&value)).unwrap_or_default();
        let is_ca = constraints.first().and_then(|flag| parse_ber(flag, |reader| reader.read_bool()).ok());
        is_ca == Some(true) && self.key_usage().is_none_or(|usage| usage & KEY_CERT_SIGN != 0)
    }

    fn extension(&self, wanted: &[u64]) -> Option<Vec<u8>> {
        let (_, value) = self.extensions.iter().filter_map(|der| id_and_value(der)).find(|(id, _)| id == wanted)?;
        bytes(&value)
    }
}

/// Returns the encoded elements of a sequence, a set or a tagged value. yasna 0.6 panics if it skips one with a huge length.
fn elements(der: &[u8]) -> Option<Vec<Vec<u8>>> {
    let (mut content, []) = split_content(der)? else { return None };
    let mut all = Vec::new();
    while !content.is_empty() {
        let (_, rest) = split_content(content)?;
        all.push(content.split_off(..content.len() - rest.len())?.to_vec());
    }
    Some(all)
}

/// Returns the content of the first element, and the bytes after it.
fn split_content(der: &[u8]) -> Option<(&[u8], &[u8])> {
    const LONG_LENGTH: u8 = 0x80;
    const LONG_TAG: u8 = 0x1f;
    let (&[_, first], rest) = der.split_first_chunk().filter(|([tag, _], _)| tag & LONG_TAG != LONG_TAG)?;
    let Some(digits) = first.checked_sub(LONG_LENGTH) else { return rest.split_at_checked(first.into()) };
    let (digits, rest) = rest.split_at_checked(digits.into()).filter(|(digits, _)| !digits.is_empty())?;
    let length =
        digits.iter().try_fold(0_usize, |length, digit| Some(length.checked_mul(256)? | usize::from(*digit)))?;
    rest.split_at_checked(length)
}

/// Splits an extension, or an attribute of a name.
fn id_and_value(sequence: &[u8]) -> Option<(Vec<u64>, Vec<u8>)> {
    let mut parts = elements(sequence)?;
    let id = parse_ber(parts.first()?, |reader| reader.read_oid()).ok()?;
    Some((id.components().clone(), parts.pop()?))
}

fn bytes(der: &[u8]) -> Option<Vec<u8>> {
    parse_ber(der, |reader| reader.read_bytes()).ok()
}

fn string(der: &[u8]) -> Option<DnValue> {
    let value = parse_ber(der, |reader| reader.read_tagged_der()).ok()?;
    let text = str::from_utf8(value.value()).ok()?;
    match value.tag() {
        tags::TAG_UTF8STRING => Some(text.into()),
        tags::TAG_PRINTABLESTRING => text.try_into().ok().map(DnValue::PrintableString),
        tags::TAG_IA5STRING => text.try_into().ok().map(DnValue::Ia5String),
        _ => None,
    }
}

fn time(der: &[u8]) -> Option<OffsetDateTime> {
    let before_2050 = parse_ber(der, |reader| Ok(*reader.read_utctime()?.datetime()));
    before_2050.or_else(|_| parse_ber(der, |reader| Ok(*reader.read_generalized_time()?.datetime()))).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn huge_length_is_refused_at_each_level() {
        let mut der = [&[0x30, 0x88][..], &[0xff; 8]].concat();
        for _ in 0..4 {
            assert!(Fields::parse(&der).is_none());
            der = [&[0x30, der.len() as u8][..], &der].concat();
        }
    }
}
