//! Prints results as text for people, or as JSON for programs.

use std::{
    error::Error,
    fmt::{self, Display},
    future,
    io::{self, Write},
};

use clap::ValueEnum;
use serde::Serialize;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    Text,
    Json,
}

/// Ends a command that prints a stream, because the reader of its pipe, such as `head`, has gone. This is no failure.
#[derive(Debug)]
pub(crate) struct ReaderGone;

impl Display for ReaderGone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("stdout is closed")
    }
}

impl Error for ReaderGone {}

/// Returns `result` in a format.
pub(crate) fn formatted(format: Format, result: &(impl Display + Serialize)) -> io::Result<String> {
    Ok(match format {
        Format::Text => printable(&result.to_string()),
        Format::Json => serde_json::to_string(result)?,
    })
}

/// Prints `result` and a line break to stdout.
pub(crate) fn print(format: Format, result: &(impl Display + Serialize)) -> io::Result<()> {
    print_line(&formatted(format, result)?)
}

/// Prints `text` and a line break to stdout. Succeeds without a reader, so that the command keeps its exit code.
pub(crate) fn print_line(text: &str) -> io::Result<()> {
    write_line(io::stdout(), text)
}

/// Prints one of a stream of results to stdout. Fails with [`ReaderGone`] if the reader has closed the pipe.
pub(crate) fn print_item(text: &str) -> Result<(), Box<dyn Error>> {
    match writeln!(io::stdout(), "{text}") {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Err(ReaderGone.into()),
        result => Ok(result?),
    }
}

/// Waits until the reader of stdout has gone. Never completes for a file, or if the system does not report this. Then
/// [`print_item`] notices it.
pub(crate) async fn reader_gone() -> ReaderGone {
    #[cfg(unix)]
    {
        use std::os::fd::AsFd;

        use tokio::{
            io::{Interest, Ready},
            net::unix::pipe::Sender,
        };

        // Unlike the checked constructor, this leaves stdout in blocking mode. Nothing is written through the copy.
        if let Ok(stdout) = io::stdout().as_fd().try_clone_to_owned().and_then(Sender::from_owned_fd_unchecked)
            && stdout.ready(Interest::ERROR).await.is_ok_and(Ready::is_error)
        {
            return ReaderGone;
        }
    }
    future::pending().await
}

/// Prints each warning to stderr.
pub(crate) fn print_warnings(warnings: impl IntoIterator<Item = String>) -> io::Result<()> {
    warnings.into_iter().try_for_each(|warning| write_line(io::stderr(), &format!("warning: {}", cell(&warning))))
}

/// Prints a note to stderr.
pub(crate) fn print_note(note: &str) -> io::Result<()> {
    write_line(io::stderr(), &format!("note: {}", printable(note)))
}

fn write_line(mut output: impl Write, text: &str) -> io::Result<()> {
    match writeln!(output, "{text}") {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        result => result,
    }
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
