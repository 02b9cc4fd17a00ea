//! Cost of the steps of a block: written keys and CPU time.

use std::sync::Arc;

use pyralog_chain::{Application, Ledger};
use pyralog_genesis::StakeParameters;
use pyralog_kit::measure::report_cost;
use pyralog_primitives::BasisPoints;
use pyralog_primitives::finality::FinalityRule;

use super::actions::{TOKEN, delegate, validator};
use super::network::{MEMORY_MAX, Network, certify, short_staking, staking_genesis};

/// Returns a network at height 5 with inflation, whose next election changes the powers.
fn network_with(validator_count: usize, delegator_count: usize) -> Network {
    let parameters = StakeParameters {
        validator_count_max: 256,
        inflation_max: BasisPoints::saturating(800),
        ..short_staking()
    };
    let (account_count, stakes) = (
        validator_count + delegator_count,
        [1000].repeat(validator_count),
    );
    let mut network = Network::new(staking_genesis(&parameters, account_count, &stakes));
    for number in validator_count..account_count {
        network.submit(number, delegate(number % validator_count, TOKEN));
        if network.transactions.len() == 2500 {
            network.run_block();
        }
    }
    network.run_to(5);
    network
}

#[test]
fn epoch_end_writes_do_not_depend_on_delegator_count() {
    let [few, many] = [10, 10_000].map(|delegator_count| {
        let mut network = network_with(10, delegator_count);
        network.run_to(9);
        let batch = network.run_block();
        let sets = &network.ledger.rules().validators;
        assert_ne!(sets.current, sets.next);
        assert!(network.validator_state(0).rewards.get() > 0);
        batch.write_set.count()
    });
    println!("an epoch end writes {few} keys with 10 delegators, and {many} with 10,000");
    assert_eq!(few, many);
}

/// Prints the CPU time in which a ledger processes and finalizes the next block.
fn measure_next_block(network: &mut Network, name: &str) {
    let (tip, proposal) = (network.ledger.info().clone(), network.propose());
    let header = &proposal.block.header;
    let certificate = certify(
        network.hash(),
        header,
        network.current_set(),
        &network.offline,
    );
    report_cost(name, 1, || {
        let mut ledger = Ledger::new(tip.clone(), network.store.clone(), MEMORY_MAX);
        let id = ledger.process_proposal(Arc::clone(&proposal.block), &|_| true);
        ledger
            .finalize_block(&id.unwrap(), certificate.clone())
            .unwrap()
    });
    report_cost("  of which two certificates", 1, || {
        [0, 1].map(|_| {
            certificate.verify(
                network.hash(),
                FinalityRule::Supermajority,
                network.current_set(),
            )
        })
    });
    let count = network.commit(&proposal).write_set.count();
    println!("{name}: {count} keys written");
}

#[test]
#[ignore = "measurement; run it with --ignored --nocapture"]
fn block_time_with_256_validators_is_reported() {
    let mut network = network_with(256, 1000);
    network.offline = (0..85).map(validator).collect();
    network.run_block();
    measure_next_block(&mut network, "ordinary block, 85 of 256 signatures missing");
    network.offline.clear();
    network.run_to(9);
    measure_next_block(&mut network, "epoch end that changes a set of 256");
    let sets = &network.ledger.rules().validators;
    assert_ne!(sets.current, sets.next);
}
