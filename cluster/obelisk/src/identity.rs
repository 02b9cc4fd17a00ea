//! Identity file of a directory: its worker id, and data that detect a copy.
//!
//! ```text
//! pyralog obelisk
//! format 1
//! worker 3
//! incarnation 17
//! inode 1190101
//! created 1798045079542971003
//! hash …
//! ```
//!
//! The file contains its own inode number and creation time (nanoseconds since 1970; 0 if
//! the file system has none). A copy has others, and usual tools cannot set them. The
//! worker replaces the file at each start and each clean stop, so that it also detects a
//! backup that was copied over the original files.

use std::fs::File;
use std::io::{Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::SystemTime;

use pyralog_io::file::{Access, write_atomically_with};

use crate::error::{OpenError, io_error};
use crate::id::WorkerId;

/// Format version of this program. It refuses directories with another one.
const FORMAT: u32 = 1;
/// First line of the file in all formats.
const MAGIC: &str = "pyralog obelisk";
const HASH_CONTEXT: &str = "pyralog 2026-12-23 obelisk identity file v1";
/// Maximum size of the file. Too low: the program cannot read the version of newer formats.
/// Too high: a file of another program uses up the memory.
const FILE_BYTES_MAX: u64 = 4096;

pub(crate) const IDENTITY: &str = "OBELISK";
/// Name of the file while it is written.
pub(crate) const IDENTITY_NEW: &str = "OBELISK.new";

/// Inode number and creation time of a file. A copy has others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct FileOrigin {
    inode: u64,
    created_ns: u64,
}

impl FileOrigin {
    fn of(file: &File) -> std::io::Result<Self> {
        let metadata = file.metadata()?;
        let created = metadata.created().ok();
        let created = created.and_then(|time| time.duration_since(SystemTime::UNIX_EPOCH).ok());
        let created_ns = created.and_then(|time| u64::try_from(time.as_nanos()).ok());
        Ok(Self {
            inode: metadata.ino(),
            created_ns: created_ns.unwrap_or(0),
        })
    }
}

/// Content of the identity file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Identity {
    pub(crate) worker: WorkerId,
    /// Number of times that the file was written.
    pub(crate) incarnation: u64,
    /// Set if the file has the inode number and creation time that it contains.
    pub(crate) is_original: bool,
}

impl Identity {
    /// Reads and checks the file; `None` if it does not exist.
    pub(crate) fn read(dir: &Path) -> Result<Option<Self>, OpenError> {
        let path = dir.join(IDENTITY);
        let file = match File::open(&path) {
            Ok(file) => file,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(io_error("opening", &path)(error)),
        };
        let origin = FileOrigin::of(&file).map_err(io_error("reading", &path))?;
        let mut bytes = Vec::new();
        let read = file.take(FILE_BYTES_MAX).read_to_end(&mut bytes);
        read.map_err(io_error("reading", &path))?;
        let corrupt = |cause| OpenError::CorruptFile {
            path: path.clone(),
            cause,
        };

        let text = std::str::from_utf8(&bytes).map_err(|_| corrupt("it is not UTF-8"))?;
        let hash_at = text.trim_end().rfind('\n').map_or(0, |end| end + 1);
        let (content, hash) = text.split_at(hash_at);
        if hash != hash_line(content) {
            return Err(corrupt("the hash does not match"));
        }
        let mut lines = content.lines();
        if lines.next() != Some(MAGIC) {
            return Err(corrupt("the first line is wrong"));
        }
        let mut number = |name| lines.next()?.strip_prefix(name)?.parse::<u64>().ok();
        let format = number("format ").and_then(|format| u32::try_from(format).ok());
        match format.ok_or_else(|| corrupt("the format is missing"))? {
            FORMAT => {}
            found => {
                return Err(OpenError::NewerFormat {
                    dir: dir.to_owned(),
                    found,
                    ours: FORMAT,
                });
            }
        }
        let mut read_rest = || {
            let worker = u16::try_from(number("worker ")?).ok()?;
            let worker = WorkerId::new(worker)?;
            let incarnation = number("incarnation ")?;
            let recorded = FileOrigin {
                inode: number("inode ")?,
                created_ns: number("created ")?,
            };
            Some(Self {
                worker,
                incarnation,
                is_original: recorded == origin,
            })
        };
        let identity = read_rest().ok_or_else(|| corrupt("a line is missing"))?;
        Ok(Some(identity))
    }

    /// Replaces the file atomically, and syncs it.
    pub(crate) fn write(dir: &Path, worker: WorkerId, incarnation: u64) -> Result<(), OpenError> {
        let path = dir.join(IDENTITY);
        let fill = |file: &mut File| {
            let FileOrigin { inode, created_ns } = FileOrigin::of(file)?;
            let content = format!(
                "{MAGIC}\nformat {FORMAT}\nworker {worker}\nincarnation {incarnation}\n\
                 inode {inode}\ncreated {created_ns}\n"
            );
            let text = format!("{content}{}", hash_line(&content));
            file.write_all(text.as_bytes())
        };
        write_atomically_with(&path, Access::Owner, fill).map_err(io_error("writing", &path))
    }
}

fn hash_line(content: &str) -> String {
    let hash = blake3::derive_key(HASH_CONTEXT, content.as_bytes());
    format!("hash {}\n", blake3::Hash::from(hash))
}
