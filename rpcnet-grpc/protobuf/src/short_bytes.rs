//! Copies and compares a few bytes at a time.
//!
//! A call of `memcpy` or `memcmp` takes longer than converting a field. These functions move whole words instead.

const WORD_BYTES: usize = size_of::<u128>();

/// Appends the first `count` bytes of `word`.
#[inline(always)]
fn append_first<const N: usize>(out: &mut Vec<u8>, word: [u8; N], count: usize) {
    let end = out.len() + count;
    out.extend_from_slice(&word);
    out.truncate(end);
}

/// Bytes that many messages contain, such as the encoded name of a field.
pub(crate) struct Literal {
    bytes: Vec<u8>,
    /// The first bytes, padded with zeros.
    word: [u8; WORD_BYTES],
    /// The bits of `word` that are not padding.
    mask: u128,
}

impl Literal {
    pub(crate) fn new(bytes: Vec<u8>) -> Self {
        let count = bytes.len().min(WORD_BYTES);
        let mut word = [0; WORD_BYTES];
        word[..count].copy_from_slice(&bytes[..count]);
        let mut mask = [0; WORD_BYTES];
        mask[..count].fill(u8::MAX);
        Self { bytes, word, mask: u128::from_ne_bytes(mask) }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    #[inline(always)]
    pub(crate) fn append_to(&self, out: &mut Vec<u8>) {
        if self.bytes.len() <= WORD_BYTES {
            append_first(out, self.word, self.bytes.len());
        } else {
            out.extend_from_slice(&self.bytes);
        }
    }

    /// Returns the rest of `input`, if it starts with these bytes.
    #[inline(always)]
    pub(crate) fn strip_from<'a>(&self, input: &'a [u8]) -> Option<&'a [u8]> {
        match input.first_chunk() {
            Some(start) if self.bytes.len() <= WORD_BYTES => {
                let is_equal = u128::from_ne_bytes(*start) & self.mask == u128::from_ne_bytes(self.word);
                is_equal.then(|| &input[self.bytes.len()..])
            }
            _ => input.strip_prefix(&self.bytes[..]),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn literals_of_any_length_are_copied_and_found_exactly() {
        let input: Vec<u8> = (1..=40).collect();
        for length in 1..=input.len() {
            let literal = Literal::new(input[..length].to_vec());
            let mut out = Vec::new();
            literal.append_to(&mut out);
            assert_eq!(out, input[..length]);
            for end in 0..=input.len() {
                assert_eq!(literal.strip_from(&input[..end]), input[..end].get(length..));
            }
            for changed in 0..length {
                let mut other = input.clone();
                other[changed] = 0;
                assert_eq!(literal.strip_from(&other), None);
            }
        }
    }
}
