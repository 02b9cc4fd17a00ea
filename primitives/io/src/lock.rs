//! Lock files that name the process that holds them.
//!
//! Invariant: a lock ends when its [`LockFile`] is dropped, or the process ends.

use std::fs::{File, OpenOptions, TryLockError};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

/// Permissions of a new lock file: only the owner has access.
const FILE_MODE: u32 = 0o600;
/// Maximum number of bytes read from a lock file; longer than any process id.
const PROCESS_ID_BYTES_MAX: u64 = 32;

/// Exclusive lock on a file. While it is held, the file contains the id of this process.
#[derive(Debug)]
pub struct LockFile {
    file: File,
}

/// Reason why a file was not locked.
#[derive(Debug)]
pub enum LockError {
    /// Another process holds the lock. Contains its id, if the file is readable.
    InUse(Option<u32>),
    /// The file system returned an error.
    Io {
        /// Name of the operation, such as "opening".
        doing: &'static str,
        /// Cause.
        source: io::Error,
    },
}

impl LockFile {
    /// Locks a file, and creates it if it is missing.
    pub fn acquire(path: &Path) -> Result<Self, LockError> {
        let io = |doing| move |source| LockError::Io { doing, source };
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).truncate(false);
        let file = options.mode(FILE_MODE).open(path).map_err(io("opening"))?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Err(LockError::InUse(read_process_id(&file))),
            Err(TryLockError::Error(error)) => return Err(io("locking")(error)),
        }
        let mut lock = Self { file };
        lock.write_process_id().map_err(io("writing"))?;
        Ok(lock)
    }

    fn write_process_id(&mut self) -> io::Result<()> {
        self.file.set_len(0)?;
        writeln!(self.file, "{}", std::process::id())
    }
}

impl Drop for LockFile {
    fn drop(&mut self) {
        // The process id is for error messages only.
        let _ = self.file.set_len(0);
        // Closing the file is not enough: a forked child holds the inherited descriptor until it calls `exec`.
        let _ = self.file.unlock();
    }
}

fn read_process_id(file: &File) -> Option<u32> {
    let mut text = String::new();
    let read = file.take(PROCESS_ID_BYTES_MAX).read_to_string(&mut text);
    read.ok().and_then(|_| text.trim().parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn second_holder_is_refused_and_the_first_one_named() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("LOCK");
        let lock = LockFile::acquire(&path).unwrap();
        let refused = LockFile::acquire(&path).unwrap_err();
        assert!(matches!(refused, LockError::InUse(Some(id)) if id == std::process::id()));
        drop(lock);
        LockFile::acquire(&path).unwrap();
    }

    #[test]
    fn drop_releases_the_lock_despite_an_inherited_descriptor() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("LOCK");
        let lock = LockFile::acquire(&path).unwrap();
        let inherited = lock.file.try_clone().unwrap();
        drop(lock);
        LockFile::acquire(&path).unwrap();
        drop(inherited);
    }
}
