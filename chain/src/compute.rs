//! Compute costs of actions.
//!
//! A unit is about one nanosecond of one core: execution, hashing into the state tree
//! and writing to the store, measured on the benchmark machines. Signatures are not
//! included: they are verified earlier, once and in batches, and the block size limits
//! their number.

use pyralog_primitives::action::Action;
use pyralog_primitives::{Compute, Hash};

/// Cost of reading and writing the sender's account, and of the receipt. Too low: blocks
/// full of cheap actions take longer than the compute limit allows.
const TRANSACTION_COST: u64 = 2_000;
/// Cost of one more account read and written, and one event.
const TRANSFER_COST: u64 = 4_000;
/// Cost of a key read and written, and of its namespace.
const WRITE_COST: u64 = 6_000;
/// Cost of the journal's peaks read and written, and of one row of nodes.
const APPEND_COST: u64 = 8_000;
/// Cost of each byte stored in the state. Too low: filling the disks of all nodes is
/// cheap. Too high: storing documents is expensive.
const STORED_BYTE_COST: u64 = 20;
/// Cost of a staking or governance action, and of evidence. Such an action verifies up to two
/// signatures, and changes a record for each delegation of the sender or for each open proposal.
const MEMBERSHIP_COST: u64 = 400_000;

/// Base cost of a transaction, before its first action.
pub const TRANSACTION_COMPUTE: Compute = Compute::new(TRANSACTION_COST);

/// Returns the cost of an action. It is known before execution.
pub fn action_compute(action: &Action) -> Compute {
    let stored = |bytes: usize| STORED_BYTE_COST * bytes as u64;
    Compute::new(match action {
        Action::Transfer { .. } => TRANSFER_COST,
        Action::Put { key, value, .. } => WRITE_COST + stored(key.len() + value.len()),
        Action::Append { entry, .. } => APPEND_COST + stored(entry.len()),
        Action::Extend { entries, .. } => APPEND_COST + stored(entries.root_count() * Hash::BYTES),
        Action::Delete { .. }
        | Action::Notarize { .. }
        | Action::OpenJournal { .. }
        | Action::SetKeeper { .. } => WRITE_COST,
        Action::Staking(_) | Action::Governance(_) | Action::ReportEvidence { .. } => {
            MEMBERSHIP_COST
        }
    })
}

/// Returns the cost of a transaction with these actions. It is known before execution.
pub fn transaction_compute<'a>(actions: impl IntoIterator<Item = &'a Action>) -> Compute {
    let actions = actions
        .into_iter()
        .map(|action| action_compute(action).get());
    Compute::new(TRANSACTION_COST + actions.sum::<u64>())
}
