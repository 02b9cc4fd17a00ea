//! Encoding of a final block with its results, for snapshots and for the other members of a cluster.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_chain::BLOCK_WRITE_BYTES_MAX;
use pyralog_primitives::StateRoot;
use pyralog_primitives::block::{BLOCK_BYTES_MAX, BLOCK_TRANSACTION_COUNT_MAX, Block};
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::codec::List;
use pyralog_primitives::receipt::Receipt;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::write_set::{CommitBatch, StateValue, WriteSet};
use std::io::{self, Read, Write};
use std::sync::Arc;

/// Maximum number of changes in a block. Each counts for far more than 256 bytes of its limit.
#[expect(
    clippy::cast_possible_truncation,
    reason = "the limit is far below 4 GiB"
)]
const CHANGE_COUNT_MAX: usize = BLOCK_WRITE_BYTES_MAX.get() as usize / 256;

/// Encoding of a [`CommitBatch`] after its block.
type BlockResults = (
    Certificate,
    List<Receipt, BLOCK_TRANSACTION_COUNT_MAX>,
    List<(StateKey, Option<StateValue>), CHANGE_COUNT_MAX>,
    StateRoot,
);

/// Encodes a batch.
pub fn write_batch(batch: &CommitBatch, writer: &mut impl Write) -> io::Result<()> {
    let changes: Vec<_> = batch.write_set.iter().collect();
    (
        &*batch.block,
        &batch.certificate,
        &batch.receipts,
        changes,
        batch.state_root,
    )
        .serialize(writer)
}

/// Decodes a batch, and checks only its bounds.
pub fn read_batch(reader: &mut impl Read) -> io::Result<CommitBatch> {
    let mut bounded = reader.take(BLOCK_BYTES_MAX as u64 + BLOCK_WRITE_BYTES_MAX.get());
    let block = Block::deserialize_reader(&mut bounded)?;
    let (certificate, receipts, changes, state_root) =
        BlockResults::deserialize_reader(&mut bounded)?;
    let mut write_set = WriteSet::new();
    for (key, value) in changes.into_vec() {
        write_set.set(key, value);
    }
    Ok(CommitBatch {
        block: Arc::new(block),
        certificate,
        receipts: receipts.into_vec(),
        write_set: Arc::new(write_set),
        state_root,
    })
}
