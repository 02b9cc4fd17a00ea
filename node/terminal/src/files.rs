//! File access: reads have a size limit, writes are atomic.
//!
//! New content is written to a temporary file in the directory of the target and synced.
//! The file is then renamed to the target, and the directory is synced. So a crash leaves
//! either the old file or the new one.

use std::fs::{self, File, Permissions};
use std::io::{self, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;
use zeroize::Zeroizing;

use crate::ConsoleError;

/// Permissions of a new file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Only the owner can read it.
    Owner,
    /// The permissions that the user's umask allows.
    Default,
}

impl Access {
    fn permissions(self) -> Permissions {
        Permissions::from_mode(match self {
            Self::Owner => 0o600,
            Self::Default => 0o666,
        })
    }
}

/// Temporary file that is written and synced, but not yet renamed to its target.
pub struct StagedFile {
    file: NamedTempFile,
    target: PathBuf,
}

impl StagedFile {
    /// Writes the content to a temporary file beside the target.
    pub fn new(target: &Path, content: &[u8], access: Access) -> Result<Self, ConsoleError> {
        let write = || {
            let mut file = tempfile::Builder::new()
                .prefix(".pyralog-")
                .permissions(access.permissions())
                .tempfile_in(parent_directory(target))?;
            file.write_all(content)?;
            file.as_file().sync_all()?;
            Ok(file)
        };
        Ok(Self {
            file: write().map_err(ConsoleError::io("write", target))?,
            target: target.to_owned(),
        })
    }

    /// Renames the file to its target. Fails if the target exists.
    pub fn publish_new(self) -> Result<(), ConsoleError> {
        let Self { file, target } = self;
        file.persist_noclobber(&target).map_err(|error| {
            if error.error.kind() == io::ErrorKind::AlreadyExists {
                return ConsoleError::FileExists {
                    path: target.clone(),
                };
            }
            ConsoleError::io("write", &target)(error.error)
        })?;
        sync_parent_directory(&target)
    }

    /// Renames the file to its target and keeps the permissions of the replaced file.
    pub fn replace(self) -> Result<(), ConsoleError> {
        let Self { file, target } = self;
        let persist = || {
            if let Ok(old) = fs::metadata(&target) {
                file.as_file().set_permissions(old.permissions())?;
            }
            file.persist(&target).map_err(|error| error.error)
        };
        persist().map_err(ConsoleError::io("write", &target))?;
        sync_parent_directory(&target)
    }
}

/// Resolves symbolic links, so that replacing the file keeps the links.
pub fn resolve_symlinks(path: &Path) -> PathBuf {
    fs::canonicalize(path).unwrap_or_else(|_| path.to_owned())
}

fn parent_directory(path: &Path) -> &Path {
    match path.parent() {
        Some(parent) if parent != Path::new("") => parent,
        _ => Path::new("."),
    }
}

fn sync_parent_directory(path: &Path) -> Result<(), ConsoleError> {
    let directory = parent_directory(path);
    File::open(directory)
        .and_then(|opened| opened.sync_all())
        .map_err(ConsoleError::io("sync", directory))
}

/// Reads a whole file. Fails if it is larger than `bytes_max`. The buffer is wiped when
/// dropped.
pub fn read(path: &Path, bytes_max: usize) -> Result<Zeroizing<Vec<u8>>, ConsoleError> {
    let file = File::open(path).map_err(ConsoleError::io("read", path))?;
    let bytes = read_up_to(file, bytes_max).map_err(ConsoleError::io("read", path))?;
    bytes.ok_or_else(|| ConsoleError::TooLarge {
        path: path.to_owned(),
        bytes_max,
    })
}

/// Reads to the end; returns `None` if there are more than `bytes_max` bytes.
pub fn read_up_to(reader: impl Read, bytes_max: usize) -> io::Result<Option<Zeroizing<Vec<u8>>>> {
    let mut bytes = Zeroizing::new(Vec::new());
    let limit = u64::try_from(bytes_max)
        .unwrap_or(u64::MAX)
        .saturating_add(1);
    reader.take(limit).read_to_end(&mut bytes)?;
    Ok((bytes.len() <= bytes_max).then_some(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stage(path: &Path, content: &[u8]) -> StagedFile {
        StagedFile::new(path, content, Access::Owner).unwrap()
    }

    #[test]
    fn new_file_is_private_and_never_overwrites() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a");
        stage(&path, b"first").publish_new().unwrap();
        let mode = fs::metadata(&path).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        let error = stage(&path, b"second").publish_new().unwrap_err();
        assert!(matches!(error, ConsoleError::FileExists { .. }), "{error}");
        assert_eq!(fs::read(&path).unwrap(), b"first");
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
    }

    #[test]
    fn replaced_file_keeps_its_permissions() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a");
        fs::write(&path, b"first").unwrap();
        fs::set_permissions(&path, Permissions::from_mode(0o640)).unwrap();
        stage(&path, b"second").replace().unwrap();
        let mode = fs::metadata(&path).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o640);
        assert_eq!(fs::read(&path).unwrap(), b"second");
    }

    #[test]
    fn unpublished_file_leaves_nothing() {
        let directory = tempfile::tempdir().unwrap();
        drop(stage(&directory.path().join("a"), b"x"));
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
    }

    #[test]
    fn read_stops_at_the_size_limit() {
        assert_eq!(**read_up_to(&b"four"[..], 4).unwrap().unwrap(), *b"four");
        assert!(read_up_to(&b"fives"[..], 4).unwrap().is_none());
    }
}
