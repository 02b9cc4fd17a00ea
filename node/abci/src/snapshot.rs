//! State sync of `CometBFT`, with the [snapshots](pyralog_store::replica::snapshot) of the replica.
//!
//! Failure model: snapshots come from untrusted peers. The light client of `CometBFT` has verified only the app hash.

use std::fs::{self, File};
use std::io::{self, BufReader, Seek, Write};
use std::path::{Path, PathBuf};

use pyralog_genesis::Genesis;
use pyralog_store::replica::snapshot::{
    CHUNK_BYTES, CHUNK_COUNT_MAX, RestoreError, SnapshotDir, SnapshotInfo, TrustedBlock, restore,
};

use crate::ledger_app::parse_app_hash;
use crate::proto::response_apply_snapshot_chunk::Result as ChunkResult;
use crate::proto::response_offer_snapshot::Result as OfferResult;
use crate::proto::{self, Snapshot};

const FORMAT: u32 = 2;

/// Returns the complete snapshots of a directory. The metadata of each is the hashes of its chunks.
pub fn list(dir: &SnapshotDir) -> Vec<Snapshot> {
    let describe = |SnapshotInfo { height, .. }| {
        let hashes = dir.chunk_hashes(height).ok()?;
        Some(Snapshot {
            height: height.get(),
            format: FORMAT,
            chunks: u32::try_from(hashes.len() / blake3::OUT_LEN).ok()?,
            hash: blake3::hash(&hashes).as_bytes().to_vec().into(),
            metadata: hashes.into(),
        })
    };
    dir.list().into_iter().filter_map(describe).collect()
}

/// Restores a store from the snapshots that `CometBFT` offers.
pub struct Restorer<'a> {
    genesis: &'a Genesis,
    store: &'a Path,
    download: Option<Download>,
}

/// Snapshot whose chunks are arriving.
struct Download {
    snapshot: Snapshot,
    trusted: TrustedBlock,
    file: File,
    next_chunk: u32,
}

impl<'a> Restorer<'a> {
    /// Creates a restorer for a store directory that does not exist yet.
    pub fn new(genesis: &'a Genesis, store: &'a Path) -> Self {
        Self {
            genesis,
            store,
            download: None,
        }
    }

    fn download_path(&self) -> PathBuf {
        self.store.with_extension("download")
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
        } else if let Some(trusted) = parse_app_hash(&request.app_hash).filter(|_| is_valid) {
            tracing::info!(
                height = snapshot.height,
                chunks = snapshot.chunks,
                "restoring a snapshot"
            );
            let mut options = File::options();
            options.read(true).write(true).create(true).truncate(true);
            self.download = Some(Download {
                snapshot,
                trusted,
                file: options.open(self.download_path())?,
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
        if request.chunk.len() > CHUNK_BYTES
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
        let Some(mut download) = self
            .download
            .take_if(|download| download.next_chunk == download.snapshot.chunks)
        else {
            return Ok(response(ChunkResult::Accept));
        };
        download.file.rewind()?;
        let restored = restore(
            BufReader::new(download.file),
            &download.trusted,
            self.genesis,
            self.store,
        );
        fs::remove_file(self.download_path())?;
        let result = match restored {
            Ok(()) => ChunkResult::Accept,
            Err(RestoreError::Invalid(reason)) => {
                tracing::warn!(%reason, "snapshot rejected");
                ChunkResult::RejectSnapshot
            }
            Err(error) => return Err(io::Error::other(error)),
        };
        Ok(response(result))
    }
}
