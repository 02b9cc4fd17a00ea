//! Invariant: a validator logs each statement durably before it sends it, so the intent
//! survives a power loss.

use pyralog_consensus::{Record, Statement};
use pyralog_primitives::BlockId;
use pyralog_primitives::codec::Canonical;
use pyralog_safety::disk::MemoryDisk;
use pyralog_safety::wal::{Salt, Wal};

use super::{BrokenInvariant, Invariant};
use crate::packet::short_id;

/// Checks that the log of an honest validator contains the statement that it sends.
pub(crate) fn check_durability(
    who: usize,
    statement: Statement,
    log: &MemoryDisk,
) -> Result<(), BrokenInvariant> {
    let mut bytes = log.content().unwrap_or_default();
    let unsynced = usize::try_from(log.unsynced().get()).expect("a length in memory");
    bytes.truncate(bytes.len() - unsynced);
    let intent = Record::Intent(statement).encode();
    let records =
        Wal::open(MemoryDisk::with_content(bytes), Salt::default()).map(|(_, found)| found.records);
    if records.is_ok_and(|records| records.contains(&intent)) {
        return Ok(());
    }
    let what = format!("validator {who} sent a statement that was not durable: {statement:?}");
    Err(BrokenInvariant::new(Invariant::Durability, what))
}

/// Returns the violation for an honest validator that precommits a block without its body.
pub(crate) fn missing_body_violation(who: usize, block: BlockId) -> BrokenInvariant {
    let block = short_id(block);
    let what = format!("validator {who} precommitted block {block} without its body");
    BrokenInvariant::new(Invariant::Durability, what)
}
