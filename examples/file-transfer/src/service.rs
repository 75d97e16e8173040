//! The service definition: files are transferred as streams of chunks, starting at any offset.

use std::{
    path::{Component, Path},
    time::Duration,
};

use blake3::Hash;
use bytes::Bytes;
use rpcnet::{ClassifiedError, ErrorClass, prelude::*};
use serde::{Deserialize, Serialize};

/// The name, size and digest of a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileInfo {
    /// The file name without a directory.
    pub name: String,
    /// The size in bytes.
    pub bytes: u64,
    /// The BLAKE3 digest of the content.
    pub digest: Hash,
}

/// The error of a transfer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FileError {
    /// The name is invalid, for example because it contains a directory.
    BadName(String),
    /// The file does not exist.
    NotFound(String),
    /// The offset is beyond the end of the partial upload.
    Gap,
    /// The number of bytes differs from the announced size.
    WrongSize,
    /// The content does not have the announced digest, and was deleted.
    WrongDigest,
    /// The upload was interrupted. The received part is kept, so that the upload can be resumed.
    Interrupted(String),
    /// The server failed to read or write a file.
    Disk(String),
}

impl ClassifiedError for FileError {
    fn class(&self) -> ErrorClass {
        match self {
            Self::BadName(_) | Self::WrongSize | Self::WrongDigest | Self::Interrupted(_) => ErrorClass::Invalid,
            Self::NotFound(_) => ErrorClass::NotFound,
            Self::Gap => ErrorClass::Conflict,
            Self::Disk(_) => ErrorClass::Internal,
        }
    }
}

/// Stores files.
#[rpcnet::service]
pub trait Files {
    /// Returns the number of received bytes of a partial upload, which is the offset for resuming it.
    #[rpc(idempotent)]
    async fn received(&self, digest: Hash) -> Result<u64, FileError>;

    /// Uploads a file, starting at `offset`. The file becomes visible when it is complete and its digest is correct.
    async fn upload(&self, file: FileInfo, offset: u64, chunks: Streaming<Bytes>) -> Result<(), FileError>;

    /// Returns the size and digest of a file.
    #[rpc(idempotent, timeout = "5m")]
    async fn describe(&self, name: String) -> Result<FileInfo, FileError>;

    /// Downloads a file, starting at `offset`.
    async fn download(
        &self,
        name: String,
        offset: u64,
    ) -> Result<impl Stream<Item = Result<Bytes, FileError>>, FileError>;
}

/// Returns `name` if it is a plain file name, which cannot refer to a hidden file or a file outside the directory.
pub fn checked(name: &str) -> Result<&str, FileError> {
    let mut components = Path::new(name).components();
    let is_one =
        matches!((components.next(), components.next()), (Some(Component::Normal(only)), None) if only == name);
    // Also rejects the path separators of other operating systems, because the file may later be stored on such a
    // system.
    if is_one && !name.starts_with('.') && !name.contains(['/', '\\', ':', '\0']) {
        return Ok(name);
    }
    Err(FileError::BadName(name.to_owned()))
}

/// The idle timeout of connections. If a client crashes, the server ends its upload after this time. Only then can the
/// upload be resumed.
pub const SILENCE_MAX: Duration = Duration::from_secs(5);

impl From<std::io::Error> for FileError {
    fn from(error: std::io::Error) -> Self {
        Self::Disk(error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_outside_of_the_directory_are_refused() {
        for name in ["", ".", "..", "/", "/etc/passwd", "../up", "a/b", "a/", "./a", "a\\b", "c:a", ".hidden", "a\0"] {
            assert_eq!(checked(name), Err(FileError::BadName(name.to_owned())));
        }
    }

    #[test]
    fn plain_names_are_accepted() {
        for name in ["a", "a.tar.gz", "two words", "ünï", "a..b"] {
            assert_eq!(checked(name), Ok(name));
        }
    }
}
