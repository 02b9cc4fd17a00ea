//! State sync over JSON-RPC.
//!
//! The light client verifies the block of a snapshot and the next header, which commits to the results of that block.
//! The chunks then stream into a new store, which [`restore`] checks against both.
//!
//! Failure model: the node may lie, stall or send too much. Each request has a timeout, and the download ends at the
//! size that the node has listed.

use std::io::{self, Cursor, Read};
use std::path::PathBuf;

use pyralog_api::{PyralogClient, SNAPSHOT_CHUNK_BYTES};
use pyralog_genesis::ConsensusKind;
use pyralog_primitives::{ByteCount, Height};
use pyralog_store::replica::snapshot::{RestoreError, TrustedBlock, restore};
use pyralog_terminal::{Console, format_table};
use serde_json::json;

use pyralog_sdk::verifying::LightClientError;
use pyralog_sdk::{NodeClient, VerifyingClient};
use pyralog_terminal::trust::SyncOptions;

use super::DataError;
use crate::args::Args;
use crate::error::NodeError;
use crate::home::Home;
use crate::inputs::{ChainSpec, RemoteNode};

#[derive(Debug, clap::Args)]
pub(crate) struct StateSyncArgs {
    #[command(flatten)]
    node: RemoteNode,
    #[command(flatten)]
    sync: SyncOptions,
    /// Reject snapshots larger than this; verification completes only after the download
    #[arg(long, value_name = "MIB", default_value_t = 2_048)]
    max_size: u32,
}

const MIB: u64 = 1024 * 1024;

/// Error of a restore.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    #[error("{} exists; to replace it, stop the node and move it away", .0.display())]
    StoreExists(PathBuf),
    #[error(
        "a snapshot cannot be verified under proof of work, which has no light client; let the node sync all blocks"
    )]
    ProofOfWork,
    #[error(
        "the node has no snapshot below its latest block; its operator must set store.snapshot_interval; try again \
         later, or use another node"
    )]
    NoSnapshot,
    #[error(
        "the snapshot is {size_mib} MiB, the limit is {size_mib_max} MiB; if the state is that large, raise --max-size"
    )]
    TooLarge { size_mib: u64, size_mib_max: u32 },
    #[error("the download has failed: {0}; nothing was restored")]
    Download(io::Error),
    #[error("{0}; nothing was restored; use another node")]
    Invalid(RestoreError),
    #[error(transparent)]
    Unsupported(RestoreError),
    #[error(transparent)]
    Disk(RestoreError),
}

pub(super) fn run(
    args: &Args,
    options: &StateSyncArgs,
    console: &Console,
) -> Result<(), NodeError> {
    let spec = ChainSpec::of(args)?;
    let home = Home::of(args, Some(spec.genesis.chain_id()))?;
    home.check_layout(args)?;
    if spec.genesis.consensus().kind() == ConsensusKind::Pow {
        return Err(DataError::from(SnapshotError::ProofOfWork).into());
    }
    if home.store().exists() {
        return Err(DataError::from(SnapshotError::StoreExists(home.store())).into());
    }
    let verifier = options
        .sync
        .open(spec.genesis, options.node.connect(args)?, &home.directory)?;
    crate::inputs::write_files(&home, None)?;
    Ok(restore_newest(
        options,
        verifier,
        &options.node.connect(args)?,
        &home.store(),
        console,
    )?)
}

fn restore_newest(
    args: &StateSyncArgs,
    mut verifier: VerifyingClient,
    node: &NodeClient,
    store: &std::path::Path,
    console: &Console,
) -> Result<(), DataError> {
    let genesis = verifier.genesis().clone();
    let latest = verifier.sync()?.header.height;
    args.sync.warn_unconfirmed(&verifier, console);
    let snapshots = node
        .request(PyralogClient::snapshots)
        .map_err(pyralog_sdk::Error::from)?
        .into_iter();
    let snapshot = snapshots
        .filter(|snapshot| snapshot.height < latest)
        .max_by_key(|snapshot| snapshot.height);
    let snapshot = snapshot.ok_or(SnapshotError::NoSnapshot)?;
    let (size_mib, size_mib_max) = (snapshot.size.get().div_ceil(MIB), args.max_size);
    if size_mib > size_mib_max.into() {
        return Err(SnapshotError::TooLarge {
            size_mib,
            size_mib_max,
        }
        .into());
    }
    let trusted = verify_block(&mut verifier, snapshot.height)?;

    let mut progress = console.progress_bar("downloading", snapshot.size.get());
    let mut download = Download::new(snapshot.size, |index| {
        progress.set(u64::from(index) * SNAPSHOT_CHUNK_BYTES as u64);
        let chunk =
            node.request_with_backoff(|client| client.snapshot_chunk(snapshot.height, index));
        Ok(chunk.map_err(io::Error::other)?.to_vec())
    });
    let restored = restore(&mut download, &trusted, &genesis, store);
    if let Some(error) = download.into_error() {
        return Err(SnapshotError::Download(error).into());
    }
    drop(progress);
    restored.map_err(|error| match error {
        RestoreError::Invalid(_) => SnapshotError::Invalid(error),
        RestoreError::ExternalApplication => SnapshotError::Unsupported(error),
        RestoreError::Disk(_) => SnapshotError::Disk(error),
    })?;
    let text = format_table(&[
        ("height", &snapshot.height),
        ("block", &trusted.id),
        ("store", &store.display()),
    ]);
    let view =
        json!({ "height": snapshot.height, "block": trusted.id, "store": store.to_string_lossy() });
    console.print(&text, &view)?;
    console.info("snapshot verified and restored; start the node, which syncs the later blocks");
    Ok(())
}

/// Verifies the block of a height below the latest one, and its results.
fn verify_block(verifier: &mut VerifyingClient, height: Height) -> Result<TrustedBlock, DataError> {
    let view = verifier.block(Some(height))?;
    let child = verifier.block(height.next())?.block.header;
    if child.parent != view.id {
        return Err(pyralog_sdk::Error::from(LightClientError::WrongResponse(
            "a block whose parent id does not match",
        ))
        .into());
    }
    Ok(TrustedBlock {
        id: view.id,
        state_root: child.state_root,
        receipts_root: child.receipts_root,
        certificate: Some(view.certificate),
    })
}

/// Reader that requests the chunks of a snapshot one after the other.
pub(crate) struct Download<F> {
    request_chunk: F,
    chunk: Cursor<Vec<u8>>,
    next_index: u32,
    remaining_bytes: u64,
    /// Cause of a failed read.
    error: Option<io::Error>,
}

impl<F: FnMut(u32) -> io::Result<Vec<u8>>> Download<F> {
    pub(crate) fn new(size: ByteCount, request_chunk: F) -> Self {
        Self {
            request_chunk,
            chunk: Cursor::default(),
            next_index: 0,
            remaining_bytes: size.get(),
            error: None,
        }
    }

    pub(crate) fn into_error(self) -> Option<io::Error> {
        self.error
    }

    fn next_chunk(&mut self) -> io::Result<()> {
        let chunk = (self.request_chunk)(self.next_index)?;
        // Short chunks would let the node draw out the download.
        let expected = self.remaining_bytes.min(SNAPSHOT_CHUNK_BYTES as u64);
        if chunk.len() as u64 != expected {
            return Err(io::Error::other(
                "the node has returned a chunk of the wrong size",
            ));
        }
        self.chunk = Cursor::new(chunk);
        self.next_index += 1;
        self.remaining_bytes -= expected;
        Ok(())
    }
}

impl<F: FnMut(u32) -> io::Result<Vec<u8>>> Read for Download<F> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let is_drained = self.chunk.position() == self.chunk.get_ref().len() as u64;
        if is_drained
            && self.remaining_bytes > 0
            && let Err(error) = self.next_chunk()
        {
            self.error = Some(error);
            return Err(io::Error::other("the download failed"));
        }
        self.chunk.read(buffer)
    }
}
