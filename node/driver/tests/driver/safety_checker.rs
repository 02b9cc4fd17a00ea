//! Records the signed messages of all validators across restarts, and checks that none
//! contradicts an earlier one.

use std::collections::{BTreeMap, BTreeSet};

use pyralog_consensus::{Message, Position, Statement};
use pyralog_genesis::ConsensusKind;
use pyralog_primitives::vote::VoteKind;
use pyralog_primitives::{Address, BlockId, Height, Round};

/// Signed statements of all validators, and the prevotes for each block.
#[derive(Clone, Debug)]
pub(crate) struct SafetyChecker {
    /// Set if a precommit locks the validator on the block, as in Tendermint. In PBFT, the
    /// validator reports the block when it requests another round.
    has_locks: bool,
    sent: BTreeMap<Address, BTreeMap<Position, Statement>>,
    prevotes: BTreeMap<(Height, Round, BlockId), BTreeSet<Address>>,
    /// Last position whose precommits bind nobody.
    released: Option<Position>,
    /// Final blocks, as reported by the first node that finalized each.
    final_blocks: BTreeMap<Height, BlockId>,
}

impl SafetyChecker {
    pub(crate) fn new(kind: ConsensusKind) -> Self {
        Self {
            has_locks: kind == ConsensusKind::Tendermint,
            sent: BTreeMap::new(),
            prevotes: BTreeMap::new(),
            released: None,
            final_blocks: BTreeMap::new(),
        }
    }

    /// Checks and records a message that is being sent.
    pub(crate) fn check_message(&mut self, message: &Message, validators: usize) {
        let Some((validator, now)) = message.statement() else {
            return;
        };
        let sent = self.sent.entry(validator).or_default();
        let first = sent.entry(now.position()).or_insert(now);
        assert_eq!(*first, now, "{validator} double-signed");
        let earlier: Vec<Statement> = sent
            .range(..now.position())
            .map(|(_, statement)| *statement)
            .filter(|statement| statement.height() == now.height())
            .filter(|statement| Some(statement.position()) > self.released)
            .collect();
        for earlier in earlier {
            self.check_precommit(validator, earlier, now, validators);
        }
        if let Statement::Vote {
            kind: VoteKind::Prevote,
            height,
            round,
            value: Some(value),
        } = now
        {
            let voters = self.prevotes.entry((height, round, value)).or_default();
            voters.insert(validator);
        }
    }

    /// Checks that a validator respects its earlier precommit: it reports the block when it
    /// requests a later round, and votes for another block only after a later quorum.
    fn check_precommit(&self, validator: Address, earlier: Statement, now: Statement, all: usize) {
        let Statement::Vote {
            kind: VoteKind::Precommit,
            height,
            round,
            value: Some(value),
        } = earlier
        else {
            return;
        };
        match now {
            Statement::ViewChange { prepared, .. } => {
                let is_told = prepared.is_some_and(|prepared| prepared.round >= round);
                assert!(is_told, "{validator} forgot {earlier:?}: {now:?}");
            }
            Statement::Vote {
                kind,
                value: Some(other),
                round: later,
                ..
            } if other != value && later > round && self.has_locks => {
                // A locked validator prevotes for another block only if a quorum has
                // prevoted for it in an earlier round.
                let is_prevote = kind == VoteKind::Prevote;
                let end = later.get() - u32::from(is_prevote);
                let is_free = (round.get() + 1..=end).any(|between| {
                    let position = (height, Round::new(between), other);
                    let voters = self.prevotes.get(&position).map_or(0, BTreeSet::len);
                    voters * 3 > all * 2
                });
                assert!(is_free, "{validator} forgot {earlier:?}: {now:?}");
            }
            _ => {}
        }
    }

    /// Releases the validators from their precommits so far. They still must not double-sign.
    pub(crate) fn release_locks(&mut self) {
        self.released = self.sent.values().flat_map(BTreeMap::keys).copied().max();
    }

    /// Checks that no other block is final at this height.
    pub(crate) fn check_final_block(&mut self, height: Height, block: BlockId) {
        let first = *self.final_blocks.entry(height).or_insert(block);
        assert_eq!(first, block, "two blocks are final at height {height}");
    }
}
