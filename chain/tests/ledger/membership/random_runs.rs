//! Compares the ledger with the model on seeded random networks.

use std::collections::BTreeSet;

use pyralog_chain::ActionError;
use pyralog_genesis::MembershipKind;
use pyralog_kit::{scale, scaled};

use super::generator::Generator;
use super::harness::Harness;
use super::limits::SCENARIOS;

/// Blocks of each network: more than two unbonding periods.
const BLOCK_COUNT: usize = 300;
/// Supplies at genesis, in tokens. Half of them are the maximum.
const SUPPLIES: [u128; 4] = [
    2_000,
    1_000_000_000_000_000,
    5_000_000,
    1_000_000_000_000_000,
];

/// Rules of the model and reasons of the ledger that a run must reach, besides the action errors.
const REQUIRED: [&str; 26] = [
    "election within an epoch",
    "correlated slash",
    "jailed",
    "unjailed",
    "commission raised",
    "last share left",
    "self stake withdrawn",
    "unbonding slashed",
    "redelegation slashed",
    "state deposit returned",
    "parameter set",
    "treasury spent",
    "upgrade scheduled",
    "upgrade cancelled",
    "upgrade active",
    "member added",
    "member removed",
    "member replaced",
    "queued",
    "executed",
    "failed",
    "rejected",
    "no_quorum",
    "vetoed",
    "rate_limited",
    "cannot_pay",
];

#[test]
fn ledger_equals_model_on_random_blocks() {
    let wanted = scaled(6_000, 30_000);
    let (stake, members) = (MembershipKind::Stake, MembershipKind::Members);
    let kinds = [stake, members, stake, stake, members].into_iter().cycle();
    let mut networks = (0..).zip(kinds.zip(SUPPLIES.into_iter().cycle()));
    let (mut done, mut reached) = (0, BTreeSet::new());
    while done < wanted {
        let (seed, (kind, supply)) = networks.next().unwrap();
        println!("{done} operations; next: seed {seed}, {kind:?}, {supply} tokens");
        let mut generator = Generator::new(seed);
        let mut harness = Harness::new(generator.genesis(kind, supply));
        for _ in 0..BLOCK_COUNT {
            generator.fill_block(&mut harness);
            harness.run_block();
        }
        done += harness.operation_count;
        reached.extend(harness.reasons);
        reached.extend(harness.model.reached);
    }
    if scale() > 0 {
        let errors = ActionError::ALL.into_iter().filter(|error| {
            let has_scenario = SCENARIOS.iter().any(|scenario| scenario.error == *error);
            (ActionError::UnsupportedAction..=ActionError::LastMember).contains(error)
                && !has_scenario
        });
        let required = errors.map(ActionError::reason).chain(REQUIRED);
        let missing: Vec<_> = required.filter(|one| !reached.contains(one)).collect();
        assert!(missing.is_empty(), "never reached: {missing:?}");
    }
}
