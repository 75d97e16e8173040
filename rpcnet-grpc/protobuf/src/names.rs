//! Spells Rust's names in Protobuf, and compares the names of both sides.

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

/// Returns the candidate with this name. One with the same words precedes one that only has the same letters.
pub(crate) fn find<T: Clone>(candidates: &[T], name_of: impl Fn(&T) -> &str, name: &str) -> Option<T> {
    [str::to_owned, snake, key].into_iter().find_map(|spell: fn(&str) -> String| {
        let wanted = spell(name);
        candidates.iter().find(|candidate| spell(name_of(candidate)) == wanted).cloned()
    })
}
