//! Disk syncs: earlier log entries are durable before a message is signed or sent.

use pyralog_consensus::{Effect, Input, Message, Record, Statement};
use pyralog_driver::{NetworkMessage, Recipients, Warning};
use pyralog_genesis::ConsensusKind;
use pyralog_primitives::Round;
use pyralog_primitives::vote::VoteKind;
use pyralog_safety::disk::MemoryDisk;
use pyralog_safety::guard::Guard;

use crate::block_builder::BlockBuilder;
use crate::blocks::{build_block, compact, propose};
use crate::durable::{Entry, durable_entries};
use crate::network::{ALL_MESSAGES, Network};
use crate::node::{Node, SentMessage};
use crate::scripted_engine::ScriptedEngine;
use crate::setup::{genesis, height, pbft, tendermint};
use crate::subject::Subject;

/// Starts a node whose engine returns these effects first.
fn start_scripted_node(
    script: &ScriptedEngine,
    effects: Vec<Effect>,
) -> (Node<ScriptedEngine>, Vec<SentMessage>) {
    let mut node = Node::new(0, &genesis(ConsensusKind::Pbft, 4));
    let sent = start_with_effects(&mut node, script, effects);
    (node, sent)
}

fn start_with_effects(
    node: &mut Node<ScriptedEngine>,
    script: &ScriptedEngine,
    effects: Vec<Effect>,
) -> Vec<SentMessage> {
    script.plan(effects);
    let mut sent = node.start(script.clone(), 0).unwrap();
    // The node has no peers: it starts the first height after the status timeout.
    sent.extend(node.handle(1_000_000, []).unwrap());
    sent
}

fn prevote() -> Statement {
    Statement::Vote {
        kind: VoteKind::Prevote,
        height: height(1),
        round: Round::FIRST,
        value: None,
    }
}

#[test]
fn record_is_durable_before_a_later_message_is_sent() {
    let genesis = genesis(ConsensusKind::Pbft, 4);
    let builder = BlockBuilder::new(&genesis);
    let heard = Message::Vote(builder.vote(1, VoteKind::Prevote, height(1), 0, None));
    let record = Record::Received(heard.clone());
    let script = ScriptedEngine::default();
    let effects = vec![
        Effect::Persist(record.clone()),
        Effect::Broadcast(heard.clone()),
    ];
    let (node, sent) = start_scripted_node(&script, effects);
    let is_sent = |sent: &SentMessage| {
        sent.to == Recipients::All && sent.message == NetworkMessage::Consensus(heard.clone())
    };
    assert!(sent.iter().any(is_sent));
    assert_eq!(
        durable_entries(&node.disks, height(1)),
        [Entry::Record(record)]
    );
}

#[test]
fn record_is_durable_before_a_later_statement_is_signed() {
    let script = ScriptedEngine::default();
    let record = Record::Intent(prevote());
    let effects = vec![
        Effect::Persist(record.clone()),
        Effect::Sign(prevote()),
        // Must not be in the log by then, because it follows the signature.
        Effect::Persist(Record::Intent(Statement::Vote {
            kind: VoteKind::Precommit,
            height: height(1),
            round: Round::FIRST,
            value: None,
        })),
    ];
    let (node, _) = start_scripted_node(&script, effects);
    assert_eq!(
        durable_entries(&node.disks, height(1)),
        [Entry::Record(record)]
    );
    let inputs = script.take_inputs();
    let is_signed =
        |input: &Input| matches!(input, Input::Signed { statement, .. } if *statement == prevote());
    assert!(inputs.iter().any(is_signed), "{inputs:?}");
}

/// If the validator logged new records of the height, the log would look complete after
/// another restart.
#[test]
fn validator_abstains_after_log_loss_over_further_restarts() {
    let intent = Record::Intent(prevote());
    let build = Effect::Build { height: height(1) };
    let persist = Effect::Persist(intent);
    let effects = || vec![persist.clone(), Effect::Sign(prevote()), build.clone()];
    let script = ScriptedEngine::default();
    let (mut node, _) = start_scripted_node(&script, effects());
    let is_signed = |input: &Input| matches!(input, Input::Signed { .. });
    assert!(script.take_inputs().iter().any(is_signed));
    node.disks[0] = MemoryDisk::new();
    node.disks[1] = MemoryDisk::new();
    for restart in 0..3 {
        let script = ScriptedEngine::default();
        start_with_effects(&mut node, &script, effects());
        let inputs = script.take_inputs();
        assert!(
            !inputs.iter().any(is_signed),
            "restart {restart}: {inputs:?}"
        );
        let lost = Warning::LogLost { height: height(1) };
        assert_eq!(std::mem::take(&mut node.activity.warnings), [lost]);
    }
}

/// `Node::check` checks each sent message.
#[test]
fn signed_messages_are_durable_in_log_and_guard_before_they_are_sent() {
    fn run<E: pyralog_consensus::Engine>(mut network: Network<E>) {
        network.start_all();
        for number in 0..5 {
            network.submit(number);
            assert!(network.run_until_height(height(2 * number + 2), 60_000, ALL_MESSAGES));
        }
    }
    run(Network::new(ConsensusKind::Pbft, pbft, 4));
    run(Network::new(ConsensusKind::Tendermint, tendermint, 4));
}

/// Only the intent must be durable; the signed message would need a second sync.
#[test]
fn tendermint_sends_its_vote_without_a_second_sync() {
    let mut subject = Subject::with_genesis(&genesis(ConsensusKind::Tendermint, 4), |own| {
        tendermint(Some(own))
    });
    subject.connect_peers();
    let block = build_block(&mut subject, 0);
    subject.receive(subject.primary, compact(&block));
    propose(&mut subject, block.id());
    assert_eq!(subject.voted_blocks(VoteKind::Prevote), [block.id()]);
    let intent = Entry::Record(Record::Intent(subject.statements()[0]));
    assert_eq!(
        durable_entries(&subject.node.disks, height(1)).last(),
        Some(&intent)
    );
}

/// So peers can complete the block during the disk sync.
#[test]
fn new_block_is_broadcast_before_the_disk_sync() {
    fn run<E: pyralog_consensus::Engine>(mut network: Network<E>) {
        network.start_all();
        assert!(network.run_until_height(height(4), 60_000, ALL_MESSAGES));
        for node in &network.nodes {
            for built in &node.activity.built {
                let mut broadcast = node.activity.broadcast.iter();
                let first = broadcast.find(|(id, _)| *id == built.id());
                assert_eq!(
                    first,
                    Some(&(built.id(), false)),
                    "{:?}",
                    node.activity.broadcast
                );
            }
        }
    }
    run(Network::new(ConsensusKind::Pbft, pbft, 4));
    run(Network::new(ConsensusKind::Tendermint, tendermint, 4));
}

#[test]
fn guard_restores_records_lost_in_a_power_loss_from_the_log() {
    let effects = || {
        let intent = Record::Intent(prevote());
        vec![Effect::Persist(intent), Effect::Sign(prevote())]
    };
    let script = ScriptedEngine::default();
    let (mut node, _) = start_scripted_node(&script, effects());
    node.disks[2] = MemoryDisk::new();
    start_with_effects(&mut node, &ScriptedEngine::default(), Vec::new());
    let own = crate::setup::address(0);
    let guard = Guard::open(node.disks[2].clone(), node.genesis.hash(), own);
    let (guard, _) = guard.unwrap();
    assert_eq!(guard.watermark(), Some(prevote().position()));
}
