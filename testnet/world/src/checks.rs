//! Invariants of the whole network, under all faults.

use std::collections::{BTreeMap, BTreeSet};

use pyralog_consensus::{Message, Position, Statement, Step};
use pyralog_genesis::ConsensusKind;
use pyralog_primitives::attestation::{Attestation, Link};
use pyralog_primitives::block::Header;
use pyralog_primitives::vote::VoteKind;
use pyralog_primitives::{Address, BlockId, Height, Round, StateRoot};

/// Violation of an invariant.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvariantViolation {
    /// Two nodes finalized different blocks.
    #[error("fork at height {height}: {one} and {other}")]
    Fork {
        /// Height of the fork.
        height: Height,
        /// A block at this height.
        one: BlockId,
        /// The other block.
        other: BlockId,
    },
    /// Two nodes have different state roots after the same block.
    #[error("different state roots after height {height}: {one} and {other}")]
    StateRootMismatch {
        /// Height of the block.
        height: Height,
        /// A state root at this height.
        one: StateRoot,
        /// The other state root.
        other: StateRoot,
    },
    /// A validator signed two different votes or proposals for one height, round and
    /// step.
    #[error("{validator} double-signed: {one:?} and {other:?}")]
    DoubleSign {
        /// Address of the validator.
        validator: Address,
        /// First signed statement.
        one: Box<Statement>,
        /// Second signed statement.
        other: Box<Statement>,
    },
    /// A validator signed two attestations for which it could be slashed.
    #[error("{validator} signed conflicting links: {links:?}")]
    ConflictingAttestations {
        /// Address of the validator.
        validator: Address,
        /// The links.
        links: Box<[Link; 2]>,
    },
    /// A validator signed a statement that its earlier one forbids, so it has lost the
    /// earlier one.
    #[error("{validator} signed {one:?}, and later {other:?}, which contradicts it")]
    Amnesia {
        /// Address of the validator.
        validator: Address,
        /// First signed statement.
        one: Box<Statement>,
        /// Second signed statement.
        other: Box<Statement>,
    },
    /// An honest validator voted for a block that is not a child of its last final block, or on a chain with forks, not
    /// a validated descendant.
    #[error(
        "{validator} voted at height {height} for block {block}, which is not a child of its last final block"
    )]
    WrongParent {
        /// Address of the validator.
        validator: Address,
        /// Height of the vote.
        height: Height,
        /// The block.
        block: BlockId,
    },
    /// Three blocks have passed over a valid transaction.
    #[error("block {height} is the third that leaves out the next transaction of {sender}")]
    Censored {
        /// Sender of the transaction.
        sender: Address,
        /// Height of the third block.
        height: Height,
    },
    /// An honest node was accused, reported an unexpected warning, or stopped.
    #[error("node {node}: {what}")]
    UnexpectedEvent {
        /// Index of the node.
        node: usize,
        /// Description of the event.
        what: String,
    },
    /// The network made no progress long after all faults had ended.
    #[error("no progress long after all faults have ended: {what}")]
    NoProgress {
        /// Missing progress.
        what: String,
    },
}

/// Observed messages and blocks, against which the invariants are checked.
#[derive(Debug)]
pub(crate) struct SafetyChecker {
    /// Set if a validator that has precommitted a block votes for no other one until a
    /// quorum does: in Tendermint. In PBFT, it reports the prepared block when it
    /// requests a view change.
    has_locks: bool,
    statements: BTreeMap<(Address, Position), Statement>,
    prevotes: BTreeMap<(Height, Round, BlockId), BTreeSet<Address>>,
    links: BTreeMap<Address, Vec<Link>>,
    blocks: BTreeMap<Height, (BlockId, StateRoot)>,
    /// Parents of all blocks that were built.
    parents: BTreeMap<BlockId, BlockId>,
    /// Blocks that each validator has executed before they were final.
    validated: BTreeSet<(Address, BlockId)>,
}

impl SafetyChecker {
    pub(crate) fn new(kind: ConsensusKind) -> Self {
        Self {
            has_locks: kind == ConsensusKind::Tendermint,
            statements: BTreeMap::new(),
            prevotes: BTreeMap::new(),
            links: BTreeMap::new(),
            blocks: BTreeMap::new(),
            parents: BTreeMap::new(),
            validated: BTreeSet::new(),
        }
    }

    pub(crate) fn record_built(&mut self, header: &Header) {
        self.parents.insert(header.id(), header.parent);
    }

    pub(crate) fn record_validated(&mut self, validator: Address, header: &Header) {
        self.record_built(header);
        self.validated.insert((validator, header.id()));
    }

    /// Counts a message toward a quorum of prevotes, also one of a faulty validator.
    pub(crate) fn record_prevote(&mut self, message: &Message) {
        if let Message::Vote(vote) = message
            && let (VoteKind::Prevote, Some(value)) = (vote.kind, vote.value)
        {
            let voters = self.prevotes.entry((vote.height, vote.round, value));
            voters.or_default().insert(vote.validator);
        }
    }

    /// Checks a message that its sender broadcast; the network has `validators`
    /// validators.
    pub(crate) fn check_message(
        &mut self,
        message: &Message,
        validators: usize,
    ) -> Result<(), InvariantViolation> {
        let Some((validator, statement)) = message.statement() else {
            return Ok(());
        };
        let position = (validator, statement.position());
        let first = *self.statements.entry(position).or_insert(statement);
        if first != statement {
            return Err(InvariantViolation::DoubleSign {
                validator,
                one: Box::new(first),
                other: Box::new(statement),
            });
        }
        if let Statement::Vote {
            height,
            value: Some(block),
            ..
        } = statement
        {
            let last = height.previous().and_then(|last| self.blocks.get(&last));
            if self.parents.get(&block) != Some(last.map_or(&BlockId::ZERO, |(id, _)| id)) {
                return Err(InvariantViolation::WrongParent {
                    validator,
                    height,
                    block,
                });
            }
        }
        let begin = Position {
            height: statement.height(),
            round: Round::FIRST,
            step: Step::ViewChange,
        };
        let earlier = self.statements.range((validator, begin)..position);
        let mut earlier = earlier.map(|(_, earlier)| *earlier);
        match earlier.find(|earlier| self.is_amnesia(*earlier, statement, validators)) {
            Some(earlier) => Err(InvariantViolation::Amnesia {
                validator,
                one: Box::new(earlier),
                other: Box::new(statement),
            }),
            None => Ok(()),
        }
    }

    /// Reports whether a validator that signed `earlier` can sign `now` only if it has
    /// lost the former.
    fn is_amnesia(&self, earlier: Statement, now: Statement, validators: usize) -> bool {
        let Statement::Vote {
            kind: VoteKind::Precommit,
            height,
            round,
            value: Some(value),
        } = earlier
        else {
            return false;
        };
        match now {
            Statement::ViewChange { prepared, .. } => {
                prepared.is_none_or(|prepared| prepared.round < round)
            }
            Statement::Vote {
                kind,
                value: Some(other),
                round: later,
                ..
            } if self.has_locks && other != value => {
                let is_prevote = kind == VoteKind::Prevote;
                let end = later.get() - u32::from(is_prevote);
                let is_free = (round.get() + 1..=end).any(|between| {
                    let position = (height, Round::new(between), other);
                    let voters = self.prevotes.get(&position).map_or(0, BTreeSet::len);
                    voters * 3 > validators * 2
                });
                !is_free
            }
            _ => false,
        }
    }

    /// Checks an attestation against the earlier ones of its validator, and against its last final block.
    pub(crate) fn check_attestation(
        &mut self,
        attestation: &Attestation,
        last_final: BlockId,
    ) -> Result<(), InvariantViolation> {
        let Attestation {
            link, validator, ..
        } = *attestation;
        let earlier = self.links.entry(validator).or_default();
        if let Some(other) = earlier.iter().find(|other| other.conflicts_with(&link)) {
            let links = Box::new([*other, link]);
            return Err(InvariantViolation::ConflictingAttestations { validator, links });
        }
        if !earlier.contains(&link) {
            earlier.push(link);
            let (height, block) = (link.target.height, link.target.block);
            let mut ancestors =
                std::iter::successors(Some(block), |id| self.parents.get(id).copied()).skip_while(
                    |id| *id != last_final && self.validated.contains(&(validator, *id)),
                );
            if ancestors.next() != Some(last_final) {
                return Err(InvariantViolation::WrongParent {
                    validator,
                    height,
                    block,
                });
            }
        }
        Ok(())
    }

    /// Checks a block that a node finalized, and the state root after it.
    pub(crate) fn check_block(
        &mut self,
        height: Height,
        block: BlockId,
        root: StateRoot,
    ) -> Result<(), InvariantViolation> {
        let (first, first_root) = *self.blocks.entry(height).or_insert((block, root));
        if first != block {
            return Err(InvariantViolation::Fork {
                height,
                one: first,
                other: block,
            });
        }
        if first_root != root {
            return Err(InvariantViolation::StateRootMismatch {
                height,
                one: first_root,
                other: root,
            });
        }
        Ok(())
    }

    /// Returns the highest height that any node finalized.
    pub(crate) fn max_height(&self) -> Height {
        let last = self.blocks.last_key_value();
        last.map_or(Height::default(), |(height, _)| *height)
    }
}
