//! Formats errors in service definitions like rustc.

use std::fmt;
use std::path::{Path, PathBuf};

/// An error with its location in the source.
pub(crate) struct Diagnostic {
    message: String,
    path: PathBuf,
    /// The line number, starting at 1.
    line: usize,
    /// The column in characters, starting at 0.
    column: usize,
    /// The number of characters to mark.
    length: usize,
    /// The source line.
    text: String,
}

impl Diagnostic {
    /// Returns a diagnostic for each error that is combined in `error`.
    pub(crate) fn all(error: syn::Error, path: &Path, source: &str) -> Vec<Self> {
        error.into_iter().map(|error| Self::of(&error, path, source)).collect()
    }

    pub(crate) fn message(&self) -> &str {
        &self.message
    }

    fn of(error: &syn::Error, path: &Path, source: &str) -> Self {
        let start = error.span().start();
        let end = error.span().end();
        let text = source.lines().nth(start.line.saturating_sub(1)).unwrap_or_default();
        // An error that spans several lines is marked up to the end of the first line.
        let last = if end.line == start.line { end.column } else { text.chars().count() };
        Self {
            message: error.to_string(),
            path: path.to_owned(),
            line: start.line,
            column: start.column,
            length: last.saturating_sub(start.column).max(1),
            text: text.to_owned(),
        }
    }
}

impl fmt::Display for Diagnostic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { message, path, line, column, length, text } = self;
        let margin = line.to_string().len();
        writeln!(f, "{message}")?;
        writeln!(f, "{:margin$}--> {}:{line}:{}", "", path.display(), column + 1)?;
        writeln!(f, "{:margin$} |", "")?;
        writeln!(f, "{line} | {text}")?;
        write!(f, "{:margin$} | {:column$}{:^<length$}", "", "", "")
    }
}
