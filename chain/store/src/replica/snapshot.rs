//! Snapshots for state sync: a new node starts from a recent state instead of executing all blocks.
//!
//! A node continues from a state and from the block that produced it. So the snapshot of height *h* is block *h* with
//! its results, followed by the [state snapshot](crate::import) of height *h* − 1. A restore imports that state,
//! and commits the block.
//!
//! Invariants:
//! - A snapshot is listed only after its data file is complete and synced.
//! - A restored store is moved into place after everything in it is checked against a [`TrustedBlock`].
//!
//! Failure model: snapshots come from untrusted nodes. The caller bounds their size.

use std::fs::{self, File};
use std::io::{self, BufWriter, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use super::batch::{read_batch, write_batch};
use crate::{CommitError, ImportError, Store, View};

use pyralog_genesis::Genesis;
use pyralog_io::file::{Access, rename_durably, write_atomically};
use pyralog_kv::Options;
use pyralog_primitives::block::receipts_root;
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::merkle::MerkleRoot;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::write_set::CommitBatch;
use pyralog_primitives::{BlockId, ByteCount, Height, StateRoot};

use crate::replica::ChainReplica;

/// Size of each chunk but the last. Too low: many round trips. Too high: a chunk exceeds the limit of RPC responses.
pub const CHUNK_BYTES: usize = 1024 * 1024;
/// Maximum number of chunks: 64 GiB. Too low: large states cannot be restored. Too high: a peer fills the disk.
pub const CHUNK_COUNT_MAX: u32 = 65_536;
/// Number of retained snapshots. With one, a download fails whenever the next one is complete.
const RETAINED_COUNT: usize = 2;
/// Extension of the file with the hashes of a snapshot's chunks. It is written last.
const HASHES_EXTENSION: &str = "hashes";
/// Extension of that file after an interrupted write.
const STAGED_EXTENSION: &str = "hashes.new";
const DATA_EXTENSION: &str = "snapshot";
/// Memory limit of the ledger that checks a restored store. It executes no block, so any network may pass.
const CHECK_MEMORY_MAX: ByteCount = ByteCount::new(1 << 40);

/// Directory of snapshots.
#[derive(Clone, Debug)]
pub struct SnapshotDir(pub PathBuf);

/// Complete snapshot in a [`SnapshotDir`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotInfo {
    /// Height of its block.
    pub height: Height,
    /// Size of its file.
    pub size: ByteCount,
}

impl SnapshotDir {
    fn path(&self, height: Height, extension: &str) -> PathBuf {
        self.0.join(format!("{height}.{extension}"))
    }

    /// Returns the heights of the files with an extension, highest first.
    fn heights(&self, extension: &str) -> Vec<Height> {
        let files = fs::read_dir(&self.0).into_iter().flatten().flatten();
        let height = |name: &str| {
            name.strip_suffix(extension)?
                .strip_suffix('.')?
                .parse()
                .ok()
        };
        let mut heights: Vec<Height> = files
            .filter_map(|file| height(file.file_name().to_str()?))
            .collect();
        heights.sort_unstable_by(|one, other| other.cmp(one));
        heights
    }

    /// Writes the snapshot of a block, given the state before it, and deletes old snapshots. Fails soon after
    /// `is_canceled` is set.
    pub fn create(
        &self,
        before: &View,
        batch: &CommitBatch,
        is_canceled: &AtomicBool,
    ) -> io::Result<()> {
        let written = self.write(before, batch, is_canceled);
        // Also after a failure, whose partial file may have filled the disk.
        written.and(self.delete_old())
    }

    fn write(
        &self,
        before: &View,
        batch: &CommitBatch,
        is_canceled: &AtomicBool,
    ) -> io::Result<()> {
        let height = batch.block.header.height;
        fs::create_dir_all(&self.0)?;
        // After a rollback or a new sync, the height may have a snapshot already.
        let _ = fs::remove_file(self.path(height, HASHES_EXTENSION));
        let file = File::create(self.path(height, DATA_EXTENSION))?;
        let mut writer = BufWriter::new(CancelableWriter {
            file: &file,
            is_canceled,
        });
        write_batch(batch, &mut writer)?;
        before.export(&mut writer).map_err(io::Error::other)?;
        file.sync_all()?;
        let chunks = (0..).map(|index| self.read_chunk(height, index));
        let chunks = chunks.take_while(|chunk| !chunk.as_ref().is_ok_and(Vec::is_empty));
        let hashes = chunks.map(|chunk| Ok(*blake3::hash(&chunk?).as_bytes()));
        let hashes = hashes.collect::<io::Result<Vec<_>>>()?.concat();
        write_atomically(
            &self.path(height, HASHES_EXTENSION),
            &hashes,
            Access::Default,
        )
    }

    fn delete_old(&self) -> io::Result<()> {
        let mut retained = self.heights(HASHES_EXTENSION);
        retained.truncate(RETAINED_COUNT);
        for extension in [HASHES_EXTENSION, STAGED_EXTENSION, DATA_EXTENSION] {
            for height in self.heights(extension) {
                if !retained.contains(&height) {
                    fs::remove_file(self.path(height, extension))?;
                }
            }
        }
        Ok(())
    }

    /// Returns the complete snapshots, newest first.
    pub fn list(&self) -> Vec<SnapshotInfo> {
        let describe = |height| {
            let size = ByteCount::new(fs::metadata(self.path(height, DATA_EXTENSION)).ok()?.len());
            Some(SnapshotInfo { height, size })
        };
        self.heights(HASHES_EXTENSION)
            .into_iter()
            .filter_map(describe)
            .collect()
    }

    /// Returns the BLAKE3 hashes of the chunks of a snapshot, concatenated.
    pub fn chunk_hashes(&self, height: Height) -> io::Result<Vec<u8>> {
        fs::read(self.path(height, HASHES_EXTENSION))
    }

    /// Reads a chunk of a complete snapshot. If it is damaged, the snapshot is no longer listed.
    pub fn read_checked_chunk(&self, height: Height, index: u32) -> io::Result<Vec<u8>> {
        let (hashes, chunk) = (self.chunk_hashes(height)?, self.read_chunk(height, index)?);
        match hashes.chunks(blake3::OUT_LEN).nth(index as usize) {
            Some(hash) if hash == blake3::hash(&chunk).as_bytes() => Ok(chunk),
            None if chunk.is_empty() => Ok(chunk),
            _ => {
                fs::remove_file(self.path(height, HASHES_EXTENSION))?;
                Err(io::Error::other(format!(
                    "the snapshot of height {height} is damaged, and is dropped; check the disk"
                )))
            }
        }
    }

    /// Reads a chunk; it is empty beyond the end.
    pub fn read_chunk(&self, height: Height, index: u32) -> io::Result<Vec<u8>> {
        let mut file = File::open(self.path(height, DATA_EXTENSION))?;
        file.seek(SeekFrom::Start(u64::from(index) * CHUNK_BYTES as u64))?;
        let mut chunk = Vec::new();
        file.take(CHUNK_BYTES as u64).read_to_end(&mut chunk)?;
        Ok(chunk)
    }
}

struct CancelableWriter<'a> {
    file: &'a File,
    is_canceled: &'a AtomicBool,
}

impl Write for CancelableWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.is_canceled.load(Ordering::Relaxed) {
            return Err(io::Error::other("canceled"));
        }
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Block and its results, which a light client has verified.
#[derive(Clone, Debug)]
pub struct TrustedBlock {
    /// Id of the block.
    pub id: BlockId,
    /// State root after the block.
    pub state_root: StateRoot,
    /// Root of its receipts.
    pub receipts_root: MerkleRoot,
    /// Certificate to store instead of the snapshot's. `None` under `CometBFT`, where certificates have no signatures.
    pub certificate: Option<Certificate>,
}

/// Error of [`restore`]. No store is created, unless only the final sync of the directory fails.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The snapshot is not that of the trusted block. The caller must use another source.
    #[error("the snapshot is invalid: {0}")]
    Invalid(Box<dyn std::error::Error + Send + Sync>),
    /// The chain has an ABCI application, whose state is in no snapshot.
    #[error("a network with an ABCI application has no state sync; let the node sync all blocks")]
    ExternalApplication,
    /// A file cannot be written. The operator must act.
    #[error("cannot write the store: {0}")]
    Disk(Box<dyn std::error::Error + Send + Sync>),
}

fn invalid(cause: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> RestoreError {
    RestoreError::Invalid(cause.into())
}

fn disk(cause: impl std::error::Error + Send + Sync + 'static) -> RestoreError {
    RestoreError::Disk(cause.into())
}

/// Creates the store `dir`, which must not exist, from the snapshot of a trusted block.
pub fn restore(
    mut snapshot: impl Read,
    trusted: &TrustedBlock,
    genesis: &Genesis,
    dir: &Path,
) -> Result<(), RestoreError> {
    let staging = dir.with_extension("restoring");
    if staging.exists() {
        fs::remove_dir_all(&staging).map_err(disk)?;
    }
    let batch = read_last_block(&mut snapshot, trusted)?;
    if let Err(error) = import(&mut snapshot, &batch, trusted, genesis, &staging) {
        // If this fails too, the next restore deletes it.
        let _ = fs::remove_dir_all(&staging);
        return Err(error);
    }
    rename_durably(&staging, dir).map_err(disk)
}

/// Reads the block of a snapshot, and checks all but its write set.
fn read_last_block(
    snapshot: &mut impl Read,
    trusted: &TrustedBlock,
) -> Result<CommitBatch, RestoreError> {
    let batch = read_batch(snapshot).map_err(invalid)?;
    batch.block.check_body().map_err(invalid)?;
    if batch.block.id() != trusted.id {
        return Err(invalid("its block is not part of the chain"));
    }
    if (batch.state_root, receipts_root(&batch.receipts))
        != (trusted.state_root, trusted.receipts_root)
    {
        return Err(invalid("the results of its block differ from the chain"));
    }
    Ok(CommitBatch {
        certificate: trusted.certificate.clone().unwrap_or(batch.certificate),
        ..batch
    })
}

/// Creates a store from the state before a block, commits the block, and checks both states.
fn import(
    state: &mut impl Read,
    batch: &CommitBatch,
    trusted: &TrustedBlock,
    genesis: &Genesis,
    dir: &Path,
) -> Result<(), RestoreError> {
    let before = crate::import(dir, genesis.hash(), &Options::default(), state).map_err(
        |error| match error {
            ImportError::Disk(error) => disk(error),
            error => invalid(error),
        },
    )?;
    let header = &batch.block.header;
    if (before.root, before.block, before.height.next())
        != (header.state_root, header.parent, Some(header.height))
    {
        return Err(invalid("its state is not the one before its block"));
    }
    let store = Store::open(dir, genesis.hash(), Options::default()).map_err(disk)?;
    let has_valid_journals = || {
        store
            .view()
            .map_err(disk)?
            .has_valid_journals()
            .map_err(invalid)
    };
    // The old state stays readable, so its journals must be right too.
    let was_valid = has_valid_journals()?;
    store.commit(batch).map_err(|error| match error {
        CommitError::Stopped(error) => disk(error),
        error => invalid(error),
    })?;
    if store.get(&StateKey::AppHash).map_err(disk)?.is_some() {
        return Err(RestoreError::ExternalApplication);
    }
    if !was_valid || !has_valid_journals()? {
        return Err(invalid("the entries of a journal do not match its root"));
    }
    store.close().map_err(disk)?;
    // Opening computes the state root after the write set, and compares it with that of the batch.
    let replica =
        ChainReplica::open(dir, genesis, Options::default(), CHECK_MEMORY_MAX).map_err(invalid)?;
    // A light client knows only the finality rule of genesis, and peers would ban a node that serves a weaker certificate.
    if trusted.certificate.is_some() {
        replica
            .ledger
            .rules()
            .check_certificate(&batch.certificate, header)
            .map_err(invalid)?;
    }
    Ok(())
}
