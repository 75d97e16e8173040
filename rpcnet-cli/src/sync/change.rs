//! Changes of generated files. They are planned first, so that a conflict leaves all of these files as they are.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Component, Path, PathBuf},
};

use rpcnet::__internal::{encoding::method_id, input::read_text};

use super::runtime::Files;

/// The file in a runtime's folder with the checksums of the written files. It tells them apart from the user's files.
const RECORD: &str = "generated.sum";

pub(crate) enum Change {
    Write(PathBuf, String),
    Remove(PathBuf),
}

impl Change {
    pub(crate) fn apply(&self) -> Result<(), String> {
        let (path, result) = match self {
            Self::Write(path, text) => {
                let created = path.parent().map_or(Ok(()), fs::create_dir_all);
                (path, created.and_then(|()| fs::write(path, text)))
            }
            Self::Remove(path) => (path, fs::remove_file(path)),
        };
        result.map_err(|error| format!("cannot write `{}`: {error}", path.display()))
    }
}

/// Returns the changes that put `files` into a folder, and remove the files of another version. Fails if they would
/// affect a file that the user has written or edited.
pub(super) fn of_folder(folder: &Path, files: &Files) -> Result<Vec<Change>, String> {
    let old_record = read(&folder.join(RECORD))?.unwrap_or_default();
    let recorded = parse_record(&old_record).ok_or_else(|| conflict(&folder.join(RECORD)))?;
    let names: BTreeSet<&str> = files.keys().map(String::as_str).chain(recorded.keys().copied()).collect();

    let mut changes = Vec::new();
    for name in names {
        let path = folder.join(name);
        let existing = read(&path)?;
        if existing.as_ref() == files.get(name) {
            continue;
        }
        if existing.is_some_and(|text| recorded.get(name) != Some(&checksum(&text))) {
            return Err(conflict(&path));
        }
        changes.push(match files.get(name) {
            Some(text) => Change::Write(path, text.clone()),
            None => Change::Remove(path),
        });
    }
    let record: String = files.iter().map(|(name, text)| format!("{:016x} {name}\n", checksum(text))).collect();
    if record != old_record {
        changes.push(Change::Write(folder.join(RECORD), record));
    }
    Ok(changes)
}

fn parse_record(text: &str) -> Option<BTreeMap<&str, u64>> {
    let entries = text.lines().map(|line| {
        let (checksum, name) = line.split_once(' ')?;
        let is_inside = Path::new(name).components().all(|part| matches!(part, Component::Normal(_)));
        is_inside.then_some((name, u64::from_str_radix(checksum, 16).ok()?))
    });
    entries.collect()
}

/// Uses the protocol's hash, which is the same in all versions.
fn checksum(text: &str) -> u64 {
    method_id(text)
}

fn conflict(path: &Path) -> String {
    format!("`{}` was edited, or not written by rpcnet: move it away, or choose another `runtime`", path.display())
}

/// Returns the text of a file, or `None` if it does not exist.
pub(super) fn read(path: &Path) -> Result<Option<String>, String> {
    match read_text(path) {
        // Git may have converted the line endings.
        Ok(text) => Ok(Some(text.replace("\r\n", "\n"))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(format!("cannot read `{}`: {error}", path.display())),
    }
}
