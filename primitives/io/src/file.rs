//! Atomic and durable changes of files and directories.
//!
//! [`write_atomically`] writes `NAME.new`, syncs it, renames it to `NAME`, and syncs the directory.
//!
//! Invariants:
//! - readers see the old content or the new one, also after a power failure;
//! - a change is durable when its function returns;
//! - writers of one machine wait for each other, by an advisory lock on `NAME.new`: only its holder renames or
//!   deletes that name.
//!
//! Failure model: a crash or an error can leave `NAME.new`. The next write of `NAME` deletes it, so leftovers do not
//! accumulate as they would with random names. Code that lists a directory must expect this name, and code that
//! never writes `NAME` again must delete it.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use rustix::fs::OFlags;
use rustix::io::Errno;

/// Maximum number of attempts to create `NAME.new`. Too low: concurrent writers fail. Too high: a file system without
/// stable inode numbers takes long to fail.
const ATTEMPT_COUNT_MAX: usize = 1_000;

/// Permissions of a new file or directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Only the owner has access.
    Owner,
    /// The permissions that the user's umask allows.
    Default,
}

impl Access {
    fn dir_mode(self) -> u32 {
        match self {
            Self::Owner => 0o700,
            Self::Default => 0o777,
        }
    }

    fn file_mode(self) -> u32 {
        self.dir_mode() & 0o666
    }
}

/// Creates or replaces a file, atomically and durably.
pub fn write_atomically(path: &Path, content: &[u8], access: Access) -> io::Result<()> {
    write_atomically_with(path, access, |file| file.write_all(content))
}

/// Like [`write_atomically`], with a function that fills the new file.
pub fn write_atomically_with(
    path: &Path,
    access: Access,
    fill: impl FnOnce(&mut File) -> io::Result<()>,
) -> io::Result<()> {
    let staged = staged_path(path);
    let mut output = create_staged(&staged, access)?;
    fill(&mut output)?;
    output.sync_all()?;
    fs::rename(&staged, path)?;
    sync_dir(parent_dir(path))
}

/// Creates and locks a staged file. Waits for another writer, and deletes the leftover of a dead one.
fn create_staged(staged: &Path, access: Access) -> io::Result<File> {
    let mut options = File::options();
    let flags = (OFlags::NOFOLLOW | OFlags::NONBLOCK).bits().cast_signed();
    options
        .write(true)
        .mode(access.file_mode())
        .custom_flags(flags);
    for _ in 0..ATTEMPT_COUNT_MAX {
        let (file, is_new) = match options.clone().create_new(true).open(staged) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => match options.open(staged) {
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                existing => (existing?, false),
            },
            created => (created?, true),
        };
        file.lock()?;
        // The previous holder of the lock may have renamed or deleted the file.
        let inode = file.metadata()?.ino();
        if fs::metadata(staged).is_ok_and(|named| named.ino() == inode) {
            if is_new {
                return Ok(file);
            }
            // A leftover is not reused, because it may have other permissions.
            fs::remove_file(staged)?;
        }
    }
    Err(ErrorKind::ResourceBusy.into())
}

/// Deletes the leftover of an interrupted write of `path`, if there is one. No write of `path` may be in progress.
pub fn remove_staged(path: &Path) -> io::Result<()> {
    match fs::remove_file(staged_path(path)) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

fn staged_path(path: &Path) -> PathBuf {
    path.with_added_extension("new")
}

/// Syncs a file or a directory, and renames it durably. The caller syncs the entries of a directory before.
pub fn rename_durably(from: &Path, to: &Path) -> io::Result<()> {
    File::open(from)?.sync_all()?;
    fs::rename(from, to)?;
    if parent_dir(from) != parent_dir(to) {
        sync_dir(parent_dir(from))?;
    }
    sync_dir(parent_dir(to))
}

/// Creates a directory and its missing parents, durably.
pub fn create_dir_durably(path: &Path, access: Access) -> io::Result<()> {
    if path.is_dir() {
        return Ok(());
    }
    let parent = parent_dir(path);
    if parent != path {
        create_dir_durably(parent, access)?;
    }
    match DirBuilder::new().mode(access.dir_mode()).create(path) {
        Ok(()) => sync_dir(parent),
        // Another process has created it meanwhile.
        Err(_) if path.is_dir() => sync_dir(parent),
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Err(Errno::NOTDIR.into()),
        Err(error) => Err(error),
    }
}

/// Syncs a directory, which makes the creation, renaming and deletion of its entries durable.
pub fn sync_dir(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

/// Returns the directory that contains a path: `.` for a bare name.
pub fn parent_dir(path: &Path) -> &Path {
    match path.parent() {
        Some(parent) if parent != Path::new("") => parent,
        _ => Path::new("."),
    }
}
