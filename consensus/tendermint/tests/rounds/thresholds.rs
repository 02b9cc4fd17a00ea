//! Voting power thresholds, observed by a validator with almost no power.

use pyralog_consensus::Step;
use pyralog_primitives::vote::VoteKind::{self, Precommit, Prevote};
use pyralog_sim::scripted::Council;
use pyralog_tendermint::Tendermint;

use crate::{block, deliver_proposal, deliver_votes, has_timer, tendermint, vote_of};

const ALICE: usize = 0;
const BOB: usize = 1;
const JOHN: usize = 2;
/// The observing validator, with a thousandth of the power.
const OWN: usize = 3;

/// Returns three silent validators with these tenths of the power, and the observing one.
fn network(alice: u64, bob: u64, john: u64) -> Council<Tendermint> {
    let mut council = Council::with_powers(tendermint, &[alice * 100, bob * 100, john * 100, 1]);
    for at in [ALICE, BOB, JOHN] {
        council.stop(at);
    }
    council.start();
    assert!(council.built_blocks.is_empty(), "it is not its turn");
    council
}

/// Delivers a vote of this kind for a block in the next round. Returns whether the
/// observer enters that round.
fn enters_next_round(council: &mut Council<Tendermint>, who: usize, kind: VoteKind) -> bool {
    deliver_votes(council, &[who], &[OWN], kind, 1, block(1));
    has_timer(council, OWN, 1, Step::Proposal)
}

#[test]
fn more_than_two_thirds_are_needed_to_precommit_and_decide() {
    let mut council = network(6, 3, 1);
    deliver_proposal(&mut council, &[OWN], 0, block(1), None);
    deliver_votes(&mut council, &[ALICE], &[OWN], Prevote, 0, block(1));
    assert_eq!(vote_of(&council, OWN, Precommit, 0), None);
    deliver_votes(&mut council, &[JOHN], &[OWN], Prevote, 0, block(1));
    assert_eq!(vote_of(&council, OWN, Precommit, 0), Some(Some(block(1))));
    deliver_votes(&mut council, &[BOB], &[OWN], Prevote, 0, block(1));
    deliver_votes(&mut council, &[BOB, JOHN], &[OWN], Precommit, 0, block(1));
    assert!(council.decisions().is_empty());
    deliver_votes(&mut council, &[ALICE], &[OWN], Precommit, 0, block(1));
    assert_eq!(council.decisions(), [(OWN, block(1))].into());
}

#[test]
fn split_quorum_of_prevotes_starts_the_timer() {
    let mut council = network(6, 3, 1);
    deliver_proposal(&mut council, &[OWN], 0, block(1), None);
    deliver_votes(&mut council, &[ALICE], &[OWN], Prevote, 0, block(1));
    assert!(!has_timer(&council, OWN, 0, Step::Prevote));
    deliver_votes(&mut council, &[JOHN], &[OWN], Prevote, 0, None);
    assert!(has_timer(&council, OWN, 0, Step::Prevote));
    assert_eq!(vote_of(&council, OWN, Precommit, 0), None);
}

#[test]
fn quorum_of_prevotes_for_nil_ends_the_step_at_once() {
    let mut council = network(6, 3, 1);
    council.expire_timers([OWN]);
    deliver_votes(&mut council, &[ALICE], &[OWN], Prevote, 0, None);
    assert_eq!(vote_of(&council, OWN, Precommit, 0), None);
    deliver_votes(&mut council, &[JOHN], &[OWN], Prevote, 0, None);
    assert_eq!(vote_of(&council, OWN, Precommit, 0), Some(None));
}

#[test]
fn more_than_a_third_in_a_later_round_skip_to_it() {
    for kinds in [[Prevote, Prevote], [Prevote, Precommit]] {
        let mut council = network(6, 3, 1);
        deliver_votes(&mut council, &[ALICE], &[OWN], Prevote, 0, block(1));
        assert!(!enters_next_round(&mut council, JOHN, kinds[0]));
        assert!(enters_next_round(&mut council, BOB, kinds[1]), "{kinds:?}");
        let mut council = network(5, 2, 1);
        deliver_votes(&mut council, &[ALICE], &[OWN], Prevote, 0, block(1));
        assert!(!enters_next_round(&mut council, JOHN, kinds[0]));
        assert!(enters_next_round(&mut council, BOB, kinds[1]), "{kinds:?}");
    }
}

#[test]
fn two_votes_of_one_validator_count_once_towards_a_round_skip() {
    // Twice its power would be more than a third in the first case.
    for (alice, bob, john) in [(1, 6, 2), (6, 3, 1)] {
        let mut council = network(alice, bob, john);
        deliver_votes(&mut council, &[ALICE], &[OWN], Prevote, 0, block(1));
        for kind in [Prevote, Precommit] {
            assert!(!enters_next_round(&mut council, JOHN, kind), "{kind:?}");
        }
    }
}

#[test]
fn single_validator_above_a_third_skips_alone() {
    for kind in [Prevote, Precommit] {
        let mut council = network(1, 3, 6);
        assert!(!enters_next_round(&mut council, ALICE, kind));
        assert!(enters_next_round(&mut council, JOHN, kind), "{kind:?}");
    }
    let mut council = network(2, 5, 1);
    assert!(!enters_next_round(&mut council, JOHN, Prevote));
    assert!(enters_next_round(&mut council, BOB, Precommit));
}
