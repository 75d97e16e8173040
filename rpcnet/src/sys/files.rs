//! Reads the files that people write: settings, certificates, keys, tokens and lock files.

use std::{
    fs::File,
    io::{self, Read},
    path::Path,
};

/// Reads a file without changing its content.
///
/// # Errors
///
/// Fails if the file can't be read, or is larger than 16 MiB.
pub fn read_bytes(path: &Path) -> io::Result<Vec<u8>> {
    bounded(open(path)?)
}

/// Reads a text file, and removes its byte order mark.
///
/// # Errors
///
/// Fails like [`read_bytes`], and if the file is not encoded as UTF-8.
pub fn read_text(path: &Path) -> io::Result<String> {
    text_of(open(path)?)
}

/// Reads text like [`read_text`], from an open file or from memory.
///
/// # Errors
///
/// Fails like [`read_text`].
pub fn text_of(reader: impl Read) -> io::Result<String> {
    let bytes = bounded(reader)?;
    let text = str::from_utf8(&bytes).map_err(|error| {
        let line = 1 + bytes.iter().take(error.valid_up_to()).filter(|byte| **byte == b'\n').count();
        io::Error::new(io::ErrorKind::InvalidData, format!("line {line} is not valid UTF-8: save the file as UTF-8"))
    })?;
    Ok(without_mark(text).to_owned())
}

/// Removes the byte order mark from the text of a file, which a program may have read itself.
pub fn without_mark(text: &str) -> &str {
    text.trim_start_matches('\u{feff}')
}

fn open(path: &Path) -> io::Result<File> {
    File::open(path).map_err(|error| match find_mistake(path) {
        Some(mistake) => io::Error::new(io::ErrorKind::NotFound, mistake),
        None => error,
    })
}

/// Refuses a URL or a leading `~` in place of a path, unless `directory` has an entry with such a name.
pub(crate) fn check_path(path: &Path, directory: &Path) -> Result<(), String> {
    let Some(reason) = path.to_str().and_then(path_mistake) else { return Ok(()) };
    let exists = path.components().next().is_some_and(|first| directory.join(first).exists());
    if exists { Ok(()) } else { Err(reason) }
}

/// Explains why a path is probably not meant as typed. The mistake may follow the directory of a
/// configuration file.
pub(crate) fn find_mistake(path: &Path) -> Option<String> {
    path.ancestors().filter_map(|directory| check_path(path.strip_prefix(directory).ok()?, directory).err()).last()
}

/// Names a socket that cannot be used in an error message. A mistyped path is replaced with its correction, because a
/// URL may contain a password.
#[cfg(any(feature = "tcp", linux))]
pub(crate) fn socket_name(path: &Path) -> String {
    find_mistake(path).map_or_else(|| format!("`{}`", path.display()), |mistake| format!("({mistake})"))
}

/// Explains why text is not a path. Repeats only local URLs, because others may contain a password.
fn path_mistake(text: &str) -> Option<String> {
    if text.starts_with("~/") {
        return Some("only a shell expands `~`: write the full path".to_owned());
    }
    let (scheme, rest) = text.split_once(':')?;
    if ["unix", "file"].iter().any(|local| scheme.eq_ignore_ascii_case(local)) {
        let path = rest.strip_prefix("//").unwrap_or(rest);
        return Some(format!("expected a path, not a URL: write `{path}`, without `{scheme}:`"));
    }
    // A single letter is a drive on Windows.
    let is_scheme =
        scheme.len() > 1 && scheme.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+-".contains(&byte));
    (is_scheme && rest.starts_with("//")).then(|| "expected a path, not a URL: name a file on this machine".to_owned())
}

/// Returns the path of a file with a secret, unless the path may be the secret itself, pasted into the wrong setting.
/// Only the path of an existing file, or one with a usual extension, is certain to be a path.
pub(crate) fn harmless_path(path: &Path) -> Option<&Path> {
    let is_usual =
        |extension| ["pem", "key", "crt", "cer", "cert", "der", "txt"].iter().any(|usual| extension == *usual);
    // A URL may contain a password.
    let is_url = path.to_string_lossy().contains("://");
    ((path.extension().is_some_and(is_usual) && !is_url) || path.exists()).then_some(path)
}

/// Names a file with a secret in an error message. The path is hidden if it may be the secret itself.
pub fn secret_file_name(path: &Path) -> String {
    harmless_path(path).map_or_else(|| HIDDEN_PATH.to_owned(), |path| format!("`{}`", path.display()))
}

fn bounded(reader: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    reader.take(BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > BYTES_MAX {
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, "it is larger than 16 MiB"));
    }
    Ok(bytes)
}

const HIDDEN_PATH: &str = "(its path is not shown, because it may be the secret itself)";

/// The maximum size of a file. The limit ends reads from devices such as `/dev/zero`.
const BYTES_MAX: u64 = 16 * 1024 * 1024;

#[cfg(test)]
mod tests {
    use super::*;

    fn error(bytes: &[u8]) -> String {
        text_of(bytes).expect_err("not UTF-8").to_string()
    }

    #[test]
    fn removes_the_byte_order_mark() {
        assert_eq!(text_of(&b"\xef\xbb\xbfa\r\n"[..]).expect("UTF-8"), "a\r\n");
    }

    #[test]
    fn errors_name_the_encoding() {
        assert_eq!(error(b"\xff\xfe[\0"), "line 1 is not valid UTF-8: save the file as UTF-8");
        assert!(error(b"a\nZ\xfcrich").starts_with("line 2 is not valid UTF-8"));
    }

    #[test]
    fn endless_input_is_refused() {
        assert_eq!(text_of(io::repeat(b' ')).expect_err("endless").to_string(), "it is larger than 16 MiB");
    }

    #[test]
    fn a_path_that_may_be_a_secret_is_hidden() {
        assert_eq!(secret_file_name(Path::new("missing/server.key")), "`missing/server.key`");
        assert_eq!(secret_file_name(Path::new("src")), "`src`");
        for secret in ["/MC4CAQAwBQYDK2Vw/BCIEI+=", "correct horse battery", "eyJhbGci.eyJzdWIi.SflKxwRJ"] {
            assert_eq!(secret_file_name(Path::new(secret)), HIDDEN_PATH);
        }
    }
}
