//! Finds the guide of a JSON entry whose key the director's types write differently: an alias, or a UUID in uppercase.

use std::collections::BTreeMap;

use super::{
    JsonTokens,
    from_json::{known_entries, string},
};
use crate::wire::codec::{
    marker::SOME_NIL,
    untyped::{Entry, Token},
};

/// The values of a guide's map that no key of the JSON object names.
pub(super) struct Unnamed<'a> {
    /// The values, by their keys in lowercase.
    values: BTreeMap<String, &'a [u8]>,
    searches_left: usize,
}

impl<'a> Unnamed<'a> {
    /// Takes the entries that the earlier keys have left. `tokens` is at the value of the current key.
    pub(super) fn new(known: &BTreeMap<String, Entry<'a>>, mut tokens: JsonTokens<'_>) -> Self {
        let mut known = known.clone();
        tokens.value();
        for name in tokens.entries().filter_map(|(key, _)| string(key).ok()) {
            known.remove(&name);
        }
        let values = known.into_iter().map(|(name, (_, value))| (name.to_lowercase(), value)).collect();
        Self { values, searches_left: SEARCHES_MAX }
    }

    /// Returns the guide for the entry `name`, whose value is next in `tokens`.
    pub(super) fn take(&mut self, name: &str, mut tokens: JsonTokens<'_>) -> Option<&'a [u8]> {
        if let Some(value) = self.values.remove(&name.to_lowercase()) {
            return Some(value);
        }
        // The form of another scalar needs no guide.
        let text = Some(tokens.value()).filter(|text| matches!(text, [b'{' | b'[' | b'n', ..]))?;
        self.searches_left = self.searches_left.checked_sub(1)?;
        let scores = self.values.iter().take(CANDIDATES_MAX).map(|(name, guide)| (resemblance(text, guide), name));
        let (_, best) = scores.filter(|(score, _)| *score > 0).max()?;
        self.values.remove(&best.clone())
    }
}

/// Returns the number of parts that a JSON value has in common with a guide.
fn resemblance(text: &[u8], guide: &[u8]) -> usize {
    let mut tokens = JsonTokens(text);
    let length = match (tokens.token(), Token::of(guide)) {
        (b"{", Some(Token::Map(1..))) => {
            let known = known_entries(Some(guide)).unwrap_or_default();
            let keys = tokens.entries().take(known.len());
            return keys.filter(|(key, _)| string(key).is_ok_and(|name| known.contains_key(&name))).count();
        }
        (b"[", Some(Token::Array(length))) => length as usize,
        (b"[", Some(Token::Binary(bytes))) => bytes.len(),
        (token, _) => return usize::from(token == b"null" && guide == SOME_NIL),
    };
    let elements = std::iter::from_fn(|| tokens.has_next().then(|| tokens.value()));
    if elements.take(length + 1).count() == length { length } else { 0 }
}

/// These limit the work for an object with many unknown keys.
const SEARCHES_MAX: usize = 16;
const CANDIDATES_MAX: usize = 64;
