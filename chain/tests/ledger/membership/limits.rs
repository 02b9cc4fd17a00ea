//! Compares the ledger with the model at limits that random blocks do not reach.

use pyralog_chain::ActionError;
use pyralog_chain::membership::ValidatorStatus;
use pyralog_genesis::{MembersParameters, MembershipParameters, StakeParameters};
use pyralog_primitives::action::Action;
use pyralog_primitives::governance::{ProposalContent, VoteOption};
use pyralog_primitives::staking::StakingAction;
use pyralog_primitives::state::{ChainState, StateKey};
use pyralog_primitives::{BasisPoints, BlockCount, DurationMs, VotingPower};

use super::actions::{
    TOKEN, create, delegate, double_vote, propose, redelegate, registration, undelegate, unjail,
    validator, vote,
};
use super::harness::Harness;
use super::network::{DAY, SECOND, genesis_parts, short_staking, staking_genesis};

/// Run that reaches an error.
pub(super) struct Scenario {
    pub(super) error: ActionError,
    run: fn() -> Harness,
}

/// Scenarios for the errors that the random run need not reach.
pub(super) const SCENARIOS: [Scenario; 5] = [
    Scenario {
        error: ActionError::TooManyCandidates,
        run: fill_candidates,
    },
    Scenario {
        error: ActionError::TooManyDelegations,
        run: fill_delegations,
    },
    Scenario {
        error: ActionError::TooManyUnbondings,
        run: fill_unbondings,
    },
    Scenario {
        error: ActionError::ValidatorDiluted,
        run: dilute_validator,
    },
    Scenario {
        error: ActionError::TooManyMembers,
        run: fill_members,
    },
];

#[test]
fn scenarios_reach_remaining_errors() {
    for Scenario { error, run } in SCENARIOS {
        assert!(run().reasons.contains(error.reason()), "{error:?}");
    }
}

fn fill_candidates() -> Harness {
    let parameters = StakeParameters {
        epoch_blocks: BlockCount::new(4),
        validator_count_max: 5,
        ..short_staking()
    };
    let mut harness = Harness::new(staking_genesis(&parameters, 1026, &[100, 100]));
    let genesis = harness.network.hash();
    harness.network.submit(1, undelegate(1, None));
    harness.network.submit(1, delegate(1, TOKEN));
    for number in 2..=1025 {
        let stake = (1 + number as u128 % 7) * TOKEN;
        harness
            .network
            .submit(number, create(genesis, number, stake));
    }
    let errors = harness.run_action(1, unjail(1));
    assert_eq!(errors, [ActionError::TooManyCandidates; 2]);
    // A member of the set has left, so this block has an election, which makes room.
    assert_eq!(harness.model.candidates.len(), 512);
    assert_eq!(harness.run_action(1, unjail(1)), []);
    while harness.model.height < 6 {
        harness.run_block();
    }
    let status = harness.network.validator_state(1).status;
    assert_eq!(status, ValidatorStatus::Inactive);
    harness
}

fn fill_delegations() -> Harness {
    let mut harness = Harness::new(staking_genesis(&short_staking(), 41, &[100; 33]));
    for number in 0..32 {
        harness.network.submit(40, delegate(number, 5 * TOKEN));
    }
    assert_eq!(harness.run_block(), []);
    let full = [ActionError::TooManyDelegations];
    let creation = create(harness.network.hash(), 40, TOKEN);
    assert_eq!(harness.run_action(40, creation), full);
    assert_eq!(harness.run_action(40, delegate(32, TOKEN)), full);
    assert_eq!(harness.run_action(40, redelegate(0, 32, Some(TOKEN))), full);
    assert_eq!(harness.run_action(40, delegate(0, TOKEN)), []);
    assert_eq!(harness.run_action(40, redelegate(0, 32, None)), []);
    harness
}

fn fill_unbondings() -> Harness {
    let mut harness = Harness::new(staking_genesis(&short_staking(), 3, &[100; 3]));
    for number in 0..3 {
        for _ in 0..33 {
            harness
                .network
                .submit(number, undelegate(number, Some(TOKEN)));
        }
    }
    assert_eq!(harness.run_block(), [ActionError::TooManyUnbondings; 3]);
    for (height, completed) in [(110, 0), (111, 64), (112, 96)] {
        while harness.model.height < height {
            harness.run_block();
        }
        assert_eq!(harness.network.economy().queue_head, completed);
    }
    harness
}

/// Slashes a validator for downtime and refills its stake, until a large delegation would buy too many
/// shares.
fn dilute_validator() -> Harness {
    const TERA: u128 = 1_000_000_000_000 * TOKEN;
    let membership = MembershipParameters::Stake(Box::new(StakeParameters {
        epoch_blocks: BlockCount::new(2),
        downtime_window_blocks: BlockCount::new(100),
        downtime_missed_max: BasisPoints::saturating(1000),
        downtime_slash: BasisPoints::saturating(500),
        jail_duration: DurationMs::new(SECOND),
        ..short_staking()
    }));
    let (balances, stakes) = ([601 * TERA, 360 * TERA], [21 * TERA, 10 * TERA]);
    let mut harness = Harness::new(genesis_parts(membership, &balances, &stakes));
    harness.network.offline.insert(validator(1));
    // Its stake is about 10 × 10¹² tokens, a sixtieth of the delegation below.
    while harness.network.validator_state(1).shares < (1 << 120) / 60 {
        assert!(harness.model.height < 20_000, "downtime is not slashed");
        if harness.model.candidates.len() == 1 {
            let refill = delegate(1, 10 * TERA - harness.network.stake(1));
            harness
                .network
                .submit_with_tip(1, vec![refill, unjail(1)], 0);
        }
        assert_eq!(harness.run_block(), []);
    }
    let errors = harness.run_action(0, delegate(1, 600 * TERA));
    assert_eq!(errors, [ActionError::ValidatorDiluted]);
    assert_eq!(harness.run_action(0, delegate(1, 400 * TERA)), []);
    assert_eq!(harness.run_action(0, undelegate(1, Some(TERA))), []);
    harness
}

fn fill_members() -> Harness {
    let membership = MembershipParameters::Members(MembersParameters::default());
    let mut stakes = [TOKEN; 255];
    stakes[0] = 1000 * TOKEN;
    let mut harness = Harness::new(genesis_parts(membership, &[1000 * TOKEN], &stakes));
    let genesis = harness.network.hash();
    let add = |number| {
        propose(ProposalContent::AddMember {
            registration: registration(genesis, number, number),
            power: VotingPower::new(1),
        })
    };
    // Both proposals pass, and the second fails when it is executed.
    let yes = |proposal| vote(proposal, VoteOption::Yes);
    let actions = vec![add(255), add(256), yes(1), yes(2)];
    harness.network.submit_with_tip(0, actions, 0);
    assert_eq!(harness.run_block(), []);
    assert!(harness.model.reached.contains("failed"));
    let errors = harness.run_action(0, add(257));
    assert_eq!(errors, [ActionError::TooManyMembers]);
    let replace = propose(ProposalContent::ReplaceMember {
        validator: validator(1),
        registration: registration(genesis, 257, 1),
    });
    harness.network.submit(0, replace);
    assert_eq!(harness.run_action(0, yes(3)), []);
    assert!(harness.model.reached.contains("member replaced"));
    harness
}

#[test]
fn offender_with_smallest_share_leaves_full_list() {
    let parameters = StakeParameters {
        epoch_blocks: BlockCount::new(2),
        validator_count_max: 256,
        ..short_staking()
    };
    let mut stakes: Vec<u128> = (0..256).map(|number| 12 - number % 3).collect();
    stakes[0] = 20_000;
    let mut harness = Harness::new(staking_genesis(&parameters, 258, &stakes));
    let genesis = harness.network.hash();
    for number in [256, 257] {
        harness.run_action(number, create(genesis, number, 13 * TOKEN));
    }
    harness.run_block();
    harness.run_block();
    for first in (1..258).step_by(16) {
        let accused = first..(first + 16).min(258);
        // The two new validators have displaced two others by height 4.
        let vote = |n| double_vote(genesis, n, if n < 256 { 1 } else { 4 });
        harness.network.evidence = accused.map(vote).collect();
        harness.run_block();
    }
    assert!(harness.model.reached.contains("offenders full"));
}

#[test]
fn proposals_are_limited_in_voting_and_in_total() {
    let parameters = StakeParameters {
        voting_period: DurationMs::new(SECOND),
        timelock: DurationMs::new(DAY),
        unbonding_time: DurationMs::new(2 * DAY),
        ..short_staking()
    };
    let mut harness = Harness::new(staking_genesis(&parameters, 1, &[100]));
    let submit = |harness: &mut Harness, count: usize| {
        let first = harness.model.proposals.len() as u64 + 1;
        let pair = |number| {
            [
                propose(ProposalContent::Text),
                vote(number, VoteOption::Yes),
            ]
        };
        let actions = (first..).take(count).flat_map(pair).collect();
        harness.network.submit_with_tip(0, actions, 0);
        harness.run_block()
    };
    let too_many = vec![propose(ProposalContent::Text); 33];
    harness.network.submit_with_tip(0, too_many, 0);
    assert_eq!(harness.run_block(), [ActionError::TooManyProposals]);
    for _ in 0..32 {
        assert_eq!(submit(&mut harness, 32), []);
        // A block tallies four proposals.
        for _ in 0..8 {
            harness.run_block();
        }
    }
    assert_eq!(submit(&mut harness, 1), [ActionError::TooManyProposals]);
}

#[test]
fn inflation_stops_at_maximum_supply() {
    const SUPPLY: u128 = 1_000_000_000_000_000 * TOKEN;
    let membership = MembershipParameters::Stake(Box::new(StakeParameters {
        epoch_blocks: BlockCount::new(2),
        inflation_min: BasisPoints::MAX,
        inflation_max: BasisPoints::MAX,
        ..short_staking()
    }));
    let mut harness = Harness::new(genesis_parts(membership, &[SUPPLY - TOKEN], &[TOKEN]));
    harness.network.interval = 400 * DAY;
    for _ in 0..24 {
        harness.run_block();
    }
    // The whole supply can become voting power.
    harness.run_action(0, Action::Staking(StakingAction::WithdrawRewards));
    let nearly_all = harness.network.balance(0) - TOKEN;
    assert_eq!(harness.run_action(0, delegate(0, nearly_all)), []);
    harness.run_block();
    harness.run_block();
    assert!(harness.network.current_set().total_power().get() > 1 << 59);
    let chain: ChainState = harness.network.read(&StateKey::Chain).unwrap();
    let supply = harness.network.economy().supply(chain.burned);
    assert_eq!(supply.get(), TOKEN << 60);
}

#[test]
fn set_stays_when_nobody_is_elected() {
    let mut harness = Harness::new(staking_genesis(&short_staking(), 1, &[100]));
    assert_eq!(harness.run_action(0, undelegate(0, None)), []);
    while harness.model.height < 12 {
        let tipped = vec![delegate(0, TOKEN)];
        harness.network.submit_with_tip(0, tipped, 7);
        harness.run_block();
    }
    let network = &harness.network;
    assert_eq!(*network.current_set(), network.genesis.validator_set());
}
