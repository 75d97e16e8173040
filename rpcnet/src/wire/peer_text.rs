//! Escapes text from peers before it is used in errors and logs.

use std::{fmt::Display, io::Write};

/// Returns the start of `text`, with control characters escaped, so that it cannot forge log lines.
pub(crate) fn printable(text: &str) -> String {
    let mut printable = String::new();
    for (index, character) in text.chars().enumerate() {
        if index == CHARS_MAX {
            printable.push('…');
            break;
        }
        match character.is_control() {
            true => printable.extend(character.escape_default()),
            false => printable.push(character),
        }
    }
    printable
}

/// Returns the [`printable`] text of `value`, without formatting more of it than that needs.
pub(crate) fn printable_start(value: &dyn Display) -> String {
    let mut start = [0_u8; (CHARS_MAX + 1) * char::MAX.len_utf8()];
    let mut free = &mut start[..];
    // This fails when the buffer is full.
    let _ = write!(free, "{value}");
    let free_bytes = free.len();
    printable(&String::from_utf8_lossy(&start[..start.len() - free_bytes]))
}

/// The maximum number of characters of text from a peer, which is enough for a few sentences.
const CHARS_MAX: usize = 500;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped_and_long_text_is_shortened() {
        assert_eq!(printable("unknown variant `ä`"), "unknown variant `ä`");
        assert_eq!(printable("a\nERROR forged\x1b[0m"), r"a\nERROR forged\u{1b}[0m");
        assert_eq!(printable(&"a".repeat(10_000)).chars().count(), CHARS_MAX + 1);
    }

    #[test]
    fn the_start_of_a_value_is_that_of_its_whole_text() {
        for character in ["a", "€", "😀"] {
            for text in [0, CHARS_MAX, CHARS_MAX + 1, 10_000].map(|count| character.repeat(count)) {
                assert_eq!(printable_start(&text), printable(&text));
            }
        }
    }
}
