//! Directory layout of a store.
//!
//! ```text
//! LOCK              lock file of the process that has the store open; contains its id
//! data/STORE        format and id of the database, as text, with a hash
//! data/ACKNOWLEDGED number of acknowledged writes; written, not synced
//! data/rocks/       files of the storage engine
//! data/rehearsal/   temporary copy with truncated logs, during recovery
//! data.new/         store under construction; deleted if found
//! ```
//!
//! A store is created in `data.new`, synced, and renamed. So `data` is either complete or
//! absent.
//!
//! Invariant: the count in `ACKNOWLEDGED` never exceeds the number of writes that were
//! durable when it was written. After a power loss it may be lower.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io::Read;
use std::os::unix::fs::{DirBuilderExt as _, FileExt};
use std::path::{Path, PathBuf};

use pyralog_io::file::{Access, create_dir_durably, rename_durably, write_atomically};
use pyralog_io::lock::{LockError, LockFile};
use pyralog_primitives::Hash;

use crate::database::DatabaseKind;
use crate::error::OpenError;

const LOCK: &str = "LOCK";
const DATA: &str = "data";
const DATA_NEW: &str = "data.new";
const STORE: &str = "STORE";
const ACKNOWLEDGED: &str = "ACKNOWLEDGED";
const ROCKS: &str = "rocks";
const REHEARSAL: &str = "rehearsal";
const HASH_CONTEXT: &str = "pyralog 2026-11-21 store file v1";
/// Maximum size of the small text and counter files.
const SMALL_FILE_BYTES_MAX: u64 = 4096;

/// Converts a file system error.
fn io_error(doing: &'static str, path: &Path) -> impl FnOnce(std::io::Error) -> OpenError {
    move |source| OpenError::Io {
        doing,
        path: path.to_owned(),
        source,
    }
}

/// Kind of a directory, judged by the file names in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DirContents {
    /// A complete store.
    Store,
    /// An empty directory, or an incomplete store.
    NoStore,
}

/// Paths of the parts of a store.
#[derive(Clone, Debug)]
pub(crate) struct Layout {
    pub(crate) dir: PathBuf,
    pub(crate) kind: DatabaseKind,
}

impl Layout {
    pub(crate) fn new(dir: &Path, kind: DatabaseKind) -> Self {
        Self {
            dir: dir.to_owned(),
            kind,
        }
    }

    pub(crate) fn rocksdb_dir(&self) -> PathBuf {
        self.dir.join(DATA).join(ROCKS)
    }

    /// Returns the engine directory of a store under construction.
    pub(crate) fn new_rocksdb_dir(&self) -> PathBuf {
        self.dir.join(DATA_NEW).join(ROCKS)
    }

    /// Returns the directory of the trial copy (see `recovery`).
    pub(crate) fn rehearsal_dir(&self) -> PathBuf {
        self.dir.join(DATA).join(REHEARSAL)
    }

    /// Deletes the trial copy (see `recovery`).
    pub(crate) fn remove_rehearsal(&self) -> Result<(), OpenError> {
        let dir = self.rehearsal_dir();
        if dir.exists() {
            std::fs::remove_dir_all(&dir).map_err(io_error("removing", &dir))?;
        }
        Ok(())
    }

    fn store_file_path(&self) -> PathBuf {
        self.dir.join(DATA).join(STORE)
    }

    /// Inspects the directory without changing anything.
    pub(crate) fn inspect(&self) -> Result<DirContents, OpenError> {
        let names = match std::fs::read_dir(&self.dir) {
            Ok(names) => names,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                return Ok(DirContents::NoStore);
            }
            Err(error) => return Err(io_error("reading directory", &self.dir)(error)),
        };
        let mut found = DirContents::NoStore;
        for name in names {
            let name = name
                .map_err(io_error("reading directory", &self.dir))?
                .file_name();
            match name.to_str() {
                Some(DATA) => found = DirContents::Store,
                Some(LOCK | DATA_NEW) => {}
                _ => {
                    return Err(OpenError::NotAStore {
                        dir: self.dir.clone(),
                        found: name.to_string_lossy().into_owned(),
                    });
                }
            }
        }
        Ok(found)
    }

    /// Checks that the store has the supported format and the expected id, and returns the
    /// id.
    pub(crate) fn check_store_file(&self, expected: Option<Hash>) -> Result<Hash, OpenError> {
        let path = self.store_file_path();
        let (format, found) = read_store_file(&path, &self.kind)?;
        let (dir, ours) = (self.dir.clone(), self.kind.format);
        match format {
            found if found > ours => return Err(OpenError::NewerFormat { dir, found, ours }),
            found if found < ours => {
                let remedy = self.kind.older_format_remedy;
                return Err(OpenError::OlderFormat {
                    dir,
                    found,
                    ours,
                    remedy,
                });
            }
            _ => {}
        }
        let id_name = self.kind.id_name;
        let found = found.ok_or_else(|| OpenError::CorruptFile {
            path: path.clone(),
            cause: format!("the {id_name} hash is missing"),
        })?;
        match expected.filter(|expected| *expected != found) {
            None => Ok(found),
            Some(expected) => Err(OpenError::WrongId {
                dir,
                id_name,
                found,
                expected,
            }),
        }
    }

    /// Starts a new store: creates an empty `data.new`.
    pub(crate) fn start_creation(&self) -> Result<(), OpenError> {
        let new = self.dir.join(DATA_NEW);
        if new.exists() {
            std::fs::remove_dir_all(&new).map_err(io_error("removing", &new))?;
        }
        DirBuilder::new()
            .mode(0o700)
            .create(&new)
            .map_err(io_error("making", &new))
    }

    /// Deletes the store under construction.
    pub(crate) fn abort_creation(&self) -> std::io::Result<()> {
        std::fs::remove_dir_all(self.dir.join(DATA_NEW))
    }

    /// Syncs the new store, then renames it to `data`.
    pub(crate) fn finish_creation(&self, id: Hash, writes: u64) -> Result<(), OpenError> {
        let new = self.dir.join(DATA_NEW);
        let write = |name, content: &[u8]| {
            let path = new.join(name);
            write_atomically(&path, content, Access::Owner).map_err(io_error("writing", &path))
        };
        write(STORE, store_file_text(&self.kind, id).as_bytes())?;
        write(ACKNOWLEDGED, &encode_acknowledged(writes))?;
        rename_durably(&new, &self.dir.join(DATA)).map_err(io_error("renaming", &new))
    }
}

/// Creates a directory and its parents durably.
pub(crate) fn make_dir(dir: &Path) -> Result<(), OpenError> {
    create_dir_durably(dir, Access::Owner).map_err(io_error("making", dir))
}

fn read_small_file(path: &Path) -> Result<Vec<u8>, std::io::Error> {
    let mut bytes = Vec::new();
    File::open(path)?
        .take(SMALL_FILE_BYTES_MAX)
        .read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn file_hash(bytes: &[u8]) -> blake3::Hash {
    blake3::Hash::from(blake3::derive_key(HASH_CONTEXT, bytes))
}

/// Returns the text of the file `STORE`.
fn store_file_text(kind: &DatabaseKind, id: Hash) -> String {
    let (magic, format, id_name) = (kind.magic, kind.format, kind.id_name);
    let fields = format!("{magic}\nformat {format}\n{id_name} {id}\n");
    let hash = file_hash(fields.as_bytes());
    format!("{fields}hash {hash}\n")
}

/// Reads the format, and the id if it has the position defined by this format.
fn read_store_file(path: &Path, kind: &DatabaseKind) -> Result<(u32, Option<Hash>), OpenError> {
    let bytes = read_small_file(path).map_err(io_error("reading", path))?;
    let damaged = |cause: &str| OpenError::CorruptFile {
        path: path.to_owned(),
        cause: cause.to_owned(),
    };
    let text = std::str::from_utf8(&bytes).map_err(|_| damaged("it is not UTF-8"))?;
    let (fields, hash) = text
        .split_at_checked(text.trim_end().rfind('\n').map_or(0, |end| end + 1))
        .ok_or_else(|| damaged("it is empty"))?;
    if hash != format!("hash {}\n", file_hash(fields.as_bytes())) {
        return Err(damaged("the hash does not match"));
    }
    let mut lines = fields.lines();
    let found = lines.next().unwrap_or_default();
    if found != kind.magic {
        return Err(OpenError::WrongKind {
            dir: path.ancestors().nth(2).unwrap_or(path).to_owned(),
            found: found.to_owned(),
            expected: kind.magic,
        });
    }
    let mut number = |name: &str| Some(lines.next()?.strip_prefix(name)?.to_owned());
    let format = number("format ").and_then(|format| format.parse().ok());
    let id = number(&format!("{} ", kind.id_name)).and_then(|id| id.parse().ok());
    Ok((format.ok_or_else(|| damaged("the format is missing"))?, id))
}

/// Locks the directory of a store.
pub(crate) fn lock_store(layout: &Layout) -> Result<LockFile, OpenError> {
    let path = layout.dir.join(LOCK);
    LockFile::acquire(&path).map_err(|error| match error {
        LockError::InUse(pid) => OpenError::InUse {
            dir: layout.dir.clone(),
            pid,
        },
        LockError::Io { doing, source } => io_error(doing, &path)(source),
    })
}

/// File with the number of acknowledged writes.
#[derive(Debug)]
pub(crate) struct AcknowledgedFile {
    file: File,
}

const NUMBER_BYTES: usize = size_of::<u64>();

fn encode_acknowledged(writes: u64) -> [u8; 2 * NUMBER_BYTES] {
    let mut bytes = [0; 2 * NUMBER_BYTES];
    let (number, check) = bytes.split_at_mut(NUMBER_BYTES);
    number.copy_from_slice(&writes.to_le_bytes());
    check.copy_from_slice(&file_hash(number).as_bytes()[..NUMBER_BYTES]);
    bytes
}

impl AcknowledgedFile {
    pub(crate) fn open(layout: &Layout) -> Result<Self, OpenError> {
        let path = layout.dir.join(DATA).join(ACKNOWLEDGED);
        let file = OpenOptions::new().read(true).write(true).open(&path);
        let file = file.map_err(io_error("opening", &path))?;
        Ok(Self { file })
    }

    /// Reads the count; `None` if it was torn by a power loss.
    pub(crate) fn read(&self) -> Option<u64> {
        let mut bytes = [0; 2 * NUMBER_BYTES];
        self.file.read_exact_at(&mut bytes, 0).ok()?;
        let writes = u64::from_le_bytes(*bytes.first_chunk()?);
        (bytes == encode_acknowledged(writes)).then_some(writes)
    }

    /// Records that this many writes are durable.
    pub(crate) fn write(&self, writes: u64) -> std::io::Result<()> {
        self.file.write_all_at(&encode_acknowledged(writes), 0)
    }
}
