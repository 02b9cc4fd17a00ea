//! `pyralog snapshot`: state sync over JSON-RPC.
//!
//! The light client verifies the block of a snapshot and the next header, which commits to the results of that block.
//! The chunks then stream into a new store, which [`restore`] checks against both.
//!
//! Failure model: the node may lie, stall or send too much. Each request has a timeout, and the download ends at the
//! size that the node has listed.

use std::fs::DirBuilder;
use std::io::{self, Cursor, Read};
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;

use pyralog_api::{PyralogClient, SNAPSHOT_CHUNK_BYTES, SnapshotView};
use pyralog_genesis::ConsensusKind;
use pyralog_primitives::Height;
use pyralog_store::replica::snapshot::{RestoreError, TrustedBlock, restore};
use pyralog_terminal::{Console, ProgressBar, format_table};
use serde_json::json;

use super::light_client::{LightClientError, Verifier, warn_unconfirmed};
use crate::args::{RestoreSnapshot, SnapshotCommand};
use crate::context::Context;
use crate::error::CliError;
use crate::node::NodeClient;

const MIB: u64 = 1024 * 1024;

/// Error of a restore.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SnapshotError {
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
    #[error("{0}; nothing was restored; use another node")]
    Invalid(RestoreError),
    #[error(transparent)]
    Unsupported(RestoreError),
    #[error(transparent)]
    Disk(RestoreError),
}

pub(super) fn run(verb: &SnapshotCommand, context: &Context<'_>) -> Result<(), CliError> {
    match verb {
        SnapshotCommand::List => list(context),
        SnapshotCommand::Restore(args) => restore_newest(args, context),
    }
}

fn list(context: &Context<'_>) -> Result<(), CliError> {
    let snapshots = context.node()?.request(PyralogClient::snapshots)?;
    if snapshots.is_empty() {
        context
            .console
            .info("the node has no snapshots; see the setting store.snapshot_interval");
    }
    let lines = snapshots
        .iter()
        .map(|snapshot| format!("height {}: {} bytes", snapshot.height, snapshot.size.get()));
    Ok(context
        .console
        .print(&lines.collect::<Vec<_>>().join("\n"), &snapshots)?)
}

fn restore_newest(args: &RestoreSnapshot, context: &Context<'_>) -> Result<(), CliError> {
    let mut verifier = Verifier::open(&args.sync, context)?;
    let genesis = verifier.genesis().clone();
    if genesis.consensus().kind() == ConsensusKind::Pow {
        return Err(SnapshotError::ProofOfWork.into());
    }
    let chain_dir = context.home()?.join(genesis.chain_id().as_str());
    let store = chain_dir.join("store");
    if store.exists() {
        return Err(SnapshotError::StoreExists(store).into());
    }
    let created = DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(&chain_dir);
    created.map_err(|source| CliError::CreateDirectory {
        path: chain_dir,
        source,
    })?;

    let latest = verifier.sync()?.header.height;
    warn_unconfirmed(&args.sync, &verifier, context);
    let node = context.node()?;
    let snapshots = node.request(PyralogClient::snapshots)?.into_iter();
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

    let mut download = Download::new(&node, snapshot, context.console);
    let restored = restore(&mut download, &trusted, &genesis, &store);
    if let Some(error) = download.error.take() {
        return Err(error);
    }
    drop(download);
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
    context.console.print(&text, &view)?;
    context
        .console
        .info("snapshot verified and restored; start the node, which syncs the later blocks");
    Ok(())
}

/// Verifies the block of a height below the latest one, and its results.
fn verify_block(verifier: &mut Verifier, height: Height) -> Result<TrustedBlock, CliError> {
    let view = verifier.block(Some(height))?;
    let child = verifier.block(height.next())?.block.header;
    if child.parent != view.id {
        return Err(
            LightClientError::WrongResponse("a block whose parent id does not match").into(),
        );
    }
    Ok(TrustedBlock {
        id: view.id,
        state_root: child.state_root,
        receipts_root: child.receipts_root,
        certificate: Some(view.certificate),
    })
}

/// Reader that requests the chunks of a snapshot one after the other.
struct Download<'a> {
    node: &'a NodeClient,
    snapshot: SnapshotView,
    chunk: Cursor<Vec<u8>>,
    next_index: u32,
    received_bytes: u64,
    progress: ProgressBar<'a>,
    /// Cause of a failed read.
    error: Option<CliError>,
}

impl<'a> Download<'a> {
    fn new(node: &'a NodeClient, snapshot: SnapshotView, console: &'a Console) -> Self {
        Self {
            node,
            snapshot,
            chunk: Cursor::default(),
            next_index: 0,
            received_bytes: 0,
            progress: console.progress_bar("downloading", snapshot.size.get()),
            error: None,
        }
    }

    fn request_chunk(&mut self) -> Result<(), CliError> {
        let (height, index) = (self.snapshot.height, self.next_index);
        let chunk = self
            .node
            .request_with_backoff(|client| client.snapshot_chunk(height, index))?;
        // Short chunks would let the node draw out the download.
        let expected =
            (self.snapshot.size.get() - self.received_bytes).min(SNAPSHOT_CHUNK_BYTES as u64);
        if chunk.len() as u64 != expected {
            return Err(LightClientError::WrongResponse("a chunk of the wrong size").into());
        }
        self.chunk = Cursor::new(chunk.to_vec());
        self.next_index += 1;
        self.received_bytes += expected;
        self.progress.set(self.received_bytes);
        Ok(())
    }
}

impl Read for Download<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let is_drained = self.chunk.position() == self.chunk.get_ref().len() as u64;
        if is_drained
            && self.received_bytes < self.snapshot.size.get()
            && let Err(error) = self.request_chunk()
        {
            self.error = Some(error);
            return Err(io::Error::other("the download failed"));
        }
        self.chunk.read(buffer)
    }
}
