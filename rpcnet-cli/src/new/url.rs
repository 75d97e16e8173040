//! Conversions of URLs in the normalized form that Cargo writes.

use std::path::{MAIN_SEPARATOR, PathBuf};

/// Returns the `file://` URL of an absolute path.
pub(super) fn from_path(path: &str) -> String {
    let encode = |byte: u8| {
        let plain = byte.is_ascii_alphanumeric() || b"/-._~:".contains(&byte);
        if plain { char::from(byte).to_string() } else { format!("%{byte:02X}") }
    };
    let path: String = path.replace(MAIN_SEPARATOR, "/").bytes().map(encode).collect();
    // On Windows, a path starts with a drive.
    format!("file:///{}", path.strip_prefix('/').unwrap_or(&path))
}

/// Returns the path of a `file://` URL, or `None` if the URL has another scheme or is invalid.
pub(super) fn to_path(url: &str) -> Option<PathBuf> {
    let mut parts = url.strip_prefix("file://")?.split('%');
    let mut path = parts.next()?.as_bytes().to_vec();
    for part in parts {
        let (digits, rest) = part.split_at_checked(2)?;
        path.push(u8::from_str_radix(digits, 16).ok()?);
        path.extend(rest.bytes());
    }
    let path = String::from_utf8(path).ok()?;
    let has_drive = cfg!(windows) && matches!(path.as_bytes(), [b'/', _, b':', ..]);
    Some(if has_drive { &path[1..] } else { &path }.into())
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
    fn rejects_invalid_file_urls() {
        for url in ["https://example.com/a", "file:///a%2", "file:///a%zz", "file:///%FF"] {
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
