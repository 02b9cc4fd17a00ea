//! Snapshots for the state sync of other nodes.

use std::io::ErrorKind;

use pyralog_api::{RpcError, RpcErrorKind, SNAPSHOT_CHUNK_BYTES, SnapshotChunk, SnapshotView};
use pyralog_primitives::Height;
use pyralog_store::replica::snapshot::{CHUNK_BYTES, SnapshotInfo};

use crate::context::RpcContext;
use crate::errors::internal_error;

const _: () = assert!(CHUNK_BYTES == SNAPSHOT_CHUNK_BYTES);

pub(crate) fn list(context: &RpcContext) -> Vec<SnapshotView> {
    let snapshots = context
        .snapshots
        .iter()
        .flat_map(pyralog_store::replica::snapshot::SnapshotDir::list);
    snapshots
        .map(|SnapshotInfo { height, size }| SnapshotView { height, size })
        .collect()
}

pub(crate) fn chunk(
    context: &RpcContext,
    height: Height,
    index: u32,
) -> Result<SnapshotChunk, RpcError> {
    let read = context
        .snapshots
        .as_ref()
        .map(|dir| dir.read_checked_chunk(height, index));
    match read {
        Some(Ok(data)) if !data.is_empty() => {
            Ok(SnapshotChunk::new(data).expect("CHUNK_BYTES equals SNAPSHOT_CHUNK_BYTES"))
        }
        Some(Err(error)) if error.kind() != ErrorKind::NotFound => {
            Err(internal_error("reading a snapshot", &error))
        }
        _ => {
            let message = format!(
                "this node has no snapshot of height {height} with chunk {index}; pyralog_snapshots lists the current ones"
            );
            Err(RpcError::new(
                RpcErrorKind::NotFound,
                "no_such_snapshot",
                message,
            ))
        }
    }
}
