//! Tests of tallies, with numbers computed by hand.

use pyralog_chain::membership::{ProposalState, ProposalStatus};
use pyralog_primitives::governance::{ProposalContent, VoteOption};
use pyralog_primitives::state::StateKey;
use pyralog_primitives::{Height, ProposalId};

use super::actions::{TOKEN, delegate, propose, redelegate, undelegate, vote};
use super::network::{Network, short_staking, staking_genesis};

const DELEGATOR: usize = 2;

/// Returns a network in which a validator with 100 own and 300 delegated tokens has voted yes.
/// The other validator has 200 tokens, and does not vote.
fn network_in_voting() -> Network {
    let mut network = Network::new(staking_genesis(&short_staking(), 3, &[100, 200]));
    network.submit(DELEGATOR, delegate(0, 300 * TOKEN));
    network.submit(0, propose(ProposalContent::Text));
    network.submit(0, vote(1, VoteOption::Yes));
    network.run_block();
    network
}

/// Returns the final status, and the tokens of yes, of no, and of all eligible stake.
fn decide(network: &mut Network) -> (ProposalStatus, [u128; 3]) {
    network.run_to(9);
    let proposal = ProposalId::new(1);
    let state: ProposalState = network.read(&StateKey::Proposal { proposal }).unwrap();
    let totals = [state.totals.yes, state.totals.no, state.totals.eligible];
    (state.status, totals.map(|amount| amount.get() / TOKEN))
}

#[test]
fn silent_delegator_follows_its_validator() {
    // The tally is at height 6, and the timelock takes two more blocks.
    let height = Height::new(8);
    let expected = (ProposalStatus::Executed { height }, [400, 0, 600]);
    assert_eq!(decide(&mut network_in_voting()), expected);
}

#[test]
fn delegator_overrides_its_validator() {
    let mut network = network_in_voting();
    network.submit(DELEGATOR, vote(1, VoteOption::No));
    let expected = (ProposalStatus::Rejected, [100, 300, 600]);
    assert_eq!(decide(&mut network), expected);
}

#[test]
fn stake_that_moves_after_vote_counts_once() {
    let mut network = network_in_voting();
    network.submit(DELEGATOR, vote(1, VoteOption::No));
    network.submit(DELEGATOR, redelegate(0, 1, Some(50 * TOKEN)));
    network.submit(DELEGATOR, undelegate(0, Some(200 * TOKEN)));
    // Half of the votes is not more than half.
    let expected = (ProposalStatus::Rejected, [100, 100, 400]);
    assert_eq!(decide(&mut network), expected);
}
