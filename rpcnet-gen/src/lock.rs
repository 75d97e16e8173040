//! Finds the lock files of services, so that rpcnet-gen reports changes that break existing clients.

use std::env;
use std::path::{Path, PathBuf};

/// Returns the path of a lock file. `name` is relative to the root of a crate: in a build script, the crate of the
/// script, and otherwise the crate that contains `definition`.
pub(crate) fn path(definition: &Path, name: &str) -> Option<PathBuf> {
    // Cargo sets this variable only for build scripts.
    if env::var_os("CARGO_CFG_TARGET_OS").is_some() {
        return Some(Path::new(&env::var_os("CARGO_MANIFEST_DIR")?).join(name));
    }
    let definition = definition.canonicalize().ok()?;
    let root = definition.ancestors().find(|folder| folder.join("Cargo.toml").is_file())?;
    Some(root.join(name))
}
