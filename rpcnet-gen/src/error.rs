//! The error type of code generation.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

use crate::diagnostic::Diagnostic;

/// An error that occurred during code generation. No file was changed, unless writing a file failed.
///
/// `Debug` prints the same text as `Display`, so that the output of a panicking build script is readable.
pub struct Error(pub(crate) Kind);

pub(crate) enum Kind {
    NoInput,
    MissingInput(PathBuf),
    Io { action: &'static str, path: PathBuf, source: io::Error },
    NoService(PathBuf),
    Refused(Vec<Diagnostic>),
    SameFolder { folder: String, inputs: [PathBuf; 2] },
    Foreign(Vec<PathBuf>),
}

impl Error {
    pub(crate) fn io(action: &'static str, path: &Path, source: io::Error) -> Self {
        Self(Kind::Io { action, path: path.to_owned(), source })
    }

    pub(crate) fn reading(path: &Path, source: io::Error) -> Self {
        if source.kind() == io::ErrorKind::NotFound {
            Self(Kind::MissingInput(path.to_owned()))
        } else {
            Self::io("read", path, source)
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Kind::NoInput => f.write_str("no input: pass a service definition, such as `src/greeting.rpc.rs`"),
            Kind::MissingInput(path) => write!(f, "Input file '{}' does not exist", path.display()),
            Kind::Io { action, path, source } => write!(f, "cannot {action} `{}`: {source}", path.display()),
            Kind::NoService(path) => {
                let path = path.display();
                write!(f, "`{path}` defines no service: put `#[rpcnet::service]` on a trait outside of any `mod`")
            }
            Kind::Refused(diagnostics) => separated(f, diagnostics),
            Kind::SameFolder { folder, inputs: [first, second] } => {
                let first = first.display();
                let second = second.display();
                write!(
                    f,
                    "`{first}` and `{second}` both define a service with the directory `{folder}`: rename one of them"
                )
            }
            Kind::Foreign(paths) => foreign(f, paths),
        }
    }
}

fn separated(f: &mut fmt::Formatter<'_>, diagnostics: &[Diagnostic]) -> fmt::Result {
    for (index, diagnostic) in diagnostics.iter().enumerate() {
        let separator = if index == 0 { "" } else { "\n\nError: " };
        write!(f, "{separator}{diagnostic}")?;
    }
    if diagnostics.iter().any(|diagnostic| diagnostic.message().contains("RPCNET_LOCK")) {
        f.write_str("\n\nTo accept a change of the schema lock, set `RPCNET_LOCK=write` for rpcnet-gen as well.")?;
    }
    Ok(())
}

fn foreign(f: &mut fmt::Formatter<'_>, paths: &[PathBuf]) -> fmt::Result {
    f.write_str("refusing to overwrite files that were not generated: move them, or choose another output directory")?;
    paths.iter().try_for_each(|path| write!(f, "\n  {}", path.display()))
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match &self.0 {
            Kind::Io { source, .. } => Some(source),
            _ => None,
        }
    }
}
