//! Tests of slashing, with numbers computed by hand.

use pyralog_chain::membership::ValidatorStatus;
use pyralog_genesis::StakeParameters;
use pyralog_primitives::LeafIndex;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::{Amount, BasisPoints, BlockCount, TimestampMs};

use super::actions::{
    TOKEN, delegate, double_vote, redelegate, report, undelegate, unjail, validator,
};
use super::network::{Network, SECOND, set_of, short_staking, staking_genesis};

const DELEGATOR: usize = 4;

/// Deposit for a key with 8 bytes.
const OFFENCE_DEPOSIT: u128 = 10_080_000;

/// Returns a network whose validators have 80%, 10%, 6% and 4% of the power. The first proposes.
fn network_with(parameters: &StakeParameters) -> Network {
    let mut network = Network::new(staking_genesis(
        parameters,
        5,
        &[80_000, 10_000, 6000, 4000],
    ));
    network.proposer = Some(validator(0));
    network
}

fn include_evidence(network: &mut Network, accused: usize, height: u64) {
    network.evidence = vec![double_vote(network.hash(), accused, height)];
    network.run_block();
}

#[test]
fn operator_never_gains_by_reporting_itself() {
    for own in [0, 1, 10, 4000] {
        for delegated in [1, 1000, 30_000, 900_000] {
            let mut network = network_with(&short_staking());
            network.submit(DELEGATOR, delegate(3, delegated * TOKEN));
            network.run_to(12);
            if own < 4000 {
                network.submit(3, undelegate(3, Some((4000 - own) * TOKEN)));
            }
            network.run_block();
            let (balance, stake) = (network.balance(3), network.stake(3));
            network.submit(3, report(&double_vote(network.hash(), 3, 13)));
            let fee = network.run_block().receipts[0].fee_paid.get();
            assert!(network.stake(3) < stake);
            let own_loss = (stake - network.stake(3)) * own / (own + delegated);
            let reward = network.balance(3) + fee + OFFENCE_DEPOSIT - balance;
            assert!(
                reward <= own_loss / 10,
                "{own} and {delegated}: {reward} for {own_loss}"
            );
        }
    }
}

fn with_self_stake_of_1000() -> StakeParameters {
    StakeParameters {
        self_stake_min: Amount::from_tokens(1000),
        ..short_staking()
    }
}

#[test]
fn small_offender_loses_minimum_once() {
    let mut network = network_with(&with_self_stake_of_1000());
    network.run_to(2);
    network.submit(DELEGATOR, report(&double_vote(network.hash(), 3, 2)));
    let fee = network.run_block().receipts[0].fee_paid.get();
    // 9 × 4%² is 1.44%, so 5% of 4,000 are slashed. The reporter receives 5% of those 200.
    assert_eq!(network.stake(3), 3800 * TOKEN);
    assert_eq!(
        network.balance(DELEGATOR),
        1_000_010 * TOKEN - fee - OFFENCE_DEPOSIT
    );
    assert_eq!(network.economy().burned.get(), 190 * TOKEN);
    assert_eq!(
        network.validator_state(3).status,
        ValidatorStatus::Tombstoned
    );

    include_evidence(&mut network, 3, 1);
    assert_eq!(network.stake(3), 3800 * TOKEN);
    let rest = set_of(&[(0, 80_000), (1, 10_000), (2, 6000)]);
    assert_eq!(*network.current_set(), rest);
}

#[test]
fn correlated_offence_raises_earlier_slash() {
    let mut network = network_with(&with_self_stake_of_1000());
    network.run_to(1);
    // 9 × 10%² = 9%.
    include_evidence(&mut network, 1, 1);
    assert_eq!(network.stake(1), 9100 * TOKEN);
    // 9 × (10% + 6%)² = 23.04%.
    include_evidence(&mut network, 2, 1);
    assert_eq!(network.stake(1), 7696 * TOKEN);
    assert_eq!(network.stake(2), 46_176 * TOKEN / 10);
    // The proposer receives 5% of 900, 5% of 1,000 of the 1,382.4, and nothing of the raise by 1,404.
    assert_eq!(network.balance(0), 1_000_095 * TOKEN);
    assert_eq!(network.economy().burned.get(), 359_140 * TOKEN / 100);
}

#[test]
fn validator_cannot_lower_its_slash_by_leaving_before_the_offence() {
    let mut network = network_with(&short_staking());
    network.proposer = Some(validator(1));
    network.run_to(8);
    network.submit(0, undelegate(0, Some(79_000 * TOKEN)));
    network.run_to(12);
    // At height 12 it has 1,000 of 21,000, so it loses the minimum. At height 11 it had 80%.
    include_evidence(&mut network, 0, 12);
    assert_eq!(network.stake(0), 950 * TOKEN);
    include_evidence(&mut network, 0, 11);
    assert_eq!(network.stake(0), 0);
    let before = network.balance(0);
    network.run_to(115);
    assert_eq!(network.balance(0), before);
}

/// Returns a network at height 110 in which 200 tokens were undelegated from validator 3, and 400
/// redelegated to validator 2. They left at height 2, so they count as bonded until height 11.
fn network_with_departed_stake(offence_height: u64) -> Network {
    let mut network = network_with(&with_self_stake_of_1000());
    network.submit(DELEGATOR, delegate(3, 600 * TOKEN));
    network.run_block();
    network.submit(DELEGATOR, undelegate(3, Some(200 * TOKEN)));
    network.submit(DELEGATOR, redelegate(3, 2, None));
    network.run_to(20);
    include_evidence(&mut network, 3, offence_height);
    let slashed_at_once = network.stake(2);
    network.run_to(110);
    assert_eq!(network.stake(2), slashed_at_once);
    network
}

#[test]
fn stake_bonded_at_offence_is_slashed_after_leaving() {
    let mut network = network_with_departed_stake(11);
    let before = network.balance(DELEGATOR);
    network.run_block();
    assert_eq!(network.balance(DELEGATOR) - before, 190 * TOKEN);
    assert_eq!(network.stake(2), 6380 * TOKEN);
    assert_eq!(network.economy().burned.get(), (190 + 10 + 20) * TOKEN);
}

#[test]
fn stake_that_left_before_offence_is_not_slashed() {
    let mut network = network_with_departed_stake(12);
    let before = network.balance(DELEGATOR);
    network.run_block();
    assert_eq!(network.balance(DELEGATOR) - before, 200 * TOKEN);
    assert_eq!(network.stake(2), 6400 * TOKEN);
    assert_eq!(network.economy().burned.get(), 190 * TOKEN);
}

#[test]
fn offline_validator_is_jailed_after_half_of_window() {
    let mut network = network_with(&StakeParameters {
        downtime_window_blocks: BlockCount::new(300),
        downtime_slash: BasisPoints::saturating(100),
        ..short_staking()
    });
    network.offline.insert(validator(3));
    // Blocks 2 to 151 count 150 missed blocks.
    network.run_to(151);
    assert_eq!(
        network.validator_state(3).status,
        ValidatorStatus::Candidate
    );
    let time = network.run_block().block.header.time;
    let until = TimestampMs::new(time.get() + 600 * SECOND);
    let status = network.validator_state(3).status;
    assert_eq!(status, ValidatorStatus::Jailed { until });
    assert_eq!(network.stake(3), 3960 * TOKEN);
    assert_eq!(network.economy().burned.get(), 40 * TOKEN);
    let entry = StateKey::JournalEntry {
        journal: "pyralog.jailings".parse().unwrap(),
        index: LeafIndex::new(0),
    };
    assert_eq!(
        *network.store.0.borrow()[&entry],
        *format!("152 {} downtime", validator(3)).as_bytes()
    );
}

#[test]
fn small_validator_is_not_jailed_before_its_turn_to_propose() {
    let mut network = network_with(&StakeParameters {
        downtime_window_blocks: BlockCount::new(150),
        ..short_staking()
    });
    network.offline.insert(validator(3));
    // With 4% of the power it may wait 100 blocks for a turn, more than half of the window.
    network.run_to(101);
    assert_eq!(
        network.validator_state(3).status,
        ValidatorStatus::Candidate
    );
    network.run_block();
    assert_ne!(
        network.validator_state(3).status,
        ValidatorStatus::Candidate
    );
}

#[test]
fn proposer_that_never_votes_is_jailed_and_one_that_adds_its_vote_is_not() {
    for adds_vote in [false, true] {
        let mut network = network_with(&StakeParameters {
            downtime_window_blocks: BlockCount::new(100),
            ..short_staking()
        });
        for height in 1..=60 {
            let is_its_turn = height % 10 == 0 && network.current_set().count() == 4;
            network.proposer = Some(validator(usize::from(is_its_turn)));
            network.offline = [validator(1)].into();
            if adds_vote && height % 10 == 9 {
                network.offline.clear();
            }
            network.run_block();
        }
        assert_eq!(
            network.validator_state(1).status == ValidatorStatus::Candidate,
            adds_vote
        );
    }
}

#[test]
fn evidence_expires_and_stake_returns_only_after_both_blocks_and_time() {
    // Evidence lasts 100 blocks and 20 s.
    for (interval, height, is_liable) in [
        (1, 300, true),
        (10 * SECOND, 90, true),
        (SECOND, 120, false),
    ] {
        let mut network = network_with(&short_staking());
        network.interval = interval;
        network.submit(3, undelegate(3, Some(1000 * TOKEN)));
        network.run_to(height);
        assert_eq!(network.economy().queue_head == 0, is_liable);
        network.evidence = vec![double_vote(network.hash(), 3, 1)];
        assert_eq!(
            network.propose().block.evidence.len() == 1,
            is_liable,
            "{interval}"
        );
    }
}

#[test]
fn unbonding_time_counts_from_the_last_bonded_block() {
    let mut network = network_with(&short_staking());
    network.submit(3, undelegate(3, Some(1000 * TOKEN)));
    network.interval = 10 * SECOND;
    network.run_to(11);
    network.interval = 1;
    network.run_to(200);
    assert_eq!(network.economy().queue_head, 0);
}

fn with_long_epochs(stakes: &[u128]) -> Network {
    let mut network = Network::new(staking_genesis(
        &StakeParameters {
            epoch_blocks: BlockCount::new(200),
            ..with_self_stake_of_1000()
        },
        stakes.len(),
        stakes,
    ));
    network.proposer = Some(validator(0));
    network
}

#[test]
fn leaving_and_returning_changes_the_set_only_at_the_end_of_an_epoch() {
    let mut network = with_long_epochs(&[10_000_000, 1000, 1000]);
    for turn in 0..20 {
        let (leaving, returning) = (1 + turn % 2, 2 - turn % 2);
        network.submit(leaving, undelegate(leaving, Some(TOKEN)));
        if turn > 0 {
            network.submit_with_tip(
                returning,
                vec![delegate(returning, TOKEN), unjail(returning)],
                0,
            );
        }
        network.run_block();
    }
    network.run_to(200);
    assert_eq!(network.ledger.rules().era().get(), 0);
    network.run_block();
    assert_eq!(network.current_set().count(), 2);
}

#[test]
fn small_offenders_leave_in_groups_and_a_large_one_at_once() {
    let mut network = with_long_epochs(&[800_000, 200_000, 1000, 1000, 1000]);
    // A removal lets no new stake in.
    network.submit(0, delegate(0, 5000 * TOKEN));
    network.run_block();
    (2..5).for_each(|accused| include_evidence(&mut network, accused, 1));
    network.run_to(102);
    assert_eq!(network.current_set().count(), 4);
    network.run_block();
    assert_eq!(
        *network.current_set(),
        set_of(&[(0, 800_000), (1, 200_000)])
    );
    include_evidence(&mut network, 1, 100);
    network.run_block();
    assert_eq!(
        (
            network.current_set().count(),
            network.ledger.rules().era().get()
        ),
        (1, 3)
    );
}

#[test]
fn blocks_record_a_bounded_number_of_offences_of_a_validator() {
    let mut network = network_with(&short_staking());
    network.run_to(80);
    let evidence: Vec<_> = (1..=80)
        .map(|height| double_vote(network.hash(), 3, height))
        .collect();
    let mut recorded = Vec::new();
    for _ in 0..6 {
        network.evidence = evidence.clone();
        let proposal = network.propose();
        recorded.extend(network.commit(&proposal).block.evidence.iter().copied());
    }
    assert_eq!(recorded.len(), 64);
    // Others are not immune, and a report pays for a further one.
    include_evidence(&mut network, 2, 80);
    assert_eq!(
        network.validator_state(2).status,
        ValidatorStatus::Tombstoned
    );
    network.submit(
        DELEGATOR,
        report(evidence.iter().find(|one| !recorded.contains(one)).unwrap()),
    );
    network.run_block();
}
