//! Under an external consensus engine, the same blocks lead to the same state.

use pyralog_chain::Application;
use pyralog_chain::abci::ExternalDraft;
use pyralog_genesis::GenesisParts;
use pyralog_primitives::action::Action;
use pyralog_primitives::certificate::{Certificate, Signers};
use pyralog_primitives::state::StateKey;
use pyralog_primitives::vote::Evidence;
use pyralog_primitives::write_set::CommitBatch;
use pyralog_primitives::{Amount, Round};

use super::actions::{
    TOKEN, account, consensus_key, create, double_vote, validator, validator_number,
};
use super::network::{Network, short_staking, staking_genesis};

/// Executes a block of our own engine as an external one.
fn replay(external: &mut Network, own: &CommitBatch) -> CommitBatch {
    let block = &own.block;
    let parent_signers = match &block.parent_certificate {
        Some(Certificate::Quorum { signers, .. }) => signers.clone(),
        _ => Signers::default(),
    };
    let draft = ExternalDraft {
        time: block.header.time,
        proposer: block.header.proposer,
        parent_round: Round::FIRST,
        parent_signers,
        offences: block.evidence.iter().map(Evidence::offence).collect(),
    };
    let executed = external
        .ledger
        .execute_external(&draft, block.transactions.clone(), &|_| true);
    let batch = external
        .ledger
        .finalize_external(executed.unwrap())
        .unwrap();
    external.store.write(&batch.write_set);
    external.ledger.commit(block.header.height);
    assert_eq!(batch.receipts, own.receipts);
    batch
}

/// Runs 30 blocks with transfers, an absent validator and a double vote on two ledgers.
fn run(parts: GenesisParts, mut compare: impl FnMut(&CommitBatch, &CommitBatch)) -> Network {
    let (mut own, mut external) = (Network::new(parts.clone()), Network::new(parts));
    own.offline.insert(validator(2));
    for height in 1..=30 {
        own.submit_with_tip(
            0,
            vec![Action::Transfer {
                to: account(1),
                amount: Amount::new(height),
            }],
            5,
        );
        if height == 4 {
            own.evidence = vec![double_vote(own.hash(), 3, 2)];
        }
        if height == 6 && own.genesis.membership().is_some() {
            own.submit(4, create(own.hash(), 4, 500 * TOKEN));
        }
        let batch = own.run_block();
        compare(&batch, &replay(&mut external, &batch));
    }
    assert_eq!(
        own.ledger.info().rules.validators,
        external.ledger.info().rules.validators
    );
    external
}

#[test]
fn state_roots_are_equal_with_fixed_validators() {
    let mut parts = staking_genesis(&short_staking(), 5, &[1000; 4]);
    parts.membership = None;
    for validator in &mut parts.validators {
        validator.operator = None;
        *validator = validator.clone().signed(
            parts.chain_id.as_str(),
            consensus_key(validator_number(validator.address())),
        );
    }
    run(parts, |own, external| {
        assert_eq!(own.state_root, external.state_root);
    });
}

#[test]
fn with_staking_only_the_records_of_headers_differ() {
    let without_headers = |batch: &CommitBatch| {
        let has_header = |key: &StateKey| {
            matches!(
                key,
                StateKey::Journal { .. }
                    | StateKey::JournalEntry { .. }
                    | StateKey::JournalNode { .. }
                    | StateKey::ValidatorSetTransition { .. }
            )
        };
        let writes = batch.write_set.iter().filter(|(key, _)| !has_header(key));
        writes
            .map(|(key, value)| (key.clone(), value.cloned()))
            .collect::<Vec<_>>()
    };
    let parts = staking_genesis(&short_staking(), 5, &[1000; 4]);
    let external = run(parts, |own, external| {
        assert_eq!(without_headers(own), without_headers(external));
    });
    assert!(external.stake(3) < 1000 * TOKEN);
    assert!(external.current_set().find(&validator(4)).is_some());
}
