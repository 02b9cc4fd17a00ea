//! Size and limit of the data that a block writes.
//!
//! Every node holds the state changes and receipts of a block in memory until the block
//! is durable. Their limit is a consensus rule, the same for all networks: the size
//! follows from the block and the state before it, never from the memory of a node.
//!
//! Invariants:
//! - the computed size of a block is never less than the memory that the fork tree needs
//!   for its outcome;
//! - a transaction always fits an empty block, so none waits forever.

use pyralog_primitives::action::{ACTION_COUNT_MAX, KEY_BYTES_MAX, NAME_BYTES_MAX};
use pyralog_primitives::block::BLOCK_EVIDENCE_COUNT_MAX;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::receipt::{Attribute, Event, Outcome, Receipt};
use pyralog_primitives::state::{
    AccountState, ChainState, JournalState, MissedBlocksState, OffenceState, StateKey,
};
use pyralog_primitives::state_proof::STATE_VALUE_BYTES_MAX;
use pyralog_primitives::transaction::TRANSACTION_BYTES_MAX;
use pyralog_primitives::validators::VALIDATOR_COUNT_MAX;
use pyralog_primitives::write_set::StateValue;
use pyralog_primitives::{ByteCount, Hash};
use pyralog_tables::{CHANGE_BYTES_MAX, CHANGE_COUNT_MAX};

use crate::membership::{
    CANDIDATE_COUNT_MAX, DelegatorState, Economy, SLASHED_PER_BLOCK_MAX, UNBONDINGS_PER_BLOCK_MAX,
    VOTING_COUNT_MAX, ValidatorState,
};
use crate::shielded::ShieldedPool;

/// Maximum bytes that a block may write, up to its last transaction. Too low: full blocks
/// of a network with default parameters, which write about 50 MB, do not fit. Too high:
/// nodes need more memory than their default settings allow.
pub const BLOCK_WRITE_BYTES_MAX: ByteCount = ByteCount::new(BLOCK_WRITE_MAX as u64);
const BLOCK_WRITE_MAX: usize = 64 * 1024 * 1024;

/// Maximum bytes that the end of a block writes in addition: the proposer's account, the economy, the chain
/// state, and the root and frontier of the note tree.
pub(crate) const BLOCK_END_BYTES: usize = 4 * CHANGE_OVERHEAD
    + Economy::ENCODED_BYTES_MAX
    + AccountState::ENCODED_BYTES_MAX
    + ChainState::ENCODED_BYTES_MAX
    + ShieldedPool::ENCODED_BYTES_MAX;

/// Part of the limit that a network with a membership reserves for the end of a block: unbonding,
/// proposals, rewards and the election.
pub(crate) const MEMBERSHIP_END_BYTES: usize = 12 * 1024 * 1024;

/// Overhead of a changed key, besides its name and value: the copied pages of the state
/// tree, and an entry of the write set.
const CHANGE_OVERHEAD: usize = TREE_PAGE_BYTES + 256;
const TREE_PAGE_BYTES: usize = 2048;
/// Overhead of a receipt, besides its events.
const RECEIPT_OVERHEAD: usize = 128;
/// Size of an event with its attributes.
const EVENT_BYTES: usize = 512;

/// Returns the size of a change. `None` removes the key.
pub(crate) fn change_bytes(key: &StateKey, value: Option<&StateValue>) -> usize {
    CHANGE_OVERHEAD + key.variable_bytes() + value.map_or(0, |value| value.len())
}

/// Returns the size of a receipt.
pub(crate) fn receipt_bytes(receipt: &Receipt) -> usize {
    match &receipt.outcome {
        Outcome::Applied { events } => RECEIPT_OVERHEAD + events.len() * EVENT_BYTES,
        Outcome::Failed { .. } => RECEIPT_OVERHEAD,
    }
}

// The sizes cover the memory of the structures that they represent.
const _: () = {
    assert!(size_of::<(StateKey, Option<StateValue>)>() + 16 <= CHANGE_OVERHEAD - TREE_PAGE_BYTES);
    assert!(size_of::<Receipt>() <= RECEIPT_OVERHEAD);
    // Events of `put` and `delete` are the longest: they name a namespace and a key.
    let values = 4 + NAME_BYTES_MAX + 4 + KEY_BYTES_MAX;
    assert!(size_of::<Event>() + 2 * size_of::<Attribute>() + values <= EVENT_BYTES);
};

// A single transaction fits every block, even after the missed blocks of all validators
// and the maximum evidence.
const _: () = {
    let missed_blocks =
        VALIDATOR_COUNT_MAX * (CHANGE_OVERHEAD + MissedBlocksState::ENCODED_BYTES_MAX);
    let evidence =
        2 * BLOCK_EVIDENCE_COUNT_MAX * (CHANGE_OVERHEAD + OffenceState::ENCODED_BYTES_MAX);
    // An append changes the most keys: its entry, its journal, and one node for
    // each level of the journal.
    let level_count = 64;
    let node = CHANGE_OVERHEAD + NAME_BYTES_MAX + Hash::BYTES;
    let journal = CHANGE_OVERHEAD + NAME_BYTES_MAX + JournalState::ENCODED_BYTES_MAX;
    let append = CHANGE_OVERHEAD + NAME_BYTES_MAX + journal + level_count * node + EVENT_BYTES;
    let sender = CHANGE_OVERHEAD + AccountState::ENCODED_BYTES_MAX + RECEIPT_OVERHEAD;
    let transaction = sender + ACTION_COUNT_MAX * append + TRANSACTION_BYTES_MAX;
    assert!(missed_blocks + evidence + transaction <= BLOCK_WRITE_MAX / 2);
    // Deposits also change the economy.
    let key = CHANGE_OVERHEAD + NAME_BYTES_MAX + KEY_BYTES_MAX;
    let sql = sender + (CHANGE_COUNT_MAX + 2) * key + CHANGE_BYTES_MAX + EVENT_BYTES;
    assert!(missed_blocks + evidence + sql <= BLOCK_WRITE_MAX / 2);
};

// The reserve covers the end of a block. Its beginning, which jails and slashes, writes less.
const _: () = {
    // No account, tally or proposal is larger than a validator.
    let record = CHANGE_OVERHEAD + ValidatorState::ENCODED_BYTES_MAX;
    let unbonding = (4 + VOTING_COUNT_MAX) * record + DelegatorState::ENCODED_BYTES_MAX;
    let rewards_and_election = (VALIDATOR_COUNT_MAX + CANDIDATE_COUNT_MAX) * record;
    let proposals_and_lists = 16 * (CHANGE_OVERHEAD + STATE_VALUE_BYTES_MAX);
    let end = (UNBONDINGS_PER_BLOCK_MAX + SLASHED_PER_BLOCK_MAX) * unbonding
        + rewards_and_election
        + proposals_and_lists;
    assert!(end <= MEMBERSHIP_END_BYTES);
    assert!(2 * MEMBERSHIP_END_BYTES <= BLOCK_WRITE_MAX / 2);
};
