//! Tests of the height from which an elected set signs, and of restarts.

use std::collections::BTreeSet;
use std::sync::Arc;

use pyralog_chain::{Application, CheckError, FinalizeError, InvalidBlock, Ledger, Rules, Tip};
use pyralog_genesis::{MembersParameters, MembershipKind, MembershipParameters, StakeParameters};
use pyralog_primitives::VotingPower;
use pyralog_primitives::block::Block;
use pyralog_primitives::certificate::CertificateError;
use pyralog_primitives::governance::{ProposalContent, VoteOption};
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::write_set::WriteSet;
use pyralog_tree::StateTree;

use super::actions::{TOKEN, create, propose, registration, undelegate, vote};
use super::generator::Generator;
use super::harness::Harness;
use super::network::{
    MEMORY_MAX, Network, certify, genesis_parts, set_of, short_staking, staking_genesis,
};
use crate::fixtures::MemoryStore;

/// Checks that the next block is the one that elects `new`.
fn assert_next_block_elects(network: &mut Network, new: &ValidatorSet) {
    let (old, new) = (network.current_set().root(), new.root());
    assert_ne!(old, new);
    let roots = [0, 1, 2].map(|_| {
        let header = &network.run_block().block.header;
        (header.validators_root, header.next_validators_root)
    });
    assert_eq!(roots, [(old, old), (old, new), (new, new)]);
}

/// Returns a network at height 9 whose block 10 replaces validators 0 and 1 by 2 and 3.
fn network_before_turnover() -> Network {
    let parameters = StakeParameters {
        validator_count_max: 2,
        ..short_staking()
    };
    let mut network = Network::new(staking_genesis(&parameters, 4, &[100, 100]));
    for number in [2, 3] {
        network.submit(number, create(network.hash(), number, 200 * TOKEN + 1));
    }
    network.run_to(9);
    network
}

#[test]
fn set_of_epoch_end_signs_two_heights_later() {
    let mut network = network_before_turnover();
    assert_next_block_elects(&mut network, &set_of(&[(2, 200), (3, 200)]));
}

#[test]
fn departed_validator_leaves_set_at_epoch_end() {
    let mut network = Network::new(staking_genesis(&short_staking(), 2, &[100, 50]));
    network.run_to(3);
    network.submit(1, undelegate(1, None));
    network.run_to(9);
    assert_next_block_elects(&mut network, &set_of(&[(0, 100)]));
}

#[test]
fn admitted_member_signs_two_heights_later() {
    let membership = MembershipParameters::Members(MembersParameters::default());
    let mut network = Network::new(genesis_parts(membership, &[TOKEN; 3], &[TOKEN; 3]));
    let content = ProposalContent::AddMember {
        registration: registration(network.hash(), 3, 3),
        power: VotingPower::new(2),
    };
    network.submit(0, propose(content));
    // Exactly two thirds are not enough.
    network.submit(0, vote(1, VoteOption::Yes));
    network.submit(1, vote(1, VoteOption::Yes));
    network.run_to(3);
    network.submit(2, vote(1, VoteOption::Yes));
    assert_next_block_elects(&mut network, &set_of(&[(0, 1), (1, 1), (2, 1), (3, 2)]));
}

#[test]
fn certificate_of_other_set_is_rejected_on_both_sides_of_change() {
    let mut network = network_before_turnover();
    let (old, new) = (set_of(&[(0, 100), (1, 100)]), set_of(&[(2, 200), (3, 200)]));
    for (height, wrong_set) in [(10, &new), (11, &new), (12, &old), (13, &old)] {
        // As the certificate that finalizes the block.
        let proposal = network.propose();
        let header = &proposal.block.header;
        assert_eq!(header.height.get(), height);
        let wrong = certify(network.hash(), header, wrong_set, &BTreeSet::new());
        let finalized = network.ledger.finalize_block(&proposal.id, wrong.clone());
        assert!(matches!(
            finalized,
            Err(FinalizeError::Certificate(CertificateError::BadSignature(
                _
            )))
        ));
        network.commit(&proposal);

        // As the parent certificate of the next block.
        let mut child = Block::clone(&network.propose().block);
        child.header.parent_certificate = wrong.hash();
        child.parent_certificate = Some(wrong);
        let processed = network.ledger.process_proposal(Arc::new(child), &|_| true);
        assert!(matches!(
            processed,
            Err(CheckError::Invalid(InvalidBlock::Certificate(
                CertificateError::BadSignature(_)
            )))
        ));
    }
}

/// Returns a ledger that has only the stored state and the last header.
fn restart(network: &Network) -> Ledger<MemoryStore> {
    let store = &network.store;
    let mut state = WriteSet::new();
    for (key, value) in store.0.borrow().iter() {
        state.set(key.clone(), Some(value.clone()));
    }
    let mut tree = StateTree::default();
    tree.update(&state.tree_changes());
    let tip = Tip {
        tree,
        rules: Rules::load(&network.genesis, store.clone()).unwrap(),
        ..network.ledger.info().clone()
    };
    Ledger::new(tip, store.clone(), MEMORY_MAX)
}

#[test]
fn restarted_ledger_continues_with_same_roots() {
    for kind in MembershipKind::ALL {
        let mut generator = Generator::new(100);
        let mut harness = Harness::new(generator.genesis(kind, 1_000_000));
        for _ in 0..120 {
            let mut restarted = restart(&harness.network);
            generator.fill_block(&mut harness);
            let (parent, draft) = (restarted.info().block, harness.network.draft());
            let mut transactions = harness.network.transactions.clone().into_iter();
            let proposal = restarted.prepare_proposal(&parent, draft, &mut transactions);
            let id = proposal.unwrap().id;
            harness.run_block();
            let certificate = harness.network.certificate.clone().unwrap();
            let batch = restarted.finalize_block(&id, certificate).unwrap();
            let tip = harness.network.ledger.info();
            assert_eq!(batch.state_root, tip.tree.root());
            assert_eq!(restarted.info().receipts_root, tip.receipts_root);
        }
        let rules = harness.network.ledger.rules();
        assert!(rules.validators.transition_count > 0);
        assert_ne!(rules.config, Rules::of(&harness.network.genesis).config);
    }
}
