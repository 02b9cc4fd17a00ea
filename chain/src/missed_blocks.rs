//! Records which validators did not sign for a block's parent.
//!
//! A block includes the certificate of its parent: the precommits of a quorum. Execution
//! first records the validators missing from this certificate, for future rules and for
//! clients that request a proof.
//!
//! Invariants:
//! - the record depends only on the block and the state after its parent: signatures that
//!   a node has received, but the block does not include, change nothing;
//! - a validator that never missed a block has no entry, so a network in which all
//!   validators sign writes nothing;
//! - consecutive missed blocks never exceed the total of missed blocks.

use pyralog_primitives::BlockCount;
use pyralog_primitives::certificate::Signers;
use pyralog_primitives::state::{MissedBlocksState, StateKey};
use pyralog_primitives::validators::ValidatorSet;

use crate::overlay::{Overlay, StateError, StateReader};

/// Records which of `voters` are missing from a certificate, or from the attestations of a block.
pub(crate) fn record_missed_blocks<R: StateReader>(
    state: &mut Overlay<R>,
    signers: &Signers,
    voters: &ValidatorSet,
) -> Result<(), StateError<R::Error>> {
    for index in voters.indexes() {
        let validator = voters.address(index).expect("the index is from the set");
        let key = StateKey::MissedBlocks { validator };
        let before: Option<MissedBlocksState> = state.read(&key)?;
        let after = next_missed_blocks(before.unwrap_or_default(), signers.contains(index));
        if let Some(after) = after {
            state.put(key, &after);
        }
    }
    Ok(())
}

/// Returns the validator's missed blocks after one more certificate, or `None` if they
/// are unchanged.
fn next_missed_blocks(before: MissedBlocksState, signed: bool) -> Option<MissedBlocksState> {
    if !signed {
        return Some(MissedBlocksState {
            missed: increment(before.missed),
            missed_in_row: increment(before.missed_in_row),
        });
    }
    let none = BlockCount::new(0);
    let ends_a_row = before.missed_in_row > none;
    ends_a_row.then_some(MissedBlocksState {
        missed_in_row: none,
        ..before
    })
}

/// Increments a count. There are fewer certificates than heights, so only a corrupt state
/// reaches the maximum; the count saturates there.
fn increment(count: BlockCount) -> BlockCount {
    BlockCount::new(count.get().saturating_add(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn missed_blocks(missed: u64, missed_in_row: u64) -> MissedBlocksState {
        MissedBlocksState {
            missed: BlockCount::new(missed),
            missed_in_row: BlockCount::new(missed_in_row),
        }
    }

    #[test]
    fn missed_block_raises_both_counts_and_signature_resets_only_consecutive() {
        let never = MissedBlocksState::default();
        assert_eq!(next_missed_blocks(never, false), Some(missed_blocks(1, 1)));
        assert_eq!(
            next_missed_blocks(missed_blocks(7, 3), false),
            Some(missed_blocks(8, 4))
        );
        assert_eq!(
            next_missed_blocks(missed_blocks(7, 3), true),
            Some(missed_blocks(7, 0))
        );
    }

    #[test]
    fn unchanged_counts_write_nothing() {
        assert_eq!(next_missed_blocks(MissedBlocksState::default(), true), None);
        assert_eq!(next_missed_blocks(missed_blocks(7, 0), true), None);
    }

    #[test]
    fn counts_saturate_at_maximum() {
        let full = missed_blocks(u64::MAX, u64::MAX);
        assert_eq!(next_missed_blocks(full, false), Some(full));
    }
}
