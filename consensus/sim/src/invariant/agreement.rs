//! Invariant: honest validators never finalize different blocks at one height.

use std::collections::BTreeMap;

use pyralog_primitives::{BlockId, Height, Round};

use super::{BrokenInvariant, Invariant};

/// First finalized block of each height, with its validator and round.
#[derive(Debug, Default)]
pub(crate) struct AgreementMonitor {
    decided: BTreeMap<Height, (BlockId, usize, Round)>,
}

impl AgreementMonitor {
    /// Checks a block that an honest validator finalizes. If it conflicts with an earlier one,
    /// returns the round of the earlier one with the violation.
    pub(crate) fn check(
        &mut self,
        who: usize,
        height: Height,
        round: Round,
        block: BlockId,
    ) -> Result<(), (Round, BrokenInvariant)> {
        let decided = self.decided.entry(height);
        let (first, by, earlier) = *decided.or_insert((block, who, round));
        if first == block {
            return Ok(());
        }
        let (one, other) = (by.min(who), by.max(who));
        let what =
            format!("validators {one} and {other} finalized different blocks at height {height}");
        Err((earlier, BrokenInvariant::new(Invariant::Agreement, what)))
    }
}
