//! Directory of a worker.
//!
//! ```text
//! LOCK             locked by the process that uses the directory; contains its process id
//! OBELISK          identity: format, worker id, inode number and creation time
//! OBELISK.new      next identity, until it is renamed
//! scarab           its size is the high-water mark of Scarab ids, in milliseconds since 2025
//! sequences/NAME   its size is the high-water mark of a sequence, in 4,096 numbers
//! ```
//!
//! The files of high-water marks are sparse and take no space.
//!
//! Invariants:
//! - a directory is complete once `OBELISK` exists, and no id is issued before;
//! - the file of a high-water mark only grows.

use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::io::{Error, ErrorKind};
use std::path::{Path, PathBuf};

use pyralog_io::file::{Access, create_dir_durably, sync_dir};
use pyralog_io::lock::{LockError, LockFile};

use crate::clock::ScarabTime;
use crate::error::{OpenError, io_error};
use crate::id::WorkerId;
use crate::identity::{IDENTITY, IDENTITY_NEW, Identity};
use crate::sequence::{SEQUENCE_COUNT_MAX, SequenceMark, SequenceName};

const LOCK: &str = "LOCK";
const SCARAB: &str = "scarab";
const SEQUENCES: &str = "sequences";

/// High-water marks of a worker, as read at its start.
#[derive(Debug)]
pub(crate) struct HighWaterMarks {
    pub(crate) scarab: ScarabTime,
    pub(crate) sequences: BTreeMap<SequenceName, SequenceMark>,
}

/// Increase of a high-water mark to a value that is not durable yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum MarkIncrease {
    Scarab {
        from: ScarabTime,
        to: ScarabTime,
    },
    Sequence {
        name: SequenceName,
        from: SequenceMark,
        to: SequenceMark,
    },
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
    pub(crate) fn open(path: &Path, worker: WorkerId) -> Result<(Self, HighWaterMarks), OpenError> {
        make_dir(path)?;
        let (lock, identity) = lock_and_identify(path)?;
        let incarnation = match identity {
            None => {
                create_marks(path)?;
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
        let marks = read_marks(path)?;
        let mut directory = Self {
            path: path.to_owned(),
            worker,
            incarnation,
            _lock: lock,
        };
        directory.renew_identity()?;
        Ok((directory, marks))
    }

    /// Assigns another worker id to a copied or restored directory.
    pub(crate) fn reassign_id(path: &Path, worker: WorkerId) -> Result<(), OpenError> {
        let (_lock, identity) = lock_and_identify(path)?;
        let identity = identity.ok_or_else(|| OpenError::CorruptFile {
            path: path.join(IDENTITY),
            cause: "it is missing",
        })?;
        if identity.worker == worker {
            return Err(OpenError::SameWorker {
                dir: path.to_owned(),
                worker,
            });
        }
        read_marks(path)?;
        Identity::write(path, worker, identity.incarnation + 1)
    }

    /// Replaces the identity file, so that older copies of it are recognized.
    pub(crate) fn renew_identity(&mut self) -> Result<(), OpenError> {
        self.incarnation += 1;
        Identity::write(&self.path, self.worker, self.incarnation)
    }

    /// Raises a high-water mark durably. After an error, the state of the file is unknown.
    pub(crate) fn raise_mark(&self, increase: &MarkIncrease) -> std::io::Result<()> {
        match increase {
            MarkIncrease::Scarab { from, to } => {
                extend_file(&self.path.join(SCARAB), from.get(), to.get())
            }
            MarkIncrease::Sequence { name, from, to } => {
                let dir = self.path.join(SEQUENCES);
                let path = dir.join(name.as_str());
                if *from == SequenceMark::ZERO {
                    // The file may exist after a power failure during its creation.
                    OpenOptions::new()
                        .write(true)
                        .create(true)
                        .truncate(false)
                        .open(&path)?;
                    sync_dir(&dir)?;
                }
                extend_file(&path, from.get(), to.get())
            }
        }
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
            matches!(
                name,
                LOCK | IDENTITY | IDENTITY_NEW | SCARAB | SEQUENCES | "lost+found"
            )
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
fn create_marks(dir: &Path) -> Result<(), OpenError> {
    make_dir(&dir.join(SEQUENCES))?;
    let path = dir.join(SCARAB);
    // `truncate` would reset the high-water mark.
    let mut options = OpenOptions::new();
    let file = options.write(true).create(true).truncate(false).open(&path);
    let file = file.map_err(io_error("creating", &path))?;
    file.sync_all().map_err(io_error("syncing", &path))?;
    sync_dir(dir).map_err(io_error("syncing", dir))?;
    let marks = read_marks(dir)?;
    if marks.scarab == ScarabTime::ZERO && marks.sequences.is_empty() {
        Ok(())
    } else {
        Err(OpenError::CorruptFile {
            path: dir.join(IDENTITY),
            cause: "it is missing, but ids were issued",
        })
    }
}

fn read_marks(dir: &Path) -> Result<HighWaterMarks, OpenError> {
    let path = dir.join(SCARAB);
    let too_large = |path: &Path| OpenError::CorruptFile {
        path: path.to_owned(),
        cause: "it is larger than any high-water mark",
    };
    let size = std::fs::metadata(&path)
        .map_err(io_error("reading", &path))?
        .len();
    if size > ScarabTime::END.get() {
        return Err(too_large(&path));
    }
    let scarab = ScarabTime::new(size);

    let mut sequences = BTreeMap::new();
    let dir = dir.join(SEQUENCES);
    for entry in std::fs::read_dir(&dir).map_err(io_error("reading directory", &dir))? {
        let entry = entry.map_err(io_error("reading directory", &dir))?;
        let file_name = entry.file_name();
        let name = file_name.to_str().and_then(SequenceName::new);
        let metadata = entry
            .metadata()
            .map_err(io_error("reading", &entry.path()))?;
        let (Some(name), true) = (name, metadata.is_file()) else {
            return Err(not_obelisk(&dir, &file_name));
        };
        let mark = SequenceMark::new(metadata.len()).ok_or_else(|| too_large(&entry.path()))?;
        sequences.insert(name, mark);
        if sequences.len() > SEQUENCE_COUNT_MAX {
            return Err(not_obelisk(&dir, &file_name));
        }
    }
    Ok(HighWaterMarks { scarab, sequences })
}

/// Creates a directory and its parents, and syncs them.
fn make_dir(dir: &Path) -> Result<(), OpenError> {
    create_dir_durably(dir, Access::Default).map_err(io_error("creating", dir))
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
