//! State snapshots: export of the state of one height, and import into a new store.
//!
//! ```text
//! "PYRSNP" ‖ version u16 ‖ genesis ‖ height u64 ‖ block id ‖ state root
//! { 1 ‖ key: length u32, canonical bytes ‖ value: length u32, bytes }
//! 0 ‖ number of entries u64 ‖ hash of all preceding bytes
//! ```
//!
//! Entries are sorted by row, so a state has exactly one snapshot. Numbers are
//! little-endian, as in every canonical encoding.
//!
//! The import checks the hash, which detects corruption, and that the entries have the
//! state root of the snapshot. The caller must check that this is the state root of the
//! chain: it is in the header of the next block.

use std::io::{self, ErrorKind, Read, Write};
use std::path::Path;

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_kv::{Import, OpenError, Options, ReadError};
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::state_proof::{STATE_KEY_BYTES_MAX, STATE_VALUE_BYTES_MAX};
use pyralog_primitives::{GenesisHash, Hash, StateRoot};
use pyralog_tree::StateTree;

use crate::commit::put_root;
use crate::metadata::{Head, Metadata};
use crate::rows::{State, ValueBytes};
use crate::state_row::{StateRow, write_state_row};
use crate::view::{View, tree_entry};

const MAGIC: [u8; 6] = *b"PYRSNP";
/// Snapshot format version that this program writes.
pub const SNAPSHOT_VERSION: u16 = 1;
const HASH_CONTEXT: &str = "pyralog 2026-11-21 state snapshot v1";
/// Size at which a write batch is written. Too low: the import is slow. Too high: it uses
/// too much memory.
const BATCH_BYTES: usize = 4 * 1024 * 1024;
const ENTRY_TAG: u8 = 1;
const END_TAG: u8 = 0;

/// Error of exporting a snapshot.
#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    /// The state could not be read. The operator must act.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The writer failed.
    #[error("the snapshot could not be written")]
    Write(#[from] io::Error),
}

/// Error of importing a snapshot. The directory contains no new store.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    /// The directory is not empty. The caller must choose another one.
    #[error("{} is not empty: it contains {found}", dir.display())]
    NotEmpty {
        /// Target directory.
        dir: std::path::PathBuf,
        /// Name of a file in it.
        found: String,
    },
    /// The input does not start with a snapshot header.
    #[error("the input is not a state snapshot")]
    NotASnapshot,
    /// The snapshot was created by a later version of this program.
    #[error("the snapshot has version {found}; this program supports version {ours}: update it")]
    NewerVersion {
        /// Version of the snapshot.
        found: u16,
        /// Version of this program.
        ours: u16,
    },
    /// The snapshot belongs to another network.
    #[error("the snapshot has genesis {found}; this node uses genesis {expected}")]
    WrongNetwork {
        /// Genesis hash of the snapshot.
        found: GenesisHash,
        /// Expected genesis hash.
        expected: GenesisHash,
    },
    /// The snapshot ends early. The caller must transfer it again.
    #[error("the snapshot is truncated: it ends after {entries} entries")]
    Truncated {
        /// Number of complete entries.
        entries: u64,
    },
    /// The snapshot is corrupt. The caller must transfer it again.
    #[error("the snapshot is corrupt at entry {entry} or before: {cause}")]
    Corrupt {
        /// Number of entries read before the corruption was detected.
        entry: u64,
        /// Cause.
        cause: &'static str,
    },
    /// The entries do not have the state root in the header. The snapshot was created
    /// incorrectly; the caller must use another one.
    #[error("the snapshot claims state root {claimed}, but its entries have root {found}")]
    RootMismatch {
        /// State root in the header.
        claimed: StateRoot,
        /// State root computed from the entries.
        found: StateRoot,
    },
    /// The reader failed.
    #[error("the snapshot could not be read")]
    Read(#[source] io::Error),
    /// A file system operation failed. The operator must act.
    #[error(transparent)]
    Disk(#[from] OpenError),
}

impl View {
    /// Writes the state as a snapshot. Returns the number of entries.
    pub fn export(&self, to: &mut impl Write) -> Result<u64, ExportError> {
        let mut to = Hashing::new(to);
        to.write_all(&MAGIC)?;
        to.write_all(&SNAPSHOT_VERSION.to_le_bytes())?;
        (self.genesis(), self.head()).serialize(&mut to)?;
        let mut count = 0u64;
        self.for_each(|key, value| {
            count += 1;
            to.write_all(&[ENTRY_TAG])?;
            key.encode().serialize(&mut to)?;
            value.serialize(&mut to)?;
            Ok::<(), ExportError>(())
        })?;
        to.write_all(&[END_TAG])?;
        count.serialize(&mut to)?;
        let hash = to.hash();
        to.write_all(hash.as_bytes())?;
        to.inner.flush()?;
        Ok(count)
    }
}

/// Creates a store from a snapshot in an empty directory. Returns its head.
pub fn import(
    dir: &Path,
    genesis: GenesisHash,
    options: &Options,
    from: &mut impl Read,
) -> Result<Head, ImportError> {
    let not_empty = |found: String| ImportError::NotEmpty {
        dir: dir.to_owned(),
        found,
    };
    let has_store = || not_empty("a store".to_owned());
    let open_error = |error| match error {
        OpenError::NotAStore { found, .. } => not_empty(found),
        error => ImportError::Disk(error),
    };
    if !Import::<Metadata>::is_vacant(dir).map_err(open_error)? {
        return Err(has_store());
    }
    let mut from = Hashing::new(from);
    let head = read_header(&mut from, genesis)?;
    let import = Import::start(dir, options)
        .map_err(open_error)?
        .ok_or_else(has_store)?;
    let mut entries = EntryReader::default();
    let mut batch = import.batch();
    while let Some((key, value)) = entries.next(&mut from)? {
        batch.put::<State>(&StateRow(&entries.row), &ValueBytes(&value));
        if key.is_in_tree() {
            entries.hashes.push(tree_entry(&key, &value));
        }
        if batch.bytes() > BATCH_BYTES {
            import.write(batch)?;
            batch = import.batch();
        }
    }
    let found = StateTree::new(entries.hashes).root();
    if found != head.root {
        let claimed = head.root;
        return Err(ImportError::RootMismatch { claimed, found });
    }
    put_root(&mut batch, head);
    let metadata = Metadata {
        writes: 1,
        head: Some(head),
        base: head.height,
        oldest: head.height,
        pruned_below: head.height,
        ..Metadata::new(genesis)
    };
    import.write(batch)?;
    import.finish(metadata)?;
    Ok(head)
}

fn read_header(from: &mut impl Read, expected: GenesisHash) -> Result<Head, ImportError> {
    let mut magic = [0; MAGIC.len()];
    match from.read_exact(&mut magic) {
        Ok(()) if magic == MAGIC => {}
        Err(error) if error.kind() != ErrorKind::UnexpectedEof => {
            return Err(ImportError::Read(error));
        }
        _ => return Err(ImportError::NotASnapshot),
    }
    let found = read::<u16>(from, 0)?;
    match found {
        SNAPSHOT_VERSION => {}
        0 => return Err(ImportError::NotASnapshot),
        found => {
            let ours = SNAPSHOT_VERSION;
            return Err(ImportError::NewerVersion { found, ours });
        }
    }
    let (found, head) = read::<(GenesisHash, Head)>(from, 0)?;
    if found == expected {
        Ok(head)
    } else {
        Err(ImportError::WrongNetwork { found, expected })
    }
}

/// Reader of the entries of a snapshot.
#[derive(Default)]
struct EntryReader {
    count: u64,
    /// Row of the last entry.
    row: Vec<u8>,
    hashes: Vec<(Hash, Hash)>,
}

impl EntryReader {
    /// Reads the next entry; `None` after the last one, once the end is verified.
    fn next<R: Read>(
        &mut self,
        from: &mut Hashing<&mut R>,
    ) -> Result<Option<(StateKey, Vec<u8>)>, ImportError> {
        match read::<u8>(from, self.count)? {
            ENTRY_TAG => {}
            END_TAG => return self.verify_end(from).map(|()| None),
            _ => return Err(self.corrupt("an entry has an unknown tag")),
        }
        let key = self.read_bytes(from, STATE_KEY_BYTES_MAX)?;
        let key = StateKey::decode(&key).map_err(|_| self.corrupt("a state key is invalid"))?;
        let value = self.read_bytes(from, STATE_VALUE_BYTES_MAX)?;
        let mut row = Vec::with_capacity(64);
        write_state_row(&key, &mut row);
        if self.count > 0 && row <= self.row {
            return Err(self.corrupt("the entries are not sorted"));
        }
        self.row = row;
        self.count += 1;
        Ok(Some((key, value)))
    }

    fn read_bytes(&self, from: &mut impl Read, bytes_max: usize) -> Result<Vec<u8>, ImportError> {
        let length = read::<u32>(from, self.count)?;
        let length = usize::try_from(length).unwrap_or(usize::MAX);
        if length > bytes_max {
            return Err(self.corrupt("a key or value is too long"));
        }
        let mut bytes = vec![0; length];
        let read = from.read_exact(&mut bytes);
        read.map_err(|error| read_error(error, self.count))?;
        Ok(bytes)
    }

    fn verify_end<R: Read>(&self, from: &mut Hashing<&mut R>) -> Result<(), ImportError> {
        if read::<u64>(from, self.count)? != self.count {
            return Err(self.corrupt("the number of entries is wrong"));
        }
        let hash = from.hash();
        if read::<[u8; blake3::OUT_LEN]>(from, self.count)? != *hash.as_bytes() {
            return Err(self.corrupt("the hash does not match"));
        }
        match from.read(&mut [0]) {
            Ok(0) => Ok(()),
            Ok(_) => Err(self.corrupt("data follows the end")),
            Err(error) => Err(ImportError::Read(error)),
        }
    }

    fn corrupt(&self, cause: &'static str) -> ImportError {
        let entry = self.count;
        ImportError::Corrupt { entry, cause }
    }
}

fn read<T: BorshDeserialize>(from: &mut impl Read, entries: u64) -> Result<T, ImportError> {
    T::deserialize_reader(from).map_err(|error| read_error(error, entries))
}

fn read_error(error: io::Error, entries: u64) -> ImportError {
    match error.kind() {
        // Borsh reports the end of the input as either kind.
        ErrorKind::UnexpectedEof | ErrorKind::InvalidData => ImportError::Truncated { entries },
        _ => ImportError::Read(error),
    }
}

/// Reader or writer that hashes all bytes that pass through it.
struct Hashing<T> {
    inner: T,
    hasher: blake3::Hasher,
}

impl<T> Hashing<T> {
    fn new(inner: T) -> Self {
        let hasher = blake3::Hasher::new_derive_key(HASH_CONTEXT);
        Self { inner, hasher }
    }

    /// Returns the hash of all bytes so far.
    fn hash(&self) -> blake3::Hash {
        self.hasher.finalize()
    }
}

impl<T: Write> Write for Hashing<T> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = self.inner.write(bytes)?;
        self.hasher.update(&bytes[..count]);
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

impl<T: Read> Read for Hashing<T> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        let count = self.inner.read(bytes)?;
        self.hasher.update(&bytes[..count]);
        Ok(count)
    }
}
