//! Recovery of a store after a crash or power loss.
//!
//! A power loss tears the data being written: the end of the write-ahead log or of the
//! manifest. A corrupt byte looks the same, but the records after it were acknowledged.
//! So if a log is corrupt, recovery first truncates it in a trial copy: the *rehearsal*
//! directory has the same files, but with truncated logs. Only if the store in it has all
//! acknowledged writes, the actual logs are truncated.
//!
//! Invariant: no file is changed before the whole store is known to open.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};

use crate::database::{DatabaseMetadata, engine_error, read_metadata};
use crate::engine::Engine;
use crate::error::OpenError;
use crate::files::{AcknowledgedFile, Layout};
use crate::log_file::{LogCorruption, check_log};
use crate::options::SharedOptions;

const CURRENT: &str = "CURRENT";
const MANIFEST_PREFIX: &str = "MANIFEST-";
/// Maximum size of `CURRENT`; above the length of any manifest name.
const CURRENT_BYTES_MAX: u64 = 64;
/// Number of bytes of a torn fragment to retain. The engine then detects the tear and
/// checks the consistency of its column families. Less than a header, so that the engine
/// does not parse it as a fragment.
const RETAINED_TORN_BYTES: u64 = 3;

/// Maximum number of manifest records that may be written before a sync: those of a
/// compaction and a flush that end together. Too low: a power loss at that moment looks
/// like corruption. Too high: corruption looks like a power loss, while the logs that the
/// lost records made obsolete are already deleted. After a flush, more records than this
/// follow the one that refers to the log.
const UNSYNCED_RECORDS_MAX: u32 = 4;

/// Torn or corrupt log.
struct TornLog {
    path: PathBuf,
    keep_bytes: u64,
    corruption: LogCorruption,
}

/// Checks the files of the engine, and truncates torn logs.
pub(crate) fn recover<M: DatabaseMetadata>(
    layout: &Layout,
    shared: &SharedOptions,
) -> Result<AcknowledgedFile, OpenError> {
    let acknowledged = AcknowledgedFile::open(layout)?;
    layout.remove_rehearsal()?;
    let torn = torn_logs(&layout.rocksdb_dir())?;
    if torn.is_empty() {
        let metadata: M = inspect(layout, &layout.rocksdb_dir(), shared)?;
        check_write_count(
            layout,
            &acknowledged,
            &metadata,
            "the write-ahead log ends early",
        )?;
        return Ok(acknowledged);
    }
    let result = check_trial_copy::<M>(layout, shared, &acknowledged, &torn);
    layout.remove_rehearsal()?;
    result?;
    for torn in &torn {
        truncate_file(&torn.path, torn.keep_bytes).map_err(io_error("cutting", &torn.path))?;
    }
    Ok(acknowledged)
}

/// Opens a copy of the store with its torn logs truncated; the originals stay unchanged.
fn check_trial_copy<M: DatabaseMetadata>(
    layout: &Layout,
    shared: &SharedOptions,
    acknowledged: &AcknowledgedFile,
    torn: &[TornLog],
) -> Result<(), OpenError> {
    let dir = layout.rehearsal_dir();
    copy_files(&layout.rocksdb_dir(), &dir, torn).map_err(io_error("copying to", &dir))?;
    let cause = torn.iter().map(TornLog::describe).collect::<Vec<_>>();
    let cause = cause.join(", ");
    match inspect::<M>(layout, &dir, shared) {
        Ok(metadata) => check_write_count(layout, acknowledged, &metadata, &cause),
        Err(OpenError::CorruptFile { cause: engine, .. }) => Err(OpenError::CorruptFile {
            path: torn[0].path.clone(),
            cause: format!("{cause}; after truncation: {engine}"),
        }),
        Err(error) => Err(error),
    }
}

/// Opens the engine read-only and reads the store metadata.
fn inspect<M: DatabaseMetadata>(
    layout: &Layout,
    dir: &Path,
    shared: &SharedOptions,
) -> Result<M, OpenError> {
    let engine = Engine::open_read_only(dir, M::KIND.families, shared);
    let engine = engine.map_err(|error| engine_error(layout, &error))?;
    Ok(read_metadata(&engine.reader())?)
}

fn check_write_count(
    layout: &Layout,
    acknowledged: &AcknowledgedFile,
    metadata: &impl DatabaseMetadata,
    cause: &str,
) -> Result<(), OpenError> {
    match acknowledged.read() {
        Some(count) if metadata.write_count() < count => Err(OpenError::LostWrites {
            dir: layout.dir.clone(),
            acknowledged: count,
            found: metadata.write_count(),
            cause: cause.to_owned(),
        }),
        _ => Ok(()),
    }
}

/// Returns the torn or corrupt logs, the manifest first.
fn torn_logs(rocks: &Path) -> Result<Vec<TornLog>, OpenError> {
    let mut torn = Vec::new();
    let manifest = current_manifest(rocks)?;
    if let Some(found) = torn_log(&manifest, 0)? {
        if found.corruption.records_after > UNSYNCED_RECORDS_MAX {
            return Err(OpenError::CorruptFile {
                cause: found.describe(),
                path: manifest,
            });
        }
        torn.push(found);
    }
    for path in write_ahead_logs(rocks)? {
        torn.extend(torn_log(&path, RETAINED_TORN_BYTES)?);
    }
    Ok(torn)
}

/// Returns all logs of an intact engine, the manifest first.
pub(crate) fn engine_logs(rocks: &Path) -> Result<Vec<PathBuf>, OpenError> {
    let mut logs = vec![current_manifest(rocks)?];
    logs.extend(write_ahead_logs(rocks)?);
    Ok(logs)
}

fn write_ahead_logs(rocks: &Path) -> Result<Vec<PathBuf>, OpenError> {
    let mut logs = Vec::new();
    for entry in fs::read_dir(rocks).map_err(io_error("reading directory", rocks))? {
        let path = entry.map_err(io_error("reading directory", rocks))?.path();
        if path.extension().is_some_and(|extension| extension == "log") {
            logs.push(path);
        }
    }
    logs.sort();
    Ok(logs)
}

fn torn_log(path: &Path, torn_bytes: u64) -> Result<Option<TornLog>, OpenError> {
    let check = check_log(path).map_err(io_error("reading", path))?;
    Ok(check.corruption.map(|disorder| TornLog {
        path: path.to_owned(),
        // The torn part is longer than this, unless the log is already truncated.
        keep_bytes: check.valid_end + torn_bytes,
        corruption: disorder,
    }))
}

/// Returns the current manifest.
fn current_manifest(rocks: &Path) -> Result<PathBuf, OpenError> {
    let path = rocks.join(CURRENT);
    let mut text = String::new();
    let mut read = || {
        let mut file = io::Read::take(File::open(&path)?, CURRENT_BYTES_MAX);
        io::Read::read_to_string(&mut file, &mut text)
    };
    let damaged = |cause: &str| OpenError::CorruptFile {
        path: path.clone(),
        cause: cause.to_owned(),
    };
    match read() {
        Ok(_) => {}
        Err(error) if error.kind() == io::ErrorKind::InvalidData => {
            return Err(damaged("it is not UTF-8"));
        }
        Err(error) => return Err(io_error("reading", &path)(error)),
    }
    let name = text.strip_suffix('\n').filter(|name| {
        let number = name.strip_prefix(MANIFEST_PREFIX);
        number.is_some_and(|number| number.bytes().all(|byte| byte.is_ascii_digit()))
    });
    let name = name.ok_or_else(|| damaged("it does not contain the name of a manifest"))?;
    let manifest = rocks.join(name);
    if manifest.is_file() {
        Ok(manifest)
    } else {
        Err(damaged("the manifest that it names is missing"))
    }
}

impl TornLog {
    fn describe(&self) -> String {
        let name = self.path.file_name().unwrap_or_default();
        let LogCorruption { at, cause, .. } = self.corruption;
        format!("{} at byte {at}: {cause}", name.to_string_lossy())
    }
}

/// Hard-links the files of a directory into a new one; copies and truncates the torn
/// logs.
fn copy_files(from: &Path, to: &Path, torn: &[TornLog]) -> io::Result<()> {
    fs::create_dir(to)?;
    for entry in fs::read_dir(from)? {
        let from = entry?.path();
        let to = to.join(from.file_name().unwrap_or_default());
        match torn.iter().find(|torn| torn.path == from) {
            None => fs::hard_link(&from, &to)?,
            Some(torn) => {
                fs::copy(&from, &to)?;
                truncate_file(&to, torn.keep_bytes)?;
            }
        }
    }
    Ok(())
}

/// Truncates a file durably, if it is longer than `keep`.
fn truncate_file(path: &Path, keep: u64) -> io::Result<()> {
    let file = OpenOptions::new().write(true).open(path)?;
    if file.metadata()?.len() > keep {
        file.set_len(keep)?;
    }
    file.sync_all()
}

fn io_error(doing: &'static str, path: &Path) -> impl FnOnce(io::Error) -> OpenError {
    move |source| OpenError::Io {
        doing,
        path: path.to_owned(),
        source,
    }
}
