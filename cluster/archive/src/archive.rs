//! The [`Archive`]: verified reads and writes of files.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Component, Path};
use std::sync::{Mutex, PoisonError};

use borsh::{BorshDeserialize, BorshSerialize};
use bytes::Bytes;
use pyralog_primitives::Hash;
use pyralog_primitives::text::encode_hex;
use pyralog_records::Schema;

use crate::bucket::Bucket;
use crate::error::{ArchiveError, Cause};
use crate::folder;
use crate::format::{ArchivedVersion, decode_file};
use crate::location::{Location, Target};

/// Number of bytes of the hash in the name of a file.
const NAME_HASH_BYTES: usize = 8;

/// Maximum length of a file. Too low: files with very long versions cannot be read. Too high: the database of
/// someone else takes much memory from its auditor.
const FILE_BYTES_MAX: u64 = 512 << 20;

/// Number of objects among which a new location is searched for Parquet files. Too low: other objects hide them. Too high:
/// the search takes many requests.
const SEARCHED_COUNT_MAX: usize = 1_000;

/// Maximum number of objects in a listing. Too low: files of large archives seem to be missing. Too high: it takes much memory.
const LISTED_COUNT_MAX: usize = 1_000_000;

/// Name, length and hash of a file. The database keeps them, so it need not trust the archive.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct ArchiveFile {
    location: Location,
    /// Path below the location.
    name: String,
    length: u64,
    /// BLAKE3 hash, as `b3sum` prints it.
    hash: Hash,
}

impl ArchiveFile {
    /// Describes a new file with versions of this schema. No other file of the database has its number.
    pub fn new(location: &Location, schema: &Schema, number: u64, content: &[u8]) -> Self {
        let hash = hash_content(content);
        let table = schema.table.as_str().chars().enumerate();
        let table = table.map(|(position, c)| match c {
            '.' if position > 0 => c,
            c if c.is_alphanumeric() => c,
            _ => '_',
        });
        let table: String = table.collect();
        let suffix = encode_hex(&hash.as_bytes()[..NAME_HASH_BYTES]);
        Self {
            location: location.clone(),
            name: format!("{table}/{}-{number}-{suffix}.parquet", schema.table_id),
            length: content.len() as u64,
            hash,
        }
    }

    /// Returns the location of the file.
    pub const fn location(&self) -> &Location {
        &self.location
    }

    /// Checks the name and the length, which are untrusted in the database of someone else.
    fn validate(&self) -> Result<(), Cause> {
        let path = Path::new(&self.name);
        let is_below = path
            .components()
            .all(|part| matches!(part, Component::Normal(_)));
        let is_parquet = path.extension().is_some_and(|kind| kind == "parquet");
        if is_below && is_parquet && self.length <= FILE_BYTES_MAX {
            return Ok(());
        }
        Err(Cause::Format(
            "the database lists an invalid name or length".to_owned(),
        ))
    }

    fn error(&self, operation: &'static str, cause: Cause) -> ArchiveError {
        ArchiveError {
            operation,
            path: self.to_string(),
            cause,
        }
    }
}

impl fmt::Display for ArchiveFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.location, self.name)
    }
}

fn hash_content(content: &[u8]) -> Hash {
    Hash::new(*blake3::hash(content).as_bytes())
}

/// Client of folders and buckets.
#[derive(Default)]
pub struct Archive {
    buckets: Mutex<BTreeMap<String, Bucket>>,
}

impl Archive {
    /// Checks that a location can take files, and creates its folder. A location that `is_new` to the
    /// database must contain no Parquet files: an erasure would not reach them.
    pub fn prepare(&self, location: &Location, is_new: bool) -> Result<(), ArchiveError> {
        let prepare = || {
            let has_other_files = match location.target() {
                Target::Folder(root) if is_new => {
                    folder::create(root)?;
                    let has_files = folder::list(root)?.next().is_some();
                    if !has_files {
                        folder::mark(root)?;
                    }
                    has_files
                }
                Target::Folder(root) => {
                    folder::check_mounted(root)?;
                    false
                }
                Target::Bucket { bucket, prefix } => {
                    let bucket = self.bucket(bucket)?;
                    bucket.clone().probe(prefix)?;
                    is_new && !bucket.list(prefix, SEARCHED_COUNT_MAX)?.is_empty()
                }
            };
            (!has_other_files).then_some(()).ok_or(Cause::NotEmpty)
        };
        prepare().map_err(|cause| ArchiveError {
            operation: "use the archive",
            path: location.to_string(),
            cause,
        })
    }

    /// Returns the Parquet files in a location, as an [`ArchiveFile`] displays them.
    pub fn list(&self, location: &Location) -> Result<Vec<String>, ArchiveError> {
        let names = match location.target() {
            Target::Folder(root) => folder::check_mounted(root)
                .and_then(|()| Ok(folder::list(root)?.take(LISTED_COUNT_MAX).collect())),
            Target::Bucket { bucket, prefix } => self
                .bucket(bucket)
                .and_then(|bucket| bucket.list(prefix, LISTED_COUNT_MAX)),
        };
        let names = names.map_err(|cause| ArchiveError {
            operation: "list the archive",
            path: location.to_string(),
            cause,
        })?;
        Ok(names
            .iter()
            .map(|name| format!("{location}/{name}"))
            .collect())
    }

    /// Writes a file durably.
    pub fn write(&self, file: &ArchiveFile, content: Vec<u8>) -> Result<(), ArchiveError> {
        let written = match file.location.target() {
            Target::Folder(root) => folder::write(root, &file.name, &content),
            Target::Bucket { bucket, prefix } => self
                .bucket(bucket)
                .and_then(|bucket| bucket.write(prefix, &file.name, content.into())),
        };
        written.map_err(|cause| file.error("write the archive file", cause))
    }

    /// Reads a file, checks its hash, and returns its versions.
    pub fn read(
        &self,
        file: &ArchiveFile,
        schema: &Schema,
    ) -> Result<Vec<ArchivedVersion>, ArchiveError> {
        let read = || {
            file.validate()?;
            let content = match file.location.target() {
                Target::Folder(root) => folder::read(root, &file.name, file.length)?,
                Target::Bucket { bucket, prefix } => {
                    self.bucket(bucket)?.read(prefix, &file.name, file.length)?
                }
            };
            if hash_content(&content) != file.hash {
                return Err(Cause::Changed);
            }
            decode_file(schema, Bytes::from(content))
        };
        read().map_err(|cause| file.error("read the archive file", cause))
    }

    /// Deletes a file durably, if it exists.
    pub fn delete(&self, file: &ArchiveFile) -> Result<(), ArchiveError> {
        let deleted = file.validate().and_then(|()| match file.location.target() {
            Target::Folder(root) => folder::delete(root, &file.name),
            Target::Bucket { bucket, prefix } => self
                .bucket(bucket)
                .and_then(|bucket| bucket.delete(prefix, &file.name)),
        });
        deleted.map_err(|cause| file.error("delete the archive file", cause))
    }

    fn bucket(&self, name: &str) -> Result<Bucket, Cause> {
        let mut buckets = self.buckets.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(bucket) = buckets.get(name) {
            return Ok(bucket.clone());
        }
        let bucket = Bucket::connect(name)?;
        buckets.insert(name.to_owned(), bucket.clone());
        Ok(bucket)
    }
}
