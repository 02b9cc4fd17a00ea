//! Evidence of double-signing is included in the next block, once.

use pyralog_consensus::{Effect, Message};
use pyralog_driver::{BlockMessage, CompactBlock, Event, Warning};
use pyralog_genesis::ConsensusKind;
use pyralog_primitives::vote::{Evidence, Offence, VoteKind};
use pyralog_primitives::{BlockId, Height};

use crate::block_builder::BlockBuilder;
use crate::network::{ALL_MESSAGES, Network};
use crate::scripted_engine::ScriptedEngine;
use crate::setup::{address, height, pbft, tendermint};
use crate::subject::Subject;

fn double_vote(builder: &BlockBuilder, validator: u8, at: Height) -> Evidence {
    let vote = |value| builder.vote(validator, VoteKind::Prevote, at, 0, value);
    Evidence::double_vote(vote(None), vote(Some(BlockId::ZERO)))
}

/// Returns the evidence that the driver wants in the next block.
fn requested_evidence<E: pyralog_consensus::Engine>(
    subject: &mut Subject<E>,
    script: &ScriptedEngine,
) -> Vec<Evidence> {
    let height = subject.node.driver().height();
    script.plan(vec![Effect::Build { height }]);
    subject.handle([Event::TransactionPending]);
    subject
        .node
        .activity
        .requested_evidence
        .last()
        .unwrap()
        .clone()
}

#[test]
fn reported_evidence_is_in_the_next_block_and_in_none_after_it() {
    let script = ScriptedEngine::default();
    let mut subject = Subject::with_engine(|_| script.clone());
    subject.connect_peers();
    let evidence = double_vote(&subject.builder, 3, height(1));
    script.plan(vec![Effect::Report(evidence)]);
    subject.handle([Event::TransactionPending]);
    let warned = Warning::Offence(evidence.offence());
    assert_eq!(subject.node.activity.warnings, [warned]);
    assert_eq!(requested_evidence(&mut subject, &script), [evidence]);

    // The block of the same height cannot contain it: evidence must be of an earlier one.
    let first = subject
        .builder
        .build_block(subject.primary, 1_000, Vec::new(), Vec::new());
    finalize(&mut subject, &script, &first);
    assert_eq!(requested_evidence(&mut subject, &script), [evidence]);
    let built = subject.node.activity.built.last().unwrap().clone();
    assert_eq!(*built.evidence, [evidence]);

    // Another validator's block contains other evidence of the same offence.
    let vote = |value| {
        subject
            .builder
            .vote(3, VoteKind::Prevote, height(1), 0, value)
    };
    let other = Evidence::double_vote(vote(Some(first.id())), vote(None));
    assert_ne!(other, evidence);
    let second = subject
        .builder
        .build_block(subject.primary, 2_000, Vec::new(), vec![other]);
    assert_eq!(*second.evidence, [other]);
    finalize(&mut subject, &script, &second);
    assert_eq!(requested_evidence(&mut subject, &script), []);
}

fn finalize(
    subject: &mut Subject<ScriptedEngine>,
    script: &ScriptedEngine,
    block: &std::sync::Arc<pyralog_primitives::block::Block>,
) {
    let finalized = subject.builder.finalize(block);
    let compact = CompactBlock::from_block(block);
    let primary = subject.primary;
    subject.receive(primary, BlockMessage::Compact(Box::new(compact)));
    script.plan(vec![Effect::Finalize {
        certificate: finalized.certificate,
    }]);
    subject.handle([Event::TransactionPending]);
    assert_eq!(subject.node.store.height(), block.header.height);
}

#[test]
fn new_evidence_replaces_the_oldest() {
    let script = ScriptedEngine::default();
    let mut subject = Subject::with_engine(|_| script.clone());
    subject.connect_peers();
    let all: Vec<Evidence> = (1..=200)
        .map(|raw| double_vote(&subject.builder, 3, height(raw)))
        .collect();
    script.plan(all.iter().copied().map(Effect::Report).collect());
    subject.handle([Event::TransactionPending]);
    let waiting = requested_evidence(&mut subject, &script);
    assert_eq!(waiting.len(), 64);
    assert!(waiting.contains(&all[199]) && !waiting.contains(&all[0]));
}

#[test]
fn double_vote_is_included_once_in_the_chain() {
    fn check<E: pyralog_consensus::Engine>(mut network: Network<E>) {
        let builder = BlockBuilder::new(&network.genesis);
        network.start_all();
        network.run_until_height(height(1), 10_000, ALL_MESSAGES);
        let offender = 3u8;
        network.nodes[usize::from(offender)].stop();
        for number in 0..3 {
            let at = network.nodes[0].driver().height();
            for value in [None, Some(BlockId::ZERO)] {
                let vote = builder.vote(offender, VoteKind::Prevote, at, 0, value);
                for node in 0..3 {
                    let vote = Message::Vote(vote);
                    let sent = network.nodes[node].receive_all(network.now, offender, [vote]);
                    network.send(node, sent);
                }
            }
            network.submit(number);
            assert!(network.run_until_height(at, 60_000, ALL_MESSAGES));
        }
        let end = network.nodes[0].driver().height();
        assert!(network.run_until_height(end, 60_000, ALL_MESSAGES));
        let blocks = network.nodes[0].store.blocks();
        let named = blocks.flat_map(|block| block.evidence.iter());
        let named: Vec<Offence> = named.map(Evidence::offence).collect();
        let once: std::collections::BTreeSet<&Offence> = named.iter().collect();
        assert_eq!(once.len(), named.len(), "{named:?}");
        let is_right = |named: &Offence| named.validator == address(offender);
        assert!(named.len() > 1 && named.iter().all(is_right), "{named:?}");
    }
    check(Network::new(ConsensusKind::Pbft, pbft, 4));
    check(Network::new(ConsensusKind::Tendermint, tendermint, 4));
}
