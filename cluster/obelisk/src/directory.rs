//! Directory of a worker.
//!
//! ```text
//! LOCK             locked by the process that uses the directory; contains its process id
//! OBELISK          identity: format, worker id, inode number and creation time
//! OBELISK.new      next identity, until it is renamed
//! scarab           its size is the high-water mark of Scarab ids, in milliseconds since 2025
//! ```
//!
//! The file of the high-water mark is sparse and takes no space.
//!
//! Invariants:
//! - a directory is complete once `OBELISK` exists, and no id is issued before;
//! - the file of a high-water mark only grows.

use std::fs::OpenOptions;
use std::io::{Error, ErrorKind};
use std::path::{Path, PathBuf};

use pyralog_io::file::{Access, create_dir_durably, sync_dir};
use pyralog_io::lock::{LockError, LockFile};

use crate::clock::ScarabTime;
use crate::error::{OpenError, io_error};
use crate::id::WorkerId;
use crate::identity::{IDENTITY, IDENTITY_NEW, Identity};

const LOCK: &str = "LOCK";
const SCARAB: &str = "scarab";
/// Increase of the high-water mark to a value that is not durable yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MarkIncrease {
    pub(crate) from: ScarabTime,
    pub(crate) to: ScarabTime,
}

/// Locked directory of a worker.
#[derive(Debug)]
pub(crate) struct Directory {
    path: PathBuf,
    worker: WorkerId,
    incarnation: u64,
    _lock: LockFile,
}

impl Directory {
    /// Locks the directory and reads its high-water marks. Creates it if it does not exist.
    pub(crate) fn open(path: &Path, worker: WorkerId) -> Result<(Self, ScarabTime), OpenError> {
        make_dir(path)?;
        let (lock, identity) = lock_and_identify(path)?;
        let incarnation = match identity {
            None => {
                create_mark(path)?;
                0
            }
            Some(found) if !found.is_original => {
                return Err(OpenError::Copied {
                    dir: path.to_owned(),
                    worker: found.worker,
                });
            }
            Some(found) if found.worker != worker => {
                return Err(OpenError::OtherWorker {
                    dir: path.to_owned(),
                    found: found.worker,
                    expected: worker,
                });
            }
            Some(found) => found.incarnation,
        };
        let mark = read_mark(path)?;
        let mut directory = Self {
            path: path.to_owned(),
            worker,
            incarnation,
            _lock: lock,
        };
        directory.renew_identity()?;
        Ok((directory, mark))
    }

    /// Replaces the identity file, so that older copies of it are recognized.
    pub(crate) fn renew_identity(&mut self) -> Result<(), OpenError> {
        self.incarnation += 1;
        Identity::write(&self.path, self.worker, self.incarnation)
    }

    /// Raises the high-water mark durably. After an error, the state of the file is unknown.
    pub(crate) fn raise_mark(&self, increase: MarkIncrease) -> std::io::Result<()> {
        extend_file(
            &self.path.join(SCARAB),
            increase.from.get(),
            increase.to.get(),
        )
    }
}

/// Extends a file, and syncs its size. Opens the path each time, so that it fails if the
/// directory was deleted or replaced. The next start would repeat ids otherwise.
fn extend_file(path: &Path, from: u64, to: u64) -> std::io::Result<()> {
    let extend = || {
        let file = OpenOptions::new().write(true).open(path)?;
        let found = file.metadata()?.len();
        if found != from || to < from {
            let changed =
                format!("it has {found} bytes instead of {from}: another program changed it");
            return Err(Error::new(ErrorKind::InvalidData, changed));
        }
        file.set_len(to)?;
        file.sync_data()
    };
    extend().map_err(|error| {
        let message = format!("extending {} to {to} bytes failed: {error}", path.display());
        Error::new(error.kind(), message)
    })
}

/// Checks the file names in the directory, then locks it and reads its identity. The order
/// prevents writes to a directory of another program.
fn lock_and_identify(dir: &Path) -> Result<(LockFile, Option<Identity>), OpenError> {
    // A newer format may have other files: this returns the right error for it.
    Identity::read(dir)?;
    for entry in std::fs::read_dir(dir).map_err(io_error("reading directory", dir))? {
        let name = entry
            .map_err(io_error("reading directory", dir))?
            .file_name();
        let is_known = name.to_str().is_some_and(|name| {
            matches!(name, LOCK | IDENTITY | IDENTITY_NEW | SCARAB | "lost+found")
        });
        if !is_known {
            return Err(not_obelisk(dir, &name));
        }
    }
    let lock = lock_dir(dir)?;
    Ok((lock, Identity::read(dir)?))
}

fn not_obelisk(dir: &Path, found: &std::ffi::OsStr) -> OpenError {
    OpenError::NotObelisk {
        dir: dir.to_owned(),
        found: found.to_string_lossy().into_owned(),
    }
}

/// Creates the files of a new directory. Some exist after a power failure during an earlier
/// attempt.
fn create_mark(dir: &Path) -> Result<(), OpenError> {
    let path = dir.join(SCARAB);
    // `truncate` would reset the high-water mark.
    let mut options = OpenOptions::new();
    let file = options.write(true).create(true).truncate(false).open(&path);
    let file = file.map_err(io_error("creating", &path))?;
    file.sync_all().map_err(io_error("syncing", &path))?;
    sync_dir(dir).map_err(io_error("syncing", dir))?;
    if read_mark(dir)? == ScarabTime::ZERO {
        Ok(())
    } else {
        Err(OpenError::CorruptFile {
            path: dir.join(IDENTITY),
            cause: "it is missing, but ids were issued",
        })
    }
}

fn read_mark(dir: &Path) -> Result<ScarabTime, OpenError> {
    let path = dir.join(SCARAB);
    let size = std::fs::metadata(&path)
        .map_err(io_error("reading", &path))?
        .len();
    if size > ScarabTime::END.get() {
        return Err(OpenError::CorruptFile {
            path,
            cause: "it is larger than any high-water mark",
        });
    }
    Ok(ScarabTime::new(size))
}

/// Creates a directory and its parents, and syncs them.
fn make_dir(dir: &Path) -> Result<(), OpenError> {
    create_dir_durably(dir, Access::Owner).map_err(io_error("creating", dir))
}

fn lock_dir(dir: &Path) -> Result<LockFile, OpenError> {
    let path = dir.join(LOCK);
    LockFile::acquire(&path).map_err(|error| match error {
        LockError::InUse(pid) => OpenError::InUse {
            dir: dir.to_owned(),
            pid,
        },
        LockError::Io { doing, source } => io_error(doing, &path)(source),
    })
}
