//! Snapshots for the state sync of `CometBFT`.
//!
//! A node continues from a state and from the block that produced it. So the snapshot of height *h* is block *h* with
//! its results, followed by the [state snapshot](pyralog_store::import) of height *h* − 1. A restore imports that state,
//! and commits the block.
//!
//! Failure model: snapshots come from untrusted peers. The light client of `CometBFT` has verified only the app hash.
//! The restored store is moved into place after everything in it is checked against that hash.

use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_chain::{Application, BLOCK_WRITE_BYTES_MAX};
use pyralog_genesis::Genesis;
use pyralog_primitives::block::{BLOCK_BYTES_MAX, Block};
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::receipt::Receipt;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::write_set::{CommitBatch, StateValue, WriteSet};
use pyralog_primitives::{ByteCount, Height, StateRoot};
use pyralog_replica::Replica;
use pyralog_store::{Options, Store, View};

use crate::ledger_app::app_hash;
use crate::proto::response_apply_snapshot_chunk::Result as ChunkResult;
use crate::proto::response_offer_snapshot::Result as OfferResult;
use crate::proto::{self, Snapshot};

const FORMAT: u32 = 1;
/// Size of a chunk. `CometBFT` allows 16 MB.
const CHUNK_BYTES: u64 = 4 * 1024 * 1024;
/// Maximum number of chunks: 64 GiB. Too low: large states cannot be restored. Too high: a peer fills the disk.
const CHUNK_COUNT_MAX: u32 = 16_384;
/// Number of retained snapshots. With one, a download fails whenever the next one is complete.
const RETAINED_COUNT: usize = 2;
/// Extension of the file with the hashes of a snapshot's chunks. It is written last.
const HASHES: &str = "hashes";
const DATA: &str = "snapshot";

/// Encoding of a [`CommitBatch`].
type LastBlock = (
    Block,
    Certificate,
    Vec<Receipt>,
    Vec<(StateKey, Option<StateValue>)>,
    StateRoot,
);

/// Directory of snapshots.
#[derive(Clone, Debug)]
pub struct Snapshots(pub PathBuf);

impl Snapshots {
    fn path(&self, height: u64, extension: &str) -> PathBuf {
        self.0.join(format!("{height}.{extension}"))
    }

    /// Returns the heights of the files with an extension, highest first.
    fn heights(&self, extension: &str) -> Vec<u64> {
        let files = fs::read_dir(&self.0).into_iter().flatten().flatten();
        let height = |name: &str| {
            name.strip_suffix(extension)?
                .strip_suffix('.')?
                .parse()
                .ok()
        };
        let mut heights: Vec<u64> = files
            .filter_map(|file| height(file.file_name().to_str()?))
            .collect();
        heights.sort_unstable_by(|one, other| other.cmp(one));
        heights
    }

    /// Writes the snapshot of a block, given the state before it, and deletes old snapshots.
    pub fn create(&self, before: &View, batch: &CommitBatch) -> io::Result<()> {
        let height = batch.block.header.height.get();
        fs::create_dir_all(&self.0)?;
        let mut file = BufWriter::new(File::create(self.path(height, DATA))?);
        let writes: Vec<_> = batch.write_set.iter().collect();
        (
            &*batch.block,
            &batch.certificate,
            &batch.receipts,
            writes,
            batch.state_root,
        )
            .serialize(&mut file)?;
        before.export(&mut file).map_err(io::Error::other)?;
        file.into_inner()?.sync_all()?;
        let chunks = (0..).map(|index| self.load_chunk(height, index));
        let chunks = chunks.take_while(|chunk| !chunk.as_ref().is_ok_and(Vec::is_empty));
        let hashes = chunks.map(|chunk| Ok(*blake3::hash(&chunk?).as_bytes()));
        let hashes = hashes.collect::<io::Result<Vec<_>>>()?.concat();
        let partial = self.0.join("partial");
        fs::write(&partial, hashes)?;
        fs::rename(partial, self.path(height, HASHES))?;
        let retained: Vec<u64> = self
            .heights(HASHES)
            .into_iter()
            .take(RETAINED_COUNT)
            .collect();
        for extension in [HASHES, DATA] {
            for old in self
                .heights(extension)
                .into_iter()
                .filter(|old| !retained.contains(old))
            {
                fs::remove_file(self.path(old, extension))?;
            }
        }
        Ok(())
    }

    /// Returns the complete snapshots. The metadata of each is the hashes of its chunks.
    pub fn list(&self) -> Vec<Snapshot> {
        let describe = |height| {
            let hashes = fs::read(self.path(height, HASHES)).ok()?;
            Some(Snapshot {
                height,
                format: FORMAT,
                chunks: u32::try_from(hashes.len() / blake3::OUT_LEN).ok()?,
                hash: blake3::hash(&hashes).as_bytes().to_vec().into(),
                metadata: hashes.into(),
            })
        };
        self.heights(HASHES)
            .into_iter()
            .filter_map(describe)
            .collect()
    }

    /// Reads a chunk; it is empty beyond the end.
    pub fn load_chunk(&self, height: u64, index: u32) -> io::Result<Vec<u8>> {
        let mut file = File::open(self.path(height, DATA))?;
        file.seek(SeekFrom::Start(u64::from(index) * CHUNK_BYTES))?;
        let mut chunk = Vec::new();
        file.take(CHUNK_BYTES).read_to_end(&mut chunk)?;
        Ok(chunk)
    }
}

/// Restores a store from the snapshots that `CometBFT` offers.
pub struct Restorer<'a> {
    genesis: &'a Genesis,
    store: &'a Path,
    memory_max: ByteCount,
    download: Option<Download>,
}

/// Snapshot whose chunks are arriving.
struct Download {
    snapshot: Snapshot,
    app_hash: Vec<u8>,
    file: File,
    next_chunk: u32,
}

impl<'a> Restorer<'a> {
    /// Creates a restorer for a store directory that does not exist yet.
    pub fn new(genesis: &'a Genesis, store: &'a Path, memory_max: ByteCount) -> Self {
        Self {
            genesis,
            store,
            memory_max,
            download: None,
        }
    }

    fn work_dir(&self) -> PathBuf {
        self.store.with_extension("restore")
    }

    /// Responds to `OfferSnapshot`.
    pub fn offer(
        &mut self,
        request: proto::RequestOfferSnapshot,
    ) -> io::Result<proto::ResponseOfferSnapshot> {
        let snapshot = request.snapshot.unwrap_or_default();
        let is_valid = (1..=CHUNK_COUNT_MAX).contains(&snapshot.chunks)
            && snapshot.metadata.len() == snapshot.chunks as usize * blake3::OUT_LEN
            && *snapshot.hash == *blake3::hash(&snapshot.metadata).as_bytes();
        let result = if snapshot.format != FORMAT {
            OfferResult::RejectFormat
        } else if is_valid {
            tracing::info!(
                height = snapshot.height,
                chunks = snapshot.chunks,
                "restoring a snapshot"
            );
            let dir = self.work_dir();
            if dir.exists() {
                fs::remove_dir_all(&dir)?;
            }
            fs::create_dir_all(&dir)?;
            self.download = Some(Download {
                snapshot,
                app_hash: request.app_hash.to_vec(),
                file: File::create_new(dir.join(DATA))?,
                next_chunk: 0,
            });
            OfferResult::Accept
        } else {
            OfferResult::Reject
        };
        Ok(proto::ResponseOfferSnapshot {
            result: result.into(),
        })
    }

    /// Responds to `ApplySnapshotChunk`. After the last chunk of a valid snapshot, the store directory exists.
    pub fn apply_chunk(
        &mut self,
        request: proto::RequestApplySnapshotChunk,
    ) -> io::Result<proto::ResponseApplySnapshotChunk> {
        let response = |result: ChunkResult| proto::ResponseApplySnapshotChunk {
            result: result.into(),
            ..Default::default()
        };
        let Some(download) = self
            .download
            .as_mut()
            .filter(|download| download.next_chunk == request.index)
        else {
            return Ok(response(ChunkResult::RejectSnapshot));
        };
        let expected = download
            .snapshot
            .metadata
            .chunks(blake3::OUT_LEN)
            .nth(request.index as usize);
        if request.chunk.len() as u64 > CHUNK_BYTES
            || expected != Some(blake3::hash(&request.chunk).as_bytes())
        {
            return Ok(proto::ResponseApplySnapshotChunk {
                refetch_chunks: vec![request.index],
                reject_senders: vec![request.sender],
                ..response(ChunkResult::Retry)
            });
        }
        download.file.write_all(&request.chunk)?;
        download.next_chunk += 1;
        let Some(download) = self
            .download
            .take_if(|download| download.next_chunk == download.snapshot.chunks)
        else {
            return Ok(response(ChunkResult::Accept));
        };
        let restored = self.work_dir().join("store");
        let result = match self.import(download, &restored) {
            Ok(()) => {
                fs::rename(restored, self.store)?;
                File::open(self.store.parent().unwrap_or(self.store))?.sync_all()?;
                ChunkResult::Accept
            }
            Err(reason) => {
                tracing::warn!(%reason, "snapshot rejected");
                ChunkResult::RejectSnapshot
            }
        };
        fs::remove_dir_all(self.work_dir())?;
        Ok(response(result))
    }

    /// Creates a store from a complete download, and verifies it.
    fn import(&self, mut download: Download, dir: &Path) -> Result<(), Box<dyn std::error::Error>> {
        download.file.rewind()?;
        let mut file = BufReader::new(download.file);
        let mut last_block = (&mut file).take(BLOCK_BYTES_MAX as u64 + BLOCK_WRITE_BYTES_MAX.get());
        let (block, certificate, receipts, writes, state_root) =
            LastBlock::deserialize_reader(&mut last_block)?;
        block.check_body()?;
        let mut write_set = WriteSet::new();
        for (key, value) in writes {
            write_set.set(key, value);
        }
        let batch = CommitBatch {
            block: Arc::new(block),
            certificate,
            receipts,
            write_set: Arc::new(write_set),
            state_root,
        };
        let before =
            pyralog_store::import(dir, self.genesis.hash(), &Options::default(), &mut file)?;
        if before.root != batch.block.header.state_root
            || batch.block.header.height != Height::new(download.snapshot.height)
        {
            return Err("its state and its block do not belong together".into());
        }
        let store = Store::open(dir, self.genesis.hash(), Options::default())?;
        // The old state stays readable, so its journals must be right too.
        let had_valid_journals = store.view()?.has_valid_journals()?;
        store.commit(&batch)?;
        if !had_valid_journals || !store.view()?.has_valid_journals()? {
            return Err("the entries of a journal do not match its root".into());
        }
        store.close()?;
        let replica = Replica::open(dir, self.genesis, Options::default(), self.memory_max)?;
        if app_hash(replica.ledger.info()) != download.app_hash {
            return Err("it does not have the app hash of the chain".into());
        }
        Ok(())
    }
}
