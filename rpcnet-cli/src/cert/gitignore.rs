//! Makes Git ignore the keys in a folder.

use std::{
    fs::{self, File},
    io::{self, Write},
    path::Path,
};

/// Matches the name of every key.
const PATTERN: &str = "*-key.pem";

/// Appends the pattern to the `.gitignore` at `path`, unless it is in force. The last matching line of the nearest file
/// decides, so no other file can undo it.
pub(super) fn ignore_keys(path: &Path) -> io::Result<()> {
    if path.is_symlink() {
        return Err(io::Error::other("it is a link, which Git does not follow"));
    }
    let bytes = match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        bytes => bytes?,
    };
    let text = String::from_utf8_lossy(&bytes);
    if text.lines().rev().take_while(|line| !line.starts_with('!')).any(|line| line == PATTERN) {
        return Ok(());
    }
    let line_end = if text.contains("\r\n") { "\r\n" } else { "\n" };
    let separator = if text.is_empty() || text.ends_with('\n') { "" } else { line_end };
    let mut file = File::options().append(true).create(true).open(path)?;
    file.write_all(format!("{separator}{PATTERN}{line_end}").as_bytes())
}
