//! Spells Rust's names in Protobuf, and compares the names of both sides.

use std::collections::BTreeMap;

use heck::{ToSnakeCase, ToUpperCamelCase};

/// The start of the line in a method's comment that names the message of its errors.
pub(crate) const ERROR_DETAIL: &str = "Error detail: ";

/// Replaces separators by `_`, and other characters that Protobuf forbids by their code points.
fn ascii(name: &str) -> String {
    let has_words = name.contains(char::is_alphanumeric);
    let spell = |letter: char| match letter {
        _ if letter.is_ascii_alphanumeric() => letter.to_string(),
        '_' | '-' | ' ' | '.' | '/' | ':' | '$' | '@' if has_words => "_".to_owned(),
        _ => format!("_u{:x}_", u32::from(letter)),
    };
    if name.is_empty() { "empty".to_owned() } else { name.chars().map(spell).collect() }
}

/// Returns a name in `snake_case`, which may start with a digit.
pub(crate) fn words(name: &str) -> String {
    ascii(name).to_snake_case()
}

/// Returns the name of a field.
pub(crate) fn snake(name: &str) -> String {
    let words = words(name);
    if words.starts_with(|first: char| first.is_ascii_digit()) { format!("x_{words}") } else { words }
}

/// Returns the name of a message, an enum, a service or a method. Generic arguments become further words.
pub(crate) fn pascal(name: &str) -> String {
    snake(&name.replace(|letter: char| letter.is_ascii_punctuation(), " ")).to_upper_camel_case()
}

/// Returns the prefix that `buf lint` expects for the values of an enum, including its last `_`.
pub(crate) fn value_prefix(enumeration: &str) -> String {
    let is_lowercase = |index: usize| enumeration.as_bytes().get(index).is_some_and(u8::is_ascii_lowercase);
    let mut prefix = String::new();
    for (index, letter) in enumeration.char_indices() {
        if index > 0 && letter.is_ascii_uppercase() && (is_lowercase(index - 1) || is_lowercase(index + 1)) {
            prefix.push('_');
        }
        prefix.push(letter.to_ascii_uppercase());
    }
    prefix + "_"
}

/// Returns the part of a name that is compared: its letters and digits in lowercase.
pub(crate) fn key(name: &str) -> String {
    snake(name).replace('_', "")
}

/// The spellings in which names are compared, starting with the best match.
const SPELLINGS: [fn(&str) -> String; 3] = [str::to_owned, snake, key];

/// Returns the candidate with this name. One with the same words precedes one that only has the same letters.
pub(crate) fn find<T: Clone>(candidates: &[T], name_of: impl Fn(&T) -> &str, name: &str) -> Option<T> {
    SPELLINGS.into_iter().find_map(|spell| {
        let wanted = spell(name);
        candidates.iter().find(|candidate| spell(name_of(candidate)) == wanted).cloned()
    })
}

/// Gives the results of [`find`] for many names, and spells the name of each candidate only once.
pub(crate) struct Index<'a, T> {
    /// The first candidate for each position in [`SPELLINGS`] and name in that spelling.
    first: BTreeMap<(usize, String), &'a T>,
}

impl<'a, T> Index<'a, T> {
    pub(crate) fn new(candidates: &'a [T], name_of: impl Fn(&T) -> &str) -> Self {
        let mut first = BTreeMap::new();
        for candidate in candidates {
            for spelling in spellings(name_of(candidate)) {
                first.entry(spelling).or_insert(candidate);
            }
        }
        Self { first }
    }

    pub(crate) fn find(&self, name: &str) -> Option<&'a T> {
        spellings(name).find_map(|spelling| self.first.get(&spelling).copied())
    }
}

fn spellings(name: &str) -> impl Iterator<Item = (usize, String)> {
    SPELLINGS.into_iter().map(move |spell| spell(name)).enumerate()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn index_finds_the_same_candidates_as_a_search() {
        let candidates = ["getall", "GetAll", "get_all", "Get_All", "put"].map(str::to_owned);
        let index = Index::new(&candidates, String::as_str);
        for name in ["get_all", "Get_All", "getAll", "GETALL", "ge_tall", "Put", "other", ""] {
            assert_eq!(index.find(name).cloned(), find(&candidates, String::as_str, name), "{name}");
        }
    }
}
