//! Reads PEM text from files or memory.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::pem_layout::{self, BEGIN};
use crate::ConfigError;
use crate::sys::{self, conversions, harmless_path};

/// A PEM file or PEM text with certificates or a private key.
///
/// Functions accept `impl Into<Pem>`, so these types can be passed directly:
///
/// | type | meaning |
/// |---|---|
/// | `&Path`, `PathBuf` | a PEM file |
/// | `&[u8]`, `Vec<u8>`, `include_bytes!(..)` | PEM text |
/// | `&str`, `String` | PEM text if it contains `-----BEGIN `, otherwise the path of a PEM file |
///
/// A file is read once, when the identity or configuration is built. DER is not supported: convert it with
/// `openssl x509 -inform der -in FILE -out FILE.pem`. Neither is PKCS #12 (`.p12` or `.pfx`): the output of
/// `openssl pkcs12 -in FILE -nodes -out FILE.pem` serves as both the certificate and the key.
///
/// Line breaks may be missing or written as `\n`, and comments are ignored. A file may have up to 16 MiB.
///
/// Errors and the `Debug` output never contain the text, which may be a private key. They contain a path only if the
/// file exists or has an extension such as `.pem`, because a key without its `-----BEGIN` line is taken for a path.
///
/// ```
/// use std::path::Path;
/// use rpcnet::Pem;
///
/// let file = Pem::from(Path::new("certs/ca.pem"));
/// let file_too = Pem::from("certs/ca.pem");
/// let text = Pem::from("-----BEGIN CERTIFICATE-----\n...");
/// assert_eq!(format!("{file_too:?}"), r#"Pem(file "certs/ca.pem")"#);
/// assert_eq!(format!("{text:?}"), "Pem(31 bytes)");
/// # let _ = file;
/// ```
#[derive(Clone)]
pub struct Pem(Source);

#[derive(Clone)]
enum Source {
    File(PathBuf),
    Memory(Vec<u8>),
}

/// The expected content of a PEM text, for error messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PemRole {
    /// A certificate chain.
    Certificate,
    /// A private key.
    PrivateKey,
    /// The certificates of trusted authorities.
    CaCertificate,
}

impl PemRole {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Certificate => "certificate",
            Self::PrivateKey => "private key",
            Self::CaCertificate => "CA certificate",
        }
    }
}

/// PEM text and its source. Does not implement `Debug`, because it may contain a private key.
pub struct PemText {
    pub(crate) role: PemRole,
    /// The name of the source in error messages: the file's path in backticks, or "the PEM given as bytes".
    pub origin: String,
    /// The text.
    pub bytes: Vec<u8>,
}

impl Pem {
    /// Reads the text and restores its layout, without decoding it.
    pub(crate) fn read(self, role: PemRole) -> Result<PemText, ConfigError> {
        let (origin, bytes) = match self.0 {
            Source::Memory(bytes) => (FROM_MEMORY.to_owned(), bytes),
            Source::File(path) => match sys::read_bytes(&path) {
                Ok(bytes) => (format!("`{}`", path.display()), bytes),
                Err(error) => {
                    let path = harmless_path(&path).map(Path::to_owned).unwrap_or_default();
                    return Err(ConfigError::Unreadable { role: role.name(), path, error: Arc::new(error) });
                }
            },
        };
        let not_pem =
            |reason: &str| ConfigError::certificate(format!("{origin} is not a PEM {}: {reason}", role.name()));
        if is_pkcs12(&bytes) {
            let content = if role == PemRole::CaCertificate { "-nokeys" } else { "-nodes" };
            return Err(not_pem(&format!(
                "it is PKCS #12 (.p12 or .pfx): convert it with `openssl pkcs12 -in FILE {content} -out FILE.pem`"
            )));
        }
        let restored = pem_layout::restore(&String::from_utf8_lossy(&bytes)).map_err(|reason| not_pem(&reason))?;
        // Without any section, the caller explains what the file contains instead.
        let bytes = if restored.is_empty() { bytes } else { restored.into_bytes() };
        Ok(PemText { role, origin, bytes })
    }

    /// Returns whether a string is PEM text instead of a path.
    pub(crate) fn is_text(text: &str) -> bool {
        text.contains(BEGIN)
    }
}

/// Returns whether the bytes start like PKCS #12: a SEQUENCE with the version 3 and another SEQUENCE (RFC 7292).
fn is_pkcs12(bytes: &[u8]) -> bool {
    const SEQUENCE: u8 = 0x30;
    /// The other bits of such a first byte count the further bytes of a length.
    const LONG_LENGTH: u8 = 0x80;
    const VERSION_3: [u8; 4] = [0x02, 0x01, 0x03, SEQUENCE];
    let [SEQUENCE, length, rest @ ..] = bytes else { return false };
    rest.get(usize::from(length.saturating_sub(LONG_LENGTH))..).is_some_and(|content| content.starts_with(&VERSION_3))
}

impl fmt::Debug for Pem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Source::File(path) if harmless_path(path).is_some() => write!(f, "Pem(file {path:?})"),
            Source::File(_) => f.write_str("Pem(missing file)"),
            Source::Memory(bytes) => write!(f, "Pem({} bytes)", bytes.len()),
        }
    }
}

conversions! { Pem:
    |path: &Path| Self(Source::File(path.to_owned()));
    |path: PathBuf| Self(Source::File(path));
    |path: &PathBuf| Self(Source::File(path.clone()));
    |bytes: Vec<u8>| Self(Source::Memory(bytes));
    |bytes: &[u8]| Self(Source::Memory(bytes.to_vec()));
    /// Treats the string as PEM text if it contains `-----BEGIN `, and as a path otherwise.
    |text: String| if Self::is_text(&text) { text.into_bytes().into() } else { PathBuf::from(text).into() };
    /// Treats the string as PEM text if it contains `-----BEGIN `, and as a path otherwise.
    |text: &str| text.to_owned().into();
    /// Treats the string as PEM text if it contains `-----BEGIN `, and as a path otherwise.
    |text: &String| text.clone().into();
}

/// Accepts the result of `include_bytes!`.
impl<const N: usize> From<&[u8; N]> for Pem {
    fn from(bytes: &[u8; N]) -> Self {
        Self(Source::Memory(bytes.to_vec()))
    }
}

const FROM_MEMORY: &str = "the PEM given as bytes";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_string_without_a_begin_line_is_a_path() {
        assert_eq!(format!("{:?}", Pem::from("a/b.pem")), "Pem(file \"a/b.pem\")");
        assert_eq!(format!("{:?}", Pem::from("# note\n-----BEGIN X-----".to_owned())), "Pem(24 bytes)");
    }

    #[test]
    fn a_read_error_names_the_file_and_its_purpose() {
        let Err(error) = Pem::from("nowhere/key.pem").read(PemRole::PrivateKey) else { panic!("read a missing file") };
        let message = error.to_string();
        assert!(message.contains("private key file `nowhere/key.pem`"), "{message}");
    }

    #[test]
    fn a_directory_cannot_be_read() {
        let read = Pem::from(std::env::temp_dir()).read(PemRole::Certificate);
        assert!(matches!(read, Err(ConfigError::Unreadable { .. })));
    }

    #[cfg(unix)]
    #[test]
    fn reading_stops_at_the_maximum_size() {
        let Err(error) = Pem::from(Path::new("/dev/zero")).read(PemRole::Certificate) else { panic!("read endlessly") };
        assert!(error.to_string().contains("larger than"), "{error}");
    }
}
