//! Log capacity: a faulty proposer cannot fill the log of a height, however many rounds the
//! height takes.

use std::rc::Rc;

use pyralog_consensus::{Effect, Record, Statement, Turn, proposer};
use pyralog_driver::block_sync::SyncMessage;
use pyralog_driver::{BlockMessage, CompactBlock, Event, NetworkMessage};
use pyralog_genesis::{ConsensusKind, Genesis, Parameters};
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::vote::VoteKind;
use pyralog_primitives::{BlockId, ByteCount, Round};
use pyralog_tendermint::Tendermint;

use crate::block_builder::BlockBuilder;
use crate::network::{ALL_MESSAGES, Network};
use crate::scripted_engine::ScriptedEngine;
use crate::setup::{address, genesis_with, height, peer, put_transaction, tendermint};
use crate::subject::Subject;

/// Maximum block length that a genesis document permits, and the part of it that is not
/// available for transactions.
const BLOCK_BYTES: u64 = 16 * 1024 * 1024;
const OVERHEAD_BYTES: u64 = 40 * 1024;
/// Highest round for which validators accept proposals while they are still in round 0.
const ROUND_MAX: u32 = 10;
/// Number of proposals of one round that a validator checks. The second one is evidence.
const PROPOSAL_COUNT: u64 = 2;

/// Returns the proposer of the first round, and all rounds in which it proposes.
fn rounds_of_first_proposer(genesis: &Genesis) -> (u8, Vec<Round>) {
    let validators = genesis.validator_set();
    let index = |round| proposer(&validators, Turn::of(height(1), round));
    let first = validators.address(index(Round::FIRST));
    let number = (0..4).find(|number| Some(address(*number)) == first);
    let rounds = (0..=ROUND_MAX).map(Round::new);
    let own = rounds.filter(|round| index(*round) == index(Round::FIRST));
    (number.unwrap(), own.collect())
}

/// Returns as many long transactions as fit into a block.
fn full_block(genesis: &Genesis) -> Vec<Transaction> {
    let long = |number| put_transaction(genesis.hash(), number, 64 * 1024);
    let count = (BLOCK_BYTES - OVERHEAD_BYTES) / long(0).encoded_bytes().get();
    (0..count).map(long).collect()
}

/// Returns a network of three running validators. The test acts as the fourth.
fn honest_network(genesis: &Rc<Genesis>, liar: u8) -> Network<Tendermint> {
    let mut network = Network::from_genesis(Rc::clone(genesis), tendermint);
    let honest = (0..4).filter(|index| *index != usize::from(liar));
    for index in honest.clone() {
        network.start(index).unwrap();
    }
    network.deliver(ALL_MESSAGES).unwrap();
    for index in honest {
        let message = SyncMessage::Status { height: height(0) };
        let message = Box::new(message.into());
        let from = peer(liar);
        let events = [Event::Connected(from), Event::Received { from, message }];
        let sent = network.nodes[index].handle(network.now, events).unwrap();
        network.send(index, sent);
    }
    network
}

/// The blocks are valid. They contain the same transactions with different times, and all
/// mempools have these transactions, so the attack is cheap.
#[test]
fn height_is_decided_despite_a_proposer_with_long_blocks_for_many_rounds() {
    let parameters = Parameters {
        block_bytes_max: ByteCount::new(BLOCK_BYTES),
        ..Parameters::default()
    };
    let genesis = genesis_with(ConsensusKind::Tendermint, 4, parameters);
    let (liar, rounds) = rounds_of_first_proposer(&genesis);
    let transactions = full_block(&genesis);
    let mut builder = BlockBuilder::new(&genesis);
    let mut network = honest_network(&genesis, liar);
    for node in &mut network.nodes {
        let known = transactions.iter();
        node.pool = known.map(|one| (one.signed_id(), one.clone())).collect();
    }
    let mut millis = 1_000;
    for round in rounds.iter().rev() {
        for _ in 0..PROPOSAL_COUNT {
            millis += 1;
            let block = builder.build_block(liar, millis, transactions.clone(), Vec::new());
            assert_eq!(block.transactions.len(), transactions.len());
            let proposal = builder.proposal_in(*round, liar, height(1), block.id());
            let compact = BlockMessage::Compact(Box::new(CompactBlock::from_block(&block)));
            let messages: [NetworkMessage; 2] = [proposal.into(), compact.into()];
            for index in (0..4).filter(|index| *index != usize::from(liar)) {
                let node = &mut network.nodes[index];
                let sent = node.receive_all(network.now, liar, messages.clone());
                network.send(index, sent);
            }
        }
    }
    let is_decided = network.run_until_height(height(1), 60_000, ALL_MESSAGES);
    let nodes = network.nodes.iter();
    let warnings: Vec<_> = nodes.flat_map(|node| &node.activity.warnings).collect();
    assert!(is_decided, "no final block after a minute: {warnings:#?}");
}

fn precommit(round: u32, block: BlockId) -> Record {
    Record::Intent(Statement::Vote {
        kind: VoteKind::Precommit,
        height: height(1),
        round: Round::new(round),
        value: Some(block),
    })
}

/// So a validator that has precommitted long blocks in many rounds can still propose and
/// precommit an empty one.
#[test]
fn new_block_is_empty_once_the_log_is_half_full() {
    let script = ScriptedEngine::default();
    let mut subject = Subject::with_engine(|_| script.clone());
    subject.connect_peers();
    let network = subject.node.genesis.hash();
    let transactions: Vec<Transaction> = (0..30)
        .map(|nonce| put_transaction(network, nonce, 64 * 1024))
        .collect();
    let pool = transactions.iter();
    subject.node.pool = pool.map(|one| (one.signed_id(), one.clone())).collect();
    let (mut bytes, mut round) = (0, 0);
    while bytes < 32 * 1024 * 1024 {
        round += 1;
        let time = 1_000 + u64::from(round);
        let block = subject
            .builder
            .build_block(0, time, transactions.clone(), Vec::new());
        let id = block.id();
        bytes += block.encode().len();
        let compact = Box::new(CompactBlock::from_block(&block));
        script.plan(vec![Effect::Check {
            height: height(1),
            block: id,
            fresh: None,
        }]);
        subject.handle([Event::TransactionPending]);
        subject.receive(subject.primary, BlockMessage::Compact(compact));
        script.plan(vec![Effect::Persist(precommit(round, id))]);
        subject.handle([Event::TransactionPending]);
    }
    script.plan(vec![Effect::Build { height: height(1) }]);
    subject.handle([Event::TransactionPending]);
    let built = subject.node.activity.built.last().unwrap();
    assert!(built.transactions.is_empty());
    assert_eq!(subject.node.activity.warnings, []);
}
