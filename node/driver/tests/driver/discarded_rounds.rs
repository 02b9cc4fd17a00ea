//! Recovery of a network that has decided an invalid block.

use std::cell::RefCell;

use pyralog_consensus::{Engine, Message, Statement, ViewChange};
use pyralog_driver::{DiscardedRounds, NetworkMessage};
use pyralog_genesis::ConsensusKind;
use pyralog_primitives::vote::VoteKind;
use pyralog_primitives::{Address, Round};

use crate::block_builder::BlockBuilder;
use crate::network::{ALL_MESSAGES, MessageFilter, Network};
use crate::setup::{address, height, key, pbft, solo, tendermint};
use crate::subject::Subject;

const NO_MESSAGES: MessageFilter<'static> = &|_, _, _| false;

fn discarding(last: u32) -> DiscardedRounds {
    format!("1:{last}").parse().unwrap()
}

fn restart<E: Engine>(network: &mut Network<E>, rounds: Option<DiscardedRounds>) {
    for node in &mut network.nodes {
        node.stop();
        (node.is_defective, node.discarded_rounds) = (false, rounds);
    }
    network.deliver(NO_MESSAGES).unwrap();
    network.start_all();
}

/// Lets a network decide an invalid first block. Returns it with the messages that were sent.
fn halted_network<E: Engine>(
    kind: ConsensusKind,
    engine: fn(Option<Address>) -> E,
) -> (Network<E>, Vec<NetworkMessage>) {
    let mut network = Network::new(kind, engine, 4);
    for node in &mut network.nodes {
        node.is_defective = true;
    }
    network.start_all();
    let sent = RefCell::new(Vec::new());
    let record = |_, _, message: &NetworkMessage| {
        sent.borrow_mut().push(message.clone());
        true
    };
    let error = network.run(5_000, &record, |_| false).unwrap_err();
    assert!(error.contains("invalid on this node"), "{error}");
    while network.deliver(&record).is_err() {}
    (network, sent.into_inner())
}

/// Returns a view change that cites the invalid block, so that the next primary of PBFT would have to propose it.
fn view_change_for<E>(network: &Network<E>, round: Round) -> Message {
    let block = network
        .nodes
        .iter()
        .find_map(|node| node.activity.built.first())
        .unwrap()
        .id();
    let proof =
        BlockBuilder::new(&network.genesis).quorum_certificate(VoteKind::Prevote, height(1), block);
    let (height, prepared) = (height(1), Some(proof.prepared()));
    let bytes = Statement::ViewChange {
        height,
        round,
        prepared,
    }
    .sign_bytes(network.genesis.hash());
    Message::ViewChange {
        view_change: ViewChange {
            height,
            round,
            prepared,
            validator: address(3),
            signature: key(3).sign(&bytes),
        },
        quorum_certificate: Some(proof),
    }
}

fn check_recovery<E: Engine>(kind: ConsensusKind, engine: fn(Option<Address>) -> E) {
    let (mut network, _) = halted_network(kind, engine);
    restart(&mut network, None);
    let result = network.run(10_000, ALL_MESSAGES, |network| {
        network.nodes[0].store.height() >= height(1)
    });
    assert_ne!(
        result,
        Ok(true),
        "a restart with a correct release is enough"
    );

    for (last, keeps_flag) in [(0, true), (0, false), (1, true), (50, false)] {
        let (mut network, mut replayed) = halted_network(kind, engine);
        replayed.push(view_change_for(&network, Round::new(last + 1)).into());
        network.safety_checker.release_locks();
        // The validators start the height, and are restarted before they reach each other.
        restart(&mut network, Some(discarding(last)));
        network.run(1_100, NO_MESSAGES, |_| false).unwrap();
        restart(&mut network, keeps_flag.then(|| discarding(last)));
        network.run(1_100, NO_MESSAGES, |_| false).unwrap();
        for at in 0..3 {
            let sent = network.nodes[at].receive_all(network.now, 3, replayed.clone());
            network.send(at, sent);
        }
        assert!(
            network.run_until_height(height(4), 600_000, ALL_MESSAGES),
            "{last} {keeps_flag}"
        );
        for node in &network.nodes {
            assert!(
                node.store.blocks_from(height(1), 1)[0]
                    .certificate
                    .round()
                    .get()
                    > last
            );
            assert_eq!(node.activity.warnings, []);
            assert_eq!(node.activity.reports, []);
            assert!(
                node.activity.checked.iter().all(|(_, is_valid)| *is_valid),
                "the invalid block was proposed again"
            );
        }
    }
}

#[test]
fn tendermint_decides_again_despite_restarts_and_replayed_messages() {
    check_recovery(ConsensusKind::Tendermint, tendermint);
}

#[test]
fn pbft_decides_again_despite_restarts_and_replayed_messages() {
    check_recovery(ConsensusKind::Pbft, pbft);
}

#[test]
fn validator_refuses_to_discard_fewer_rounds_than_it_has_signed_in() {
    let mut network = Network::new(ConsensusKind::Pbft, pbft, 4);
    network.start_all();
    network.run(3_000, NO_MESSAGES, |_| false).unwrap();
    restart(&mut network, Some(discarding(0)));
    let error = network.run(3_000, ALL_MESSAGES, |_| false).unwrap_err();
    assert!(error.contains("--discard-rounds 1:1"), "{error}");
}

#[test]
fn validator_refuses_to_discard_a_final_block_that_is_only_in_its_log() {
    let mut network = Network::new(ConsensusKind::Pbft, pbft, 4);
    network.nodes[0].paused.commits = true;
    network.start_all();
    network.run(2_000, ALL_MESSAGES, |_| false).unwrap();
    network.nodes[0].discarded_rounds = Some(discarding(5));
    assert!(network.start(0).unwrap_err().contains("would fork"));
}

#[test]
fn consensus_without_rounds_refuses_to_discard_any() {
    let mut network = Network::new(ConsensusKind::Solo, solo, 1);
    network.nodes[0].discarded_rounds = Some(discarding(0));
    assert!(
        network
            .start(0)
            .unwrap_err()
            .contains("cannot be discarded")
    );
}

#[test]
fn block_of_a_discarded_round_is_synced_only_without_the_flag() {
    let mut subject = Subject::new(pbft);
    subject.builder.add_empty_blocks(3);
    for (rounds, expected) in [(Some(discarding(0)), 0), (None, 3)] {
        subject.node.discarded_rounds = rounds;
        subject
            .node
            .start(pbft(Some(address(subject.node.number))), subject.now)
            .unwrap();
        subject.take_sent();
        subject.connect_peers();
        subject.connect_peers_at(3);
        let requests = subject.block_requests();
        assert_ne!(requests, []);
        for request in requests {
            subject.respond(request, 3);
        }
        assert_eq!(subject.node.store.height(), height(expected));
    }
}
