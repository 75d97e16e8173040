//! Finds the guides of an array's elements if the director's types have reordered them, as a set does.
//!
//! An element and its guide need not be equal: one may have unknown fields, and the other defaults. So they are compared
//! only by the parts that occur equally often in both arrays. Elements that these do not distinguish keep their order.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, VecDeque},
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash},
    iter,
    ops::Range,
};

use super::{
    JsonTokens, enter_container, float,
    from_json::{parse, string},
    integer, key_text,
};
use crate::wire::codec::{
    ValueMemory,
    decode::DecodeError,
    marker::*,
    untyped::{Token, Tokens},
};

/// The parts of the latest outermost array in both formats. The arrays within it use them too, so each is read once.
#[derive(Default)]
pub(super) struct Pairing {
    text: Parts,
    message: Parts,
    /// The addresses of that array's text.
    covered: Range<usize>,
}

/// The guide of each element, or `None` if the array has only scalars.
type Guides<'g> = Option<Vec<Option<&'g [u8]>>>;

impl Pairing {
    /// Returns the guides for a JSON array. Both arguments are at their first element.
    pub(super) fn for_text<'g>(
        &mut self,
        source: JsonTokens<'_>,
        guide: Tokens<'g>,
        length: u32,
        memory: &ValueMemory<'_>,
    ) -> Result<Guides<'g>, DecodeError> {
        if !self.prepare(source, guide, length, memory)? {
            return Ok(None);
        }
        Ok(Some(pair(text_elements(source), &self.text, message_elements(guide, length), &self.message)))
    }

    /// Returns the guides for a MessagePack array. Both arguments are at their first element.
    pub(super) fn for_message<'g>(
        &mut self,
        source: Tokens<'_>,
        length: u32,
        guide: JsonTokens<'g>,
        memory: &ValueMemory<'_>,
    ) -> Result<Guides<'g>, DecodeError> {
        if !self.prepare(guide, source, length, memory)? {
            return Ok(None);
        }
        Ok(Some(pair(message_elements(source, length), &self.message, text_elements(guide), &self.text)))
    }

    /// Finds the parts of an array unless they are known, and returns whether it has elements to pair.
    fn prepare(
        &mut self,
        mut text: JsonTokens<'_>,
        mut message: Tokens<'_>,
        length: u32,
        memory: &ValueMemory<'_>,
    ) -> Result<bool, DecodeError> {
        let is_container = |element: &[u8]| matches!(element, [b'[' | b'{', ..]);
        let has_several = length > 1 || text_elements(text).nth(1).is_some();
        if length == 0 || !has_several || !text_elements(text).any(is_container) {
            return Ok(false);
        }
        let start = address(text.0);
        if self.covered.contains(&start) {
            return Ok(true);
        }
        (self.text, self.message) = Default::default();
        while text.has_next() {
            self.text.add_text(&mut text, 0, memory, 0)?;
        }
        for _ in 0..length {
            self.message.add_message(&mut message, 0, memory, 0)?;
        }
        self.covered = start..address(text.0);
        let mut surplus = HashMap::<u64, isize>::new();
        for (parts, sign) in [(&self.text, 1), (&self.message, -1)] {
            for &(_, part) in &parts.0 {
                *surplus.entry(part).or_default() += sign;
            }
        }
        for parts in [&mut self.text, &mut self.message] {
            parts.0.retain(|(_, part)| surplus.get(part) == Some(&0));
            parts.accumulate();
        }
        Ok(true)
    }
}

/// Gives each source the first free guide with its fingerprint, or else the first guide that fits no source.
fn pair<'s, 'g>(
    sources: impl Iterator<Item = &'s [u8]>,
    of_sources: &Parts,
    guides: impl Iterator<Item = &'g [u8]>,
    of_guides: &Parts,
) -> Vec<Option<&'g [u8]>> {
    let sources: Vec<_> = sources.collect();
    let mut free: BTreeSet<_> =
        guides.enumerate().map(|(index, guide)| (of_guides.fingerprint(guide), index, guide)).collect();
    let take = |source: &&[u8]| {
        let fingerprint = of_sources.fingerprint(source);
        let found = *free.range((fingerprint, 0, &[][..])..).next().filter(|found| found.0 == fingerprint)?;
        free.take(&found).map(|(_, _, guide)| guide)
    };
    let mut paired: Vec<_> = sources.iter().map(take).collect();
    if paired.contains(&None) {
        let mut rest: VecDeque<_> = free.into_iter().map(|(_, index, guide)| (index, guide)).collect();
        rest.make_contiguous().sort_unstable();
        // A set has one guide for equal sources.
        let mut earlier = BTreeMap::new();
        for (source, guide) in sources.into_iter().zip(&mut paired) {
            *guide =
                guide.or_else(|| rest.pop_front().map(|(_, guide)| guide)).or_else(|| earlier.get(source).copied());
            earlier.extend(guide.filter(|guide| guide.len() / REUSED_RATIO_MAX < source.len()).map(|it| (source, it)));
        }
    }
    paired
}

/// How much larger than its source a guide may be if it is used again. This keeps the work proportional to the sources.
const REUSED_RATIO_MAX: usize = 16;

/// The address and the hash of each container and of each scalar in a map, in the order of their addresses.
///
/// A hash covers the keys that lead to the part. That of an array also covers its scalars, in any order.
#[derive(Default)]
struct Parts(Vec<(usize, u64)>);

impl Parts {
    /// Adds the next value if it is a container. Otherwise, returns its hash.
    fn add_text(
        &mut self,
        tokens: &mut JsonTokens<'_>,
        path: u64,
        memory: &ValueMemory<'_>,
        depth: u16,
    ) -> Result<Option<u64>, DecodeError> {
        let token = tokens.token();
        match token {
            b"{" | b"[" => {}
            [b'"', ..] => return Ok(Some(hash(string(token).unwrap_or_default().as_bytes()))),
            _ => {
                let number = parse::<i128>(token).map(hash).or_else(|| parse(token).map(hash_of_float));
                return Ok(Some(number.unwrap_or_else(|| hash(token))));
            }
        }
        let (depth, index, mut scalars) = (enter_container(memory, depth)?, self.0.len(), 0_u64);
        self.0.push((address(token), 0));
        while tokens.has_next() {
            if token == b"{" {
                let path = hash((path, string(tokens.token()).ok()));
                let start = address(tokens.0);
                let scalar = self.add_text(tokens, path, memory, depth)?;
                self.0.extend(scalar.map(|scalar| (start, hash((path, scalar)))));
            } else {
                scalars = scalars.wrapping_add(self.add_text(tokens, hash(path), memory, depth)?.unwrap_or(0));
            }
        }
        tokens.token();
        self.0[index].1 = hash((path, scalars));
        Ok(None)
    }

    /// Does the same as [`Parts::add_text`] for MessagePack.
    fn add_message(
        &mut self,
        tokens: &mut Tokens<'_>,
        path: u64,
        memory: &ValueMemory<'_>,
        depth: u16,
    ) -> Result<Option<u64>, DecodeError> {
        let (start, token) = (address(tokens.0), tokens.token()?);
        let (length, mut scalars) = match token {
            Token::Map(length) | Token::Array(length) => (length, 0),
            Token::Binary(bytes) => (0, bytes.iter().map(|&byte| hash(i128::from(byte))).fold(0, u64::wrapping_add)),
            Token::Text(text) => return Ok(Some(hash(text))),
            Token::Scalar(scalar) => return Ok(Some(hash_of_scalar(scalar))),
            Token::Row(_) => return Err(DecodeError::Marker(ROW)),
        };
        let (depth, index) = (enter_container(memory, depth)?, self.0.len());
        self.0.push((start, 0));
        for _ in 0..length {
            if matches!(token, Token::Map(_)) {
                let path = hash((path, key_text(tokens.value()?).ok()));
                let start = address(tokens.0);
                let scalar = self.add_message(tokens, path, memory, depth)?;
                self.0.extend(scalar.map(|scalar| (start, hash((path, scalar)))));
            } else {
                scalars = scalars.wrapping_add(self.add_message(tokens, hash(path), memory, depth)?.unwrap_or(0));
            }
        }
        self.0[index].1 = hash((path, scalars));
        Ok(None)
    }

    /// Replaces each hash with the sum of all up to it, so that a fingerprint needs no loop.
    fn accumulate(&mut self) {
        let mut sum = 0_u64;
        for (_, part) in &mut self.0 {
            sum = sum.wrapping_add(*part);
            *part = sum;
        }
    }

    /// Returns the sum of the hashes within an element.
    fn fingerprint(&self, element: &[u8]) -> u64 {
        let sum_before = |end| self.0[..self.0.partition_point(|part| part.0 < end)].last().map_or(0, |part| part.1);
        sum_before(address(element) + element.len()).wrapping_sub(sum_before(address(element)))
    }
}

fn text_elements(mut tokens: JsonTokens<'_>) -> impl Iterator<Item = &[u8]> {
    iter::from_fn(move || tokens.has_next().then(|| tokens.value()))
}

fn message_elements(mut tokens: Tokens<'_>, length: u32) -> impl Iterator<Item = &[u8]> {
    (0..length).map_while(move |_| tokens.value().ok())
}

fn address(bytes: &[u8]) -> usize {
    bytes.as_ptr().addr()
}

/// Returns the hash that the JSON text of a [`Token::Scalar`] has.
fn hash_of_scalar(scalar: &[u8]) -> u64 {
    match (scalar, float(scalar)) {
        ([FALSE], _) => hash("false".as_bytes()),
        ([TRUE], _) => hash("true".as_bytes()),
        (_, Some(number)) if number.is_finite() => hash_of_float(number),
        ([NIL] | [FIX_EXT_1, ..], _) | (_, Some(_)) => hash("null".as_bytes()),
        _ => integer::<i128>(scalar).map_or(0, hash),
    }
}

/// A type may read an integer as a float, and round a float to 32 bits.
fn hash_of_float(number: f64) -> u64 {
    if number.fract() == 0.0 { hash(number as i128) } else { hash((number as f32).to_bits()) }
}

fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}
