//! Blocks from the future: the validator votes only once their time has come, or a quorum
//! has prevoted for them.

use std::sync::Arc;

use pyralog_consensus::{Message, Proposal};
use pyralog_driver::block_sync::SyncMessage;
use pyralog_driver::{AnyEngine, BlockMessage, CompactBlock};
use pyralog_genesis::ConsensusKind;
use pyralog_pbft::Pbft;
use pyralog_primitives::block::Block;
use pyralog_primitives::vote::{SignedProposal, VoteKind};
use pyralog_primitives::{Round, SignBytes};

use crate::setup::{GENESIS_TIME, address, genesis, height, key, tendermint};
use crate::subject::Subject;

/// Initial clock of a node, in milliseconds after genesis.
const INITIAL_CLOCK_MS: u64 = 10_000;
/// Maximum time by which a block may be ahead of the clock: the default of genesis.
const DRIFT_MAX_MS: u64 = 500;

/// Proposes a block whose time is this many milliseconds ahead of the clock.
fn propose<E: pyralog_consensus::Engine>(subject: &mut Subject<E>, ahead: u64) -> Arc<Block> {
    let primary = subject.primary;
    let block =
        subject
            .builder
            .build_block(primary, INITIAL_CLOCK_MS + ahead, Vec::new(), Vec::new());
    assert_eq!(
        block.header.time.get(),
        GENESIS_TIME.get() + INITIAL_CLOCK_MS + ahead
    );
    let compact = CompactBlock::from_block(&block);
    subject.receive(primary, BlockMessage::Compact(Box::new(compact)));
    let proposal = subject.builder.proposal(primary, height(1), block.id());
    subject.receive(primary, proposal);
    block
}

#[test]
fn block_within_the_drift_is_voted_for_at_once() {
    let mut subject = Subject::<Pbft>::synced();
    let block = propose(&mut subject, DRIFT_MAX_MS);
    assert_eq!(subject.voted_blocks(VoteKind::Prevote), [block.id()]);
}

#[test]
fn block_from_the_future_is_voted_for_at_its_time() {
    let mut subject = Subject::<Pbft>::synced();
    let block = propose(&mut subject, DRIFT_MAX_MS + 200);
    assert_eq!(subject.node.activity.checked, []);
    subject.advance_time(199);
    assert_eq!(subject.statements(), []);
    subject.advance_time(1);
    assert_eq!(subject.voted_blocks(VoteKind::Prevote), [block.id()]);
}

#[test]
fn block_from_the_future_is_voted_for_once_a_quorum_has_prevoted_for_it() {
    let mut subject = Subject::<Pbft>::synced();
    let block = propose(&mut subject, 60_000);
    let [one, other, third] = subject.peers[..] else {
        panic!("there are three");
    };
    for voters in [[one, other], [one, third]] {
        assert_eq!(subject.statements(), []);
        let votes = subject.builder.prevotes(&voters, height(1), block.id());
        subject.receive_all(voters[1], votes);
    }
    assert_eq!(subject.voted_blocks(VoteKind::Prevote), [block.id()]);
    assert_eq!(subject.voted_blocks(VoteKind::Precommit), [block.id()]);
}

#[test]
fn raft_follower_holds_back_a_repeated_block_from_the_future() {
    let genesis = genesis(ConsensusKind::Raft, 4);
    let engine = |own| AnyEngine::of(genesis.consensus(), Some(own));
    let mut subject = Subject::with_genesis(&genesis, engine);
    subject.connect_peers();
    let (leader, time) = (subject.primary, INITIAL_CLOCK_MS + DRIFT_MAX_MS + 200);
    let block = subject
        .builder
        .build_block(leader, time, Vec::new(), Vec::new());
    let (round, value, valid_round) = (Round::new(1), block.id(), Some(Round::FIRST));
    let bytes = SignBytes::proposal(genesis.hash(), height(1), round, value, valid_round);
    let signed_proposal = SignedProposal {
        height: height(1),
        round,
        value,
        valid_round,
        validator: address(leader),
        signature: key(leader).sign(&bytes),
    };
    let proposal = Proposal {
        signed_proposal,
        justification: None,
    };
    subject.receive(
        leader,
        BlockMessage::Compact(Box::new(CompactBlock::from_block(&block))),
    );
    subject.receive(leader, Message::Proposal(proposal));
    assert_eq!(subject.statements(), []);
    subject.advance_time(200);
    assert_eq!(subject.voted_blocks(VoteKind::Precommit), [value]);
}

/// The driver reads the wall clock again when the timer of the block fires.
#[test]
fn block_from_the_future_waits_for_longer_if_the_clock_is_set_back() {
    let mut subject = Subject::<Pbft>::synced();
    let block = propose(&mut subject, DRIFT_MAX_MS + 100);
    subject.node.skew = -150;
    subject.advance_time(249);
    assert_eq!(subject.statements(), []);
    subject.advance_time(1);
    assert_eq!(subject.voted_blocks(VoteKind::Prevote), [block.id()]);
}

#[test]
fn decided_block_is_finalized_whatever_its_time() {
    let mut subject = Subject::new(tendermint);
    subject.connect_peers();
    let primary = subject.primary;
    let block = subject
        .builder
        .build_block(primary, u64::from(u32::MAX), Vec::new(), Vec::new());
    let compact = CompactBlock::from_block(&block);
    subject.receive(primary, BlockMessage::Compact(Box::new(compact)));
    subject.builder.finalize(&block);
    subject.receive(primary, SyncMessage::Status { height: height(1) });
    subject.advance_time(150);
    for request in subject.block_requests() {
        subject.respond(request, 1);
    }
    assert_eq!(subject.node.store.height(), height(1));
}
