//! Invariant: each finalized block is valid as a child of the previous one.

use pyralog_primitives::{BlockId, Height};

use super::{BrokenInvariant, Invariant};
use crate::block::Block;
use crate::packet::short_id;

/// Checks a block that an honest validator commits as the child of `tip`.
pub(crate) fn check_validity(
    who: usize,
    block: &Block,
    height: Height,
    tip: BlockId,
) -> Result<(), BrokenInvariant> {
    if block.is_valid(height, tip) {
        return Ok(());
    }
    let id = short_id(block.id);
    let what = format!(
        "validator {who} finalized invalid block {id} at height {height}: {:?}",
        block.content
    );
    Err(BrokenInvariant::new(Invariant::Validity, what))
}
