//! Checks of proposals: which are requested, and when. Also proposals that some
//! validators reject although their blocks are valid.

use pyralog_consensus::{FreshProposal, Message};
use pyralog_primitives::vote::VoteKind::{Precommit, Prevote};
use pyralog_primitives::{BlockId, Round};
use pyralog_sim::scripted::{Council, is_vote};
use pyralog_tendermint::Tendermint;

use crate::{
    block, deliver_proposal, deliver_votes, drop_messages, proposer_of, tendermint, vote_of,
};

/// Returns four validators: one that proposes in none of the first three rounds, and the
/// others.
fn council() -> (Council<Tendermint>, usize, [usize; 3]) {
    let mut council = Council::with_powers(tendermint, &[1; 4]);
    let [others @ .., own] = [0, 1, 2, 3].map(|round| proposer_of(&council, round));
    for at in others {
        council.stop(at);
    }
    council.start();
    (council, own, others)
}

fn checks(council: &Council<Tendermint>, own: usize) -> Vec<(BlockId, Option<FreshProposal>)> {
    let checks = council.checks.iter().filter(|(seat, ..)| *seat == own);
    checks.map(|(_, block, fresh)| (*block, *fresh)).collect()
}

fn fresh(council: &Council<Tendermint>, round: u32) -> FreshProposal {
    FreshProposal {
        round: Round::new(round),
        proposer: council.address(proposer_of(council, round)),
    }
}

#[test]
fn proposal_of_a_later_round_is_checked_when_that_round_begins() {
    let (mut council, own, others) = council();
    deliver_proposal(&mut council, &[own], 1, block(1), None);
    deliver_proposal(&mut council, &[own], 2, block(2), None);
    assert_eq!(checks(&council, own), []);
    deliver_votes(&mut council, &others[..2], &[own], Precommit, 1, None);
    assert_eq!(
        checks(&council, own),
        [(block(1), Some(fresh(&council, 1)))]
    );
    assert_eq!(vote_of(&council, own, Prevote, 1), Some(Some(block(1))));
}

#[test]
fn second_proposal_of_a_round_is_checked_only_with_a_quorum() {
    let (mut council, own, others) = council();
    deliver_proposal(&mut council, &[own], 0, block(1), None);
    deliver_proposal(&mut council, &[own], 0, block(2), None);
    let first = (block(1), Some(fresh(&council, 0)));
    assert_eq!(checks(&council, own), [first]);
    deliver_votes(&mut council, &others, &[own], Prevote, 0, block(2));
    assert_eq!(checks(&council, own), [first, (block(2), None)]);
    assert_eq!(vote_of(&council, own, Precommit, 0), Some(Some(block(2))));
}

#[test]
fn proposal_with_a_valid_round_is_checked_only_with_a_quorum() {
    let (mut council, own, others) = council();
    deliver_votes(&mut council, &others[..2], &[own], Precommit, 1, None);
    deliver_proposal(&mut council, &[own], 1, block(1), Some(0));
    assert_eq!(checks(&council, own), []);
    let polka = council.prevote_certificate(0, block(1), &others);
    council.deliver_to(own, Message::Polka(polka));
    assert_eq!(checks(&council, own), [(block(1), None)]);
    assert_eq!(vote_of(&council, own, Prevote, 1), Some(Some(block(1))));
}

#[test]
fn validator_precommits_an_untimely_block_after_a_quorum_prevoted_for_it() {
    let (mut council, own, others) = council();
    council.fresh_proposal_rejecters.push(own);
    deliver_proposal(&mut council, &[own], 0, block(1), None);
    assert_eq!(vote_of(&council, own, Prevote, 0), Some(None));
    deliver_votes(&mut council, &others, &[own], Prevote, 0, block(1));
    let expected = [(block(1), Some(fresh(&council, 0))), (block(1), None)];
    assert_eq!(checks(&council, own), expected);
    assert_eq!(vote_of(&council, own, Precommit, 0), Some(Some(block(1))));
}

/// One validator is locked and votes for no other block. One rejects every fresh proposal
/// as untimely. One is faulty and stops. The block can become final only if the second
/// accepts it when it is proposed again.
#[test]
fn untimely_validator_accepts_a_locked_block_when_it_is_proposed_again() {
    let mut council = Council::with_powers(tendermint, &[1; 4]);
    let [first, strict, locked, faulty] = [0, 1, 2, 3].map(|round| proposer_of(&council, round));
    council.fresh_proposal_rejecters.push(strict);
    council.start();
    let value = council.built_blocks[0].1;
    council.deliver(|_, to, message| match message {
        Message::Proposal(_) => true,
        _ => to == locked && is_vote(message, Prevote),
    });
    assert_eq!(vote_of(&council, strict, Prevote, 0), Some(None));
    assert_eq!(vote_of(&council, locked, Precommit, 0), Some(Some(value)));
    council.stop(faulty);
    council.run_until_decided(12);
    drop_messages(&mut council);
    let decisions = council.decisions();
    assert!(decisions.values().all(|decided| *decided == value));
    assert!(
        [first, strict, locked]
            .iter()
            .any(|at| decisions.contains_key(at))
    );
}
