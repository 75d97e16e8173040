//! Conversions of URLs in the normalized form that Cargo writes.

use std::path::{MAIN_SEPARATOR, PathBuf};

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

/// Returns the `file://` URL of an absolute path.
pub(super) fn from_path(path: &str) -> String {
    const ENCODED: &AsciiSet =
        &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'.').remove(b'_').remove(b'~').remove(b':');
    let path = utf8_percent_encode(&path.replace(MAIN_SEPARATOR, "/"), ENCODED).to_string();
    // On Windows, a path starts with a drive.
    format!("file:///{}", path.strip_prefix('/').unwrap_or(&path))
}

/// Returns the path of a `file://` URL, or `None` if the URL has another scheme or is invalid.
pub(super) fn to_path(url: &str) -> Option<PathBuf> {
    let path = percent_decode_str(url.strip_prefix("file://")?).decode_utf8().ok()?;
    let has_drive = cfg!(windows) && matches!(path.as_bytes(), [b'/', _, b':', ..]);
    Some(if has_drive { &path[1..] } else { &*path }.into())
}

/// Removes the user name, the password and the query from a URL.
///
/// Keeps the user name of an SSH URL, because it selects the account, as in `git@`. In other URLs, it can be a token.
pub(super) fn without_credentials(url: &str) -> String {
    let url = url.split_once('?').map_or(url, |(url, _query)| url);
    let Some((scheme, rest)) = url.split_once("://") else { return url.to_owned() };
    let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    match authority.rsplit_once('@') {
        Some((credentials, host)) if scheme == "ssh" => {
            let user = credentials.split_once(':').map_or(credentials, |(user, _password)| user);
            format!("{scheme}://{user}@{host}{path}")
        }
        Some((_, host)) => format!("{scheme}://{host}{path}"),
        None => url.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encodes_and_decodes_special_characters_in_paths() {
        let path = "/a b/100%/#é?";
        let url = "file:///a%20b/100%25/%23%C3%A9%3F";
        assert_eq!(from_path(path), url);
        assert_eq!(to_path(url), Some(path.into()));
    }

    #[cfg(windows)]
    #[test]
    fn drive_follows_three_slashes() {
        assert_eq!(from_path(r"C:\a b\c"), "file:///C:/a%20b/c");
        assert_eq!(to_path("file:///C:/a%20b/c"), Some(r"C:\a b\c".into()));
    }

    #[test]
    fn percent_sign_without_digits_is_kept() {
        assert_eq!(to_path("file:///a%zz"), Some("/a%zz".into()));
    }

    #[test]
    fn rejects_invalid_file_urls() {
        for url in ["https://example.com/a", "file:///%FF"] {
            assert_eq!(to_path(url), None, "{url}");
        }
    }

    #[test]
    fn removes_credentials_but_keeps_the_ssh_account() {
        for (url, expected) in [
            ("https://ada:secret@example.com:8443/a.git", "https://example.com:8443/a.git"),
            ("https://secret@example.com/a", "https://example.com/a"),
            ("https://example.com/a?token=secret", "https://example.com/a"),
            ("ssh://git:secret@example.com/a", "ssh://git@example.com/a"),
            ("ssh://git@example.com/a", "ssh://git@example.com/a"),
            ("file:///home/ada@work/a", "file:///home/ada@work/a"),
        ] {
            assert_eq!(without_credentials(url), expected);
        }
    }
}
