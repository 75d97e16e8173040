//! Prints results as text for people, or as JSON for programs.

use std::{
    fmt::Display,
    io::{self, Write},
};

use clap::ValueEnum;
use serde::Serialize;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    Text,
    Json,
}

/// Prints `result` and a line break to stdout.
pub(crate) fn print(format: Format, result: &(impl Display + Serialize)) -> io::Result<()> {
    let text = match format {
        Format::Text => printable(&result.to_string()),
        Format::Json => serde_json::to_string(result)?,
    };
    print_line(&text)
}

/// Prints `text` and a line break to stdout.
pub(crate) fn print_line(text: &str) -> io::Result<()> {
    match writeln!(io::stdout(), "{text}") {
        // The reader of a pipe, such as `head`, has stopped reading. This is not an error.
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        result => result,
    }
}

/// Prints each warning to stderr.
pub(crate) fn print_warnings(warnings: impl IntoIterator<Item = String>) -> io::Result<()> {
    warnings.into_iter().try_for_each(|warning| writeln!(io::stderr(), "warning: {}", cell(&warning)))
}

/// Escapes control characters except for line breaks. The text may come from a server, and could otherwise control the
/// terminal.
pub(crate) fn printable(text: &str) -> String {
    let mut printable = String::with_capacity(text.len());
    for character in text.chars() {
        // The second group reverses the direction of text.
        let is_control =
            character.is_control() || matches!(character, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        if is_control && character != '\n' {
            printable.extend(character.escape_default());
        } else {
            printable.push(character);
        }
    }
    printable
}

/// Escapes text from a peer for a table or list, in which a line break would forge a row.
pub(crate) fn cell(text: &str) -> String {
    printable(text).replace('\n', "\\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped() {
        assert_eq!(printable("ä\n\x1b[0m\u{9b}"), "ä\n\\u{1b}[0m\\u{9b}");
    }
}
