//! The files in the folder of certificates. New ones are written all or not at all, and replace nothing.

use std::{
    fs::{self, File},
    io::{self, Write},
    path::{Path, PathBuf},
};

use serde::Serialize;

use super::{gitignore, names::consists_of};

/// The start of the names of the authority's files.
pub(super) const AUTHORITY: &str = "ca";

/// The files of a certificate and its key.
#[derive(Serialize)]
pub(super) struct Paths {
    pub(super) cert: PathBuf,
    pub(super) key: PathBuf,
}

impl Paths {
    pub(super) fn new(folder: &Path, stem: &str) -> Self {
        Self { cert: folder.join(format!("{stem}.pem")), key: folder.join(format!("{stem}-key.pem")) }
    }
}

/// A certificate and its key as PEM text.
pub(super) struct PemPair {
    pub(super) certificate: String,
    pub(super) key: String,
}

/// Parses the start of the names of a certificate's files.
pub(super) fn parse_stem(text: &str) -> Result<String, &'static str> {
    let stem = text.strip_suffix(".pem").unwrap_or(text);
    if stem.contains(['/', '\\']) {
        Err("it contains a path separator: choose the folder with --dir")
    } else if !consists_of(stem, ".-_") || stem.starts_with(['.', '-']) {
        Err("start with a letter or digit, and use only ASCII letters, digits, `.`, `-` and `_`")
    } else if stem.eq_ignore_ascii_case(AUTHORITY) || stem.to_ascii_lowercase().ends_with("-key") {
        Err("`ca` and the ending `-key` are reserved for the authority and for keys")
    } else {
        Ok(stem.to_owned())
    }
}

/// Returns whether the folder has an authority. Fails if it has only a part of one, or certificates without one, whose
/// peers would not trust a new authority.
pub(super) fn has_authority(folder: &Path) -> Result<bool, String> {
    let Paths { cert, key } = Paths::new(folder, AUTHORITY);
    let Some(missing) = [cert, key].into_iter().find(|path| !exists(path)) else { return Ok(true) };
    // If the folder cannot be read, writing reports the reason.
    let entries = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    match entries.filter(|path| path.extension().is_some_and(|extension| extension == "pem")).min() {
        Some(other) => Err(format!(
            "the authority's `{}` is missing, although `{}` exists: run the command where the authority is, or create \
             a new one in another folder with --dir",
            missing.display(),
            other.display()
        )),
        None => Ok(false),
    }
}

/// Files that are not written yet.
#[derive(Default)]
pub(super) struct NewFiles(Vec<NewFile>);

struct NewFile {
    path: PathBuf,
    text: String,
    /// The permissions on Unix. On Windows, a file inherits them from its folder.
    #[cfg_attr(not(unix), expect(dead_code))]
    mode: u32,
}

const PRIVATE: u32 = 0o600;
const PUBLIC: u32 = 0o644;

impl NewFiles {
    pub(super) fn add_pair(&mut self, paths: &Paths, pair: PemPair) -> Result<(), String> {
        for (path, text, mode) in [(&paths.cert, pair.certificate, PUBLIC), (&paths.key, pair.key, PRIVATE)] {
            if exists(path) {
                return Err(format!(
                    "`{}` already exists: choose other files with --name, or remove the certificate and its key to \
                     renew them",
                    path.display()
                ));
            }
            self.0.push(NewFile { path: path.clone(), text, mode });
        }
        Ok(())
    }

    pub(super) fn add_if_missing(&mut self, path: &Path, text: String) {
        if !exists(path) {
            self.0.push(NewFile { path: path.to_owned(), text, mode: PUBLIC });
        }
    }

    /// Makes Git ignore the keys, writes the files, and returns their paths. After a failure, removes the files and
    /// folders that it has created.
    pub(super) fn write(self, folder: &Path) -> Result<Vec<PathBuf>, String> {
        let new_folders: Vec<_> = folder.ancestors().take_while(|path| !exists(path)).collect();
        let mut created = Vec::new();
        let Err(error) = self.try_write(folder, &mut created) else { return Ok(created) };
        // The first error is the one to report.
        for file in created {
            let _ = fs::remove_file(file);
        }
        for folder in new_folders {
            let _ = fs::remove_dir(folder);
        }
        Err(error)
    }

    fn try_write(&self, folder: &Path, created: &mut Vec<PathBuf>) -> Result<(), String> {
        fs::create_dir_all(folder).map_err(|error| {
            format!("cannot create the folder `{}`: {error}; choose another with --dir", folder.display())
        })?;
        let rules = folder.join(".gitignore");
        if !exists(&rules) {
            created.push(rules.clone());
        }
        gitignore::ignore_keys(&rules).map_err(|error| {
            format!(
                "cannot make Git ignore the keys in `{}`: {error}; choose another folder with --dir",
                rules.display()
            )
        })?;
        self.0.iter().try_for_each(|file| {
            file.write(created).map_err(|error| format!("cannot write `{}`: {error}", file.path.display()))
        })
    }
}

impl NewFile {
    fn write(&self, created: &mut Vec<PathBuf>) -> io::Result<()> {
        let mut options = File::options();
        #[cfg(unix)]
        std::os::unix::fs::OpenOptionsExt::mode(&mut options, self.mode);
        let mut file = options.write(true).create_new(true).open(&self.path)?;
        created.push(self.path.clone());
        file.write_all(self.text.as_bytes())?;
        file.sync_all()
    }
}

/// Unlike [`Path::exists`], counts a link without a target.
fn exists(path: &Path) -> bool {
    path.symlink_metadata().is_ok()
}
