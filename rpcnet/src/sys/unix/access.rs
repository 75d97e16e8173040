//! Passes the owner, the group and the permissions of a socket file on to the file that replaces it.

use std::{
    fs::{self, Metadata, Permissions},
    io,
    os::unix::fs::{MetadataExt, PermissionsExt, lchown},
    path::Path,
};

/// The settings of a file that decide who can use it.
pub(super) struct Access {
    file: Metadata,
    /// The access control list. If there is one, the mode's bits for the group are its mask.
    list: Option<Vec<u8>>,
}

impl Access {
    pub(super) fn of(path: &Path) -> io::Result<Self> {
        Ok(Self { file: fs::symlink_metadata(path)?, list: list::read(path)? })
    }

    /// Applies the settings to the file at `path`, as far as this process may.
    pub(super) fn apply_to(&self, path: &Path) -> io::Result<()> {
        let old = &self.file;
        let new = fs::symlink_metadata(path)?;
        let directory = fs::metadata(path.with_file_name("."))?;
        if old.uid() != new.uid() && directory.mode() & WRITABLE_BY_ALL != 0 {
            return Err(io::Error::other("it belonged to another user, and anyone can create files in its directory"));
        }
        if old.gid() != new.gid()
            && let Err(error) = lchown(path, None, Some(old.gid()))
        {
            // The permissions of the old group must not pass to another one.
            set_mode(path, old.mode() & new.mode())?;
            return Err(error);
        }
        if self.list != list::read(path)? {
            list::write(path, self.list.as_deref())?;
        }
        if old.mode() != fs::symlink_metadata(path)?.mode() {
            set_mode(path, old.mode())?;
        }
        if old.uid() != new.uid() {
            lchown(path, Some(old.uid()), None)?;
        }
        Ok(())
    }
}

pub(super) fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
    fs::set_permissions(path, Permissions::from_mode(mode & PERMISSION_BITS))
}

const PERMISSION_BITS: u32 = 0o777;
const WRITABLE_BY_ALL: u32 = 0o002;

#[cfg(linux)]
mod list {
    use std::{io, path::Path};

    use rustix::{
        fs::{XattrFlags, lgetxattr, lremovexattr, lsetxattr},
        io::Errno,
    };

    pub(super) fn read(path: &Path) -> io::Result<Option<Vec<u8>>> {
        let mut buffer = vec![0; ATTRIBUTE_BYTES_MAX];
        match lgetxattr(path, ATTRIBUTE, &mut buffer[..]) {
            Ok(length) => Ok(Some(buffer[..length].to_vec())),
            Err(Errno::NODATA | Errno::NOTSUP | Errno::NOSYS) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    pub(super) fn write(path: &Path, list: Option<&[u8]>) -> io::Result<()> {
        match list {
            Some(list) => Ok(lsetxattr(path, ATTRIBUTE, list, XattrFlags::empty())?),
            None => Ok(lremovexattr(path, ATTRIBUTE)?),
        }
    }

    const ATTRIBUTE: &str = "system.posix_acl_access";
    const ATTRIBUTE_BYTES_MAX: usize = 64 * 1024;
}

/// Access control lists are kept only on Linux.
#[cfg(not(linux))]
mod list {
    use std::{io, path::Path};

    pub(super) fn read(_: &Path) -> io::Result<Option<Vec<u8>>> {
        Ok(None)
    }

    pub(super) fn write(_: &Path, _: Option<&[u8]>) -> io::Result<()> {
        Ok(())
    }
}
