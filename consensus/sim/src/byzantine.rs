//! Byzantine validators.
//!
//! Each runs an honest engine, and one or more [`Strategy`] implementations change its
//! messages. So the messages stay close enough to the protocol to do harm.
//!
//! All Byzantine validators cooperate through the shared [`Coalition`].

mod amnesia;
mod equivocate_proposals;
mod equivocate_votes;
mod false_proposer;
mod forge;
mod hide_prepared;
mod ignore_lock;
mod invalid_blocks;
mod silence;
mod spam;
mod withhold;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use pyralog_consensus::{Message, Statement};
use pyralog_primitives::vote::{SignedProposal, Vote, VoteKind, VotedValue};
use pyralog_primitives::{Address, BlockId, GenesisHash, Height, Round};
use pyralog_seeds::Rng;

use crate::block::{Block, BlockContent};
use crate::coverage::{Coverage, FaultKind};
use crate::group::Group;
use crate::keyring::Keyring;
use crate::time::Span;

/// Maximum number of rounds whose pairs of blocks are stored.
const PAIR_COUNT_MAX: usize = 32;

/// Kind of Byzantine behavior.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Misconduct {
    EquivocatingProposals,
    EquivocatingVotes,
    Withholding,
    Silence,
    Amnesia,
    Spam,
    InvalidBlocks,
    FalseProposer,
    Forgery,
    HiddenPreparation,
    IgnoredLock,
}

impl Misconduct {
    pub(crate) const ALL: [Self; 11] = [
        Self::EquivocatingProposals,
        Self::EquivocatingVotes,
        Self::Withholding,
        Self::Silence,
        Self::Amnesia,
        Self::Spam,
        Self::InvalidBlocks,
        Self::FalseProposer,
        Self::Forgery,
        Self::HiddenPreparation,
        Self::IgnoredLock,
    ];

    pub(crate) const fn kind(self) -> FaultKind {
        match self {
            Self::EquivocatingProposals => FaultKind::EquivocatingProposals,
            Self::EquivocatingVotes => FaultKind::EquivocatingVotes,
            Self::Withholding => FaultKind::Withholding,
            Self::Silence => FaultKind::Silence,
            Self::Amnesia => FaultKind::Amnesia,
            Self::Spam => FaultKind::Spam,
            Self::InvalidBlocks => FaultKind::InvalidBlocks,
            Self::FalseProposer => FaultKind::FalseProposer,
            Self::Forgery => FaultKind::Forgery,
            Self::HiddenPreparation => FaultKind::HiddenPreparation,
            Self::IgnoredLock => FaultKind::IgnoredLock,
        }
    }

    fn strategy(self, rng: &mut Rng) -> Box<dyn Strategy> {
        match self {
            Self::EquivocatingProposals => Box::new(equivocate_proposals::EquivocateProposals),
            Self::EquivocatingVotes => Box::new(equivocate_votes::EquivocateVotes),
            Self::Withholding => Box::new(withhold::Withhold::new(rng)),
            Self::Silence => Box::new(silence::Silence::new(rng)),
            Self::Amnesia => Box::new(amnesia::Amnesia),
            Self::Spam => Box::new(spam::Spam::default()),
            Self::InvalidBlocks => Box::new(invalid_blocks::InvalidBlocks),
            Self::FalseProposer => Box::new(false_proposer::FalseProposer),
            Self::Forgery => Box::new(forge::Forge),
            Self::HiddenPreparation => Box::new(hide_prepared::HidePrepared::default()),
            Self::IgnoredLock => Box::new(ignore_lock::IgnoreLock::default()),
        }
    }
}

/// Outgoing message with its receivers.
#[derive(Clone, Debug)]
pub(crate) struct Envelope {
    pub(crate) to: Group,
    pub(crate) message: Message,
    pub(crate) block: Option<Arc<Block>>,
}

/// Deviation from honest behavior. The default methods are honest.
pub(crate) trait Strategy: fmt::Debug {
    /// Returns the messages to send instead of this one.
    fn on_send(&mut self, envelope: Envelope, _context: &mut Context<'_>) -> Vec<Envelope> {
        vec![envelope]
    }

    /// Observes a received message.
    fn on_receive(&mut self, _message: &Message) {}

    /// Changes a block under construction.
    fn on_build(&mut self, _content: &mut BlockContent, _context: &mut Context<'_>) {}

    /// Returns a block to send to a peer that requested this finalized one.
    fn replace_final_block(
        &mut self,
        _block: &Block,
        _context: &mut Context<'_>,
    ) -> Option<Arc<Block>> {
        None
    }

    /// Returns the time until the next wake-up; `None` if there is none.
    fn next_wake_up(&mut self, _rng: &mut Rng) -> Option<Span> {
        None
    }

    /// Returns the messages to send at a wake-up.
    fn on_wake_up(&mut self, _context: &mut Context<'_>) -> Vec<Envelope> {
        Vec::new()
    }

    /// Reports whether the process loses its log and guard at each wake-up.
    fn resets_state(&self) -> bool {
        false
    }

    /// Reports whether requests of peers are ignored.
    fn ignores_requests(&self) -> bool {
        false
    }

    /// Reports whether every block is accepted as valid.
    fn accepts_all_blocks(&self) -> bool {
        false
    }
}

/// All strategies of a validator.
#[derive(Debug, Default)]
pub(crate) struct Strategies {
    list: Vec<(Misconduct, Box<dyn Strategy>)>,
}

impl Strategies {
    pub(crate) fn add(&mut self, misconduct: Misconduct, rng: &mut Rng) {
        self.list.push((misconduct, misconduct.strategy(rng)));
    }

    pub(crate) fn on_send(
        &mut self,
        envelope: Envelope,
        context: &mut Context<'_>,
    ) -> Vec<Envelope> {
        let mut envelopes = vec![envelope];
        for (_, strategy) in &mut self.list {
            let each = envelopes.into_iter();
            envelopes = each
                .flat_map(|envelope| strategy.on_send(envelope, context))
                .collect();
        }
        envelopes
    }

    pub(crate) fn on_receive(&mut self, message: &Message) {
        for (_, strategy) in &mut self.list {
            strategy.on_receive(message);
        }
    }

    pub(crate) fn on_build(&mut self, block: &mut BlockContent, context: &mut Context<'_>) {
        for (_, strategy) in &mut self.list {
            strategy.on_build(block, context);
        }
    }

    pub(crate) fn replace_final_block(
        &mut self,
        block: &Block,
        context: &mut Context<'_>,
    ) -> Option<Arc<Block>> {
        let mut strategies = self.list.iter_mut();
        strategies.find_map(|(_, strategy)| strategy.replace_final_block(block, context))
    }

    /// Returns the time until the first wake-up of each strategy.
    pub(crate) fn first_wake_ups(&mut self, rng: &mut Rng) -> Vec<(usize, Span)> {
        let strategies = self.list.iter_mut().enumerate();
        strategies
            .filter_map(|(index, (_, strategy))| Some((index, strategy.next_wake_up(rng)?)))
            .collect()
    }

    pub(crate) fn next_wake_up(&mut self, index: usize, rng: &mut Rng) -> Option<Span> {
        self.list[index].1.next_wake_up(rng)
    }

    pub(crate) fn on_wake_up(&mut self, index: usize, context: &mut Context<'_>) -> Vec<Envelope> {
        self.list[index].1.on_wake_up(context)
    }

    pub(crate) fn resets_state(&self, index: usize) -> bool {
        self.list[index].1.resets_state()
    }

    pub(crate) fn ignores_requests(&self) -> bool {
        self.list
            .iter()
            .any(|(_, strategy)| strategy.ignores_requests())
    }

    pub(crate) fn accepts_all_blocks(&self) -> bool {
        self.list
            .iter()
            .any(|(_, strategy)| strategy.accepts_all_blocks())
    }
}

/// Plan that all Byzantine validators share.
#[derive(Debug)]
pub(crate) struct Coalition {
    /// Receivers of the first of two conflicting messages; all others receive the second.
    pub(crate) first_group: Group,
    pairs: BTreeMap<(Height, Round), (BlockId, BlockId)>,
}

impl Coalition {
    pub(crate) const fn new(first_group: Group) -> Self {
        Self {
            first_group,
            pairs: BTreeMap::new(),
        }
    }

    /// Stores the two blocks of a round.
    fn store_pair(&mut self, position: (Height, Round), pair: (BlockId, BlockId)) {
        self.pairs.insert(position, pair);
        if self.pairs.len() > PAIR_COUNT_MAX {
            self.pairs.pop_first();
        }
    }

    fn pair_of(&self, position: (Height, Round)) -> Option<(BlockId, BlockId)> {
        self.pairs.get(&position).copied()
    }
}

/// Environment of a strategy.
#[derive(Debug)]
pub(crate) struct Context<'a> {
    pub(crate) validator: usize,
    pub(crate) height: Height,
    /// Last finalized block.
    pub(crate) tip: BlockId,
    pub(crate) genesis: GenesisHash,
    pub(crate) keyring: &'a Keyring,
    pub(crate) rng: &'a mut Rng,
    pub(crate) coalition: &'a mut Coalition,
    pub(crate) coverage: &'a mut Coverage,
    /// Blocks created by the strategy.
    pub(crate) created_blocks: Vec<Arc<Block>>,
}

impl Context<'_> {
    fn address(&self) -> Address {
        self.keyring.address(self.validator)
    }

    /// Creates a different block with the same contents except for the salt.
    fn sibling(&mut self, block: &Block) -> Arc<Block> {
        let sibling = Block::new(BlockContent {
            salt: self.rng.next_u64(),
            ..block.content.clone()
        });
        let sibling = Arc::new(sibling);
        self.created_blocks.push(Arc::clone(&sibling));
        sibling
    }

    /// Creates a vote with a valid signature of a key.
    fn vote_by(
        &self,
        who: usize,
        kind: VoteKind,
        height: Height,
        round: Round,
        value: VotedValue,
    ) -> Vote {
        let statement = Statement::Vote {
            kind,
            height,
            round,
            value,
        };
        Vote {
            kind,
            height,
            round,
            value,
            validator: self.keyring.address(who),
            signature: self.keyring.sign(who, &statement.sign_bytes(self.genesis)),
        }
    }

    fn vote(&self, kind: VoteKind, height: Height, round: Round, value: VotedValue) -> Vote {
        self.vote_by(self.validator, kind, height, round, value)
    }

    /// Creates the same vote for another block.
    fn revote(&self, vote: &Vote, value: BlockId) -> Vote {
        self.vote(vote.kind, vote.height, vote.round, Some(value))
    }

    /// Creates a proposal with a valid signature, regardless of whose turn it is.
    fn proposal(
        &self,
        height: Height,
        round: Round,
        value: BlockId,
        valid_round: Option<Round>,
    ) -> SignedProposal {
        let statement = Statement::Proposal {
            height,
            round,
            value,
            valid_round,
        };
        let bytes = statement.sign_bytes(self.genesis);
        SignedProposal {
            height,
            round,
            value,
            valid_round,
            validator: self.address(),
            signature: self.keyring.sign(self.validator, &bytes),
        }
    }

    /// Creates a proposal of another block in the same round.
    fn repropose(&self, proposal: &SignedProposal, value: BlockId) -> SignedProposal {
        self.proposal(proposal.height, proposal.round, value, proposal.valid_round)
    }

    /// Returns the id of a block that does not exist.
    fn random_block_id(&mut self) -> BlockId {
        let mut bytes = [0; 32];
        for part in bytes.chunks_mut(8) {
            part.copy_from_slice(&self.rng.next_u64().to_le_bytes());
        }
        BlockId::new(pyralog_primitives::Hash::new(bytes))
    }

    fn record_fault(&mut self, misconduct: Misconduct) {
        self.coverage.count_fault(misconduct.kind());
    }
}
