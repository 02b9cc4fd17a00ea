//! Builds blocks, votes and certificates with the keys of all validators, whether an honest
//! node would send them or not.

use std::rc::Rc;
use std::sync::Arc;

use pyralog_chain::{Application, FullBlock};
use pyralog_consensus::{Message, Proposal, QuorumCertificate, Turn, proposer};
use pyralog_driver::block_sync::{FinalBlock, FinalBlocks, RequestId, SyncMessage};
use pyralog_driver::{BlockTemplate, Executor};
use pyralog_genesis::Genesis;
use pyralog_primitives::block::Block;
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::codec::List;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::vote::{Evidence, SignedProposal, Vote, VoteKind};
use pyralog_primitives::{BlockId, Height, Round, SignBytes, TimestampMs};

use crate::setup::{GENESIS_TIME, address, key};
use crate::store::{State, Store};

/// Builds a chain.
pub(crate) struct BlockBuilder {
    genesis: Rc<Genesis>,
    store: Store,
    executor: Executor<State>,
}

impl BlockBuilder {
    pub(crate) fn new(genesis: &Rc<Genesis>) -> Self {
        let store = Store::new(genesis);
        Self {
            executor: store.executor(),
            store,
            genesis: Rc::clone(genesis),
        }
    }

    /// Builds a block of this proposer on the last one, with a time of `millis` after
    /// genesis.
    pub(crate) fn build_block(
        &mut self,
        proposer: u8,
        millis: u64,
        transactions: Vec<Transaction>,
        evidence: Vec<Evidence>,
    ) -> Arc<Block> {
        let template = BlockTemplate {
            time: TimestampMs::new(GENESIS_TIME.get() + millis),
            proposer: address(proposer),
            evidence,
        };
        let built = self.executor.build(template, &mut transactions.into_iter());
        built.unwrap().block
    }

    /// Finalizes a block with the precommits of all validators.
    pub(crate) fn finalize(&mut self, block: &Arc<Block>) -> FinalBlock {
        let certificate = self.certificate(block.header.height, block.id());
        let body = FullBlock::verified(Arc::clone(block));
        let finalized = self.executor.finalize(&body, certificate.clone()).unwrap();
        let tip = self.executor.ledger().info().clone();
        let height = tip.height;
        self.store.commit(finalized.batch, tip);
        self.executor.commit(height);
        FinalBlock {
            block: Box::new(Block::clone(block)),
            certificate,
        }
    }

    /// Adds this many empty final blocks.
    pub(crate) fn add_empty_blocks(&mut self, count: usize) -> Vec<FinalBlock> {
        let one = |_| {
            let height = self.store.height().get() + 1;
            let block = self.build_block(0, height * 10, Vec::new(), Vec::new());
            self.finalize(&block)
        };
        (0..count).map(one).collect()
    }

    pub(crate) fn blocks_from(&self, from: Height, count: usize) -> Vec<FinalBlock> {
        self.store.blocks_from(from, count)
    }

    fn validators(&self) -> ValidatorSet {
        self.executor.ledger().rules().validators.current.clone()
    }

    fn numbers(&self) -> impl Iterator<Item = u8> + use<> {
        let validators = self.validators();
        let count = validators.count();
        (0..)
            .filter(move |number| validators.find(&address(*number)).is_some())
            .take(count)
    }

    /// Creates a certificate for this block with the votes of all validators.
    pub(crate) fn certificate(&self, height: Height, block: BlockId) -> Certificate {
        self.quorum_certificate(VoteKind::Precommit, height, block)
            .into_final()
    }

    pub(crate) fn quorum_certificate(
        &self,
        kind: VoteKind,
        height: Height,
        block: BlockId,
    ) -> QuorumCertificate {
        let votes: Vec<Vote> = self
            .numbers()
            .map(|number| self.vote(number, kind, height, 0, Some(block)))
            .collect();
        QuorumCertificate::assemble(
            kind,
            height,
            Round::FIRST,
            block,
            |voter| votes.iter().find(|vote| vote.validator == *voter),
            &self.validators(),
        )
    }

    pub(crate) fn vote(
        &self,
        number: u8,
        kind: VoteKind,
        height: Height,
        round: u32,
        value: Option<BlockId>,
    ) -> Vote {
        let round = Round::new(round);
        let bytes = SignBytes::vote(self.genesis.hash(), kind, height, round, value);
        Vote {
            kind,
            height,
            round,
            value,
            validator: address(number),
            signature: key(number).sign(&bytes),
        }
    }

    /// Creates the prevotes of these validators.
    pub(crate) fn prevotes(&self, by: &[u8], height: Height, value: BlockId) -> Vec<Message> {
        let vote = |number: &u8| self.vote(*number, VoteKind::Prevote, height, 0, Some(value));
        by.iter()
            .map(|number| Message::Vote(vote(number)))
            .collect()
    }

    /// Creates a proposal of a validator in the first round.
    pub(crate) fn proposal(&self, number: u8, height: Height, value: BlockId) -> Message {
        self.proposal_in(Round::FIRST, number, height, value)
    }

    /// Like [`Self::proposal`], in any round.
    pub(crate) fn proposal_in(
        &self,
        round: Round,
        number: u8,
        height: Height,
        value: BlockId,
    ) -> Message {
        let bytes = SignBytes::proposal(self.genesis.hash(), height, round, value, None);
        Message::Proposal(Proposal {
            signed_proposal: SignedProposal {
                height,
                round,
                value,
                valid_round: None,
                validator: address(number),
                signature: key(number).sign(&bytes),
            },
            justification: None,
        })
    }

    /// Returns the number of the validator that proposes in the first round of a height.
    pub(crate) fn proposer(&self, height: Height) -> u8 {
        let validators = self.validators();
        let first = proposer(&validators, Turn::of(height, Round::FIRST));
        let first = validators.address(first);
        self.numbers()
            .find(|number| Some(address(*number)) == first)
            .unwrap()
    }
}

/// Creates a response with these blocks.
pub(crate) fn blocks_response(request: RequestId, blocks: Vec<FinalBlock>) -> SyncMessage {
    FinalBlocks(List::new(blocks).unwrap()).respond(request)
}
